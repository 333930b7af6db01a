/*
 * Reads /proc to inspect the process behind a FUSE request. Such a read can
 * block, so most public functions run a job (*_job) on the thread pool of
 * inspect.h. After any error or a timeout, the caller counts as "not visible".
 */
#include "fs/proc/caller.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <xxhash.h>

#include "fs/proc/inspect.h"
#include "store/base/check.h"

enum {
	PROC_PATH_MAX = 64,
	PROC_TEXT_MAX = 4096,
	SYSCALL_TEXT_MAX = 256,
	SYSCALL_FILES_MAX = 64,
	/* Back-off while a caller is still running. */
	RUNNING_PAUSE_MIN_US = 50,
	RUNNING_PAUSE_MAX_US = 12800,
	/* BusyBox copies this much at once. Rust's io::copy() asks for more. */
	COPIER_BYTES_MAX = 16 * 1024 * 1024,
	/* Fields of /proc/PID/stat. */
	STAT_PROCESSOR = 39,
	STAT_EXIT_CODE = 52, /* The wait(2) status. */
	/* A 64-bit program can make these calls too, with int 0x80. */
	I386_INOTIFY_ADD_WATCH = 292,
	I386_FANOTIFY_MARK = 339,
};

/* Reads a small /proc file as a string, and truncates a longer one. */
static int read_text(const char *path, char text[PROC_TEXT_MAX])
{
	ssize_t n;
	int rv;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	text[0] = '\0';
	if (fd < 0) {
		return -errno;
	}
	n = read(fd, text, PROC_TEXT_MAX - 1);
	rv = n < 0 ? -errno : 0;
	(void)close(fd);
	text[n < 0 ? 0 : n] = '\0';
	return rv;
}

/* Returns the value after `key` (such as "Tgid:") in `text`, or NULL. */
static const char *proc_find_line(const char *text, const char *key)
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

/*
 * Reads a status file without its Groups line. That line can list thousands of
 * groups, which would push the later fields out of the buffer.
 */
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
		if (proc_find_line(line, "Groups:") == NULL) {
			len += (size_t)snprintf(text + len, PROC_TEXT_MAX - len,
						"%s", line);
		}
	}
	rv = len == 0 || ferror(f) ? -EIO : 0;
	free(line);
	(void)fclose(f);
	return rv;
}

/*
 * Returns true if /proc belongs to the daemon's pid namespace. In the /proc of
 * an outer namespace, a caller's pid names an unrelated process.
 */
static bool proc_is_ours(void)
{
	static atomic_bool confirmed;
	char text[PROC_TEXT_MAX];

	if (!atomic_load(&confirmed) &&
	    read_status_file("/proc/self/status", text) == 0) {
		/* NSpid lists one pid per nested namespace. */
		const char *pids = proc_find_line(text, "NSpid:");

		atomic_store(&confirmed,
			     pids == NULL ||
				     pids[strcspn(pids, "\t\n")] != '\t');
	}
	return atomic_load(&confirmed);
}

/* Builds /proc/TID/NAME. Returns false if /proc cannot show the thread. */
static bool proc_path(pid_t tid, const char *name, char path[PROC_PATH_MAX])
{
	(void)snprintf(path, PROC_PATH_MAX, "/proc/%d/%s", (int)tid, name);
	return tid > 0 && proc_is_ours();
}

static int proc_read(pid_t tid, const char *name, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	text[0] = '\0';
	return proc_path(tid, name, path) ? read_text(path, text) : -ENOENT;
}

/* Returns a field of a stat file that is never negative, or -1. */
static long proc_stat_field(pid_t tid, const char *name, int wanted)
{
	char text[PROC_TEXT_MAX];
	const char *at;

	(void)proc_read(tid, name, text); /* On error the text is empty. */
	at = strrchr(text, ')');          /* The end of field 2, the name. */
	for (int field = 2; at != NULL && field < wanted; field++) {
		at = strchr(at + 1, ' ');
	}
	return at == NULL ? -1 : strtol(at, NULL, 10);
}

