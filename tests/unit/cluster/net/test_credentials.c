/* Tests loading credentials: which files are refused, and with what message. */
#include <sys/stat.h>
#include <time.h>

#include "cluster/net/credentials.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/certificates.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { DAY_S = 86400 };

struct fixture {
	char dir[TEMPDIR_MAX]; /* The working directory. */
	struct credentials_source source;
	struct credentials loaded;
	struct err err;
};

static void write_text(const char *path, const char *mode, const char *text)
{
	FILE *file = fopen(path, mode);

	CHECK(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	(void)umask(077);
	tempdir_create(f->dir);
	CHECK(chdir(f->dir) == 0);
	certificates_write(".", "ca", NULL, 2L * DAY_S);
	certificates_write(".", "n1", "ca", DAY_S);
	write_text("token", "w", "0123456789abcdef\n");
	f->source = (struct credentials_source){
		.paths = {"token", "accepted", "n1.crt", "n1.key", "ca.crt"}};
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	credentials_fini(&f->loaded);
	CHECK(chdir("/") == 0);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int load(struct fixture *f)
{
	credentials_fini(&f->loaded);
	return credentials_load(&f->loaded, &f->source, &f->err);
}

static void assert_refused(struct fixture *f, const char *text)
{
	assert_int_not_equal(load(f), 0);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, text));
	assert_false(credentials_exist(&f->loaded));
}

TEST(the_expiry_dates_are_known, FIXTURE)
{
	assert_int_equal(load(f), 0);
	assert_in_range(f->loaded.verdict.cert_expiry_s - time(NULL), DAY_S / 2,
			DAY_S);
	assert_in_range(f->loaded.verdict.ca_expiry_s - time(NULL), DAY_S + 1,
			2 * DAY_S);
}

TEST(the_accepted_token_may_be_absent_or_empty, FIXTURE)
{
	assert_int_equal(load(f), 0);
	assert_int_equal(f->loaded.n_tokens, 1);
	write_text("accepted", "w", "");
	assert_int_equal(load(f), 0);
	assert_int_equal(f->loaded.n_tokens, 1);
	write_text("accepted", "w", "0123");
	assert_refused(f, "accepted: the token must be");
	write_text("accepted", "w", "fedcba9876543210");
	assert_int_equal(load(f), 0);
	assert_int_equal(f->loaded.n_tokens, 2);
	write_text("token", "w", "");
	assert_refused(f, "token: the token must be");
}

/* Releases before 0.5.0 know only those, and see only the first two. */
TEST(the_tokens_come_first_as_they_were_given, FIXTURE)
{
	const struct credentials *c = &f->loaded;
	char clean[TOKEN_FINGERPRINT];

	assert_int_equal(load(f), 0);
	memcpy(clean, c->fingerprints[0], sizeof(clean));
	write_text("token", "w", "0123456789abcdef \n");
	write_text("accepted", "w", "\n fedcba9876543210\n");
	assert_int_equal(load(f), 0);
	assert_int_equal(c->n_tokens, 4);
	assert_int_equal(c->tokens[0].len, 17);
	assert_int_equal(c->tokens[1].len, 18);
	assert_int_equal(c->tokens[2].len, 16);
	assert_int_equal(c->tokens[3].len, 16);
	assert_string_equal(c->fingerprints[0], clean);
	assert_string_not_equal(c->fingerprints[1], clean);
}

TEST(the_files_must_go_together, FIXTURE)
{
	f->source.paths[CREDENTIALS_CA] = "";
	assert_refused(f, "together");
	f->source.token.len = TOKEN_MIN;
	assert_refused(f, "not both");
	f->source.token.len = 0;
	f->source.paths[CREDENTIALS_TOKEN] = NULL;
	assert_refused(f, "requires a cluster token");
}

TEST(the_key_must_be_private_and_match, FIXTURE)
{
	f->source.paths[CREDENTIALS_KEY] = "ca.key";
	assert_refused(f, "does not match the first certificate");
	f->source.paths[CREDENTIALS_KEY] = "n1.crt";
	assert_refused(f, "expected a private key");
	CHECK(chmod("n1.crt", 0644) == 0);
	assert_refused(f, "chmod 600");
}

TEST(a_half_written_ca_file_is_refused, FIXTURE)
{
	write_text("ca.crt", "a", "-----BEGIN CERTIFICATE-----\nMIIB\n");
	assert_refused(f, "ca.crt: expected whole certificates");
	write_text("ca.crt", "w", "text\n");
	assert_refused(f, "ca.crt: expected whole certificates");
	CHECK(truncate("ca.crt", 0) == 0);
	assert_refused(f, "empty");
	CHECK(truncate("ca.crt", 1 << 20) == 0);
	assert_refused(f, "larger");
}
