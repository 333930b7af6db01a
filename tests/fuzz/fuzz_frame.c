/*
 * Fuzzes the wire codec: a decoded frame must encode to the same bytes, except
 * that an old SETTINGS frame gains the field that it lacked.
 *
 *   0  1  flags: REPAIR fixes checksums, HANDSHAKE applies the non-peer limit
 *   1     a stream of frames
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/wire.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/repair.h"

enum { REPAIR = 1 << 0, HANDSHAKE = 1 << 1, SEED_MAX = 1024 };

/* Releases up to 0.13.0 send SETTINGS without avoids_leadership. */
enum { OLD_SETTINGS_LEN = WIRE_HEADER + 57 };

/* Decodes the entries and checks that none extends beyond the frame. */
static size_t take_entries(struct wire_message *m, struct entry **entries)
{
	const uint8_t *end = m->data + m->data_len;
	size_t n;

	for (n = 0; n < m->append.n; n++) {
		if (wire_append_next(m, n + 1, &entries[n]) != 0) {
			break;
		}
		CHECK(m->data + m->data_len == end);
		CHECK(entries[n]->len <= ENTRY_LEN_MAX);
	}
	return n;
}

static void compare(const struct wire_message *m, struct entry *const *entries,
		    const uint8_t *frame, size_t len)
{
	struct wire_frame again = wire_encode(m, entries);

	if (m->type == WIRE_SETTINGS && len == OLD_SETTINGS_LEN) {
		/* The header differs, because the body is one byte longer. */
		CHECK(again.len == len + 1 && again.bytes[len] == 0);
		CHECK(memcmp(again.bytes + WIRE_HEADER, frame + WIRE_HEADER,
			     len - WIRE_HEADER) == 0);
	} else {
		CHECK(again.len == len);
		CHECK(memcmp(again.bytes, frame, len) == 0);
	}
	free(again.bytes);
}

static void on_frame(struct wire_message *m, const uint8_t *frame, size_t len)
{
	static struct entry *entries[WIRE_ENTRIES_MAX];
	bool whole = true;
	size_t n = 0;

	CHECK(m->data_len <= len - WIRE_HEADER);
	CHECK(m->data + m->data_len == frame + len);
	if (m->type == WIRE_APPEND) {
		n = take_entries(m, entries);
		whole = n == m->append.n && m->data_len == 0;
	}
	/* A newer version may have fields that the decoder skips. */
	if (m->type == WIRE_HELLO &&
	    m->hello.version > WIRE_VERSION_NEGOTIATED) {
		whole = false;
	}
	if (whole) {
		compare(m, entries, frame, len);
		fuzz_accept();
	}
	while (n > 0) {
		entry_unref(entries[--n]);
	}
}

void fuzz_one(const uint8_t *data, size_t size)
{
	uint8_t flags = size == 0 ? 0 : data[0];
	size_t left = size == 0 ? 0 : size - 1;
	uint8_t *stream = fuzz_copy(data + (size == 0 ? 0 : 1), left);
	uint8_t *at = stream;
	struct wire_message m;
	ptrdiff_t n = 1;
	size_t wanted;

	while (n > 0) {
		if ((flags & REPAIR) != 0) {
			repair_frame(at, left);
		}
		n = wire_decode(at, left,
				(flags & HANDSHAKE) != 0
					? WIRE_NON_PEER_BODY_MAX
					: WIRE_BODY_MAX,
				&m, &wanted);
		if (n > 0) {
			CHECK((size_t)n == wanted && wanted <= left);
			on_frame(&m, at, (size_t)n);
			at += n;
			left -= (size_t)n;
		}
	}
	CHECK(n == -EBADMSG || (n == 0 && wanted > left));
	free(stream);
}

/* ---- Seeds ------------------------------------------------------------ */

struct seed {
	uint8_t bytes[SEED_MAX];
	size_t used;
};

static void add(struct seed *seed, const struct wire_message *m,
		struct entry *const *entries)
{
	struct wire_frame frame = wire_encode(m, entries);

