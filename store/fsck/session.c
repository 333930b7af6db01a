/*
 * Checks sessions and the records that belong to them: reserved inode ranges,
 * stored results, tombstones and file locks.
 */
#include <inttypes.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/format/lockset.h"
#include "store/fsck/fsck_i.h"

enum { ID_KEY_LEN = 9, PAIR_KEY_LEN = 17, LOCK_KEY_LEN = 8, ENDED_LEN = 8 };

/* ---- Sessions -------------------------------------------------------- */

static void add_ranges(struct fsck *f, const struct walk *r, uint64_t id,
		       const struct record_session *session)
{
	for (int i = 0; i < RANGE_COUNT; i++) {
		const struct record_range *range = &session->ranges[i];

		if (range->count == 0) {
			continue;
		}
		if (f->has_state &&
		    (range->first > f->state.next_ino ||
		     range->count > f->state.next_ino - range->first)) {
			FSCK_REPORT(f, r,
				    "reserves inodes from %" PRIu64
				    ", but the next free is %" PRIu64,
				    range->first, f->state.next_ino);
		}
		check_grow((void **)&f->ranges, f->ranges_n, &f->ranges_size,
			   sizeof(f->ranges[0]));
		f->ranges[f->ranges_n++] = (struct fsck_range){
			.session = id,
			.first = range->first,
			.count = range->count,
		};
	}
}

