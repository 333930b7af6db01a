/* Tests the encoding and validation of transactions. */
#include "store/base/check.h"
#include "store/format/command.h"
#include "store/format/expiry.h"
#include "store/format/transaction.h"
#include "store/format/version.h"
#include "tests/lib/test.h"

static struct transaction_step step(enum transaction_op op, const char *path)
{
	return (struct transaction_step){
		.op = op,
		.path = path,
		.path_len = strlen(path),
	};
}

static int encode(const struct transaction_step *steps, size_t n)
{
	struct err err = {.text = ""};
	uint8_t *data = NULL;
	size_t len;
	int rv = transaction_encode(steps, n, &data, &len, &err);

	assert_int_equal(rv != 0, err.text[0] != '\0');
	free(data);
	return rv;
}

static int encode_path(const char *path)
{
	const struct transaction_step one = step(TRANSACTION_PUT, path);

	return encode(&one, 1);
}

TEST(the_encoding_is_the_documented_one)
{
	static const uint8_t expected[] =
		"\1\1\0a\14\0\0\0\0\0\0\0"
		"\2\1\0b\1\0\0\0x"
		"\3\1\0c"
		"\4\1\0d"
		"\5\1\0e\200\1\1\2\1\0\0\0\0\0\0\1\0\0\0x"
		"\6\1\0f";
	static const char *const paths[] = {"a", "b", "c", "d", "e", "f"};
	struct transaction_step steps[ARRAY_SIZE(paths)];
	struct transaction decoded;
	uint8_t *data;
	size_t len;

	for (unsigned i = 0; i < ARRAY_SIZE(steps); i++) {
		steps[i] = step(TRANSACTION_IF_REVISION + i, paths[i]);
		steps[i].revision = 12;
		steps[i].value = (const uint8_t *)"x";
		steps[i].value_len = 1;
		steps[i].mode = 0600;
		steps[i].ttl_ms = 258;
		steps[i].ephemeral = true;
	}
	assert_int_equal(transaction_encode(steps, 6, &data, &len, NULL), 0);
	assert_int_equal(len, sizeof(expected) - 1);
	assert_memory_equal(data, expected, len);
	assert_int_equal(transaction_decode(&decoded, data, len), 0);
	assert_int_equal(decoded.n, 6);
	assert_int_equal(decoded.steps[0].revision, 12);
	assert_int_equal(decoded.steps[4].mode, 0600);
	assert_int_equal(decoded.steps[4].ttl_ms, 258);
	assert_true(decoded.steps[4].ephemeral);
	assert_int_equal(transaction_decode(&decoded, data, len - 1), -EINVAL);
	free(data);
}

TEST(a_umask_follows_the_ttl_of_a_put)
{
	enum { FLAGS_AT = 6, UMASK_AT = 15 };
	/* Each pair is the byte of the flags, and the umask's high byte. */
	static const uint8_t malformed[][2] = {{2, 0}, {2, 2}, {6, 1}};
	struct transaction_step put = step(TRANSACTION_PUT, "a");
	struct transaction decoded;
	uint8_t *data;
	size_t len;

	put.parent_umask = 0400;
	assert_int_equal(transaction_encode(&put, 1, &data, &len, NULL), 0);
	assert_int_equal(data[FLAGS_AT], 2);
	assert_memory_equal(data + UMASK_AT, "\0\1", 2);
	assert_int_equal(transaction_decode(&decoded, data, len), 0);
	assert_int_equal(decoded.steps[0].parent_umask, 0400);
	assert_false(decoded.steps[0].ephemeral);
	for (size_t i = 0; i < ARRAY_SIZE(malformed); i++) {
		data[FLAGS_AT] = malformed[i][0];
		data[UMASK_AT + 1] = malformed[i][1];
		assert_int_equal(transaction_decode(&decoded, data, len),
				 -EINVAL);
	}
	free(data);
}

TEST(paths_are_plain_and_not_reserved)
{
	static const char *const invalid[] = {
		"",   "/a",     "a/",   "a//b",     ".",
		"..", "a/../b", ".txn", ".stale/a", ".rev",
	};
	struct transaction_step nul = step(TRANSACTION_IF_ABSENT, "a");

	for (size_t i = 0; i < ARRAY_SIZE(invalid); i++) {
		assert_int_equal(encode_path(invalid[i]), -EINVAL);
	}
	nul.path_len++;
	assert_int_equal(encode(&nul, 1), -EINVAL);
	assert_int_equal(encode_path("a/.txn"), 0);
	assert_int_equal(encode_path(".txn2/..."), 0);
}

