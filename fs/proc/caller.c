/*
 * What /proc says about the processes that use the mount.
 *
 * The static functions that read /proc run as jobs of inspect.h.
 *
 * Failure modes: any error makes the process "not visible".
 * Thread: any.
 */
#include "fs/proc/caller.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fs/proc/inspect.h"
#include "store/base/check.h"

enum {
	PROC_PATH_MAX = 64,
	PROC_TEXT_MAX = 4096,
	/* Pauses while a caller is still running: 25 ms in all. */
	RUNNING_PAUSE_MIN_US = 50,
	RUNNING_PAUSE_MAX_US = 12800,
	/* Field of /proc/PID/stat: as of wait(2), once the process ends. */
	STAT_EXIT_CODE = 52,
};

/* Reads a small file of /proc; a longer one is cut. */
static int read_text(int dirfd, const char *path, char text[PROC_TEXT_MAX])
{
	ssize_t n;
	int rv;
	int fd = openat(dirfd, path, O_RDONLY | O_CLOEXEC);

	text[0] = '\0';
	if (fd < 0) {
		return -errno;
	}
	n = read(fd, text, PROC_TEXT_MAX - 1);
	rv = n < 0 ? -errno : 0;
	(void)close(fd); /* Nothing was written. */
	text[n < 0 ? 0 : n] = '\0';
	return rv;
}

/* The value of line "key:\tvalue", or NULL; `key` has the colon. */
static const char *find_line(const char *text, const char *key)
{
	size_t len = strlen(key);
	const char *at = text;

	while (at != NULL) {
		if (strncmp(at, key, len) == 0) {
			return at + len + strspn(at + len, " \t");
		}
		at = strchr(at, '\n');
		at = at == NULL ? NULL : at + 1;
	}
	return NULL;
}

/* Without its groups: there may be thousands, before what is looked for. */
static int read_status_file(const char *path, char text[PROC_TEXT_MAX])
{
	char *line = NULL;
	size_t size = 0;
	size_t len = 0;
	FILE *f;
	int rv;

	text[0] = '\0';
	f = fopen(path, "re");
	if (f == NULL) {
		return -errno;
	}
	while (len < PROC_TEXT_MAX && getline(&line, &size, f) > 0) {
		if (find_line(line, "Groups:") == NULL) {
			len += (size_t)snprintf(text + len, PROC_TEXT_MAX - len,
						"%s", line);
		}
	}
	rv = len == 0 || ferror(f) ? -EIO : 0;
	free(line);
	(void)fclose(f); /* Nothing was written. */
	return rv;
}

/*
 * True if /proc belongs to the daemon's pid namespace. In that of an outer
 * namespace, a caller's pid names an unrelated process.
 */
static bool proc_is_ours(void)
{
	static atomic_bool confirmed;
	char text[PROC_TEXT_MAX];

	if (!atomic_load(&confirmed) &&
	    read_status_file("/proc/self/status", text) == 0) {
		/* One pid for each namespace from that of /proc inwards. */
		const char *pids = find_line(text, "NSpid:");

		atomic_store(&confirmed,
			     pids == NULL ||
				     pids[strcspn(pids, "\t\n")] != '\t');
	}
	return atomic_load(&confirmed);
}

/* Returns false if /proc cannot show the thread. */
static bool path_of(pid_t tid, const char *name, char path[PROC_PATH_MAX])
{
	(void)snprintf(path, PROC_PATH_MAX, "/proc/%d/%s", (int)tid, name);
	return tid > 0 && proc_is_ours();
}

static int read_file(pid_t tid, const char *name, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	text[0] = '\0';
	return path_of(tid, name, path) ? read_text(AT_FDCWD, path, text)
					: -ENOENT;
}

static int read_status(pid_t tid, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	return path_of(tid, "status", path) ? read_status_file(path, text)
					    : -ENOENT;
}

/* The pid in a line of the thread's status, or 0. */
static pid_t read_pid(pid_t tid, const char *key)
{
	char text[PROC_TEXT_MAX];
	const char *value =
		read_status(tid, text) == 0 ? find_line(text, key) : NULL;

	return value == NULL ? 0 : (pid_t)strtol(value, NULL, 10);
}

/* Recognises the main thread of a process without /proc. */
static bool is_main_thread(pid_t tid)
{
	int fd = (int)syscall(SYS_pidfd_open, tid, 0);

	if (fd >= 0) {
		(void)close(fd); /* Nothing was written. */
	}
	return fd >= 0;
}

