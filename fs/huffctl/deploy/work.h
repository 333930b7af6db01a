/*
 * The entries of a deployment's work directory (deployment.h), which is the
 * current directory of all steps. A listing of the source (list.h) is renamed
 * as the deployment proceeds, so its name records the progress:
 *
 *   Listing  Means                  After a crash             Becomes
 *   offer    staged                 the directory is intact   next
 *   next     the switch has begun   the next attempt ends it  base
 *   base     deployed               nothing to do
 *
 * A listing of the directory as it was records the progress of a rollback:
 *
 *   before   the reload may fail    the reload is repeated    back, or nothing
 *   back     a rollback has begun   the next attempt ends it  nothing
 */
#pragma once

#define WORK_STAGED_LIST "offer"
#define WORK_NEXT        "next"
#define WORK_BASE        "base"
#define WORK_BEFORE      "before"
#define WORK_ROLLBACK    "back"

#define WORK_NEW         "new"       /* The stage, until it is synced. */
#define WORK_STAGE       "stage"     /* The staged listing's new files. */
#define WORK_CANDIDATE   "candidate" /* The tree that the check sees. */
#define WORK_TRIAL       "trial"     /* Temporary files for the candidate. */
#define WORK_RESERVE     "reserve"   /* Reserved space; becomes `reload`. */
#define WORK_RELOAD      "reload"    /* Exists until a reload succeeds. */
#define WORK_SAVED       "saved" /* Local files that a switch has displaced. */
#define WORK_KEPT        "kept"  /* The files of `before`; see rollback.c. */
#define WORK_EDIT        "edit"  /* See edit.h. */
#define WORK_LOCK        "lock"

/* Where a file gets its attributes, before it moves into the candidate. */
#define WORK_TRIAL_FILE WORK_TRIAL "/file"

/* The work directory of /etc/nginx is /etc/.nginx.deploy. */
#define WORK_SUFFIX ".deploy"

struct deployment;
struct list;

bool work_has(const char *name);

/* Returns true for a path by which a deployment's work directory is known. */
bool work_is_marker(const char *path);

/* Both end the step after an error. work_sync() makes the names durable. */
void work_rename(const struct deployment *d, const char *from, const char *to);
void work_sync(const struct deployment *d);

/* Allocates a file with the space that a switch to `tree` may need. */
void work_reserve(const struct deployment *d, const char *file,
		  const struct list *tree);

/* Removes a file or a tree in the work directory, as far as possible. */
void remove_tree(const char *path);

/* Removes the work directory. Returns false if saved copies keep it. */
bool work_erase(const struct deployment *d);
