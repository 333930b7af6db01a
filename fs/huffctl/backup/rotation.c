/*
 * The command `snapshot rotate`: adds a backup to a directory, and only then
 * deletes older ones.
 *
 * A file counts as one of our backups only if its name matches its header, so a
 * renamed copy is never deleted. A truncated copy does not count, or it would
 * displace a complete backup. Backups are ordered by their Raft log index,
 * because a clock can jump. Backups of other clusters stay: a node that has
 * lost its data and created an empty cluster must not displace them.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/huffctl/backup/target.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"
#include "store/backup/format.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/timestamp.h"

#define LOCK_NAME    ".huffleraft-lock"
#define PARTIAL_NAME ".huffleraft-partial"

enum { KEEP_DEFAULT = 7, BACKUP_NAME_MAX = 96 };

struct rotation {
	const char *path;
	DIR *dir;
};

struct backup {
	struct backup_header header;
	char name[BACKUP_NAME_MAX];
};

/*
 * Checks that the file ends with the empty chunk, whose checksum is seeded with
 * the checksum before it.
 */
static bool is_complete(int fd)
{
	uint8_t end[2 * BACKUP_CHECKSUM_LEN + BACKUP_LENGTH_LEN];
	const off_t at = lseek(fd, -(off_t)sizeof(end), SEEK_END);
	struct bytes_reader reader = bytes_reader_init(end, sizeof(end));
	uint64_t checksum;

	if (at < 0 || file_read(fd, end, sizeof(end), (uint64_t)at) != 0) {
		return false;
	}
	checksum = bytes_get_u64(&reader);
	return backup_chunk_verify(end + BACKUP_CHECKSUM_LEN, 0, &checksum);
}

/* Reads the header of the file `name`, and derives the proper name from it. */
static int identify(const struct rotation *r, const char *name,
		    struct backup *out)
{
	const int fd = openat(dirfd(r->dir), name,
			      O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
	uint8_t buf[BACKUP_HEADER_LEN];
	char date[32] = "";
	uint64_t checksum;
	struct err err;
	time_t seconds;
	struct tm tm;
	int rv;

	if (fd < 0) {
		return -errno;
	}
	rv = is_complete(fd) ? file_read(fd, buf, sizeof(buf), 0) : -EBADMSG;
	(void)close(fd);
	if (rv == 0) {
		rv = backup_header_decode(buf, &out->header, &checksum, &err);
	}
	if (rv != 0) {
		return rv;
	}
	seconds = (time_t)(out->header.time_ns / NS_PER_S);
	if (gmtime_r(&seconds, &tm) != NULL) {
		(void)strftime(date, sizeof(date), "%Y%m%dT%H%M%SZ", &tm);
	}
	(void)snprintf(out->name, sizeof(out->name),
		       "huffleraft-%s-%016" PRIx64 "-%" PRIu64 ".snap", date,
		       out->header.cluster_id, out->header.state.index);
	return 0;
}

/*
 * Only warns if the file cannot be deleted. After an error, the caller might
 * take backup after backup, and so replace all older ones with those of one
 * hour.
 */
static void delete_file(const struct rotation *r, const char *name)
{
	if (unlinkat(dirfd(r->dir), name, 0) != 0) {
		(void)output_fail(ERR_EXIT_FAILURE,
				  "%s/%s: cannot be deleted: %s", r->path, name,
				  strerror(errno));
	}
}

/* Deletes the temporary files of snapshot_save() that a kill has left. */
static void delete_partial(const struct rotation *r)
{
	const struct dirent *entry;

	while ((entry = readdir(r->dir)) != NULL) {
		if (fnmatch(PARTIAL_NAME ".??????", entry->d_name, 0) == 0) {
			delete_file(r, entry->d_name);
		}
	}
}

static int compare_newest_first(const void *a, const void *b)
{
	const struct backup *x = a;
	const struct backup *y = b;
	const int order =
		compare_ids(&y->header.state.index, &x->header.state.index);

	return order != 0 ? order : strcmp(y->name, x->name);
}

static void delete_old(const struct rotation *r, const struct backup *added,
		       uint64_t keep)
{
	struct backup *others = NULL;
	const struct dirent *entry;
	struct backup found = {0};
	size_t size = 0;
	size_t n = 0;

	rewinddir(r->dir);
	while ((entry = readdir(r->dir)) != NULL) {
		if (fnmatch("huffleraft-*.snap", entry->d_name, 0) == 0 &&
		    identify(r, entry->d_name, &found) == 0 &&
		    strcmp(found.name, entry->d_name) == 0 &&
		    strcmp(found.name, added->name) != 0 &&
		    found.header.cluster_id == added->header.cluster_id) {
			check_grow((void **)&others, n, &size, sizeof(found));
			others[n++] = found;
		}
	}
	if (n > 0) {
		qsort(others, n, sizeof(*others), compare_newest_first);
	}
	for (uint64_t i = keep - 1; i < n; i++) {
		delete_file(r, others[i].name);
	}
	free(others);
}

[[noreturn]] static void fail(const struct rotation *r, int rv)
{
	struct err err;

	(void)file_error(&err, r->path, rv);
	output_die(err.exit_status, "%s", err.text);
}

static void rotate(const struct rotation *r, const struct arguments *args)
{
	char partial[PATH_MAX + sizeof(PARTIAL_NAME)];
	const struct arguments save = {.mount = args->mount,
				       .operand = partial};
	const int fd = dirfd(r->dir);
	struct backup added = {0};
	int rv;

	delete_partial(r);
	(void)snprintf(partial, sizeof(partial), "%s/" PARTIAL_NAME, r->path);
	snapshot_save_at(&save, fd); /* It exits on failure. */
	rv = identify(r, PARTIAL_NAME, &added);
	if (rv != 0) {
		fail(r, rv);
	}
	if (renameat(fd, PARTIAL_NAME, fd, added.name) != 0 || fsync(fd) != 0) {
		fail(r, -errno);
	}
	(void)printf("Saved as %s/%s\n", r->path, added.name);
	delete_old(r, &added,
		   args->keep > 0 ? (uint64_t)args->keep : KEEP_DEFAULT);
}

int snapshot_rotate(const struct arguments *args)
{
	struct rotation r = {.path = args->operand};
	int lock;

	backup_target_refuse_mount(args->mount, r.path);
	if ((mkdir(r.path, 0700) != 0 && errno != EEXIST) ||
	    (r.dir = opendir(r.path)) == NULL) {
		fail(&r, -errno);
	}
	/* Lock a file, because NFS shares no lock on a directory. */
	lock = openat(dirfd(r.dir), LOCK_NAME,
		      O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) != 0) {
		if (errno == EWOULDBLOCK) {
			output_die(ERR_EXIT_UNAVAILABLE,
				   "%s: another backup is in progress", r.path);
		}
		fail(&r, -errno);
	}
	rotate(&r, args);
	(void)closedir(r.dir);
	return 0;
}
