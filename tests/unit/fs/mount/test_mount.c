/*
 * fs/ops: the life of a mount, without a kernel. Its session is defined here in
 * the place of libfuse's: the kernel is the other end of a pair of sockets.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/mount/mount.h"
#include "fs/mount/mountpoint.h"
#include "fs/ops/handlers.h"
#include "fs/ops/reply.h"
#include "store/base/check.h"

enum {
	DEADLINE_MS = 60000,
	MESSAGE_MAX = 4096,
	OPTIONS_MAX = 8192,
	OLD_MINOR = 30,
};

/* What libfuse knows a session by. */
struct fuse_session {
	struct fs *fs;
	struct fuse_lowlevel_ops ops;
	struct fuse_custom_io io;
	int fd;
	atomic_bool exited;
};

struct fixture {
	struct options options;
	struct mountpoint mountpoint;
	struct logger logger;
	struct mount *mount;
	struct fs *fs; /* Of that mount. */
	struct err err;
	struct fuse_session session;
	struct fuse_conn_info conn;
	char session_options[OPTIONS_MAX];
	int kernel_fd; /* -1: it has ended the connection. */
	int log_fds[2];

	/* What is answered. */
	int check_rv;
	bool refuse_options;
	int mount_rv;
	int attach_rv;
	bool busy;     /* Programs keep the connection of what is detached, */
	bool calling;  /* and make one more call at the very end. */
	bool no_init;  /* The kernel ends instead. */
	int reply_rv;  /* Of fuse_reply_entry(). */
	int thread_in; /* The n-th thread from now on cannot be started. */
	_Atomic int state;
	atomic_bool has_quorum;
	_Atomic uint64_t leader_id;

	/* What was done. */
	unsigned sessions; /* Not destroyed. */
	unsigned mounts;   /* Not unmounted. */
	unsigned detached;
	pthread_t answerer; /* Of that last call. */
	atomic_uint served;
	atomic_uint interruptions; /* Still to come. */
	atomic_uint unmounted;     /* Calls of the callback. */
	_Atomic int contact;       /* As it was said last; -1: never. */
};

static struct fixture *now;

/* ---- The kernel ------------------------------------------------------- */

static void kernel_sends(const char *message)
{
	const ssize_t len = (ssize_t)strlen(message);

	assert_int_equal(send(now->kernel_fd, message, (size_t)len, 0), len);
}

/* As after umount(8): the device says POLLERR, and nothing can be read. */
static void kernel_ends(void)
{
	int fds[2];

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	(void)close(fds[0]);
	assert_int_equal(dup3(fds[1], now->session.fd, O_CLOEXEC),
			 now->session.fd);
	(void)close(fds[1]);
	(void)close(now->kernel_fd);
	now->kernel_fd = -1;
}

/* ---- libfuse, defined in the place of the library's ------------------- */

static struct fuse_session *make_session(const struct fuse_args *args,
					 const struct fuse_lowlevel_ops *op,
					 size_t op_size, void *userdata)
{
	assert_int_equal(op_size, sizeof(*op));
	assert_int_equal(args->argc, 3);
	(void)snprintf(now->session_options, sizeof(now->session_options), "%s",
		       args->argv[2]);
	if (now->refuse_options) {
		return NULL;
	}
	assert_ptr_equal(userdata, &now->fs->requests);
	now->session.fs = now->fs;
	now->session.ops = *op;
	now->session.fd = -1;
	atomic_store(&now->session.exited, false);
	now->sessions++;
	return &now->session;
}

int fuse_session_mount(struct fuse_session *se, const char *mountpoint)
{
	int fds[2];

	assert_string_equal(mountpoint, now->options.mountpoint);
	if (now->mount_rv != 0) {
		return now->mount_rv;
	}
	assert_int_equal(
		socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds), 0);
	se->fd = fds[0];
	now->kernel_fd = fds[1];
	now->mounts++;
	if (now->no_init) {
		kernel_ends();
	} else {
		kernel_sends("INIT");
	}
	return 0;
}

static int set_io(struct fuse_session *se, const struct fuse_custom_io *io,
		  int fd)
{
	assert_int_equal(fd, se->fd);
	se->io = *io;
	return now->attach_rv;
}

