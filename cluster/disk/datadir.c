/*
 * Opens a node's data directory and maintains its small metadata files.
 * datadir_open() takes these steps:
 *
 *    1. create the directory and its parents
 *    2. reject a directory that has other files but no identity
 *    3. take the lock
 *    4. read `identity`, or create it with a random node ID
 *    5. read or create `current`, and read `address` if it exists
 *    6. require `vote` if there is a log, because the vote is created first
 *    7. remove files left over by a crash
 *
 * The metadata files are checksummed text, and are replaced atomically.
 */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/dir_lock.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/random.h"
#include "store/format/version.h"

enum {
	TEXT_MAX = 512,
	NAME_BYTES = 64, /* Space kept in a path for a file name. */
	REMOVE_FDS = 16,
};

#define IDENTITY "identity"
#define CURRENT  "current"
#define ADDRESS  "address"
#define ORIGIN   "origin"
#define LOCK     "LOCK"
#define SYNCED   "synced"
/* Every release deletes this name when it starts. */
#define REMOVED "removed.tmp"

/* A pattern for the directories of databases and of their checkpoints. */
#define DB_DIRS "@(db-+([0-9])|stand-in.tmp)?(/copy|/copy.tmp)"

/* The line in `current` that records `log_aligned`. */
#define LOG_ALIGNED "fitted\n"

/* Begins the line in `identity` that records `unfinished`. */
#define UNFINISHED "unfinished = "

static const char *const commands[] = {
	[DATADIR_ORIGIN_RECOVER] = "recover",
	[DATADIR_ORIGIN_RESTORE] = "restore",
};

static void join_path(char out[DATADIR_PATH_MAX], const struct datadir *d,
		      const char *name)
{
	/* resolve() has left NAME_BYTES for the name. */
	CHECK(snprintf(out, DATADIR_PATH_MAX, "%s/%s", d->path, name) <
	      DATADIR_PATH_MAX);
}

/* Appends a checksum to `text`, and replaces the file `name` with it. */
static int write_text(const struct datadir *d, const char *name,
		      char text[TEXT_MAX], struct err *err)
{
	size_t len = file_add_checksum(text, TEXT_MAX, strlen(text));
	char path[DATADIR_PATH_MAX];
	int rv;

	join_path(path, d, name);
	rv = file_replace(path, text, len);
	return rv == 0 ? 0 : file_error(err, path, rv);
}

/* ---- The directory ---------------------------------------------------- */

/* Sets the paths. They are absolute, so that they survive chdir(2). */
static int resolve(struct datadir *d, const char *path, struct err *err)
{
	char real[PATH_MAX];
	struct stat st;

	if (realpath(path, real) == NULL || stat(real, &st) != 0) {
		return file_error(err, path, -errno);
	}
	if (!S_ISDIR(st.st_mode)) {
		return FAIL_WITH(-ENOTDIR, err, ERR_EXIT_USAGE,
				 "%s: not a directory", path);
	}
	if (strlen(real) + NAME_BYTES >= DATADIR_PATH_MAX) {
		return FAIL_WITH(-ENAMETOOLONG, err, ERR_EXIT_USAGE,
				 "%.200s...: path too long", path);
	}
	d->device = st.st_dev;
	(void)snprintf(d->path, sizeof(d->path), "%s", real);
	join_path(d->vote, d, "vote");
	join_path(d->log, d, "log");
	join_path(d->synced, d, SYNCED);
	return 0;
}

static int report_not_a_datadir(const struct datadir *d, struct err *err)
{
	return FAIL_WITH(-ENOENT, err, ERR_EXIT_USAGE,
			 "%s: not a data directory", d->path);
}

/* ---- Identity --------------------------------------------------------- */

static void format_identity(const struct datadir *d, char out[TEXT_MAX])
{
	(void)snprintf(out, TEXT_MAX,
		       "format = %u\nnode = %016" PRIx64
		       "\ncluster = %016" PRIx64 "\n",
		       d->cluster_version, d->node_id, d->cluster_id);
}

