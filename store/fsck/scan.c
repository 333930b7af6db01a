/*
 * Helpers shared by the steps of the integrity check: scanning a family of
 * records, and reporting a finding under a readable label of its record.
 */
#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum {
	NAME_TEXT_MAX = 4 * KEY_MAX + 64,
	PROBLEM_TEXT_MAX = 256,
};

/* A string builder, large enough for any record label. */
struct text {
	size_t used;
	char bytes[NAME_TEXT_MAX];
};

__attribute__((format(printf, 2, 3))) static void
put_text(struct text *text, const char *format, ...)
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
	put_text(text, "\"");
	for (size_t i = 0; i < len; i++) {
		bool plain = isprint(bytes[i]) && bytes[i] != '"' &&
			     bytes[i] != '\\';

		put_text(text, plain ? "%c" : "\\x%02x", bytes[i]);
	}
	put_text(text, "\"");
}

static uint64_t number_at(const struct key *key, size_t at)
{
	return bytes_get_be64(key->bytes + at);
}

/* Writes the label of a `session` record. Returns false for a malformed key. */
static bool label_session_record(const struct key *key, struct text *out)
{
	uint64_t id = key->len < 9 ? 0 : number_at(key, 1);
	uint64_t part = key->len < 17 ? 0 : number_at(key, 9);
	uint8_t kind = key->len == 0 ? 0 : key->bytes[0];
	bool is_pair = kind == KEY_RESULTS || kind == KEY_INO_BITMAP ||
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
	case KEY_LOCK_USER:
		put_text(out, "locks of user %" PRIu64, id);
		return true;
	case KEY_INO_BITMAP:
		put_text(out, "bitmap of inodes from %" PRIu64,
			 id + part * INOS_PER_BITMAP);
		return true;
	default:
		return false;
	}
}

/* Writes the label of a record. Returns false for a malformed key. */
static bool label_record(enum family family, const struct key *key,
			 struct text *out)
{
	if (family == FAMILY_SESSION) {
		return label_session_record(key, out);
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
		put_text(out, "data %" PRIu64 " block %" PRIu32,
			 number_at(key, 0), bytes_get_be32(key->bytes + 8));
		return key->len == 12;
	case FAMILY_NAME:
		put_text(out, "name of %" PRIu64, number_at(key, 0));
		if (key->len > 16) {
			put_text(out, " at %" PRIu64 "/", number_at(key, 8));
			put_quoted(out, key->bytes + 16, key->len - 16);
		}
		return key->len == 8 || key->len > 16;
	case FAMILY_ORPHAN:
		put_text(out, "nameless %" PRIu64, number_at(key, 0));
		return key->len == 8;
	case FAMILY_EXPIRY:
		put_text(out, "expiry of %" PRIu64, number_at(key, 0));
		return key->len == 8;
	case FAMILY_LOCK:
		put_text(out, "locks on %" PRIu64, number_at(key, 0));
		return key->len == 8;
	default:
		return false;
	}
}

void fsck_report(struct fsck *f, enum family family, const struct key *key,
		 const char *format, ...)
{
	struct text record = {.used = 0};
	char problem[PROBLEM_TEXT_MAX];
	va_list args;

	if (!label_record(family, key, &record)) {
		record.used = 0;
		put_text(&record, "%s key ", family_names[family]);
		for (size_t i = 0; i < key->len; i++) {
			put_text(&record, "%02x", key->bytes[i]);
		}
	}
	va_start(args, format);
	(void)vsnprintf(problem, sizeof(problem), format, args);
	va_end(args);
	f->counts.findings++;
	f->found_cb(f->ctx, record.bytes, problem);
}

/* ---- Scanning -------------------------------------------------------- */

int fsck_scan(struct fsck *f, enum family family, const struct key *prefix,
	      fsck_record_fn fn)
{
	struct walk walk;
	int rv;

	walk_begin(&walk, f->store, f->view, family, prefix);
	while ((rv = orphan_list_skip(&f->orphans, &walk)) > 0) {
		f->is_empty = false;
		fn(f, &walk);
	}
	walk_end(&walk);
	return rv;
}

const struct fsck_range *fsck_find_range(const struct fsck *f, uint64_t ino)
{
	size_t low = 0;
	size_t high = f->ranges_n;

	/* Find the last range that starts at or before `ino`. */
	while (low < high) {
		size_t middle = (low + high) / 2;

		if (f->ranges[middle].first <= ino) {
			low = middle + 1;
		} else {
			high = middle;
		}
	}
	if (low == 0 ||
	    ino - f->ranges[low - 1].first >= f->ranges[low - 1].count) {
		return NULL;
	}
	return &f->ranges[low - 1];
}
