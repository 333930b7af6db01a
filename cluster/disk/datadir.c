/*
 * The data directory.
 *
 *   make the directory, and what is missing above it
 *   refuse one that somebody else uses for something else
 *   LOCK       nobody else from here on
 *   identity   read, or made with a random id in a directory that is empty
 *   leftovers  of work that a crash interrupted: removed
 *   current    read, or made
 *   address    read, if it is there
 *   vote       must exist if the log does, which is created after it
 *
 * The lock is an "open file description" lock (fcntl(2), F_OFD_SETLK): it also
 * holds between two nodes of one process, and does not vanish when the process
 * closes another descriptor of the file. The pid in the file is for people.
 *
 * Thread: any but the loop.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/checksum.h"
#include "cluster/disk/datadir.h"
#include "cluster/disk/file.h"
#include "store/base/check.h"
#include "store/base/random.h"

enum {
	TEXT_MAX = 512,
	NAME_ROOM = 64, /* For the names of ours behind the path. */
	REMOVE_FDS = 16,
	/* A holder that is stopping unlocks this byte and keeps the others. */
	LOCK_RUNNING_BYTE = 0,
	LOCK_POLL_MS = 10,
	/* Time for the holder to notice an unmount, or to die of a signal. */
	LOCK_GRACE_MS = 1000,
	/* Longer than the 20 s after which a daemon abandons its stop. */
	LOCK_STOPPING_MS = 25 * 1000,
};

#define IDENTITY "identity"
#define CURRENT  "current"
#define ADDRESS  "address"
#define LOCK     "LOCK"
#define SYNCED   "synced"
#define FIRST_DB "db-1"

/* The last line of `current`. */
#define LOG_FITS "fitted\n"

static int explain(struct err *err, const char *path, int rv)
{
	if (rv == -EBADMSG) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: damaged", path);
	} else {
		err_set(err, ERR_EXIT_FAILURE, "%s: %s", path, strerror(-rv));
	}
	return rv;
}

static void join(char out[DATADIR_PATH_MAX], const struct datadir *d,
		 const char *name)
{
	/* NAME_ROOM was left for it. */
	CHECK(snprintf(out, DATADIR_PATH_MAX, "%s/%s", d->path, name) <
	      DATADIR_PATH_MAX);
}

/* ---- The directory and its lock --------------------------------------- */

/* Gives a new directory mode 0755, whatever the umask, and makes it durable. */
static int open_to_all(const char *dir)
{
	struct stat st;

	if (stat(dir, &st) != 0) {
		return -errno;
	}
	/* It may fail on a file system without modes. Keep set-group-ID. */
	(void)chmod(dir, (st.st_mode & S_ISGID) | 0755);
	return file_sync_parent(dir);
}

/* mkdir -p; what is made above is for everybody to pass through. */
static int make_path(const char *path, struct err *err)
{
	char part[DATADIR_PATH_MAX];
	char *slash = part;
	int rv;

	(void)snprintf(part, sizeof(part), "%s", path);
	while ((slash = strchr(slash + 1, '/')) != NULL) {
		*slash = '\0';
		if (mkdir(part, 0755) == 0) {
			rv = open_to_all(part);
			if (rv != 0) {
				return explain(err, part, rv);
			}
		} else if (errno != EEXIST) {
			return explain(err, part, -errno);
		}
		*slash = '/';
	}
	if (mkdir(path, 0700) == 0) {
		rv = file_sync_parent(path);
		return rv == 0 ? 0 : explain(err, path, rv);
	}
	return errno == EEXIST ? 0 : explain(err, path, -errno);
}

/* The resolved path goes into the messages and survives chdir(2). */
static int resolve(struct datadir *d, const char *path, struct err *err)
{
	char real[PATH_MAX];
	struct stat st;

	if (realpath(path, real) == NULL || stat(real, &st) != 0) {
		return explain(err, path, -errno);
	}
	if (!S_ISDIR(st.st_mode)) {
		err_set(err, ERR_EXIT_USAGE, "%s: not a directory", path);
		return -ENOTDIR;
	}
	if (strlen(real) + NAME_ROOM >= DATADIR_PATH_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%.200s...: path too long", path);
		return -ENAMETOOLONG;
	}
	(void)snprintf(d->path, sizeof(d->path), "%s", real);
	return 0;
}

