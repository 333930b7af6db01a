/*
 * Tests mounting and unmounting without a kernel. The libfuse session is faked
 * here, and the kernel is the other end of a socket pair.
 */
#include <stdatomic.h>

#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <linux/fuse.h>

#include "fs/file/refs.h"
#include "fs/mount/mount.h"
#include "fs/mount/mountpoint.h"
#include "fs/ops/handlers.h"
#include "fs/ops/reply.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum {
	DEADLINE_MS = 60000,
	MESSAGE_MAX = 4096,
	OPTIONS_MAX = 8192,
	OLD_MINOR = 30,
};

/* Replaces libfuse's opaque session. */
struct fuse_session {
	struct fs *fs;
	struct fuse_lowlevel_ops ops;
	int fd;
	atomic_bool exited;
};

struct fixture {
	struct options options;
	struct mountpoint mountpoint;
	struct logger logger;
	struct mount *mount;
	struct fs *fs; /* The mount's handler context. */
	struct err err;
	struct fuse_session session;
	struct fuse_conn_info conn;
	char session_options[OPTIONS_MAX];
	int kernel_fd; /* -1 once the connection is closed. */

	/* Behaviour of the fakes. */
	int check_rv;
	bool refuse_options;
	int mount_rv;
	bool busy;         /* Open files keep a detached mount connected. */
	bool late_request; /* One more request arrives during shutdown. */
	bool no_init;      /* The kernel disconnects instead of sending INIT. */
	int reply_rv;      /* The result of fuse_reply_entry(). */
	int failing_thread; /* The n-th thread from now on cannot be started. */
	_Atomic int state;
	atomic_bool has_quorum;
	_Atomic uint64_t leader_id;

	/* Recorded effects. */
	unsigned sessions; /* Not destroyed. */
	unsigned mounts;   /* Not unmounted. */
	unsigned detached;
	pthread_t replier; /* Completes the late request. */
	atomic_uint served;
	atomic_int interruptions; /* Receives that will still fail. */
	atomic_uint unmounted;    /* Calls of the callback. */
	_Atomic int contact;      /* The last value set; -1: none. */
};

static struct fixture *current;

/* ---- The kernel ------------------------------------------------------- */

static void kernel_sends(uint32_t opcode)
{
	const struct {
		struct fuse_in_header header;
		struct fuse_init_in arguments;
	} in = {.header = {.len = sizeof(in), .opcode = opcode}};

	assert_int_equal(write(current->kernel_fd, &in, sizeof(in)),
			 sizeof(in));
}

/* Acts like umount(8): the device reports POLLERR and cannot be read. */
static void kernel_disconnects(void)
{
	int fds[2];

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	(void)close(fds[0]);
	assert_int_equal(dup3(fds[1], current->session.fd, O_CLOEXEC),
			 current->session.fd);
	(void)close(fds[1]);
	(void)close(current->kernel_fd);
	current->kernel_fd = -1;
}

/* ---- Fake libfuse ----------------------------------------------------- */

static struct fuse_session *create_session(const struct fuse_args *args,
					   const struct fuse_lowlevel_ops *op,
					   size_t op_size, void *userdata)
{
	assert_int_equal(op_size, sizeof(*op));
	assert_int_equal(args->argc, 3);
	(void)snprintf(current->session_options,
		       sizeof(current->session_options), "%s", args->argv[2]);
	if (current->refuse_options) {
		return NULL;
	}
	assert_ptr_equal(userdata, &current->fs->requests);
	current->session.fs = current->fs;
	current->session.ops = *op;
	current->session.fd = -1;
	atomic_store(&current->session.exited, false);
	current->sessions++;
	return &current->session;
}

int fuse_session_mount(struct fuse_session *se, const char *mountpoint)
{
	int fds[2];

	assert_string_equal(mountpoint, current->options.mountpoint);
	if (current->mount_rv != 0) {
		return current->mount_rv;
	}
	assert_int_equal(
		socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds), 0);
	se->fd = fds[0];
	current->kernel_fd = fds[1];
	current->mounts++;
	if (current->no_init) {
		kernel_disconnects();
	} else {
		kernel_sends(FUSE_INIT);
	}
	return 0;
}

/* Since libfuse 3.17, an inline wrapper in the header calls this. */
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
struct fuse_session *
fuse_session_new_versioned(struct fuse_args *args,
			   const struct fuse_lowlevel_ops *op, size_t op_size,
			   struct libfuse_version *, void *userdata)
{
	return create_session(args, op, op_size, userdata);
}
#else
struct fuse_session *fuse_session_new(struct fuse_args *args,
				      const struct fuse_lowlevel_ops *op,
				      size_t op_size, void *userdata)
{
	return create_session(args, op, op_size, userdata);
}
#endif

