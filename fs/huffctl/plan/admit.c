/* Compares sizes with the limits and the free space; see admit.h. */
#include "fs/huffctl/plan/admit.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/statvfs.h>

enum {
	SMALL_IMPORT_BYTES = 4 << 20,
	OTHER_WRITES_BYTES = 16 << 20, /* For the node's writes meanwhile. */
	/* Room for the Raft log, a flush and a compaction during the import. */
	TRANSIT_BYTES_MAX = 256 << 20,
	/* What the history keeps free beside the disk reserve. */
	MARGIN_BYTES_MAX = 64 << 20,      /* As in history_limits_of(). */
	COMPACTION_BYTES_MAX = 128 << 20, /* As UNDO_COMPACTION_BYTES. */
	FREE_SHARE = 4,                   /* As in store/history/budget.c. */
};

uint64_t admit_free_bytes_min(const struct report *report, int spool)
{
	const struct report_history *h = &report->history;
	const int64_t reserve = MAX(report->reserve_bytes, 0);
	int64_t bytes = reserve;
	struct statvfs disk;
	struct stat st;
	int64_t share;

	if (fstat(spool, &st) != 0 ||
	    (int64_t)st.st_dev != report->disk_device ||
	    fstatvfs(spool, &disk) != 0 || disk.f_blocks == 0) {
		return 0;
	}
	if (!h->is_off) {
		bytes += MIN(reserve, MARGIN_BYTES_MAX) +
			 MIN(MAX(h->bytes, 0), COMPACTION_BYTES_MAX);
	}
	share = (int64_t)(disk.f_blocks * disk.f_frsize / FREE_SHARE);
	if (h->is_automatic && h->bytes > h->max_bytes) {
		bytes = MAX(bytes, share);
	}
	return (uint64_t)bytes + OTHER_WRITES_BYTES;
}

int admit_refuse_file(struct source *source, const char *path)
{
	return source_fail(source, path,
			   "the file is larger than --max-value-bytes; "
			   "raise it with huffctl config set");
}

int admit_file(struct source *source, const char *path, uint64_t size)
{
	if (size > source->file_bytes_max) {
		return admit_refuse_file(source, path);
	}
	if (size > source->bytes_max - source->bytes) {
		return FAIL_WITH(-ENOSPC, source->err, ERR_EXIT_FAILURE,
				 "the source has more than %" PRIu64
				 " bytes, which exceeds --quota-bytes; "
				 "raise it with huffctl config set",
				 source->bytes_max);
	}
	source->bytes += size;
	return 0;
}

/*
 * Checks that the spool can grow by `len`, and the node by `node_bytes`. Until
 * the spool is complete, the error can only say how much is missing at least.
 */
static int check_space(struct source *source, uint64_t len, uint64_t node_bytes,
		       bool is_complete)
{
	const uint64_t needed = source->free_bytes_min + node_bytes + len;
	uint64_t free_bytes;
	struct statvfs disk;
	struct stat st;

	if (source->free_bytes_min == 0) {
		return 0;
	}
	if (fstatvfs(source->spool.fd, &disk) != 0 ||
	    fstat(source->spool.fd, &st) != 0) {
		return spool_explain(-errno, source->err);
	}
	free_bytes = disk.f_bavail * disk.f_frsize;
	if (free_bytes >= needed ||
	    (uint64_t)st.st_blocks * DEV_BSIZE + len <= SMALL_IMPORT_BYTES) {
		return 0;
	}
	return FAIL_WITH(
		-ENOSPC, source->err, ERR_EXIT_FAILURE,
		"not applied: a temporary copy of the source would take space that the node needs; free %s%" PRIu64
		" MiB on its disk, set TMPDIR to another file system, or use cp, which makes no such copy",
		is_complete ? "" : "at least ",
		howmany(needed - free_bytes, 1 << 20));
}

int admit_write(struct source *source, uint64_t len)
{
	return check_space(source, len, 0, false);
}

int admit_new_contents(struct source *source, const struct report *report,
		       uint64_t bytes)
{
	const uint64_t growth = bytes + MIN(2 * bytes, TRANSIT_BYTES_MAX);
	const uint64_t needed = growth + OTHER_WRITES_BYTES +
				(uint64_t)MAX(report->reserve_bytes, 0);

	if (source->free_bytes_min > 0) { /* The spool shares the disk. */
		return check_space(source, 0, growth, true);
	}
	if (bytes <= SMALL_IMPORT_BYTES || report->free_bytes <= 0 ||
	    (uint64_t)report->free_bytes >= needed) {
		return 0;
	}
	return FAIL_WITH(
		-ENOSPC, source->err, ERR_EXIT_FAILURE,
		"not applied: to store the new contents, this node needs %" PRIu64
		" MiB with its reserve and working space, but has %" PRId64
		" MiB; free %" PRIu64
		" MiB on its disk, or use cp if the contents compress well",
		howmany(needed, 1 << 20), report->free_bytes >> 20,
		howmany(needed - (uint64_t)report->free_bytes, 1 << 20));
}
