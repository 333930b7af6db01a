/*
 * Fuzzes the JSON documents of .txn. The scan must find the end of every object
 * that Jansson accepts, and an accepted document must decode.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "fs/control/txn_document.h"
#include "store/base/check.h"
#include "store/format/transaction.h"
#include "store/format/value.h"
#include "tests/fuzz/fuzz.h"

void fuzz_one(const uint8_t *data, size_t size)
{
	const char *text = (const char *)data;
	const size_t bom = parse_bom(text, size);
	json_t *json = json_loadb(text + bom, size - bom, JSON_ALLOW_NUL, NULL);
	struct txn_document document = {0};
	struct transaction decoded;
	struct err err = {0};
	uint8_t *encoded = NULL;
	size_t len = 0;
	int rv = 0;

	for (size_t at = 0; rv == 0 && at < size; at++) {
		rv = txn_document_append(&document, text + at, 1, &err);
	}
	CHECK(rv != 0 || document.scan.ended || json == NULL);
	if (rv == 0 && document.scan.ended) {
		rv = txn_document_encode(&document, &encoded, &len, &err);
	}
	CHECK(rv == 0 || rv == -EINVAL || rv == -EFBIG || rv == -ENAMETOOLONG);
	CHECK((rv != 0) == (err.text[0] != '\0'));
	if (encoded != NULL) {
		CHECK(json_is_object(json));
		CHECK(transaction_decode(&decoded, encoded, len) == 0);
		fuzz_accept();
	}
	free(encoded);
	json_decref(json);
	txn_document_clear(&document);
}

void fuzz_make_seeds(void)
{
	static const char all[] =
		"{\"compare\":[{\"path\":\"a\",\"rev\":12},"
		"{\"path\":\"b\",\"value\":\"\\\"}\"},"
		"{\"path\":\"c\",\"exists\":false}],\n"
		"\"put\":[{\"path\":\"d/e\",\"value_base64\":\"YQ==\","
		"\"ttl\":\"30s\",\"ephemeral\":true,\"mode\":\"0600\"}],\n"
		"\"delete\":[\"c\"]}\n";
	static const char edits[] =
		"{\"edit\":[{\"op\":\"make\",\"path_base64\":\"YQ==\","
		"\"type\":\"file\",\"mode\":\"0600\",\"uid\":1,\"gid\":2,"
		"\"mtime_ns\":3,\"value\":\"v\"},"
		"{\"op\":\"move\",\"path\":\"b\",\"value\":\"a\"},"
		"{\"op\":\"removexattr\",\"path\":\".\",\"name\":\"user.a\"}]}";

	fuzz_seed("all", all, sizeof(all) - 1);
	fuzz_seed("edits", edits, sizeof(edits) - 1);
}