/* Since 3.17 what a file system calls is in the header, and calls these. */
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
struct fuse_session *
fuse_session_new_versioned(struct fuse_args *args,
			   const struct fuse_lowlevel_ops *op, size_t op_size,
			   struct libfuse_version *version, void *userdata)
{
	(void)version;
	return make_session(args, op, op_size, userdata);
}

int fuse_session_custom_io_317(struct fuse_session *se,
			       const struct fuse_custom_io *io, size_t op_size,
			       int fd)
{
	(void)op_size;
	return set_io(se, io, fd);
}
#else
struct fuse_session *fuse_session_new(struct fuse_args *args,
				      const struct fuse_lowlevel_ops *op,
				      size_t op_size, void *userdata)
{
	return make_session(args, op, op_size, userdata);
}

int fuse_session_custom_io(struct fuse_session *se,
			   const struct fuse_custom_io *io, int fd)
{
	return set_io(se, io, fd);
}
#endif

int fuse_session_fd(struct fuse_session *se)
{
	return se->fd;
}

int fuse_session_receive_buf(struct fuse_session *se, struct fuse_buf *buf)
{
	ssize_t n;

	if (atomic_load(&now->interruptions) > 0) {
		return (atomic_fetch_sub(&now->interruptions, 1) & 1) == 0
			       ? -EINTR
			       : -EAGAIN;
	}
	if (buf->mem == NULL) {
		buf->mem = malloc(MESSAGE_MAX);
	}
	n = se->io.read(se->fd, buf->mem, MESSAGE_MAX, &se->fs->requests);
	buf->size = n > 0 ? (size_t)n : 0;
	return n < 0 ? -errno : (int)n;
}

void fuse_session_process_buf(struct fuse_session *se,
			      const struct fuse_buf *buf)
{
	if (buf->size == 4 && memcmp(buf->mem, "INIT", 4) == 0) {
		se->ops.init(&se->fs->requests, &now->conn);
	} else {
		atomic_fetch_add(&now->served, 1);
	}
}

int fuse_session_exited(struct fuse_session *se)
{
	return atomic_load(&se->exited);
}

static void *answer_soon(void *arg)
{
	const struct timespec moment = {.tv_nsec = 20L * 1000 * 1000};
	struct fs *fs = arg;

	(void)nanosleep(&moment, NULL);
	(void)atomic_fetch_sub(&fs->requests.in_flight, 1);
	return NULL;
}

void fuse_session_exit(struct fuse_session *se)
{
	if (now->calling) {
		(void)atomic_fetch_add(&se->fs->requests.in_flight, 1);
		assert_int_equal(pthread_create(&now->answerer, NULL,
						answer_soon, se->fs),
				 0);
	}
	atomic_store(&se->exited, true);
}

/* It unmounts the path unless the device says that there is nothing. */
void fuse_session_unmount(struct fuse_session *se)
{
	struct pollfd fd = {.fd = se->fd};

	if (now->attach_rv == 0) {
		assert_int_equal(poll(&fd, 1, 0), 1);
		assert_true((fd.revents & POLLERR) != 0);
	}
	now->mounts--;
}

/* All answers go through it. */
void fuse_session_destroy(struct fuse_session *se)
{
	assert_int_equal(atomic_load(&se->fs->requests.in_flight), 0);
	if (se->fd >= 0) {
		(void)close(se->fd);
		se->fd = -1;
	}
	now->sessions--;
}

int fuse_reply_entry(fuse_req_t req, const struct fuse_entry_param *e)
{
	(void)req;
	(void)e;
	return now->reply_rv;
}

/* ---- The node --------------------------------------------------------- */

void node_status(struct node *node, struct node_status *out)
{
	(void)node;
	*out = (struct node_status){
		.state = (enum node_state)atomic_load(&now->state),
		.has_quorum = atomic_load(&now->has_quorum),
		.leader_id = atomic_load(&now->leader_id),
	};
}

enum node_state node_state(struct node *node)
{
	struct node_status status;

	node_status(node, &status);
	return status.state;
}

