/*
 * The frame codec. For each message, a put function and a matching get function
 * handle the fields in wire order. Integers are little-endian. A text is a
 * two-byte length followed by its bytes.
 */
#include <errno.h>
#include <string.h>

#include <xxhash.h>

#include "cluster/net/wire.h"
#include "store/base/bytes.h"
#include "store/base/check.h"

enum { FIELDS_MAX = 768, ENTRY_HEADER = 16 };

static const uint8_t magic[4] = {'H', 'U', 'F', 'L'};

static void put_text(struct bytes_writer *w, const char *text, size_t size)
{
	size_t len = strnlen(text, size - 1);

	bytes_put_u16(w, (uint16_t)len);
	bytes_put(w, text, len);
}

/* Reads a text: printable ASCII without spaces, possibly empty. */
static void get_text(struct bytes_reader *r, char *out, size_t size)
{
	size_t len = bytes_get_u16(r);
	const uint8_t *text;

	memset(out, 0, size);
	if (len >= size) {
		r->failed = true;
		return;
	}
	text = bytes_get(r, len);
	for (size_t i = 0; text != NULL && i < len; i++) {
		if (text[i] <= ' ' || text[i] >= 0x7f) {
			r->failed = true;
			return;
		}
		out[i] = (char)text[i];
	}
}

static void get_array(struct bytes_reader *r, uint8_t *out, size_t len)
{
	const uint8_t *bytes = bytes_get(r, len);

	if (bytes != NULL) {
		memcpy(out, bytes, len);
	}
}

static bool get_bool(struct bytes_reader *r)
{
	uint8_t value = bytes_get_u8(r);

	r->failed = r->failed || value > 1;
	return value == 1;
}

static void put_hello(struct bytes_writer *w, const struct wire_hello *m)
{
	bytes_put(w, magic, sizeof(magic));
	bytes_put_u16(w, m->version);
	bytes_put_u8(w, m->purpose);
	bytes_put_u64(w, m->cluster_id);
	bytes_put_u64(w, m->node_id);
	bytes_put(w, m->nonce, WIRE_NONCE);
	put_text(w, m->address, sizeof(m->address));
	put_text(w, m->name, sizeof(m->name));
}

/* Ignores trailing fields if the sender has a newer protocol version. */
static void get_hello(struct bytes_reader *r, struct wire_hello *m)
{
	const uint8_t *first = bytes_get(r, sizeof(magic));

	if (first == NULL || memcmp(first, magic, sizeof(magic)) != 0) {
		r->failed = true;
		return;
	}
	m->version = bytes_get_u16(r);
	m->purpose = bytes_get_u8(r);
	m->cluster_id = bytes_get_u64(r);
	m->node_id = bytes_get_u64(r);
	get_array(r, m->nonce, WIRE_NONCE);
	get_text(r, m->address, sizeof(m->address));
	get_text(r, m->name, sizeof(m->name));
	if (m->version > WIRE_VERSION_NEGOTIATED) {
		(void)bytes_get(r, r->left);
	}
}

static void put_offer(struct bytes_writer *w, const struct wire_offer *m)
{
	bytes_put_u32(w, m->newest_version);
	bytes_put_u32(w, m->cluster_version);
	put_text(w, m->release, sizeof(m->release));
	bytes_put_u8(w, m->has_token);
	bytes_put_u8(w, m->has_certificate);
	bytes_put_u8(w, m->n_token_ids);
	for (uint8_t i = 0; i < m->n_token_ids; i++) {
		bytes_put(w, m->token_ids[i], WIRE_MAC);
	}
}

static void get_offer(struct bytes_reader *r, struct wire_offer *m)
{
	m->newest_version = bytes_get_u32(r);
	m->cluster_version = bytes_get_u32(r);
	get_text(r, m->release, sizeof(m->release));
	m->has_token = get_bool(r);
	m->has_certificate = get_bool(r);
	m->n_token_ids = bytes_get_u8(r);
	r->failed = r->failed || m->n_token_ids > WIRE_TOKEN_IDS_MAX;
	for (uint8_t i = 0; !r->failed && i < m->n_token_ids; i++) {
		get_array(r, m->token_ids[i], WIRE_MAC);
	}
}

