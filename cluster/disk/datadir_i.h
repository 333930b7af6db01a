/* What the files datadir*.c share. Errors fill `err`, unless it is NULL. */
#pragma once

#include "cluster/disk/datadir.h"

enum { NAME_BYTES = 64 }; /* Space kept in a path for a file name. */

#define IDENTITY "identity"
#define CURRENT  "current"
#define ADDRESS  "address"
#define ORIGIN   "origin"
#define LOCK     "LOCK"
#define SYNCED   "synced"
/* Every release deletes this name when it starts. */
#define REMOVED "removed.tmp"
#define RUNNING "running"

/* ---- datadir.c -------------------------------------------------------- */

/* Sets the paths. They are absolute, so that they survive chdir(2). */
int datadir_resolve(struct datadir *d, const char *path, struct err *err);
int datadir_resolve_existing(struct datadir *d, const char *path,
			     struct err *err);

/* These two pin the paths, as a writer must. Owns: datadir_close(). */
int datadir_pin(struct datadir *d, struct err *err);
int datadir_create(struct datadir *d, const char *path, struct err *err);

void datadir_join(char out[DATADIR_PATH_MAX], const struct datadir *d,
		  const char *name);
int datadir_fail_without_identity(const struct datadir *d, struct err *err);

/* Returns -ENOENT, without filling `err`, if there is no identity. */
int datadir_read_identity(struct datadir *d, struct err *err);
int datadir_write_identity(const struct datadir *d, struct err *err);

/* Marks the identity as unfinished. Older daemons refuse that line too. */
int datadir_write_mark(struct datadir *d, enum datadir_origin command,
		       struct err *err);

/* Returns -ENOENT, without filling `err`, for a directory that is still new. */
int datadir_read_current(struct datadir *d, struct err *err);
int datadir_read_metadata(struct datadir *d, struct err *err);

/*
 * Replaces `current`. Sets *replaced if the new file is in place, although a
 * crash may still undo that if an error is returned.
 */
int datadir_write_current(const struct datadir *d, bool *replaced,
			  struct err *err);

/* The node can run without `origin`, so a corrupt one is ignored. */
void datadir_load_origin(struct datadir *d);
int datadir_write_origin(const struct datadir *d, enum datadir_origin command,
			 struct err *err);

/* ---- datadir_names.c -------------------------------------------------- */

/* Returns true for "db-N". */
bool datadir_is_db_name(const char *name);

/* Returns N, for the name or the path of a database. */
uint64_t datadir_db_number(const char *db);

/*
 * Requires a directory without an identity to be empty, because its files may
 * belong to another application. This runs before LOCK is created, so another
 * node may be initialising the directory. That node writes the identity first,
 * which is why the identity is checked last.
 */
int datadir_check_names(const struct datadir *d, struct err *err);

enum datadir_files {
	DATADIR_LEFTOVERS, /* Temporary files, and databases not in use. */
	DATADIR_OLD_STATE, /* All but the identity, ballast and database. */
	DATADIR_ANY_STATE, /* All but the identity. */
	DATADIR_DATA,      /* All but the files that an erase deletes last. */
};

int datadir_remove_files(const struct datadir *d, enum datadir_files which,
			 struct err *err);