void node_propose(struct node *node, struct proposal *p)
{
	(void)node;
	(void)p;
	fail();
}

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_mountpoint_check(const char *path, struct err *err);
int __wrap_mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
			    struct err *err);
void __wrap_mountpoint_unmount(const struct mountpoint *mp, bool force);
int __wrap_invalidate_start(struct invalidator *notify,
			    struct fuse_session *session, struct store *store);
void __wrap_invalidate_set_contact(struct invalidator *notify,
				   bool has_contact);
int __real_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg);
int __wrap_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg);

int __wrap_mountpoint_check(const char *path, struct err *err)
{
	assert_string_equal(path, now->options.mountpoint);
	if (now->check_rv != 0) {
		err_set(err, ERR_EXIT_IN_USE, "in use");
	}
	return now->check_rv;
}

int __wrap_mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
			    struct err *err)
{
	assert_ptr_equal(mp, &now->mountpoint);
	if (fuse_session_mount(session, now->options.mountpoint) != 0) {
		err_set(err, ERR_EXIT_FAILURE, "cannot mount on %s",
			now->options.mountpoint);
		return -EPERM;
	}
	mp->device = 45;
	return 0;
}

void __wrap_mountpoint_unmount(const struct mountpoint *mp, bool force)
{
	assert_ptr_equal(mp, &now->mountpoint);
	assert_false(force);
	now->detached++;
	if (!now->busy) {
		kernel_ends();
	}
}

int __wrap_invalidate_start(struct invalidator *notify,
			    struct fuse_session *session, struct store *store)
{
	(void)notify;
	(void)store;
	assert_ptr_equal(session, &now->session);
	return 0;
}

void __wrap_invalidate_set_contact(struct invalidator *notify, bool has_contact)
{
	(void)notify;
	atomic_store(&now->contact, has_contact);
}

int __wrap_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg)
{
	if (now->thread_in > 0 && --now->thread_in == 0) {
		return -EAGAIN;
	}
	return __real_thread_start(out, name, fn, arg);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Fixture ---------------------------------------------------------- */

static void new_mount(struct fixture *f)
{
	f->mount = mount_new(&f->options, &f->logger);
	f->fs = (void *)f->mount; /* Its first member; make_session() checks. */
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	now = f;
	f->kernel_fd = -1;
	f->conn.proto_minor = OLD_MINOR;
	f->contact = -1;
	f->state = NODE_LEADER;
	assert_int_equal(pipe2(f->log_fds, O_CLOEXEC | O_NONBLOCK), 0);
	f->logger = (struct logger){.fd = f->log_fds[1], .level = LOGGER_INFO};
	(void)snprintf(f->options.mountpoint, sizeof(f->options.mountpoint),
		       "/mnt/point");
	(void)snprintf(f->options.source, sizeof(f->options.source), "n1");
	(void)snprintf(f->options.mount_options,
		       sizeof(f->options.mount_options), "default_permissions");
	new_mount(f);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(f->sessions, 0);
	mount_free(f->mount);
	if (f->kernel_fd >= 0) {
		(void)close(f->kernel_fd);
	}
	(void)close(f->log_fds[0]);
	(void)close(f->log_fds[1]);
	free(f);
	return 0;
}

static int mount_it(struct fixture *f)
{
	memset(&f->err, 0, sizeof(f->err));
	/* Never followed: the node is in this file. */
	return mount_start(f->mount, (struct node *)(void *)f, &f->mountpoint,
			   &f->err);
}

static void unmounted_cb(void *ctx)
{
	struct fixture *f = ctx;

	atomic_fetch_add(&f->unmounted, 1);
}

static void await(const atomic_uint *number, unsigned at_least)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (atomic_load(number) < at_least) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
}

static void await_contact(struct fixture *f, int contact)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (atomic_load(&f->contact) != contact) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
}

/* ---- What the operations share ---------------------------------------- */

