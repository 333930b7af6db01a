/*
 * Derives how large the history may be.
 *
 * Without a configured size, the limit is a share of the disk. The named points
 * and the changes of quiet paths, such as the removal of a large tree, then
 * come on top of it, as far as a quarter of the disk stays free.
 */
#include <sys/param.h>

#include "store/base/disk.h"
#include "store/history/prune_i.h"
#include "store/state/undo.h"

enum {
	DISK_SHARE = 20,
	FREE_SHARE = 4,
	LIMIT_BYTES_MIN = 256 * 1024 * 1024,
	/* Beside named points, the rest may always be this large. */
	REST_BYTES_MIN = 32 * 1024,
	REST_SHARE = 8,
	/* Giving up the last of it would not help a full disk. */
	SHORT_BYTES_MIN = 8 * 1024 * 1024,
	SHORT_SHARE = 16, /* Of free_bytes_min, if that is less. */
	/* Each cut needs a scan, so it frees this much more than it must. */
	SLACK_SHARE = 4,
	SHORT_SLACK_SHARE = 16,
};

bool budget_is_on(const struct history *history)
{
	const struct store *store = history->store;

	return history->horizon != 0 && history->limits.retention_ms != 0 &&
	       (has_new_formats(history) ||
		!atomic_load(&store->history.lacks_space));
}

/* Returns the size that leaves free_bytes_min, and room for a compaction. */
static uint64_t disk_allows(const struct store *store, uint64_t room,
			    uint64_t named)
{
	const uint64_t bytes = less(room, undo_free_bytes_min(store));

	return MAX(
		bytes - MIN(bytes / 2, UNDO_COMPACTION_BYTES),
		named + MIN(store->config.history.free_bytes_min / SHORT_SHARE,
			    SHORT_BYTES_MIN));
}

/*
 * A change that fills the history pushes out older ones. versions_drop() then
 * leaves half of the target to contents, which is at least 3/8 of the room.
 * Reporting 5/16 keeps a margin for the small contents that it spares.
 */
static uint64_t undo_bytes(const struct budget *b, uint64_t ceiling)
{
	const uint64_t room = less(ceiling, b->named);
	const uint64_t slack = MIN(room, b->limit_bytes) / SLACK_SHARE;

	return MAX(room / 16 * 5, less(ceiling - slack, b->bytes));
}

struct budget budget_measure(const struct history *history)
{
	struct store *store = history->store;
	const struct database *database = history->view->database;
	const struct history_limits *limits = &history->limits;
	const struct history_kept *kept = &history->kept;
	const uint64_t free_bytes = undo_check_space(store, database);
	const uint64_t disk = limits->bytes == 0 && has_new_formats(history)
				      ? disk_size_bytes(database->dir)
				      : 0;
	struct budget b = {.bytes = history_bytes(history)};
	/* What the history could fill. */
	const uint64_t room = b.bytes + MIN(free_bytes, STORE_BYTES_LIMIT) +
			      atomic_load(&database->released_bytes);
	const uint64_t snapshot =
		atomic_load(&store->history.wanted_free_bytes);
	uint64_t wanted;
	uint64_t ceiling;
	uint64_t allowed;

	b.named = MIN(kept->named_bytes, b.bytes);
	b.limit_bytes = limits->bytes != 0
				? limits->bytes
				: MAX(disk / DISK_SHARE, LIMIT_BYTES_MIN);
	allowed = disk_allows(store, room, b.named);
	wanted = budget_is_on(history) ? b.limit_bytes : 0;
	ceiling = wanted;
	if (wanted != 0 && disk != 0) {
		wanted += b.named + kept->more.last_bytes +
			  kept->more.removed_bytes;
		ceiling =
			MAX(ceiling,
			    less(room + atomic_load(&store->history.lent_bytes),
				 disk / FREE_SHARE));
	}
	b.spare_bytes = ceiling > b.limit_bytes ? 0 : less(allowed, ceiling);
	ceiling = MIN(ceiling, allowed);
	b.points_block = snapshot <= room && snapshot > room - b.named;
	b.undo_bytes = undo_bytes(&b, ceiling);
	b.is_short = ceiling < wanted && ceiling != b.limit_bytes;
	b.exempts_last = disk != 0 && ceiling >= wanted;
	b.most = MIN(wanted, ceiling);
	if (history->points.n + history->holds.n > 0) {
		b.most = MAX(b.most, b.named + REST_BYTES_MIN +
					     MIN(b.named / REST_SHARE,
						 allowed - b.named));
	}
	b.target =
		b.most - MIN(less(b.most, b.named), b.limit_bytes) /
				 (b.is_short ? SHORT_SLACK_SHARE : SLACK_SHARE);
	return b;
}
