/*
 * The control files .watch, which streams events as lines, and .revision.
 *
 * OPEN passes the read barrier. Each descriptor of .watch then has a watcher of
 * its own. A READ that finds nothing is parked, and the watch's thread answers
 * it later. As on a pipe, any signal ends the wait with EINTR.
 *
 * With -o cache, the OPEN and each line wait for the invalidation of the
 * changes up to their revision (backlog.h).
 *
 * Thread: FUSE workers, the work queue and the watch's thread.
 */
#pragma once

#include "fs/request/request.h"

enum { WATCH_STREAMS_MAX = 4096 };

/* The open descriptors of .watch. */
struct watch_streams {
	struct mutex lock; /* Taken before the lock of a stream. */
	struct watch_stream *head GUARDED_BY(lock);
	unsigned n GUARDED_BY(lock);
	bool is_closing GUARDED_BY(lock);

	struct work resume; /* See watch_streams_resume(). */
	atomic_bool is_resume_posted;
};

/*
 * Answers an OPEN of either file. Errors: -EACCES; -EOPNOTSUPP the cluster
 * version is too low; -ENFILE too many streams; -ETIMEDOUT; -ENOTCONN.
 */
void watch_op_open(fuse_req_t req, uint64_t ino,
		   const struct fuse_file_info *fi);

/*
 * Answers a READ with whole lines, unless the first one is longer than `size`.
 * Errors: -EAGAIN; -EINTR; -ENOTCONN the mount is stopping; -EINVAL the read is
 * for the page cache.
 */
void watch_op_read(fuse_req_t req, size_t size,
		   const struct fuse_file_info *fi);

/*
 * Answers the WRITE of "from REVISION".
 * Errors: -EINVAL it is malformed, or follows a READ; -ENOTCONN.
 */
void watch_op_write(fuse_req_t req, uint64_t ino, const char *buf, size_t size,
		    const struct fuse_file_info *fi);

/* Frees the stream of a handle that is being closed. */
void watch_stream_free(struct watch_streams *streams,
		       struct watch_stream *stream);

/* Has the work queue pass on the lines that waited for the backlog. */
void watch_streams_resume(struct watch_streams *streams,
			  struct workqueue *queue);

/* Fails all present and future READs, and closes the watchers. */
void watch_streams_shutdown(struct watch_streams *streams);
