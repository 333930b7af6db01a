/*
 * The walk over the database, and how its records are called.
 *
 *   check_run()
 *     meta                     what the others are compared with
 *     check_sessions()         whose numbers there may be
 *     check_inodes()           a table of all inodes
 *     check_nameless()         the others, which nothing else looks at
 *     check_names()            counted in the table
 *     check_blocks()           looked up in the table
 *     check_xattrs()           counted inode by inode
 *     check_locks()            whose they are: a second table
 *     check_session_records()  locks marked in the table
 *     check_locks_end()        what was marked is what there is
 *     check_tree_end()         what was counted is what the inodes say
 *
 * A record that cannot be read is told, and stays in the tables: what leads to
 * it is not told a second time.
 *
 * Failure modes: a table of RocksDB's that is damaged ends the walk, since what
 * is missing then proves nothing.
 * Thread: any but the loop.
 */
#include "store/fsck/fsck.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum {
	NAME_TEXT_MAX = 4 * COMMAND_NAME_MAX + 64,
	PROBLEM_TEXT_MAX = 256,
};

/* ---- Names of records ------------------------------------------------ */

/* Text that is put together; there is always room. */
struct text {
	size_t used;
	char bytes[NAME_TEXT_MAX];
};

static void put_text(struct text *text, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

static void put_text(struct text *text, const char *format, ...)
{
	va_list args;
	int n;

	va_start(args, format);
	n = vsnprintf(text->bytes + text->used,
		      sizeof(text->bytes) - text->used, format, args);
	va_end(args);
	CHECK(n >= 0 && (size_t)n < sizeof(text->bytes) - text->used);
	text->used += (size_t)n;
}

static void put_quoted(struct text *text, const uint8_t *bytes, size_t len)
{
	size_t i;

	put_text(text, "\"");
	for (i = 0; i < len; i++) {
		bool plain = isprint(bytes[i]) && bytes[i] != '"' &&
			     bytes[i] != '\\';

		put_text(text, plain ? "%c" : "\\x%02x", bytes[i]);
	}
	put_text(text, "\"");
}

static bool is_key(const struct key *a, const struct key *b)
{
	return a->len == b->len && memcmp(a->bytes, b->bytes, a->len) == 0;
}

static uint64_t number_at(const struct key *key, size_t at)
{
	return bytes_get_be64(key->bytes + at);
}

/* False: its key is not as long as that of its kind. */
static bool name_session(const struct key *key, struct text *out)
{
	uint64_t id = key->len < 9 ? 0 : number_at(key, 1);
	uint64_t part = key->len < 17 ? 0 : number_at(key, 9);
	uint8_t kind = key->len == 0 ? 0 : key->bytes[0];
	bool is_pair = kind == KEY_RESULTS || kind == KEY_NUMBERS ||
		       kind == KEY_LOCKED;

	if (key->len != (is_pair ? 17 : 9)) {
		return false;
	}
	switch (kind) {
	case KEY_SESSION:
		put_text(out, "session %016" PRIx64, id);
		return true;
	case KEY_ENDED:
		put_text(out, "ended session %016" PRIx64, id);
		return true;
	case KEY_RESULTS:
		put_text(out, "results from %" PRIu64 " of session %016" PRIx64,
			 part * RESULTS_PER_RECORD, id);
		return true;
	case KEY_LOCKED:
		put_text(out, "locks on %" PRIu64 " of session %016" PRIx64,
			 part, id);
		return true;
	case KEY_NUMBERS:
		put_text(out, "marks of numbers from %" PRIu64,
			 id + part * NUMBERS_PER_RECORD);
		return true;
	default:
		return false;
	}
}

/* False: there is no such key. */
static bool name_record(enum family family, const struct key *key,
			struct text *out)
{
	uint32_t block;

	if (family == FAMILY_SESSION) {
		return name_session(key, out);
	}
	if (family == FAMILY_META) {
		put_text(out, "meta ");
		put_quoted(out, key->bytes, key->len);
		return true;
	}
	if (key->len < 8) {
		return false;
	}
	switch (family) {
	case FAMILY_INODE:
		put_text(out, "inode %" PRIu64, number_at(key, 0));
		return key->len == 8;
	case FAMILY_DENTRY:
		put_text(out, "dentry %" PRIu64 "/", number_at(key, 0));
		put_quoted(out, key->bytes + 8, key->len - 8);
		return true;
	case FAMILY_XATTR:
		put_text(out, "xattr %" PRIu64, number_at(key, 0));
		if (key->len > 8) {
			put_text(out, "/");
			put_quoted(out, key->bytes + 8, key->len - 8);
		}
		return true;
	case FAMILY_DATA:
		memcpy(&block, key->bytes + 8, 4);
		put_text(out, "data %" PRIu64 " block %" PRIu32,
			 number_at(key, 0), be32toh(block));
		return key->len == 12;
	case FAMILY_NAMELESS:
		put_text(out, "nameless %" PRIu64, number_at(key, 0));
		return key->len == 8;
	case FAMILY_LOCK:
		put_text(out, "locks on %" PRIu64, number_at(key, 0));
		return key->len == 8;
	default:
		return false;
	}
}

void check_found(struct check *c, enum family family, const struct key *key,
		 const char *format, ...)
{
	struct text record = {.used = 0};
	char problem[PROBLEM_TEXT_MAX];
	va_list args;
	size_t i;

	if (!name_record(family, key, &record)) {
		record.used = 0;
		put_text(&record, "%s key ", family_names[family]);
		for (i = 0; i < key->len; i++) {
			put_text(&record, "%02x", key->bytes[i]);
		}
	}
	va_start(args, format);
	(void)vsnprintf(problem, sizeof(problem), format, args);
	va_end(args);
	c->counts.findings++;
	c->found_cb(c->ctx, record.bytes, problem);
}

/* ---- Walking --------------------------------------------------------- */

void check_grow(void **array, size_t n, size_t *size, size_t item_size)
{
	if (n == *size) {
		*size = *size * 2 + 16;
		*array = check_realloc(*array, *size * item_size);
	}
}

int check_walk(struct check *c, enum family family, const struct key *prefix,
	       check_record_fn fn)
{
	struct check_record record = {.family = family};
	struct walk walk;
	int rv;

	walk_begin(&walk, c->store, c->view, family, prefix);
	while ((rv = walk_next(&walk)) > 0) {
		record.key = walk.key;
		record.key_len = walk.key_len;
		record.value = walk.value;
		record.len = walk.len;
		c->is_empty = false;
		if (family == FAMILY_NAMELESS ||
		    !nameless_is_own(&c->nameless, family, &walk.key)) {
			fn(c, &record);
		}
	}
	walk_end(&walk);
	return rv;
}

/* ---- meta ------------------------------------------------------------ */

static void check_lock_total(struct check *c, const struct check_record *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);

	c->lock_total = bytes_get_u64(&reader);
	if (reader.failed || reader.left > 0) {
		check_found(c, r->family, &r->key, "damaged");
		c->has_lock_weight = false;
	}
}

