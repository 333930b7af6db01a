/*
 * The mount: the operation table, the session, its workers.
 *
 *   fs_mount()     replaces a dead mount, mounts, starts the workers, waits
 *                  until the kernel's INIT is answered
 *   worker_main()  receive a request, process it; nothing in it waits for
 *                  the cluster
 *   fs_unmount()   detach, let what is under way be answered, end the workers
 *
 * A detached mount lives on while programs hold files open in it; its workers
 * then sleep in read(2) for ever. So they are cancelled, which they allow only
 * there.
 *
 * Failure modes: the mount point is missing, in use, or not allowed; the mount
 * is ended from outside (unmounted_cb).
 * Thread: any but the workers, one at a time, for all exported functions but
 * those that are struct node_config's callbacks.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/file/due.h"
#include "fs/mount/mountpoint.h"
#include "fs/ops/context.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum {
	INIT_TIMEOUT_MS = 10 * 1000,
	DETACH_WAIT_MS = 500,
	MOUNT_ARG_MAX = OPTIONS_PATH_MAX + 256,
};

static void fs_op_init(void *userdata, struct fuse_conn_info *conn);

static const struct fuse_lowlevel_ops fs_ops = {
	.init = fs_op_init,
	.lookup = fs_op_lookup,
	.forget = fs_op_forget,
	.forget_multi = fs_op_forget_multi,
	.getattr = fs_op_getattr,
	.setattr = fs_op_setattr,
	.mknod = fs_op_mknod,
	.mkdir = fs_op_mkdir,
	.unlink = fs_op_unlink,
	.rmdir = fs_op_rmdir,
	.symlink = fs_op_symlink,
	.readlink = fs_op_readlink,
	.rename = fs_op_rename,
	.link = fs_op_link,
	.open = fs_op_open,
	.create = fs_op_create,
	.read = fs_op_read,
	.write = fs_op_write,
	.copy_file_range = fs_op_copy_file_range,
	.flush = fs_op_flush,
	.release = fs_op_release,
	.fsync = fs_op_fsync,
	.fallocate = fs_op_fallocate,
	.opendir = fs_op_opendir,
	.readdir = fs_op_readdir,
	.releasedir = fs_op_releasedir,
	.fsyncdir = fs_op_fsyncdir,
	.flock = fs_op_flock,
	.setlk = fs_op_setlk,
	.getlk = fs_op_getlk,
	.statfs = fs_op_statfs,
	.getxattr = fs_op_getxattr,
	.listxattr = fs_op_listxattr,
	.setxattr = fs_op_setxattr,
	.removexattr = fs_op_removexattr,
};

/* ---- Shared by the operations --------------------------------------- */

static struct timespec to_timespec(int64_t time_ns)
{
	const int64_t second_ns = 1000000000;
	struct timespec t = {
		.tv_sec = time_ns / second_ns,
		.tv_nsec = time_ns % second_ns,
	};

	if (t.tv_nsec < 0) {
		t.tv_sec--;
		t.tv_nsec += second_ns;
	}
	return t;
}

void fs_fill_stat(struct stat *out, const struct inode *inode)
{
	*out = (struct stat){
		.st_ino = inode->ino,
		.st_mode = inode->mode,
		.st_nlink = inode->nlink,
		.st_uid = inode->uid,
		.st_gid = inode->gid,
		.st_size = (off_t)inode->size,
		.st_blksize = FS_BLOCK_BYTES,
		.st_blocks = (blkcnt_t)((inode->size + 511) / 512),
		.st_atim = to_timespec(inode->atime_ns),
		.st_mtim = to_timespec(inode->mtime_ns),
		.st_ctim = to_timespec(inode->ctime_ns),
	};
}

void fs_fill_entry(struct fuse_entry_param *out, const struct inode *inode)
{
	*out = (struct fuse_entry_param){
		.ino = inode->ino,
		.generation = DEAD_GENERATION,
	};
	fs_fill_stat(&out->attr, inode);
}

void fs_reply_entry(struct fs *fs, fuse_req_t req, const struct inode *inode,
		    double keep_s)
{
	struct fuse_entry_param entry;

	fs_fill_entry(&entry, inode);
	entry.generation = dead_generation(&fs->dead, inode->ino);
	entry.entry_timeout = keep_s;
	files_told(fs, inode);
	if (fuse_reply_entry(req, &entry) != 0) {
		files_forget(fs, inode->ino, 1); /* It was interrupted. */
	}
}

bool fs_has_no_cluster(struct fs *fs)
{
	struct node_status status;

	node_status(fs->node, &status);
	return status.state == NODE_UNJOINED;
}

