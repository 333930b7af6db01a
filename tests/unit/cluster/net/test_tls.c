/* Tests TLS sessions with a pre-shared key, with both ends in memory. */
#include <openssl/conf.h>
#include <openssl/ssl.h>

#include "cluster/net/tls.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/certificates.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static const uint8_t key[TLS_KEY] = {1};

struct fixture {
	SSL_CTX *context;
	struct tls *client;
	struct tls *server;
};

/* What the ends have received. */
static struct {
	unsigned key_updates;
	unsigned key_shares; /* Finished handshakes with an ephemeral key. */
} seen;

static void observe_cb(const SSL *ssl, int where, int)
{
	if (where == SSL_CB_HANDSHAKE_DONE &&
	    SSL_get_negotiated_group((SSL *)ssl) != NID_undef) {
		seen.key_shares++;
	}
	if (where == SSL_CB_ACCEPT_LOOP &&
	    SSL_get_state(ssl) == TLS_ST_SR_KEY_UPDATE) {
		seen.key_updates++;
	}
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	seen.key_updates = 0;
	seen.key_shares = 0;
	f->context = tls_context_new();
	SSL_CTX_set_info_callback(f->context, observe_cb);
	f->server = tls_new(f->context, false, key);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	tls_destroy(f->client);
	tls_destroy(f->server);
	SSL_CTX_free(f->context);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Delivers the output, with `flip` applied to its last byte, and reads. */
static ssize_t deliver(struct tls *from, struct tls *to, uint8_t flip)
{
	uint8_t plain[TLS_RECORD_MAX];
	size_t len;
	uint8_t *bytes = tls_take_output(from, &len);

	if (bytes != NULL) {
		bytes[len - 1] ^= flip;
		tls_feed(to, bytes, len);
		free(bytes);
	}
	return tls_read(to, plain, sizeof(plain));
}

/* Returns whether either end has accepted the other. */
static bool shake_hands(struct fixture *f, const uint8_t *client_key)
{
	f->client = tls_new(f->context, true, client_key);
	for (int i = 0; i < 3; i++) {
		(void)deliver(f->server, f->client, 0);
		(void)deliver(f->client, f->server, 0);
	}
	return tls_is_established(f->client) || tls_is_established(f->server);
}

TEST(a_shared_key_has_forward_secrecy, FIXTURE)
{
	assert_true(shake_hands(f, key));
	assert_int_equal(seen.key_shares, 2);
}

TEST(the_systems_configuration_cannot_give_up_forward_secrecy)
{
	BIO *text = BIO_new_mem_buf("openssl_conf = init\n"
				    "[init]\nssl_conf = ssl\n"
				    "[ssl]\nsystem_default = all\n"
				    "[all]\nOptions = AllowNoDHEKEX\n",
				    -1);
	CONF *conf = NCONF_new(NULL);
	SSL_CTX *usual;
	SSL_CTX *ours;

	CHECK(OPENSSL_init_ssl(0, NULL) == 1 &&
	      NCONF_load_bio(conf, text, NULL) == 1 &&
	      CONF_modules_load(conf, NULL, 0) == 1);
	usual = SSL_CTX_new(TLS_method());
	ours = tls_context_new();
	assert_true(SSL_CTX_get_options(usual) & SSL_OP_ALLOW_NO_DHE_KEX);
	assert_false(SSL_CTX_get_options(ours) & SSL_OP_ALLOW_NO_DHE_KEX);
	SSL_CTX_free(usual);
	SSL_CTX_free(ours);
	CONF_modules_finish();
	NCONF_free(conf);
	BIO_free(text);
}

TEST(another_key_fails, FIXTURE)
{
	static const uint8_t other[TLS_KEY] = {2};

	assert_false(shake_hands(f, other));
}

TEST(no_key_fails, FIXTURE)
{
	assert_false(shake_hands(f, NULL));
}

/* TLS lets a server ignore the key and present a certificate instead. */
TEST(a_certificate_does_not_replace_the_key, FIXTURE)
{
	SSL_CTX *context = tls_context_new();
	char dir[TEMPDIR_MAX];

	tempdir_create(dir);
	certificates_write(dir, "ca", NULL, 86400);
	CHECK(chdir(dir) == 0);
	CHECK(SSL_CTX_use_certificate_chain_file(context, "ca.crt") == 1);
	CHECK(SSL_CTX_use_PrivateKey_file(context, "ca.key",
					  SSL_FILETYPE_PEM) == 1);
	CHECK(chdir("/") == 0);
	tempdir_remove(dir);
	SSL_CTX_set_verify(context, SSL_VERIFY_NONE, NULL);
	tls_destroy(f->server);
	f->server = tls_new(context, false, NULL);
	SSL_CTX_free(context);
	assert_false(shake_hands(f, key));
	assert_string_equal(tls_failure(f->client),
			    "TLS has failed: certificate verify failed");
}

TEST(an_altered_record_ends_the_session, FIXTURE)
{
	assert_true(shake_hands(f, key));
	tls_write(f->server, key, 1);
	assert_int_equal(deliver(f->server, f->client, 1), -EBADMSG);
	assert_non_null(strstr(tls_failure(f->client), "decryption failed"));
	assert_int_equal(deliver(f->client, f->server, 0), -EBADMSG);
	assert_string_equal(tls_failure(f->server),
			    "that node rejects this one: bad record mac");
}

TEST(the_traffic_key_is_renewed, FIXTURE)
{
	assert_true(shake_hands(f, key));
	for (unsigned i = 0; i < TLS_WRITES_PER_KEY + 2; i++) {
		tls_write(f->client, key, 1);
		assert_int_equal(deliver(f->client, f->server, 0), 1);
	}
	assert_int_equal(seen.key_updates, 1);
}
