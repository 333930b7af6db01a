/*
 * TLS 1.3 with libssl and memory BIOs; see tls.h.
 *
 * OpenSSL queues errors for each thread, and several threads take turns at
 * running the loop. Each operation therefore clears the queue first, and fail()
 * saves the text of an error while still on the same thread.
 */
#include "cluster/net/tls.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "store/base/check.h"

enum { FAILURE_MAX = 160 };

/* A pre-shared key is tied to one hash function, so both suites use SHA-256. */
#define SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"
static const uint8_t aes_128_gcm_sha256[] = {0x13, 0x01};

/*
 * The PSK identity. It can be constant, because the nodes have agreed on the
 * key before TLS starts.
 */
static const uint8_t key_name[] = {'t', 'o', 'k', 'e', 'n'};

struct tls {
	SSL *ssl;
	SSL_SESSION *key; /* The pre-shared key, or NULL. */
	bool established;
	unsigned writes;           /* Since the last key update. */
	char failure[FAILURE_MAX]; /* "" until the session fails. */
	const char *reason;        /* The static part of `failure`, or NULL. */
};

int tls_check_library(bool needs_tls, struct err *err)
{
	SSL_CTX *context = needs_tls ? SSL_CTX_new(TLS_method()) : NULL;
	uint8_t hash[EVP_MAX_MD_SIZE];
	const bool works =
		(!needs_tls ||
		 (context != NULL &&
		  SSL_CTX_set_ciphersuites(context, SUITES) == 1)) &&
		EVP_Digest("", 0, hash, NULL, EVP_sha256(), NULL) == 1;

	SSL_CTX_free(context);
	if (!works) {
		err_set(err, ERR_EXIT_FAILURE,
			"OpenSSL is unusable: %s; check that the providers in openssl.cnf, such as FIPS, are installed",
			tls_last_reason());
	}
	ERR_clear_error();
	return works ? 0 : -ENOTSUP;
}

SSL_CTX *tls_context_new(void)
{
	SSL_CTX *context = SSL_CTX_new(TLS_method());

	CHECK(context != NULL);
	CHECK(SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1);
	CHECK(SSL_CTX_set_max_proto_version(context, TLS1_3_VERSION) == 1);
	CHECK(SSL_CTX_set_ciphersuites(context, SUITES) == 1);
	CHECK(SSL_CTX_set_num_tickets(context, 0) == 1);
	(void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	/*
	 * The system's openssl.cnf may allow a pre-shared key without
	 * Diffie-Hellman, which would give up forward secrecy.
	 */
	(void)SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX);
	SSL_CTX_set_verify(context,
			   SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
			   NULL);
	return context;
}

/* ---- Pre-shared keys -------------------------------------------------- */

/*
 * Returns a copy of the pre-shared key, because OpenSSL modifies and frees the
 * SSL_SESSION that a callback gives it.
 */
static SSL_SESSION *copy_key(const SSL *ssl)
{
	const struct tls *tls = SSL_get_app_data(ssl);
	SSL_SESSION *copy = SSL_SESSION_dup(tls->key);

	CHECK(copy != NULL);
	return copy;
}

static int use_key_cb(SSL *ssl, const EVP_MD *digest, const uint8_t **name,
		      size_t *name_len, SSL_SESSION **out)
{
	(void)digest; /* See SUITES. */
	*name = key_name;
	*name_len = sizeof(key_name);
	*out = copy_key(ssl);
	return 1;
}

static int find_key_cb(SSL *ssl, const uint8_t *, size_t, SSL_SESSION **out)
{
	*out = copy_key(ssl);
	return 1;
}

static void set_key(struct tls *tls, const uint8_t key[TLS_KEY])
{
	const SSL_CIPHER *suite = SSL_CIPHER_find(tls->ssl, aes_128_gcm_sha256);

	tls->key = SSL_SESSION_new();
	CHECK(tls->key != NULL && suite != NULL);
	CHECK(SSL_SESSION_set1_master_key(tls->key, key, TLS_KEY) == 1);
	CHECK(SSL_SESSION_set_cipher(tls->key, suite) == 1);
	CHECK(SSL_SESSION_set_protocol_version(tls->key, TLS1_3_VERSION) == 1);
	CHECK(SSL_set_app_data(tls->ssl, tls) == 1);
	SSL_set_psk_use_session_callback(tls->ssl, use_key_cb);
	SSL_set_psk_find_session_callback(tls->ssl, find_key_cb);
}

