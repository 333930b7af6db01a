/*
 * What /proc says about the processes that use the mount.
 *
 * Which file a descriptor is on is told by /proc/PID/fdinfo (its lines
 * "mnt_id:" and "ino:", Linux 5.14): unlike the target of /proc/PID/fd it
 * survives renames, and unlike stat(2) it asks nobody.
 *
 * Failure modes: a process that cannot be looked at (another owner, another pid
 * namespace, no "ino:" line) is "unknown"; callers have another way then.
 *
 * Thread: any.
 */
#include "fs/process.h"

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
#include <sys/wait.h>
#include <unistd.h>

#include "store/base/check.h"

enum {
	PROC_PATH_MAX = 64,
	PROC_TEXT_MAX = 4096,
	/* Descriptors looked at; a process with more is "unknown". */
	PROC_FDS_MAX = 4096,
	/* Field of /proc/PID/stat: as of wait(2), once the process ends. */
	STAT_EXIT_CODE = 52,
};

/* Reads a small file of /proc; a longer one is cut. */
static int read_text(int dirfd, const char *path, char text[PROC_TEXT_MAX])
{
	ssize_t n;
	int fd = openat(dirfd, path, O_RDONLY | O_CLOEXEC);

	text[0] = '\0';
	if (fd < 0) {
		return -errno;
	}
	n = read(fd, text, PROC_TEXT_MAX - 1);
	(void)close(fd); /* Nothing was written. */
	if (n < 0) {
		return -EIO;
	}
	text[n] = '\0';
	return 0;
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
static int read_status(pid_t tid, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];
	char *line = NULL;
	size_t size = 0;
	size_t len = 0;
	FILE *f;
	int rv;

	(void)snprintf(path, sizeof(path), "/proc/%d/status", (int)tid);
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

pid_t process_of(pid_t tid)
{
	char text[PROC_TEXT_MAX];
	const char *value;
	int fd;

	if (tid <= 0) {
		return 0;
	}
	/* Takes a leader only, which is the common case and cheap. */
	fd = (int)syscall(SYS_pidfd_open, tid, 0);
	if (fd >= 0) {
		(void)close(fd); /* Nothing was written. */
		return tid;
	}
	if (read_status(tid, text) != 0) {
		return 0;
	}
	value = find_line(text, "Tgid:");
	return value == NULL ? 0 : (pid_t)strtol(value, NULL, 10);
}

void process_line_of(pid_t tid, struct process_line *out)
{
	pid_t process = process_of(tid);
	char text[PROC_TEXT_MAX];

	out->n = 0;
	while (process > 0 && out->n < PROCESS_LINE_MAX) {
		const char *value = NULL;

		out->processes[out->n++] = process;
		if (read_status(process, text) == 0) {
			value = find_line(text, "PPid:");
		}
		process = value == NULL ? 0 : (pid_t)strtol(value, NULL, 10);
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

	(void)snprintf(path, sizeof(path), "/proc/%d/ns/user", (int)tid);
	return stat("/proc/self/ns/user", &ours) == 0 &&
	       stat(path, &its) == 0 && its.st_ino == ours.st_ino;
}

/* Of another user namespace: lines of "inside ours count". */
static bool maps_user(pid_t tid, uid_t uid)
{
	char path[PROC_PATH_MAX];
	char text[PROC_TEXT_MAX];
	unsigned long first;
	unsigned long count;
	char *at = text;

	(void)snprintf(path, sizeof(path), "/proc/%d/uid_map", (int)tid);
	(void)read_text(AT_FDCWD, path, text); /* Else it is empty. */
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

bool process_is_admin(pid_t tid)
{
	char text[PROC_TEXT_MAX];

	return tid > 0 && read_status(tid, text) == 0 &&
	       has_capability(text, CAP_SYS_ADMIN) &&
	       is_in_our_user_namespace(tid);
}

bool process_lacks(pid_t tid, unsigned capability, uid_t owner)
{
	char text[PROC_TEXT_MAX];

	if (tid <= 0 || read_status(tid, text) != 0) {
		return false;
	}
	return !has_capability(text, capability) ||
	       !(is_in_our_user_namespace(tid) || maps_user(tid, owner));
}

bool process_is_dying(pid_t tid)
{
	char text[PROC_TEXT_MAX];
	int rv;

	if (tid <= 0) {
		return false; /* Of another pid namespace. */
	}
	rv = read_status(tid, text);
	if (rv != 0) {
		/* /proc may hide the processes of others. */
		return (rv == -ENOENT || rv == -ESRCH) && kill(tid, 0) != 0 &&
		       errno == ESRCH;
	}
	return has_kill(text, "SigPnd:") || has_kill(text, "ShdPnd:");
}

bool process_was_killed(pid_t tid)
{
	char path[PROC_PATH_MAX];
	char text[PROC_TEXT_MAX];
	const char *at;

	(void)snprintf(path, sizeof(path), "/proc/%d/stat", (int)tid);
	if (tid <= 0 || read_text(AT_FDCWD, path, text) != 0) {
		return false;
	}
	at = strrchr(text, ')'); /* Behind the name, field 2. */
	for (int field = 2; at != NULL && field < STAT_EXIT_CODE; field++) {
		at = strchr(at + 1, ' ');
	}
	return at != NULL && WTERMSIG(strtol(at, NULL, 10)) != 0;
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

bool process_in_call(pid_t tid, struct process_call *out)
{
	char path[PROC_PATH_MAX];
	char text[PROC_TEXT_MAX];
	char *at;

	(void)snprintf(path, sizeof(path), "/proc/%d/syscall", (int)tid);
	/* "number argument ... stack instruction", or a word: it runs. */
	if (tid <= 0 || read_text(AT_FDCWD, path, text) != 0 ||
	    !isdigit((unsigned char)text[0])) {
		return false;
	}
	out->number = strtol(text, &at, 10);
	for (size_t i = 0; i < ARRAY_SIZE(out->args); i++) {
		out->args[i] = strtoul(at, &at, 16);
	}
	out->stack = strtoul(at, &at, 16);
	out->instruction = strtoul(at, &at, 16);
	return true;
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

	return process_in_call(tid, &call) &&
	       (call.number == SYS_pread64 || call.number == SYS_preadv ||
		call.number == SYS_preadv2);
}

/* True if mount `mnt_id` of the process is on `device`. */
static bool mount_is_on(pid_t tid, const char *mnt_id, const char *device)
{
	char path[PROC_PATH_MAX];
	char *line = NULL;
	size_t size = 0;
	bool found = false;
	FILE *f;

	(void)snprintf(path, sizeof(path), "/proc/%d/mountinfo", (int)tid);
	f = fopen(path, "re");
	if (f == NULL) {
		return false;
	}
	while (!found && getline(&line, &size, f) > 0) {
		char id[16];
		char dev[PROCESS_DEVICE_MAX];

		/* Line: "36 35 98:0 /root /mount/point options..." */
		found = sscanf(line, "%15s %*s %31s", id, dev) == 2 &&
			strcmp(id, mnt_id) == 0 && strcmp(dev, device) == 0;
	}
	free(line);
	(void)fclose(f); /* Nothing was written. */
	return found;
}

static bool is_for_writing(unsigned long flags)
{
	return (flags & O_PATH) == 0 && (flags & O_ACCMODE) != O_RDONLY;
}

/* 1: the descriptor may write to the file; 0: it may not; -1: no telling. */
static int fd_writes_to(int dirfd, const char *fd_name, pid_t tid, uint64_t ino,
			const char *device)
{
	char text[PROC_TEXT_MAX];
	char mnt_id[16];
	const char *value;

	if (read_text(dirfd, fd_name, text) != 0) {
		return 0; /* It was closed meanwhile. */
	}
	value = find_line(text, "ino:");
	if (value == NULL) {
		return -1;
	}
	if (strtoull(value, NULL, 10) != ino) {
		return 0;
	}
	value = find_line(text, "flags:");
	if (value != NULL && !is_for_writing(strtoul(value, NULL, 8))) {
		return 0;
	}
	value = find_line(text, "mnt_id:");
	if (value == NULL || sscanf(value, "%15s", mnt_id) != 1) {
		return -1;
	}
	return mount_is_on(tid, mnt_id, device) ? 1 : 0;
}

/* True if the link may lead into a mount: "pipe:[1]", "/dev/..." do not. */
static bool may_be_ours(pid_t tid, const char *fd_name)
{
	char path[PROC_PATH_MAX];
	char target[8];
	ssize_t n;

	(void)snprintf(path, sizeof(path), "/proc/%d/fd/%.16s", (int)tid,
		       fd_name);
	n = readlink(path, target, sizeof(target));
	return n > 0 && target[0] == '/' &&
	       !(n >= 5 && memcmp(target, "/dev/", 5) == 0);
}

enum process_holds process_holds(pid_t tid, uint64_t ino, const char *device)
{
	enum process_holds answer = PROCESS_HOLDS_NOT;
	char path[PROC_PATH_MAX];
	unsigned n = 0;
	struct dirent *entry;
	DIR *dir;

	if (tid <= 0) {
		return PROCESS_UNKNOWN;
	}
	(void)snprintf(path, sizeof(path), "/proc/%d/fdinfo", (int)tid);
	dir = opendir(path);
	if (dir == NULL) {
		return PROCESS_UNKNOWN;
	}
	while (answer == PROCESS_HOLDS_NOT && (entry = readdir(dir)) != NULL) {
		int rv;

		if (!isdigit((unsigned char)entry->d_name[0]) ||
		    !may_be_ours(tid, entry->d_name)) {
			continue;
		}
		rv = fd_writes_to(dirfd(dir), entry->d_name, tid, ino, device);
		if (rv > 0) {
			answer = PROCESS_HOLDS;
		} else if (rv < 0 || ++n == PROC_FDS_MAX) {
			answer = PROCESS_UNKNOWN;
		}
	}
	(void)closedir(dir); /* Nothing was written. */
	return answer;
}

/* Undoes mountinfo's \040 and the like, in place. */
static void unescape(char *s)
{
	char *out = s;

	while (*s != '\0') {
		if (s[0] == '\\' && s[1] >= '0' && s[1] <= '3' && s[2] != 0 &&
		    s[3] != 0) {
			*out++ = (char)((s[1] - '0') * 64 + (s[2] - '0') * 8 +
					(s[3] - '0'));
			s += 4;
		} else {
			*out++ = *s++;
		}
	}
	*out = '\0';
}

int process_mounted_at(const char *path, struct process_mount *out)
{
	char *line = NULL;
	size_t size = 0;
	int rv = -ENOENT;
	FILE *f = fopen("/proc/self/mountinfo", "re");

	if (f == NULL) {
		return -errno;
	}
	while (getline(&line, &size, f) > 0) {
		struct process_mount mount;
		char point[4096];
		const char *rest = strstr(line, " - ");

		if (rest == NULL ||
		    sscanf(line, "%*s %*s %31s %*s %4095s", mount.device,
			   point) != 2 ||
		    sscanf(rest, " - %63s", mount.type) != 1) {
			continue;
		}
		unescape(point);
		if (strcmp(point, path) == 0) {
			*out = mount; /* Later lines lie on top. */
			rv = 0;
		}
	}
	free(line);
	(void)fclose(f); /* Nothing was written. */
	return rv;
}