static void put_clock(struct bytes_writer *w, const struct wire_clock *m)
{
	bytes_put_u8(w, m->is_answer);
	bytes_put_u64(w, m->asked_us);
	bytes_put_u64(w, m->wall_ms);
}

static void get_clock(struct bytes_reader *r, struct wire_clock *m)
{
	m->is_answer = get_bool(r);
	m->asked_us = bytes_get_u64(r);
	m->wall_ms = bytes_get_u64(r);
}

static void put_settings(struct bytes_writer *w, const struct wire_settings *m)
{
	bytes_put_u64(w, m->election_timeout_ms);
	bytes_put_u64(w, m->value_max_bytes);
	bytes_put_u64(w, m->quota_bytes);
	bytes_put_u64(w, m->inodes_max);
}

static void get_settings(struct bytes_reader *r, struct wire_settings *m)
{
	m->election_timeout_ms = bytes_get_u64(r);
	m->value_max_bytes = bytes_get_u64(r);
	m->quota_bytes = bytes_get_u64(r);
	m->inodes_max = bytes_get_u64(r);
}

static void put_lease(struct bytes_writer *w, const struct wire_lease *m)
{
	bytes_put_u64(w, m->term);
	bytes_put_u64(w, m->asked_ms);
	bytes_put_u64(w, m->seen);
}

static void get_lease(struct bytes_reader *r, struct wire_lease *m)
{
	m->term = bytes_get_u64(r);
	m->asked_ms = bytes_get_u64(r);
	m->seen = bytes_get_u64(r);
}

static void put_member(struct bytes_writer *w, const struct wire_member *m)
{
	bytes_put_u64(w, m->id);
	bytes_put_u8(w, m->op);
	bytes_put_u8(w, m->is_retry);
	bytes_put_u32(w, m->error);
	put_text(w, m->argument, sizeof(m->argument));
}

static void get_member(struct bytes_reader *r, struct wire_member *m)
{
	m->id = bytes_get_u64(r);
	m->op = bytes_get_u8(r);
	m->is_retry = get_bool(r);
	m->error = bytes_get_u32(r);
	get_text(r, m->argument, sizeof(m->argument));
}

static void put_status(struct bytes_writer *w, const struct wire_status *m)
{
	bytes_put_u8(w, m->disk_full);
	bytes_put_u8(w, m->n_matches);
	for (uint8_t i = 0; i < m->n_matches; i++) {
		bytes_put_u64(w, m->matches[i].id);
		bytes_put_u64(w, m->matches[i].index);
	}
}

static void get_status(struct bytes_reader *r, struct wire_status *m)
{
	m->disk_full = get_bool(r);
	m->n_matches = bytes_get_u8(r);
	r->failed = r->failed || m->n_matches > WIRE_MATCHES_MAX;
	for (uint8_t i = 0; !r->failed && i < m->n_matches; i++) {
		m->matches[i].id = bytes_get_u64(r);
		m->matches[i].index = bytes_get_u64(r);
	}
}

static void put_snapshot(struct bytes_writer *w, const struct wire_snapshot *m)
{
	bytes_put_u64(w, m->stream);
	bytes_put_u64(w, m->index);
	bytes_put_u64(w, m->size);
	put_text(w, m->name, sizeof(m->name));
}

static void get_snapshot(struct bytes_reader *r, struct wire_snapshot *m)
{
	m->stream = bytes_get_u64(r);
	m->index = bytes_get_u64(r);
	m->size = bytes_get_u64(r);
	get_text(r, m->name, sizeof(m->name));
}