static void add_session(struct fsck *f, const struct walk *r)
{
	struct record_session session;
	uint64_t id;

	if (r->key_len != ID_KEY_LEN) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	id = bytes_get_be64(r->key.bytes + 1);
	id_list_add(&f->sessions, r->key.bytes + 1);
	if (record_session_decode(&session, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
		return;
	}
	if (session.node_id == 0 || session.floor > session.last_seq + 1) {
		FSCK_REPORT(f, r,
			    "node %016" PRIx64 ", floor %" PRIu64
			    ", last command %" PRIu64,
			    session.node_id, session.floor, session.last_seq);
	}
	if (f->has_state && session.opened > f->state.index) {
		FSCK_REPORT(f, r,
			    "opened by entry %" PRIu64
			    ", which was not applied",
			    session.opened);
	}
	add_ranges(f, r, id, &session);
}

/* Sorts the reserved ranges and checks that they do not overlap. */
static void check_ranges(struct fsck *f)
{
	struct key key;

	if (f->ranges_n == 0) {
		return;
	}
	qsort(f->ranges, f->ranges_n, sizeof(f->ranges[0]), compare_ids);
	for (size_t i = 1; i < f->ranges_n; i++) {
		const struct fsck_range *before = &f->ranges[i - 1];

		if (f->ranges[i].first - before->first < before->count) {
			key_of(&key, KEY_SESSION, f->ranges[i].session);
			fsck_report(f, FAMILY_SESSION, &key,
				    "inode number %" PRIu64
				    " is also reserved by session %016" PRIx64,
				    f->ranges[i].first, before->session);
		}
	}
}

int fsck_sessions(struct fsck *f)
{
	struct key prefix;
	int rv;

	key_kind(&prefix, KEY_SESSION);
	rv = fsck_scan(f, FAMILY_SESSION, &prefix, add_session);
	check_ranges(f);
	return rv;
}

/* ---- Locks ----------------------------------------------------------- */

static void add_locked(struct fsck *f, uint64_t session, uint64_t ino)
{
	check_grow((void **)&f->locked, f->locked_n, &f->locked_size,
		   sizeof(f->locked[0]));
	f->locked[f->locked_n++] =
		(struct fsck_locked){.session = session, .ino = ino};
}

static void add_set(struct fsck *f, const struct lockset *set, uint64_t ino)
{
	for (size_t i = 0; i < set->n_held; i++) {
		add_locked(f, set->held[i].session, ino);
	}
	for (size_t i = 0; i < set->n_waiting; i++) {
		add_locked(f, set->waiting[i].lock.session, ino);
	}
	f->lock_weight += lockset_weight(set);
	lock_tally_add_set(&f->lock_users, set, 1);
}

/* Checks that held locks do not conflict and no request waits needlessly. */
static void check_set(struct fsck *f, const struct walk *r,
		      const struct lockset *set)
{
	for (size_t i = 0; i < set->n_held; i++) {
		if (lockset_conflict(set, &set->held[i]) != NULL) {
			FSCK_REPORT(f, r, "conflicting locks are held");
			break;
		}
	}
	for (size_t i = 0; i < set->n_waiting; i++) {
		if (!lockset_must_wait(set, &set->waiting[i].lock, i)) {
			FSCK_REPORT(f, r, "a request waits without a conflict");
			break;
		}
	}
}

static void check_lock_record(struct fsck *f, const struct walk *r)
{
	const struct fsck_inode *inode;
	struct lockset set;
	uint64_t ino;

	if (r->key_len != LOCK_KEY_LEN) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	inode = fsck_find_inode(f, ino);
	if (inode == NULL) { /* It may be an orphan. */
		if (ino == 0 || (f->has_state && ino >= f->state.next_ino)) {
			FSCK_REPORT(f, r, "the inode was never allocated");
		}
	} else if (inode->mode != 0 && !S_ISREG(inode->mode)) {
		FSCK_REPORT(f, r, "not a regular file");
	}
	if (lockset_decode(&set, r->value, r->len) == 0) {
		check_set(f, r, &set);
		add_set(f, &set, ino);
	} else {
		FSCK_REPORT(f, r, "corrupt");
		f->has_lock_weight = false;
		add_locked(f, 0, ino); /* Its sessions are unknown. */
	}
	lockset_fini(&set);
}

static int compare_locked(const void *a, const void *b)
{
	const struct fsck_locked *x = a;
	const struct fsck_locked *y = b;

	if (x->ino != y->ino) {
		return x->ino < y->ino ? -1 : 1;
	}
	return x->session < y->session ? -1 : x->session > y->session;
}

static struct fsck_locked *find_locked(const struct fsck *f, uint64_t session,
				       uint64_t ino)
{
	const struct fsck_locked wanted = {.session = session, .ino = ino};

	if (f->locked_n == 0) {
		return NULL;
	}
	return bsearch(&wanted, f->locked, f->locked_n, sizeof(wanted),
		       compare_locked);
}

/* Sorts the table and removes duplicates. */
static void sort_locked(struct fsck *f)
{
	size_t n = 0;

	if (f->locked_n == 0) {
		return;
	}
	qsort(f->locked, f->locked_n, sizeof(f->locked[0]), compare_locked);
	for (size_t i = 1; i < f->locked_n; i++) {
		if (compare_locked(&f->locked[n], &f->locked[i]) != 0) {
			f->locked[++n] = f->locked[i];
		}
	}
	f->locked_n = n + 1;
}

int fsck_locks(struct fsck *f)
{
	struct key key;
	int rv = fsck_scan(f, FAMILY_LOCK, NULL, check_lock_record);

	sort_locked(f);
	if (rv == 0 && f->has_lock_weight && f->lock_weight != f->lock_total) {
		key_locks(&key);
		fsck_report(f, FAMILY_META, &key,
			    "says %" PRIu64 ", the locks count %" PRIu64,
			    f->lock_total, f->lock_weight);
	}
	return rv;
}

/* Checks a KEY_LOCKED record against the table of locked files. */
static void check_lock_key(struct fsck *f, const struct walk *r)
{
	uint64_t session = bytes_get_be64(r->key.bytes + 1);
	uint64_t ino = bytes_get_be64(r->key.bytes + 9);
	struct fsck_locked *locked = find_locked(f, session, ino);

	if (r->len != 0) {
		FSCK_REPORT(f, r, "corrupt");
	}
	if (locked != NULL) {
		locked->is_seen = true;
	} else if (find_locked(f, 0, ino) == NULL) {
		FSCK_REPORT(f, r, "the session has no lock there");
	}
}

static void check_lock_user(struct fsck *f, const struct walk *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);
	const uint64_t uid = bytes_get_be64(r->key.bytes + 1);
	const uint64_t weight = bytes_get_u64(&reader);

	if (r->len != RECORD_LOCKS_LEN || uid >= STORE_UID_UNKNOWN ||
	    weight == 0 || weight > STORE_LOCKS_MAX) {
		FSCK_REPORT(f, r, "corrupt");
		f->has_lock_weight = false;
	} else {
		lock_tally_add(&f->lock_users, (uint32_t)uid, -(int64_t)weight);
	}
}

