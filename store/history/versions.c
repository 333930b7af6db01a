/*
 * Steps 2a to 2c of prune_i.h. One pass over the changes adds up each kind, and
 * another writes drop marks and gaps. The next scan frees the space.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "store/history/prune_i.h"
#include "store/state/changes.h"

enum {
	/* A new kind displaces the rarest of PROBES others. */
	KINDS_MAX = 128 * 1024,
	PROBES = 8,
	LEVEL_MIN = 16 * 1024, /* A kind that could free no more is quiet. */
	/*
	 * Freeing this share of the excess counts as progress. A scan then
	 * tells what is left.
	 */
	ENOUGH_SHARE = 8,
};

/* A change is identified by its first revision. */
struct kind {
	uint64_t hash;
	uint64_t count;          /* Of changes; 0: the slot is unused. */
	uint64_t droppable_from; /* Earlier changes stay. */
	uint64_t droppable_bytes;
	uint64_t spared; /* The last large change, which stays too. */
	uint64_t spared_bytes;
};

/* What a pass of drop_change() is to free. */
struct goal {
	uint64_t busy_bytes;
	uint64_t level; /* What a busy kind may keep of droppable_bytes. */
	uint64_t quiet_bytes;    /* Counts down. */
	uint64_t quiet_size_min; /* Smaller quiet contents stay. */
};

struct versions {
	struct prune *p;
	struct history_changes *changes;
	uint64_t bytes;         /* Of all changes. */
	uint64_t content_bytes; /* The part that drop marks could free. */
	uint64_t n_contents;    /* The changes that have such bytes. */
	/*
	 * The size of the history without the named points. Contents that are
	 * larger than this must belong to a named point.
	 */
	uint64_t unnamed_bytes;
	uint64_t largest; /* Of the contents within unnamed_bytes. */
	struct goal goal;
	uint64_t dropped_bytes;
	struct kind kinds[KINDS_MAX];
};

/* Returns the kind's slot, or else the one that it would take. */
static struct kind *find_kind(struct versions *v, uint64_t hash)
{
	struct kind *rarest = &v->kinds[hash % KINDS_MAX];

	for (unsigned i = 0; i < PROBES; i++) {
		struct kind *kind = &v->kinds[(hash + i) % KINDS_MAX];

		if (kind->hash == hash) {
			return kind;
		}
		if (kind->count < rarest->count) {
			rarest = kind;
		}
	}
	return rarest;
}

static uint64_t freed_by(const struct history_change *c)
{
	return c->contents + (c->must_stay ? 0 : c->rest);
}

static uint64_t bytes_above(const struct versions *v, uint64_t level)
{
	uint64_t bytes = 0;

	for (size_t i = 0; i < KINDS_MAX; i++) {
		bytes += minus_or_zero(v->kinds[i].droppable_bytes, level);
	}
	return bytes;
}

/* Calls `visit` for each change after the horizon, oldest first. */
static int visit_all(struct versions *v,
		     int (*visit)(struct versions *v,
				  const struct history_change *c))
{
	const struct history *h = v->p->history;
	struct history_change c;
	int rv = 0;

	v->changes = history_changes_open(h->store, h->view, h->horizon,
					  h->revision);
	while (rv == 0 && (rv = history_changes_next(v->changes, &c)) > 0) {
		/* A held tree must not end up inside a gap. */
		c.must_stay |= hold_has_tree(&h->holds, c.first - 1) ||
			       hold_has_tree(&h->holds, c.last);
		rv = visit(v, &c);
		if (rv == 0) {
			rv = prune_step(v->p);
		}
	}
	history_changes_close(v->changes);
	return rv;
}

static int count_change(struct versions *v, const struct history_change *c)
{
	const bool is_large = c->contents > 0 || c->rest > LEVEL_MIN;
	struct kind *kind = find_kind(v, c->kind);

	if (kind->hash != c->kind) {
		*kind = (struct kind){.hash = c->kind,
				      .droppable_from = c->first};
		if (c->op == EVENT_DELETE) {
			/* That removal holds the original file. */
			kind->droppable_from++;
		}
		v->bytes += HISTORY_CHANGE_BYTES;
	}
	kind->count++;
	if (c->first >= kind->droppable_from && is_large) {
		kind->droppable_bytes += kind->spared_bytes;
		kind->spared = c->first;
		kind->spared_bytes = freed_by(c);
	} else if (c->first >= kind->droppable_from) {
		kind->droppable_bytes += freed_by(c);
	}
	v->bytes += freed_by(c);
	v->content_bytes += c->contents;
	v->n_contents += c->contents > 0;
	if (c->contents <= v->unnamed_bytes) {
		v->largest = MAX(v->largest, c->contents);
	}
	return 0;
}

