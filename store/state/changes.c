/* Reads and deletes the commands in the history; see changes.h. */
#include "store/state/changes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <xxhash.h>

#include "store/format/version.h"

#define HOUR_NS      (INT64_C(3600) * 1000000000)
#define TEMPORARY_NS (INT64_C(10) * 1000000000)

enum {
	EVENT_BYTES = 256, /* With its undo records, but without its path. */
	/* Smaller contents get no drop mark; they go with their change. */
	CONTENTS_BYTES_MIN = 2 * INLINE_MAX,
};

static struct history_change *nth(struct history_changes *changes, uint64_t n)
{
	return &changes->window[n % CHANGES_WINDOW];
}

/* Returns 1 at the next record if it has that kind and key length, or 0. */
static int next_record(struct walk *walk, enum history_kind kind, size_t len)
{
	const int rv = walk_next(walk);

	if (rv <= 0 || walk->key.bytes[0] != kind) {
		return MIN(rv, 0);
	}
	if (walk->key_len != len) {
		return walk_note_corruption(walk);
	}
	return 1;
}

static void next_version(struct history_changes *changes)
{
	changes->version_status = next_record(
		&changes->versions, HISTORY_VERSION, 1 + HISTORY_PAIR_LEN);
}

/* Adds what the event has replaced or removed. */
static int add_versions(struct history_changes *changes,
			const struct event *event, struct history_change *c)
{
	const struct walk *walk = &changes->versions;
	struct history_contents version;

	for (; changes->version_status > 0 &&
	       key_history_number(&walk->key, 0) <= event->revision;
	     next_version(changes)) {
		if (history_contents_decode(&version, walk->value, walk->len) !=
		    0) {
			return walk_note_corruption(walk);
		}
		if (key_history_number(&walk->key, 0) < event->revision) {
			continue; /* It lies in a gap. */
		}
		if (changes->allows_gaps &&
		    (event->op == EVENT_ATTRIB ||
		     version.bytes < CONTENTS_BYTES_MIN)) {
			c->rest += version.bytes;
		} else {
			c->contents += version.bytes;
		}
	}
	return MIN(changes->version_status, 0);
}

static void add_event(const struct history_event *e, struct history_change *c)
{
	const struct event *event = &e->event;
	const uint64_t path = XXH3_64bits(event->path, event->path_len);

	if (c->first == 0) {
		const char *slash = memrchr(event->path, '/', event->path_len);
		const size_t len = event->path_len -
				   (slash ? (size_t)(slash - event->path) : 0);

		*c = (struct history_change){
			.first = e->first,
			.last = e->last,
			.op = event->op,
			.name = path,
			.siblings = XXH3_64bits_withSeed(&len, sizeof(len),
							 event->parent),
			.time_ns = e->time_ns,
			.latest_ns = history_event_latest(e),
		};
	}
	if (event->op != EVENT_MOVED_FROM) {
		c->kind += XXH3_64bits_withSeed(&path, sizeof(path), event->op);
	}
	c->rest += EVENT_BYTES + event->path_len;
}

/* Returns 1 if there is another command, or 0. */
static int read_change(struct history_changes *changes,
		       struct history_change *c)
{
	struct walk *walk = &changes->events;
	struct history_event e;
	int rv;

	c->first = 0;
	do {
		rv = next_record(walk, HISTORY_EVENT, 1 + sizeof(uint64_t));
		if (rv <= 0 ||
		    key_history_number(&walk->key, 0) > changes->end) {
			changes->has_read_all = true;
			return MIN(rv, 0);
		}
		if (history_event_decode(&e, key_history_number(&walk->key, 0),
					 walk->value, walk->len) != 0) {
			return walk_note_corruption(walk);
		}
		add_event(&e, c);
		rv = add_versions(changes, &e.event, c);
	} while (rv == 0 && e.event.revision < e.last);
	return rv < 0 ? rv : 1;
}

/* Finds the position of a recent creation of the file that `c` ends. */
static bool find_creation(struct history_changes *changes,
			  const struct history_change *c, uint64_t *out)
{
	for (uint64_t n = changes->read; n-- > changes->returned;) {
		const struct history_change *older = nth(changes, n);

		if (older->time_ns < c->time_ns - TEMPORARY_NS) {
			break;
		}
		if (older->op == EVENT_CREATE && older->name == c->name) {
			*out = n;
			return true;
		}
	}
	return false;
}

static bool was_sibling_removed(struct history_changes *changes,
				const struct history_change *c, uint64_t before)
{
	for (uint64_t n = before; n-- > changes->returned;) {
		if (nth(changes, n)->op == EVENT_DELETE &&
		    nth(changes, n)->siblings == c->siblings) {
			return true;
		}
	}
	return false;
}

/* Applies rule 2 of changes.h to a removal or a rename. */
static void join_temporary(struct history_changes *changes,
			   struct history_change *c)
{
	uint64_t created;

	if (!find_creation(changes, c, &created)) {
		return;
	}
	if (c->op == EVENT_DELETE) {
		/*
		 * Count it as temporary only if a sibling was removed before
		 * its creation. Temporary files take turns; the files of a
		 * removed tree do not.
		 */
		if (!was_sibling_removed(changes, c, created)) {
			return;
		}
		c->kind = c->siblings;
	}
	for (uint64_t n = created; n < changes->read; n++) {
		if (nth(changes, n)->name == c->name) {
			nth(changes, n)->kind = c->kind;
		}
	}
}