static void check_meta(struct check *c, const struct check_record *r)
{
	struct key state;
	struct key format;
	struct key members;
	struct key locks;

	key_state(&state);
	key_format(&format);
	key_members(&members);
	key_locks(&locks);
	if (is_key(&r->key, &locks)) {
		check_lock_total(c, r);
	} else if (is_key(&r->key, &state)) {
		if (!c->has_state) { /* get_state() has read it. */
			check_found(c, r->family, &r->key, "damaged");
		}
	} else if (is_key(&r->key, &members)) {
		struct bytes_reader reader =
			bytes_reader_init(r->value, r->len);
		uint64_t index = bytes_get_u64(&reader);

		if (reader.failed) {
			check_found(c, r->family, &r->key, "damaged");
		} else if (c->has_state && index > c->state.index) {
			check_found(c, r->family, &r->key,
				    "of entry %" PRIu64
				    ", which was not applied",
				    index);
		}
	} else if (!is_key(&r->key, &format)) { /* store_open() read that. */
		check_found(c, r->family, &r->key, "no such record");
	}
}

/* "members" stands before "state" in it: so twice. */
static void get_state(struct check *c, const struct check_record *r)
{
	struct key state;

	key_state(&state);
	if (is_key(&r->key, &state)) {
		c->has_state =
			record_state_decode(&c->state, r->value, r->len) == 0;
	}
}

static int check_all_meta(struct check *c)
{
	int rv = check_walk(c, FAMILY_META, NULL, get_state);

	return rv != 0 ? rv : check_walk(c, FAMILY_META, NULL, check_meta);
}

/* ---- All ------------------------------------------------------------- */

typedef int check_step(struct check *c);

int check_run(struct store *store, check_found_cb found_cb, void *ctx,
	      struct check_counts *out)
{
	static check_step *const steps[] = {
		check_all_meta,  check_sessions, check_inodes,
		check_nameless,  check_names,    check_blocks,
		check_xattrs,    check_locks,    check_session_records,
		check_locks_end, check_tree_end,
	};
	struct check c = {
		.store = store,
		.found_cb = found_cb,
		.ctx = ctx,
		.is_empty = true,
		.has_lock_weight = true,
	};
	size_t i;
	int rv;

	c.view = store_view_open(store);
	rv = nameless_get_list(store, c.view, &c.nameless);
	for (i = 0; rv == 0 && i < ARRAY_SIZE(steps); i++) {
		rv = steps[i](&c);
	}
	store_view_close(store, c.view);
	free(c.nameless.inos);
	free(c.inodes);
	free(c.sessions);
	free(c.ranges);
	free(c.locked);
	c.counts.index = c.state.index;
	*out = c.counts;
	return rv;
}