int fuse_session_fd(struct fuse_session *se)
{
	return se->fd;
}

int fuse_session_receive_buf(struct fuse_session *se, struct fuse_buf *buf)
{
	ssize_t n;

	if (atomic_load(&current->interruptions) > 0) {
		return (atomic_fetch_sub(&current->interruptions, 1) & 1) == 0
			       ? -EINTR
			       : -EAGAIN;
	}
	if (buf->mem == NULL) {
		buf->mem = malloc(MESSAGE_MAX);
	}
	n = read(se->fd, buf->mem, MESSAGE_MAX);
	buf->size = n > 0 ? (size_t)n : 0;
	return n < 0 ? -errno : (int)n;
}

void fuse_session_process_buf(struct fuse_session *se,
			      const struct fuse_buf *buf)
{
	static const char reply[sizeof(struct fuse_out_header) +
				sizeof(struct fuse_init_out)];
	const struct fuse_in_header *in = buf->mem;

	if (in->opcode == FUSE_INIT) {
		se->ops.init(&se->fs->requests, &current->conn);
		assert_int_equal(write(se->fd, reply, sizeof(reply)),
				 sizeof(reply));
		atomic_store(&current->interruptions, 4); /* For the workers. */
	} else {
		atomic_fetch_add(&current->served, 1);
	}
}

int fuse_session_exited(struct fuse_session *se)
{
	return atomic_load(&se->exited);
}

static void *reply_soon(void *arg)
{
	const struct timespec moment = {.tv_nsec = 20L * 1000 * 1000};
	struct fs *fs = arg;

	(void)nanosleep(&moment, NULL);
	(void)atomic_fetch_sub(&fs->requests.in_flight, 1);
	return NULL;
}

void fuse_session_exit(struct fuse_session *se)
{
	if (current->late_request) {
		(void)atomic_fetch_add(&se->fs->requests.in_flight, 1);
		assert_int_equal(pthread_create(&current->replier, NULL,
						reply_soon, se->fs),
				 0);
	}
	atomic_store(&se->exited, true);
}

/* libfuse would unmount the path unless the device reports POLLERR. */
void fuse_session_unmount(struct fuse_session *se)
{
	struct pollfd fd = {.fd = se->fd};

	assert_int_equal(poll(&fd, 1, 0), 1);
	assert_true((fd.revents & POLLERR) != 0);
	current->mounts--;
}

/* Replies need the session, so none may be outstanding. */
void fuse_session_destroy(struct fuse_session *se)
{
	assert_int_equal(atomic_load(&se->fs->requests.in_flight), 0);
	if (se->fd >= 0) {
		(void)close(se->fd);
		se->fd = -1;
	}
	current->sessions--;
}

void *fuse_req_userdata(fuse_req_t)
{
	return &current->fs->requests;
}

int fuse_reply_entry(fuse_req_t, const struct fuse_entry_param *)
{
	return current->reply_rv;
}

/* ---- The node --------------------------------------------------------- */

void node_status(struct node *, struct node_status *out)
{
	*out = (struct node_status){
		.state = (enum node_state)atomic_load(&current->state),
		.has_quorum = atomic_load(&current->has_quorum),
		.leader_id = atomic_load(&current->leader_id),
	};
}

enum node_state node_state(struct node *node)
{
	struct node_status status;

	node_status(node, &status);
	return status.state;
}

void node_propose(struct node *, struct proposal *)
{
	fail();
}

