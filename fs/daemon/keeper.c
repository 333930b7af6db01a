/*
 * The keeper's loop. When a daemon ends, the keeper starts another one if all
 * of this holds, and otherwise exits:
 *
 * - The node has been up, and the daemon did not exit with an error during its
 *   start.
 * - Nobody asked the daemon to stop, and its exit status names no permanent
 *   error.
 * - No program held a lock, except under fs/ipc/lock_ioctl.h. Such a program
 *   cannot be told that its lock is lost, so its service has to be restarted
 *   along with ours.
 * - The daemon is not in a crash loop.
 *
 * While no daemon runs, calls on the mount wait for the next one, some of them
 * unkillably. After the request timeout the keeper ends the FUSE connection,
 * which fails them with ENOTCONN. keeper_link.h explains "connection" and
 * "channel".
 */
#include "fs/daemon/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/daemon/log_sink.h"
#include "fs/daemon/reload.h"
#include "fs/ipc/reload_socket.h"
#include "fs/mount/keeper_link.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "store/base/process.h"
#include "store/base/thread.h"

enum {
	/* More restarts than this within the period are a crash loop. */
	RESTARTS_MAX = 5,
	RESTARTS_PERIOD_MS = 10 * 1000,
	EXIT_SIGNAL_BASE = 128,
	TICK_MS = 200,
};

enum phase {
	PHASE_STARTING,
	PHASE_SERVING,
	PHASE_ASKED, /* The daemon checks a reload, and saves its state. */
	/* The new daemon is starting, with the saved state or a channel. */
	PHASE_RESUMING,
	/* The new daemon serves, and the reload waits for a quorum. */
	PHASE_RESUMED,
};

struct keeper {
	struct daemon *daemon;
	char **argv;
	struct log_sink sink;
	struct keeper_link link;
	int signal_fd;
	int stderr_fd; /* In the foreground, the original one. Otherwise -1. */

	pid_t pid; /* The daemon; 0: the last one has ended. */
	enum phase phase;
	bool has_been_up;
	bool is_stopping;
	struct err failure; /* Why the daemon ends, if it does. */
	uint64_t period_end_ms;
	unsigned restarts_n; /* In that period. */

	/* See keeper_link.h. Both are -1 if no mount is kept. */
	int connection_fd;
	int channel_fd;       /* Only during a reload. */
	uint64_t deadline_ms; /* Of the wait for a daemon; 0: none. */

	int listen_fd;
	int client_fd; /* The huffctl that waits for this reload, or -1. */
	bool wants_reload;
};

static void close_fd(int *fd)
{
	if (*fd >= 0) {
		(void)close(*fd);
	}
	*fd = -1;
}

static int fail(struct keeper *k, const char *what, int rv)
{
	err_set(&k->failure, ERR_EXIT_FAILURE, "%s: %s", what, strerror(-rv));
	return rv;
}

/* ---- The mount -------------------------------------------------------- */

static void begin_wait(struct keeper *k)
{
	if (k->connection_fd >= 0 && k->deadline_ms == 0) {
		k->deadline_ms = clock_ms() + k->link.page->request_timeout_ms;
	}
}

static void release_mount(struct keeper *k)
{
	close_fd(&k->channel_fd);
	close_fd(&k->connection_fd);
	k->deadline_ms = 0;
}

/*
 * Returns true unless the daemon's main thread has ended. SIGCHLD is not
 * enough, because it is not sent while another thread is blocked in the kernel:
 * on a disk, or on a page that only this daemon could have supplied
 * (page_cache.h).
 */
static bool daemon_is_alive(struct keeper *k)
{
	pthread_mutex_t *alive = &k->link.page->alive;
	const int rv = pthread_mutex_trylock(alive);

	if (rv == EOWNERDEAD) {
		(void)pthread_mutex_consistent(alive);
	}
	if (rv != EBUSY) {
		(void)pthread_mutex_unlock(alive);
	}
	return rv == EBUSY;
}

