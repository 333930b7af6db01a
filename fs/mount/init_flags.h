/*
 * What goes between libfuse and the kernel, where libfuse 3.14 cannot say what
 * we have to.
 *
 * At INIT the kernel offers what it can do and the daemon chooses. libfuse
 * knows no FUSE_DIRECT_IO_ALLOW_MMAP, without which a file that is opened past
 * the page cache, as all of ours are, cannot be mapped shared. So requests and
 * answers pass through here, and the one answer is amended.
 *
 * libfuse does not pass FUSE_PARALLEL_DIROPS on either. Without it one LOOKUP
 * that waits for the quorum blocks all others in its directory,
 * uninterruptibly.
 *
 * libfuse derives max_pages from max_write, but a buffer that is not aligned
 * spans one page more. The kernel grants that page up to its own limit, which
 * is 256 pages unless fs.fuse.max_pages_limit raises it.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <sys/uio.h>

struct fuse_session;

struct channel {
	_Atomic uint64_t init; /* Number of the INIT request; 0: none yet. */
	atomic_bool may_map;   /* The kernel can map what is opened so. */
	atomic_bool parallel_dirops; /* The kernel offers it. */
};

/*
 * From now on the session's messages pass through the channel; the session's
 * userdata is the struct fs that it is in. To be called after
 * fuse_session_mount(). Errors: -ENOMEM.
 */
int channel_attach(struct fuse_session *session);

/* For the tests: a message of the kernel's, and an answer of libfuse's. */
void channel_look(struct channel *channel, const void *bytes, size_t len);
void channel_amend(struct channel *channel, struct iovec *iov, int n);
