/*
 * Amends libfuse's reply to INIT with settings that libfuse 3.14 cannot
 * express:
 *
 * - FUSE_DIRECT_IO_ALLOW_MMAP. All our files use direct I/O, and could not be
 *   mapped with MAP_SHARED otherwise.
 * - FUSE_PARALLEL_DIROPS. Otherwise one LOOKUP that waits for the quorum blocks
 *   all others in its directory, uninterruptibly.
 * - One more page in max_pages than max_write needs, for an unaligned buffer.
 *   The kernel grants it up to fs.fuse.max_pages_limit, by default 256 pages.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct init_flags {
	_Atomic uint64_t init_unique; /* The unanswered INIT's ID, or 0. */
	/* The features that the kernel offered. */
	atomic_bool allow_mmap;
	atomic_bool parallel_dirops;
};

/* Inspects each message from the kernel, and records what INIT offers. */
void init_flags_inspect(struct init_flags *flags, const void *bytes,
			size_t len);

/* Inspects each reply of libfuse, and adds our flags to the reply to INIT. */
void init_flags_amend(struct init_flags *flags, struct iovec *iov, int n);