static void end_overdue_wait(struct keeper *k)
{
	struct pollfd ended = {.fd = k->connection_fd};

	if (k->deadline_ms == 0 || clock_ms() < k->deadline_ms) {
		return;
	}
	logger_event(&k->sink.logger, LOGGER_ERROR, "mount-released",
		     "reason=\"%s\"", "no daemon within the request timeout");
	/* The daemon must not go on with a mount that we have given up. */
	if (k->phase == PHASE_RESUMING) {
		err_set(&k->failure, ERR_EXIT_FAILURE,
			"the start exceeded the request timeout");
		(void)kill(k->pid, SIGKILL);
		close_fd(&k->link.socket_fd); /* Ignore a late KEEPER_READY. */
	}
	/*
	 * Abort the connection, because a daemon that cannot exit still holds
	 * its channel. Do so only while the mount exists: after an unmount, the
	 * device number may belong to another file system.
	 */
	if (poll(&ended, 1, 0) == 0) {
		int fd = mountpoint_open_abort(k->link.page->device);

		(void)!write(fd, "1", 1);
		close_fd(&fd);
	}
	release_mount(k);
}

/*
 * Sends the daemon a channel. The keeper keeps no copy, so that the requests in
 * flight fail if the daemon dies.
 */
static void send_channel(struct keeper *k)
{
	uint32_t original = (uint32_t)k->connection_fd;

	if (k->channel_fd < 0 && k->connection_fd >= 0) {
		k->channel_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
		if (ioctl(k->channel_fd, FUSE_DEV_IOC_CLONE, &original) != 0) {
			release_mount(k);
		}
	}
	if (k->channel_fd >= 0) {
		k->phase = PHASE_RESUMING;
	}
	(void)keeper_link_send(&k->link, KEEPER_CHANNEL, "", k->channel_fd);
	close_fd(&k->channel_fd);
}

/* ---- Requests for a reload -------------------------------------------- */

/*
 * Listens for huffctl's requests for a reload. If another process has taken the
 * socket's name, this only warns, because SIGHUP still reloads.
 */
