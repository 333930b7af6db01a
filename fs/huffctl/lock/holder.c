/*
 * The holder process of state.h, which takes, confirms and releases the lock.
 * Its exit closes the descriptors.
 */
#include "fs/huffctl/lock/holder.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/time.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/client/path.h"
#include "fs/huffctl/lock/record.h"
#include "fs/ipc/lock_ioctl.h"
#include "store/base/random.h"
#include "store/base/thread.h"

enum {
	STALL_MS = 3 * LOCK_PROBE_MS,
	RECORD_RETRY_MS = 300, /* The total time for writing the record. */
	RECORD_PAUSE_MS = 80,  /* The longest pause between two attempts. */
};

struct holder {
	struct locked_file file;
	struct lock_state *state;
	_Atomic uint64_t probed_ms; /* When the last good probe began. */
};

[[noreturn]] static void give_up(const struct holder *h, enum err_exit status,
				 const char *why)
{
	err_set(&h->state->err, status, "%s/%s: %s", h->file.mount,
		h->file.path, why);
	_exit(0);
}

/* Ends the attempt if `rv` is an error. */
static void require(const struct holder *h, int rv)
{
	if (rv >= 0) {
		return;
	}
	switch (-rv) {
	case EAGAIN:
		give_up(h, ERR_EXIT_UNAVAILABLE,
			"another program holds the lock; see huffctl locks");
	case ENOENT:
	case ESTALE:
	case EINTR:
		give_up(h, ERR_EXIT_UNAVAILABLE,
			"the file was replaced, or the wait was interrupted");
	case ETIMEDOUT:
	case EROFS:
	case ENOMEM:
	case EIO:
	case ENODEV:
	case ENOMEDIUM:
	case ENOTCONN:
	case ECONNABORTED:
		give_up(h, ERR_EXIT_UNAVAILABLE,
			"the node is down or has no quorum; see huffctl doctor");
	case EACCES:
	case EPERM:
		give_up(h, ERR_EXIT_DENIED,
			"no permission to read and write it, or to create it");
	case EISDIR:
	case ELOOP:
	case ENOTDIR:
	case ENXIO:
	case EOPNOTSUPP:
		give_up(h, ERR_EXIT_USAGE,
			"not a regular file of the cluster, or its path has a symbolic link");
	default:
		give_up(h, ERR_EXIT_FAILURE, strerror(-rv));
	}
}

static void require_call(const struct holder *h, int result)
{
	require(h, result < 0 ? -errno : 0);
}

/*
 * Gives up if a sandbox hides .stale. Otherwise each attempt would conclude
 * that the file was replaced.
 */
static void require_local_tree(const struct holder *h)
{
	struct stat st;

	if (stat(h->file.local, &st) == 0 && (st.st_ino & STALE_FLAG) == 0) {
		give_up(h, ERR_EXIT_DENIED,
			"huffctl lock needs .stale, which is hidden here; use flock(1)");
	}
}

static void require_mount(const struct holder *h)
{
	char found[PATH_MAX];
	struct err err;
	const int rv = mount_find(h->file.mount, found, &err);

	if (rv == -ESHUTDOWN) {
		h->state->err = err;
		_exit(0);
	}
	require(h, rv);
}

static void open_file(struct holder *h, bool is_retry)
{
	const int flags = O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
	struct locked_file *f = &h->file;
	const char *slash = strrchr(f->path, '/');
	const char *name = slash != NULL ? slash + 1 : f->path;
	char path[PATH_MAX];
	struct statvfs fs;
	struct stat root;
	int dir;

	require_mount(h);
	(void)snprintf(f->local, sizeof(f->local), "%s/.stale", f->mount);
	(void)snprintf(path, sizeof(path), "%s", f->path);
	dir = path_open(f->mount, dirname(path), O_PATH | O_DIRECTORY);
	if (dir == -ENOENT) {
		give_up(h, is_retry ? ERR_EXIT_UNAVAILABLE : ERR_EXIT_FAILURE,
			"its directory does not exist");
	}
	require(h, dir);
	if (fstatvfs(dir, &fs) == 0 && (fs.f_flag & ST_RDONLY) != 0) {
		give_up(h, ERR_EXIT_FAILURE, "the mount is read-only");
	}
	/*
	 * Try without O_CREAT first. In a sticky directory, that flag can fail
	 * for another user's file.
	 */
	f->fd = openat(dir, name, flags);
	if (f->fd < 0 && errno == ENOENT) {
		f->fd = openat(dir, name, flags | O_CREAT | O_EXCL, 0666);
	}
	if (f->fd < 0 && errno == EEXIST) {
		f->fd = openat(dir, name, flags);
	}
	require_call(h, f->fd);
	require_call(h, fstat(f->fd, &f->st));
	require_call(h, stat(f->mount, &root));
	if (!S_ISREG(f->st.st_mode) || f->st.st_dev != root.st_dev) {
		require(h, -EOPNOTSUPP);
	}
	require_local_tree(h);
}

