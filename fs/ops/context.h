/*
 * The mount, as its own files see it. Private to fs/.
 */
#pragma once

#define FUSE_USE_VERSION 314

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include <fuse_lowlevel.h>
#include <uthash.h>
#include <utlist.h>

#include "cluster/node/node.h"
#include "fs/cache/generation.h"
#include "fs/cache/invalidate.h"
#include "fs/cache/page_cache.h"
#include "fs/control/control.h"
#include "fs/control/last_error.h"
#include "fs/file/handle.h"
#include "fs/file/sqlite_wal.h"
#include "fs/lock/cleanup.h"
#include "fs/lock/waiter.h"
#include "fs/mount/init_flags.h"
#include "fs/mount/mount.h"
#include "fs/proc/caller.h"
#include "fs/request/barrier_reuse.h"
#include "fs/request/workqueue.h"

enum {
	FS_WORKERS = 4,
	/* Requests that the kernel sends without waiting: RELEASE, ... */
	FS_BACKGROUND_MAX = 256,
	/*
	 * What programs are told to read and write at a time: so that cp(1)
	 * and others write a value of up to 1 MiB in one piece.
	 */
	FS_BLOCK_BYTES = 1024 * 1024,
	/* A directory that is open and not read does not pin a state. */
	LISTING_IDLE_MS = VIEW_AGE_MAX_MS,
};

/* Numbers of virtual files begin here; the store's are below. */
#define FS_VIRTUAL_INO (1ULL << 63)

struct listing;
struct request;

struct fs {
	/* Constant once mounted. */
	const struct options *options;
	struct mountpoint *mountpoint;
	struct logger logger;
	struct node *node;
	struct store *store;
	struct fuse_session *session;
	dev_t device;
	void (*unmounted_cb)(void *ctx);
	void *unmounted_ctx;

	struct channel channel;
	struct notify notify;
	struct pages pages;
	struct wal_indexes wal;
	struct dead dead;
	struct proofs proofs;
	struct files files;
	struct control control;
	struct refusals refusals;
	struct sweep sweep;
	struct waits waits;
	struct errands errands;

	/* Requests that wait for the node and may be interrupted. */
	struct mutex flights_lock;
	struct request *flights GUARDED_BY(flights_lock);
	bool ending GUARDED_BY(flights_lock); /* See requests_end(). */
	_Atomic uint64_t requests_n;          /* All that are not answered. */

	/* Until then the root's attributes are told without the gate. */
	_Atomic uint64_t root_local_until_ms;

	/* The workers. */
	struct mutex lock;
	struct cond cond;
	bool initialised GUARDED_BY(lock); /* The kernel's INIT was answered. */
	bool unmounting GUARDED_BY(lock);
	unsigned running GUARDED_BY(lock);
	struct listing *listings GUARDED_BY(lock);
	pthread_t workers[FS_WORKERS];
	unsigned workers_n;
};

/* The pointer that was stored as a file handle or the like. */
static inline void *fs_pointer(uint64_t number)
{
	uintptr_t value = (uintptr_t)number;
	void *pointer;

	memcpy(&pointer, &value, sizeof(pointer));
	return pointer;
}

/* Attributes as the kernel wants them. */
void fs_fill_stat(struct stat *out, const struct inode *inode);
void fs_fill_entry(struct fuse_entry_param *out, const struct inode *inode);

/*
 * Tells the kernel of an inode. keep_s: for how many seconds it may keep what
 * the name stands for; attributes in such an answer never, see notify.h.
 */
void fs_reply_entry(struct fs *fs, fuse_req_t req, const struct inode *inode,
		    double keep_s);

/* True if this node is not a member of any cluster (yet). */
bool fs_has_no_cluster(struct fs *fs);

/* -EPERM for reserved names, -ENAMETOOLONG, -ENOTDIR; else 0. */
int fs_check_name(uint64_t parent, const char *name);

/* -EROFS if this node cannot accept changes, and will not soon; else 0. */
int fs_check_writable(struct fs *fs);

/* read.c */
void fs_op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		struct fuse_file_info *fi);
void fs_op_readlink(fuse_req_t req, fuse_ino_t ino);
void fs_op_statfs(fuse_req_t req, fuse_ino_t ino);
void fs_op_forget(fuse_req_t req, fuse_ino_t ino, uint64_t lookups);
void fs_op_forget_multi(fuse_req_t req, size_t n,
			struct fuse_forget_data *forgets);

/* view.c; the rest of it is declared in handle.h. */

/* A view of the newest state; one more reference to a view. snapshot_put(). */
struct snapshot *snapshot_new(struct fs *fs);
struct snapshot *snapshot_get(struct fs *fs, struct snapshot *snapshot);
/* A GETATTR reports this size of the store's inode `ino`. */
void views_note_size(struct fs *fs, uint64_t ino, uint64_t size);
/*
 * Precedes a read up to offset `end`. If a GETATTR has reported bytes beyond
 * the handle's view, and they were only appended, the view now includes them.
 */
void handle_extend_view(struct fs *fs, struct handle *handle, uint64_t end);
/* The handle has read all of this version, and must not go on in another. */
void handle_end_view_at(struct fs *fs, struct handle *handle,
			const struct inode *inode);

/* copy.c */
void fs_op_copy_file_range(fuse_req_t req, fuse_ino_t ino_in, off_t off_in,
			   struct fuse_file_info *fi_in, fuse_ino_t ino_out,
			   off_t off_out, struct fuse_file_info *fi_out,
			   size_t len, int flags);

/* membership.c */
void fs_join(fuse_req_t req, uint64_t parent, const char *address);
void fs_leave(fuse_req_t req, uint64_t parent, const char *address);
void fs_hand_over(fuse_req_t req, uint64_t ino, const char *buf, size_t size);

/* readdir.c */
void fs_op_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		   struct fuse_file_info *fi);
void fs_op_releasedir(fuse_req_t req, fuse_ino_t ino,
		      struct fuse_file_info *fi);
void fs_op_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync,
		    struct fuse_file_info *fi);

/* Lets go of states that nobody has read from for so long. Thread: the tick. */
void listings_let_go(struct fs *fs, uint64_t idle_ms);

/* The mount is gone: closes the directories that programs had open. */
void listings_end(struct fs *fs);
/*
 * A directory that was removed is known by those who have it open: the first
 * tells what it was like, the second answers them. False: nobody here has.
 */
void listings_removed(struct fs *fs, const struct inode *inode);
bool listings_find_removed(struct fs *fs, uint64_t ino, struct inode *out);

/* mutate.c: the tree */
void fs_op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name,
		 mode_t mode);
void fs_op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name,
		 mode_t mode, dev_t rdev);
void fs_op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_op_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		  fuse_ino_t new_parent, const char *new_name, unsigned flags);
void fs_op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent,
		   const char *name);
void fs_op_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent,
		const char *new_name);
void fs_op_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr,
		   int to_set, struct fuse_file_info *fi);

/* xattr.c */
void fs_op_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    size_t size);
void fs_op_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_op_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    const char *value, size_t size, int flags);
void fs_op_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

/* write.c: open files */
void fs_op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		  mode_t mode, struct fuse_file_info *fi);
void fs_op_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size,
		 off_t offset, struct fuse_file_info *fi);
void fs_op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_fsync(fuse_req_t req, fuse_ino_t ino, int datasync,
		 struct fuse_file_info *fi);
void fs_op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset,
		     off_t length, struct fuse_file_info *fi);

/* lock.c */
void fs_op_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 int op);
void fs_op_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted, int sleep);
void fs_op_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted);
