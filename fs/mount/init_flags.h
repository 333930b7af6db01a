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

struct init_flags {
	_Atomic uint64_t
		init_unique;    /* Number of the INIT request; 0: none yet. */
	atomic_bool allow_mmap; /* The kernel can map what is opened so. */
	atomic_bool parallel_dirops; /* The kernel offers it. */
};

/* Inspects each message from the kernel, and records what INIT offers. */
void init_flags_inspect(struct init_flags *flags, const void *bytes,
			size_t len);

/* Inspects each reply of libfuse, and adds our flags to the reply to INIT. */
void init_flags_amend(struct init_flags *flags, struct iovec *iov, int n);