static void put_raft(struct bytes_writer *w, const struct wire_message *m)
{
	switch (m->type) {
	case WIRE_VOTE:
		bytes_put_u64(w, m->vote.term);
		bytes_put_u64(w, m->vote.candidate);
		bytes_put_u64(w, m->vote.last_index);
		bytes_put_u64(w, m->vote.last_term);
		bytes_put_u8(w, m->vote.disrupt_leader);
		bytes_put_u8(w, m->vote.pre_vote);
		break;
	case WIRE_VOTE_RESULT:
		bytes_put_u64(w, m->vote_result.term);
		bytes_put_u8(w, m->vote_result.granted);
		bytes_put_u8(w, m->vote_result.pre_vote);
		break;
	case WIRE_APPEND:
		bytes_put_u64(w, m->append.term);
		bytes_put_u64(w, m->append.prev_index);
		bytes_put_u64(w, m->append.prev_term);
		bytes_put_u64(w, m->append.commit);
		bytes_put_u32(w, m->append.n);
		break;
	case WIRE_APPEND_RESULT:
		bytes_put_u64(w, m->append_result.term);
		bytes_put_u64(w, m->append_result.rejected);
		bytes_put_u64(w, m->append_result.last_index);
		break;
	case WIRE_TIMEOUT_NOW:
		bytes_put_u64(w, m->timeout_now.term);
		bytes_put_u64(w, m->timeout_now.last_index);
		bytes_put_u64(w, m->timeout_now.last_term);
		break;
	default:
		UNREACHABLE("not a Raft message");
	}
}

static void put_fields(struct bytes_writer *w, const struct wire_message *m)
{
	switch (m->type) {
	case WIRE_HELLO:
		put_hello(w, &m->hello);
		break;
	case WIRE_OFFER:
		put_offer(w, &m->offer);
		break;
	case WIRE_AUTH:
		bytes_put(w, m->mac, WIRE_MAC);
		break;
	case WIRE_REFUSED:
		bytes_put_u32(w, m->refused);
		break;
	case WIRE_VOTE:
	case WIRE_VOTE_RESULT:
	case WIRE_APPEND:
	case WIRE_APPEND_RESULT:
	case WIRE_TIMEOUT_NOW:
		put_raft(w, m);
		break;
	case WIRE_ADOPTED:
	case WIRE_FORWARD:
	case WIRE_SNAPSHOT_CHUNK:
		break;
	case WIRE_FORWARD_REFUSED:
		bytes_put_u64(w, m->forward_refused.session);
		bytes_put_u64(w, m->forward_refused.seq);
		bytes_put_u32(w, m->forward_refused.error);
		break;
	case WIRE_READ_REQUEST:
		bytes_put_u64(w, m->read_request.id);
		bytes_put_u64(w, m->read_request.term);
		break;
	case WIRE_READ_ANSWER:
		bytes_put_u64(w, m->read.id);
		bytes_put_u64(w, m->read.index);
		break;
	case WIRE_PING:
	case WIRE_PONG:
		bytes_put_u64(w, m->ping.term);
		bytes_put_u64(w, m->ping.id);
		break;
	case WIRE_LEASE_REQUEST:
	case WIRE_LEASE_GRANT:
	case WIRE_LEASE_CONFIRM:
		put_lease(w, &m->lease);
		break;
	case WIRE_MEMBER_REQUEST:
	case WIRE_MEMBER_ANSWER:
		put_member(w, &m->member);
		break;
	case WIRE_STATUS:
		put_status(w, &m->status);
		break;
	case WIRE_CLOCK:
		put_clock(w, &m->clock);
		break;
	case WIRE_SETTINGS:
		put_settings(w, &m->settings);
		break;
	case WIRE_SNAPSHOT_BEGIN:
	case WIRE_SNAPSHOT_FILE:
	case WIRE_SNAPSHOT_END:
	case WIRE_SNAPSHOT_ACK:
	case WIRE_SNAPSHOT_REQUEST:
		put_snapshot(w, &m->snapshot);
		break;
	}
}