static int write_identity(const struct datadir *d, struct err *err)
{
	char text[TEXT_MAX];

	format_identity(d, text);
	return write_text(d, IDENTITY, text, err);
}

/* Returns 0 if the label is absent; read_identity() then rejects the text. */
static uint64_t number_after(const char *text, const char *label, int base)
{
	const char *at = strstr(text, label);

	return at == NULL ? 0 : strtoull(at + strlen(label), NULL, base);
}

/* Returns true for "db-N". */
static bool is_db_name(const char *name)
{
	size_t digits = strlen(name) < 4 ? 0 : strlen(name) - 3;

	return digits > 0 && digits <= 10 && strncmp(name, "db-", 3) == 0 &&
	       strspn(name + 3, "0123456789") == digits;
}

/* For the name or the path of a database. */
static uint64_t db_number(const char *db)
{
	return strtoull(strrchr(db, '-') + 1, NULL, 10);
}

static bool is_ignored(const char *name)
{
	return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
	       strcmp(name, LOCK) == 0 || strcmp(name, "lost+found") == 0 ||
	       strcmp(name, IDENTITY ".tmp") == 0 || strcmp(name, REMOVED) == 0;
}

/* Returns true for a name that suggests a data directory. */
static bool is_ours(const char *name)
{
	return strcmp(name, CURRENT) == 0 || strcmp(name, "vote") == 0 ||
	       strcmp(name, "log") == 0 || strcmp(name, SYNCED) == 0 ||
	       is_db_name(name);
}

static int reject_name(const struct datadir *d, const char *name,
		       struct err *err)
{
	if (is_ours(name)) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s/%s: missing", d->path, IDENTITY);
	}
	return FAIL_WITH(-ENOTEMPTY, err, ERR_EXIT_USAGE,
			 "%s: not a data directory, and not empty: %s", d->path,
			 name);
}

/*
 * Requires a directory without an identity to be empty, because its files may
 * belong to another application. This runs before LOCK is created, so another
 * node may be initialising the directory. That node writes the identity first,
 * which is why the identity is checked last.
 */
static int check_empty_or_ours(const struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	int rv = 0;

	if (dir == NULL) {
		return file_error(err, d->path, -errno);
	}
	errno = 0;
	/* One of our own names takes precedence: the identity was lost. */
	while (rv != -EBADMSG && (entry = readdir(dir)) != NULL) {
		if (!is_ignored(entry->d_name) &&
		    (rv == 0 || is_ours(entry->d_name))) {
			rv = reject_name(d, entry->d_name, err);
		}
	}
	if (rv == 0 && errno != 0) {
		rv = file_error(err, d->path, -errno);
	}
	(void)closedir(dir);
	join_path(path, d, IDENTITY);
	return access(path, F_OK) == 0 ? 0 : rv;
}

/* Parses a valid last line "unfinished = COMMAND db-N", and cuts it off. */
static void cut_mark(struct datadir *d, char *text)
{
	char *mark = strstr(text, UNFINISHED);
	char command[8];
	char db[16];

	if (mark == NULL ||
	    sscanf(mark, UNFINISHED "%7s %15s", command, db) != 2 ||
	    !is_db_name(db)) {
		return;
	}
	for (size_t i = DATADIR_ORIGIN_RECOVER; i < ARRAY_SIZE(commands); i++) {
		if (strcmp(command, commands[i]) == 0) {
			d->unfinished = (enum datadir_origin)i;
			join_path(d->db, d, db);
			*mark = '\0';
		}
	}
}

static int reject_unfinished(const struct datadir *d, struct err *err)
{
	if (d->unfinished == DATADIR_ORIGIN_NONE) {
		return 0;
	}
	return FAIL_WITH(
		-EINPROGRESS, err, ERR_EXIT_USAGE,
		"%s: huffctl %s%s has not finished; run it again", d->path,
		d->unfinished == DATADIR_ORIGIN_RESTORE ? "snapshot " : "",
		commands[d->unfinished]);
}