static int lock_held(int fd, const char *path, struct err *err)
{
	char pid[32] = "";
	ssize_t n = pread(fd, pid, sizeof(pid) - 1, 0);

	pid[n > 0 ? n : 0] = '\0';
	pid[strspn(pid, "0123456789")] = '\0';
	err_set(err, ERR_EXIT_IN_USE, "%s: in use by process %s", path,
		pid[0] == '\0' ? "(unknown)" : pid);
	return -EBUSY;
}

static int not_one(const struct datadir *d, struct err *err)
{
	err_set(err, ERR_EXIT_USAGE, "%s: not a data directory", d->path);
	return -ENOENT;
}

static bool holder_is_stopping(int fd)
{
	struct flock lock = {.l_type = F_WRLCK,
			     .l_whence = SEEK_SET,
			     .l_start = LOCK_RUNNING_BYTE,
			     .l_len = 1};

	return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
}

/*
 * umount(2) and kill(2) return before the daemon has closed its files, so the
 * next start must wait for it. On success d->lock_fd is fd; else fd is closed.
 */
static int lock_file(struct datadir *d, int fd, short type, struct err *err)
{
	struct flock lock = {.l_type = type, .l_whence = SEEK_SET};
	unsigned limit_ms = LOCK_GRACE_MS;
	char path[DATADIR_PATH_MAX];
	int rv;

	for (unsigned ms = 0;; ms += LOCK_POLL_MS) {
		if (fcntl(fd, F_OFD_SETLK, &lock) == 0) {
			d->lock_fd = fd;
			return 0;
		}
		if (errno != EAGAIN && errno != EACCES) {
			rv = -errno;
			join(path, d, LOCK);
			(void)explain(err, path, rv);
			break;
		}
		if (holder_is_stopping(fd)) {
			limit_ms = LOCK_STOPPING_MS;
		}
		if (ms >= limit_ms) {
			rv = lock_held(fd, d->path, err);
			break;
		}
		(void)poll(NULL, 0, LOCK_POLL_MS);
	}
	(void)close(fd);
	return rv;
}

static int take_lock(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char pid[32];
	int rv;
	int fd;

	join(path, d, LOCK);
	fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0) {
		return explain(err, path, -errno);
	}
	rv = lock_file(d, fd, F_WRLCK, err);
	if (rv != 0) {
		return rv;
	}
	/* For the message above only: that it cannot be written is no harm. */
	(void)snprintf(pid, sizeof(pid), "%ld\n", (long)getpid());
	if (ftruncate(fd, 0) == 0) {
		(void)file_write(fd, pid, strlen(pid), 0);
	}
	return 0;
}

/* Keeps nodes away, but not others who only look. */
static int share_lock(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	int fd;

	join(path, d, LOCK);
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0) {
		return errno == ENOENT ? not_one(d, err)
				       : explain(err, path, -errno);
	}
	return lock_file(d, fd, F_RDLCK, err);
}

void datadir_stopping(const struct datadir *datadir)
{
	struct flock lock = {.l_type = F_UNLCK,
			     .l_whence = SEEK_SET,
			     .l_start = LOCK_RUNNING_BYTE,
			     .l_len = 1};

	/* After a failure the next process waits for LOCK_GRACE_MS only. */
	(void)fcntl(datadir->lock_fd, F_OFD_SETLK, &lock);
}

/* ---- Identity --------------------------------------------------------- */

static size_t format_identity(const struct datadir *d, char out[TEXT_MAX])
{
	int n = snprintf(out, TEXT_MAX,
			 "format = %d\nnode = %016" PRIx64
			 "\ncluster = %016" PRIx64 "\n",
			 DATADIR_FORMAT_VERSION, d->node_id, d->cluster_id);

	return (size_t)n;
}

