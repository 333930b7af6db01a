/* The contents and checks of the handshake; see handshake.h. */
#include "cluster/net/handshake.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/format/version.h"

/*
 * Release 0.1.0 refuses any other field or value in a HELLO, so a node that
 * negotiates starts its nonce with this. AUTH covers the nonce, so the mark
 * cannot be removed unnoticed.
 */
static const uint8_t mark[] = {'O', 'F', 'F', 'E', 'R', 0};

__attribute__((format(printf, 3, 4))) static int
refuse(struct connection *c, int error, const char *format, ...)
{
	va_list arguments;

	va_start(arguments, format);
	(void)vsnprintf(c->why, sizeof(c->why), format, arguments);
	va_end(arguments);
	return error;
}

/* ---- HELLO ------------------------------------------------------------ */

void handshake_make_hello(struct connection *c)
{
	const struct connection_identity *self = c->config.identity;

	c->own = (struct wire_hello){
		/* Release 0.1.0 logs this refusal, but not a REFUSED frame. */
		.version = self->cluster_version > CLUSTER_VERSION_FIRST
				   ? WIRE_VERSION_NEGOTIATED
				   : WIRE_VERSION,
		.cluster_id = self->cluster_id,
		.node_id = self->node_id,
	};
	memcpy(c->own.address, self->address, WIRE_TEXT);
	memcpy(c->own.name, self->name, WIRE_TEXT);
	random_bytes(c->own.nonce, WIRE_NONCE);
	memcpy(c->own.nonce, mark, sizeof(mark));
}

int handshake_check_hello(struct connection *c)
{
	const struct wire_hello *hello = &c->hello;

	c->negotiates = memcmp(hello->nonce, mark, sizeof(mark)) == 0;
	if ((hello->version != WIRE_VERSION &&
	     (hello->version != WIRE_VERSION_NEGOTIATED || !c->negotiates)) ||
	    hello->node_id == 0 || c->purpose < WIRE_PEER ||
	    c->purpose > WIRE_CLIENT) {
		return refuse(c, EPROTO, "incompatible protocol version");
	}
	return 0;
}

/* ---- OFFER ------------------------------------------------------------ */

static int check_remote_version(struct connection *c)
{
	const unsigned version = c->config.identity->cluster_version;

	if (c->newest_version < version) {
		return refuse(c, CONNECTION_TOO_OLD,
			      "that node runs release %s, which is too old for "
			      "cluster version %u: upgrade it",
			      c->release, version);
	}
	return 0;
}

int handshake_take_no_offer(struct connection *c)
{
	c->newest_version = CLUSTER_VERSION_FIRST;
	(void)snprintf(c->release, sizeof(c->release), "0.1.0");
	return check_remote_version(c);
}

void handshake_make_offer(struct connection *c, struct wire_message *out)
{
	*out = (struct wire_message){
		.type = WIRE_OFFER,
		.offer = {.newest_version = CLUSTER_VERSION_NEWEST,
			  .cluster_version =
				  c->config.identity->cluster_version,
			  .release = HUFFLERAFT_VERSION},
	};
}

int handshake_take_offer(struct connection *c, const struct wire_message *m)
{
	const struct wire_offer *offer = &m->offer;

	c->newest_version = offer->newest_version;
	memcpy(c->release, offer->release, sizeof(c->release));
	if (offer->cluster_version > CLUSTER_VERSION_NEWEST) {
		return refuse(c, CONNECTION_TOO_OLD,
			      "this node runs release %s, which is too old for "
			      "cluster version %u: upgrade it",
			      HUFFLERAFT_VERSION, offer->cluster_version);
	}
	return check_remote_version(c);
}

/* ---- AUTH ------------------------------------------------------------- */

static void mac_hello(struct bytes_writer *w, const struct wire_hello *hello)
{
	bytes_put_u16(w, hello->version);
	bytes_put_u8(w, hello->purpose);
	bytes_put_u64(w, hello->cluster_id);
	bytes_put_u64(w, hello->node_id);
	bytes_put(w, hello->nonce, WIRE_NONCE);
	bytes_put(w, hello->address, WIRE_TEXT);
	bytes_put(w, hello->name, WIRE_TEXT);
}

/* Computes the MAC that the dialler, or else the acceptor, must send. */
static void compute_mac(const struct connection *c, bool for_dialler,
			uint8_t mac[WIRE_MAC])
{
	const struct connection_identity *self = c->config.identity;
	uint8_t text[1 + 2 * (2 + 1 + 8 + 8 + WIRE_NONCE + 2 * WIRE_TEXT)];
	struct bytes_writer w = bytes_writer_init(text, sizeof(text));
	uint8_t key[CONNECTION_TOKEN_MAX + 1];
	size_t key_len = self->token_len;
	unsigned len = WIRE_MAC;

	memset(mac, 0, WIRE_MAC);
	if (self->token_len == 0) {
		return;
	}
	memcpy(key, self->token, key_len);
	if (c->toggles_cr) {
		key[key_len] = '\r';
		key_len = key[key_len - 1] == '\r' ? key_len - 1 : key_len + 1;
	}
	bytes_put_u8(&w, for_dialler ? 'd' : 'a');
	mac_hello(&w, c->dialled ? &c->own : &c->hello);
	mac_hello(&w, c->dialled ? &c->hello : &c->own);
	CHECK(!w.failed && w.left == 0);
	CHECK(HMAC(EVP_sha256(), key, (int)key_len, text, sizeof(text), mac,
		   &len) != NULL &&
	      len == WIRE_MAC);
}

void handshake_make_auth(const struct connection *c, uint8_t mac[WIRE_MAC])
{
	compute_mac(c, c->dialled, mac);
}

int handshake_check_auth(struct connection *c, const uint8_t mac[WIRE_MAC])
{
	uint8_t expected[WIRE_MAC];

	compute_mac(c, !c->dialled, expected);
	if (c->dialled && CRYPTO_memcmp(mac, expected, WIRE_MAC) != 0) {
		/*
		 * A token read from a file with CRLF ends in CR. The acceptor
		 * sends AUTH first, so the dialler adopts the acceptor's form.
		 */
		c->toggles_cr = true;
		compute_mac(c, false, expected);
	}
	if (CRYPTO_memcmp(mac, expected, WIRE_MAC) != 0) {
		return refuse(c, EKEYREJECTED, "the tokens do not match");
	}
	return handshake_review(c);
}

int handshake_review(struct connection *c)
{
	return check_remote_version(c);
}
