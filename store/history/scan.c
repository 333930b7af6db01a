/*
 * Walks through the history, deletes each record that no kept tree needs, and
 * measures the rest. It reads no saved blocks.
 *
 * It skips what an unfinished entry has written early; its commit counts that.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "store/history/prune_i.h"
#include "store/state/gap.h"

/* The last HISTORY_DROPPED of an inode. */
struct mark {
	uint64_t ino;
	uint64_t revision;
};

struct scan {
	struct prune *p;
	struct history *history;
	uint64_t oldest;       /* The oldest revision besides named points. */
	uint64_t recent_bytes; /* What is in neither count of p->kept. */

	/* The last undo record, and the revision at which it ends. */
	enum family family;
	struct key key;
	uint64_t tag;
	/* A kept record of `key` that says it did not exist; see end_key(). */
	struct key absent;
	uint64_t *absent_bytes; /* Where it is counted, or NULL if none. */

	struct mark *marks; /* By inode. */
	size_t n_marks;
	struct gaps gaps;
};

static void delete_record(struct scan *s, const struct key *key)
{
	batch_delete_record(s->p->batch, FAMILY_HISTORY, key);
}

static int corrupt(const struct scan *s, const struct walk *walk)
{
	return store_note_corruption(s->history->store, FAMILY_HISTORY,
				     &walk->key);
}

static int load_marks(struct scan *s)
{
	struct walk walk;
	struct key prefix;
	size_t size = 0;
	int rv;

	key_history(&prefix, HISTORY_DROPPED);
	walk_begin(&walk, s->history->store, s->history->view, FAMILY_HISTORY,
		   &prefix);
	while ((rv = walk_next(&walk)) > 0) {
		struct mark mark;

		if (walk.key_len != 1 + HISTORY_PAIR_LEN) {
			rv = corrupt(s, &walk);
			break;
		}
		mark = (struct mark){key_history_number(&walk.key, 0),
				     key_history_number(&walk.key, 1)};
		if (mark.revision > s->history->revision) {
			continue;
		}
		if (s->n_marks == 0 ||
		    s->marks[s->n_marks - 1].ino != mark.ino) {
			check_grow((void **)&s->marks, s->n_marks++, &size,
				   sizeof(mark));
		}
		s->marks[s->n_marks - 1] = mark;
	}
	walk_end(&walk);
	return rv;
}

/* Returns the revision before which the inode's contents are dropped, or 0. */
static uint64_t dropped_before(const struct scan *s, uint64_t ino)
{
	const struct mark *mark = s->n_marks == 0
					  ? NULL
					  : bsearch(&ino, s->marks, s->n_marks,
						    sizeof(*mark), compare_ids);

	return mark != NULL ? mark->revision : 0;
}

/* Returns whether that applies to the current undo record. */
static bool is_dropped(const struct scan *s)
{
	return s->tag <= dropped_before(s, bytes_get_be64(s->key.bytes));
}

static bool has_event(const struct scan *s, uint64_t revision)
{
	return revision > s->p->kept.horizon &&
	       gaps_find(&s->gaps, revision) == NULL;
}

/* ---- Undo records --------------------------------------------------- */

/*
 * Returns 1 if the tree at `revision`, which may be 0, needs the current undo
 * record, or 0. A file that was created later, or was shorter, does not.
 */
static int is_needed_at(struct scan *s, uint64_t revision)
{
	struct store_view view = *s->history->view;
	struct inode inode;
	int rv;

	if (revision == 0) {
		return 0;
	}
	view.revision = revision;
	rv = store_getattr(s->history->store, &view,
			   bytes_get_be64(s->key.bytes), &inode);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	return s->family != FAMILY_DATA ||
	       inode.size > MAX(INLINE_MAX,
				(uint64_t)key_undo_block_number(&s->key) *
					BLOCK_SIZE);
}

/* These return the newest point in [from, s->tag), or 0. */
static uint64_t named_point(const struct scan *s, uint64_t from)
{
	const struct history_points *points = &s->history->points;
	uint32_t n = points->n;

	while (n > 0 && points->at[n - 1].revision >= s->tag) {
		n--;
	}
	return n > 0 && points->at[n - 1].revision >=
				       MAX(from, s->history->points_from)
		       ? points->at[n - 1].revision
		       : 0;
}

static uint64_t hourly_point(const struct scan *s, uint64_t from)
{
	const struct history_hour *hours = s->p->kept.hours;
	uint32_t n = s->p->kept.n_hours;

	while (n > 0 && hours[n - 1].revision >= s->tag) {
		n--;
	}
	return n > 0 && hours[n - 1].revision >= from ? hours[n - 1].revision
						      : 0;
}

/*
 * Sets *bytes to the count that the current undo record belongs to, or to NULL
 * if it is not needed. It serves the revisions [from, s->tag).
 */