static int write_identity(const struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	size_t n = format_identity(d, text);
	int rv;

	join(path, d, IDENTITY);
	rv = file_replace(path, text, checksum_add(text, sizeof(text), n));
	return rv == 0 ? 0 : explain(err, path, rv);
}

/* 0 if it is not there: that shows when the text is compared. */
static uint64_t number_after(const char *text, const char *label, int base)
{
	const char *at = strstr(text, label);

	return at == NULL ? 0 : strtoull(at + strlen(label), NULL, base);
}

/* Only what format_identity() writes is taken, to the byte. */
static int parse_identity(struct datadir *d, char *text, int *format)
{
	char again[TEXT_MAX];

	if (!checksum_take(text)) {
		return -EBADMSG;
	}
	*format = (int)number_after(text, "format = ", 10);
	d->node_id = number_after(text, "node = ", 16);
	d->cluster_id = number_after(text, "cluster = ", 16);
	if (*format > DATADIR_FORMAT_VERSION) {
		return -EOPNOTSUPP;
	}
	(void)format_identity(d, again);
	return d->node_id != 0 && strcmp(again, text) == 0 ? 0 : -EBADMSG;
}

/* "db-N", and nothing else. */
static bool is_db_name(const char *name)
{
	size_t digits = strlen(name) < 4 ? 0 : strlen(name) - 3;

	return digits > 0 && digits <= 10 && strncmp(name, "db-", 3) == 0 &&
	       strspn(name + 3, "0123456789") == digits;
}

static bool is_ignored(const char *name)
{
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
	       strcmp(name, LOCK) == 0 || strcmp(name, "lost+found") == 0 ||
	       strcmp(name, IDENTITY ".tmp") == 0;
}

/* What only a data directory has. */
static bool is_ours(const char *name)
{
	return strcmp(name, CURRENT) == 0 || strcmp(name, "vote") == 0 ||
	       strcmp(name, "log") == 0 || strcmp(name, SYNCED) == 0 ||
	       is_db_name(name);
}

static int refuse_name(const struct datadir *d, const char *name,
		       struct err *err)
{
	if (is_ours(name)) {
		err_set(err, ERR_EXIT_CORRUPT, "%s/%s: missing", d->path,
			IDENTITY);
		return -EBADMSG;
	}
	err_set(err, ERR_EXIT_USAGE,
		"%s: not a data directory, and not empty: %s", d->path, name);
	return -ENOTEMPTY;
}

/*
 * A directory without identity must be empty: others may need what is in it.
 * It is looked at before the lock is made in it; who makes a data directory
 * meanwhile makes the identity first.
 */
static int check_blank(const struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	int rv = 0;

	if (dir == NULL) {
		return explain(err, d->path, -errno);
	}
	errno = 0;
	/* In whatever order they come: what is ours says most. */
	while (rv != -EBADMSG && (entry = readdir(dir)) != NULL) {
		if (!is_ignored(entry->d_name) &&
		    (rv == 0 || is_ours(entry->d_name))) {
			rv = refuse_name(d, entry->d_name, err);
		}
	}
	if (rv == 0 && errno != 0) {
		rv = explain(err, d->path, -errno);
	}
	(void)closedir(dir);
	join(path, d, IDENTITY);
	return access(path, F_OK) == 0 ? 0 : rv;
}

/* -ENOENT without a text: there is none. */
static int read_identity(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	int format = 0;
	int rv;

	join(path, d, IDENTITY);
	rv = file_read_text(path, text, TEXT_MAX);
	if (rv == -ENOENT) {
		return rv;
	}
	if (rv == 0) {
		rv = parse_identity(d, text, &format);
	}
	if (rv == -EOPNOTSUPP) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: format %d is newer than this program's %d", path,
			format, DATADIR_FORMAT_VERSION);
		return rv;
	}
	return rv == 0 ? 0 : explain(err, path, rv);
}