static int proc_read_status(pid_t tid, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	return proc_path(tid, "status", path) ? read_status_file(path, text)
					      : -ENOENT;
}

/* Returns the pid in the line `key` of the thread's status file, or 0. */
static pid_t proc_read_pid(pid_t tid, const char *key)
{
	char text[PROC_TEXT_MAX];
	const char *value = proc_read_status(tid, text) == 0
				    ? proc_find_line(text, key)
				    : NULL;

	return value == NULL ? 0 : (pid_t)strtol(value, NULL, 10);
}

/* Tests a guess without /proc. Sends no signal. */
static bool is_thread_of(pid_t pid, pid_t tid)
{
	return tgkill(pid, tid, 0) == 0 || errno == EPERM;
}

static void pid_job(void *data, const atomic_bool *expired)
{
	pid_t *pid = data;

	(void)expired;
	*pid = proc_read_pid(*pid, "Tgid:");
}

pid_t caller_pid(pid_t tid)
{
	static _Atomic pid_t last_found;
	pid_t pid = atomic_load(&last_found);

	if (tid <= 0) {
		return 0;
	}
	if (is_thread_of(tid, tid)) {
		return tid;
	}
	if (is_thread_of(pid, tid)) {
		return pid;
	}
	pid = tid;
	if (!inspect_wait(pid_job, &pid, sizeof(pid))) {
		return 0;
	}
	atomic_store(&last_found, pid);
	return pid;
}

/* Appends the ancestors of the first process in the list. */
static void ancestry_job(void *data, const atomic_bool *expired)
{
	struct caller_ancestry *ancestry = data;

	while (ancestry->n < CALLER_ANCESTRY_MAX && !atomic_load(expired)) {
		pid_t parent = proc_read_pid(
			ancestry->processes[ancestry->n - 1], "PPid:");

		if (parent <= 0) {
			break;
		}
		ancestry->processes[ancestry->n++] = parent;
	}
}

void caller_get_ancestry(pid_t tid, struct caller_ancestry *out)
{
	*out = (struct caller_ancestry){.processes = {caller_pid(tid)}};
	if (out->processes[0] != 0) {
		out->n = 1;
		/* After a timeout the list holds only the process itself. */
		(void)inspect_wait(ancestry_job, out, sizeof(*out));
	}
}

/* Tests a bit of the hexadecimal mask in the line `key` of a status file. */
static bool has_bit(const char *status, const char *key, unsigned bit)
{
	const char *value = proc_find_line(status, key);

	return value != NULL && (strtoull(value, NULL, 16) & 1ULL << bit) != 0;
}

/* Returns the number of a namespace of the thread, such as "ns/user", or 0. */
static uint64_t namespace_of(pid_t tid, const char *name)
{
	char path[PROC_PATH_MAX];
	char text[PROC_PATH_MAX] = "";
	const char *number;

	/* "user:[4026531837]". */
	if (!proc_path(tid, name, path) ||
	    readlink(path, text, sizeof(text) - 1) < 0) {
		return 0;
	}
	number = strchr(text, '[');
	return number == NULL ? 0 : strtoull(number + 1, NULL, 10);
}

/* *ours caches the daemon's namespace, which never changes. */
static bool proc_shares_namespace(pid_t tid, const char *name,
				  _Atomic uint64_t *ours)
{
	if (*ours == 0) {
		*ours = namespace_of(getpid(), name);
	}
	return *ours != 0 && namespace_of(tid, name) == *ours;
}

/* Capabilities held in another user namespace do not apply in the daemon's. */
static bool is_in_our_user_namespace(pid_t tid)
{
	static _Atomic uint64_t ours;

	return proc_shares_namespace(tid, "ns/user", &ours);
}

/*
 * Returns true if the thread's user namespace maps `uid`. Each line of uid_map
 * has the first ID inside, the first ID outside, and a count.
 */
static bool maps_user(pid_t tid, uid_t uid)
{
	char text[PROC_TEXT_MAX];
	unsigned long first;
	unsigned long count;
	char *at = text;

	(void)proc_read(tid, "uid_map", text); /* On error the text is empty. */
	do {
		(void)strtoul(at, &at, 10);
		first = strtoul(at, &at, 10);
		count = strtoul(at, &at, 10);
	} while (count != 0 && (uid < first || uid - first >= count));
	return count != 0;
}

