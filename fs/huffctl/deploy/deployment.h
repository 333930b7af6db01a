/*
 * A deployment keeps a local directory up to date with a source in the mount.
 * Its files are in a work directory beside it, which only root can enter:
 *
 *     the source --stage--> /etc/.nginx.deploy/stage --switch--> /etc/nginx
 *                                     |                              |
 *                                     +-----> candidate <------------+
 *                                              (check)
 *
 * work.h describes the entries of the work directory. The "base" is the listing
 * (list.h) of the source as it was last deployed. An "edit" is a change of the
 * source's contents. The "switch" moves the staged files into the directory. An
 * "attempt" stages, checks, switches and reloads the service, and each of its
 * "steps" runs in a child process (step.h).
 *
 * STAGING (stage.c)
 *
 * 1. Only this step reads the source, at one revision that a quorum confirms.
 *    A missing source is an error. So is one that lacks files of the base, and
 *    is still losing or regaining them: half of an rm -rf would otherwise stay
 *    deployed. Only a reset accepts a source that has been emptied, or is not
 *    that of the base. A reset that changes an option is no decision to empty
 *    the directory, or to restrict it under rule 4.
 * 2. A path is due for an update if the source differs there from both the base
 *    and the directory. Local changes therefore stay. A reset, which is what
 *    deploy add does, compares only with the directory.
 * 3. Whatever is in `stage` has been synced. A later attempt can thus reuse it.
 * 4. The listing has no set-ID bits. Its root denies access to anyone whom a
 *    parent of the source keeps out. Only a reset may restrict the directory in
 *    that way.
 *
 * THE CHECK AND THE SWITCH (candidate.c, switch.c)
 *
 * 5. The candidate is a copy of the directory that has undergone the switch.
 *    A check cannot change the directory or the stage through it. A large
 *    candidate stays, and its files are reused if their contents still match.
 * 6. Renaming the staged listing to `next` commits. Until then the directory is
 *    unchanged. The rest of the switch needs no node, and only reserved space.
 *    It can be repeated, and every attempt begins by finishing it.
 * 7. Right before a file is replaced or removed, its contents are compared with
 *    the base. If they differ, the file goes to `saved`, which is never pruned.
 *    So does a file from another cluster or source, which no history may have.
 * 8. Other accounts may change the directory, the candidate and saved copies,
 *    so "Other accounts' directories" in architecture.md applies to all three.
 *    Only root can change the path to the directory's parent (place.c).
 * 9. The file `reload` exists from the switch until a reload has succeeded.
 *
 * ROLLBACK (reload.c, rollback.c, edit.h)
 *
 * 10. Before a switch commits, all files that it will displace are linked into
 *     `kept`. If the reload fails, a second switch puts them back, under rules
 *     6 to 9.
 * 11. An edit can be "blamed", that is, marked as the cause of a failed reload.
 *     That needs a reload that has failed without a timeout, outside a boot or
 *     shutdown, and then a successful reload of the previous files. The blame
 *     lasts until the source has other contents, a reset, or a successful
 *     retry.
 *
 * REPORTS (reports.c, status.c)
 *
 * 12. A deployment has a lasting registration in the mount, and a report that
 *     ends with its node's session or its process. A registration without a
 *     report thus reveals a deployment that has stopped.
 * 13. A report names the listing that it is about. It counts as ok only if that
 *     is the source's current listing, its member is online, and its unit has
 *     not failed.
 * 14. Registrations and reports count only in a directory that is private to
 *     root. Only deploy copy takes commands and paths from them, and only from
 *     an intact registration that it has shown (registration.h, copy.c).
 *
 * ONE AT A TIME (turn.c)
 *
 * 15. A machine switches and reloads under the source's lock, and only after it
 *     has published its record of the edit. The record lasts until the edit has
 *     succeeded, or the previous files have failed too. After a crash, the
 *     record alone protects the rest of the attempt.
 * 16. No machine tries an edit that another member has published: the edit is
 *     "held back". If two have both published it, after a lost lock, both
 *     yield.
 *
 * FALSE BLAME (attempt.c, follow.c)
 *
 * 17. A machine switches, reloads and rolls back under a lock for the service,
 *     so that its deployments do not disturb each other. It takes that lock
 *     after the source's, so no wait for another machine holds up the service.
 * 18. A blamed edit gets two retries, each counted before its switch. A retry
 *     needs a running service, and always takes the source's lock. Rule 16 does
 *     not apply to it, because the edit reaches no further machine.
 *
 * Functions that return no error end with step_fail(). No rule uses the time of
 * day.
 */
