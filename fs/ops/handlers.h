/*
 * The FUSE handlers, grouped by source file. Their contracts are those of
 * struct fuse_lowlevel_ops. A handler never waits for the cluster: it returns,
 * and the reply is sent later from another thread.
 *
 * To be linearizable, a request passes the read barrier before it reads the
 * store. It then fails with -ETIMEDOUT, or continues on a FUSE worker, on the
 * work queue, or on a thread that has just left the loop. An error of the store
 * is reported as -EIO. Requests under .stale and .rev skip the barrier. The
 * kernel caches none of their replies, except names and attributes in a past
 * tree.
 */
#pragma once

#include "fs/ops/context.h"

/* lookup.c */
void fs_op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
void fs_op_forget(fuse_req_t req, fuse_ino_t ino, uint64_t lookups);
void fs_op_forget_multi(fuse_req_t req, size_t n,
			struct fuse_forget_data *forgets);

/* getattr.c, statfs.c and open.c */
void fs_op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_statfs(fuse_req_t req, fuse_ino_t ino);
void fs_op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/* read.c */
void fs_op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		struct fuse_file_info *fi);
void fs_op_poll(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		struct fuse_pollhandle *poll);
void fs_op_readlink(fuse_req_t req, fuse_ino_t ino);

/* control_file.c */
void fs_op_ioctl(fuse_req_t req, fuse_ino_t ino, unsigned command, void *arg,
		 struct fuse_file_info *fi, unsigned flags, const void *buf,
		 size_t size, size_t out_size);

/* copy.c */
void fs_op_copy_file_range(fuse_req_t req, fuse_ino_t ino_in, off_t off_in,
			   struct fuse_file_info *fi_in, fuse_ino_t ino_out,
			   off_t off_out, struct fuse_file_info *fi_out,
			   size_t len, int flags);

/* readdir.c */
void fs_op_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		   struct fuse_file_info *fi);
void fs_op_releasedir(fuse_req_t req, fuse_ino_t ino,
		      struct fuse_file_info *fi);
void fs_op_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync,
		    struct fuse_file_info *fi);

/*
 * Releases the store view of each open directory that has been idle for
 * `idle_ms`, or whose view is LISTING_AGE_FACTOR times that old. Also releases
 * the expired views that fs/file/past.h keeps for .ctl/frozen. Called
 * periodically.
 */
void readdir_unpin_idle(struct fs *fs, uint64_t idle_ms);

/* Closes the directories that programs still had open at the unmount. */
void readdir_close_all(struct fs *fs);

/* Saves the open directories and closes them. */
void readdir_save(struct fs *fs, struct ledger *state);
void readdir_restore(struct fs *fs, const struct saved *record);
void readdir_restore_cookie(struct fs *fs, const struct saved *record);

/* Records the last attributes of a removed directory, if it is open here. */
void readdir_note_removed(struct fs *fs, const struct inode *inode);
/* Returns those attributes, or false if the directory is not open here. */
bool readdir_find_removed(struct fs *fs, uint64_t ino, struct inode *out);

/* namespace.c */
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
void fs_op_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset,
		     off_t length, struct fuse_file_info *fi);

/* xattr.c */
void fs_op_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    size_t size);
void fs_op_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size);
void fs_op_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    const char *value, size_t size, int flags);
void fs_op_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name);

/* write.c */
void fs_op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		  mode_t mode, struct fuse_file_info *fi);
void fs_op_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size,
		 off_t offset, struct fuse_file_info *fi);

/* release.c */
void fs_op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);
void fs_op_fsync(fuse_req_t req, fuse_ino_t ino, int datasync,
		 struct fuse_file_info *fi);
void fs_op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi);

/*
 * Closes a handle. Starts to commit its deferred changes and to release its
 * locks, and does not wait for either.
 */
void release_handle(struct fs *fs, struct handle *handle);

/* Closes the files that programs still had open at the unmount. */
void release_all(struct fs *fs);

/* lock.c */
void fs_op_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 int op);
void fs_op_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted, int sleep);
void fs_op_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted);