static int classify(struct scan *s, uint64_t from, uint64_t **bytes)
{
	struct history_kept *kept = &s->p->kept;
	const struct history_holds *holds = &s->history->holds;
	const struct history_gap *gap = gaps_find(&s->gaps, s->tag);
	int rv = is_needed_at(s, named_point(s, from));

	for (uint32_t i = 0; rv == 0 && i < holds->n; i++) {
		const uint64_t held = holds->at[i].revision;

		rv = is_needed_at(s, held >= from && held < s->tag ? held : 0);
	}
	*bytes = &kept->named_bytes;
	if (rv != 0) {
		return MIN(rv, 0);
	}
	if (s->family == FAMILY_DATA && is_dropped(s)) {
		*bytes = NULL;
		return 0;
	}
	*bytes = &s->recent_bytes;
	if (gap == NULL) {
		rv = s->tag > kept->horizon;
	} else if (gap->first > MAX(from, kept->horizon)) {
		rv = is_needed_at(s, gap->first - 1);
	}
	if (rv == 0) {
		rv = is_needed_at(s, hourly_point(s, from));
		*bytes = rv > 0 ? &kept->hourly_bytes : NULL;
	}
	return MIN(rv, 0);
}

/*
 * A name that has come and gone needs no record of its absence. Otherwise each
 * temporary file would leave one for as long as an earlier point is kept.
 */
static int end_key(struct scan *s)
{
	struct db_value value;
	int rv;

	if (s->absent_bytes == NULL) {
		return 0;
	}
	rv = store_get(s->history->store, s->history->view, s->family, &s->key,
		       &value);
	if (rv == 0) {
		db_value_free(&value);
	} else if (rv == -ENOENT) {
		delete_record(s, &s->absent);
		*s->absent_bytes -= s->absent.len;
	}
	s->absent_bytes = NULL;
	return rv == -ENOENT ? 0 : rv;
}

/* Takes the contents out of a small file's inode. Returns the new length. */
static size_t empty_inode(struct scan *s, const struct walk *walk)
{
	uint8_t record[UNDO_HEADER_LEN + RECORD_INODE_MAX];
	struct record_inode inode;
	size_t len;

	if (walk->len == 0 || walk->value[0] != UNDO_VALUE ||
	    record_inode_decode(&inode, bytes_get_be64(s->key.bytes),
				walk->value + 1, walk->len - 1) != 0 ||
	    !S_ISREG(inode.attr.mode) || inode.attr.size < UNDO_HEADER_LEN ||
	    inode.attr.size > INLINE_MAX) {
		return walk->len;
	}
	undo_header_encode(record, UNDO_EMPTIED, (size_t)inode.attr.size);
	inode.attr.size = 0;
	len = UNDO_HEADER_LEN +
	      record_inode_encode(&inode, record + UNDO_HEADER_LEN);
	batch_put_record(s->p->batch, FAMILY_HISTORY, &walk->key, record, len);
	return len;
}

/* Deletes the current undo record with its block, or adds both to *bytes. */
static void settle(struct scan *s, const struct walk *walk, uint64_t *bytes)
{
	const int block_len =
		undo_header_decode(UNDO_BLOCK, walk->value, walk->len);
	struct key block;

	if (s->family == FAMILY_DATA && block_len >= 0) {
		key_saved_block(&block, &s->key, s->tag);
		if (bytes == NULL) {
			delete_record(s, &block);
		} else {
			*bytes += block.len + (size_t)block_len;
		}
	}
	if (bytes == NULL) {
		delete_record(s, &walk->key);
	} else if (s->family == FAMILY_INODE &&
		   bytes != &s->p->kept.named_bytes && is_dropped(s)) {
		*bytes += walk->key.len + empty_inode(s, walk);
	} else {
		*bytes += walk->key.len + walk->len;
	}
}

static int scan_undo(struct scan *s, const struct walk *walk)
{
	uint64_t from = s->tag;
	enum family family;
	uint64_t *bytes;
	struct key key;
	uint64_t tag;
	int rv = 0;

	if (key_undo_decode(&walk->key, &family, &key, &tag) != 0) {
		return corrupt(s, walk);
	}
	s->tag = tag;
	if (s->tag > s->history->revision) {
		return 0;
	}
	if (family != s->family || key_compare(&key, &s->key) != 0) {
		rv = end_key(s);
		s->family = family;
		s->key = key;
		from = 0;
	}
	if (rv == 0) {
		rv = classify(s, from, &bytes);
	}
	if (rv != 0) {
		return rv;
	}
	settle(s, walk, bytes);
	if (bytes == NULL) {
		return 0;
	}
	s->absent_bytes = NULL;
	/* An append would fill a missing block without an undo record. */
	if (walk->len == 0 && family != FAMILY_DATA && !has_event(s, tag)) {
		s->absent = walk->key;
		s->absent_bytes = bytes;
	}
	return 0;
}

/* ---- Other records -------------------------------------------------- */