int fs_check_writable(struct fs *fs)
{
	struct node_status status;

	node_status(fs->node, &status);
	switch (status.state) {
	case NODE_UNJOINED:
	case NODE_REMOVED:
	case NODE_UPGRADE_REQUIRED:
	case NODE_REPAIRING:
	case NODE_QUARANTINED:
	case NODE_FAILED:
		return -EROFS;
	default:
		return 0;
	}
}

/* ---- Life ----------------------------------------------------------- */

/*
 * A leader that others do not hear, and whoever knows no leader, may be behind
 * without knowing.
 */
static bool has_contact(struct fs *fs)
{
	struct node_status status;

	node_status(fs->node, &status);
	switch (status.state) {
	case NODE_LEADER:
		return status.has_quorum;
	case NODE_FOLLOWER:
		return status.leader_id != 0;
	default:
		return false;
	}
}

static void fs_tick(void *ctx)
{
	struct fs *fs = ctx;
	bool contact = has_contact(fs);

	notify_contact(&fs->notify, contact);
	pages_contact(fs, contact);
	requests_tick(fs);
	folds_tick(fs);
	snapshots_tick(fs);
	listings_let_go(fs, LISTING_IDLE_MS);
	waits_tick(fs);
	errands_tick(fs);
}

struct fs *fs_new(const struct options *options, const struct logger *logger)
{
	struct fs *fs = check_calloc(1, sizeof(*fs));

	fs->options = options;
	fs->logger = *logger;
	notify_init(&fs->notify, options->cache_s);
	pages_init(&fs->pages);
	wal_init(&fs->wal);
	dead_init(&fs->dead);
	proofs_init(&fs->proofs);
	files_init(&fs->files);
	control_init(&fs->control);
	refusals_init(&fs->refusals);
	sweep_init(&fs->sweep, fs_tick, fs);
	waits_init(&fs->waits, fs);
	errands_init(&fs->errands);
	mutex_init(&fs->flights_lock);
	mutex_init(&fs->lock);
	cond_init(&fs->cond);
	return fs;
}

void fs_free(struct fs *fs)
{
	if (fs == NULL) {
		return;
	}
	if (atomic_load(&fs->requests_n) > 0 || fs->sweep.threads_n > 0) {
		return; /* The node was late to answer some, or never does. */
	}
	cond_fini(&fs->cond);
	mutex_fini(&fs->lock);
	mutex_fini(&fs->flights_lock);
	sweep_fini(&fs->sweep);
	waits_fini(&fs->waits);
	errands_fini(&fs->errands);
	control_fini(&fs->control);
	refusals_fini(&fs->refusals);
	files_fini(&fs->files);
	proofs_fini(&fs->proofs);
	dead_fini(&fs->dead);
	wal_fini(&fs->wal);
	pages_fini(&fs->pages);
	notify_fini(&fs->notify);
	free(fs);
}

bool fs_is_open(struct fs *fs, uint64_t ino)
{
	return files_are_open(fs, ino);
}

void fs_granted(struct fs *fs, uint64_t session, uint64_t seq)
{
	waits_granted(fs, session, seq);
}

void fs_changed(struct fs *fs, const struct store_change *change)
{
	notify_changed(&fs->notify, change);
	pages_changed(fs, change);
}

void fs_on_unmounted(struct fs *fs, void (*cb)(void *ctx), void *ctx)
{
	fs->unmounted_cb = cb;
	fs->unmounted_ctx = ctx;
}

static void fs_op_init(void *userdata, struct fuse_conn_info *conn)
{
	struct fs *fs = userdata;

	conn->max_background = FS_BACKGROUND_MAX;
	conn->max_write = COMMAND_DATA_MAX;
	conn->want |= conn->capable &
		      (FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_EXPORT_SUPPORT);
	/*
	 * There is no READDIRPLUS: with attributes that may not be kept it
	 * would fetch them for nothing. Clearing set-user-ID bits at chown and
	 * truncate is left to the kernel.
	 */
	conn->want &=
		~(unsigned)(FUSE_CAP_HANDLE_KILLPRIV |
			    FUSE_CAP_WRITEBACK_CACHE | FUSE_CAP_SPLICE_READ);
	if (!notify_kernel(&fs->notify, conn->proto_minor) &&
	    fs->options->cache_s > 0) {
		logger_event(&fs->logger, LOGGER_WARNING, "cache-of-names",
			     "result=\"the kernel is too old\"");
	}
	mutex_lock(&fs->lock);
	fs->initialised = true;
	mutex_unlock(&fs->lock);
	cond_broadcast(&fs->cond);
}

/* ---- Workers -------------------------------------------------------- */

