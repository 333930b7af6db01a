/*
 * Checks the mount point, mounts the FUSE session on it, and unmounts it.
 *
 * When a FUSE daemon dies it leaves a dead mount, on which stat(2) fails with
 * ENOTCONN. If the daemon is only stopped, stat(2) blocks and cannot even be
 * killed. The check therefore runs on a separate thread, which is abandoned
 * after a timeout; the start-up then fails. It bypasses the attribute cache (-o
 * cache), which would make a dead mount look alive.
 *
 * Only the topmost mount at a path can be unmounted. A privileged daemon
 * therefore replaces a dead mount in the first of these ways that works:
 *
 *   1. Linux 6.5: attach beneath the dead mount, then detach the dead mount.
 *   2. Shared parent mount, as under systemd: the same, by mount propagation.
 *   3. Attach on top. The dead mount stays until this daemon stops. A restart
 *      after another crash detaches the upper one, so there are at most two.
 *
 * fusermount3 refuses a dead mount as its mount point. An unprivileged daemon
 * has to detach it first, which uncovers the directory for some milliseconds.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <linux/capability.h>

#include "fs/config/mount_options.h"
#include "fs/mount/mountinfo.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "store/base/process.h"
#include "store/base/thread.h"

#ifndef MOVE_MOUNT_BENEATH
#define MOVE_MOUNT_BENEATH 0x200
#endif

enum {
	STAT_TIMEOUT_MS = 3 * 1000,
	FUSERMOUNT_TIMEOUT_MS = 2 * 1000,
	DEAD_MOUNTS_MAX = 8,
};

/*
 * One statx(2) call. It is reference-counted because the thread that makes the
 * call may never return.
 */
struct stat_request {
	atomic_uint refs;
	struct mutex lock;
	struct cond cond;
	bool done;
	int rv;
	mode_t mode;
	char *path;
};

static void stat_request_unref(struct stat_request *req)
{
	if (atomic_fetch_sub(&req->refs, 1) == 1) {
		cond_fini(&req->cond);
		mutex_fini(&req->lock);
		free(req->path);
		free(req);
	}
}

static void *stat_thread(void *arg)
{
	struct stat_request *req = arg;
	struct statx st = {0};
	int rv = statx(AT_FDCWD, req->path, AT_STATX_FORCE_SYNC,
		       STATX_TYPE | STATX_MODE, &st) == 0
			 ? 0
			 : -errno;

	mutex_lock(&req->lock);
	req->done = true;
	req->rv = rv;
	req->mode = st.stx_mode;
	cond_signal(&req->cond);
	mutex_unlock(&req->lock);
	stat_request_unref(req);
	return NULL;
}

/* Reads the mode of `path`. Errors: those of statx(2); -ETIMEDOUT. */
static int get_mode(const char *path, mode_t *out)
{
	struct stat_request *req = check_calloc(1, sizeof(*req));
	uint64_t deadline_ms = clock_ms() + STAT_TIMEOUT_MS;
	pthread_t thread;
	int rv;

	atomic_init(&req->refs, 2); /* This function and the thread. */
	mutex_init(&req->lock);
	cond_init(&req->cond);
	req->path = check_strdup(path);
	rv = thread_start(&thread, "mountpoint", stat_thread, req);
	if (rv != 0) {
		(void)atomic_fetch_sub(&req->refs, 1);
	} else {
		(void)pthread_detach(thread);
		mutex_lock(&req->lock);
		while (rv == 0 && !req->done) {
			rv = cond_wait_until(&req->cond, &req->lock,
					     deadline_ms);
		}
		if (req->done) {
			rv = req->rv;
			*out = req->mode;
		}
		mutex_unlock(&req->lock);
	}
	stat_request_unref(req);
	return rv;
}

/*
 * Detaches a mount without privileges. fusermount3 can block as well, so it is
 * abandoned after a timeout.
 */
static void run_fusermount(const char *path)
{
	const char *const argv[] = {"fusermount3", "-u", "-z", "-q",
				    "--",          path, NULL};
	uint64_t deadline_ms = clock_ms() + FUSERMOUNT_TIMEOUT_MS;
	const struct timespec pause = {.tv_nsec = 20L * 1000 * 1000};
	pid_t pid;

	if (process_start(&(struct process){.argv = argv}, &pid) != 0) {
		return;
	}
	/* The exit status is ignored: callers can check the mount itself. */
	while (waitpid(pid, NULL, WNOHANG) == 0 && clock_ms() < deadline_ms) {
		(void)nanosleep(&pause, NULL);
	}
}

