/*
 * The daemon: puts the layers together, waits, takes them apart.
 *
 *   options -> [fork] -> log -> node -> mount -> "ready" -> wait
 *                                                            |
 *        SIGTERM, SIGINT      exit 0                        <-+
 *        unmounted by others  exit 0                        <-+
 *        removed              exit 3, if asked to           <-'
 *
 *   hand over leadership -> unmount -> node -> log -> exit
 *
 *        the node failed      the status that it asks for, at once
 *
 * A failed node is left as a crash would leave it, which loses nothing that was
 * acknowledged; so is the mount: dead. Were it unmounted, programs would go on
 * writing into the empty directory below it, and be told that all is well.
 *
 * Taking apart may hang: a disk that does not answer holds node_close(), and a
 * program in the mount then waits as well. A watchdog ends that, in the manner
 * of a crash, which loses nothing that was acknowledged.
 *
 * Thread: main; the watchdog; callbacks that only wake main.
 */
#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "fs/config/mount_helper.h"
#include "fs/config/mount_options.h"
#include "fs/config/options.h"
#include "fs/config/token.h"
#include "fs/daemon/daemonize.h"
#include "fs/daemon/log_sink.h"
#include "fs/daemon/rlimits.h"
#include "fs/mount/mount.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "store/base/thread.h"

enum {
	SERVING_TIMEOUT_MS = 60 * 1000,
	SERVING_POLL_MS = 100, /* How soon a start is given up on a signal. */
	STOP_TIMEOUT_MS = 20 * 1000,
	FAULT_STOP_TIMEOUT_MS = 5 * 1000, /* The node is no help any more. */
	FAULT_CALLBACK_MS = 1000,
	DRAIN_TIMEOUT_MS = 1000,
	STDERR_TIMEOUT_MS = 1000,
	HEAP_BYTES_MAX = 32 * 1024 * 1024, /* What is larger is mapped. */
	FREE_BYTES_MAX = 128 * 1024 * 1024,
};

struct app {
	struct options options;
	struct daemon daemon;
	struct logsink sink;
	struct mountpoint mountpoint;
	struct node *node;
	struct fs *fs;
	struct proposal root;
	uint8_t token[TOKEN_MAX];
	size_t token_len;
	int signal_fd;
	int wake_fd; /* Readable: something below has changed. */
	bool is_mounted;

	/* Under the mutex. */
	struct mutex mutex;
	struct cond cond; /* has_stopped or root_is_owned has changed. */
	bool has_fault;
	struct err fault;
	bool was_unmounted; /* From outside. */
	bool was_removed;
	bool has_stopped;
	bool root_is_owned; /* Or was refused: root_status. */
	int root_status;

	/* Of the watchdog; constant while it runs. */
	pthread_t watchdog;
	uint64_t stop_deadline_ms;
	struct err end; /* Why the daemon ends; exit_status 0: all is well. */
};

static void wake(struct app *a)
{
	uint64_t one = 1;
	ssize_t n;

	n = write(a->wake_fd, &one, sizeof(one));
	(void)n; /* It can only be full of wakings already. */
}

/* Or poll(2) would come back at once, for ever. */
static void take_wakings(struct app *a)
{
	uint64_t count;
	ssize_t n;

	n = read(a->wake_fd, &count, sizeof(count));
	(void)n; /* Nothing is there when a signal has come. */
}

/* struct node_config's is_open_cb. */
static bool is_open_cb(void *ctx, uint64_t ino)
{
	struct app *a = ctx;

	return fs_is_open(a->fs, ino);
}

/* struct node_config's grant_cb. */
static void grant_cb(void *ctx, uint64_t session, uint64_t seq)
{
	struct app *a = ctx;

	fs_granted(a->fs, session, seq);
}

/* struct node_config's changed_cb. */
static void changed_cb(void *ctx, const struct store_change *change)
{
	struct app *a = ctx;

	fs_changed(a->fs, change);
}

/* struct node_config's fault_cb. */
static void node_fault_cb(void *ctx, const struct err *err)
{
	struct app *a = ctx;

	mutex_lock(&a->mutex);
	if (!a->has_fault) {
		a->has_fault = true;
		a->fault = *err;
	}
	mutex_unlock(&a->mutex);
	wake(a);
}

