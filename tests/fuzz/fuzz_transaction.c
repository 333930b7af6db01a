/*
 * Fuzzes transaction_decode(). An accepted transaction must encode to the same
 * bytes.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/fuzz/fuzz.h"

void fuzz_one(const uint8_t *data, size_t size)
{
	const bool needs_space = transaction_needs_space(data, size);
	struct transaction decoded;
	bool grows = false;
	uint8_t *again;
	size_t len;
	int rv = transaction_decode(&decoded, data, size);

	if (rv != 0) {
		CHECK(rv == -EINVAL);
		return;
	}
	rv = transaction_encode(decoded.steps, decoded.n, &again, &len, NULL);
	if (rv == 0 && decoded.claim[0] != '\0') {
		transaction_add_claim(decoded.claim, &again, &len);
	}
	CHECK(rv == 0 && len == size);
	CHECK(size == 0 || memcmp(again, data, size) == 0);
	free(again);
	for (size_t i = 0; i < decoded.n; i++) {
		const enum transaction_op op = decoded.steps[i].op;

		grows |= op == TRANSACTION_PUT || op == TRANSACTION_MAKE ||
			 op == TRANSACTION_LINK || op == TRANSACTION_SETXATTR;
	}
	CHECK(needs_space == grows);
	fuzz_accept();
}

static void make_seed(const char *name, unsigned first, unsigned last)
{
	static const char *const paths[] = {"a",   "b", "c/d", "e",
					    "c/e", "f", "g"};
	struct transaction_step steps[ARRAY_SIZE(paths)];
	uint8_t *data;
	size_t len;
	int rv;

	for (unsigned i = 0; i < ARRAY_SIZE(paths); i++) {
		steps[i] = (struct transaction_step){
			.op = first + i,
			.path = paths[i],
			.path_len = strlen(paths[i]),
			.revision = 12,
			.value = (const uint8_t *)"value",
			.value_len = 5,
			.mode = first + i == TRANSACTION_PUT ? 0644
							     : S_IFREG | 0644,
			.name = "user.a",
			.name_len = 6,
			.ttl_ms = 30000,
			.ephemeral = true,
			.guard.at.parent =
				first == TRANSACTION_MAKE ? i % 2 : 0,
		};
	}
	rv = transaction_encode(steps, last - first + 1, &data, &len, NULL);
	CHECK(rv == 0);
	fuzz_seed(name, data, len);
	free(data);
}

void fuzz_make_seeds(void)
{
	make_seed("all", TRANSACTION_IF_REVISION, TRANSACTION_DELETE);
	make_seed("edits", TRANSACTION_MAKE, TRANSACTION_REMOVEXATTR);
}