/* ---- Sessions --------------------------------------------------------- */

struct tls *tls_new(SSL_CTX *context, bool is_client, const uint8_t *key)
{
	struct tls *tls = check_calloc(1, sizeof(*tls));
	BIO *input = BIO_new(BIO_s_mem());
	BIO *output = BIO_new(BIO_s_mem());

	tls->ssl = SSL_new(context);
	CHECK(tls->ssl != NULL && input != NULL && output != NULL);
	SSL_set_bio(tls->ssl, input, output);
	if (key != NULL) {
		set_key(tls, key);
	}
	if (key != NULL && !is_client) {
		/*
		 * Ask the client for no certificate. The server has none
		 * either, so the handshake succeeds only with the key.
		 */
		SSL_set_verify(tls->ssl, SSL_VERIFY_NONE, NULL);
	}
	if (is_client) {
		SSL_set_connect_state(tls->ssl);
	} else {
		SSL_set_accept_state(tls->ssl);
	}
	return tls;
}

void tls_destroy(struct tls *tls)
{
	if (tls != NULL) {
		SSL_free(tls->ssl);
		SSL_SESSION_free(tls->key);
		free(tls);
	}
}

const char *tls_last_reason(void)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	return reason == NULL ? "the session has ended" : reason;
}

/*
 * Returns the reason of the first libssl error in the queue. The last may not
 * be the cause: newer versions of OpenSSL add "record layer failure".
 */
static const char *take_first_reason(void)
{
	const char *last = tls_last_reason();
	unsigned long code;

	while ((code = ERR_get_error()) != 0) {
		const char *reason = ERR_reason_error_string(code);

		if (ERR_GET_LIB(code) == ERR_LIB_SSL && reason != NULL) {
			return reason;
		}
	}
	return last;
}

static void fail(struct tls *tls)
{
	const long verdict = SSL_get_verify_result(tls->ssl);
	const int alert =
		ERR_GET_REASON(ERR_peek_last_error()) - SSL_AD_REASON_OFFSET;
	const char *prefix = "TLS has failed";
	const char *reason = take_first_reason();

	if (tls->key == NULL && verdict != X509_V_OK) {
		prefix = "its certificate is not accepted";
		reason = X509_verify_cert_error_string(verdict);
	} else if (alert > 0 && alert <= UINT8_MAX) {
		prefix = "that node rejects this one";
		reason = SSL_alert_desc_string_long(alert);
	}
	(void)snprintf(tls->failure, sizeof(tls->failure), "%s: %s", prefix,
		       reason);
	tls->reason = reason;
	tls->established = false;
	ERR_clear_error();
}

void tls_feed(struct tls *tls, const uint8_t *bytes, size_t len)
{
	CHECK(BIO_write(SSL_get_rbio(tls->ssl), bytes, (int)len) == (int)len);
}

ssize_t tls_read(struct tls *tls, uint8_t *buf, size_t size)
{
	int n;

	if (tls->failure[0] != '\0') {
		return -EBADMSG;
	}
	/* Return early, to save a failing SSL_read() after every frame. */
	if (tls->established && BIO_ctrl_pending(SSL_get_rbio(tls->ssl)) == 0 &&
	    SSL_has_pending(tls->ssl) == 0) {
		return 0;
	}
	ERR_clear_error();
	n = SSL_read(tls->ssl, buf, (int)size);
	if (n <= 0 && SSL_get_error(tls->ssl, n) != SSL_ERROR_WANT_READ) {
		fail(tls);
		return -EBADMSG;
	}
	if (SSL_is_init_finished(tls->ssl) == 1) {
		tls->established = true;
	}
	return MAX(n, 0);
}

bool tls_is_established(const struct tls *tls)
{
	return tls->established;
}

const char *tls_failure(const struct tls *tls)
{
	return tls->failure;
}

void tls_write(struct tls *tls, const uint8_t *bytes, size_t len)
{
	if (!tls->established) {
		return;
	}
	ERR_clear_error();
	if (++tls->writes >= TLS_WRITES_PER_KEY &&
	    SSL_key_update(tls->ssl, SSL_KEY_UPDATE_NOT_REQUESTED) == 1) {
		tls->writes = 0;
	}
	if (SSL_write(tls->ssl, bytes, (int)len) != (int)len) {
		fail(tls);
	}
}

