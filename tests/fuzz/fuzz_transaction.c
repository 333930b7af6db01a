/*
 * Fuzzes transaction_decode(). An accepted transaction must encode to the same
 * bytes.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/fuzz/fuzz.h"

void fuzz_one(const uint8_t *data, size_t size)
{
	const bool has_put = transaction_has_put(data, size);
	struct transaction decoded;
	bool found_put = false;
	uint8_t *again;
	size_t len;
	int rv = transaction_decode(&decoded, data, size);

	if (rv != 0) {
		CHECK(rv == -EINVAL);
		return;
	}
	rv = transaction_encode(decoded.steps, decoded.n, &again, &len, NULL);
	CHECK(rv == 0 && len == size);
	CHECK(size == 0 || memcmp(again, data, size) == 0);
	free(again);
	for (size_t i = 0; i < decoded.n; i++) {
		found_put |= decoded.steps[i].op == TRANSACTION_PUT;
	}
	CHECK(has_put == found_put);
	fuzz_accept();
}

void fuzz_make_seeds(void)
{
	static const char *const paths[] = {"a", "b", "c/d", "e", "c/e", "f"};
	struct transaction_step steps[ARRAY_SIZE(paths)];
	uint8_t *data;
	size_t len;
	int rv;

	for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
		steps[i] = (struct transaction_step){
			.op = TRANSACTION_IF_REVISION + i,
			.path = paths[i],
			.path_len = strlen(paths[i]),
			.revision = 12,
			.value = (const uint8_t *)"value",
			.value_len = 5,
			.mode = 0644,
			.ttl_ms = 30000,
			.ephemeral = true,
		};
	}
	rv = transaction_encode(steps, ARRAY_SIZE(steps), &data, &len, NULL);
	CHECK(rv == 0);
	fuzz_seed("all", data, len);
	free(data);
}