/* Returns whether the clock stepped back or passed a full hour in between. */
static bool is_boundary(int64_t before_ns, int64_t after_ns)
{
	return after_ns < before_ns ||
	       (before_ns - 1) / HOUR_NS != (after_ns - 1) / HOUR_NS;
}

static void append(struct history_changes *changes, struct history_change *c)
{
	struct history_change *previous = nth(changes, changes->read - 1);

	c->must_stay = changes->read == 0 ||
		       is_boundary(previous->time_ns, c->time_ns) ||
		       is_boundary(previous->latest_ns, c->latest_ns);
	previous->must_stay |= c->must_stay;
	previous->end = c->first - 1;
	c->is_in_series = c->op == EVENT_DELETE &&
			  previous->op == EVENT_DELETE &&
			  previous->last + 1 == c->first; /* No gap. */
	previous->is_in_series |= c->is_in_series;
	if (c->op == EVENT_DELETE || c->op == EVENT_MOVED_FROM) {
		join_temporary(changes, c);
	}
	*nth(changes, changes->read++) = *c;
}

/* Derives a different kind. Kinds are only compared, so any value will do. */
static uint64_t kind_of_series(uint64_t kind)
{
	return kind + 1;
}

int history_changes_next(struct history_changes *changes,
			 struct history_change *out)
{
	int rv = 0;

	while (!changes->has_read_all &&
	       changes->read - changes->returned < CHANGES_WINDOW &&
	       (rv = read_change(changes, out)) > 0) {
		append(changes, out);
	}
	if (rv < 0 || changes->returned == changes->read) {
		return MIN(rv, 0);
	}
	*out = *nth(changes, changes->returned++);
	if (changes->returned == changes->read || !changes->allows_gaps) {
		out->must_stay = true;
	}
	if (out->is_in_series && out->kind != out->siblings) {
		/* Rule 3 of changes.h, unless rule 2 has given it a kind. */
		out->kind = kind_of_series(out->kind);
	}
	changes->gap_from = changes->next_from;
	changes->next_from = out->last + 1;
	return 1;
}

int history_changes_mark(const struct history_changes *changes,
			 const struct history_change *change,
			 const struct history_holds *holds,
			 struct db_batch *batch)
{
	struct store *store = changes->events.store;
	struct walk walk;
	struct key key;
	int marks = 0;
	int rv = 0;

	if (change->contents == 0) {
		return 0;
	}
	for (uint64_t r = change->first; rv == 0 && r <= change->last; r++) {
		key_history_of(&key, HISTORY_VERSION, r);
		walk_begin(&walk, store, changes->view, FAMILY_HISTORY, &key);
		while ((rv = walk_next(&walk)) > 0) {
			const uint64_t ino = key_history_number(&walk.key, 1);

			if (!hold_has_inode(holds, store, *changes->view, ino,
					    r)) {
				key_history_pair(&key, HISTORY_DROPPED, ino, r);
				batch_put_record(batch, FAMILY_HISTORY, &key,
						 "", 0);
				marks++;
			}
		}
		walk_end(&walk);
	}
	return rv < 0 ? rv : marks;
}

void history_changes_delete(struct history_changes *changes,
			    const struct history_change *change,
			    struct db_batch *batch)
{
	uint8_t last[sizeof(uint64_t)];
	struct key key;

	for (uint64_t r = change->first; r <= change->last; r++) {
		key_history_of(&key, HISTORY_EVENT, r);
		batch_delete_record(batch, FAMILY_HISTORY, &key);
	}
	/* The new gap absorbs the gaps on both sides. */
	if (change->end > change->last) {
		key_history_of(&key, HISTORY_GAP, ~(change->last + 1));
		batch_delete_record(batch, FAMILY_HISTORY, &key);
	}
	key_history_of(&key, HISTORY_GAP, ~changes->gap_from);
	bytes_put_be64(last, change->end);
	batch_put_record(batch, FAMILY_HISTORY, &key, last, sizeof(last));
	changes->next_from = changes->gap_from;
}

struct history_changes *history_changes_open(struct store *store,
					     const struct store_view *view,
					     uint64_t after, uint64_t end)
{
	struct history_changes *changes = check_calloc(1, sizeof(*changes));
	struct key key;

	changes->view = view;
	changes->end = end;
	changes->allows_gaps =
		store_cluster_version(store) >= CLUSTER_VERSION_HISTORY_GAPS;
	walk_begin_uncached(&changes->events, store, view, FAMILY_HISTORY);
	key_history_of(&key, HISTORY_EVENT, after + 1);
	walk_seek(&changes->events, &key);
	walk_begin_uncached(&changes->versions, store, view, FAMILY_HISTORY);
	key_history_of(&key, HISTORY_VERSION, after + 1);
	walk_seek(&changes->versions, &key);
	next_version(changes);
	return changes;
}

void history_changes_close(struct history_changes *changes)
{
	walk_end(&changes->events);
	walk_end(&changes->versions);
	free(changes);
}
