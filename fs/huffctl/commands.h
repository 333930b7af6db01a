/*
 * Declares the function of each command. main.c checks the command line against
 * the command's row in command_table.c, and then calls the function. The
 * function prints its own errors, and exits or returns the exit status.
 *
 * Each folder may include the headers of fs/huffctl itself, and the folders
 * below it in this table:
 *
 *   folder   start at      job
 *   deploy   deployment.h  keeps a checked local copy of a directory
 *   setup    join.c        init, join, invite and leave
 *   undo     undo_i.h      undo and revert
 *   history  changes.h     reads the history; log and history forget
 *   files    get.c         get, put, delete, txn, watch and import
 *   plan     plan.h        makes a directory match a source
 *   lock     state.h       runs a command under a lock, and ends it in time
 *   admin    status.c      shows and changes members, settings and health
 *   backup   snapshot.c    the commands of snapshot
 *   client   control.h     finds a node and reads its control files
 *   offline  inspect.c     works on the data directory of a stopped node
 */
#pragma once

#include <stdint.h>

#include "store/base/err.h"

/* The string of an option or operand is NULL if it is not given. */
struct arguments {
	const char *operand;
	const char *second_operand;
	const char *const *operands; /* All of them, and then NULL. */
	const char *data_dir; /* Set if the command accepts --data-dir. */
	/*
	 * Set if the command accepts --mount: the root of a mount whose daemon
	 * answers. If the command also accepts --config, this may instead be
	 * the URL of a witness.
	 */
	const char *mount;
	/* The last operand as a PATH, relative to the root of `mount`. */
	const char *path;
	char *const *command; /* The words after "--", or NULL. */
	const char *ttl;      /* A valid duration. */
	const char *timeout;  /* A valid duration. */
	const char *config;
	const char *listen;
	const char *advertise;
	const char *user;
	const char *node;
	const char *check; /* `check` and `reload` are shell commands. */
	const char *reload;
	const char *service;
	const char *restore;
	const char *when; /* --since, --to or --before. */
	const char *until;
	int64_t from; /* Both revisions are -1 if they are not given. */
	int64_t if_rev;
	int64_t busy_status; /* -1 if it is not given. */
	int64_t keep;        /* Both are 0 if they are not given. */
	int64_t count;
	bool has_dashes; /* The command line has "--". */
	bool ephemeral;
	bool yes;
	bool json;
	bool metrics;
	bool wait;
	bool no_wait;
	bool watch;
	bool once;
	bool takes_turns;
	bool is_copy; /* deploy copy runs this deploy add. */
	bool learner;
	bool witness;
	bool no_inotify;
	bool no_backup;
	bool deletes;
	bool dry_run;
	bool atomic;
	bool cluster;
	bool patch;
	bool summary;
	bool force;
	bool partial;
	bool removed;
	bool touches;
	bool replaces;
	bool recursive;
	bool quiet;
	bool prints_revision;
};

/* In setup/. All but invite get --mount and --data-dir as given. */
int init_run(const struct arguments *args);
int join_run(const struct arguments *args);
int leave_run(const struct arguments *args);
int invite_run(const struct arguments *args);

/* In admin/. Each function is in the file that its name begins with. */
int config_show(const struct arguments *args);
int config_set(const struct arguments *args);
int config_unset(const struct arguments *args);
int member_add(const struct arguments *args);
int member_remove(const struct arguments *args);
int member_promote(const struct arguments *args);
int member_leader(const struct arguments *args);
int member_finish_upgrade(const struct arguments *args);
int reload_run(const struct arguments *args);
int status_show(const struct arguments *args);
int status_list_members(const struct arguments *args);
int status_list_locks(const struct arguments *args);
int tree_check_run(const struct arguments *args);

/* In files/. */
int get_run(const struct arguments *args);
int import_run(const struct arguments *args);
int transaction_run(const struct arguments *args);
int transaction_put(const struct arguments *args);
int transaction_delete(const struct arguments *args);
int watch_run(const struct arguments *args); /* Returns only after an error. */

/* In deploy/. main.c looks up a mount only for copy and status. */
int deploy_add(const struct arguments *args);
int deploy_copy(const struct arguments *args);
int deploy_remove(const struct arguments *args);
int deploy_run(const struct arguments *args);
int deploy_status(const struct arguments *args);
/*
 * For init and join: names the deployments of former members.
 * With `replaces`, an unreachable member counts as a former one.
 */
void deploy_name_lost(const char *mount, bool replaces);

/* In lock/. */
int lock_run(const struct arguments *args);

/* In history/ and undo/. */
int forget_run(const struct arguments *args);
int log_run(const struct arguments *args);
int revert_run(const struct arguments *args);
int undo_run(const struct arguments *args);

/* For a stopped node, in offline/. */
int export_run(const struct arguments *args);
int inspect_check(const struct arguments *args);
int inspect_dump(const struct arguments *args);
int inspect_verify(const struct arguments *args);
int recover_run(const struct arguments *args);

/* In backup/. */
int snapshot_save(const struct arguments *args);
/* `dir` is the open directory that contains the operand, or -1 for stdout. */
void snapshot_save_at(const struct arguments *args, int dir);
int snapshot_rotate(const struct arguments *args);
int snapshot_export(const struct arguments *args);
int snapshot_verify(const struct arguments *args);
int snapshot_restore(const struct arguments *args);

/* Restores a backup for init. Prints nothing on stdout, and returns errors. */
int snapshot_load(const char *file, const char *data_dir, struct err *err);

/* In doctor.c. */
int doctor_run(const struct arguments *args);