static int load_identity(struct datadir *d, struct err *err)
{
	int rv = read_identity(d, err);

	if (rv == -ENOENT) {
		d->node_id = random_id();
		rv = write_identity(d, err);
	}
	return rv;
}

/* ---- Database --------------------------------------------------------- */

/* *named: it says so now, though after an error a crash may undo that. */
static int write_current(const struct datadir *d, const char *name, bool *named,
			 struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	int n;
	int rv;

	if (d->base_index == 0) {
		n = snprintf(text, sizeof(text), "%s\n", name);
	} else {
		n = snprintf(text, sizeof(text),
			     "%s\nindex %" PRIu64 "\nterm %" PRIu64 "\n%s",
			     name, d->base_index, d->base_term,
			     d->log_fits ? LOG_FITS : "");
	}
	join(path, d, CURRENT);
	rv = file_replace_unsynced(path, text,
				   checksum_add(text, sizeof(text), (size_t)n));
	*named = rv == 0;
	if (rv == 0) {
		rv = file_sync_parent(path);
	}
	return rv == 0 ? 0 : explain(err, path, rv);
}

/* What stands behind the name; its checksum was right. */
static int parse_base(struct datadir *d, const char *text)
{
	int end = 0;

	if (text[0] == '\0') {
		return 0;
	}
	/* NOLINTNEXTLINE(cert-err34-c): what is not said again is refused. */
	if (sscanf(text, "index %" SCNu64 "\nterm %" SCNu64 "\n%n",
		   &d->base_index, &d->base_term, &end) != 2 ||
	    d->base_index == 0 || d->base_term == 0) {
		return -EBADMSG;
	}
	d->log_fits = strcmp(text + end, LOG_FITS) == 0;
	return d->log_fits || text[end] == '\0' ? 0 : -EBADMSG;
}

/* Whether the directory holds a database, or a log. */
static bool was_used(const struct datadir *d)
{
	char path[DATADIR_PATH_MAX];
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	bool used = false;

	join(path, d, "vote");
	used = access(path, F_OK) == 0;
	while (dir != NULL && !used && (entry = readdir(dir)) != NULL) {
		used = is_db_name(entry->d_name);
	}
	if (dir != NULL) {
		(void)closedir(dir);
	}
	return used;
}

/* -ENOENT without a text: there is none yet. */
static int read_current(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	char *newline;
	int rv;

	join(path, d, CURRENT);
	rv = file_read_text(path, text, TEXT_MAX);
	if (rv == -ENOENT && !was_used(d)) {
		return rv;
	}
	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: missing", path);
		return -EBADMSG;
	}
	if (rv != 0) {
		return explain(err, path, rv);
	}
	newline = checksum_take(text) ? strchr(text, '\n') : NULL;
	if (newline == NULL) {
		return explain(err, path, -EBADMSG);
	}
	*newline = '\0';
	if (!is_db_name(text) || parse_base(d, newline + 1) != 0) {
		return explain(err, path, -EBADMSG);
	}
	join(d->db, d, text);
	return 0;
}

static int load_current(struct datadir *d, struct err *err)
{
	int rv = read_current(d, err);
	bool named;

	if (rv == -ENOENT) {
		rv = write_current(d, FIRST_DB, &named, err);
		join(d->db, d, FIRST_DB);
	}
	return rv;
}

/* ---- Address ---------------------------------------------------------- */

static int load_address(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	size_t len;
	int rv;

	join(path, d, ADDRESS);
	rv = file_read_text(path, text, TEXT_MAX);
	if (rv == -ENOENT) {
		return 0;
	}
	if (rv != 0) {
		return explain(err, path, rv);
	}
	len = checksum_take(text) ? strcspn(text, "\n") : 0;
	if (len == 0 || len >= sizeof(d->address) ||
	    strcmp(text + len, "\n") != 0) {
		return explain(err, path, -EBADMSG);
	}
	memcpy(d->address, text, len);
	d->address[len] = '\0';
	return 0;
}