/* struct node_config's removed_cb. */
static void removed_cb(void *ctx)
{
	struct app *a = ctx;

	mutex_lock(&a->mutex);
	a->was_removed = true;
	mutex_unlock(&a->mutex);
	wake(a);
}

static void unmounted_cb(void *ctx)
{
	struct app *a = ctx;

	mutex_lock(&a->mutex);
	a->was_unmounted = true;
	mutex_unlock(&a->mutex);
	wake(a);
}

/* True: the node has failed, and *out is why. */
static bool get_fault(struct app *a, struct err *out)
{
	bool has_fault;

	mutex_lock(&a->mutex);
	has_fault = a->has_fault;
	if (has_fault) {
		*out = a->fault;
	}
	mutex_unlock(&a->mutex);
	return has_fault;
}

static bool is_ignored(int signal_number)
{
	struct sigaction action;

	return sigaction(signal_number, NULL, &action) == 0 &&
	       action.sa_handler == SIG_IGN;
}

/*
 * Every thread that is made later inherits what is blocked here, those of
 * libraries too. A shell or nohup that had a signal ignored is respected.
 * SIGHUP says that the terminal has gone; in the background there is none.
 */
static int open_signals(struct app *a, struct err *err)
{
	sigset_t set;
	int rv;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGTERM);
	if (!is_ignored(SIGINT)) {
		(void)sigaddset(&set, SIGINT);
	}
	if (!a->options.foreground) {
		(void)signal(SIGHUP, SIG_IGN);
	} else if (!is_ignored(SIGHUP)) {
		(void)sigaddset(&set, SIGHUP);
	}
	rv = pthread_sigmask(SIG_BLOCK, &set, NULL);
	CHECK(rv == 0);
	a->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	a->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (a->signal_fd < 0 || a->wake_fd < 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_FAILURE, "signalfd: %s", strerror(-rv));
		return rv;
	}
	return 0;
}

/* The signal that asks us to stop, or 0. */
static int next_signal(struct app *a)
{
	struct signalfd_siginfo info;

	if (read(a->signal_fd, &info, sizeof(info)) != (ssize_t)sizeof(info)) {
		return 0;
	}
	logger_event(&a->sink.logger, LOGGER_INFO, "stopping", "signal=%s",
		     sigabbrev_np((int)info.ssi_signo));
	return (int)info.ssi_signo;
}

static int open_node(struct app *a, struct err *err)
{
	const struct options *o = &a->options;
	struct node_config config = {
		.data_dir = o->data_dir,
		.name = o->name,
		.advertise = o->advertise,
		.listen = o->listen,
		.join = o->join,
		.token = a->token,
		.token_len = a->token_len,
		.session_timeout_ms = o->session_timeout_ms,
		.bootstrap = o->bootstrap,
		.request_timeout_ms = o->request_timeout_ms,
		.election_timeout_ms = o->election_timeout_ms,
		.heartbeat_ms = o->heartbeat_interval_ms,
		.value_max_bytes = o->value_max_bytes,
		.quota_bytes = o->quota_bytes,
		.inodes_max = o->inodes_max,
		.disk_reserve_bytes = o->disk_reserve_bytes,
		.logger = &a->sink.logger,
		.ctx = a,
		.is_open_cb = is_open_cb,
		.grant_cb = grant_cb,
		.changed_cb = changed_cb,
		.removed_cb = removed_cb,
		.fault_cb = node_fault_cb,
	};

	return node_open(&a->node, &config, err);
}

/* The fault that node_wait_serving() spoke of may be still on its way. */
static int refuse_fault(struct app *a, struct err *err)
{
	struct pollfd woken = {.fd = a->wake_fd, .events = POLLIN};

	(void)poll(&woken, 1, FAULT_CALLBACK_MS);
	if (!get_fault(a, err)) {
		err_set(err, ERR_EXIT_FAILURE, "the node has failed");
	}
	return -EIO;
}

/*
 * One of several members does not wait for the others for longer than any call
 * would, or than a start may take: mounted, it says in .status what it lacks.
 */