/* A yes-or-no question about a thread. */
struct caller_query {
	pid_t tid;
	unsigned capability;
	uid_t owner;
	dev_t device;
	bool answer;
};

/* Returns false for a thread that is not visible. */
static bool caller_run_query(inspect_job job, struct caller_query query)
{
	return query.tid > 0 && inspect_wait(job, &query, sizeof(query)) &&
	       query.answer;
}

static void is_admin_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	(void)expired;
	q->answer = proc_read_status(q->tid, text) == 0 &&
		    has_bit(text, "CapEff:", CAP_SYS_ADMIN) &&
		    is_in_our_user_namespace(q->tid);
}

bool caller_is_admin(pid_t tid)
{
	return caller_run_query(is_admin_job,
				(struct caller_query){.tid = tid});
}

static void lacks_capability_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	(void)expired;
	q->answer = proc_read_status(q->tid, text) == 0 &&
		    (!has_bit(text, "CapEff:", q->capability) ||
		     !(is_in_our_user_namespace(q->tid) ||
		       maps_user(q->tid, q->owner)));
}

bool caller_lacks_capability(pid_t tid, unsigned capability, uid_t owner)
{
	const struct caller_query query = {
		.tid = tid, .capability = capability, .owner = owner};

	return caller_run_query(lacks_capability_job, query);
}

static void is_dying_job(void *data, const atomic_bool *expired)
{
	char text[PROC_TEXT_MAX];
	struct caller_query *q = data;

	(void)expired;
	if (proc_read_status(q->tid, text) != 0) {
		/* /proc may hide the processes of others. */
		q->answer = kill(q->tid, 0) != 0 && errno == ESRCH;
	} else {
		q->answer = has_bit(text, "SigPnd:", SIGKILL - 1) ||
			    has_bit(text, "ShdPnd:", SIGKILL - 1);
	}
}

bool caller_is_dying(pid_t tid)
{
	return caller_run_query(is_dying_job,
				(struct caller_query){.tid = tid});
}

/* Returns true if an open(2) with these flags can modify the file. */
static bool open_can_modify(unsigned long flags)
{
	return (flags & O_ACCMODE) != O_RDONLY ||
	       (flags & (O_CREAT | O_TRUNC)) != 0;
}