static void listen_for_clients(struct keeper *k)
{
	struct sockaddr_un address;
	const socklen_t len = reload_socket_address(getpid(), &address);

	k->listen_fd = socket(AF_UNIX,
			      SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (k->listen_fd < 0 ||
	    bind(k->listen_fd, (struct sockaddr *)&address, len) != 0 ||
	    listen(k->listen_fd, SOMAXCONN) != 0) {
		logger_event(&k->sink.logger, LOGGER_WARNING,
			     "reload-unavailable", "reason=\"%s\"",
			     strerror(errno));
		close_fd(&k->listen_fd);
	}
}

static void answer_client(struct keeper *k, int exit_status, const char *text)
{
	char packet[1 + ERR_TEXT_MAX];

	if (k->client_fd >= 0) {
		(void)snprintf(packet, sizeof(packet), "%c%s", exit_status,
			       text);
		(void)send(k->client_fd, packet, 1 + strlen(packet + 1), 0);
	}
	close_fd(&k->client_fd);
}

/*
 * Accepts a request for a reload from root or the daemon's user. A client with
 * process ID 0 is in a PID namespace that we cannot see. It is refused, because
 * in that namespace the ID in the socket's name means another keeper.
 */
static void accept_client(struct keeper *k)
{
	struct ucred peer = {0};
	socklen_t len = sizeof(peer);

	k->client_fd =
		accept4(k->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
	(void)getsockopt(k->client_fd, SOL_SOCKET, SO_PEERCRED, &peer, &len);
	if (peer.pid != 0 && (peer.uid == 0 || peer.uid == geteuid())) {
		k->wants_reload = true;
	} else {
		answer_client(k, ERR_EXIT_DENIED,
			      "only root and the daemon's user may reload it");
	}
}

/* ---- The daemon ------------------------------------------------------- */

/*
 * Starts the daemon. It inherits our blocked signals, so no signal is lost
 * during its start.
 */
static int spawn_daemon(struct keeper *k, int socket_fd)
{
	struct keeper_page *page = k->link.page;
	const struct process daemon = {
		.argv = (const char *const *)k->argv,
		.path = reload_program(),
		.fds = {{k->link.page_fd, k->link.page_fd},
			{page->ledger_fd, page->ledger_fd},
			{socket_fd, socket_fd},
			{k->stderr_fd, STDERR_FILENO}},
		.fds_n = k->stderr_fd >= 0 ? 4 : 3,
	};

	page->socket_fd = socket_fd;
	page->state_fd = -1;
	return process_start(&daemon, &k->pid);
}

static void start_daemon(struct keeper *k)
{
	int fds[2] = {-1, -1};
	const int rv =
		socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) == 0
			? spawn_daemon(k, fds[1])
			: -errno;

	k->phase = PHASE_STARTING;
	k->failure = (struct err){0};
	k->link.socket_fd = fds[0];
	close_fd(&fds[1]);
	if (rv != 0) {
		k->pid = 0;
		(void)fail(k, reload_program(), rv);
		logger_event(&k->sink.logger, LOGGER_ERROR, "not-restarting",
			     "exit-status=%d reason=\"%s\"",
			     (int)k->failure.exit_status, k->failure.text);
	}
}

static void handle_message(struct keeper *k, struct keeper_message *m)
{
	switch (m->type) {
	case KEEPER_MOUNTED:
		k->connection_fd = m->fd;
		k->has_been_up = true;
		return;
	case KEEPER_PAUSED:
		k->channel_fd = m->fd;
		k->phase = PHASE_RESUMING;
		begin_wait(k);
		return;
	case KEEPER_ASK:
		send_channel(k);
		break;
	case KEEPER_LOG:
		log_sink_redirect(&k->sink, m->fd);
		(void)logger_level_parse(m->text, &k->sink.logger.level);
		break;
	case KEEPER_PROGRESS:
		daemonize_notify_progress(k->daemon, m->text);
		break;
	case KEEPER_RESUMED:
		k->phase = PHASE_RESUMED;
		k->deadline_ms = 0;
		break;
	case KEEPER_READY:
		k->phase = PHASE_SERVING;
		k->has_been_up = true;
		k->deadline_ms = 0;
		answer_client(k, 0, "");
		if (daemonize_notify_ready(k->daemon, k->sink.logger.fd) != 0) {
			(void)kill(k->pid, SIGTERM);
		}
		break;
	case KEEPER_REFUSED:
		if (k->phase == PHASE_ASKED) {
			/*
			 * In any other phase, a KEEPER_READY follows and
			 * changes the phase.
			 */
			k->phase = PHASE_SERVING;
		}
		answer_client(k, ERR_EXIT_USAGE, m->text);
		break;
	case KEEPER_STOPPING:
		k->is_stopping = true;
		release_mount(k);
		daemonize_notify_stopping(k->daemon);
		break;
	case KEEPER_FAILED:
		err_set(&k->failure, 0, "%s", m->text);
		/* Start the timeout now: a hung disk can delay the exit. */
		begin_wait(k);
		break;
	default:
		break;
	}
	close_fd(&m->fd);
}

static void read_messages(struct keeper *k)
{
	struct keeper_message message;
	int rv;

	while ((rv = keeper_link_receive(&k->link, &message)) == 0) {
		handle_message(k, &message);
	}
	if (rv == -EPIPE) {
		close_fd(&k->link.socket_fd);
	}
}

/* Returns why no daemon may follow the one that has ended, or NULL. */
static const char *why_final(struct keeper *k, bool was_killed)
{
	const enum err_exit status = k->failure.exit_status;
	const bool was_starting =
		k->phase == PHASE_STARTING || k->phase == PHASE_RESUMING;

	if (!k->has_been_up || (was_starting && !was_killed)) {
		return "the daemon did not start";
	}
	if (status == ERR_EXIT_USAGE || status == ERR_EXIT_REMOVED ||
	    status == ERR_EXIT_MISMATCH) {
		return "the error is permanent";
	}
	if (k->link.page->lock_owners != 0) {
		return "programs held locks";
	}
	if (clock_ms() >= k->period_end_ms) {
		k->period_end_ms = clock_ms() + RESTARTS_PERIOD_MS;
		k->restarts_n = 0;
	}
	return ++k->restarts_n > RESTARTS_MAX ? "it crashes repeatedly" : NULL;
}

static void daemon_ended(struct keeper *k, int status)
{
	const char *reason;

	read_messages(k);
	close_fd(&k->link.socket_fd);
	close_fd(&k->channel_fd);
	k->pid = 0;
	k->failure.exit_status = WIFEXITED(status)
					 ? WEXITSTATUS(status)
					 : EXIT_SIGNAL_BASE + WTERMSIG(status);
	if (WIFSIGNALED(status) && k->failure.text[0] == '\0') {
		err_append(&k->failure,
			   "the daemon was killed by signal %d (%s)",
			   WTERMSIG(status), strsignal(WTERMSIG(status)));
	}
	if (k->is_stopping) {
		return;
	}
	reason = why_final(k, WIFSIGNALED(status));
	if (reason != NULL) {
		logger_event(&k->sink.logger, LOGGER_ERROR, "not-restarting",
			     "exit-status=%d reason=\"%s\"",
			     (int)k->failure.exit_status, reason);
		return;
	}
	logger_event(&k->sink.logger, LOGGER_WARNING, "restarting",
		     "exit-status=%d", (int)k->failure.exit_status);
	answer_client(k, ERR_EXIT_FAILURE, k->failure.text);
	begin_wait(k);
	start_daemon(k);
}

/* ---- The loop --------------------------------------------------------- */

static void read_signals(struct keeper *k)
{
	struct signalfd_siginfo info;
	int status;
	pid_t pid;

	while (read(k->signal_fd, &info, sizeof(info)) > 0) {
		if (info.ssi_signo == SIGHUP) {
			k->wants_reload = true;
		} else if (info.ssi_signo != SIGCHLD) {
			k->is_stopping = true;
			(void)kill(k->pid, (int)info.ssi_signo);
		}
	}
	/* Reap all children: as a container's PID 1, we inherit others too. */
	while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
		if (pid == k->pid) {
			daemon_ended(k, status);
		}
	}
}

