/*
 * The daemon's part in --keep-mount: it attaches to the keeper, and replaces
 * itself with the installed program when the keeper asks for a reload.
 *
 *   old program                         new program
 *   reload_check() ---- as a child ---> reload_answer_check(), and exits
 *   saves its state, closes the node
 *   reload_exec() ----- execve(2) ----> reload_begin(), restores the state
 *
 * The saved state stays within one process, across its execve(2). A crash
 * therefore discards it.
 *
 * Thread: main.
 */
#pragma once

#include "fs/config/options.h"
#include "fs/mount/keeper_link.h"

/* Returns the path by which this program was started. */
const char *reload_program(void);

/*
 * Fills `link` if the environment names a keeper, and removes that variable.
 * Sets *is_check if this process is only to answer a check. The process is
 * killed when the keeper dies, so that killing the keeper kills the node.
 * Errors: `err` is filled. Must precede options_parse().
 */
int reload_attach(struct keeper_link *link, bool *is_check, struct err *err);

/*
 * From now on, if the keeper dies, the daemon aborts the mount's connection
 * before it kills itself. Without the abort, a daemon that is invalidating a
 * page could not exit.
 */
void reload_guard_mount(const struct keeper_link *link);

/*
 * Counts this daemon in the keeper's page (its "epoch"), and records the
 * settings there for later daemons.
 * Errors: -EINVAL, with `err` filled, if this program and these settings cannot
 * follow the last daemon.
 */
int reload_begin(const struct keeper_link *link, const struct options *o,
		 struct err *err);

/*
 * Has the installed program check that it could take over. Gives up if
 * `cancel_fd` becomes readable. Errors: -EINVAL, with the reason in `err`.
 */
int reload_check(const struct keeper_link *link, char **argv,
		 unsigned cluster_version, int cancel_fd, struct err *err);

/*
 * Leaves `inotify` off if the mount runs without it, and only its default would
 * turn it on. Release 0.17.0 had the other default, and its mounts can reload.
 */
void reload_keep_defaults(const struct keeper_link *link, struct options *o);

/*
 * Answers that check, once check_config() has accepted `o`.
 * Errors: as reload_begin(). The caller prints the text on stderr.
 */
int reload_answer_check(const struct keeper_link *link, const struct options *o,
			struct err *err);

/* Notes for reload_resumed() whether the node already lacks a quorum. */
void reload_note_quorum(const struct keeper_link *link, struct node *node);

/*
 * Tells the keeper that the new daemon serves. Returns the clock_ms() by which
 * the node must regain its quorum for the reload to succeed. Returns 0 if no
 * quorum is required: the node already lacked one before this reload, and not
 * because of an earlier reload.
 */
uint64_t reload_resumed(const struct keeper_link *link, const struct options *o,
			const struct node_memory *inherited);

/*
 * Executes the installed program, which inherits `state_fd`. Returns only after
 * an error, with `err` filled.
 */
void reload_exec(const struct keeper_link *link, char **argv, int state_fd,
		 struct err *err);

/* Explains in `err` why no new daemon can follow once the data is deleted. */
void reload_explain_lost_data(const struct options *o, struct err *err);