static bool may_mount_without_quorum(struct app *a, uint64_t waited_ms)
{
	struct node_status status;

	node_status(a->node, &status);
	return status.voters > 1 &&
	       (waited_ms >= a->options.request_timeout_ms ||
		waited_ms >= SERVING_TIMEOUT_MS);
}

/* Errors: -EINTR by a signal; -ETIMEDOUT; -EIO. */
static int wait_serving(struct app *a, struct err *err)
{
	uint64_t began_ms = clock_ms();
	struct node_status status;
	uint64_t waited_ms;
	int rv;

	do {
		rv = node_wait_serving(a->node, SERVING_POLL_MS);
		if (rv == 0) {
			return 0;
		}
		waited_ms = clock_ms() - began_ms;
		if (rv == -ETIMEDOUT &&
		    may_mount_without_quorum(a, waited_ms)) {
			logger_event(&a->sink.logger, LOGGER_WARNING,
				     "no-quorum", "%s",
				     "mounting without: calls will fail");
			return 0;
		}
		if (rv != -ETIMEDOUT) {
			return refuse_fault(a, err);
		}
		if (next_signal(a) != 0) {
			err_set(err, ERR_EXIT_FAILURE,
				"stopped by a signal before it was ready");
			return -EINTR;
		}
	} while (waited_ms < SERVING_TIMEOUT_MS);
	node_status(a->node, &status);
	err_set(err, ERR_EXIT_FAILURE, "not ready after %d s: state %s%s%s",
		SERVING_TIMEOUT_MS / 1000, node_state_name(status.state),
		status.reason[0] == '\0' ? "" : ": ", status.reason);
	return -ETIMEDOUT;
}

static void root_owned_cb(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct app *a = CONTAINER_OF(p, struct app, root);

	mutex_lock(&a->mutex);
	a->root_is_owned = true;
	a->root_status = status == 0 ? result->verdict : status;
	cond_signal(&a->cond);
	mutex_unlock(&a->mutex);
}

/*
 * The tree of a new cluster belongs to whoever made it: if that is not root,
 * nobody else could ever write to it. Once it was changed in any way it is left
 * as it is.
 */
static int own_root(struct app *a, struct err *err)
{
	struct inode root;
	int rv;

	if (!a->options.bootstrap || geteuid() == 0 ||
	    store_applied_index(node_store(a->node)) == 0 ||
	    store_getattr(node_store(a->node), NULL, STORE_ROOT_INO, &root) !=
		    0 ||
	    root.change != 0) {
		return 0;
	}
	a->root = (struct proposal){
		.command = {.type = COMMAND_SETATTR,
			    .ino = STORE_ROOT_INO,
			    .set = COMMAND_SET_UID | COMMAND_SET_GID,
			    .uid = geteuid(),
			    .gid = getegid()},
		.cb = root_owned_cb,
	};
	node_propose(a->node, &a->root);
	mutex_lock(&a->mutex);
	while (!a->root_is_owned) { /* It is answered in any case. */
		cond_wait(&a->cond, &a->mutex);
	}
	rv = a->root_status;
	mutex_unlock(&a->mutex);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE,
			"the root directory could not be given to user %ld: %s",
			(long)geteuid(), strerror(-rv));
	}
	return rv;
}

/* Whatever it has done when it fails, stop() undoes. */
static int start(struct app *a, struct err *err)
{
	const struct options *o = &a->options;
	const struct logger *logger = &a->sink.logger;
	int rv;

	logger_event(logger, LOGGER_INFO, "starting",
		     "version=%s name=%s data-dir=%s", HUFFLERAFT_VERSION,
		     o->name, o->data_dir);
	rlimits_warn(logger);
	rv = token_read(o->token_file, a->token, &a->token_len, err);
	if (rv != 0) {
		return rv;
	}
	a->fs = fs_new(o, logger);
	rv = open_node(a, err);
	if (rv != 0) {
		return rv;
	}
	rv = wait_serving(a, err);
	if (rv == 0) {
		rv = own_root(a, err);
	}
	if (rv != 0) {
		return rv;
	}
	fs_on_unmounted(a->fs, unmounted_cb, a);
	rv = fs_mount(a->fs, a->node, &a->mountpoint, err);
	if (rv != 0) {
		return rv;
	}
	a->is_mounted = true;
	logger_event(logger, LOGGER_INFO, "mounted", "mountpoint=%s options=%s",
		     o->mountpoint, o->mount_options);
	rv = daemon_tell_ready(&a->daemon, logger->fd);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE,
			"nobody waited for it to be ready");
		return rv;
	}
	mountpoint_commit(&a->mountpoint);
	return 0;
}