/*
 * Runs one round of the loop. A further request for a reload waits until the
 * daemon serves again.
 */
static void run_once(struct keeper *k)
{
	const bool is_idle = k->phase == PHASE_SERVING && !k->is_stopping;
	struct pollfd fds[] = {
		{.fd = is_idle ? k->listen_fd : -1, .events = POLLIN},
		{.fd = k->link.socket_fd, .events = POLLIN},
		{.fd = k->signal_fd, .events = POLLIN},
	};

	if (is_idle && k->wants_reload) {
		k->wants_reload = false;
		k->phase = PHASE_ASKED;
		(void)keeper_link_send(&k->link, KEEPER_RELOAD, "", -1);
		return;
	}
	(void)poll(fds, ARRAY_SIZE(fds), TICK_MS);
	if (fds[0].revents != 0) {
		accept_client(k);
	}
	if (!daemon_is_alive(k)) {
		begin_wait(k);
	}
	read_messages(k);
	end_overdue_wait(k);
	read_signals(k);
}

static int open_page(struct keeper *k)
{
	const int fd = memfd_create("huffleraft-keeper", MFD_CLOEXEC);
	const int ledger_fd = memfd_create("huffleraft-ledger", MFD_CLOEXEC);
	pthread_mutexattr_t robust;
	char number[16];

	if (fd < 0 || ledger_fd < 0 || ftruncate(fd, KEEPER_PAGE_BYTES) != 0 ||
	    keeper_link_map(&k->link, fd) != 0) {
		return fail(k, "memfd_create", -errno);
	}
	k->link.page->version = KEEPER_VERSION;
	k->link.page->keeper_pid = getpid();
	k->link.page->ledger_fd = ledger_fd;
	(void)pthread_mutexattr_init(&robust);
	(void)pthread_mutexattr_setpshared(&robust, PTHREAD_PROCESS_SHARED);
	(void)pthread_mutexattr_setrobust(&robust, PTHREAD_MUTEX_ROBUST);
	(void)pthread_mutex_init(&k->link.page->alive, &robust);
	(void)snprintf(number, sizeof(number), "%d", fd);
	CHECK(setenv(KEEPER_VARIABLE, number, 1) == 0);
	return 0;
}

static int open_signals(struct keeper *k)
{
	sigset_t set;

	daemonize_stop_signals(&set);
	(void)sigaddset(&set, SIGHUP);
	(void)sigaddset(&set, SIGCHLD);
	CHECK(pthread_sigmask(SIG_BLOCK, &set, NULL) == 0);
	k->signal_fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	return k->signal_fd < 0 ? fail(k, "signalfd", -errno) : 0;
}

int keeper_run(const struct options *o, struct daemon *daemon, char **argv)
{
	static struct keeper k = {
		.connection_fd = -1,
		.channel_fd = -1,
		.client_fd = -1,
	};

	k.daemon = daemon;
	k.argv = argv;
	k.stderr_fd =
		o->foreground ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0) : -1;
	if (open_signals(&k) == 0 && open_page(&k) == 0 &&
	    log_sink_open(&k.sink, o->log_file, !o->foreground, o->log_level,
			  &k.failure) == 0) {
		listen_for_clients(&k);
		start_daemon(&k);
	} else if (o->foreground) {
		(void)fprintf(stderr, "huffleraft: %s\n", k.failure.text);
	}
	while (k.pid != 0) {
		run_once(&k);
	}
	release_mount(&k);
	answer_client(&k, ERR_EXIT_FAILURE, k.failure.text);
	log_sink_close(&k.sink);
	daemonize_notify_failed(daemon, &k.failure);
	return (int)k.failure.exit_status;
}
