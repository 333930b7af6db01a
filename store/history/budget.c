/*
 * Derives how large the history may be.
 *
 * Without a configured size, the limit is a share of the disk. The named points
 * and the changes of quiet paths, such as the removal of a large tree, then do
 * not count against the limit, as long as a quarter of the disk stays free.
 */
#include <sys/param.h>

#include "store/base/disk.h"
#include "store/history/prune_i.h"
#include "store/state/undo.h"

enum {
	DISK_SHARE = 20,
	FREE_SHARE = 4,
	LIMIT_BYTES_MIN = 256 * 1024 * 1024,
	/* However large the named points are, the rest gets this much room. */
	REST_BYTES_MIN = 32 * 1024,
	REST_SHARE = 8,
	/*
	 * The history keeps this much on a full disk: deleting it would not
	 * help.
	 */
	SHORT_BYTES_MIN = 8 * 1024 * 1024,
	SHORT_SHARE = 16, /* Of free_bytes_min, if that is less. */
	/* A cut needs a scan, so each frees this share more than it must. */
	SLACK_SHARE = 4,
	SHORT_SLACK_SHARE = 16,
};

/* The sizes from which a budget follows. */
struct sizes {
	uint64_t disk;    /* 0 unless the limit is a share of the disk. */
	uint64_t space;   /* The history, and all space that is or gets free. */
	uint64_t allowed; /* The part of `space` that the history may fill. */
	uint64_t wanted;  /* The limit, and what comes on top of it now. */
	uint64_t ceiling; /* How far `wanted` may grow. */
};

bool budget_is_on(const struct history *history)
{
	const struct store *store = history->store;

	return history->horizon != 0 && history->limits.retention_ms != 0 &&
	       (keeps_removed_files(history) ||
		!atomic_load(&store->history.lacks_space));
}

/*
 * Returns the size that leaves undo_free_bytes_min(), and room for a
 * compaction. Even on a full disk, it allows the named points and a little
 * more.
 */
static uint64_t disk_allows(const struct store *store, uint64_t space,
			    uint64_t named)
{
	const uint64_t bytes = minus_or_zero(space, undo_free_bytes_min(store));
	const uint64_t compaction = MIN(bytes / 2, UNDO_COMPACTION_BYTES);
	const uint64_t least =
		MIN(store->config.history.free_bytes_min / SHORT_SHARE,
		    SHORT_BYTES_MIN);

	return MAX(bytes - compaction, named + least);
}

/*
 * Computes history_status.undo_bytes. A change that fills the history pushes
 * out older ones. versions_drop() then leaves half of the target to contents,
 * which is at least 3/8 of the room. Reporting 5/16 keeps a margin for the
 * small contents that it spares.
 */
static uint64_t undo_bytes(const struct budget *b, uint64_t ceiling)
{
	const uint64_t room = minus_or_zero(ceiling, b->named);
	const uint64_t slack = MIN(room, b->limit_bytes) / SLACK_SHARE;

	return MAX(room / 16 * 5, minus_or_zero(ceiling - slack, b->bytes));
}

static struct sizes measure_disk(const struct history *h,
				 const struct budget *b)
{
	const struct database *database = h->view->database;
	const uint64_t free_bytes = undo_check_space(h->store, database);
	struct sizes s = {0};

	if (h->limits.bytes == 0 && keeps_removed_files(h)) {
		s.disk = disk_size_bytes(database->dir);
	}
	s.space = b->bytes + MIN(free_bytes, STORE_BYTES_LIMIT) +
		  atomic_load(&database->released_bytes);
	s.allowed = disk_allows(h->store, s.space, b->named);
	return s;
}

/* Sets s->wanted and s->ceiling, so far without regard to s->allowed. */
static void apply_limit(const struct history *h, const struct budget *b,
			struct sizes *s)
{
	const struct history_cuts *cuts = &h->kept.cuts;
	/*
	 * The checkpoint that fit.c shrinks soon returns its space, so count
	 * that space as free.
	 */
	const uint64_t lent = atomic_load(&h->store->history.lent_bytes);
	const uint64_t above_free_share =
		minus_or_zero(s->space + lent, s->disk / FREE_SHARE);

	s->wanted = b->limit_bytes;
	s->ceiling = b->limit_bytes;
	if (s->disk != 0) {
		s->wanted += b->named + cuts->quiet_bytes + cuts->removed_bytes;
		s->ceiling = MAX(s->ceiling, above_free_share);
	}
}

/* Sets the size at which a cut begins, and the size that it aims at. */
static void set_thresholds(const struct history *h, const struct sizes *s,
			   struct budget *b)
{
	const uint64_t share =
		b->is_disk_short ? SHORT_SLACK_SHARE : SLACK_SHARE;
	const uint64_t rest = MIN(b->named / REST_SHARE, s->allowed - b->named);
	uint64_t cuttable;

	b->most = MIN(s->wanted, s->ceiling);
	if (h->points.n + h->holds.n > 0) {
		b->most = MAX(b->most, b->named + REST_BYTES_MIN + rest);
	}
	cuttable = minus_or_zero(b->most, b->named);
	b->target = b->most - MIN(cuttable, b->limit_bytes) / share;
}

struct budget budget_measure(const struct history *history)
{
	const uint64_t snapshot =
		atomic_load(&history->store->history.wanted_free_bytes);
	struct budget b = {.bytes = history_bytes(history),
			   .limit_bytes = history->limits.bytes};
	struct sizes s;

	b.named = MIN(history->kept.named_bytes, b.bytes);
	s = measure_disk(history, &b);
	if (b.limit_bytes == 0) {
		b.limit_bytes = MAX(s.disk / DISK_SHARE, LIMIT_BYTES_MIN);
	}
	if (budget_is_on(history)) {
		apply_limit(history, &b, &s);
	}
	/*
	 * A ceiling above the limit falls with each byte that the files gain,
	 * so it leaves no spare bytes.
	 */
	if (s.ceiling <= b.limit_bytes) {
		b.spare_bytes = minus_or_zero(s.allowed, s.ceiling);
	}
	s.ceiling = MIN(s.ceiling, s.allowed);
	b.undo_bytes = undo_bytes(&b, s.ceiling);
	/* A ceiling that equals the limit is not caused by the disk. */
	b.is_disk_short = s.ceiling < s.wanted && s.ceiling != b.limit_bytes;
	b.exempts_quiet = s.disk != 0 && s.ceiling >= s.wanted;
	b.points_block_snapshot =
		snapshot <= s.space && snapshot > s.space - b.named;
	set_thresholds(history, &s, &b);
	return b;
}