/* Encodes a path of `n` components with `len` bytes each. */
static int encode_components(size_t n, size_t len)
{
	char path[8192];

	memset(path, 'x', sizeof(path));
	for (size_t i = 1; i <= n; i++) {
		path[i * (len + 1) - 1] = i < n ? '/' : '\0';
	}
	return encode_path(path);
}

TEST(paths_have_limits)
{
	assert_int_equal(encode_components(16, 255), 0);
	assert_int_equal(encode_components(17, 240), -ENAMETOOLONG);
	assert_int_equal(encode_components(1, 256), -ENAMETOOLONG);
	assert_int_equal(encode_components(TRANSACTION_DEPTH_MAX, 1), 0);
	assert_int_equal(encode_components(TRANSACTION_DEPTH_MAX + 1, 1),
			 -ENAMETOOLONG);
}

static int encode_two(const char *put, enum transaction_op op, const char *path)
{
	const struct transaction_step steps[] = {step(TRANSACTION_PUT, put),
						 step(op, path)};

	return encode(steps, 2);
}

TEST(changes_must_not_overlap)
{
	assert_int_equal(encode_two("a", TRANSACTION_PUT, "a"), -EINVAL);
	assert_int_equal(encode_two("a", TRANSACTION_PUT, "a/b"), -EINVAL);
	assert_int_equal(encode_two("a/b", TRANSACTION_DELETE, "a"), -EINVAL);
	assert_int_equal(encode_two("a", TRANSACTION_PUT, "ab"), 0);
	assert_int_equal(encode_two("a", TRANSACTION_IF_ABSENT, "a"), 0);
}

TEST(steps_and_their_fields_have_limits)
{
	struct transaction_step steps[TRANSACTION_STEPS_MAX + 1];
	struct transaction_step put = step(TRANSACTION_PUT, "a");
	uint8_t *value = check_calloc(1, COMMAND_DATA_MAX);

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		steps[i] = step(TRANSACTION_IF_ABSENT, "a");
	}
	assert_int_equal(encode(steps, TRANSACTION_STEPS_MAX), 0);
	assert_int_equal(encode(steps, TRANSACTION_STEPS_MAX + 1), -EFBIG);
	put.value = value;
	put.value_len = COMMAND_DATA_MAX - 19;
	assert_int_equal(encode(&put, 1), 0);
	put.value_len++;
	assert_int_equal(encode(&put, 1), -EFBIG);
	put.value_len = SIZE_MAX;
	assert_int_equal(encode(&put, 1), -EFBIG);
	put.value_len = 0;
	put.ttl_ms = EXPIRY_TTL_MAX_MS + 1;
	assert_int_equal(encode(&put, 1), -EINVAL);
	put.ttl_ms = 0;
	put.mode = 010000;
	assert_int_equal(encode(&put, 1), -EINVAL);
	free(value);
}

TEST(a_claim_takes_no_step_and_yields_to_a_value)
{
	struct transaction_step steps[TRANSACTION_STEPS_MAX];
	uint8_t *value = check_calloc(1, COMMAND_DATA_MAX);
	struct transaction decoded;
	uint8_t *data;
	size_t len;

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		steps[i] = step(TRANSACTION_IF_ABSENT, "a");
	}
	assert_int_equal(
		transaction_encode(steps, ARRAY_SIZE(steps), &data, &len, NULL),
		0);
	transaction_add_claim("ann", &data, &len);
	assert_int_equal(transaction_decode(&decoded, data, len), 0);
	assert_string_equal(decoded.claim, "ann");
	assert_int_equal(transaction_version(&decoded), CLUSTER_VERSION_GUARDS);
	data[len - 1] = '\n';
	assert_int_equal(transaction_decode(&decoded, data, len), -EINVAL);
	free(data);

	steps[0].op = TRANSACTION_PUT;
	steps[0].value = value;
	steps[0].value_len = COMMAND_DATA_MAX - 20;
	assert_int_equal(transaction_encode(steps, 1, &data, &len, NULL), 0);
	transaction_add_claim("ann", &data, &len);
	assert_int_equal(transaction_decode(&decoded, data, len), 0);
	assert_string_equal(decoded.claim, "");
	free(data);
	free(value);
}