/* Returns -ENOENT, without filling `err`, if there is no identity. */
static int read_identity(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	char expected[TEXT_MAX];
	int format;
	int rv;

	join_path(path, d, IDENTITY);
	rv = file_read_checksummed(path, text, TEXT_MAX);
	if (rv != 0) {
		return rv == -ENOENT ? rv : file_error(err, path, rv);
	}
	format = (int)number_after(text, "format = ", 10);
	if (format > CLUSTER_VERSION_NEWEST) {
		return FAIL_WITH(
			-EOPNOTSUPP, err, ERR_EXIT_MISMATCH,
			"%s: format %d is newer than this program's %d", path,
			format, CLUSTER_VERSION_NEWEST);
	}
	cut_mark(d, text);
	d->cluster_version = (unsigned)MAX(format, CLUSTER_VERSION_FIRST);
	d->node_id = number_after(text, "node = ", 16);
	d->cluster_id = number_after(text, "cluster = ", 16);
	/* Accept only the exact text that format_identity() would write. */
	format_identity(d, expected);
	if (d->node_id == 0 || strcmp(expected, text) != 0) {
		return file_error(err, path, -EBADMSG);
	}
	return reject_unfinished(d, err);
}

static int load_identity(struct datadir *d, struct err *err)
{
	int rv = read_identity(d, err);

	if (rv == -ENOENT) {
		d->cluster_version = CLUSTER_VERSION_FIRST;
		d->node_id = random_id();
		rv = write_identity(d, err);
	}
	return rv;
}

/* ---- Database --------------------------------------------------------- */

/*
 * Replaces `current`. Sets *replaced if the new file is in place, although a
 * crash may still undo that if an error is returned.
 */
static int write_current(const struct datadir *d, bool *replaced,
			 struct err *err)
{
	const char *name = strrchr(d->db, '/') + 1;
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
			     d->log_aligned ? LOG_ALIGNED : "");
	}
	join_path(path, d, CURRENT);
	rv = file_replace_unsynced(
		path, text, file_add_checksum(text, sizeof(text), (size_t)n));
	*replaced = rv == 0;
	if (rv == 0) {
		rv = file_sync_parent(path);
	}
	return rv == 0 ? 0 : file_error(err, path, rv);
}

/* Parses the lines of `current` that follow the database name. */
static int parse_base(struct datadir *d, const char *text)
{
	int end = 0;

	if (text[0] == '\0') {
		return 0;
	}
	/* NOLINTNEXTLINE(cert-err34-c): the checksum has been verified. */
	if (sscanf(text, "index %" SCNu64 "\nterm %" SCNu64 "\n%n",
		   &d->base_index, &d->base_term, &end) != 2 ||
	    d->base_index == 0 || d->base_term == 0) {
		return -EBADMSG;
	}
	d->log_aligned = strcmp(text + end, LOG_ALIGNED) == 0;
	return d->log_aligned || text[end] == '\0' ? 0 : -EBADMSG;
}

/* Returns true if the directory holds a vote or a database. */
static bool was_used(const struct datadir *d)
{
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	bool used = access(d->vote, F_OK) == 0;

	while (dir != NULL && !used && (entry = readdir(dir)) != NULL) {
		used = is_db_name(entry->d_name);
	}
	if (dir != NULL) {
		(void)closedir(dir);
	}
	return used;
}