static pid_t read_process(pid_t tid)
{
	return is_main_thread(tid) ? tid : read_pid(tid, "Tgid:");
}

static void process_job(void *data, const atomic_bool *expired)
{
	pid_t *pid = data;

	(void)expired;
	*pid = read_pid(*pid, "Tgid:");
}

pid_t process_of(pid_t tid)
{
	if (tid <= 0) {
		return 0;
	}
	return is_main_thread(tid) ||
			       inspect_wait(process_job, &tid, sizeof(tid))
		       ? tid
		       : 0;
}

/* Adds the ancestors of the line's only process. */
static void line_job(void *data, const atomic_bool *expired)
{
	struct process_line *line = data;

	while (line->n < PROCESS_LINE_MAX && !atomic_load(expired)) {
		pid_t parent = read_pid(line->processes[line->n - 1], "PPid:");

		if (parent <= 0) {
			break;
		}
		line->processes[line->n++] = parent;
	}
}

void process_line_of(pid_t tid, struct process_line *out)
{
	*out = (struct process_line){.processes = {process_of(tid)}};
	if (out->processes[0] != 0) {
		out->n = 1;
		/* After a timeout the line has no ancestors. */
		(void)inspect_wait(line_job, out, sizeof(*out));
	}
}

static bool has_kill(const char *text, const char *key)
{
	const char *value = find_line(text, key);
	const unsigned long long sigkill = 1ULL << (9 - 1);

	return value != NULL && (strtoull(value, NULL, 16) & sigkill) != 0;
}

/* Root of another one is root there, and nobody here. */
static bool is_in_our_user_namespace(pid_t tid)
{
	char path[PROC_PATH_MAX];
	struct stat ours;
	struct stat its;

	return path_of(tid, "ns/user", path) &&
	       stat("/proc/self/ns/user", &ours) == 0 &&
	       stat(path, &its) == 0 && its.st_ino == ours.st_ino;
}

/* Of another user namespace: lines of "inside ours count". */
static bool maps_user(pid_t tid, uid_t uid)
{
	char text[PROC_TEXT_MAX];
	unsigned long first;
	unsigned long count;
	char *at = text;

	(void)read_file(tid, "uid_map", text); /* Else it is empty. */
	do {
		(void)strtoul(at, &at, 10);
		first = strtoul(at, &at, 10);
		count = strtoul(at, &at, 10);
	} while (count != 0 && (uid < first || uid - first >= count));
	return count != 0;
}

static bool has_capability(const char *status, unsigned capability)
{
	const char *value = find_line(status, "CapEff:");

	return value != NULL &&
	       (strtoull(value, NULL, 16) & 1ULL << capability) != 0;
}

/* A yes-or-no question about a thread. */
struct query {
	pid_t tid;
	unsigned capability;
	uid_t owner;
	bool answer;
};

/* Returns false for a thread that is not visible. */
static bool run_query(inspect_job job, struct query query)
{
	return query.tid > 0 && inspect_wait(job, &query, sizeof(query)) &&
	       query.answer;
}

static void is_admin_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct query *q = data;

	(void)expired;
	q->answer = read_status(q->tid, text) == 0 &&
		    has_capability(text, CAP_SYS_ADMIN) &&
		    is_in_our_user_namespace(q->tid);
}

bool process_is_admin(pid_t tid)
{
	return run_query(is_admin_job, (struct query){.tid = tid});
}

static void lacks_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct query *q = data;

	(void)expired;
	q->answer = read_status(q->tid, text) == 0 &&
		    (!has_capability(text, q->capability) ||
		     !(is_in_our_user_namespace(q->tid) ||
		       maps_user(q->tid, q->owner)));
}

bool process_lacks(pid_t tid, unsigned capability, uid_t owner)
{
	const struct query query = {
		.tid = tid, .capability = capability, .owner = owner};

	return run_query(lacks_job, query);
}

static void is_dying_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct query *q = data;

	(void)expired;
	if (read_status(q->tid, text) != 0) {
		/* /proc may hide the processes of others. */
		q->answer = kill(q->tid, 0) != 0 && errno == ESRCH;
	} else {
		q->answer =
			has_kill(text, "SigPnd:") || has_kill(text, "ShdPnd:");
	}
}

bool process_is_dying(pid_t tid)
{
	return run_query(is_dying_job, (struct query){.tid = tid});
}

