/*
 * Runs the steps of the integrity check in order, and checks the `meta`
 * records.
 *
 * An undecodable record is reported once and stays in the tables, so that
 * references to it are not reported as well. A corrupt RocksDB table ends the
 * check, because missing records would then cause false findings.
 */
#include "store/fsck/fsck.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "store/base/bytes.h"
#include "store/format/version.h"
#include "store/fsck/fsck_i.h"

static bool keys_equal(const struct key *a, const struct key *b)
{
	return key_compare(a, b) == 0;
}

static void check_lock_total(struct fsck *f, const struct walk *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);

	f->lock_total = bytes_get_u64(&reader);
	if (reader.failed || reader.left > 0) {
		FSCK_REPORT(f, r, "corrupt");
		f->has_lock_weight = false;
	}
}

static void check_format(struct fsck *f, const struct walk *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);
	const uint32_t version = bytes_get_u32(&reader);

	/* store_open() has checked the record itself. */
	if (f->has_state &&
	    (version >= CLUSTER_VERSION_EVENTS) != (f->state.revision != 0)) {
		FSCK_REPORT(f, r,
			    "version %" PRIu32 ", but the revision is %" PRIu64,
			    version, f->state.revision);
	}
}

static void check_points(struct fsck *f, const struct walk *r)
{
	struct history_points points;

	if (history_points_decode(&points, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
	}
}

static void check_meta(struct fsck *f, const struct walk *r)
{
	struct key state;
	struct key format;
	struct key members;
	struct key locks;
	struct key leases;
	struct key points;

	key_state(&state);
	key_format(&format);
	key_members(&members);
	key_locks(&locks);
	key_leases(&leases);
	key_points(&points);
	if (keys_equal(&r->key, &locks)) {
		check_lock_total(f, r);
	} else if (keys_equal(&r->key, &state)) {
		if (!f->has_state) { /* get_state() could not decode it. */
			FSCK_REPORT(f, r, "corrupt");
		}
	} else if (keys_equal(&r->key, &members)) {
		struct bytes_reader reader =
			bytes_reader_init(r->value, r->len);
		uint64_t index = bytes_get_u64(&reader);

		if (reader.failed) {
			FSCK_REPORT(f, r, "corrupt");
		} else if (f->has_state && index > f->state.index) {
			FSCK_REPORT(f, r,
				    "written by entry %" PRIu64
				    ", which was not applied",
				    index);
		}
	} else if (keys_equal(&r->key, &leases)) {
		if (r->len != 1) {
			FSCK_REPORT(f, r, "corrupt");
		}
	} else if (keys_equal(&r->key, &format)) {
		check_format(f, r);
	} else if (keys_equal(&r->key, &points)) {
		check_points(f, r);
	} else {
		FSCK_REPORT(f, r, "unknown record");
	}
}

/* Reads "state" in a first pass, because "members" sorts before it. */
static void get_state(struct fsck *f, const struct walk *r)
{
	struct key state;

	key_state(&state);
	if (keys_equal(&r->key, &state)) {
		f->has_state =
			record_state_decode(&f->state, r->value, r->len) == 0;
	}
}

static int check_all_meta(struct fsck *f)
{
	int rv = fsck_scan(f, FAMILY_META, NULL, get_state);

	return rv != 0 ? rv : fsck_scan(f, FAMILY_META, NULL, check_meta);
}

int fsck_run(struct store *store, fsck_found_cb found_cb, void *ctx,
	     struct fsck_counts *out)
{
	/* The order matters: later steps use what earlier ones collected. */
	static int (*const steps[])(struct fsck *) = {
		check_all_meta, /* Reads the counters for later steps. */
		fsck_sessions,  /* Collects sessions and inode ranges. */
		fsck_inodes,    /* Builds the table of inodes. */
		fsck_orphans,   /* Checks each orphan on its own. */
		fsck_dentries,  /* Counts links and entries in the table. */
		fsck_names,     /* Compares the name index with the entries. */
		fsck_blocks,    /* Checks data blocks against the table. */
		fsck_xattrs,    /* Compares attributes with their totals. */
		fsck_expiry,    /* Checks expiring files against the table. */
		fsck_locks,     /* Collects each session's locked files. */
		fsck_session_records, /* Checks the other session records. */
		fsck_locks_end, /* Finds locks without a session or key. */
		fsck_tree_end,  /* Compares the counts with the inodes. */
	};
	struct fsck f = {
		.store = store,
		.found_cb = found_cb,
		.ctx = ctx,
		.is_empty = true,
		.has_lock_weight = true,
	};
	int rv;

	f.view = store_view_open(store);
	rv = orphan_list_read_all(store, f.view, &f.orphans);
	for (size_t i = 0; rv == 0 && i < ARRAY_SIZE(steps); i++) {
		rv = steps[i](&f);
	}
	store_view_close(store, f.view);
	free(f.orphans.ids);
	free(f.inodes);
	free(f.sessions.ids);
	free(f.ranges);
	free(f.locked);
	free(f.lock_users.at);
	f.counts.index = f.state.index;
	*out = f.counts;
	return rv;
}

static void keep_first_cb(void *ctx, const char *record, const char *problem)
{
	struct err *first = ctx;

	if (first->text[0] == '\0') {
		err_set(first, ERR_EXIT_CORRUPT,
			"the tree is inconsistent: %s: %s", record, problem);
	}
}

int fsck_verify(struct store *store)
{
	struct err first = {.text = ""};
	struct fsck_counts counts;
	int rv = fsck_run(store, keep_first_cb, &first, &counts);

	return rv == 0 && counts.findings > 0
		       ? store_note_error(store, -EBADMSG, &first)
		       : rv;
}