/* Returns -ENOENT, without filling `err`, for a directory that is still new. */
static int read_current(struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	char *newline;
	int rv;

	join_path(path, d, CURRENT);
	rv = file_read_checksummed(path, text, TEXT_MAX);
	if (rv == -ENOENT && !was_used(d)) {
		return rv;
	}
	if (rv == -ENOENT) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT, "%s: missing",
				 path);
	}
	if (rv != 0) {
		return file_error(err, path, rv);
	}
	newline = strchr(text, '\n');
	if (newline == NULL) {
		return file_error(err, path, -EBADMSG);
	}
	*newline = '\0';
	if (!is_db_name(text) || parse_base(d, newline + 1) != 0) {
		return file_error(err, path, -EBADMSG);
	}
	join_path(d->db, d, text);
	return 0;
}

static int load_current(struct datadir *d, struct err *err)
{
	int rv = read_current(d, err);
	bool replaced;

	if (rv == -ENOENT) {
		join_path(d->db, d, "db-1");
		rv = write_current(d, &replaced, err);
	}
	return rv;
}

/* ---- Address ---------------------------------------------------------- */

int datadir_read_address(struct datadir *datadir, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];
	size_t len;
	int rv;

	join_path(path, datadir, ADDRESS);
	rv = file_read_checksummed(path, text, TEXT_MAX);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : file_error(err, path, rv);
	}
	len = strcspn(text, "\n");
	if (len == 0 || len >= sizeof(datadir->address) ||
	    strcmp(text + len, "\n") != 0) {
		return file_error(err, path, -EBADMSG);
	}
	memcpy(datadir->address, text, len);
	datadir->address[len] = '\0';
	return 0;
}

int datadir_set_address(struct datadir *datadir, const char *address,
			struct err *err)
{
	char text[TEXT_MAX];
	size_t len = strlen(address);
	int rv;

	CHECK(len > 0 && len < sizeof(datadir->address));
	(void)snprintf(text, sizeof(text), "%s\n", address);
	rv = write_text(datadir, ADDRESS, text, err);
	if (rv == 0) {
		memcpy(datadir->address, address, len + 1);
	}
	return rv;
}

/* ---- Origin ----------------------------------------------------------- */

/* The node can run without the file, so a corrupt one is ignored. */
static void load_origin(struct datadir *d)
{
	char path[DATADIR_PATH_MAX];
	char text[TEXT_MAX];

	join_path(path, d, ORIGIN);
	if (file_read_checksummed(path, text, TEXT_MAX) == 0) {
		d->origin = strstr(text, "command = restore\n") != NULL
				    ? DATADIR_ORIGIN_RESTORE
				    : DATADIR_ORIGIN_RECOVER;
		d->former_cluster_id = number_after(text, "cluster = ", 16);
	}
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
	/* FTW_MOUNT would skip files on overlayfs: their st_dev can differ. */
	int flags = FTW_DEPTH | FTW_PHYS;

	return nftw(path, remove_one, REMOVE_FDS, flags) == 0 ? 0 : -errno;
}

/* What the Raft log, RocksDB and its checkpoints create in subdirectories. */
static bool is_own_nested(const char *relative_path)
{
	static const char *const patterns[] = {
		"log/@(log-0000+([0-9a-f])|spare?(.tmp))",
		DB_DIRS,
		DB_DIRS "/@(CURRENT|IDENTITY|LOCK|LOG?(.old.+([0-9])))",
		DB_DIRS "/@(MANIFEST|OPTIONS)-+([0-9])?(.tmp|.dbtmp)",
		DB_DIRS "/+([0-9]).@(sst|log|dbtmp)?(.trash)",
	};

	for (size_t i = 0; i < ARRAY_SIZE(patterns); i++) {
		if (fnmatch(patterns[i], relative_path, FNM_EXTMATCH) == 0) {
			return true;
		}
	}
	return false;
}

/* Like remove_one(), but keeps a user's files and their directories. */
static int remove_own(const char *path, const struct stat *st, int type,
		      struct FTW *ftw)
{
	const char *slash = path + ftw->base - 1;