static void detach(const char *path, int flags)
{
	if (umount2(path, flags | MNT_DETACH | UMOUNT_NOFOLLOW) != 0 &&
	    errno == EPERM) {
		run_fusermount(path);
	}
}

void mountpoint_detach(const char *path)
{
	detach(path, 0);
}

static void detach_device(const char *path, dev_t device, int flags)
{
	if (device != 0 && mountinfo_device(path) == device) {
		detach(path, flags);
	}
}

void mountpoint_remove_covered(const struct mountpoint *mp)
{
	if (!mp->must_stay) {
		detach_device(mp->options->mountpoint, mp->covered, 0);
	}
}

/*
 * Closes this daemon's descriptor of /dev/fuse (keeper_link.h), unless libfuse
 * has. The process's exit would not close it while any thread is blocked on a
 * disk. /dev/null takes its place, so that the descriptor's number is not
 * reused.
 */
static void close_channel(const struct mountpoint *mp)
{
	const int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	struct stat channel;
	struct stat fuse;

	if (fstat(mp->channel_fd, &channel) == 0 &&
	    stat("/dev/fuse", &fuse) == 0 && channel.st_rdev == fuse.st_rdev) {
		(void)dup3(null_fd, mp->channel_fd, O_CLOEXEC);
	}
	(void)close(null_fd);
}

void mountpoint_unmount(const struct mountpoint *mp, bool force)
{
	if (force && mp->keeper != NULL) {
		close_channel(mp);
	}
	if (!mp->must_stay) {
		detach_device(mp->options->mountpoint, mp->device,
			      force ? MNT_FORCE : 0);
	}
	mountpoint_remove_covered(mp);
}

/*
 * Opens the root of fusectl. Containers lack its usual mount, so this first
 * tries to make one of its own, which root may do.
 */
static int open_connections(void)
{
	const int fs_fd = fsopen("fusectl", FSOPEN_CLOEXEC);
	int fd = -1;

	if (fsconfig(fs_fd, FSCONFIG_CMD_CREATE, NULL, NULL, 0) == 0) {
		fd = fsmount(fs_fd, FSMOUNT_CLOEXEC, 0);
	}
	(void)close(fs_fd);
	return fd >= 0 ? fd
		       : open("/sys/fs/fuse/connections", O_PATH | O_CLOEXEC);
}

int mountpoint_open_fusectl(dev_t device)
{
	const int dir_fd = open_connections();
	char name[32];
	int fd;

	(void)snprintf(name, sizeof(name), "%u", minor(device));
	fd = openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	(void)close(dir_fd);
	return fd;
}

int mountpoint_open_abort(dev_t device)
{
	const int dir_fd = mountpoint_open_fusectl(device);
	const int fd = openat(dir_fd, "abort", O_WRONLY | O_CLOEXEC);

	(void)close(dir_fd);
	return fd;
}

void mountpoint_commit(struct mountpoint *mp)
{
	mp->must_stay = false;
}

int mountpoint_remount(const char *path, unsigned flags, unsigned mask,
		       struct err *err)
{
	unsigned long all = MS_REMOUNT | MS_NOSUID | MS_NODEV;
	struct mountinfo info = mountinfo_at(path);
	int rv;

	if (!info.is_huffleraft) {
		err_set(err, ERR_EXIT_USAGE,
			"mount point %s: huffleraft is not mounted there",
			path);
		return -EINVAL;
	}
	flags = (flags & mask) | (info.flags & ~mask);
	all |= (flags & MOUNT_READ_ONLY) != 0 ? MS_RDONLY : 0;
	all |= (flags & MOUNT_NO_EXEC) != 0 ? MS_NOEXEC : 0;
	all |= (flags & MOUNT_NO_SYMFOLLOW) != 0 ? MS_NOSYMFOLLOW : 0;
	/* Without an atime flag the kernel would keep the old setting. */
	all |= (flags & MOUNT_NO_ATIME) != 0 ? MS_NOATIME : MS_RELATIME;
	if (mount(NULL, path, NULL, all, NULL) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_FAILURE, "mount point %s: %s", path,
			strerror(-rv));
		return rv;
	}
	return 0;
}