/* Errors: -ENOENT the path no longer names the open file, and others. */
static int check_name(const struct locked_file *f)
{
	const int fd = path_open(f->local, f->path, O_PATH);
	struct stat st;
	int rv = 0;

	if (fd < 0) {
		return fd == -ENOTDIR ? -ENOENT : fd;
	}
	if (fstat(fd, &st) != 0) {
		rv = -errno;
	} else if (st.st_dev != f->st.st_dev ||
		   (st.st_ino & ~STALE_FLAG) != f->st.st_ino) {
		rv = -ENOENT;
	}
	(void)close(fd);
	return rv;
}

/*
 * Checks that the path still names the file. It looks in .stale, which -o cache
 * does not affect, after a read that brings the node up to date. Once there was
 * a long gap between two probes, all later ones fail: a replacement of the file
 * may have come and gone meanwhile, and its command may still run.
 */
static int probe(struct holder *h)
{
	const uint64_t start_ms = clock_boot_ms();
	char byte;
	const int rv = pread(h->file.fd, &byte, 1, 0) < 0
			       ? -errno
			       : check_name(&h->file);

	if (rv != 0) {
		return rv;
	}
	if (clock_boot_ms() >= h->probed_ms + LOCK_KILL_MS) {
		return -ETIMEDOUT;
	}
	h->probed_ms = start_ms;
	return 0;
}

/* Probes while the main thread waits for the lock. */
static void *watch_name(void *holder)
{
	struct holder *h = holder;
	int rv = 0;

	while (h->state->confirmed_ms == 0) {
		require(h, rv);
		(void)sleep(1);
		rv = probe(h);
	}
	return NULL;
}

static void on_alarm(int)
{
}

/* Like flock(2), but fails with -EINTR after `ms`. */
static int flock_within(int fd, uint64_t ms)
{
	/* The timer repeats, in case its first signal precedes flock(). */
	const struct itimerval timer = {
		.it_value = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000},
		.it_interval = {.tv_usec = LOCK_PROBE_MS * 1000L},
	};
	sigset_t set;
	int rv;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGALRM);
	(void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm},
			NULL);
	(void)setitimer(ITIMER_REAL, &timer, NULL);
	(void)pthread_sigmask(SIG_UNBLOCK, &set, NULL);
	rv = flock(fd, LOCK_EX) == 0 ? 0 : -errno;
	(void)pthread_sigmask(SIG_BLOCK, &set, NULL);
	return rv;
}

static void take_lock(const struct holder *h, uint64_t until_ms)
{
	const uint64_t now_ms = clock_boot_ms();
	int rv = -EINTR;

	/* If this fails, a crash of the daemon ends the mount. */
	(void)ioctl(h->file.fd, LOCK_SUPERVISED_IOCTL);
	if (until_ms == HOLDER_FOREVER) {
		rv = flock(h->file.fd, LOCK_EX) == 0 ? 0 : -errno;
	} else if (now_ms < until_ms) {
		rv = flock_within(h->file.fd, until_ms - now_ms);
	}
	/* Ask once more, to tell a held lock from a lost quorum. */
	if (rv == -EINTR && clock_boot_ms() >= until_ms) {
		rv = flock(h->file.fd, LOCK_EX | LOCK_NB) == 0 ? 0 : -errno;
		h->state->is_busy = rv == -EAGAIN;
	}
	require(h, rv);
}

/*
 * Confirms the lock, and advances T (state.h, rule 1). The probe reads through
 * the locked descriptor, which asks a quorum even with leases, and fails once
 * the lock is lost.
 */
static int confirm(struct holder *h)
{
	const uint64_t start_ms = clock_boot_ms();
	const int rv = probe(h);

	if (rv == 0) {
		h->state->confirmed_ms = start_ms;
	}
	return rv;
}

/* Waits for the next probe, for `until_ms` or for a new phase. */
static void rest(uint64_t until_ms)
{
	const uint64_t now_ms = clock_boot_ms();

	if (now_ms < until_ms) {
		lock_await_child(MIN(until_ms - now_ms, LOCK_PROBE_MS));
	}
}