int versions_read(struct prune *p, struct versions **out)
{
	struct versions *v = *out = check_calloc(1, sizeof(*v));
	int rv;

	v->p = p;
	v->unnamed_bytes =
		minus_or_zero(history_bytes(p->history), p->kept.named_bytes);
	rv = visit_all(v, count_change);
	p->kept.cuts.quiet_bytes = v->bytes - bytes_above(v, LEVEL_MIN);
	return rv;
}

static int drop_busy(struct versions *v, struct kind *kind,
		     const struct history_change *c)
{
	struct prune *p = v->p;
	const int marks = history_changes_mark(v->changes, c,
					       &p->history->holds, p->batch);

	kind->droppable_bytes =
		minus_or_zero(kind->droppable_bytes, freed_by(c));
	if (!c->must_stay) {
		history_changes_delete(v->changes, c, p->batch);
		v->dropped_bytes += freed_by(c);
	} else if (marks > 0) {
		v->dropped_bytes += c->contents;
	}
	return MIN(marks, 0);
}

/* A quiet change loses its contents, but stays listed. */
static int drop_quiet(struct versions *v, const struct history_change *c)
{
	struct prune *p = v->p;
	const int marks = history_changes_mark(v->changes, c,
					       &p->history->holds, p->batch);

	if (marks <= 0) {
		return marks;
	}
	v->goal.quiet_bytes = minus_or_zero(v->goal.quiet_bytes, c->contents);
	v->dropped_bytes += c->contents;
	p->kept.cuts.complete_from = MAX(p->kept.cuts.complete_from, c->last);
	return 0;
}

static int drop_change(struct versions *v, const struct history_change *c)
{
	const struct goal *goal = &v->goal;
	struct kind *kind = find_kind(v, c->kind);
	const bool is_busy =
		kind->hash == c->kind && kind->droppable_bytes > goal->level;
	const bool is_spared =
		c->first < kind->droppable_from || c->first == kind->spared;

	if (is_busy && !is_spared && v->dropped_bytes < goal->busy_bytes) {
		return drop_busy(v, kind, c);
	}
	if (goal->quiet_bytes > 0 && c->contents >= goal->quiet_size_min &&
	    c->contents <= v->unnamed_bytes) {
		return drop_quiet(v, c);
	}
	return 0;
}

/* Returns 1 if the pass has dropped more than `enough`, or 0. */
static int pursue(struct versions *v, struct goal goal, uint64_t enough)
{
	int rv;

	v->goal = goal;
	rv = visit_all(v, drop_change);
	return rv != 0 ? rv : v->dropped_bytes > enough;
}

/* Bisects for the highest level that frees `bytes`, or else the lowest. */
static uint64_t find_level(const struct versions *v, uint64_t bytes)
{
	uint64_t level = LEVEL_MIN;

	for (uint64_t step = v->bytes; step > 1;) {
		step -= step / 2;
		if (bytes_above(v, level + step) >= bytes) {
			level += step;
		}
	}
	return level;
}

/* Steps 2b and 2c in prune_i.h. */
static int drop_excess(struct versions *v, const struct budget *b)
{
	struct store_history *history = &v->p->history->store->history;
	const bool had_drained_busy = history->has_drained_busy;
	const uint64_t excess = b->bytes - b->target;
	const uint64_t enough = excess / ENOUGH_SHARE;
	const uint64_t half_room = minus_or_zero(b->target, b->named) / 2;
	const uint64_t half_average =
		v->content_bytes / (2 * v->n_contents + 1);
	struct goal goal = {.busy_bytes = excess,
			    .level = find_level(v, excess)};
	const uint64_t busy_bytes = bytes_above(v, goal.level);

	history->has_drained_busy = goal.level == LEVEL_MIN;
	/*
	 * The busy kinds may free far more than estimated, so let a scan
	 * measure that before any quiet contents go.
	 */
	if (busy_bytes > 0 && !had_drained_busy) {
		return pursue(v, goal, 0);
	}
	if (busy_bytes <= enough && !b->exempts_quiet) {
		goal.quiet_bytes =
			MIN(excess, minus_or_zero(v->content_bytes, half_room));
		goal.quiet_size_min = half_average;
	}
	return pursue(v, goal, enough);
}

int versions_drop(struct versions *v, const struct budget *b)
{
	const uint64_t room = minus_or_zero(b->most, b->named);
	const struct goal oversized = {.quiet_bytes = UINT64_MAX,
				       .quiet_size_min = room + 1};
	int rv = 0;

	if (v->largest > room) {
		rv = pursue(v, oversized, 0); /* Step 2a in prune_i.h. */
	}
	return rv != 0 ? rv : drop_excess(v, b);
}