static void worker_ends(struct fs *fs)
{
	bool tell;

	mutex_lock(&fs->lock);
	fs->running--;
	tell = fs->running == 0 && !fs->unmounting;
	mutex_unlock(&fs->lock);
	cond_broadcast(&fs->cond);
	if (tell && fs->unmounted_cb != NULL) {
		fs->unmounted_cb(fs->unmounted_ctx);
	}
}

static void free_buf(void *arg)
{
	struct fuse_buf *buf = arg;

	free(buf->mem);
}

/* -1: this was the last. */
static int receive(struct fs *fs, struct fuse_buf *buf)
{
	int n;
	int old;

	(void)pthread_setcancelstate(PTHREAD_CANCEL_ENABLE, &old);
	n = fuse_session_receive_buf(fs->session, buf);
	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &old);
	return n;
}

static void serve(struct fs *fs, struct fuse_buf *buf)
{
	while (!fuse_session_exited(fs->session)) {
		int n = receive(fs, buf);

		if (n == -EINTR || n == -EAGAIN) {
			continue;
		}
		if (n <= 0) {
			break;
		}
		node_gather(fs->node);
		fuse_session_process_buf(fs->session, buf);
		node_help(fs->node);
	}
}

static void *worker_main(void *arg)
{
	struct fs *fs = arg;
	struct fuse_buf buf = {0};
	int old;

	(void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &old);
	pthread_cleanup_push(free_buf, &buf);
	serve(fs, &buf);
	worker_ends(fs);
	pthread_cleanup_pop(1);
	return NULL;
}

static int start_workers(struct fs *fs)
{
	int rv = 0;

	mutex_lock(&fs->lock);
	fs->running = FS_WORKERS;
	mutex_unlock(&fs->lock);
	while (rv == 0 && fs->workers_n < FS_WORKERS) {
		rv = thread_start(&fs->workers[fs->workers_n], "fs-worker",
				  worker_main, fs);
		if (rv == 0) {
			fs->workers_n++;
		}
	}
	return rv;
}

static void join_workers(struct fs *fs)
{
	while (fs->workers_n > 0) {
		fs->workers_n--;
		(void)pthread_join(fs->workers[fs->workers_n], NULL);
	}
}

static int wait_initialised(struct fs *fs)
{
	uint64_t deadline_ms = clock_ms() + INIT_TIMEOUT_MS;
	int rv = 0;

	mutex_lock(&fs->lock);
	while (rv == 0 && !fs->initialised) {
		rv = fs->running == 0 ? -EIO
				      : cond_wait_until(&fs->cond, &fs->lock,
							deadline_ms);
	}
	mutex_unlock(&fs->lock);
	return rv;
}

/* ---- Unmounting ----------------------------------------------------- */

/* True once the kernel has given the connection up. */
static bool is_disconnected(struct fs *fs)
{
	struct pollfd fd = {.fd = fuse_session_fd(fs->session)};

	return poll(&fd, 1, 0) == 1 && (fd.revents & POLLERR) != 0;
}

/* Waits until the workers have ended by themselves. */
static bool wait_workers(struct fs *fs, uint64_t deadline_ms)
{
	bool ended;

	mutex_lock(&fs->lock);
	while (fs->running > 0 &&
	       cond_wait_until(&fs->cond, &fs->lock, deadline_ms) == 0) {
	}
	ended = fs->running == 0;
	mutex_unlock(&fs->lock);
	return ended;
}

void fs_drain(struct fs *fs, unsigned timeout_ms)
{
	const struct timespec pause = {.tv_nsec = 5000000};
	uint64_t deadline_ms = clock_ms() + timeout_ms;

	while (atomic_load(&fs->requests_n) > 0 && clock_ms() < deadline_ms) {
		(void)nanosleep(&pause, NULL);
	}
}

/* Until nothing is under way, or the node must have answered it. */
static void wait_answers(struct fs *fs)
{
	fs_drain(fs, fs->options->request_timeout_ms + 1000);
}

static void end_workers(struct fs *fs)
{
	bool ended = wait_workers(fs, clock_ms() + DETACH_WAIT_MS);

	wait_answers(fs);
	if (!ended) {
		fuse_session_exit(fs->session);
		for (unsigned i = 0; i < fs->workers_n; i++) {
			(void)pthread_cancel(fs->workers[i]);
		}
	}
	join_workers(fs);
	if (!ended) {
		wait_answers(fs); /* What they have begun meanwhile. */
	}
}

/*
 * Ends the connection while a detached mount lives on. libfuse would unmount
 * the path once more, and so perhaps what lies below, unless its descriptor
 * tells that there is nothing to unmount: so does a pipe without a reader.
 */