static void announce(const struct holder *h, enum lock_phase phase)
{
	h->state->phase = phase;
	(void)kill(getppid(), SIGCHLD);
}

/*
 * Waits for LOCK_HANDOVER_MS (state.h, rule 3). Ends the attempt if the checks
 * have stalled and the path may have changed, because an earlier holder's file
 * may then have been back in place unnoticed.
 */
static void delay(struct holder *h)
{
	const int64_t revision = control_revision(h->file.mount);
	bool has_stalled = false;
	uint64_t until_ms;

	require(h, (int)MIN(revision, 0));
	require(h, confirm(h));
	until_ms = clock_boot_ms() + LOCK_HANDOVER_MS;
	while (h->state->confirmed_ms < until_ms) {
		const uint64_t last_ms = h->state->confirmed_ms;

		rest(until_ms);
		require(h, confirm(h));
		has_stalled |= clock_boot_ms() >= last_ms + STALL_MS;
	}
	if (has_stalled &&
	    record_may_have_moved(&h->file, (uint64_t)revision)) {
		require(h, -ESTALE);
	}
}

/* Returns when no earlier command can be running. */
static void take_over(struct holder *h)
{
	int rv;

	require(h, record_read_fence(&h->file));
	require(h, confirm(h));
	rv = record_consume(&h->file);
	require(h, rv);
	if (rv == 0) {
		announce(h, LOCK_DELAYED);
		delay(h);
		require(h, record_renew_fence(&h->file));
	}
	/* Repeat a slow confirmation, or SIGTERM would be due too soon. */
	do {
		require(h, confirm(h));
	} while (h->state->confirmed_ms + LOCK_TERM_MS / 2 < clock_boot_ms());
	h->state->fence = h->file.fence;
	announce(h, LOCK_READY);
}

/* Writes the record of a clean exit. A failure only delays the next holder. */
static void record_exit(struct holder *h)
{
	const uint64_t end_ms = clock_boot_ms() + RECORD_RETRY_MS;

	while (record_prepare(&h->file) == 0 && confirm(h) == 0 &&
	       record_write(&h->file) == -EAGAIN && clock_boot_ms() < end_ms) {
		/* Jobs that end together must not retry together. */
		lock_await_child(random_id() % RECORD_PAUSE_MS);
	}
}

/*
 * Keeps confirming the lock. After an error that may be temporary it tries
 * again, and the deadline in rule 2 of state.h decides.
 */
static void hold(struct holder *h)
{
	while (h->state->loss == LOSS_NONE) {
		const bool is_finished = h->state->phase == LOCK_FINISHED;
		const uint64_t next_ms = clock_boot_ms() + LOCK_PROBE_MS;
		const int rv = confirm(h);

		if (rv == 0 && is_finished) {
			record_exit(h);
			/* Unlike an exit, an unlock waits for the cluster. */
			(void)flock(h->file.fd, LOCK_UN);
			return;
		}
		if (rv == -ENOENT) {
			lock_lose(h->state, LOSS_REPLACED);
		} else if (rv == -ESTALE || rv == -ENOTCONN) {
			lock_lose(h->state, LOSS_RELEASED);
		} else {
			rest(next_ms);
		}
	}
}

pid_t holder_start(const struct arguments *args, struct lock_state *state,
		   uint64_t until_ms, bool is_retry)
{
	struct holder h = {.file = {.mount = args->mount, .path = args->path},
			   .state = state};
	const pid_t parent = getpid();
	const pid_t pid = fork();
	pthread_t watcher;
	sigset_t blocked;

	if (pid != 0) {
		return pid;
	}
	(void)sigfillset(&blocked);
	/* Allow Ctrl-Z, so that a waiting holder leaves the lock's queue. */
	(void)sigdelset(&blocked, SIGTSTP);
	(void)sigprocmask(SIG_SETMASK, &blocked, NULL);
	(void)prctl(PR_SET_NAME, "huffle-lock");
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() != parent) {
		_exit(0);
	}
	/* A holder that hangs must not keep the caller's pipes open. */
	(void)close_range(0, ~0U, 0);
	open_file(&h, is_retry);
	h.probed_ms = clock_boot_ms();
	if (pthread_create(&watcher, NULL, watch_name, &h) != 0) {
		give_up(&h, ERR_EXIT_FAILURE, "cannot start a thread");
	}
	(void)pthread_detach(watcher);
	take_lock(&h, until_ms);
	(void)setsid(); /* From now on, a suspended job keeps the lock. */
	take_over(&h);
	hold(&h);
	_exit(0);
}
