/*
 * What a node proves its membership with, and what it accepts from others: up
 * to two tokens, and a certificate with the CAs that it trusts.
 */
#pragma once

#include <stdint.h>

#include "cluster/net/tls.h"
#include "cluster/net/token.h"

enum {
	CREDENTIALS_SECRETS_MAX = 2, /* The token and the accepted token. */
	CREDENTIALS_TOKENS_MAX = 2 * CREDENTIALS_SECRETS_MAX,
};

enum credentials_path {
	CREDENTIALS_TOKEN,
	CREDENTIALS_ACCEPTED_TOKEN, /* This file may be absent or empty. */
	CREDENTIALS_CERT,
	CREDENTIALS_KEY,
	CREDENTIALS_CA,
	CREDENTIALS_PATHS,
};

struct credentials_source {
	const char *paths[CREDENTIALS_PATHS]; /* NULL or "": not given. */
	struct token token; /* Instead of the token file, unless it is empty. */
};

/* All zero means none. */
struct credentials {
	/*
	 * Each secret as it was given, followed by the trimmed form of each
	 * secret that token_trim() changes.
	 */
	struct token tokens[CREDENTIALS_TOKENS_MAX];
	unsigned n_tokens;
	unsigned n_secrets;
	char fingerprints[CREDENTIALS_SECRETS_MAX][TOKEN_FINGERPRINT];
	SSL_CTX *token_context;       /* NULL without a token. */
	SSL_CTX *certificate_context; /* NULL without a certificate. */
	struct tls_verdict verdict;   /* On the certificate. */
	/* Must be increased whenever the credentials are replaced. */
	uint64_t generation;
};

/*
 * Reads the files. A certificate that other nodes would reject is no error, but
 * has a flaw in its verdict.
 *
 * Errors, with `err` filled (ERR_EXIT_USAGE): those of token_read() and
 * credential_file_read(); -EINVAL if a file is malformed or the files do not
 * belong together.
 * Owns: the caller, until credentials_fini().
 * Thread: any but the loop.
 */
int credentials_load(struct credentials *out,
		     const struct credentials_source *source, struct err *err);

/* Erases the credentials. Connections that were made with them keep working. */
void credentials_fini(struct credentials *credentials);

static inline bool credentials_exist(const struct credentials *credentials)
{
	return credentials->n_tokens > 0 ||
	       credentials->certificate_context != NULL;
}