#pragma once

#include "fs/huffctl/client/path.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/deploy/list.h"
#include "fs/huffctl/deploy/step.h"
#include "fs/huffctl/deploy/work.h"

enum { NOTES_MAX = 8192, RETRIES_MAX = 2 };

/* What an attempt has found. */
struct outcome {
	uint64_t deployed; /* The revision of the base, or 0. */
	uint64_t seen;     /* The revision that was read, or 0. */
	uint64_t digest;   /* list_digest() of the source in that tree, or 0. */
	char problem[ERR_TEXT_MAX]; /* Empty if all is well. */
	char notes[NOTES_MAX];      /* Lines on local edits and saved copies. */
};

/* The steps (step.h) share this struct, and run in the work directory. */
struct deployment {
	char directory[PATH_MAX];
	char work[PATH_MAX];
	char source_text[PATH_MAX]; /* Absolute. */
	struct path source;         /* Empty until a node has answered. */
	const char *check;          /* Both commands may be "". */
	const char *reload;
	const char *service; /* A unit, or "". */
	uint64_t timeout_ms; /* For each command. */
	bool takes_turns;    /* --one-at-a-time */
	bool is_reset;
	/* The reset is no exact repetition of deploy add. */
	bool changes_options;
	/* Retry a blamed edit now if it has had fewer retries than this. */
	unsigned retries_due;
	bool holds_revision; /* Staging protects `seen` from pruning. */
	int lock_fd;

	bool has_changes;         /* The staged listing needs a switch. */
	uint64_t staged_revision; /* list_revision() of the staged listing. */
	uint64_t contents;        /* list_contents() of the source. */
	bool source_changed; /* The source's contents differ from the base's. */
	bool is_retry;       /* The staged edit is blamed; see rule 18. */
	bool is_held_back;   /* Rule 16 has stopped the attempt. */
	bool may_blame; /* Rule 11 allows blaming the edit for `failure`. */
	/* The reload has failed, and each attempt will run it again. */
	bool repeats_reload;
	struct err failure;
	struct outcome outcome;
};

/* ---- deploy.c ---- */

void deploy_require_root(void);

/* ---- place.c ---- */

enum place_lock { LOCK_ATTEMPT, LOCK_RUN };

/* Sets d->directory and d->work. */
void place_find(struct deployment *d, const char *text);

/* Refuses a directory that cannot be a deployment. */
void place_check(const struct deployment *d);

/* Creates the work directory if necessary, and changes to it. */
void place_enter(struct deployment *d);

void place_lock(const struct deployment *d, enum place_lock which);
void place_unlock(const struct deployment *d); /* Releases LOCK_ATTEMPT. */

/*
 * Waits for the service's lock (rule 17). Returns a descriptor that the caller
 * closes, or -1.
 */
int place_lock_service(const struct deployment *d);

/* Returns a descriptor of the directory, or a negative errno. */
int place_open(const struct deployment *d);

/* Lists the directory, which may be missing. Refuses a deployment inside it. */
struct list place_scan(const struct deployment *d, enum list_detail detail);

/* ---- reader.c ---- */

/* Reads the source at one revision. The step's exit closes it. */
struct reader {
	const struct path *path;
	uint64_t revision; /* 0: the node's current tree, at each request. */
	struct tree_stream *stream;
};

struct reader reader_open(const struct path *path, uint64_t revision);

/*
 * Calls tree_request() for a path below the mount, and reads the first record.
 * Returns 0 or a negative errno.
 */
int reader_select(const struct reader *r, int64_t value_max, const char *path);

/* The listing of a missing source is empty. */
struct list reader_list(const struct reader *r);

/* ---- stage.c ---- */