static void disconnect(struct fs *fs)
{
	int fd = fuse_session_fd(fs->session);
	int pipe_fds[2];

	if (!is_disconnected(fs) && pipe2(pipe_fds, O_CLOEXEC) == 0) {
		(void)close(pipe_fds[0]); /* Nothing was written. */
		(void)dup3(pipe_fds[1], fd, O_CLOEXEC); /* Both are open. */
		(void)close(pipe_fds[1]);
	}
	if (is_disconnected(fs)) {
		fuse_session_unmount(fs->session);
	}
	/* Answers that are still to come go through it. */
	if (atomic_load(&fs->requests_n) == 0) {
		fuse_session_destroy(fs->session);
	}
	fs->session = NULL;
}

void fs_unmount(struct fs *fs)
{
	bool ended;

	if (fs == NULL || fs->session == NULL) {
		return;
	}
	mutex_lock(&fs->lock);
	fs->unmounting = true;
	/* Without workers it was mounted, but never served. */
	ended = fs->workers_n > 0 && fs->running == 0;
	mutex_unlock(&fs->lock);
	if (!ended && !is_disconnected(fs)) {
		mountpoint_unmount(fs->mountpoint, false);
	}
	notify_stop(&fs->notify);
	pages_stop(fs);
	waits_end(fs);
	requests_end(fs);
	errands_end(fs);
	end_workers(fs);
	disconnect(fs);
	if (atomic_load(&fs->requests_n) > 0) {
		return; /* They hold on to all that is below; so be it. */
	}
	files_end(fs);
	listings_end(fs);
	wait_answers(fs);
	sweep_stop(&fs->sweep);
}

/* ---- Mounting ------------------------------------------------------- */

/* Adds "key=value" for libfuse, in which commas and backslashes are special. */
static void put_option(char *out, size_t size, const char *key,
		       const char *value)
{
	size_t used = strlen(out);

	used += (size_t)snprintf(out + used, size - used, ",%s=", key);
	for (; *value != '\0' && used + 3 < size; value++) {
		if (*value == ',' || *value == '\\') {
			out[used++] = '\\';
		}
		out[used++] = *value;
	}
	out[used] = '\0';
}

static void make_options(const struct options *o, char *out, size_t size)
{
	(void)snprintf(out, size, "%s,nosuid,nodev", o->mount_options);
	put_option(out, size, "subtype", MOUNT_SUBTYPE);
	put_option(out, size, "fsname", o->source);
}

static int session_new(struct fs *fs, struct err *err)
{
	char options[MOUNT_ARG_MAX];
	char *argv[] = {(char *)MOUNT_SUBTYPE, (char *)"-o", options, NULL};
	struct fuse_args args = FUSE_ARGS_INIT(3, argv);

	make_options(fs->options, options, sizeof(options));
	fs->session = fuse_session_new(&args, &fs_ops, sizeof(fs_ops), fs);
	fuse_opt_free_args(&args);
	if (fs->session == NULL) {
		err_set(err, ERR_EXIT_USAGE, "mount options refused: %s",
			options);
		return -EINVAL;
	}
	return 0;
}

static int mount_session(struct fs *fs, struct err *err)
{
	const char *path = fs->options->mountpoint;
	int rv = mountpoint_mount(fs->mountpoint, fs->session, err);

	if (rv != 0) {
		return rv;
	}
	fs->device = fs->mountpoint->device;
	if (channel_attach(fs->session) != 0) {
		err_set(err, ERR_EXIT_FAILURE, "cannot mount on %s: no memory",
			path);
		mountpoint_unmount(fs->mountpoint, false);
		return -ENOMEM;
	}
	return 0;
}

int fs_mount(struct fs *fs, struct node *node, struct mountpoint *mountpoint,
	     struct err *err)
{
	int rv = mountpoint_check(fs->options->mountpoint, err);

	if (rv != 0) {
		return rv;
	}
	fs->store = node_store(node);
	fs->node = node;
	fs->mountpoint = mountpoint;
	rv = session_new(fs, err);
	if (rv != 0) {
		return rv;
	}
	rv = mount_session(fs, err);
	if (rv != 0) {
		fuse_session_destroy(fs->session);
		fs->session = NULL;
		return rv;
	}
	rv = notify_start(&fs->notify, fs->session, fs->store);
	if (rv == 0) {
		rv = pages_start(fs);
	}
	if (rv == 0) {
		rv = sweep_start(&fs->sweep);
	}
	if (rv == 0) {
		rv = start_workers(fs);
	}
	if (rv == 0) {
		rv = wait_initialised(fs);
	}
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE, "mounting on %s failed: %s",
			fs->options->mountpoint, strerror(-rv));
		fs_unmount(fs);
	}
	return rv;
}
