/*
 * Tests reading the cluster token: its length, its trimmed form, and the file's
 * type and permissions.
 */
#include <sys/stat.h>

#include "cluster/net/token.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 16];
	struct token token;
	struct err err;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	tempdir_create(f->dir);
	(void)snprintf(f->path, sizeof(f->path), "%s/token", f->dir);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void write_file(struct fixture *f, const char *text, size_t len,
		       mode_t mode)
{
	FILE *file = fopen(f->path, "w");

	assert_non_null(file);
	assert_int_equal(fwrite(text, 1, len, file), len);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(chmod(f->path, mode), 0);
}

static int read_token(struct fixture *f)
{
	return token_read(f->path, &f->token, &f->err);
}

TEST(the_final_newline_is_removed, FIXTURE)
{
	write_file(f, "0123456789abcdef\n", 17, 0600);
	assert_int_equal(read_token(f), 0);
	assert_int_equal(f->token.len, 16);
	assert_memory_equal(f->token.bytes, "0123456789abcdef", 16);
}

TEST(a_group_readable_file_is_rejected, FIXTURE)
{
	write_file(f, "0123456789abcdef\n", 17, 0640);
	assert_int_equal(read_token(f), -EACCES);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, "chmod 600"));
	assert_int_equal(f->token.len, 0);
}

/* With LoadCredential= and User=, the group bits are the mask of an ACL. */
TEST(a_systemd_credential_may_be_group_readable, FIXTURE)
{
	write_file(f, "0123456789abcdef\n", 17, 0440);
	assert_int_equal(read_token(f), -EACCES);
	assert_int_equal(setenv("CREDENTIALS_DIRECTORY", f->dir, 1), 0);
	assert_int_equal(read_token(f), 0);
	assert_int_equal(chmod(f->path, 0444), 0);
	assert_int_equal(read_token(f), -EACCES);
	assert_int_equal(chmod(f->path, 0440), 0);
	assert_int_equal(setenv("CREDENTIALS_DIRECTORY", "/elsewhere", 1), 0);
	assert_int_equal(read_token(f), -EACCES);
	assert_int_equal(unsetenv("CREDENTIALS_DIRECTORY"), 0);
}

TEST(the_length_is_limited, FIXTURE)
{
	char *text = check_calloc(1, TOKEN_MAX + 2);

	memset(text, 'x', TOKEN_MAX + 2);
	write_file(f, text, TOKEN_MIN - 1, 0600);
	assert_int_equal(read_token(f), -EINVAL);
	write_file(f, text, TOKEN_MAX, 0600);
	assert_int_equal(read_token(f), 0);
	assert_int_equal(f->token.len, TOKEN_MAX);
	write_file(f, text, TOKEN_MAX + 1, 0600);
	assert_int_equal(read_token(f), -EINVAL);
	free(text);
}

TEST(a_missing_file_or_a_directory_is_rejected, FIXTURE)
{
	assert_int_equal(read_token(f), -ENOENT);
	assert_int_equal(mkdir(f->path, 0700), 0);
	assert_int_equal(read_token(f), -EINVAL);
}

/* Expects the file to yield `expected` when it is trimmed. */
#define ASSERT_TRIMMED(f, text, expected)                                      \
	check_trimmed(f, text, sizeof(text) - 1, expected)

static void check_trimmed(struct fixture *f, const char *text, size_t len,
			  const char *expected)
{
	write_file(f, text, len, 0600);
	assert_int_equal(read_token(f), 0);
	assert_memory_equal(f->token.bytes, text, len - 1);
	assert_true(token_trim(&f->token));
	assert_int_equal(f->token.len, strlen(expected));
	assert_memory_equal(f->token.bytes, expected, f->token.len);
	assert_false(token_trim(&f->token));
}

TEST(trimming_removes_what_editors_add, FIXTURE)
{
	ASSERT_TRIMMED(f, "the  secret token\n\n", "the  secret token");
	ASSERT_TRIMMED(f, "\xef\xbb\xbfthe secret token\r\n\x1a",
		       "the secret token");
	ASSERT_TRIMMED(f, " \r\n\t the secret token\xc2\xa0 \t\r\n \r\n",
		       "the secret token");
	ASSERT_TRIMMED(f, "two lines \r\n\r\n  of a token\r\n",
		       "two lines\nof a token");
	ASSERT_TRIMMED(f, "two lines\rof a token", "two lines\nof a token");
	ASSERT_TRIMMED(f, "\xff\xfes\0e\0c\0r\0e\0t\0\r\0\n\0", "secret");
	ASSERT_TRIMMED(f, "\xfe\xff\0s\0e\0c\0r\0e\0t\0\r\0\n", "secret");
	ASSERT_TRIMMED(f, "\xff\xfe is not UTF-16 ", "\xff\xfe is not UTF-16");
}

TEST(white_space_does_not_make_a_token_too_long, FIXTURE)
{
	char text[TOKEN_MAX + 8];

	memset(text, '\n', sizeof(text));
	memset(text + 1, 'x', TOKEN_MAX);
	write_file(f, text, sizeof(text), 0600);
	assert_int_equal(read_token(f), 0);
	assert_int_equal(f->token.len, TOKEN_MAX);
	assert_memory_equal(f->token.bytes, text + 1, TOKEN_MAX);
}

TEST(a_blank_file_is_empty, FIXTURE)
{
	write_file(f, "\xef\xbb\xbf              \r\n", 19, 0600);
	assert_int_equal(read_token(f), -ENODATA);
}
