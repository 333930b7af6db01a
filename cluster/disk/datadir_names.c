/* Tells a node's files from a user's by their names, and removes only those. */
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/datadir_i.h"
#include "store/base/check.h"
#include "store/base/file.h"

/* A pattern for the directories of databases and of their checkpoints. */
#define DB_DIRS "@(db-+([0-9])|stand-in.tmp)?(/copy|/copy.tmp)"

bool datadir_is_db_name(const char *name)
{
	size_t digits = strlen(name) < 4 ? 0 : strlen(name) - 3;

	return digits > 0 && digits <= 10 && strncmp(name, "db-", 3) == 0 &&
	       strspn(name + 3, "0123456789") == digits;
}

uint64_t datadir_db_number(const char *db)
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
	       datadir_is_db_name(name);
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

int datadir_check_names(const struct datadir *d, struct err *err)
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
	datadir_join(path, d, IDENTITY);
	return access(path, F_OK) == 0 ? 0 : rv;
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
	return datadir_is_db_name(name) && name[strlen("db-")] != '0' &&
	       datadir_db_number(name) <= datadir_db_number(d->db) + 1;
}

static bool is_leftover(const struct datadir *d, const char *name)
{
	static const char *const temporary[] = {
		"address.tmp",  "ballast.tmp",    "current.tmp",
		"damaged.tmp",  "identity.tmp",   "members.tmp",
		"origin.tmp",   "quarantine.tmp", "stand-in.tmp",
		"vote.tmp",     REMOVED,          "address.local.tmp",
		"compared.tmp",
	};

	return is_listed(name, temporary, ARRAY_SIZE(temporary)) ||
	       (is_own_db(d, name) &&
		datadir_db_number(name) != datadir_db_number(d->db));
}

static bool is_old_state(const struct datadir *d, const char *name)
{
	static const char *const names[] = {
		ADDRESS,   ORIGIN,    "applied",          "compared",
		"members", "damaged", DATADIR_QUARANTINE, DATADIR_LOCAL_ADDRESS,
		RUNNING,
	};

	return is_listed(name, names, ARRAY_SIZE(names)) ||
	       is_leftover(d, name) ||
	       (is_ours(name) && !datadir_is_db_name(name));
}

static bool is_any_state(const struct datadir *d, const char *name)
{
	return is_old_state(d, name) || is_own_db(d, name) ||
	       strcmp(name, "ballast") == 0;
}

static bool is_data(const struct datadir *d, const char *name)
{
	return is_any_state(d, name) && !is_ignored(name) &&
	       strcmp(name, CURRENT) != 0;
}

int datadir_remove_files(const struct datadir *d, enum datadir_files which,
			 struct err *err)
{
	static bool (*const matches[])(const struct datadir *, const char *) = {
		[DATADIR_LEFTOVERS] = is_leftover,
		[DATADIR_OLD_STATE] = is_old_state,
		[DATADIR_ANY_STATE] = is_any_state,
		[DATADIR_DATA] = is_data,
	};
	DIR *dir = opendir(d->path);
	const struct dirent *entry;
	char path[DATADIR_PATH_MAX + NAME_MAX + 2];
	int rv = 0;

	if (dir == NULL) {
		return file_error(err, d->path, -errno);
	}
	while (rv == 0 && (entry = readdir(dir)) != NULL) {
		if (!matches[which](d, entry->d_name)) {
			continue;
		}
		rv = file_remove_at(dirfd(dir), entry->d_name,
				    which == DATADIR_LEFTOVERS ? NULL
							       : is_own_nested);
		if (rv != 0) {
			(void)snprintf(path, sizeof(path), "%s/%s", d->path,
				       entry->d_name);
			(void)file_error(err, path, rv);
		}
	}
	(void)closedir(dir);
	return rv;
}

void datadir_quarantine_marker(const char *dir, char out[DATADIR_MARKER_MAX])
{
	(void)snprintf(out, DATADIR_MARKER_MAX, "%s/" DATADIR_QUARANTINE, dir);
}