/* The flags of an open(2), as the kernel shows them. */
static bool opens_for_change(unsigned long flags)
{
	return (flags & O_ACCMODE) != O_RDONLY ||
	       (flags & (O_CREAT | O_TRUNC)) != 0;
}

static bool is_change(const struct process_call *call)
{
	static const long changes[] = {
#ifdef SYS_creat
		SYS_creat,        SYS_mkdir,        SYS_rmdir,
		SYS_unlink,       SYS_rename,       SYS_symlink,
		SYS_link,         SYS_mknod,        SYS_chmod,
		SYS_chown,        SYS_lchown,       SYS_utime,
		SYS_utimes,
#endif
		SYS_mkdirat,      SYS_unlinkat,     SYS_renameat,
		SYS_renameat2,    SYS_symlinkat,    SYS_linkat,
		SYS_mknodat,      SYS_truncate,     SYS_fchmodat,
		SYS_fchownat,     SYS_utimensat,    SYS_setxattr,
		SYS_lsetxattr,    SYS_fsetxattr,    SYS_removexattr,
		SYS_lremovexattr, SYS_fremovexattr,
	};

	for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
		if (call->number == changes[i]) {
			return true;
		}
	}
#ifdef SYS_open
	if (call->number == SYS_open) {
		return opens_for_change(call->args[1]);
	}
#endif
	return call->number == SYS_openat && opens_for_change(call->args[2]);
}

struct call_query {
	pid_t tid;
	bool retry; /* While the thread is running. */
	bool found;
	struct process_call call;
};

/*
 * The kernel shows the call of a sleeping thread only. A caller queues its
 * request before it sleeps, so it may still be running when the request
 * arrives.
 */
static void call_job(void *data, const atomic_bool *expired)
{
	struct call_query *q = data;
	char text[PROC_TEXT_MAX];
	char *at;

	for (long us = RUNNING_PAUSE_MIN_US;
	     read_file(q->tid, "syscall", text) == 0 && q->retry &&
	     strcmp(text, "running\n") == 0 && us <= RUNNING_PAUSE_MAX_US &&
	     !atomic_load(expired);
	     us *= 2) {
		(void)nanosleep(&(struct timespec){.tv_nsec = us * 1000}, NULL);
	}
	/* "number argument ... stack instruction" */
	q->found = isdigit((unsigned char)text[0]);
	q->call.number = strtol(text, &at, 10);
	for (size_t i = 0; i < ARRAY_SIZE(q->call.args); i++) {
		q->call.args[i] = strtoul(at, &at, 16);
	}
	q->call.stack = strtoul(at, &at, 16);
	q->call.instruction = strtoul(at, &at, 16);
}

static bool find_call(pid_t tid, bool retry, struct process_call *out)
{
	struct call_query q = {.tid = tid, .retry = retry};

	if (tid <= 0 || !inspect_wait(call_job, &q, sizeof(q))) {
		return false;
	}
	*out = q.call;
	return q.found;
}

bool process_in_call(pid_t tid, struct process_call *out)
{
	return find_call(tid, false, out);
}

bool process_wants_change(pid_t tid)
{
	struct process_call call;

	return process_in_call(tid, &call) && is_change(&call);
}

bool process_is_opening(pid_t tid)
{
	struct process_call call;

	if (!process_in_call(tid, &call)) {
		return false;
	}
#ifdef SYS_open
	if (call.number == SYS_open || call.number == SYS_creat) {
		return true;
	}
#endif
	return call.number == SYS_openat || call.number == SYS_openat2;
}

bool process_is_at_offset(pid_t tid)
{
	struct process_call call;

	return !find_call(tid, true, &call) ||
	       (call.number != SYS_read && call.number != SYS_readv);
}

static bool is_for_writing(unsigned long flags)
{
	return (flags & O_PATH) == 0 && (flags & O_ACCMODE) != O_RDONLY;
}

/*
 * True if the descriptor that `link` names is known to be on another file
 * system. Unlike a mount ID, the device is the same in all mount namespaces.
 * With these arguments FUSE answers statx(2) without a request to the daemon.
 */
static bool is_on_other_device(const char *link, dev_t device)
{
	struct statx st;

	return device != 0 &&
	       statx(AT_FDCWD, link, AT_STATX_DONT_SYNC, 0, &st) == 0 &&
	       makedev(st.stx_dev_major, st.stx_dev_minor) != device;
}

/*
 * Checks one descriptor. Its inode number comes from fdinfo (Linux 5.14), which
 * does not enter the file systems of unrelated descriptors.
 */