/* These replace the real functions through --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_mountpoint_check(const char *path, struct err *err);
int __wrap_mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
			    struct err *err);
void __wrap_mountpoint_unmount(const struct mountpoint *mp, bool force);
int __wrap_invalidate_start(struct invalidator *notify,
			    struct fuse_session *session, struct store *store,
			    const char *mountpoint,
			    const struct logger *logger);
void __wrap_invalidate_set_contact(struct invalidator *notify,
				   bool has_contact);
int __real_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg);
int __wrap_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg);

int __wrap_mountpoint_check(const char *path, struct err *err)
{
	assert_string_equal(path, current->options.mountpoint);
	if (current->check_rv != 0) {
		err_set(err, ERR_EXIT_IN_USE, "in use");
	}
	return current->check_rv;
}

int __wrap_mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
			    struct err *err)
{
	assert_ptr_equal(mp, &current->mountpoint);
	if (fuse_session_mount(session, current->options.mountpoint) != 0) {
		err_set(err, ERR_EXIT_FAILURE, "cannot mount on %s",
			current->options.mountpoint);
		return -EPERM;
	}
	mp->device = 45;
	return 0;
}

void __wrap_mountpoint_unmount(const struct mountpoint *mp, bool force)
{
	assert_ptr_equal(mp, &current->mountpoint);
	assert_false(force);
	current->detached++;
	if (!current->busy) {
		kernel_disconnects();
	}
}

int __wrap_invalidate_start(struct invalidator *, struct fuse_session *session,
			    struct store *, const char *mountpoint,
			    const struct logger *)
{
	assert_string_equal(mountpoint, current->options.mountpoint);
	assert_ptr_equal(session, &current->session);
	return 0;
}

void __wrap_invalidate_set_contact(struct invalidator *, bool has_contact)
{
	atomic_store(&current->contact, has_contact);
}

int __wrap_thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
			void *arg)
{
	if (current->failing_thread > 0 && --current->failing_thread == 0) {
		return -EAGAIN;
	}
	return __real_thread_start(out, name, fn, arg);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Fixture ---------------------------------------------------------- */

static void new_mount(struct fixture *f)
{
	/* Otherwise the number of threads would depend on the kernel. */
	f->options.no_caller_affinity = true;
	f->mount = mount_new(&f->options, &f->logger);
	/* Its first member; create_session() checks. */
	f->fs = (void *)f->mount;
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	current = f;
	f->kernel_fd = -1;
	f->conn.proto_minor = OLD_MINOR;
	f->contact = -1;
	f->state = NODE_LEADER;
	f->logger = (struct logger){.fd = -1};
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
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int start_mount(struct fixture *f)
{
	memset(&f->err, 0, sizeof(f->err));
	/* The fake node never dereferences this pointer. */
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

/* ---- Helpers of the handlers ------------------------------------------ */

TEST(inode_attributes_convert_to_stat, FIXTURE)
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

/* The kernel never received the entry, so it will send no FORGET. */
TEST(a_failed_entry_reply_is_not_counted, FIXTURE)
{
	const struct inode fifo = {.ino = 7, .mode = S_IFIFO, .nlink = 1};

	f->reply_rv = -ENOENT;
	reply_entry(f->fs, (fuse_req_t)f, &fifo, "db-shm");
	assert_false(files_are_open(&f->fs->files, fifo.ino));
	assert_false(refs_is_wal_index(&f->fs->files, fifo.ino));
	f->reply_rv = 0;
	reply_entry(f->fs, (fuse_req_t)f, &fifo, NULL);
	assert_true(files_are_open(&f->fs->files, fifo.ino));
}

TEST(states_that_cannot_serve_reject_writes, FIXTURE)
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
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		atomic_store(&f->state, (int)cases[i].state);
		assert_int_equal(fs_check_writable(f->fs), cases[i].rv);
		assert_int_equal(requests_node_is_unjoined(&f->fs->requests),
				 cases[i].state == NODE_UNJOINED);
	}
}

/* ---- Mounting --------------------------------------------------------- */

TEST(a_mount_serves_and_is_unmounted, FIXTURE)
{
	mount_on_unmounted(f->mount, unmounted_cb, f);
	atomic_store(&f->interruptions, 4);
	assert_int_equal(start_mount(f), 0);
	assert_int_equal(f->mounts, 1);
	assert_int_equal(f->fs->device, 45);
	kernel_sends(FUSE_STATFS);
	kernel_sends(FUSE_GETATTR);
	await(&f->served, 2);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
	assert_int_equal(f->mounts, 0);
	assert_int_equal(f->sessions, 0);
	assert_int_equal(atomic_load(&f->unmounted), 0); /* Not external. */
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
}

TEST(stop_without_start_does_nothing, FIXTURE)
{
	mount_stop(NULL);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 0);
	mount_free(NULL);
}

TEST(init_negotiates_capabilities, FIXTURE)
{
	f->conn.capable = FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_SPLICE_READ;
	f->conn.want = FUSE_CAP_HANDLE_KILLPRIV | FUSE_CAP_WRITEBACK_CACHE |
		       FUSE_CAP_SPLICE_READ | FUSE_CAP_ASYNC_READ;
	assert_int_equal(start_mount(f), 0);
	assert_int_equal(f->conn.want,
			 FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_ASYNC_READ);
	assert_int_equal(f->conn.max_background, MOUNT_BACKGROUND_MAX);
	assert_int_equal(f->conn.max_write, COMMAND_DATA_MAX);
	mount_stop(f->mount);
}