static bool is_modifying(const struct caller_syscall *call)
{
	static const long modifying_calls[] = {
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

	for (size_t i = 0; i < ARRAY_SIZE(modifying_calls); i++) {
		if (call->number == modifying_calls[i]) {
			return true;
		}
	}
#ifdef SYS_open
	if (call->number == SYS_open) {
		return open_can_modify(call->args[1]);
	}
#endif
	return call->number == SYS_openat && open_can_modify(call->args[2]);
}

static atomic_bool syscall_was_denied;

bool caller_syscall_was_denied(void)
{
	return syscall_was_denied;
}

/*
 * Reads /proc/TID/syscall. Opening it costs several times as much as reading,
 * so the files of recent callers stay open. A reader takes the file out of its
 * slot meanwhile.
 */
static void read_syscall(pid_t tid, char text[SYSCALL_TEXT_MAX])
{
	/* The thread ID in the upper half, the descriptor in the lower. */
	static _Atomic uint64_t slots[SYSCALL_FILES_MAX];
	_Atomic uint64_t *slot = &slots[(unsigned)tid % SYSCALL_FILES_MAX];
	uint64_t file = atomic_exchange(slot, 0);
	char path[PROC_PATH_MAX];
	ssize_t n = -1;
	int fd = (int)(uint32_t)file;

	/* This fails if the thread has exited, even if its ID was reused. */
	if (file >> 32 == (uint64_t)tid) {
		n = pread(fd, text, SYSCALL_TEXT_MAX - 1, 0);
	}
	if (n < 0) {
		if (file != 0) {
			(void)close(fd);
		}
		fd = proc_path(tid, "syscall", path)
			     ? open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
			     : -1;
		n = fd < 0 ? -1 : pread(fd, text, SYSCALL_TEXT_MAX - 1, 0);
		if (fd >= 0 && n < 0 && errno == EPERM) {
			syscall_was_denied = true;
		}
	}
	text[n < 0 ? 0 : n] = '\0';
	if (fd >= 0) {
		file = atomic_exchange(slot,
				       (uint64_t)tid << 32 | (uint32_t)fd);
		if (file != 0) {
			(void)close((int)(uint32_t)file);
		}
	}
}

struct syscall_query {
	pid_t tid;
	bool retry; /* Retry while the thread is still running. */
	bool found;
	struct caller_syscall call;
};

/*
 * The kernel shows the system call only while the thread sleeps. A caller
 * queues its FUSE request before it sleeps, so it may still be running, or
 * waiting for a CPU, when the request arrives.
 */
static void caller_syscall_job(void *data, const atomic_bool *expired)
{
	struct syscall_query *q = data;
	char text[SYSCALL_TEXT_MAX];
	char *at;

	read_syscall(q->tid, text);
	for (long us = RUNNING_PAUSE_MIN_US;
	     q->retry && strcmp(text, "running\n") == 0 &&
	     !atomic_load(expired);
	     us = MIN(us * 2, RUNNING_PAUSE_MAX_US)) {
		(void)nanosleep(&(struct timespec){.tv_nsec = us * 1000}, NULL);
		read_syscall(q->tid, text);
	}
	/* "number argument ... stack instruction" */
	q->call.number = strtol(text, &at, 10);
	for (size_t i = 0; i < ARRAY_SIZE(q->call.args); i++) {
		q->call.args[i] = strtoul(at, &at, 16);
	}
	q->call.stack = strtoul(at, &at, 16);
	q->call.instruction = strtoul(at, &at, 16);
	/* An io_uring thread shows the call that created it, at address 0. */
	q->found = isdigit((unsigned char)text[0]) && q->call.instruction != 0;
}

static bool find_syscall(pid_t tid, bool retry, struct caller_syscall *out)
{
	struct syscall_query q = {.tid = tid, .retry = retry};

	if (tid <= 0 || !inspect_wait(caller_syscall_job, &q, sizeof(q))) {
		return false;
	}
	*out = q.call;
	return q.found;
}

/*
 * Returns true if /proc cannot block for a thread that waits for a LOOKUP or a
 * GETATTR. execve(2) takes the lock that inspect.h describes only after its
 * path walks, and after the other threads have exited. Older kernels hold such
 * a lock throughout.
 */
static bool walks_hold_no_lock(void)
{
	static atomic_int answer; /* 0: unknown; negative: no. */
	struct utsname system;

	if (answer == 0 && uname(&system) == 0) {
		answer = strverscmp(system.release, "5.11") >= 0 ? 1 : -1;
	}
	return answer > 0;
}

bool caller_get_syscall(pid_t tid, struct caller_syscall *out)
{
	struct syscall_query q = {.tid = tid};

	if (tid <= 0 || !walks_hold_no_lock()) {
		return find_syscall(tid, false, out);
	}
	caller_syscall_job(&q, NULL);
	*out = q.call;
	return q.found;
}

/* A caller that is still running was usually preempted by this thread. */
static bool await_syscall(pid_t tid, struct caller_syscall *out)
{
	if (caller_get_syscall(tid, out)) {
		return true;
	}
	(void)sched_yield();
	return caller_get_syscall(tid, out) || find_syscall(tid, true, out);
}

bool caller_shares_mounts(pid_t tid)
{
	static _Atomic uint64_t ours;

	return walks_hold_no_lock() &&
	       proc_shares_namespace(tid, "ns/mnt", &ours);
}

int caller_processor(pid_t tid)
{
	char name[PROC_PATH_MAX / 2];

	/* The file of the process would add up all of its threads. */
	(void)snprintf(name, sizeof(name), "task/%d/stat", (int)tid);
	return walks_hold_no_lock()
		       ? (int)proc_stat_field(tid, name, STAT_PROCESSOR)
		       : -1;
}

bool caller_is_opening(pid_t tid)
{
	struct caller_syscall call;

	if (!caller_get_syscall(tid, &call)) {
		return false;
	}
#ifdef SYS_open
	if (call.number == SYS_open || call.number == SYS_creat) {
		return true;
	}
#endif
	return call.number == SYS_openat || call.number == SYS_openat2;
}

/* Returns true if the call is open(2) or openat(2), and sets *flags. */
static bool get_open_flags(const struct caller_syscall *call,
			   unsigned long *flags)
{
#ifdef SYS_open
	if (call->number == SYS_open) {
		*flags = call->args[1];
		return true;
	}
#endif
	*flags = call->args[2];
	return call->number == SYS_openat;
}

enum caller_intent caller_intent(pid_t tid)
{
	struct caller_syscall call;
	unsigned long flags;

	if (!find_syscall(tid, true, &call)) {
		return CALLER_READS;
	}
	switch (call.number) {
#ifdef SYS_mkdir
	case SYS_mkdir:
	case SYS_mknod:
	case SYS_link:
	case SYS_symlink:
#endif
	case SYS_mkdirat:
	case SYS_mknodat:
	case SYS_linkat:
	case SYS_symlinkat:
	case SYS_bind:
		return CALLER_CREATES;
	case SYS_renameat2:
		return (call.args[4] & RENAME_NOREPLACE) != 0 ? CALLER_CREATES
							      : CALLER_MODIFIES;
	case SYS_mount:
	case SYS_move_mount:
	case SYS_name_to_handle_at:
	case SYS_open_tree:
	case SYS_openat2: /* Its flags are not visible. */
		return CALLER_PINS;
	default:
		break;
	}
	if (get_open_flags(&call, &flags) && (flags & (O_PATH | O_EXCL)) != 0) {
		return (flags & O_PATH) != 0 ? CALLER_PINS : CALLER_CREATES;
	}
	return is_modifying(&call) ? CALLER_MODIFIES : CALLER_READS;
}

uint64_t caller_call_hash(pid_t tid)
{
	struct caller_syscall call;

	return find_syscall(tid, true, &call) ? XXH3_64bits(&call, sizeof(call))
					      : 0;
}

bool caller_may_hold_path(pid_t tid, bool is_link)
{
	static const long passing_calls[] = {
#ifdef SYS_stat
		SYS_stat,       SYS_lstat,      SYS_access,
		SYS_readlink,
#endif
#ifdef SYS_newfstatat
		SYS_newfstatat,
#endif
		SYS_statx,      SYS_faccessat,  SYS_faccessat2,
		SYS_readlinkat, SYS_getxattr,   SYS_lgetxattr,
		SYS_listxattr,  SYS_llistxattr, SYS_inotify_add_watch,
	};
	struct caller_syscall call;
	unsigned long flags;

	if (!await_syscall(tid, &call)) {
		return true;
	}
	if (get_open_flags(&call, &flags)) {
		return is_link ? (flags & O_PATH) != 0 &&
					 (flags & O_NOFOLLOW) != 0
			       : (flags & (O_PATH | O_DIRECTORY)) != 0;
	}
	if (is_link) {
		return call.number == SYS_openat2 ||
		       call.number == SYS_open_tree ||
		       call.number == SYS_move_mount;
	}
	for (size_t i = 0; i < ARRAY_SIZE(passing_calls); i++) {
		if (call.number == passing_calls[i]) {
			return false;
		}
	}
	return true;
}

enum caller_watch caller_watch(pid_t tid)
{
	struct caller_syscall call;

	if (!walks_hold_no_lock() || !await_syscall(tid, &call)) {
		return CALLER_MAY_WATCH_ALL;
	}
	/* A 32-bit program has other numbers, and a low stack. */
	if (call.number == SYS_fanotify_mark || call.stack <= UINT32_MAX ||
	    call.number == I386_INOTIFY_ADD_WATCH ||
	    call.number == I386_FANOTIFY_MARK) {
		return CALLER_MAY_WATCH_ALL;
	}
	return call.number == SYS_inotify_add_watch ? CALLER_WATCHES_INODE
						    : CALLER_WATCHES_NOTHING;
}

bool caller_may_use_offset(pid_t tid)
{
	struct caller_syscall call;

	return !find_syscall(tid, true, &call) ||
	       (call.number != SYS_read && call.number != SYS_readv);
}

static bool is_for_writing(unsigned long flags)
{
	return (flags & O_PATH) == 0 && (flags & O_ACCMODE) != O_RDONLY;
}

static bool is_flushed_inode(const struct caller_flush *flush, uint64_t ino)
{
	return flush->inos[0] == 0 || ino == flush->inos[0] ||
	       ino == flush->inos[1];
}

/*
 * Checks whether the descriptor at `link` belongs to the file. `ino` is from
 * fdinfo, or NULL before Linux 5.14. It avoids accessing the file systems of
 * unrelated descriptors.
 *
 * Unlike a mount ID, the device number is the same in all mount namespaces.
 * With these arguments, FUSE answers statx(2) without a request to the daemon.
 */
static enum caller_flush_result check_file(const struct caller_flush *flush,
					   const char *link, const char *ino)
{
	struct statx st;

	if (ino != NULL && !is_flushed_inode(flush, strtoull(ino, NULL, 10))) {
		return CALLER_LAST_CLOSE;
	}
	if (statx(AT_FDCWD, link, AT_STATX_DONT_SYNC, 0, &st) != 0) {
		return ino == NULL ? CALLER_NOT_VISIBLE : CALLER_STILL_OPEN;
	}
	if (flush->device != 0 &&
	    makedev(st.stx_dev_major, st.stx_dev_minor) != flush->device) {
		return CALLER_LAST_CLOSE;
	}
	return ino != NULL || is_flushed_inode(flush, st.stx_ino)
		       ? CALLER_STILL_OPEN
		       : CALLER_LAST_CLOSE;
}

/*
 * Checks whether one descriptor can write to the file, and returns
 * CALLER_LAST_CLOSE if it cannot.
 */
static enum caller_flush_result check_fd(const struct caller_flush *flush,
					 int fd)
{
	char link[PROC_PATH_MAX];
	char info[sizeof("fdinfo/-2147483648")];
	char text[PROC_TEXT_MAX];
	const char *flags;
	int rv;

	(void)snprintf(link, sizeof(link), "/proc/%d/fd/%d", (int)flush->tid,
		       fd);
	if (readlink(link, text, 1) == 1 && text[0] != '/') {
		return CALLER_LAST_CLOSE; /* "socket:[1]", "pipe:[2]", ... */
	}
	(void)snprintf(info, sizeof(info), "fdinfo/%d", fd);
	rv = proc_read(flush->tid, info, text);
	if (rv == -ENOENT) {
		return CALLER_LAST_CLOSE; /* It is not open. */
	}
	flags = proc_find_line(text, "flags:");
	if (flags == NULL) {
		return CALLER_NOT_VISIBLE;
	}
	return is_for_writing(strtoul(flags, NULL, 8))
		       ? check_file(flush, link, proc_find_line(text, "ino:"))
		       : CALLER_LAST_CLOSE;
}

/* Scans the caller's own descriptors: an exited main thread has none. */
static enum caller_flush_result scan_fds(const struct caller_flush *flush,
					 const atomic_bool *expired)
{
	char path[PROC_PATH_MAX];
	enum caller_flush_result result;
	DIR *dir = proc_path(flush->tid, "fdinfo", path) ? opendir(path) : NULL;

	if (dir == NULL) {
		return CALLER_NOT_VISIBLE;
	}
	/* A shell has usually just moved the file to standard output. */
	result = check_fd(flush, STDOUT_FILENO);
	while (result == CALLER_LAST_CLOSE) {
		const struct dirent *entry;

		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			result = errno == 0 ? result : CALLER_NOT_VISIBLE;
			break;
		}
		if (atomic_load(expired)) {
			result = CALLER_TIMED_OUT;
		} else if (isdigit((unsigned char)entry->d_name[0])) {
			result = check_fd(flush,
					  (int)strtol(entry->d_name, NULL, 10));
		}
	}
	(void)closedir(dir);
	return result;
}