int datadir_set_address(struct datadir *datadir, const char *address,
			struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	size_t len = strlen(address);
	int n;
	int rv;

	CHECK(len > 0 && len < sizeof(datadir->address));
	n = snprintf(text, sizeof(text), "%s\n", address);
	join(path, datadir, ADDRESS);
	rv = file_replace(path, text,
			  checksum_add(text, sizeof(text), (size_t)n));
	if (rv != 0) {
		return explain(err, path, rv);
	}
	memcpy(datadir->address, address, len + 1);
	return 0;
}

/* ---- Leftovers -------------------------------------------------------- */

static int remove_one(const char *path, const struct stat *st, int type,
		      struct FTW *ftw)
{
	(void)st;
	(void)type;
	(void)ftw;
	return remove(path);
}

int datadir_remove_db(const char *path)
{
	return nftw(path, remove_one, REMOVE_FDS,
		    FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0
		       ? 0
		       : -errno;
}

static bool is_leftover(const struct datadir *d, const char *name)
{
	size_t len = strlen(name);

	if (len > 4 && strcmp(name + len - 4, ".tmp") == 0) {
		return true;
	}
	return is_db_name(name) && strcmp(name, strrchr(d->db, '/') + 1) != 0;
}

static int remove_leftovers(const struct datadir *d, struct err *err)
{
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	char path[DATADIR_PATH_MAX + NAME_MAX + 2];
	int rv = 0;

	if (dir == NULL) {
		return explain(err, d->path, -errno);
	}
	while (rv == 0 && (entry = readdir(dir)) != NULL) {
		if (!is_leftover(d, entry->d_name)) {
			continue;
		}
		(void)snprintf(path, sizeof(path), "%s/%s", d->path,
			       entry->d_name);
		rv = datadir_remove_db(path);
		if (rv != 0) {
			(void)explain(err, path, rv);
		}
	}
	(void)closedir(dir);
	return rv;
}

/* ---- Vote and log ----------------------------------------------------- */

static void set_paths(struct datadir *d)
{
	join(d->vote, d, "vote");
	join(d->log, d, "log");
	join(d->synced, d, SYNCED);
}

/* vote_open() would create a blank vote, and the node could vote twice. */
static int check_vote_exists(const struct datadir *d, struct err *err)
{
	bool has_log =
		access(d->log, F_OK) == 0 || access(d->synced, F_OK) == 0;

	if (has_log && access(d->vote, F_OK) != 0 && errno == ENOENT) {
		err_set(err, ERR_EXIT_CORRUPT, "%s: missing", d->vote);
		return -EBADMSG;
	}
	return 0;
}

bool datadir_had_log(const struct datadir *datadir)
{
	return datadir->cluster_id != 0 || access(datadir->db, F_OK) == 0;
}

int datadir_check_state(const struct datadir *datadir,
			const struct datadir_state *state, struct err *err)
{
	const struct log_range *log = &state->log;
	/* Otherwise the next start aligns the log with a snapshot. */
	bool is_aligned = datadir->base_index == 0 || datadir->log_fits;
	/* The first entry of a new cluster is written before any vote. */
	bool is_bootstrap = log->last == 1 && log->last_term == 1;
	uint64_t term = MAX(log->last_term, datadir->base_term);

	if (log->first > state->applied_index + 1) {
		err_set(err, ERR_EXIT_CORRUPT,
			"%s: goes to entry %" PRIu64
			", but %s begins with %" PRIu64,
			datadir->db, state->applied_index, datadir->log,
			log->first);
		return -EBADMSG;
	}
	if (is_aligned && log->last < state->applied_index) {
		err_set(err, ERR_EXIT_CORRUPT,
			"%s: ends with entry %" PRIu64
			", but the database has applied %" PRIu64,
			datadir->log, log->last, state->applied_index);
		return -EBADMSG;
	}
	if (state->vote_term < term && !is_bootstrap) {
		err_set(err, ERR_EXIT_CORRUPT,
			"%s: term %" PRIu64
			" is older than the log or the database",
			datadir->vote, state->vote_term);
		return -EBADMSG;
	}
	return 0;
}

/* ---- Calls ------------------------------------------------------------ */

static int open_locked(struct datadir *d, struct err *err)
{
	int rv;

	rv = load_identity(d, err);
	if (rv == 0) {
		rv = load_current(d, err);
	}
	if (rv == 0) {
		rv = load_address(d, err);
	}
	set_paths(d);
	if (rv == 0) {
		rv = check_vote_exists(d, err);
	}
	if (rv == 0) {
		rv = remove_leftovers(d, err);
	}
	return rv;
}

int datadir_open(struct datadir *out, const char *path, struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv;

	if (strlen(path) + NAME_ROOM >= DATADIR_PATH_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%.200s...: path too long", path);
		return -ENAMETOOLONG;
	}
	rv = make_path(path, err);
	if (rv == 0) {
		rv = resolve(&d, path, err);
	}
	if (rv == 0) {
		rv = check_blank(&d, err);
	}
	if (rv == 0) {
		rv = take_lock(&d, err);
	}
	if (rv == 0) {
		rv = open_locked(&d, err);
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	*out = d;
	return 0;
}

static int read_locked(struct datadir *d, struct err *err)
{
	int rv = read_identity(d, err);

	if (rv == -ENOENT) {
		return not_one(d, err);
	}
	if (rv == 0) {
		rv = read_current(d, err);
	}
	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_USAGE, "%s: has no database yet",
			d->path);
	}
	set_paths(d);
	return rv;
}

