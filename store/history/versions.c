/*
 * Chooses the contents that a full history gives up. A version that would not
 * fit even alone goes in any case, and then, in this order:
 *
 *   1. Old versions at the paths that have the most, oldest first. A path keeps
 *      its last version, and its largest: a program may have started anew in
 *      place of a file that was removed by mistake.
 *   2. Those two, oldest first, while contents fill more than half of the room.
 *
 * Each step spares its cheapest candidates, whose loss would gain little. This
 * file only writes marks (HISTORY_DROPPED). The next scan deletes the contents,
 * except for what named points need.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "store/history/prune_i.h"

enum {
	/* A new path displaces the quietest of PROBES others. */
	PATHS_MAX = 128 * 1024,
	PROBES = 8,
	CHEAP_SHARE = 16, /* Of the room. */
	RECENT_SHARE = 8, /* Of a path's old versions. */
	SIZE_CLASSES = 64,
};

struct version {
	uint64_t revision;
	uint64_t bytes;
	bool is_oversized;
};

struct path {
	uint64_t hash;
	uint64_t count; /* Of versions; 0: the slot is unused. */
	uint64_t bytes; /* Of all of them. */
	struct version last;
	struct version largest;
	uint64_t to_drop; /* Bytes of old versions. */
};

/* The sum of the sizes that have each number of bits. */
struct sizes {
	uint64_t by_class[SIZE_CLASSES];
};

struct versions {
	uint64_t bytes;
	struct sizes last; /* Of what step 1 leaves of each path. */
	uint64_t last_bytes;
	/* For step 2. */
	uint64_t to_drop;
	uint64_t cheap_below;
	uint64_t dropped;
	struct path paths[PATHS_MAX];
};

static void sizes_add(struct sizes *sizes, uint64_t bytes)
{
	sizes->by_class[SIZE_CLASSES - 1 - __builtin_clzll(bytes | 1)] += bytes;
}

/* Returns a size below which all together take at most `bytes`. */
static uint64_t sizes_cheap_below(const struct sizes *sizes, uint64_t bytes)
{
	unsigned class = 0;

	while (class < SIZE_CLASSES - 1 && sizes->by_class[class] <= bytes) {
		bytes -= sizes->by_class[class ++];
	}
	return UINT64_C(1) << class;
}

static uint64_t old_bytes(const struct path *path)
{
	return path->bytes - path->last.bytes -
	       (path->largest.revision != path->last.revision
			? path->largest.bytes
			: 0);
}

/* Returns the path's slot, or else the one that it would take. */
static struct path *find(struct versions *v, uint64_t hash)
{
	struct path *quietest = &v->paths[hash % PATHS_MAX];

	for (unsigned i = 0; i < PROBES; i++) {
		struct path *path = &v->paths[(hash + i) % PATHS_MAX];

		if (path->hash == hash) {
			return path;
		}
		quietest = path->count < quietest->count ? path : quietest;
	}
	return quietest;
}

/* Calls `visit` for each version after the horizon, oldest first. */
static int visit_all(struct prune *p, struct versions *v,
		     void (*visit)(struct prune *p, struct versions *v,
				   const struct key *key,
				   struct history_contents contents))
{
	const struct history *h = p->history;
	struct history_contents contents;
	struct walk walk;
	struct key key;
	int rv;

	walk_begin_uncached(&walk, h->store, h->view, FAMILY_HISTORY);
	key_history_of(&key, HISTORY_VERSION, p->kept.horizon + 1);
	walk_seek(&walk, &key);
	while ((rv = walk_next(&walk)) > 0 &&
	       walk.key.bytes[0] == HISTORY_VERSION) {
		if (walk.key_len != 1 + HISTORY_PAIR_LEN ||
		    history_contents_decode(&contents, walk.value, walk.len) !=
			    0) {
			rv = store_note_corruption(h->store, FAMILY_HISTORY,
						   &walk.key);
			break;
		}
		if (key_history_number(&walk.key, 0) <= h->revision) {
			visit(p, v, &walk.key, contents);
		}
		if ((rv = prune_step(p)) != 0) {
			break;
		}
	}
	walk_end(&walk);
	return MIN(rv, 0);
}

/* ---- Reading -------------------------------------------------------- */

static void count_last(struct versions *v, const struct path *path,
		       uint64_t bytes)
{
	if (path->count > 0) {
		sizes_add(&v->last, bytes);
		v->last_bytes += bytes + HISTORY_CHANGE_BYTES;
	}
}

static void add(struct prune *p, struct versions *v, const struct key *key,
		struct history_contents contents)
{
	const uint64_t revision = key_history_number(key, 0);
	struct path *path = find(v, contents.path);

	(void)p;
	if (path->hash != contents.path) {
		count_last(v, path, path->bytes);
		*path = (struct path){.hash = contents.path};
	}
	/* One rename can change a file and remove another. */
	if (path->last.revision != revision) {
		path->last = (struct version){.revision = revision};
		path->count++;
	}
	path->last.bytes += contents.bytes;
	path->bytes += contents.bytes;
	v->bytes += contents.bytes;
	if (path->last.bytes >= path->largest.bytes / 2) {
		path->largest = path->last;
	}
}