	(void)st;
	for (int i = 0; i < ftw->level; i++) {
		slash = memrchr(path, '/', (size_t)(slash - path));
	}
	if (ftw->level > 0 && !is_own_nested(slash + 1)) {
		return 0;
	}
	if (remove(path) == 0 || (type == FTW_DP && errno == ENOTEMPTY)) {
		return 0;
	}
	return -1;
}

static int remove_own_files(const char *path)
{
	int flags = FTW_DEPTH | FTW_PHYS;

	return nftw(path, remove_own, REMOVE_FDS, flags) == 0 ? 0 : -errno;
}

static bool is_listed(const char *name, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (strcmp(name, names[i]) == 0) {
			return true;
		}
	}
	return false;
}

/* A node counts its databases from 1, and may have begun the next one. */
static bool is_own_db(const struct datadir *d, const char *name)
{
	return is_db_name(name) && name[strlen("db-")] != '0' &&
	       db_number(name) <= db_number(d->db) + 1;
}

static bool is_leftover(const struct datadir *d, const char *name)
{
	static const char *const temporary[] = {
		"address.tmp", "ballast.tmp",    "current.tmp",
		"damaged.tmp", "identity.tmp",   "members.tmp",
		"origin.tmp",  "quarantine.tmp", "stand-in.tmp",
		"vote.tmp",    REMOVED,          "address.local.tmp",
	};

	return is_listed(name, temporary, ARRAY_SIZE(temporary)) ||
	       (is_own_db(d, name) && db_number(name) != db_number(d->db));
}

static int
remove_matching(const struct datadir *d,
		bool (*matches)(const struct datadir *d, const char *name),
		int (*remove_path)(const char *path), struct err *err)
{
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	char path[DATADIR_PATH_MAX + NAME_MAX + 2];
	int rv = 0;

	if (dir == NULL) {
		return file_error(err, d->path, -errno);
	}
	while (rv == 0 && (entry = readdir(dir)) != NULL) {
		if (!matches(d, entry->d_name)) {
			continue;
		}
		(void)snprintf(path, sizeof(path), "%s/%s", d->path,
			       entry->d_name);
		rv = remove_path(path);
		if (rv != 0) {
			(void)file_error(err, path, rv);
		}
	}
	(void)closedir(dir);
	return rv;
}

/* ---- Vote and log ----------------------------------------------------- */

/* vote_open() would create an empty vote, and the node could vote twice. */
static int check_vote_exists(const struct datadir *d, struct err *err)
{
	bool has_log =
		access(d->log, F_OK) == 0 || access(d->synced, F_OK) == 0;

	if (has_log && access(d->vote, F_OK) != 0 && errno == ENOENT) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT, "%s: missing",
				 d->vote);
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
	/* If not, the next start aligns the log with the snapshot. */
	bool is_aligned = datadir->base_index == 0 || datadir->log_aligned;
	/* The first entry of a new cluster is written before any vote. */
	bool is_bootstrap = state->log.last == 1 && state->log.last_term == 1;
	uint64_t term = MAX(state->log.last_term, datadir->base_term);

	if (state->log.first > state->applied_index + 1) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s: applied up to entry %" PRIu64
				 ", but %s starts at entry %" PRIu64,
				 datadir->db, state->applied_index,
				 datadir->log, state->log.first);
	}
	if (is_aligned && state->log.last < state->applied_index) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s: ends with entry %" PRIu64
				 ", but the database has applied %" PRIu64,
				 datadir->log, state->log.last,
				 state->applied_index);
	}
	if (state->vote_term < term && !is_bootstrap) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s: term %" PRIu64
				 " is older than the log or the database",
				 datadir->vote, state->vote_term);
	}
	return 0;
}

/* ---- Opening and updating --------------------------------------------- */

static int open_locked(struct datadir *d, struct err *err)
{
	int rv = load_identity(d, err);

	if (rv == 0) {
		rv = load_current(d, err);
	}
	if (rv == 0) {
		load_origin(d);
		rv = datadir_read_address(d, err);
	}
	if (rv == 0) {
		rv = check_vote_exists(d, err);
	}
	if (rv == 0) {
		rv = remove_matching(d, is_leftover, datadir_remove_db, err);
	}
	return rv;
}

