/*
 * Successful replies that several handlers share. Errors go through
 * request_reply().
 *
 * Thread: any.
 */
#pragma once

#include "fs/ops/context.h"

/* Fills a directory entry that the kernel must not cache. */
void reply_fill_entry(struct fuse_entry_param *out, const struct inode *inode);

/*
 * Replies with a directory entry and counts the kernel's new reference. The
 * kernel may cache the name for `cache_s` seconds, but never the attributes:
 * see invalidate.h.
 */
void reply_entry(struct fs *fs, fuse_req_t req, const struct inode *inode,
		 double cache_s);

/* Each of these replies and frees r. */
void reply_attr(struct request *r, const struct inode *inode, double cache_s);
void reply_data(struct request *r, const char *buf, size_t size);
void reply_written(struct request *r, size_t size);
