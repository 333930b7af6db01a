/*
 * The state of the daemon's process, shared by main.c, start.c and stop.c.
 *
 * Thread: main, the opener (start.c) and the watchdog (stop.c). The callbacks
 * run on threads of the node and the mount.
 */
#pragma once

#include <stdatomic.h>

#include "fs/config/options.h"
#include "fs/daemon/daemonize.h"
#include "fs/daemon/http.h"
#include "fs/daemon/log_sink.h"
#include "fs/mount/mount.h"
#include "fs/mount/mountpoint.h"
#include "store/base/thread.h"

struct app {
	char **argv;
	struct options options;
	struct daemon daemon;
	struct log_sink sink;
	struct mountpoint mountpoint;
	struct node *node;
	struct mount *mount;
	struct http http;
	struct proposal root_chown;
	uint64_t started_ms;
	uint64_t next_report_ms; /* When a slow start is next reported. */
	/* The opener's result. */
	int open_status;
	struct err open_err;
	int signal_fd;
	int wake_fd; /* An eventfd; callbacks use it to wake the main thread. */
	bool is_mounted;
	bool is_reloaded; /* It continues from a saved state. */
	bool was_aborted; /* See mount_was_aborted(). */
	/*
	 * Something other than the daemon has unmounted or aborted the mount.
	 */
	atomic_bool was_unmounted;
	atomic_bool was_removed;
	atomic_bool began_serving;

	/* Protected by the mutex. */
	struct mutex mutex;
	/* Signals has_opened, has_stopped and root_chown_done. */
	struct cond cond;
	bool has_opened;
	bool has_fault;
	struct err fault;
	bool has_stopped;
	bool root_chown_done; /* Its result is in root_chown_status. */
	int root_chown_status;

	/* Constant while the watchdog runs. */
	pthread_t watchdog;
	uint64_t stop_deadline_ms;
	struct err exit_reason; /* Its exit_status is 0 without an error. */
};

/* ---- app.c ------------------------------------------------------------ */

struct node_config app_node_config(struct app *a);
void app_unmounted_cb(void *ctx);
bool app_has_keeper(const struct app *a);

/* Returns true if the node has failed, and copies the cause to *out. */
bool app_get_fault(struct app *a, struct err *out);

/*
 * Blocks the termination signals and opens signal_fd and wake_fd. All threads
 * started later, including those of libraries, inherit the signal mask.
 *
 * SIGINT and SIGHUP stay ignored if the shell or nohup(1) ignored them. In the
 * background there is no terminal to lose, so SIGHUP is always ignored. With a
 * keeper, SIGHUP asks the keeper for a reload, and stays blocked in the daemon.
 */
int app_open_signals(struct app *a, struct err *err);

/*
 * Logs and returns a pending termination signal. Returns 0 if there is none.
 *
 * The systemd units send SIGINT for a restart. The daemon then leaves a dead
 * mount, on which calls fail, until the next daemon replaces it. No program
 * thus sees an empty directory.
 */
int app_next_signal(struct app *a);

/* ---- start.c ---------------------------------------------------------- */

/* Opens the node and mounts it. After an error, app_stop() cleans up. */
int app_start(struct app *a, struct err *err);

/*
 * With --bootstrap-expect, gives the root directory to the daemon's user once
 * the node serves. app_start() cannot do that, because the cluster does not
 * exist yet at the start.
 */
void app_chown_root_once_serving(struct app *a);

/* ---- stop.c ----------------------------------------------------------- */

void app_stop(struct app *a);

/*
 * Exits without unmounting, after the node has failed or the FUSE connection
 * was aborted. A failed node fails all pending requests, so this first waits
 * briefly for their replies to reach the kernel.
 */
void app_exit_after_fault(struct app *a);

/*
 * Logs why the daemon exits. In the foreground, also prints the reason on
 * stderr if the log goes elsewhere or could not be opened.
 */
void app_log_failure(const struct app *a);

/*
 * Saves the state and executes the installed program. After an error it exits,
 * which the keeper treats as a crash.
 */
[[noreturn]] void app_hand_over(struct app *a);