static int create_and_resolve(struct datadir *d, const char *path,
			      struct err *err)
{
	int rv;

	if (strlen(path) + NAME_BYTES >= DATADIR_PATH_MAX) {
		return FAIL_WITH(-ENAMETOOLONG, err, ERR_EXIT_USAGE,
				 "%.200s...: path too long", path);
	}
	rv = file_make_directory(path, 0700, err);
	return rv == 0 ? resolve(d, path, err) : rv;
}

int datadir_open(struct datadir *out, const char *path, struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = create_and_resolve(&d, path, err);

	if (rv == 0) {
		rv = check_empty_or_ours(&d, err);
	}
	if (rv == 0) {
		rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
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
		return report_not_a_datadir(d, err);
	}
	if (rv == 0) {
		rv = read_current(d, err);
	}
	if (rv == -ENOENT) {
		err_set(err, ERR_EXIT_USAGE, "%s: has no database yet",
			d->path);
	}
	return rv;
}

static int resolve_existing(struct datadir *d, const char *path,
			    struct err *err)
{
	int rv = resolve(d, path, err);

	if (rv == -ENOENT && err != NULL) {
		err->exit_status = ERR_EXIT_USAGE;
	}
	return rv == 0 ? check_empty_or_ours(d, err) : rv;
}