/*
 * Returns true if the error indicates a dead mount. A request fails with
 * ECONNABORTED if the daemon dies while the request is in flight, and in Linux
 * 7.2 with ECONNREFUSED if it never answered INIT.
 */
static bool means_dead(int rv)
{
	return rv == -ENOTCONN || rv == -ECONNABORTED || rv == -ECONNREFUSED;
}

int mountpoint_check(const char *path, struct err *err)
{
	mode_t mode = 0;
	int rv;

	for (int i = 0; means_dead(rv = get_mode(path, &mode)); i++) {
		if (i == DEAD_MOUNTS_MAX ||
		    !mountinfo_at(path).is_on_huffleraft) {
			return 0;
		}
		mountpoint_detach(path);
	}
	if ((rv == 0 || rv == -ETIMEDOUT) && mountinfo_at(path).is_huffleraft) {
		err_set(err, ERR_EXIT_IN_USE,
			"mount point %s: huffleraft is already mounted there%s",
			path, rv == 0 ? "" : " and does not answer");
		return -EBUSY;
	}
	if (rv == 0 && !S_ISDIR(mode)) {
		rv = -ENOTDIR;
	}
	if (rv != 0) {
		err_set(err, ERR_EXIT_USAGE, "mount point %s: %s", path,
			strerror(-rv));
	}
	return rv;
}

/* ---- Mounting with privileges ----------------------------------------- */

static int fail_mount(struct err *err, const char *path, const char *step)
{
	int rv = -errno;

	err_set(err, ERR_EXIT_FAILURE, "cannot mount on %s: %s: %s", path, step,
		strerror(-rv));
	return rv;
}

/* Passes the options to the file system context `fs_fd`. */
static int configure(int fs_fd, int fuse_fd, const struct options *o,
		     struct err *err)
{
	char fd[16];
	char uid[16];
	char gid[16];
	const char *const values[][2] = {
		{"source", o->source}, {"subtype", MOUNT_SUBTYPE},
		{"rootmode", "40000"}, {"fd", fd},
		{"user_id", uid},      {"group_id", gid},
	};
	const char *const flags[] = {
		"default_permissions",
		(o->mount_flags & MOUNT_READ_ONLY) != 0 ? "ro" : "rw",
		(o->mount_flags & MOUNT_ALLOW_OTHER) != 0 ? "allow_other"
							  : NULL,
	};

	(void)snprintf(fd, sizeof(fd), "%d", fuse_fd);
	(void)snprintf(uid, sizeof(uid), "%u", getuid());
	(void)snprintf(gid, sizeof(gid), "%u", getgid());
	for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
		if (fsconfig(fs_fd, FSCONFIG_SET_STRING, values[i][0],
			     values[i][1], 0) != 0) {
			return fail_mount(err, o->mountpoint, values[i][0]);
		}
	}
	for (size_t i = 0; i < ARRAY_SIZE(flags) && flags[i] != NULL; i++) {
		if (fsconfig(fs_fd, FSCONFIG_SET_FLAG, flags[i], NULL, 0) !=
		    0) {
			return fail_mount(err, o->mountpoint, flags[i]);
		}
	}
	for (size_t i = 0; i < MOUNT_LABELS; i++) {
		const struct mount_label *label = &o->mount_labels[i];

		if (label->option != NULL &&
		    fsconfig(fs_fd, FSCONFIG_SET_STRING, label->option,
			     label->context, 0) != 0) {
			return fail_mount(err, o->mountpoint, label->option);
		}
	}
	return 0;
}