bool caller_is_copier(pid_t tid)
{
	static const char *const names[] = {"cat\n", "cp\n", "install\n",
					    "busybox\n"};
	char name[PROC_TEXT_MAX];

	(void)proc_read(tid, "comm", name); /* On error the text is empty. */
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		if (strcmp(name, names[i]) == 0) {
			return true;
		}
	}
	return false;
}

static bool is_copying(const struct caller_syscall *call)
{
	return (call->number == SYS_splice &&
		call->args[4] <= COPIER_BYTES_MAX) ||
	       (call->number == SYS_sendfile &&
		call->args[3] <= COPIER_BYTES_MAX);
}

/* splice(2) shows only a pipe, so the target of cp could be any descriptor. */
static enum caller_flush_result check_target(const struct caller_query *q,
					     const struct caller_syscall *call,
					     const atomic_bool *expired)
{
	const struct caller_flush any = {.tid = q->tid, .device = q->device};
	char name[PROC_TEXT_MAX];

	if (call->number == SYS_sendfile) {
		return check_fd(&any, (int)call->args[0]);
	}
	(void)proc_read(q->tid, "comm", name);
	return strcmp(name, "cat\n") == 0 ? check_fd(&any, STDOUT_FILENO)
					  : scan_fds(&any, expired);
}