int datadir_open_read_only(struct datadir *out, const char *path,
			   struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = resolve_existing(&d, path, err);

	if (rv == 0) {
		rv = dir_lock_acquire(d.path, false, &d.lock_fd, err);
		rv = rv == -ENOENT ? report_not_a_datadir(&d, err) : rv;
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

int datadir_peek(struct datadir *out, const char *path, struct err *err)
{
	int rv;

	*out = (struct datadir){.lock_fd = -1};
	rv = resolve_existing(out, path, err);
	if (rv == 0) {
		rv = read_identity(out, err);
	}
	if (rv == 0) {
		rv = datadir_read_address(out, err);
	}
	return rv == -ENOENT ? 0 : rv;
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

int datadir_set_cluster_version(struct datadir *datadir, unsigned version,
				struct err *err)
{
	struct datadir changed = *datadir;
	int rv;

	changed.cluster_version = version;
	rv = write_identity(&changed, err);
	if (rv == 0) {
		datadir->cluster_version = version;
	}
	return rv;
}

void datadir_next_db(const struct datadir *datadir, char path[DATADIR_PATH_MAX])
{
	char name[NAME_BYTES];

	(void)snprintf(name, sizeof(name), "db-%" PRIu64,
		       db_number(datadir->db) + 1);
	join_path(path, datadir, name);
}

int datadir_switch(struct datadir *datadir, uint64_t index, uint64_t term,
		   struct err *err)
{
	struct datadir changed = *datadir;
	bool replaced;
	int rv;

	datadir_next_db(datadir, changed.db);
	changed.base_index = index;
	changed.base_term = term;
	changed.log_aligned = false;
	rv = write_current(&changed, &replaced, err);
	if (replaced) {
		*datadir = changed;
	}
	return rv;
}

int datadir_set_log_aligned(struct datadir *datadir, struct err *err)
{
	bool replaced;
	int rv;

	datadir->log_aligned = true;
	rv = write_current(datadir, &replaced, err);
	datadir->log_aligned = replaced;
	return rv;
}

bool datadir_is_gone(const struct datadir *datadir)
{
	char path[DATADIR_PATH_MAX];
	struct stat named;
	struct stat held;

	join_path(path, datadir, IDENTITY);
	if (stat(path, &named) != 0) {
		return errno == ENOENT || errno == ENOTDIR;
	}
	/* A copy has an identity too, but not the file that is locked. */
	join_path(path, datadir, LOCK);
	return stat(path, &named) == 0 && fstat(datadir->lock_fd, &held) == 0 &&
	       (named.st_dev != held.st_dev || named.st_ino != held.st_ino);
}

void datadir_mark_stopping(const struct datadir *datadir)
{
	dir_lock_mark_stopping(datadir->lock_fd);
}

void datadir_close(struct datadir *datadir)
{
	if (datadir->lock_fd >= 0) {
		dir_lock_release(datadir->lock_fd);
		datadir->lock_fd = -1;
	}
}

/* ---- A new cluster from old data -------------------------------------- */

int datadir_open_to_recover(struct datadir *out, const char *path,
			    struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = resolve_existing(&d, path, err);

	/* The exclusive lock would create a file in an empty directory. */
	if (rv == 0 && read_identity(&d, NULL) == -ENOENT) {
		rv = report_not_a_datadir(&d, err);
	}
	if (rv == 0) {
		rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	}
	if (rv == 0) {
		d.unfinished = DATADIR_ORIGIN_NONE;
		rv = read_locked(&d, err);
	}
	if (rv == -EINPROGRESS && d.unfinished == DATADIR_ORIGIN_RECOVER) {
		rv = 0;
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	load_origin(&d);
	(void)datadir_read_address(&d, NULL); /* The recovery replaces it. */
	*out = d;
	return 0;
}

/* Older daemons refuse the mark too, because they accept no further line. */
static int write_mark(struct datadir *d, enum datadir_origin command,
		      struct err *err)
{
	char text[TEXT_MAX];
	size_t len;

	d->unfinished = command; /* Even a failed write may take effect. */
	format_identity(d, text);
	len = strlen(text);
	(void)snprintf(text + len, sizeof(text) - len, UNFINISHED "%s %s\n",
		       commands[command], strrchr(d->db, '/') + 1);
	return write_text(d, IDENTITY, text, err);
}

/* Matches what a node stores, except its identity, ballast and database. */
static bool is_old_state(const struct datadir *d, const char *name)
{
	static const char *const names[] = {
		ADDRESS,
		ORIGIN,
		"applied",
		"members",
		"damaged",
		"quarantine",
		DATADIR_LOCAL_ADDRESS,
	};

	return is_listed(name, names, ARRAY_SIZE(names)) ||
	       is_leftover(d, name) || (is_ours(name) && !is_db_name(name));
}

static bool is_any_state(const struct datadir *d, const char *name)
{
	return is_old_state(d, name) || is_own_db(d, name) ||
	       strcmp(name, "ballast") == 0;
}

static int check_restorable(const struct datadir *d, struct err *err)
{
	struct datadir found = *d;
	int rv = read_identity(&found, err);

	if (rv == -EINPROGRESS && found.unfinished == DATADIR_ORIGIN_RESTORE) {
		return 0;
	}
	if (rv == -EACCES) {
		return rv;
	}
	if (rv == -ENOENT) {
		rv = check_empty_or_ours(d, err);
		if (rv != -EBADMSG) {
			return rv;
		}
	}
	return FAIL_WITH(-EEXIST, err, ERR_EXIT_USAGE,
			 "%s: holds the data of a node; move it aside first",
			 d->path);
}

int datadir_open_to_restore(struct datadir *out, const char *path,
			    struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = create_and_resolve(&d, path, err);

	if (rv == 0) {
		rv = check_restorable(&d, err);
	}
	if (rv == 0) {
		rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	}
	if (rv == 0) {
		/* A node may have come first. */
		rv = check_restorable(&d, err);
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	d.cluster_version = CLUSTER_VERSION_FIRST;
	d.node_id = random_id();
	join_path(d.db, &d, "db-1");
	rv = write_mark(&d, DATADIR_ORIGIN_RESTORE, err);
	if (rv == 0) {
		rv = remove_matching(&d, is_any_state, remove_own_files, err);
	}
	if (rv != 0) {
		datadir_abandon(&d);
		datadir_close(&d);
		return rv;
	}
	*out = d;
	return 0;
}

int datadir_reset(struct datadir *datadir, enum datadir_origin command,
		  uint64_t index, uint64_t term, struct err *err)
{
	char origin[TEXT_MAX];
	bool replaced;
	/* The mark must not outlast the database that it names. */
	int rv = file_sync_parent(datadir->db);

	if (rv != 0) {
		return file_error(err, datadir->path, rv);
	}
	datadir->base_index = index;
	datadir->base_term = term;
	datadir->log_aligned = false;
	(void)snprintf(origin, sizeof(origin),
		       "command = %s\ncluster = %016" PRIx64 "\n",
		       commands[command], datadir->cluster_id);
	rv = write_mark(datadir, command, err);
	if (rv == 0) {
		rv = remove_matching(datadir, is_old_state, remove_own_files,
				     err);
	}
	if (rv == 0) {
		rv = write_text(datadir, ORIGIN, origin, err);
	}
	if (rv == 0) {
		rv = datadir_set_address(datadir, DATADIR_NO_ADDRESS, err);
	}
	return rv == 0 ? write_current(datadir, &replaced, err) : rv;
}

int datadir_finish(struct datadir *datadir, uint64_t node_id,
		   uint64_t cluster_id, struct err *err)
{
	datadir->node_id = node_id;
	datadir->cluster_id = cluster_id;
	return write_identity(datadir, err);
}

/* ---- Leaving a cluster -------------------------------------------------- */

static bool has_file(const char *dir, const char *name)
{
	char path[DATADIR_PATH_MAX + NAME_BYTES];

	(void)snprintf(path, sizeof(path), "%s/%s", dir, name);
	return access(path, F_OK) == 0;
}

void datadir_mark_removed(const char *path)
{
	char mark[DATADIR_PATH_MAX + NAME_BYTES];

	/* An empty file fits on a full disk. */
	(void)snprintf(mark, sizeof(mark), "%s/" REMOVED, path);
	(void)mknod(mark, S_IFREG | 0600, 0);
	(void)file_sync_parent(mark);
}

bool datadir_is_removed(const char *path)
{
	return has_file(path, REMOVED);
}

static bool is_data(const struct datadir *d, const char *name)
{
	return is_any_state(d, name) && !is_ignored(name) &&
	       strcmp(name, CURRENT) != 0;
}

static int erase_locked(const struct datadir *d, struct err *err)
{
	/* They say what the other files are, so they go last. */
	static const char *const last[] = {CURRENT, IDENTITY, "identity.tmp",
					   REMOVED, LOCK};
	char path[DATADIR_PATH_MAX];
	int rv = has_file(d->path, IDENTITY)
			 ? remove_matching(d, is_data, remove_own_files, err)
			 : 0;

	for (size_t i = 0; rv == 0 && i < ARRAY_SIZE(last); i++) {
		join_path(path, d, last[i]);
		if (unlink(path) != 0 && errno != ENOENT) {
			rv = file_error(err, path, -errno);
		}
	}
	return rv;
}

void datadir_abandon(struct datadir *datadir)
{
	(void)erase_locked(datadir, NULL);
}

int datadir_erase(const char *path, struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = resolve(&d, path, err);

	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	/* Another program may have files of the same names. */
	if (check_empty_or_ours(&d, NULL) != 0 ||
	    (!has_file(path, LOCK) && read_identity(&d, NULL) != 0)) {
		return 0;
	}
	join_path(d.db, &d, "db-1");
	rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	if (rv == 0) {
		/* If neither file names the database, a later one stays. */
		if (read_identity(&d, NULL) != -EINPROGRESS) {
			(void)read_current(&d, NULL);
		}
		rv = erase_locked(&d, err);
	}
	datadir_close(&d);
	return rv;
}
