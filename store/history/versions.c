/*
 * Chooses what a full history gives up, short of its oldest revisions.
 *
 * The kinds of change (store/state/changes.h) share the room evenly: those that
 * exceed a common level lose their oldest changes. A kind keeps its last large
 * change, and its first if that is a removal. Only if that keeps failing do
 * other contents go, oldest first, except small ones and while they fill half
 * of the room. Contents that cannot fit alone go before all that.
 *
 * This file only writes marks and gaps. The next scan deletes the rest.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "store/history/prune_i.h"
#include "store/state/changes.h"

enum {
	/* A new kind displaces the rarest of PROBES others. */
	KINDS_MAX = 128 * 1024,
	PROBES = 8,
	LEVEL_MIN = 16 * 1024,
	ENOUGH_SHARE = 8, /* Of the excess; a scan then tells what is left. */
};

struct kind {
	uint64_t hash;
	uint64_t count;  /* 0: the slot is unused. */
	uint64_t from;   /* Earlier changes stay. */
	uint64_t old;    /* The size of the others, without the spared one. */
	uint64_t spared; /* A revision. */
	uint64_t spared_bytes;
};

struct versions {
	struct prune *p;
	struct history_changes *changes;
	uint64_t bytes;
	uint64_t contents;
	uint64_t n_contents;
	uint64_t largest; /* Of the contents that no named point can have. */
	uint64_t unnamed; /* What named points leave of the history. */
	/* For dropping. */
	uint64_t level;
	uint64_t excess;
	uint64_t to_drop; /* Of other contents, which have at least `least`. */
	uint64_t least;
	uint64_t dropped;
	struct kind kinds[KINDS_MAX];
};

/* Returns the kind's slot, or else the one that it would take. */
static struct kind *find(struct versions *v, uint64_t hash)
{
	struct kind *rarest = &v->kinds[hash % KINDS_MAX];

	for (unsigned i = 0; i < PROBES; i++) {
		struct kind *kind = &v->kinds[(hash + i) % KINDS_MAX];

		if (kind->hash == hash) {
			return kind;
		}
		rarest = kind->count < rarest->count ? kind : rarest;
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
		bytes += less(v->kinds[i].old, level);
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

static int add(struct versions *v, const struct history_change *c)
{
	struct kind *kind = find(v, c->kind);

	if (kind->hash != c->kind) {
		*kind = (struct kind){.hash = c->kind,
				      .from = c->first +
					      (c->op == EVENT_DELETE)};
		v->bytes += HISTORY_CHANGE_BYTES;
	}
	kind->count++;
	if (c->first >= kind->from &&
	    (c->contents > 0 || c->rest > LEVEL_MIN)) {
		kind->old += kind->spared_bytes;
		kind->spared = c->first;
		kind->spared_bytes = freed_by(c);
	} else if (c->first >= kind->from) {
		kind->old += freed_by(c);
	}
	v->bytes += freed_by(c);
	v->contents += c->contents;
	v->n_contents += c->contents > 0;
	v->largest =
		MAX(v->largest, c->contents <= v->unnamed ? c->contents : 0);
	return 0;
}

int versions_read(struct prune *p, struct versions **out)
{
	struct versions *v = *out = check_calloc(1, sizeof(*v));
	int rv;

	v->p = p;
	v->unnamed = less(history_bytes(p->history), p->kept.named_bytes);
	rv = visit_all(v, add);
	p->kept.more.last_bytes = v->bytes - bytes_above(v, LEVEL_MIN);
	return rv;
}

static int drop(struct versions *v, const struct history_change *c)
{
	struct prune *p = v->p;
	struct kind *kind = find(v, c->kind);
	const bool is_old = kind->hash == c->kind && c->first >= kind->from &&
			    c->first != kind->spared && kind->old > v->level &&
			    v->dropped < v->excess;
	int marked = 0;

	if (c->contents > 0 &&
	    (is_old || (v->to_drop > 0 && c->contents >= v->least &&
			c->contents <= v->unnamed))) {
		marked = history_changes_mark(v->changes, c, &p->history->holds,
					      p->batch);
	}
	if (is_old) {
		kind->old = less(kind->old, freed_by(c));
	} else if (marked > 0) {
		v->to_drop = less(v->to_drop, c->contents);
		p->kept.more.whole = MAX(p->kept.more.whole, c->last);
	}
	if (is_old && !c->must_stay) {
		history_changes_delete(v->changes, c, p->batch);
		v->dropped += freed_by(c);
	} else if (marked > 0) {
		v->dropped += c->contents;
	}
	return MIN(marked, 0);
}

/* Returns the highest level that frees `bytes`, or else the lowest. */
static uint64_t find_level(const struct versions *v, uint64_t bytes)
{
	uint64_t level = LEVEL_MIN;

	for (uint64_t step = v->bytes; step > 1;) {
		step -= step / 2;
		level += bytes_above(v, level + step) >= bytes ? step : 0;
	}
	return level;
}

int versions_drop(struct versions *v, const struct budget *b)
{
	const uint64_t excess = b->bytes - b->target;
	const uint64_t enough = excess / ENOUGH_SHARE;
	bool *is_lowest = &v->p->history->store->history.is_level_lowest;
	bool may_suffice;
	uint64_t busy;
	int rv;

	v->to_drop = UINT64_MAX;
	v->least = less(b->most, b->named) + 1;
	if (v->largest >= v->least &&
	    ((rv = visit_all(v, drop)) != 0 || v->dropped > 0)) {
		return rv != 0 ? rv : 1;
	}
	v->excess = excess;
	v->level = find_level(v, excess);
	busy = bytes_above(v, v->level);
	/* They may free far more than that, which only a scan can tell. */
	may_suffice = busy > 0 && !*is_lowest;
	*is_lowest = v->level == LEVEL_MIN;
	v->to_drop = b->exempts_last || may_suffice || busy > enough
			     ? 0
			     : MIN(excess, less(v->contents,
						less(b->target, b->named) / 2));
	v->least = v->contents / (2 * v->n_contents + 1);
	rv = visit_all(v, drop);
	return rv != 0 ? rv : v->dropped > (may_suffice ? 0 : enough);
}