/* Returns when there is a reason to end, with a->end filled. */
static void wait_for_end(struct app *a)
{
	struct pollfd fds[] = {
		{.fd = a->signal_fd, .events = POLLIN},
		{.fd = a->wake_fd, .events = POLLIN},
	};
	bool was_unmounted;
	bool was_removed;

	for (;;) {
		(void)poll(fds, ARRAY_SIZE(fds), -1);
		take_wakings(a); /* Before looking why: none is missed. */
		if (get_fault(a, &a->end)) {
			return;
		}
		mutex_lock(&a->mutex);
		was_unmounted = a->was_unmounted;
		was_removed = a->was_removed;
		mutex_unlock(&a->mutex);
		if (was_removed && a->options.exit_on_remove) {
			err_set(&a->end, ERR_EXIT_REMOVED,
				"removed from the cluster");
			return;
		}
		if (was_unmounted) {
			logger_event(&a->sink.logger, LOGGER_INFO, "stopping",
				     "unmounted=%s", a->options.mountpoint);
			return;
		}
		if (next_signal(a) != 0) {
			return;
		}
	}
}

/*
 * Watchdog
 */

static void *watchdog_thread(void *arg)
{
	struct app *a = arg;
	bool has_stopped;
	int rv = 0;

	mutex_lock(&a->mutex);
	while (!a->has_stopped && rv == 0) {
		rv = cond_wait_until(&a->cond, &a->mutex, a->stop_deadline_ms);
	}
	has_stopped = a->has_stopped;
	mutex_unlock(&a->mutex);
	if (has_stopped) {
		return NULL;
	}
	logger_event(&a->sink.logger, LOGGER_ERROR, "stop-abandoned",
		     "reason=%s", "a disk or a program did not let go in time");
	mountpoint_unmount(&a->mountpoint, true);
	if (a->end.exit_status == 0) {
		err_set(&a->end, ERR_EXIT_FAILURE, "could not stop in time");
	}
	daemon_tell_failed(&a->daemon, &a->end);
	logsink_close(&a->sink);
	_exit((int)a->end.exit_status);
}

static void stop(struct app *a)
{
	struct err fault;
	bool has_watchdog;

	daemon_tell_stopping();
	a->stop_deadline_ms =
		clock_ms() + (get_fault(a, &fault) ? FAULT_STOP_TIMEOUT_MS
						   : STOP_TIMEOUT_MS);
	has_watchdog =
		thread_start(&a->watchdog, "watchdog", watchdog_thread, a) == 0;
	if (a->is_mounted) {
		mountpoint_remove_covered(&a->mountpoint);
		/*
		 * First of all: whatever unmounting waits for, the others do
		 * not wait for a leader.
		 */
		node_leave(a->node);
		fs_unmount(a->fs);
	}
	node_close(a->node);
	fs_free(a->fs);
	mutex_lock(&a->mutex);
	a->has_stopped = true;
	cond_signal(&a->cond);
	mutex_unlock(&a->mutex);
	if (has_watchdog) {
		(void)pthread_join(a->watchdog, NULL);
	}
}

/* What waits has been answered, or will be in a moment. */
static void leave(struct app *a)
{
	daemon_tell_stopping();
	fs_drain(a->fs, DRAIN_TIMEOUT_MS);
	logger_event(&a->sink.logger, LOGGER_INFO, "stopped",
		     "exit-status=%d mount=left-dead", (int)a->end.exit_status);
	logsink_close(&a->sink);
	_exit((int)a->end.exit_status);
}