static void attributes_are_as_stat_wants_them(void **state)
{
	const struct inode inode = {
		.ino = 7,
		.mode = S_IFREG | 0640,
		.nlink = 2,
		.uid = 3,
		.gid = 4,
		.size = 1025,
		.atime_ns = 1500000000,
		.mtime_ns = -1, /* Before 1970. */
		.ctime_ns = -2000000000,
	};
	struct fuse_entry_param entry;

	(void)state;
	reply_fill_entry(&entry, &inode);
	assert_int_equal(entry.ino, 7);
	assert_true(entry.generation != 0);
	assert_true(entry.attr_timeout == 0);
	assert_true(entry.entry_timeout == 0);
	assert_int_equal(entry.attr.st_ino, 7);
	assert_int_equal(entry.attr.st_mode, S_IFREG | 0640);
	assert_int_equal(entry.attr.st_nlink, 2);
	assert_int_equal(entry.attr.st_uid, 3);
	assert_int_equal(entry.attr.st_gid, 4);
	assert_int_equal(entry.attr.st_size, 1025);
	assert_int_equal(entry.attr.st_blocks, 3);
	assert_int_equal(entry.attr.st_atim.tv_sec, 1);
	assert_int_equal(entry.attr.st_atim.tv_nsec, 500000000);
	assert_int_equal(entry.attr.st_mtim.tv_sec, -1);
	assert_int_equal(entry.attr.st_mtim.tv_nsec, 999999999);
	assert_int_equal(entry.attr.st_ctim.tv_sec, -2);
	assert_int_equal(entry.attr.st_ctim.tv_nsec, 0);
}

/* The kernel never heard of it, so it will not be forgotten either. */
static void a_name_that_was_not_told_is_not_known(void **state)
{
	const struct inode fifo = {.ino = 7, .mode = S_IFIFO, .nlink = 1};
	struct fixture *f = *state;
	unsigned n;

	f->reply_rv = -ENOENT;
	reply_entry(f->fs, NULL, &fifo, 0);
	mutex_lock(&f->fs->files.lock);
	n = f->fs->files.looked_up_n;
	mutex_unlock(&f->fs->files.lock);
	assert_int_equal(n, 0);
	f->reply_rv = 0;
	reply_entry(f->fs, NULL, &fifo, 0);
	mutex_lock(&f->fs->files.lock);
	n = f->fs->files.looked_up_n;
	mutex_unlock(&f->fs->files.lock);
	assert_int_equal(n, 1);
	release_all(f->fs);
}

static void who_will_not_come_back_writes_nothing(void **state)
{
	static const struct {
		enum node_state state;
		int rv;
	} cases[] = {
		{NODE_STARTING, 0},       {NODE_UNJOINED, -EROFS},
		{NODE_FOLLOWER, 0},       {NODE_CANDIDATE, 0},
		{NODE_LEADER, 0},         {NODE_REMOVED, -EROFS},
		{NODE_FAILED, -EROFS},    {NODE_UPGRADE_REQUIRED, -EROFS},
		{NODE_REPAIRING, -EROFS},
	};
	struct fixture *f = *state;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		atomic_store(&f->state, (int)cases[i].state);
		assert_int_equal(fs_check_writable(f->fs), cases[i].rv);
		assert_int_equal(requests_node_is_unjoined(&f->fs->requests),
				 cases[i].state == NODE_UNJOINED);
	}
}

/* ---- Mounting --------------------------------------------------------- */

static void a_mount_serves_and_is_unmounted(void **state)
{
	struct fixture *f = *state;

	mount_on_unmounted(f->mount, unmounted_cb, f);
	atomic_store(&f->interruptions, 4);
	assert_int_equal(mount_it(f), 0);
	assert_int_equal(f->mounts, 1);
	assert_int_equal(f->fs->device, 45);
	kernel_sends("a");
	kernel_sends("b");
	await(&f->served, 2);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
	assert_int_equal(f->mounts, 0);
	assert_int_equal(f->sessions, 0);
	assert_int_equal(atomic_load(&f->unmounted), 0); /* By ourselves. */
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
}

static void what_was_not_mounted_is_not_unmounted(void **state)
{
	struct fixture *f = *state;

	mount_stop(NULL);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 0);
	mount_free(NULL);
}