static enum process_holds check_fd(const struct process_flush *flush,
				   int fdinfo_dir, const char *fd_name)
{
	char link[PROC_PATH_MAX];
	char text[PROC_TEXT_MAX];
	const char *flags;
	const char *value;
	uint64_t ino;
	int rv;

	(void)snprintf(link, sizeof(link), "/proc/%d/fd/%.16s", (int)flush->tid,
		       fd_name);
	if (readlink(link, text, 1) == 1 && text[0] != '/') {
		return PROCESS_HOLDS_NOT; /* "socket:[1]", "pipe:[2]", ... */
	}
	rv = read_text(fdinfo_dir, fd_name, text);
	if (rv == -ENOENT) {
		return PROCESS_HOLDS_NOT; /* It is not open. */
	}
	value = find_line(text, "ino:");
	flags = find_line(text, "flags:");
	if (value == NULL || flags == NULL) {
		return PROCESS_NOT_VISIBLE;
	}
	ino = strtoull(value, NULL, 10);
	return (ino == flush->inos[0] || ino == flush->inos[1]) &&
			       is_for_writing(strtoul(flags, NULL, 8)) &&
			       !is_on_other_device(link, flush->device)
		       ? PROCESS_HOLDS
		       : PROCESS_HOLDS_NOT;
}

/*
 * Scans the descriptors of the calling thread: the main thread has none once it
 * has exited.
 */
static enum process_holds scan_fds(const struct process_flush *flush,
				   const atomic_bool *expired)
{
	char path[PROC_PATH_MAX];
	enum process_holds holds;
	DIR *dir = path_of(flush->tid, "fdinfo", path) ? opendir(path) : NULL;

	if (dir == NULL) {
		return PROCESS_NOT_VISIBLE;
	}
	/* A shell has usually just moved the file to standard output. */
	holds = check_fd(flush, dirfd(dir), "1");
	while (holds == PROCESS_HOLDS_NOT) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			holds = errno == 0 ? holds : PROCESS_NOT_VISIBLE;
			break;
		}
		if (atomic_load(expired)) {
			holds = PROCESS_TIMED_OUT;
		} else if (isdigit((unsigned char)entry->d_name[0])) {
			holds = check_fd(flush, dirfd(dir), entry->d_name);
		}
	}
	(void)closedir(dir); /* Nothing was written. */
	return holds;
}

/* Distinguishes the reasons why a thread has no descriptor of the file. */
static enum process_holds check_killed(pid_t tid, enum process_holds otherwise)
{
	char text[PROC_TEXT_MAX];
	const char *at;

	(void)read_file(tid, "stat", text); /* Else it is empty. */
	at = strrchr(text, ')');            /* Behind the name, field 2. */
	for (int field = 2; at != NULL && field < STAT_EXIT_CODE; field++) {
		at = strchr(at + 1, ' ');
	}
	if (at == NULL) {
		return PROCESS_NOT_VISIBLE;
	}
	return WTERMSIG(strtol(at, NULL, 10)) != 0 ? PROCESS_KILLED : otherwise;
}

struct holds_query {
	struct process_flush flush;
	enum process_holds holds;
};

struct holds_callback {
	process_holds_cb done;
	void *ctx;
};

static void holds_job(void *data, const atomic_bool *expired)
{
	struct holds_query *q = data;
	pid_t process = read_process(q->flush.tid);

	if (process != q->flush.opener) {
		q->holds = process == 0 ? PROCESS_NOT_VISIBLE : PROCESS_HOLDS;
		return;
	}
	q->holds = scan_fds(&q->flush, expired);
	if (q->holds != PROCESS_HOLDS) {
		q->holds = check_killed(q->flush.tid, q->holds);
	}
}

static void holds_done(void *ctx, const void *data)
{
	struct holds_callback *callback = ctx;
	const struct holds_query *q = data;

	callback->done(callback->ctx, q == NULL ? PROCESS_TIMED_OUT : q->holds);
	free(callback);
}

void process_holds(const struct process_flush *flush, process_holds_cb done,
		   void *ctx)
{
	const struct holds_query query = {.flush = *flush};
	struct holds_callback *callback;

	if (flush->tid <= 0 || flush->opener <= 0) {
		done(ctx, PROCESS_NOT_VISIBLE);
		return;
	}
	callback = check_malloc(sizeof(*callback));
	*callback = (struct holds_callback){.done = done, .ctx = ctx};
	inspect_start(holds_job, &query, sizeof(query), holds_done, callback);
}