int fsck_locks_end(struct fsck *f)
{
	struct key key;

	lock_tally_sum(&f->lock_users);
	for (size_t i = 0; f->has_lock_weight && i < f->lock_users.n; i++) {
		key_of(&key, KEY_LOCK_USER, f->lock_users.at[i].uid);
		fsck_report(f, FAMILY_SESSION, &key,
			    "differs from the user's locks by %" PRId64,
			    -f->lock_users.at[i].weight);
	}
	for (size_t i = 0; i < f->locked_n; i++) {
		const struct fsck_locked *locked = &f->locked[i];

		if (locked->session == 0) {
			continue;
		}
		key_inode(&key, locked->ino);
		if (!id_list_has(&f->sessions, locked->session)) {
			fsck_report(f, FAMILY_LOCK, &key,
				    "there is no session %016" PRIx64,
				    locked->session);
		}
		if (!locked->is_seen) {
			fsck_report(f, FAMILY_LOCK, &key,
				    "session %016" PRIx64
				    " has no key for its locks",
				    locked->session);
		}
	}
	return 0;
}

/* ---- Records that belong to a session -------------------------------- */

static void check_results(struct fsck *f, const struct walk *r)
{
	uint64_t id = bytes_get_be64(r->key.bytes + 1);
	uint64_t part = bytes_get_be64(r->key.bytes + 9);
	struct record_results results;
	uint64_t first;

	if (!id_list_has(&f->sessions, id)) {
		FSCK_REPORT(f, r, "there is no such session");
	} else if (ckd_mul(&first, part, (uint64_t)RESULTS_PER_RECORD) ||
		   record_results_decode(&results, first, r->value, r->len) !=
			   0 ||
		   results.n == 0) {
		FSCK_REPORT(f, r, "corrupt");
	}
}

static void check_bitmap_record(struct fsck *f, const struct walk *r)
{
	uint64_t first = bytes_get_be64(r->key.bytes + 1);
	uint64_t part = bytes_get_be64(r->key.bytes + 9);
	const struct fsck_range *range = fsck_find_range(f, first);

	if (range == NULL || range->first != first ||
	    part > (range->count - 1) / INOS_PER_BITMAP) {
		FSCK_REPORT(f, r, "no session reserved these inodes");
	} else if (r->len != RECORD_INO_BITMAP_LEN) {
		FSCK_REPORT(f, r, "corrupt");
	}
}

static void check_tombstone(struct fsck *f, const struct walk *r)
{
	struct bytes_reader reader = bytes_reader_init(r->value, r->len);
	uint64_t index = bytes_get_u64(&reader);

	if (r->len != ENDED_LEN) {
		FSCK_REPORT(f, r, "corrupt");
	} else if (f->has_state && index > f->state.index) {
		FSCK_REPORT(f, r,
			    "ended by entry %" PRIu64 ", which was not applied",
			    index);
	}
	if (id_list_has(&f->sessions, bytes_get_be64(r->key.bytes + 1))) {
		FSCK_REPORT(f, r, "the session exists");
	}
}

static void check_session_record(struct fsck *f, const struct walk *r)
{
	uint8_t kind = r->key.len == 0 ? 0 : r->key.bytes[0];
	bool is_pair = kind == KEY_RESULTS || kind == KEY_INO_BITMAP ||
		       kind == KEY_LOCKED;

	if (kind == KEY_SESSION) {
		return; /* Checked by fsck_sessions(). */
	}
	if (r->key_len != (is_pair ? PAIR_KEY_LEN : ID_KEY_LEN)) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	switch (kind) {
	case KEY_RESULTS:
		check_results(f, r);
		break;
	case KEY_INO_BITMAP:
		check_bitmap_record(f, r);
		break;
	case KEY_LOCKED:
		check_lock_key(f, r);
		break;
	case KEY_LOCK_USER:
		check_lock_user(f, r);
		break;
	case KEY_ENDED:
		check_tombstone(f, r);
		break;
	default:
		FSCK_REPORT(f, r, "unknown record");
		break;
	}
}

int fsck_session_records(struct fsck *f)
{
	return fsck_scan(f, FAMILY_SESSION, NULL, check_session_record);
}
