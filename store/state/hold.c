/* Stores the holds, and answers the questions of pruning; see hold.h. */
#include "store/state/hold.h"

#include <errno.h>
#include <string.h>

#include "store/state/store_i.h"

#define HOLD_NS (INT64_C(600) * 1000000000)

int hold_list(struct store *store, const struct store_view *view,
	      int64_t now_ns, struct history_holds *out)
{
	struct history_holds all = {0};
	struct load l;
	int rv;

	key_history(&l.key, HISTORY_HOLDS);
	out->n = 0;
	if (!load_begin(&l, store, view, FAMILY_HISTORY)) {
		return l.fault;
	}
	rv = load_end(&l, history_holds_decode(&all, l.bytes, l.len));
	for (uint32_t i = 0; rv == 0 && i < all.n; i++) {
		/*
		 * Also skip a hold from the far future, or a clock that is set
		 * back would prolong it.
		 */
		if (all.at[i].time_ns > now_ns - HOLD_NS &&
		    all.at[i].time_ns < now_ns + HOLD_NS) {
			out->at[out->n++] = all.at[i];
		}
	}
	return rv;
}

static void release(struct history_holds *holds, uint64_t owner)
{
	for (uint32_t i = holds->n; i-- > 0;) {
		if (holds->at[i].owner == owner) {
			holds->at[i] = holds->at[--holds->n];
		}
	}
}

/* If no slot is free, `hold` replaces another owner's hold of its tree. */
static int add_or_renew(struct history_holds *holds, struct history_hold hold)
{
	const bool is_full = holds->n == HISTORY_HOLDS_MAX;

	for (uint32_t i = holds->n; i-- > 0;) {
		if (holds->at[i].revision == hold.revision &&
		    (holds->at[i].owner == hold.owner || is_full)) {
			holds->at[i] = hold;
			return 0;
		}
	}
	if (is_full) {
		return -EBUSY;
	}
	holds->at[holds->n++] = hold;
	return 0;
}

int hold_set(struct store *store, uint64_t revision, uint64_t owner,
	     int64_t now_ns)
{
	uint8_t record[sizeof(struct history_holds)];
	struct db_batch *batch = db_batch_new();
	struct history_holds holds;
	struct store_view view;
	struct key key;
	int rv;

	mutex_lock(&store->hold_lock);
	view_newest(store, &view);
	rv = hold_list(store, &view, now_ns, &holds);
	if (rv == 0 && revision == 0) {
		release(&holds, owner);
	} else if (rv == 0) {
		rv = add_or_renew(
			&holds, (struct history_hold){revision, owner, now_ns});
	}
	if (rv == 0) {
		key_history(&key, HISTORY_HOLDS);
		batch_put_record(batch, FAMILY_HISTORY, &key, record,
				 history_holds_encode(&holds, record));
		rv = database_write(store, view.database, batch);
		/* Makes store_flush() flush even without a new entry. */
		(void)atomic_fetch_add(&store->sweeps, 1);
	}
	view_newest_close(store, &view);
	mutex_unlock(&store->hold_lock);
	db_batch_free(batch);
	return rv;
}

bool hold_has_tree(const struct history_holds *holds, uint64_t revision)
{
	bool found = false;

	for (uint32_t i = 0; !found && i < holds->n; i++) {
		found = holds->at[i].revision == revision;
	}
	return found;
}

bool hold_has_inode(const struct history_holds *holds, struct store *store,
		    struct store_view view, uint64_t ino, uint64_t end)
{
	struct inode inode;
	bool found = false;

	for (uint32_t i = 0; !found && i < holds->n; i++) {
		view.revision = holds->at[i].revision;
		found = view.revision < end &&
			store_getattr(store, &view, ino, &inode) != -ENOENT;
	}
	return found;
}

void hold_keep(const struct history_holds *holds, struct history_kept *kept)
{
	const size_t size = sizeof(kept->hours[0]);

	kept->hours = check_realloc(kept->hours,
				    (kept->n_hours + holds->n + 1) * size);
	for (uint32_t i = 0; i < holds->n; i++) {
		const uint64_t revision = holds->at[i].revision;
		uint32_t at = kept->n_hours;

		while (at > 0 && kept->hours[at - 1].revision > revision) {
			at--;
		}
		if (revision < kept->horizon &&
		    (at == 0 || kept->hours[at - 1].revision != revision)) {
			memmove(kept->hours + at + 1, kept->hours + at,
				(kept->n_hours++ - at) * size);
			kept->hours[at] = (struct history_hour){revision, 0, 0};
		}
	}
}
