/* Loads tokens and PEM files into TLS contexts; see credentials.h. */
#include "cluster/net/credentials.h"

#include <errno.h>
#include <stdlib.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "cluster/net/credential_file.h"
#include "store/base/check.h"

enum { PEM_MAX = 256 * 1024 };

static bool has(const struct credentials_source *source,
		enum credentials_path path)
{
	return source->paths[path] != NULL && source->paths[path][0] != '\0';
}

/* Returns why the given credentials do not go together, or NULL. */
static const char *find_conflict(const struct credentials_source *source)
{
	const bool in_memory = source->token.len > 0;

	if (in_memory && has(source, CREDENTIALS_TOKEN)) {
		return "give a token or a token file, not both";
	}
	if (has(source, CREDENTIALS_ACCEPTED_TOKEN) && !in_memory &&
	    !has(source, CREDENTIALS_TOKEN)) {
		return "--accepted-token-file: requires a cluster token";
	}
	if (has(source, CREDENTIALS_CERT) != has(source, CREDENTIALS_KEY) ||
	    has(source, CREDENTIALS_CERT) != has(source, CREDENTIALS_CA)) {
		return "give --cert-file, --key-file and --trusted-ca-file "
		       "together";
	}
	return NULL;
}

static void add_trimmed_tokens(struct credentials *c)
{
	c->n_secrets = c->n_tokens;
	for (unsigned i = 0; i < c->n_secrets; i++) {
		struct token *trimmed = &c->tokens[c->n_tokens];

		*trimmed = c->tokens[i];
		c->n_tokens += token_trim(trimmed) && trimmed->len > 0 ? 1 : 0;
		token_fingerprint(trimmed, c->fingerprints[i]);
	}
}

static int load_tokens(struct credentials *c,
		       const struct credentials_source *source, struct err *err)
{
	int rv = 0;

	c->tokens[0] = source->token;
	if (has(source, CREDENTIALS_TOKEN)) {
		rv = token_read(source->paths[CREDENTIALS_TOKEN], &c->tokens[0],
				err);
	}
	if (rv != 0 || c->tokens[0].len == 0) {
		return rv;
	}
	c->n_tokens = 1;
	c->token_context = tls_context_new();
	if (has(source, CREDENTIALS_ACCEPTED_TOKEN)) {
		rv = token_read(source->paths[CREDENTIALS_ACCEPTED_TOKEN],
				&c->tokens[1], err);
		c->n_tokens += rv == 0 ? 1 : 0;
	}
	add_trimmed_tokens(c);
	return rv == -ENOENT || rv == -ENODATA ? 0 : rv;
}

/* ---- PEM files -------------------------------------------------------- */

/* Owns: the caller frees *out with BIO_free(), which erases the text. */
static int read_pem(const struct credential_file *file, BIO **out,
		    struct err *err)
{
	uint8_t *text = check_malloc(PEM_MAX + 1);
	size_t len = 0;
	int rv = credential_file_read(file, text, PEM_MAX + 1, &len, err);

	if (rv == 0 && (len == 0 || len > PEM_MAX)) {
		rv = credential_file_fail(file, -EINVAL,
					  "it is empty or larger than 256 KiB",
					  err);
	}
	if (rv == 0) {
		*out = BIO_new(BIO_s_mem());
		CHECK(*out != NULL &&
		      BIO_write(*out, text, (int)len) == (int)len);
		BIO_set_mem_eof_return(*out, 0);
	}
	OPENSSL_cleanse(text, len);
	free(text);
	return rv;
}

/* Without a passphrase, OpenSSL would ask for one on the terminal. */
static char no_passphrase[] = "";

/* Owns: the caller frees the certificates in `out`, also after an error. */
static int read_certificates(const struct credential_file *file,
			     STACK_OF(X509) * out, struct err *err)
{
	X509 *certificate;
	BIO *pem = NULL;
	int rv = read_pem(file, &pem, err);

	if (rv != 0) {
		return rv;
	}
	while ((certificate = PEM_read_bio_X509(pem, NULL, NULL,
						no_passphrase)) != NULL) {
		CHECK(sk_X509_push(out, certificate) > 0);
	}
	BIO_free(pem);
	/* Any other error means that the file ends in a broken certificate. */
	if (sk_X509_num(out) == 0 ||
	    ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
		return credential_file_fail(
			file, -EINVAL,
			"expected whole certificates in PEM format", err);
	}
	return 0;
}