/* Returns the descriptor of a new mount that is not attached anywhere. */
static int create_mount(int fuse_fd, const struct options *o, struct err *err)
{
	unsigned attributes = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV;
	unsigned flags = o->mount_flags;
	int fs_fd = fsopen("fuse", FSOPEN_CLOEXEC);
	int rv;

	if (fs_fd < 0) {
		return fail_mount(err, o->mountpoint, "fsopen");
	}
	attributes |= (flags & MOUNT_READ_ONLY) != 0 ? MOUNT_ATTR_RDONLY : 0;
	attributes |= (flags & MOUNT_NO_EXEC) != 0 ? MOUNT_ATTR_NOEXEC : 0;
	attributes |= (flags & MOUNT_NO_ATIME) != 0 ? MOUNT_ATTR_NOATIME : 0;
	attributes |=
		(flags & MOUNT_NO_SYMFOLLOW) != 0 ? MOUNT_ATTR_NOSYMFOLLOW : 0;
	rv = configure(fs_fd, fuse_fd, o, err);
	if (rv == 0 &&
	    (fsconfig(fs_fd, FSCONFIG_CMD_CREATE, NULL, NULL, 0) != 0 ||
	     (rv = fsmount(fs_fd, FSMOUNT_CLOEXEC, attributes)) < 0)) {
		rv = fail_mount(err, o->mountpoint, "fsmount");
	}
	(void)close(fs_fd);
	return rv;
}

static bool attach(int mount_fd, const char *path, unsigned flags)
{
	return move_mount(mount_fd, "", AT_FDCWD, path,
			  MOVE_MOUNT_F_EMPTY_PATH | flags) == 0;
}

struct propagation {
	int mount_fd;
	const char *path;
};

/*
 * Attaches the new mount beneath the dead mount on kernels without
 * MOVE_MOUNT_BENEATH, by means of mount propagation.
 *
 * In a mount namespace of its own, this thread binds the parent directory
 * without its submounts. That gives it a peer of the parent mount in which the
 * mount point is free. A mount attached there propagates to the real mount
 * point, where the kernel inserts it beneath the existing mount (Linux 4.11,
 * attach_recursive_mnt()).
 *
 * The bind mount sits on the namespace's copy of the dead mount, which is made
 * private so that the bind mount itself does not propagate. The namespace ends
 * with the thread, and that propagates no unmount.
 */
static void *propagate_thread(void *arg)
{
	const struct propagation *p = arg;
	const char *name = strrchr(p->path, '/');
	char parent[OPTIONS_PATH_MAX];
	char target[2 * OPTIONS_PATH_MAX];

	(void)snprintf(parent, sizeof(parent), "%.*s/", (int)(name - p->path),
		       p->path);
	(void)snprintf(target, sizeof(target), "%s%s", p->path, name);
	if (unshare(CLONE_NEWNS) == 0 &&
	    mount(NULL, p->path, NULL, MS_PRIVATE, NULL) == 0 &&
	    mount(parent, p->path, NULL, MS_BIND, NULL) == 0) {
		(void)attach(p->mount_fd, target, 0);
	}
	return NULL;
}

/* Attaches the mount beneath the topmost one. Returns true on success. */
static bool attach_beneath(int mount_fd, const char *path)
{
	struct propagation propagation = {.mount_fd = mount_fd, .path = path};
	struct mountinfo dead;
	pthread_t thread;

	if (attach(mount_fd, path, MOVE_MOUNT_BENEATH)) {
		return true;
	}
	dead = mountinfo_at(path);
	if (!dead.parent_is_shared || dead.is_stacked ||
	    thread_start(&thread, "mountpoint", propagate_thread,
			 &propagation) != 0) {
		return false;
	}
	(void)pthread_join(thread, NULL);
	return mountinfo_at(path).is_on_huffleraft;
}

/* Mounts with fsmount(2). `dead`: device of a dead mount to replace, or 0. */
static int mount_privileged(struct mountpoint *mp, int fuse_fd, dev_t dead,
			    struct err *err)
{
	const char *path = mp->options->mountpoint;
	int mount_fd = create_mount(fuse_fd, mp->options, err);
	int rv = 0;

	if (mount_fd < 0) {
		return mount_fd;
	}
	if (dead != 0 && attach_beneath(mount_fd, path)) {
		if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW) != 0) {
			rv = fail_mount(err, path, "umount");
		}
	} else if (attach(mount_fd, path, 0)) {
		mp->covered = dead;
	} else {
		rv = fail_mount(err, path, "move_mount");
	}
	(void)close(mount_fd);
	return rv;
}

/* ---- Mounting through libfuse and fusermount3 ------------------------- */

static bool needs_privileges(const struct options *o)
{
	return (o->mount_flags & MOUNT_NO_SYMFOLLOW) != 0 ||
	       o->mount_labels[0].option != NULL;
}