TEST(mount_options_are_escaped_for_libfuse, FIXTURE)
{
	assert_int_equal(start_mount(f), 0);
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
	assert_int_equal(start_mount(f), -EINVAL);
	assert_string_equal(f->session_options,
			    "default_permissions,allow_other,ro,nosuid,nodev,"
			    "subtype=huffleraft,fsname=a\\,b\\\\c");
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, "allow_other"));
}

TEST(a_mount_point_in_use_is_left_alone, FIXTURE)
{
	f->check_rv = -EBUSY;
	assert_int_equal(start_mount(f), -EBUSY);
	assert_int_equal(f->err.exit_status, ERR_EXIT_IN_USE);
	assert_string_equal(f->session_options, ""); /* No session. */
}

TEST(a_denied_mount_is_reported, FIXTURE)
{
	f->mount_rv = -1;
	assert_int_equal(start_mount(f), -EPERM);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, "cannot mount on /mnt/point"));
}

TEST(start_fails_without_init, FIXTURE)
{
	f->no_init = true;
	assert_int_equal(start_mount(f), -EIO);
	assert_non_null(strstr(f->err.text, "mounting on /mnt/point failed"));
	assert_int_equal(f->mounts, 0);
	assert_int_equal(f->detached, 0); /* It is already unmounted. */
}

/* Thread creation fails at the first, a middle and a late thread. */
TEST(a_thread_failure_undoes_the_mount, FIXTURE)
{
	static const int failing[] = {1, WORKQUEUE_THREADS_MAX + 1,
				      WORKQUEUE_THREADS_MAX + MOUNT_WORKERS};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(failing); i++) {
		f->failing_thread = failing[i];
		f->detached = 0;
		assert_int_equal(start_mount(f), -EAGAIN);
		assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
		assert_int_equal(f->detached, 1);
		assert_int_equal(f->mounts, 0);
		mount_free(f->mount);
		new_mount(f);
	}
}

/* ---- Unmounting ------------------------------------------------------- */

TEST(an_external_unmount_runs_the_callback, FIXTURE)
{
	mount_on_unmounted(f->mount, unmounted_cb, f);
	assert_int_equal(start_mount(f), 0);
	kernel_disconnects();
	await(&f->unmounted, 1);
	mount_stop(f->mount);
	/* Another file system may be mounted at that path by now. */
	assert_int_equal(f->detached, 0);
	assert_int_equal(atomic_load(&f->unmounted), 1);
}

/* Programs have files open in it, so the workers would sleep for ever. */
TEST(a_busy_mount_is_detached, FIXTURE)
{
	f->busy = true;
	assert_int_equal(start_mount(f), 0);
	mount_stop(f->mount);
	assert_int_equal(f->detached, 1);
	assert_true(atomic_load(&f->session.exited));
	assert_int_equal(f->sessions, 0);
}

TEST(stop_waits_for_a_late_request, FIXTURE)
{
	f->busy = true;
	f->late_request = true;
	assert_int_equal(start_mount(f), 0);
	mount_stop(f->mount);
	assert_int_equal(f->sessions, 0);
	assert_int_equal(pthread_join(f->replier, NULL), 0);
}

/* The mount and its session are leaked, because the request uses them. */
TEST(a_stuck_request_does_not_block_stop, FIXTURE)
{
	assert_int_equal(start_mount(f), 0);
	(void)atomic_fetch_add(&f->fs->requests.in_flight, 1);
	mount_stop(f->mount);
	assert_int_equal(f->sessions, 1);
	mount_free(f->mount); /* Must not free it. */
	assert_int_equal(atomic_fetch_sub(&f->fs->requests.in_flight, 1), 1);
	fuse_session_destroy(&f->session);
	workqueue_stop(&f->fs->requests.workqueue);
	release_all(f->fs);
}

TEST(drain_returns_when_idle_or_at_the_timeout, FIXTURE)
{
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

/* The kernel may cache only while this node receives every change. */
TEST(the_tick_tracks_contact_with_the_quorum, FIXTURE)
{
	f->options.cache_s = 10;
	assert_int_equal(start_mount(f), 0);
	await_contact(f, false); /* A leader without a quorum. */
	atomic_store(&f->has_quorum, true);
	await_contact(f, true);
	atomic_store(&f->state, NODE_FOLLOWER);
	await_contact(f, false); /* A follower without a leader. */
	atomic_store(&f->leader_id, 2);
	await_contact(f, true);
	atomic_store(&f->state, NODE_CANDIDATE);
	await_contact(f, false);
	mount_stop(f->mount);
}
