/*
 * Walks through the history, deletes each record that no kept tree needs, and
 * measures the rest; see prune_i.h. It reads no saved blocks.
 *
 * The undo records of a key are adjacent, oldest first. Each serves the trees
 * from the tag of its predecessor up to, but not including, its own tag.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "store/history/prune_i.h"
#include "store/state/gap.h"

/* The last HISTORY_DROPPED of an inode. */
struct drop_mark {
	uint64_t ino;
	uint64_t revision;
};

/* Which trees need a record. Its size counts towards the first that applies. */
enum need { NEED_NAMED, NEED_RECENT, NEED_HOURLY, NEED_NONE };

struct scan {
	struct prune *p;
	struct history *history;
	uint64_t oldest; /* The oldest revision besides named points. */
	uint64_t bytes[NEED_NONE]; /* What stays. */
	int fault;                 /* Of is_needed_at(). */

	/* The current undo record, which serves the trees [from, tag). */
	enum family family;
	struct key key;
	uint64_t from;
	uint64_t tag;
	/* The last kept record of `key`, if it says that `key` was absent. */
	bool has_absence;
	struct key absence;
	enum need absence_need;

	struct drop_mark *marks; /* By inode. */
	size_t n_marks;
	struct gaps gaps;
};

static void delete_record(struct scan *s, const struct key *key)
{
	batch_delete_record(s->p->batch, FAMILY_HISTORY, key);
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
		struct drop_mark mark;

		if (walk.key_len != 1 + HISTORY_PAIR_LEN) {
			rv = walk_note_corruption(&walk);
			break;
		}
		mark = (struct drop_mark){key_history_number(&walk.key, 0),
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
	const struct drop_mark *mark;

	if (s->n_marks == 0) {
		return 0;
	}
	mark = bsearch(&ino, s->marks, s->n_marks, sizeof(*mark), compare_ids);
	return mark != NULL ? mark->revision : 0;
}

/* Returns whether a drop mark covers the current undo record. */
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
 * Returns whether the tree at `revision`, which is 0 for none, needs the
 * current undo record. After an error, it returns true.
 */
static bool is_needed_at(struct scan *s, uint64_t revision)
{
	struct store_view view = *s->history->view;
	struct inode inode;
	uint64_t offset;
	int rv;

	if (revision == 0 || revision < s->from || revision >= s->tag) {
		return false;
	}
	view.revision = revision;
	rv = store_getattr(s->history->store, &view,
			   bytes_get_be64(s->key.bytes), &inode);
	if (rv == -ENOENT) {
		return false;
	}
	if (rv != 0) {
		s->fault = rv;
		return true;
	}
	if (s->family != FAMILY_DATA) {
		return true;
	}
	offset = (uint64_t)key_undo_block_number(&s->key) * BLOCK_SIZE;
	return inode.size > INLINE_MAX && inode.size > offset;
}

/*
 * These return the newest point before s->tag, or 0. An older point cannot need
 * more of the record, because a file that shrinks or goes away gets a new undo
 * record.
 */
static uint64_t named_point(const struct scan *s)
{
	const struct history *h = s->history;

	for (uint32_t i = h->points.n; i-- > 0;) {
		const uint64_t revision = h->points.at[i].revision;

		if (revision < s->tag && revision >= h->points_from) {
			return revision;
		}
	}
	return 0;
}

static uint64_t hourly_point(const struct scan *s)
{
	const struct history_kept *kept = &s->p->kept;

	for (uint32_t i = kept->n_hours; i-- > 0;) {
		if (kept->hours[i].revision < s->tag) {
			return kept->hours[i].revision;
		}
	}
	return 0;
}

static bool is_needed_from_horizon(struct scan *s)
{
	const struct history_gap *gap = gaps_find(&s->gaps, s->tag);
	const uint64_t horizon = s->p->kept.horizon;

	if (gap == NULL) {
		return s->tag > horizon;
	}
	/* The change is gone, but the tree before its gap remains. */
	return gap->first > horizon && is_needed_at(s, gap->first - 1);
}

static enum need classify(struct scan *s)
{
	const struct history_holds *holds = &s->history->holds;

	if (is_needed_at(s, named_point(s))) {
		return NEED_NAMED;
	}
	for (uint32_t i = 0; i < holds->n; i++) {
		if (is_needed_at(s, holds->at[i].revision)) {
			return NEED_NAMED;
		}
	}
	if (s->family == FAMILY_DATA && is_dropped(s)) {
		return NEED_NONE;
	}
	if (is_needed_from_horizon(s)) {
		return NEED_RECENT;
	}
	return is_needed_at(s, hourly_point(s)) ? NEED_HOURLY : NEED_NONE;
}

/*
 * Finishes the undo records of one key. If the last one says that the key was
 * absent, and the key is absent now too, that record is deleted. Otherwise each
 * temporary file would leave one for as long as an earlier point is kept.
 */
static int end_key(struct scan *s)
{
	struct db_value value;
	int rv;

	if (!s->has_absence) {
		return 0;
	}
	s->has_absence = false;
	rv = store_get(s->history->store, s->history->view, s->family, &s->key,
		       &value);
	if (rv == -ENOENT) {
		delete_record(s, &s->absence);
		s->bytes[s->absence_need] -= s->absence.len;
		return 0;
	}
	if (rv == 0) {
		db_value_free(&value);
	}
	return rv;
}

/* Rewrites a saved inode without its dropped contents. Returns its length. */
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

/* Deletes the current undo record with its block, or counts both. */
static void settle(struct scan *s, const struct walk *walk, enum need need)
{
	const int block_len =
		undo_header_decode(UNDO_BLOCK, walk->value, walk->len);
	struct key block;

	if (s->family == FAMILY_DATA && block_len >= 0) {
		key_saved_block(&block, &s->key, s->tag);
		if (need == NEED_NONE) {
			delete_record(s, &block);
		} else {
			s->bytes[need] += block.len + (size_t)block_len;
		}
	}
	if (need == NEED_NONE) {
		delete_record(s, &walk->key);
	} else if (s->family == FAMILY_INODE && need != NEED_NAMED &&
		   is_dropped(s)) {
		s->bytes[need] += walk->key.len + empty_inode(s, walk);
	} else {
		s->bytes[need] += walk->key.len + walk->len;
	}
}

static int scan_undo(struct scan *s, const struct walk *walk)
{
	enum family family;
	enum need need;
	struct key key;
	uint64_t tag;

	if (key_undo_decode(&walk->key, &family, &key, &tag) != 0) {
		return walk_note_corruption(walk);
	}
	if (tag > s->history->revision) {
		return 0; /* Rule 6 in prune_i.h. */
	}
	s->from = s->tag;
	s->tag = tag;
	if (family != s->family || key_compare(&key, &s->key) != 0) {
		const int rv = end_key(s);

		if (rv != 0) {
			return rv;
		}
		s->family = family;
		s->key = key;
		s->from = 0;
	}
	need = classify(s);
	settle(s, walk, need);
	if (need != NEED_NONE) {
		/*
		 * A block keeps its record of absence, because an append can
		 * fill the block later without an undo record.
		 */
		s->has_absence = walk->len == 0 && family != FAMILY_DATA &&
				 !has_event(s, tag);
		s->absence = walk->key;
		s->absence_need = need;
	}
	return s->fault;
}

/* ---- Other records -------------------------------------------------- */

/* A removed file keeps all its blocks while any tree needs the first block. */
static int scan_removed(struct scan *s, const struct walk *walk)
{
	const uint64_t ino = key_history_number(&walk->key, 0);
	struct history_contents file;
	enum need need;
	struct key first;
	uint32_t blocks;
	const int rv = end_key(s);

	if (rv != 0) {
		return rv;
	}
	if (history_contents_decode(&file, walk->value, walk->len) != 0 ||
	    MAX(file.bytes, file.holes) > STORE_VALUE_BYTES_LIMIT) {
		return walk_note_corruption(walk);
	}
	s->family = FAMILY_DATA;
	key_block(&first, ino, 0);
	s->key = first;
	s->from = 0;
	s->tag = file.tag;
	need = classify(s);
	if (need == NEED_HOURLY) {
		s->p->kept.cuts.removed_bytes += file.bytes;
	}
	if (need != NEED_NONE) {
		s->bytes[need] += walk->key.len + walk->len + file.bytes;
		return s->fault;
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

/*
 * Counts the record if it is needed, and otherwise deletes it. Without
 * recording, none is needed. `revision` is for rule 6 in prune_i.h, or 0.
 */
static int keep_if(struct scan *s, const struct walk *walk, uint64_t revision,
		   bool is_needed)
{
	if (revision > s->history->revision) {
		return 0;
	}
	if (is_needed && s->history->horizon != 0) {
		s->bytes[NEED_RECENT] += walk->key.len + walk->len;
	} else {
		delete_record(s, &walk->key);
	}
	return 0;
}

/*
 * Only an inode's last drop mark is needed, and only while a tree before that
 * mark is kept.
 */
static int scan_mark(struct scan *s, const struct walk *walk)
{
	const uint64_t ino = key_history_number(&walk->key, 0);
	const uint64_t revision = key_history_number(&walk->key, 1);
	const bool is_last = revision == dropped_before(s, ino);

	return keep_if(s, walk, revision, is_last && revision > s->oldest);
}

static int scan_version(struct scan *s, const struct walk *walk)
{
	const uint64_t revision = key_history_number(&walk->key, 0);
	const uint64_t ino = key_history_number(&walk->key, 1);

	if (walk->key_len != 1 + HISTORY_PAIR_LEN) {
		return walk_note_corruption(walk);
	}
	return keep_if(s, walk, revision,
		       revision > dropped_before(s, ino) &&
			       has_event(s, revision));
}

static int scan_record(struct scan *s, struct walk *walk)
{
	const uint64_t horizon = s->p->kept.horizon;
	uint64_t revision;
	struct key next;

	if (walk->key.len < 1 + sizeof(revision)) {
		return 0; /* A single record, such as HISTORY_KEPT. */
	}
	revision = key_history_number(&walk->key, 0);
	switch (walk->key.bytes[0]) {
	case HISTORY_BLOCK: /* settle() handles each with its undo record. */
		key_history(&next, HISTORY_BLOCK + 1);
		walk_seek(walk, &next);
		return 0;
	case HISTORY_EVENT:
		if (revision == horizon && s->history->horizon != 0) {
			return 0; /* This event supplies the horizon's time. */
		}
		return keep_if(s, walk, revision, revision > horizon);
	case HISTORY_GAP: /* gaps_read() has checked it. */
		return keep_if(s, walk, 0,
			       bytes_get_be64(walk->value) >= horizon);
	case HISTORY_STEP:
		return keep_if(s, walk, revision, revision > horizon);
	case HISTORY_DROPPED: /* load_marks() has checked it. */
		return scan_mark(s, walk);
	case HISTORY_VERSION:
		return scan_version(s, walk);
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
	kept->cuts.removed_bytes = 0;
	rv = load_marks(&s);
	if (rv == 0) {
		rv = gaps_read(h->store, h->view, &s.gaps);
	}
	walk_begin_uncached(&walk, h->store, h->view, FAMILY_HISTORY);
	while (rv == 0 && (rv = walk_next(&walk)) > 0) {
		rv = scan_record(&s, &walk);
		if (rv == 0) {
			rv = prune_step(p);
		}
	}
	if (rv == 0) {
		rv = end_key(&s);
	}
	walk_end(&walk);
	free(s.marks);
	free(s.gaps.at);
	kept->named_bytes = s.bytes[NEED_NAMED];
	kept->hourly_bytes = s.bytes[NEED_HOURLY];
	kept->pruned_bytes = h->recording.saved_bytes - s.bytes[NEED_RECENT] -
			     kept->named_bytes - kept->hourly_bytes;
	return rv;
}