/* Also to the terminal, if the log goes elsewhere or could not be opened. */
static void log_failure(const struct app *a)
{
	const struct logger *logger = &a->sink.logger;
	struct pollfd writable = {.fd = STDERR_FILENO, .events = POLLOUT};

	logger_event(logger, LOGGER_ERROR, "failed", "exit-status=%d reason=%s",
		     (int)a->end.exit_status, a->end.text);
	if (a->options.foreground && logger->fd != STDERR_FILENO &&
	    poll(&writable, 1, STDERR_TIMEOUT_MS) == 1) {
		(void)fprintf(stderr, "huffleraft: %s\n", a->end.text);
	}
}

/* From the fork to the end. Returns the exit status. */
static int run(struct app *a)
{
	const struct options *o = &a->options;
	struct err err = {0};
	int rv;

	a->mountpoint =
		(struct mountpoint){.options = o, .logger = &a->sink.logger};
	rv = logsink_open(&a->sink, o->log_file, !o->foreground, o->log_level,
			  &err);
	if (rv == 0) {
		rv = open_signals(a, &err);
	}
	if (rv == 0) {
		rv = start(a, &err);
	}
	if (rv == 0) {
		wait_for_end(a);
	} else if (rv != -EINTR || !o->foreground) {
		a->end = err; /* Else it ends as it was asked to. */
	}
	if (a->end.exit_status != 0) {
		log_failure(a);
	}
	if (rv == 0 && get_fault(a, &err)) {
		leave(a);
	}
	stop(a);
	if (a->end.exit_status == 0 && get_fault(a, &a->end)) {
		log_failure(a); /* It came while all was made durable. */
	}
	logger_event(&a->sink.logger, LOGGER_INFO, "stopped", "exit-status=%d",
		     (int)a->end.exit_status);
	/* The log is complete when the command returns. */
	logsink_close(&a->sink);
	daemon_tell_failed(&a->daemon, &a->end);
	return (int)a->end.exit_status;
}

/* Before there is a log: to the terminal. Returns the exit status. */
static int complain(const struct app *a, const struct err *err)
{
	(void)fprintf(stderr, "huffleraft: %s\n%s", err->text,
		      err->exit_status == ERR_EXIT_USAGE
			      ? "Try 'huffleraft --help'.\n"
			      : "");
	return daemon_exit_status(&a->daemon, (int)err->exit_status);
}

/*
 * What large values need is freed and asked for again a hundred times a second.
 * To give it back to the kernel in between costs more than all copying of it.
 * Source: mallopt(3); measured by tests/bench/run_large.sh.
 */
static void keep_memory(void)
{
	/* Sanitizers' malloc() has no such settings, and says so. */
	(void)mallopt(M_MMAP_THRESHOLD, HEAP_BYTES_MAX);
	(void)mallopt(M_TRIM_THRESHOLD, FREE_BYTES_MAX);
}

int main(int argc, char **argv)
{
	static struct app app;
	struct err err;

	keep_memory();
	daemon_prepare(&app.daemon);
	mutex_init(&app.mutex);
	cond_init(&app.cond);
	app.daemon.for_mount = mount_helper_is(argv[0]);
	if (options_parse(&app.options, argc, argv, &err) != 0) {
		return complain(&app, &err);
	}
	if (app.options.show_help) {
		options_print_help();
		return 0;
	}
	if (app.options.show_version) {
		printf("huffleraft %s\n", HUFFLERAFT_VERSION);
		return 0;
	}
	if (app.options.verbose) {
		printf("huffleraft: %s on %s, data in %s\n", app.options.source,
		       app.options.mountpoint, app.options.data_dir);
		(void)fflush(stdout); /* Else the child would print it too. */
	}
	if (app.options.fake) {
		return 0;
	}
	if ((app.options.mount_flags & MOUNT_REMOUNT) != 0) {
		return mountpoint_remount(app.options.mountpoint,
					  app.options.mount_flags,
					  app.options.remount_mask, &err) == 0
			       ? 0
			       : complain(&app, &err);
	}
	if (rlimits_check(&err) != 0) {
		return complain(&app, &err);
	}
	if (!app.options.foreground && daemon_detach(&app.daemon, &err) != 0) {
		return complain(&app, &err);
	}
	return run(&app);
}