static void copies_out_job(void *data, const atomic_bool *expired)
{
	struct caller_query *q = data;
	struct syscall_query current = {.tid = q->tid, .retry = true};

	caller_syscall_job(&current, expired);
	q->answer =
		current.found && is_copying(&current.call) &&
		check_target(q, &current.call, expired) == CALLER_LAST_CLOSE;
}

bool caller_can_read_instead(pid_t tid, dev_t device)
{
	const struct caller_query query = {.tid = tid, .device = device};

	return caller_is_copier(tid) && caller_run_query(copies_out_job, query);
}

/*
 * Returns CALLER_KILLED if the thread's descriptors are being closed because a
 * signal is terminating it, and `otherwise` if not.
 */
static enum caller_flush_result check_killed(pid_t tid,
					     enum caller_flush_result otherwise)
{
	const long status = proc_stat_field(tid, "stat", STAT_EXIT_CODE);

	if (status < 0) {
		return CALLER_NOT_VISIBLE;
	}
	return WTERMSIG(status) != 0 ? CALLER_KILLED : otherwise;
}

struct flush_query {
	struct caller_flush flush;
	enum caller_flush_result result;
};

struct flush_callback {
	caller_flush_cb done;
	void *ctx;
};

static void flush_job(void *data, const atomic_bool *expired)
{
	struct flush_query *q = data;
	pid_t tid = q->flush.tid;
	pid_t process =
		is_thread_of(tid, tid) ? tid : proc_read_pid(tid, "Tgid:");

	if (process != q->flush.opener) {
		q->result =
			process == 0 ? CALLER_NOT_VISIBLE : CALLER_STILL_OPEN;
		return;
	}
	q->result = scan_fds(&q->flush, expired);
	if (q->result != CALLER_STILL_OPEN) {
		q->result = check_killed(tid, q->result);
	}
}

static void flush_done(void *ctx, const void *data)
{
	struct flush_callback *callback = ctx;
	const struct flush_query *q = data;

	callback->done(callback->ctx, q == NULL ? CALLER_TIMED_OUT : q->result);
	free(callback);
}

void caller_check_flush(const struct caller_flush *flush, caller_flush_cb done,
			void *ctx)
{
	const struct flush_query query = {.flush = *flush};
	struct flush_callback *callback;

	if (flush->tid <= 0 || flush->opener <= 0) {
		done(ctx, CALLER_NOT_VISIBLE);
		return;
	}
	callback = check_malloc(sizeof(*callback));
	*callback = (struct flush_callback){.done = done, .ctx = ctx};
	inspect_start(flush_job, &query, sizeof(query), flush_done, callback);
}
