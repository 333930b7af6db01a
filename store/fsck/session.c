/*
 * The check of sessions, and of what belongs to them. Thread: any but the loop.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { ID_KEY_LEN = 9, PAIR_KEY_LEN = 17, ENDED_LEN = 8 };

/* ---- Sessions -------------------------------------------------------- */

bool check_has_session(const struct check *c, uint64_t id)
{
	return c->sessions_n > 0 && bsearch(&id, c->sessions, c->sessions_n,
					    sizeof(id), compare_ids) != NULL;
}

static void add_ranges(struct check *c, const struct check_record *r,
		       uint64_t id, const struct record_session *session)
{
	int i;

	for (i = 0; i < RANGE_COUNT; i++) {
		const struct record_range *range = &session->ranges[i];

		if (range->count == 0) {
			continue;
		}
		if (c->has_state &&
		    (range->first > c->state.next_ino ||
		     range->count > c->state.next_ino - range->first)) {
			check_found(c, r->family, &r->key,
				    "has the numbers from %" PRIu64
				    ", the next is %" PRIu64,
				    range->first, c->state.next_ino);
		}
		check_grow((void **)&c->ranges, c->ranges_n, &c->ranges_size,
			   sizeof(c->ranges[0]));
		c->ranges[c->ranges_n++] = (struct check_range){
			.session = id,
			.first = range->first,
			.count = range->count,
		};
	}
}

static void add_session(struct check *c, const struct check_record *r)
{
	struct record_session session;
	uint64_t id;

	if (r->key_len != ID_KEY_LEN) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	id = bytes_get_be64(r->key.bytes + 1);
	check_grow((void **)&c->sessions, c->sessions_n, &c->sessions_size,
		   sizeof(c->sessions[0]));
	c->sessions[c->sessions_n++] = id;
	if (record_session_decode(&session, r->value, r->len) != 0) {
		check_found(c, r->family, &r->key, "damaged");
		return;
	}
	if (session.node_id == 0 || session.floor > session.last_seq + 1) {
		check_found(c, r->family, &r->key,
			    "node %016" PRIx64 ", floor %" PRIu64
			    ", last command %" PRIu64,
			    session.node_id, session.floor, session.last_seq);
	}
	if (c->has_state && session.opened > c->state.index) {
		check_found(c, r->family, &r->key,
			    "opened by entry %" PRIu64
			    ", which was not applied",
			    session.opened);
	}
	add_ranges(c, r, id, &session);
}

static int compare_ranges(const void *a, const void *b)
{
	uint64_t x = ((const struct check_range *)a)->first;
	uint64_t y = ((const struct check_range *)b)->first;

	return x < y ? -1 : x > y;
}

/* No number may be given by two. */
static void check_ranges(struct check *c)
{
	struct key key;
	size_t i;

	if (c->ranges_n == 0) {
		return;
	}
	qsort(c->ranges, c->ranges_n, sizeof(c->ranges[0]), compare_ranges);
	for (i = 1; i < c->ranges_n; i++) {
		const struct check_range *before = &c->ranges[i - 1];

		if (c->ranges[i].first - before->first < before->count) {
			key_of(&key, KEY_SESSION, c->ranges[i].session);
			check_found(c, FAMILY_SESSION, &key,
				    "its number %" PRIu64
				    " is also of session %016" PRIx64,
				    c->ranges[i].first, before->session);
		}
	}
}

int check_sessions(struct check *c)
{
	struct key prefix;
	int rv;

	key_kind(&prefix, KEY_SESSION);
	rv = check_walk(c, FAMILY_SESSION, &prefix, add_session);
	check_ranges(c);
	return rv;
}

const struct check_range *check_find_range(const struct check *c, uint64_t ino)
{
	size_t low = 0;
	size_t high = c->ranges_n;

	/* The last one that does not begin after it. */
	while (low < high) {
		size_t middle = (low + high) / 2;

		if (c->ranges[middle].first <= ino) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	if (low == 0 ||
	    ino - c->ranges[low - 1].first >= c->ranges[low - 1].count) {
		return NULL;
	}
	return &c->ranges[low - 1];
}

/* ---- What belongs to them -------------------------------------------- */

static void check_results(struct check *c, const struct check_record *r)
{
	uint64_t id = bytes_get_be64(r->key.bytes + 1);
	uint64_t part = bytes_get_be64(r->key.bytes + 9);
	struct record_results results;

	if (!check_has_session(c, id)) {
		check_found(c, r->family, &r->key, "there is no such session");
	} else if (part > UINT64_MAX / RESULTS_PER_RECORD ||
		   record_results_decode(&results, part * RESULTS_PER_RECORD,
					 r->value, r->len) != 0 ||
		   results.n == 0) {
		check_found(c, r->family, &r->key, "damaged");
	}
}

static void check_numbers(struct check *c, const struct check_record *r)
{
	uint64_t first = bytes_get_be64(r->key.bytes + 1);
	uint64_t part = bytes_get_be64(r->key.bytes + 9);
	const struct check_range *range = check_find_range(c, first);

	if (range == NULL || range->first != first ||
	    part > (range->count - 1) / NUMBERS_PER_RECORD) {
		check_found(c, r->family, &r->key,
			    "no session has these numbers");
	} else if (r->len != RECORD_NUMBERS_LEN) {
		check_found(c, r->family, &r->key, "damaged");
	}
}

static void check_ended(struct check *c, const struct check_record *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);
	uint64_t index = bytes_get_u64(&reader);

	if (r->len != ENDED_LEN) {
		check_found(c, r->family, &r->key, "damaged");
	} else if (c->has_state && index > c->state.index) {
		check_found(c, r->family, &r->key,
			    "by entry %" PRIu64 ", which was not applied",
			    index);
	}
	if (check_has_session(c, bytes_get_be64(r->key.bytes + 1))) {
		check_found(c, r->family, &r->key, "the session exists");
	}
}

static void check_of_session(struct check *c, const struct check_record *r)
{
	uint8_t kind = r->key.len == 0 ? 0 : r->key.bytes[0];
	bool is_pair = kind == KEY_RESULTS || kind == KEY_NUMBERS ||
		       kind == KEY_LOCKED;

	if (kind == KEY_SESSION) {
		return; /* By check_sessions(). */
	}
	if (r->key_len != (is_pair ? PAIR_KEY_LEN : ID_KEY_LEN)) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	switch (kind) {
	case KEY_RESULTS:
		check_results(c, r);
		break;
	case KEY_NUMBERS:
		check_numbers(c, r);
		break;
	case KEY_LOCKED:
		check_locked(c, r);
		break;
	case KEY_ENDED:
		check_ended(c, r);
		break;
	default:
		check_found(c, r->family, &r->key, "no such record");
		break;
	}
}

int check_session_records(struct check *c)
{
	return check_walk(c, FAMILY_SESSION, NULL, check_of_session);
}