/* The stamp of a base's item that came from another cluster or source. */
enum { STAMP_FOREIGN = 0 };

struct report;

/* Returns the `origin` of a listing of that source in the node's cluster. */
uint64_t stage_origin(const struct report *node, const char *source);

/* Returns the base, with STAMP_FOREIGN if its cluster or source differs. */
struct list stage_load_base(const struct list *staged);

/* Returns the item's path below the work directory, in a static buffer. */
const char *stage_path(const char *stage, const struct item *it);

/* ---- switch.c ---- */

struct switching {
	/* A local file that still equals its base is not saved. */
	struct list base;
	struct list next;
	const char *stage; /* The directory with the due files of `next`. */
	int root;
	bool is_trial; /* `root` is the candidate, so copy from the stage. */
	bool renews_times;    /* Every file put in place gets a new mtime. */
	char saved[NAME_MAX]; /* A new directory for this switch's copies. */
};

/* Changes s->root from s->base to s->next. It can be repeated. */
void switch_apply(const struct switching *s);

/* Applies `s` to d->directory, and syncs. Sets s->root and s->saved. */
void switch_directory(const struct deployment *d, struct switching *s);

/* ---- rollback.c ---- */

/* Saves what is needed to roll back the switch to `staged`. */
void rollback_prepare(const struct deployment *d, const struct list *staged);

/* Returns whether the last switch still waits for its reload's success. */
bool rollback_is_possible(void);
void rollback_discard(void);

/* Completes a rollback that has begun. */
void rollback_finish(const struct deployment *d);

/* ---- reload.c ---- */

/* Returns a property of the unit, or "". The next call overwrites it. */
const char *reload_property(const char *unit, const char *name);

/*
 * Returns whether a reload would test an edit: the unit is active, or there is
 * a reload command and no unit.
 */
bool reload_can_test_edit(const struct deployment *d);

/*
 * Returns whether the unit is stopped or stopping. One that has failed, or is
 * about to start, does not count.
 */
bool reload_service_is_stopped(const struct deployment *d);

/* ---- Steps, which take the deployment ---- */

void stage_fetch(void *deployment);
void candidate_check(void *deployment);
void switch_commit(void *deployment);
void switch_finish(void *deployment); /* Also completes a rollback. */
void reload_if_due(void *deployment);
void rollback_commit(void *deployment);
void notes_collect(void *deployment); /* Sets `deployed` and `notes`. */

/* Returns whether the notes, from any release, name a failed unit. */
bool notes_have_failure(const char *notes);

/* Returns whether the notes announce that a failed reload is repeated. */
bool notes_have_repeated_reload(const char *notes);

/* Prints what a switch to the staged listing would do to the directory. */
void notes_preview(const struct deployment *d);

/* ---- shell.c ---- */

/*
 * Runs a command. It sees `candidate`, unless that is NULL, in place of the
 * directory. Errors, with `err`: -ETIMEDOUT; -EIO, with the end of its output.
 */
int shell_run(const struct deployment *d, const char *command,
	      const char *candidate, struct err *err);

/* ---- turn.c ---- */

/* Waits for the source's lock (rule 15). Returns a handle, or -errno. */
int turn_take(struct deployment *d, struct err *err);
void turn_end(int handle);

/* ---- attempt.c: these return a negative errno, and fill `err` ---- */

/* Sets d->source. */
int attempt_resolve(struct deployment *d, struct err *err);

/* The three parts of an attempt. `rv` is the result so far. */
int attempt_stage(struct deployment *d, struct err *err);
int attempt_check(struct deployment *d, struct err *err);
int attempt_conclude(struct deployment *d, int rv, struct err *err);

/* Runs a step of the switch with all signals blocked. */
int attempt_switch(struct deployment *d, void (*step)(void *), struct err *err);

/* Completes an interrupted switch, and reloads. Does not need the node. */
int attempt_resume(struct deployment *d, struct err *err);

/* Runs all steps, and fills d->outcome. */
int attempt_run(struct deployment *d, struct err *err);

/* ---- follow.c ---- */

/* Makes an attempt after each change and each minute, and reports it. */
[[noreturn]] void follow_source(struct deployment *d);