/*
 * Covers `path` with a dead mount again: mounts with default options, and
 * closes the connection without unmounting.
 */
static void restore_dead_mount(const char *path)
{
	static const struct fuse_lowlevel_ops no_ops;
	char *argv[] = {(char *)MOUNT_SUBTYPE,
			(char *)"-osubtype=" MOUNT_SUBTYPE, NULL};
	struct fuse_args args = FUSE_ARGS_INIT(2, argv);
	struct fuse_session *session =
		fuse_session_new(&args, &no_ops, sizeof(no_ops), NULL);

	fuse_opt_free_args(&args);
	if (session != NULL) {
		(void)fuse_session_mount(session, path);
		fuse_session_destroy(session);
	}
}

static bool has_sys_admin(void)
{
	struct __user_cap_header_struct header = {
		.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[_LINUX_CAPABILITY_U32S_3];

	return syscall(SYS_capget, &header, data) == 0 &&
	       (data[0].effective & CAP_TO_MASK(CAP_SYS_ADMIN)) != 0;
}

/* Finds fusermount3 as libfuse does: in /usr/bin, and then in PATH. */
static bool stat_fusermount(struct stat *st)
{
	const char *dir = getenv("PATH");
	char path[PATH_MAX] = "/usr/bin/fusermount3";

	while (stat(path, st) != 0) {
		size_t len;

		if (dir == NULL || *dir == '\0') {
			return false;
		}
		len = strcspn(dir, ":");
		(void)snprintf(path, sizeof(path), "%.*s/fusermount3", (int)len,
			       dir);
		dir += len + (dir[len] == ':');
	}
	return true;
}

#define POLICY_ADVICE                                                          \
	"a security policy may forbid it; on Ubuntu, mount below your home "   \
	"directory or /mnt, or extend /etc/apparmor.d/local/fusermount3"

/* Returns why this process may not mount with these options. */
static const char *why_refused(const struct options *o)
{
	struct stat helper;

	if (has_sys_admin()) {
		return "a security policy forbids it; check the AppArmor, "
		       "SELinux or seccomp profile of this process";
	}
	if (geteuid() == 0) {
		return "this process is root but lacks CAP_SYS_ADMIN; grant "
		       "it, in a container with --cap-add SYS_ADMIN";
	}
	if (needs_privileges(o)) {
		return "nosymfollow and SELinux contexts need root";
	}
	if (!stat_fusermount(&helper)) {
		return "users other than root need fusermount3; install the package fuse3";
	}
	if (access(o->mountpoint, W_OK) != 0 && errno == EACCES) {
		return "this user may not write to the directory; change its "
		       "owner";
	}
	if (helper.st_uid != 0 || (helper.st_mode & S_ISUID) == 0) {
		return "fusermount3 refused it; it must be set-user-ID root";
	}
	if ((o->mount_flags & MOUNT_ALLOW_OTHER) != 0) {
		return "fusermount3 refused it; allow_other needs "
		       "user_allow_other in /etc/fuse.conf; if that is set, " POLICY_ADVICE;
	}
	return "fusermount3 refused it; " POLICY_ADVICE;
}

static int fail_refused(const struct options *o, struct err *err)
{
	err_set(err, ERR_EXIT_FAILURE, "cannot mount on %s: %s", o->mountpoint,
		why_refused(o));
	return -EPERM;
}

/* Ends each message with a newline, which libfuse 3.18 sometimes omits. */
static void __attribute__((format(printf, 2, 0)))
log_cb(enum fuse_log_level, const char *format, va_list ap)
{
	char text[ERR_TEXT_MAX];

	(void)vsnprintf(text, sizeof(text), format, ap);
	(void)dprintf(STDERR_FILENO, "%.*s\n", (int)strcspn(text, "\n"), text);
}

/*
 * Mounts through fusermount3. If it has to detach a dead mount first, it opens
 * the uncovered directory as *below.
 */
static int mount_unprivileged(const struct mountpoint *mp,
			      struct fuse_session *session, dev_t dead,
			      DIR **below, struct err *err)
{
	const char *path = mp->options->mountpoint;
	int rv;

	if (dead != 0) {
		logger_event(mp->logger, LOGGER_WARNING, "mountpoint-uncovered",
			     "mountpoint=%s reason=\"%s\"", path,
			     "replacing a dead mount without privileges");
		mountpoint_detach(path);
		*below = opendir(path);
	}
	fuse_set_log_func(log_cb);
	if (fuse_session_mount(session, path) == 0) {
		return 0;
	}
	rv = fail_refused(mp->options, err);
	if (dead != 0) {
		restore_dead_mount(path);
	}
	return rv;
}

/* ---- Mounting --------------------------------------------------------- */

static void warn_of_hidden_files(const struct mountpoint *mp, DIR *below)
{
	const struct dirent *entry;

	while ((entry = readdir(below)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0) {
			logger_event(mp->logger, LOGGER_WARNING,
				     "mountpoint-not-empty",
				     "mountpoint=%s hidden=%s",
				     mp->options->mountpoint, entry->d_name);
			return;
		}
	}
}

/*
 * Passes the mounted connection to libfuse, which treats a mount point of the
 * form /dev/fd/N as a descriptor that is already mounted.
 */
static void adopt_connection(struct fuse_session *session, int fuse_fd)
{
	char path[32];

	(void)snprintf(path, sizeof(path), "/dev/fd/%d", fuse_fd);
	CHECK(fuse_session_mount(session, path) == 0);
}

static int mount_anew(struct mountpoint *mp, struct fuse_session *session,
		      struct err *err)
{
	const char *path = mp->options->mountpoint;
	int fuse_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
	DIR *below = NULL;
	dev_t dead = 0;
	mode_t mode;
	int rv;

	if (fuse_fd < 0) {
		return fail_mount(err, path, "no access to /dev/fuse");
	}
	if (means_dead(get_mode(path, &mode))) {
		dead = mountinfo_device(path);
	} else {
		below = opendir(path);
	}
	rv = mount_privileged(mp, fuse_fd, dead, err);
	if (rv == 0) {
		adopt_connection(session, fuse_fd);
	} else {
		(void)close(fuse_fd);
	}
	if ((rv == -EPERM || rv == -EACCES || rv == -ENOSYS) &&
	    !needs_privileges(mp->options)) {
		rv = mount_unprivileged(mp, session, dead, &below, err);
	} else if (rv == -EPERM) {
		rv = fail_refused(mp->options, err);
	}
	if (rv == 0) {
		mp->device = mountinfo_device(path);
		mp->must_stay = dead != 0;
	}
	if (below != NULL) {
		/*
		 * Read the hidden directory only now, to include the files that
		 * were written until the mount covered it.
		 */
		warn_of_hidden_files(mp, below);
		(void)closedir(below);
	}
	return rv;
}

/*
 * Gives the mounted /dev/fuse to the keeper, and continues on a clone of it,
 * the "channel" (keeper_link.h).
 */
static int give_to_keeper(const struct mountpoint *mp)
{
	const int fuse_fd = mp->channel_fd;
	int rv = keeper_link_send(mp->keeper, KEEPER_MOUNTED, "", fuse_fd);
	const int channel_fd = rv == 0 ? keeper_link_ask(mp->keeper) : rv;

	if (channel_fd < 0) {
		return channel_fd;
	}
	(void)dup3(channel_fd, fuse_fd, O_CLOEXEC); /* Both are open. */
	(void)close(channel_fd);
	return 0;
}

void mountpoint_resume(struct mountpoint *mp)
{
	mp->channel_fd = mp->keeper == NULL ? -1 : keeper_link_ask(mp->keeper);
	if (mp->channel_fd >= 0) {
		mp->is_resumed = true;
		mp->must_stay = true;
		mp->device = mp->keeper->page->device;
		mp->covered = mp->keeper->page->covered;
	}
}

int mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
		     struct err *err)
{
	int rv;

	if (mp->is_resumed) {
		adopt_connection(session, mp->channel_fd);
		return 0;
	}
	rv = mount_anew(mp, session, err);
	if (rv != 0 || mp->keeper == NULL) {
		return rv;
	}
	mp->keeper->page->device = mp->device;
	mp->keeper->page->covered = mp->covered;
	mp->channel_fd = fuse_session_fd(session);
	rv = give_to_keeper(mp);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE,
			"cannot pass the mount to the keeper: %s",
			strerror(-rv));
		mountpoint_unmount(mp, false);
	}
	return rv;
}