/* The blocks of a removed file are needed like an undo record of its first. */
static int scan_removed(struct scan *s, const struct walk *walk)
{
	const uint64_t ino = key_history_number(&walk->key, 0);
	struct history_kept *kept = &s->p->kept;
	struct history_contents file;
	uint64_t *bytes;
	struct key first;
	uint32_t blocks;
	int rv = end_key(s);

	if (history_contents_decode(&file, walk->value, walk->len) != 0 ||
	    MAX(file.bytes, file.holes) > STORE_VALUE_BYTES_LIMIT) {
		return corrupt(s, walk);
	}
	s->family = FAMILY_DATA;
	key_block(&first, ino, 0);
	s->key = first;
	s->tag = file.tag;
	if (rv != 0 || (rv = classify(s, 0, &bytes)) != 0) {
		return rv;
	}
	if (bytes != NULL) {
		*bytes += walk->key.len + walk->len + file.bytes;
		kept->more.removed_bytes +=
			bytes == &kept->hourly_bytes ? file.bytes : 0;
		return 0;
	}
	blocks = (uint32_t)howmany(file.bytes, BLOCK_SIZE);
	batch_delete_blocks(
		s->p->batch, ino, 0,
		(uint32_t)howmany(file.bytes + file.holes, BLOCK_SIZE));
	delete_record(s, &walk->key);
	s->p->batched += blocks;
	(void)atomic_fetch_add(&s->history->view->database->deleted_blocks,
			       blocks);
	return 0;
}

/* Keeps a record about `revision` only if it is `is_needed`. */
static int keep_if(struct scan *s, const struct walk *walk, uint64_t revision,
		   bool is_needed)
{
	if (revision > s->history->revision) {
		return 0;
	}
	if (is_needed && s->history->horizon != 0) {
		s->recent_bytes += walk->key.len + walk->len;
	} else {
		delete_record(s, &walk->key);
	}
	return 0;
}

/* For a mark or a version, whose keys have an inode and a revision. */
static int scan_pair(struct scan *s, const struct walk *walk, bool is_mark)
{
	const uint64_t revision = key_history_number(&walk->key, is_mark);
	const uint64_t dropped =
		dropped_before(s, key_history_number(&walk->key, !is_mark));

	if (walk->key_len != 1 + HISTORY_PAIR_LEN) {
		return corrupt(s, walk);
	}
	return keep_if(s, walk, revision,
		       is_mark ? revision == dropped && revision > s->oldest
			       : revision > dropped && has_event(s, revision));
}

static int scan_record(struct scan *s, struct walk *walk)
{
	const uint64_t horizon = s->p->kept.horizon;
	uint64_t revision;
	struct key next;

	if (walk->key.len < 1 + sizeof(revision)) {
		return 0;
	}
	revision = key_history_number(&walk->key, 0);
	switch (walk->key.bytes[0]) {
	case HISTORY_BLOCK:
		key_history(&next, HISTORY_BLOCK + 1);
		walk_seek(walk, &next);
		return 0;
	case HISTORY_EVENT: /* The one at the horizon is kept for its time. */
		return revision == horizon && s->history->horizon != 0
			       ? 0
			       : keep_if(s, walk, revision, revision > horizon);
	case HISTORY_GAP: /* gaps_read() has checked it. */
		return keep_if(s, walk, 0,
			       bytes_get_be64(walk->value) >= horizon);
	case HISTORY_STEP:
		return keep_if(s, walk, revision, revision > horizon);
	case HISTORY_DROPPED:
	case HISTORY_VERSION:
		return scan_pair(s, walk,
				 walk->key.bytes[0] == HISTORY_DROPPED);
	case HISTORY_REMOVED:
		return scan_removed(s, walk);
	case HISTORY_POINTS_FROM:
		return 0;
	default:
		return scan_undo(s, walk);
	}
}

int prune_scan(struct prune *p)
{
	struct history *h = p->history;
	struct history_kept *kept = &p->kept;
	struct scan s = {.p = p, .history = h};
	struct walk walk;
	int rv;

	s.oldest = kept->n_hours > 0 ? kept->hours[0].revision : kept->horizon;
	kept->named_bytes = 0;
	kept->hourly_bytes = 0;
	kept->more.removed_bytes = 0;
	rv = load_marks(&s);
	if (rv == 0) {
		rv = gaps_read(h->store, h->view, &s.gaps);
	}
	walk_begin_uncached(&walk, h->store, h->view, FAMILY_HISTORY);
	while (rv == 0 && (rv = walk_next(&walk)) > 0) {
		rv = scan_record(&s, &walk);
		rv = rv != 0 ? rv : prune_step(p);
	}
	walk_end(&walk);
	free(s.marks);
	free(s.gaps.at);
	rv = rv != 0 ? rv : end_key(&s);
	kept->pruned_bytes = h->recording.saved_bytes - s.recent_bytes -
			     kept->named_bytes - kept->hourly_bytes;
	return rv;
}
