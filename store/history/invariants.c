/*
 * Checks the invariants that pruning relies on; see prune_i.h. The decoders
 * check each record alone, and this file checks that the records agree.
 */
#include <errno.h>
#include <stdlib.h>

#include "store/history/prune_i.h"
#include "store/state/gap.h"

/* Like CHECK(), but stops only the pruning. The operator sees `violation`. */
static void require(const struct history *h, bool holds, const char *violation)
{
	if (!holds && h->store->history.violation == NULL) {
		h->store->history.violation = violation;
	}
}

static void check_hours(const struct history *h,
			const struct history_kept *kept, uint64_t newest)
{
	for (uint32_t i = kept->n_hours; i-- > 0;) {
		require(h, kept->hours[i].revision <= newest,
			"the hourly points are out of order");
		newest = kept->hours[i].revision;
	}
}

static void check_named_points(const struct history *h)
{
	uint64_t newest = h->revision;

	for (uint32_t i = h->points.n; i-- > 0;) {
		require(h, h->points.at[i].revision <= newest,
			"the named points are out of order");
		newest = h->points.at[i].revision;
	}
	require(h, h->points_from <= h->revision,
		"future named points are recorded as lost");
}

/*
 * No gap may contain an event, or readers could open a tree whose undo records
 * are gone.
 */
static int check_gaps(const struct history *h)
{
	struct gaps gaps = {0};
	struct walk events;
	struct key key;
	int rv = gaps_read(h->store, h->view, &gaps);

	key_history(&key, HISTORY_EVENT);
	walk_begin(&events, h->store, h->view, FAMILY_HISTORY, &key);
	for (size_t i = 0; rv >= 0 && i < gaps.n; i++) {
		const struct history_gap gap = gaps.at[i];

		if (gap.last < h->kept.horizon) {
			continue; /* No reader gets there. */
		}
		key_history_of(&key, HISTORY_EVENT, gap.first);
		walk_seek(&events, &key);
		rv = walk_next(&events);
		require(h,
			rv <= 0 ||
				key_history_number(&events.key, 0) > gap.last,
			"a kept change is recorded as dropped");
	}
	walk_end(&events);
	free(gaps.at);
	return rv < 0 ? rv : 0;
}

/*
 * No file in the tree may be recorded as removed, or the scan would delete its
 * blocks.
 */
static int check_removed_files(const struct history *h)
{
	struct inode inode;
	struct walk walk;
	struct key prefix;
	int rv;

	key_history(&prefix, HISTORY_REMOVED);
	walk_begin(&walk, h->store, h->view, FAMILY_HISTORY, &prefix);
	while ((rv = walk_next(&walk)) > 0) {
		rv = store_getattr(h->store, h->view,
				   key_history_number(&walk.key, 0), &inode);
		if (rv != 0 && rv != -ENOENT) {
			break;
		}
		require(h, rv == -ENOENT || inode.nlink == 0,
			"an existing file is recorded as removed");
	}
	walk_end(&walk);
	return rv;
}

int invariants_check_stored(const struct history *h)
{
	int rv = check_gaps(h);

	if (rv == 0) {
		rv = check_removed_files(h);
	}
	if (rv != 0) {
		return rv;
	}
	require(h, h->horizon <= h->revision,
		"the history begins after the current revision");
	check_hours(h, &h->kept, h->horizon);
	check_named_points(h);
	return h->store->history.violation != NULL ? -EUCLEAN : 0;
}

int invariants_check_choice(const struct prune *p)
{
	const struct history *h = p->history;

	require(h, p->kept.horizon >= h->horizon,
		"deleted revisions would be listed again");
	require(h, p->kept.horizon <= h->revision,
		"the current revision would be dropped");
	check_hours(h, &p->kept, h->revision);
	return h->store->history.violation != NULL ? -EUCLEAN : 0;
}