static int use_chain(SSL_CTX *context, const char *path, STACK_OF(X509) * chain,
		     struct err *err)
{
	const struct credential_file file = {"certificate file", path, false};
	int rv = read_certificates(&file, chain, err);

	for (int i = 0; rv == 0 && i < sk_X509_num(chain); i++) {
		X509 *certificate = sk_X509_value(chain, i);

		if ((i == 0 ? SSL_CTX_use_certificate(context, certificate)
			    : SSL_CTX_add1_chain_cert(context, certificate)) !=
		    1) {
			rv = credential_file_fail(&file, -EINVAL,
						  tls_last_reason(), err);
		}
	}
	return rv;
}

static int use_key(SSL_CTX *context, const char *path, struct err *err)
{
	const struct credential_file file = {"key file", path, true};
	EVP_PKEY *key;
	BIO *pem = NULL;
	int rv = read_pem(&file, &pem, err);

	if (rv != 0) {
		return rv;
	}
	key = PEM_read_bio_PrivateKey(pem, NULL, NULL, no_passphrase);
	if (key == NULL) {
		rv = credential_file_fail(&file, -EINVAL,
					  "expected a private key in PEM "
					  "format, without a passphrase",
					  err);
	} else if (SSL_CTX_use_PrivateKey(context, key) != 1 ||
		   SSL_CTX_check_private_key(context) != 1) {
		rv = credential_file_fail(
			&file, -EINVAL,
			"the key does not match the first certificate", err);
	}
	EVP_PKEY_free(key);
	BIO_free(pem);
	return rv;
}

static int trust(SSL_CTX *context, const char *path, STACK_OF(X509) * cas,
		 struct err *err)
{
	const struct credential_file file = {"trusted CA file", path, false};
	X509_STORE *store = SSL_CTX_get_cert_store(context);
	int rv = read_certificates(&file, cas, err);

	/* An intermediate CA can be trusted without the root above it. */
	CHECK(X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) == 1);
	for (int i = 0; rv == 0 && i < sk_X509_num(cas); i++) {
		if (X509_STORE_add_cert(store, sk_X509_value(cas, i)) != 1) {
			rv = credential_file_fail(&file, -EINVAL,
						  tls_last_reason(), err);
		}
	}
	return rv;
}

static int load_certificate(struct credentials *c, const char *const *paths,
			    struct err *err)
{
	STACK_OF(X509) *chain = sk_X509_new_null();
	STACK_OF(X509) *cas = sk_X509_new_null();
	SSL_CTX *context = tls_context_new();
	int rv;

	CHECK(chain != NULL && cas != NULL);
	c->certificate_context = context;
	rv = use_chain(context, paths[CREDENTIALS_CERT], chain, err);
	if (rv == 0) {
		rv = use_key(context, paths[CREDENTIALS_KEY], err);
	}
	if (rv == 0) {
		rv = trust(context, paths[CREDENTIALS_CA], cas, err);
	}
	if (rv == 0) {
		c->verdict = tls_examine(context);
	}
	sk_X509_pop_free(chain, X509_free);
	sk_X509_pop_free(cas, X509_free);
	ERR_clear_error();
	return rv;
}

int credentials_load(struct credentials *out,
		     const struct credentials_source *source, struct err *err)
{
	const char *conflict = find_conflict(source);
	struct credentials loaded = {0};
	int rv;

	if (conflict != NULL) {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE, "%s", conflict);
	}
	rv = tls_check_library(source->token.len > 0 ||
				       has(source, CREDENTIALS_TOKEN) ||
				       has(source, CREDENTIALS_CERT),
			       err);
	if (rv == 0) {
		rv = load_tokens(&loaded, source, err);
	}
	if (rv == 0 && has(source, CREDENTIALS_CERT)) {
		rv = load_certificate(&loaded, source->paths, err);
	}
	if (rv != 0) {
		credentials_fini(&loaded);
		return rv;
	}
	*out = loaded;
	return 0;
}

void credentials_fini(struct credentials *credentials)
{
	SSL_CTX_free(credentials->token_context);
	SSL_CTX_free(credentials->certificate_context);
	OPENSSL_cleanse(credentials, sizeof(*credentials));
}