static void get_raft(struct bytes_reader *r, struct wire_message *m)
{
	switch (m->type) {
	case WIRE_VOTE:
		m->vote.term = bytes_get_u64(r);
		m->vote.candidate = bytes_get_u64(r);
		m->vote.last_index = bytes_get_u64(r);
		m->vote.last_term = bytes_get_u64(r);
		m->vote.disrupt_leader = get_bool(r);
		m->vote.pre_vote = get_bool(r);
		break;
	case WIRE_VOTE_RESULT:
		m->vote_result.term = bytes_get_u64(r);
		m->vote_result.granted = get_bool(r);
		m->vote_result.pre_vote = get_bool(r);
		break;
	case WIRE_APPEND:
		m->append.term = bytes_get_u64(r);
		m->append.prev_index = bytes_get_u64(r);
		m->append.prev_term = bytes_get_u64(r);
		m->append.commit = bytes_get_u64(r);
		m->append.n = bytes_get_u32(r);
		r->failed = r->failed || m->append.n > WIRE_ENTRIES_MAX;
		break;
	case WIRE_APPEND_RESULT:
		m->append_result.term = bytes_get_u64(r);
		m->append_result.rejected = bytes_get_u64(r);
		m->append_result.last_index = bytes_get_u64(r);
		break;
	case WIRE_TIMEOUT_NOW:
		m->timeout_now.term = bytes_get_u64(r);
		m->timeout_now.last_index = bytes_get_u64(r);
		m->timeout_now.last_term = bytes_get_u64(r);
		break;
	default:
		UNREACHABLE("not a Raft message");
	}
}

static void get_read_index(struct bytes_reader *r, struct wire_message *m)
{
	switch (m->type) {
	case WIRE_READ_REQUEST:
		m->read_request.id = bytes_get_u64(r);
		m->read_request.term = bytes_get_u64(r);
		break;
	case WIRE_READ_ANSWER:
		m->read.id = bytes_get_u64(r);
		m->read.index = bytes_get_u64(r);
		break;
	case WIRE_PING:
	case WIRE_PONG:
		m->ping.term = bytes_get_u64(r);
		m->ping.id = bytes_get_u64(r);
		break;
	default:
		UNREACHABLE("not a ReadIndex message");
	}
}

static void get_fields(struct bytes_reader *r, struct wire_message *m)
{
	switch (m->type) {
	case WIRE_HELLO:
		get_hello(r, &m->hello);
		break;
	case WIRE_OFFER:
		get_offer(r, &m->offer);
		break;
	case WIRE_AUTH:
		get_array(r, m->mac, WIRE_MAC);
		break;
	case WIRE_REFUSED:
		m->refused = bytes_get_u32(r);
		break;
	case WIRE_VOTE:
	case WIRE_VOTE_RESULT:
	case WIRE_APPEND:
	case WIRE_APPEND_RESULT:
	case WIRE_TIMEOUT_NOW:
		get_raft(r, m);
		break;
	case WIRE_ADOPTED:
	case WIRE_FORWARD:
		break;
	case WIRE_FORWARD_REFUSED:
		m->forward_refused.session = bytes_get_u64(r);
		m->forward_refused.seq = bytes_get_u64(r);
		m->forward_refused.error = bytes_get_u32(r);
		break;
	case WIRE_READ_REQUEST:
	case WIRE_READ_ANSWER:
	case WIRE_PING:
	case WIRE_PONG:
		get_read_index(r, m);
		break;
	case WIRE_LEASE_REQUEST:
	case WIRE_LEASE_GRANT:
	case WIRE_LEASE_CONFIRM:
		get_lease(r, &m->lease);
		break;
	case WIRE_MEMBER_REQUEST:
	case WIRE_MEMBER_ANSWER:
		get_member(r, &m->member);
		break;
	case WIRE_STATUS:
		get_status(r, &m->status);
		break;
	case WIRE_CLOCK:
		get_clock(r, &m->clock);
		break;
	case WIRE_SETTINGS:
		get_settings(r, &m->settings);
		break;
	case WIRE_SNAPSHOT_CHUNK:
		r->failed = r->failed || r->left > WIRE_CHUNK_MAX;
		break;
	case WIRE_SNAPSHOT_BEGIN:
	case WIRE_SNAPSHOT_FILE:
	case WIRE_SNAPSHOT_END:
	case WIRE_SNAPSHOT_ACK:
	case WIRE_SNAPSHOT_REQUEST:
		get_snapshot(r, &m->snapshot);
		break;
	default:
		r->failed = true;
		break;
	}
}

/* Returns whether variable-length data may follow the fields of this type. */
static bool has_data(enum wire_type type)
{
	return type == WIRE_APPEND || type == WIRE_FORWARD ||
	       type == WIRE_SNAPSHOT_CHUNK || type == WIRE_OFFER ||
	       type == WIRE_SETTINGS;
}

