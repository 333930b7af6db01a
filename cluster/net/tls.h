/*
 * One end of a TLS 1.3 session, without I/O: the owner passes in the bytes that
 * it receives and sends the bytes that it takes out. Both ends authenticate,
 * either with a pre-shared key or with certificates, and both ways have forward
 * secrecy. Sessions are never resumed.
 *
 * Thread: any one at a time.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include <openssl/x509.h>

#include "store/base/err.h"

enum {
	TLS_KEY = 32,               /* Bytes of a pre-shared key. */
	TLS_RECORD_MAX = 16 * 1024, /* Bytes of plain text in one record. */
	/* RFC 8446, section 5.5, allows 2^24.5 records for each AES key. */
	TLS_WRITES_PER_KEY = 1 << 16,
};

struct tls;

/* What a node can find out about its own certificate. */
struct tls_verdict {
	/* Why a node with the same CAs would reject it, or NULL. Static. */
	const char *flaw;
	/* In seconds since the epoch; only certificates in its chain count. */
	int64_t cert_expiry_s;
	int64_t ca_expiry_s;
};

/*
 * Checks that openssl.cnf leaves OpenSSL usable: for SHA-256, and with
 * `needs_tls` for tls_context_new(). Errors: -ENOTSUP.
 */
int tls_check_library(bool needs_tls, struct err *err);

/* Returns a context that trusts no certificate. Owns: SSL_CTX_free(). */
SSL_CTX *tls_context_new(void);

/*
 * Starts a session. With a pre-shared `key`, `context` must have no
 * certificate. If `key` is NULL, the certificate and the CAs of `context` are
 * used. A client produces its first bytes in tls_read(). Owns: the caller,
 * until tls_destroy(). The session keeps `context` alive.
 */
struct tls *tls_new(SSL_CTX *context, bool is_client, const uint8_t *key);
void tls_destroy(struct tls *tls);

/* Adds received bytes. Call tls_read() until it has used them up. */
void tls_feed(struct tls *tls, const uint8_t *bytes, size_t len);

/*
 * Continues the handshake and decrypts. Returns the number of bytes in `buf`,
 * or 0 if more input is needed.
 * Errors: -EBADMSG, from then on; see tls_failure().
 */
ssize_t tls_read(struct tls *tls, uint8_t *buf, size_t size);

/* Returns whether the remote end has authenticated, and nothing has failed. */
bool tls_is_established(const struct tls *tls);

/* Returns why the session has failed. */
const char *tls_failure(const struct tls *tls);

/*
 * Encrypts 1 or more bytes, or drops them unless the session is established. If
 * encrypting fails, the next tls_read() reports that.
 */
void tls_write(struct tls *tls, const uint8_t *bytes, size_t len);

/* Returns the bytes to send, or NULL. Owns: the caller, with free(). */
uint8_t *tls_take_output(struct tls *tls, size_t *len);

/*
 * Checks the remote end of a session with certificates against the CAs of
 * `context`. If it is accepted, returns NULL and sets *until_s to the time at
 * which that ends. Otherwise returns the reason.
 */
const char *tls_verify_remote(const struct tls *tls, SSL_CTX *context,
			      int64_t *until_s);

/*
 * Examines the certificate of `context` with a handshake between two of its
 * sessions, which takes milliseconds. Other threads may use `context`
 * meanwhile.
 */
struct tls_verdict tls_examine(SSL_CTX *context);

/* Returns OpenSSL's text for its last error in this thread. */
const char *tls_last_reason(void);