	CHECK(seed->used + frame.len <= SEED_MAX);
	memcpy(seed->bytes + seed->used, frame.bytes, frame.len);
	seed->used += frame.len;
	free(frame.bytes);
}

static void seed_append(void)
{
	struct seed seed = {{REPAIR}, 1};
	struct wire_message m = {.type = WIRE_APPEND};
	struct entry *entries[2];

	m.append.term = 3;
	m.append.prev_index = 7;
	m.append.prev_term = 2;
	m.append.commit = 6;
	m.append.n = ARRAY_SIZE(entries);
	entries[0] = entry_new(ENTRY_BARRIER, 0);
	entries[0]->term = 3;
	entries[1] = entry_new(ENTRY_COMMAND, 5);
	entries[1]->term = 3;
	memcpy(entries[1]->data, "bytes", 5);
	add(&seed, &m, entries);
	fuzz_seed("append", seed.bytes, seed.used);
	entry_unref(entries[0]);
	entry_unref(entries[1]);
}

static void seed_texts(void)
{
	struct seed seed = {{REPAIR}, 1};
	struct wire_message m = {.type = WIRE_HELLO};

	m.hello = (struct wire_hello){.version = WIRE_VERSION,
				      .purpose = WIRE_PEER,
				      .cluster_id = 11,
				      .node_id = 12,
				      .nonce = "0123456789abcde",
				      .address = "[::1]:8740",
				      .name = "n1"};
	add(&seed, &m, NULL);
	m = (struct wire_message){.type = WIRE_MEMBER_REQUEST};
	m.member = (struct wire_member){
		.id = 1, .op = WIRE_MEMBER_ADD, .argument = "127.0.0.1:8741"};
	add(&seed, &m, NULL);
	m = (struct wire_message){.type = WIRE_SNAPSHOT_FILE};
	m.snapshot = (struct wire_snapshot){
		.stream = 1, .size = 4096, .name = "000012.sst"};
	add(&seed, &m, NULL);
	m = (struct wire_message){.type = WIRE_STATUS};
	m.status = (struct wire_status){.n_matches = 2,
					.matches = {{1, 100}, {2, 99}}};
	add(&seed, &m, NULL);
	fuzz_seed("texts", seed.bytes, seed.used);
}

static void seed_leases(void)
{
	struct seed seed = {{REPAIR}, 1};
	struct wire_message m = {
		.lease = {.term = 3, .asked_ms = 1000, .seen = 7}};

	for (m.type = WIRE_LEASE_REQUEST; m.type <= WIRE_LEASE_CONFIRM;
	     m.type++) {
		add(&seed, &m, NULL);
	}
	fuzz_seed("leases", seed.bytes, seed.used);
}

void fuzz_make_seeds(void)
{
	/* Types that need no text fields. */
	static const enum wire_type types[] = {
		WIRE_AUTH,        WIRE_REFUSED,     WIRE_ADOPTED,
		WIRE_VOTE,        WIRE_VOTE_RESULT, WIRE_APPEND_RESULT,
		WIRE_TIMEOUT_NOW, WIRE_FORWARD,     WIRE_FORWARD_REFUSED,
		WIRE_READ_ANSWER, WIRE_PONG,        WIRE_SNAPSHOT_CHUNK,
		WIRE_OFFER,       WIRE_CLOCK,       WIRE_SETTINGS,
		WIRE_CHECK,
	};
	struct seed seed = {{REPAIR}, 1};
	struct wire_message m;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(types); i++) {
		m = (struct wire_message){.type = types[i]};
		if (m.type == WIRE_FORWARD || m.type == WIRE_SNAPSHOT_CHUNK) {
			m.data = (const uint8_t *)"data";
			m.data_len = 4;
		} else if (m.type == WIRE_SETTINGS) {
			m.settings.session_timeout_ms = 1000;
		}
		add(&seed, &m, NULL);
	}
	fuzz_seed("numbers", seed.bytes, seed.used);
	seed_append();
	seed_texts();
	seed_leases();
}