int datadir_look(struct datadir *out, const char *path, struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = resolve(&d, path, err);

	if (rv == -ENOENT && err != NULL) {
		err->exit_status = ERR_EXIT_USAGE;
	}
	if (rv == 0) {
		rv = check_blank(&d, err);
	}
	if (rv == 0) {
		rv = share_lock(&d, err);
	}
	if (rv == 0) {
		rv = read_locked(&d, err);
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	*out = d;
	return 0;
}

int datadir_set_cluster(struct datadir *datadir, uint64_t cluster_id,
			struct err *err)
{
	struct datadir changed = *datadir;
	int rv;

	CHECK(datadir->cluster_id == 0 && cluster_id != 0);
	changed.cluster_id = cluster_id;
	rv = write_identity(&changed, err);
	if (rv == 0) {
		datadir->cluster_id = cluster_id;
	}
	return rv;
}

static uint64_t db_number(const struct datadir *d)
{
	/* Its name was looked at when it was read. */
	return strtoull(strrchr(d->db, '-') + 1, NULL, 10);
}

void datadir_next_db(const struct datadir *datadir, char path[DATADIR_PATH_MAX])
{
	char name[NAME_ROOM];

	(void)snprintf(name, sizeof(name), "db-%" PRIu64,
		       db_number(datadir) + 1);
	join(path, datadir, name);
}

int datadir_switch(struct datadir *datadir, uint64_t index, uint64_t term,
		   struct err *err)
{
	struct datadir changed = *datadir;
	bool named;
	int rv;

	datadir_next_db(datadir, changed.db);
	changed.base_index = index;
	changed.base_term = term;
	changed.log_fits = false;
	rv = write_current(&changed, strrchr(changed.db, '/') + 1, &named, err);
	if (named) {
		*datadir = changed;
	}
	return rv;
}

int datadir_log_fits(struct datadir *datadir, struct err *err)
{
	bool named;
	int rv;

	datadir->log_fits = true;
	rv = write_current(datadir, strrchr(datadir->db, '/') + 1, &named, err);
	datadir->log_fits = named;
	return rv;
}

void datadir_close(struct datadir *datadir)
{
	struct flock lock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};

	if (datadir->lock_fd >= 0) {
		/* Closing would leave it to a child that has a copy. */
		(void)fcntl(datadir->lock_fd, F_OFD_SETLK, &lock);
		(void)close(datadir->lock_fd);
		datadir->lock_fd = -1;
	}
}