static void the_kernel_is_asked_for_what_is_wanted(void **state)
{
	struct fixture *f = *state;

	f->conn.capable = FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_SPLICE_READ;
	f->conn.want = FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_WRITEBACK_CACHE |
		       FUSE_CAP_SPLICE_READ | FUSE_CAP_ASYNC_READ;
	assert_int_equal(mount_it(f), 0);
	assert_int_equal(f->conn.want,
			 FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_ASYNC_READ);
	assert_int_equal(f->conn.max_background, MOUNT_BACKGROUND_MAX);
	assert_int_equal(f->conn.max_write, COMMAND_DATA_MAX);
	mount_stop(f->mount);
}

static void read_log(struct fixture *f, char *out, size_t size)
{
	ssize_t n = read(f->log_fds[0], out, size - 1);

	out[n > 0 ? n : 0] = '\0';
}

static void a_kernel_that_keeps_no_names_is_told_of(void **state)
{
	struct fixture *f = *state;
	char text[1024];

	assert_int_equal(mount_it(f), 0);
	mount_stop(f->mount);
	read_log(f, text, sizeof(text));
	assert_null(strstr(text, "cache-of-names")); /* Nobody asked. */
	mount_free(f->mount);
	f->options.cache_s = 10;
	new_mount(f);
	assert_int_equal(mount_it(f), 0);
	mount_stop(f->mount);
	read_log(f, text, sizeof(text));
	assert_non_null(strstr(text, " warning cache-of-names "));
}

static void libfuse_gets_options_that_it_can_take_apart(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(mount_it(f), 0);
	assert_string_equal(f->session_options,
			    "default_permissions,nosuid,nodev,"
			    "subtype=huffleraft,fsname=n1");
	mount_stop(f->mount);
	(void)snprintf(f->options.mount_options,
		       sizeof(f->options.mount_options),
		       "default_permissions,allow_other,ro");
	(void)snprintf(f->options.source, sizeof(f->options.source), "%s",
		       "a,b\\c");
	f->refuse_options = true;
	assert_int_equal(mount_it(f), -EINVAL);
	assert_string_equal(f->session_options,
			    "default_permissions,allow_other,ro,nosuid,nodev,"
			    "subtype=huffleraft,fsname=a\\,b\\\\c");
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, "allow_other"));
}

static void a_mount_point_in_use_is_left_alone(void **state)
{
	struct fixture *f = *state;

	f->check_rv = -EBUSY;
	assert_int_equal(mount_it(f), -EBUSY);
	assert_int_equal(f->err.exit_status, ERR_EXIT_IN_USE);
	assert_string_equal(f->session_options, ""); /* Nothing was begun. */
}

static void who_may_not_mount_is_told(void **state)
{
	struct fixture *f = *state;

	f->mount_rv = -1;
	assert_int_equal(mount_it(f), -EPERM);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, "cannot mount on /mnt/point"));
}

static void without_memory_for_it_the_mount_is_undone(void **state)
{
	struct fixture *f = *state;

	f->attach_rv = -ENOMEM;
	assert_int_equal(mount_it(f), -ENOMEM);
	assert_int_equal(f->detached, 1);
	assert_non_null(strstr(f->err.text, "no memory"));
}

static void a_mount_that_never_began_is_no_mount(void **state)
{
	struct fixture *f = *state;

	f->no_init = true;
	assert_int_equal(mount_it(f), -EIO);
	assert_non_null(strstr(f->err.text, "mounting on /mnt/point failed"));
	assert_int_equal(f->mounts, 0);
	assert_int_equal(f->detached, 0); /* It was somebody else's wish. */
}

/* The first helper, the first worker, the last one. */
static void without_threads_the_mount_is_undone(void **state)
{
	static const int failing[] = {1, WORKQUEUE_THREADS + 1,
				      WORKQUEUE_THREADS + MOUNT_WORKERS};
	struct fixture *f = *state;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(failing); i++) {
		f->thread_in = failing[i];
		f->detached = 0;
		assert_int_equal(mount_it(f), -EAGAIN);
		assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
		assert_int_equal(f->detached, 1);
		assert_int_equal(f->mounts, 0);
		mount_free(f->mount);
		new_mount(f);
	}
}

/* ---- Unmounting ------------------------------------------------------- */