int versions_read(struct prune *p, struct versions **out)
{
	struct versions *v = *out = check_calloc(1, sizeof(*v));
	const int rv = visit_all(p, v, add);

	for (const struct path *path = v->paths; path < v->paths + PATHS_MAX;
	     path++) {
		count_last(v, path, path->bytes - old_bytes(path));
	}
	p->kept.more.last_bytes = v->last_bytes;
	return rv;
}

/* ---- Dropping ------------------------------------------------------- */

static int busiest_first(const void *a, const void *b)
{
	const struct path *x = *(struct path *const *)a;
	const struct path *y = *(struct path *const *)b;

	return compare_ids(&y->count, &x->count);
}

/*
 * Flags a version that can never fit, and returns its size, or else 0. If it is
 * larger than all that the named points leave, it belongs to one of them.
 */
static uint64_t check_oversized(struct version *version, const struct budget *b)
{
	version->is_oversized = version->bytes > less(b->most, b->named) &&
				version->bytes <= b->bytes - b->named;
	return version->is_oversized ? version->bytes : 0;
}

static uint64_t plan_oversized(struct versions *v, const struct budget *budget)
{
	uint64_t planned = 0;

	for (struct path *path = v->paths; path < v->paths + PATHS_MAX;
	     path++) {
		if (path->count == 0) {
			continue;
		}
		planned += check_oversized(&path->last, budget);
		if (path->largest.revision != path->last.revision) {
			planned += check_oversized(&path->largest, budget);
		}
	}
	return planned;
}

/* Shares `bytes` out among the paths, and returns what they can give. */
static uint64_t plan_old(struct versions *v, uint64_t bytes, uint64_t cheap)
{
	struct path **order = check_calloc(PATHS_MAX, sizeof(struct path *));
	struct sizes sizes = {0};
	uint64_t planned = 0;
	uint64_t cheap_below;
	size_t n = 0;

	for (struct path *path = v->paths; path < v->paths + PATHS_MAX;
	     path++) {
		if (old_bytes(path) > 0) {
			sizes_add(&sizes, old_bytes(path));
			order[n++] = path;
		}
	}
	cheap_below = sizes_cheap_below(&sizes, cheap);
	qsort(order, n, sizeof(struct path *), busiest_first);
	/* The newest old versions go only in a second round. */
	for (size_t i = 0; i < 2 * n; i++) {
		struct path *path = order[i % n];
		const uint64_t old = old_bytes(path);
		const uint64_t part =
			i < n ? old - old / RECENT_SHARE : old / RECENT_SHARE;
		const uint64_t taken =
			old < cheap_below ? 0 : MIN(part, bytes - planned);

		path->to_drop += taken;
		planned += taken;
	}
	free(order);
	return planned;
}

static void drop(struct prune *p, struct versions *v, const struct key *key,
		 struct history_contents contents)
{
	const uint64_t revision = key_history_number(key, 0);
	struct path *path = find(v, contents.path);
	const struct version *kept =
		revision == path->last.revision ? &path->last : &path->largest;
	const bool is_known = path->hash == contents.path;
	const bool is_old = is_known && revision != kept->revision;
	uint64_t *left = is_old ? &path->to_drop : &v->to_drop;
	struct key mark;

	if (hold_has_inode(&p->history->holds, p->history->store,
			   *p->history->view, key_history_number(key, 1),
			   revision)) {
		return;
	}
	if (!is_known || is_old || !kept->is_oversized) {
		if (*left == 0 ||
		    contents.bytes < (is_old ? 1 : v->cheap_below)) {
			return;
		}
		*left = less(*left, contents.bytes);
	}
	v->dropped += contents.bytes;
	if (!is_old) {
		p->kept.more.whole = MAX(p->kept.more.whole, revision);
	}
	key_history_pair(&mark, HISTORY_DROPPED, key_history_number(key, 1),
			 revision);
	batch_put_record(p->batch, FAMILY_HISTORY, &mark, "", 0);
}

int64_t versions_drop(struct prune *p, struct versions *v,
		      const struct budget *budget)
{
	const uint64_t excess = budget->bytes - budget->target;
	const uint64_t room = less(budget->target, budget->named);
	const uint64_t cheap = MIN(room, budget->limit_bytes) / CHEAP_SHARE;
	uint64_t planned = plan_oversized(v, budget);
	int rv;

	if (budget_is_exceeded(budget, planned)) {
		planned += plan_old(v, excess - planned, cheap);
	}
	if (!budget->exempts_last && budget_is_exceeded(budget, planned)) {
		v->to_drop = MIN(excess - planned,
				 less(v->bytes - planned, room / 2));
		v->cheap_below = sizes_cheap_below(&v->last, cheap);
	}
	rv = visit_all(p, v, drop);
	return rv != 0 ? rv : (int64_t)v->dropped;
}