uint8_t *tls_take_output(struct tls *tls, size_t *len)
{
	BIO *output = SSL_get_wbio(tls->ssl);
	uint8_t *bytes;

	*len = BIO_ctrl_pending(output);
	if (*len == 0) {
		return NULL;
	}
	bytes = check_malloc(*len);
	CHECK(BIO_read(output, bytes, (int)*len) == (int)*len);
	return bytes;
}

/* ---- Certificates ----------------------------------------------------- */

/* Returns the earliest expiry time of chain[from] to chain[to - 1]. */
static int64_t first_expiry_s(const STACK_OF(X509) * chain, int from, int to)
{
	int64_t first_s = INT64_MAX;
	struct tm end;

	for (int i = from; i < to; i++) {
		const X509 *certificate = sk_X509_value(chain, i);
		int64_t end_s = 0; /* A malformed time counts as expired. */

		if (ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end) ==
		    1) {
			end_s = timegm(&end);
		}
		first_s = MIN(first_s, end_s);
	}
	return first_s;
}

/* Verifies `certificate` with the CAs of `context`, via those in `others`. */
static struct tls_verdict verify(SSL_CTX *context, X509 *certificate,
				 STACK_OF(X509) * others)
{
	X509_STORE_CTX *check = X509_STORE_CTX_new();
	struct tls_verdict verdict = {0};
	const STACK_OF(X509) * chain;
	int first_ca;
	int n;

	CHECK(check != NULL &&
	      X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(context),
				  certificate, others) == 1);
	if (X509_verify_cert(check) != 1) {
		verdict.flaw = X509_verify_cert_error_string(
			X509_STORE_CTX_get_error(check));
	}
	/*
	 * If the chain reaches no trusted CA, the expiry of its last
	 * certificate is reported as the CA's.
	 */
	chain = X509_STORE_CTX_get0_chain(check);
	n = sk_X509_num(chain);
	if (n > 0) {
		first_ca = MIN(X509_STORE_CTX_get_num_untrusted(check), n - 1);
		verdict.cert_expiry_s =
			first_expiry_s(chain, 0, MAX(first_ca, 1));
		verdict.ca_expiry_s = first_expiry_s(chain, first_ca, n);
	}
	X509_STORE_CTX_free(check);
	return verdict;
}

const char *tls_verify_remote(const struct tls *tls, SSL_CTX *context,
			      int64_t *until_s)
{
	const struct tls_verdict verdict =
		verify(context, SSL_get0_peer_certificate(tls->ssl),
		       SSL_get_peer_cert_chain(tls->ssl));

	*until_s = MIN(verdict.cert_expiry_s, verdict.ca_expiry_s);
	return verdict.flaw;
}

/* Returns why a handshake of `context` with itself fails, or NULL. */
static const char *try_handshake(SSL_CTX *context)
{
	struct tls *ends[] = {tls_new(context, true, NULL),
			      tls_new(context, false, NULL)};
	const char *reason = NULL;
	size_t len = 1;

	for (unsigned turn = 0; reason == NULL && len > 0; turn = 1 - turn) {
		uint8_t *bytes;
		uint8_t byte;

		(void)tls_read(ends[turn], &byte, 1);
		reason =
			SSL_get_verify_result(ends[turn]->ssl) ==
					X509_V_ERR_INVALID_PURPOSE
				? "it is not valid for both clients and servers"
				: ends[turn]->reason;
		bytes = tls_take_output(ends[turn], &len);
		if (bytes != NULL) {
			tls_feed(ends[1 - turn], bytes, len);
		}
		free(bytes);
	}
	tls_destroy(ends[0]);
	tls_destroy(ends[1]);
	return reason;
}

struct tls_verdict tls_examine(SSL_CTX *context)
{
	STACK_OF(X509) *others = NULL;
	struct tls_verdict verdict;

	CHECK(SSL_CTX_get0_chain_certs(context, &others) == 1);
	verdict = verify(context, SSL_CTX_get0_certificate(context), others);
	/*
	 * verify() checks neither the certificate's purposes nor its
	 * algorithms. A trial handshake checks both.
	 */
	if (verdict.flaw == NULL) {
		verdict.flaw = try_handshake(context);
	}
	ERR_clear_error();
	return verdict;
}