static void who_unmounts_from_outside_is_noticed(void **state)
{
	struct fixture *f = *state;

	mount_on_unmounted(f->mount, unmounted_cb, f);
	assert_int_equal(mount_it(f), 0);
	kernel_ends();
	await(&f->unmounted, 1);
	mount_stop(f->mount);
	/* What is at that path now is not ours. */
	assert_int_equal(f->detached, 0);
	assert_int_equal(atomic_load(&f->unmounted), 1);
}

/* Programs have files open in it: the workers would sleep for ever. */
static void a_busy_mount_is_left_to_its_programs(void **state)
{
	struct fixture *f = *state;

	f->busy = true;
	assert_int_equal(mount_it(f), 0);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
	assert_true(atomic_load(&f->session.exited));
	assert_int_equal(f->sessions, 0);
}

static void the_last_call_is_answered(void **state)
{
	struct fixture *f = *state;

	f->busy = true;
	f->calling = true;
	assert_int_equal(mount_it(f), 0);
	mount_stop(f->mount);
	assert_int_equal(f->sessions, 0);
	assert_int_equal(pthread_join(f->answerer, NULL), 0);
}

/* It holds on to all that is below, and to the session. */
static void what_is_never_answered_does_not_hold_the_end(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(mount_it(f), 0);
	(void)atomic_fetch_add(&f->fs->requests.in_flight, 1);
	mount_stop(f->mount);
	assert_int_equal(f->sessions, 1);
	mount_free(f->mount); /* It must still be there: */
	assert_int_equal(atomic_fetch_sub(&f->fs->requests.in_flight, 1), 1);
	fuse_session_destroy(&f->session);
	workqueue_stop(&f->fs->requests.workqueue);
	release_all(f->fs);
}

static void draining_ends_with_the_last_request_or_in_time(void **state)
{
	struct fixture *f = *state;
	uint64_t began_ms = clock_ms();

	mount_drain(f->mount, DEADLINE_MS);
	assert_true(clock_ms() - began_ms < DEADLINE_MS / 2);
	(void)atomic_fetch_add(&f->fs->requests.in_flight, 1);
	began_ms = clock_ms();
	mount_drain(f->mount, 20);
	assert_true(clock_ms() - began_ms >= 20);
	(void)atomic_fetch_sub(&f->fs->requests.in_flight, 1);
}

/* ---- The tick --------------------------------------------------------- */

/* What the kernel keeps is good as long as changes would be heard of. */
static void the_tick_says_whether_changes_are_heard_of(void **state)
{
	struct fixture *f = *state;

	f->options.cache_s = 10;
	assert_int_equal(mount_it(f), 0);
	await_contact(f, false); /* A leader whom nobody hears. */
	atomic_store(&f->has_quorum, true);
	await_contact(f, true);
	atomic_store(&f->state, NODE_FOLLOWER);
	await_contact(f, false); /* Of nobody. */
	atomic_store(&f->leader_id, 2);
	await_contact(f, true);
	atomic_store(&f->state, NODE_CANDIDATE);
	await_contact(f, false);
	mount_stop(f->mount);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(attributes_are_as_stat_wants_them),
		TEST(a_name_that_was_not_told_is_not_known),
		TEST(who_will_not_come_back_writes_nothing),
		TEST(a_mount_serves_and_is_unmounted),
		TEST(what_was_not_mounted_is_not_unmounted),
		TEST(the_kernel_is_asked_for_what_is_wanted),
		TEST(a_kernel_that_keeps_no_names_is_told_of),
		TEST(libfuse_gets_options_that_it_can_take_apart),
		TEST(a_mount_point_in_use_is_left_alone),
		TEST(who_may_not_mount_is_told),
		TEST(without_memory_for_it_the_mount_is_undone),
		TEST(a_mount_that_never_began_is_no_mount),
		TEST(without_threads_the_mount_is_undone),
		TEST(who_unmounts_from_outside_is_noticed),
		TEST(a_busy_mount_is_left_to_its_programs),
		TEST(the_last_call_is_answered),
		TEST(what_is_never_answered_does_not_hold_the_end),
		TEST(draining_ends_with_the_last_request_or_in_time),
		TEST(the_tick_says_whether_changes_are_heard_of),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