/* Seeds the hash with length and type, so that it covers them too. */
static uint64_t checksum_of(const uint8_t *frame, size_t body_len)
{
	struct bytes_reader r = bytes_reader_init(frame, 8);

	return XXH3_64bits_withSeed(frame + WIRE_HEADER, body_len,
				    bytes_get_u64(&r));
}

static void put_entries(struct bytes_writer *w, const struct wire_message *m,
			struct entry *const *entries)
{
	for (uint32_t i = 0; i < m->append.n; i++) {
		bytes_put_u64(w, entries[i]->term);
		bytes_put_u32(w, (uint32_t)entries[i]->type);
		bytes_put_u32(w, entries[i]->len);
		bytes_put(w, entries[i]->data, entries[i]->len);
	}
}

struct wire_frame wire_encode(const struct wire_message *m,
			      struct entry *const *entries)
{
	size_t size = WIRE_HEADER + FIELDS_MAX + m->data_len;
	struct wire_frame frame;
	struct bytes_writer w;
	size_t body_len;

	for (uint32_t i = 0; m->type == WIRE_APPEND && i < m->append.n; i++) {
		size += ENTRY_HEADER + entries[i]->len;
	}
	frame.bytes = check_malloc(size);
	w = bytes_writer_init(frame.bytes + WIRE_HEADER, size - WIRE_HEADER);
	put_fields(&w, m);
	if (m->type == WIRE_APPEND) {
		put_entries(&w, m, entries);
	} else {
		bytes_put(&w, m->data, m->data_len);
	}
	CHECK(!w.failed);
	body_len = size - WIRE_HEADER - w.left;
	CHECK(body_len <= WIRE_BODY_MAX);
	w = bytes_writer_init(frame.bytes, WIRE_HEADER);
	bytes_put_u32(&w, (uint32_t)body_len);
	bytes_put_u32(&w, (uint32_t)m->type);
	bytes_put_u64(&w, checksum_of(frame.bytes, body_len));
	frame.len = WIRE_HEADER + body_len;
	return frame;
}

ptrdiff_t wire_decode(const uint8_t *buf, size_t len, size_t body_max,
		      struct wire_message *out, size_t *wanted)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	struct wire_message m = {0};
	uint64_t checksum;
	size_t body_len;
	uint32_t type;

	*wanted = WIRE_HEADER;
	if (len < WIRE_HEADER) {
		return 0;
	}
	body_len = bytes_get_u32(&r);
	type = bytes_get_u32(&r);
	checksum = bytes_get_u64(&r);
	if (body_len > body_max || type > UINT8_MAX) {
		return -EBADMSG;
	}
	*wanted = WIRE_HEADER + body_len;
	if (len < *wanted) {
		return 0;
	}
	if (checksum_of(buf, body_len) != checksum) {
		return -EBADMSG;
	}
	r = bytes_reader_init(buf + WIRE_HEADER, body_len);
	m.type = (enum wire_type)type;
	get_fields(&r, &m);
	if (r.failed || (r.left > 0 && !has_data(m.type))) {
		return -EBADMSG;
	}
	m.data = r.at;
	m.data_len = r.left;
	*out = m;
	return (ptrdiff_t)*wanted;
}

int wire_append_next(struct wire_message *m, uint64_t index, struct entry **out)
{
	struct bytes_reader r = bytes_reader_init(m->data, m->data_len);
	uint64_t term = bytes_get_u64(&r);
	uint32_t type = bytes_get_u32(&r);
	uint32_t len = bytes_get_u32(&r);
	const uint8_t *data = bytes_get(&r, len);

	if (r.failed || len > ENTRY_LEN_MAX || type < ENTRY_COMMAND ||
	    type > ENTRY_CHANGE) {
		return -EBADMSG;
	}
	*out = entry_new((enum entry_type)type, len);
	(*out)->index = index;
	(*out)->term = term;
	if (len > 0) {
		memcpy((*out)->data, data, len);
	}
	m->data = r.at;
	m->data_len = r.left;
	return 0;
}
