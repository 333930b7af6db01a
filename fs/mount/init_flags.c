/*
 * Recognises the INIT request and its reply in the raw message stream, and
 * requests only those features that the kernel offered. Thread: any.
 */
#include "fs/mount/init_flags.h"

#include <stddef.h>
#include <string.h>

#include <linux/fuse.h>

/* From a newer linux/fuse.h, as a bit of flags2. */
#define DIRECT_IO_ALLOW_MMAP (1U << (36 - 32))

void init_flags_inspect(struct init_flags *flags, const void *bytes, size_t len)
{
	struct fuse_in_header header;
	struct fuse_init_in in = {0};

	/* Before Linux 5.17 the request ends where flags2 begins. */
	if (len < sizeof(header) + offsetof(struct fuse_init_in, flags2)) {
		return;
	}
	memcpy(&header, bytes, sizeof(header));
	if (header.opcode != FUSE_INIT) {
		return;
	}
	len -= sizeof(header);
	memcpy(&in, (const char *)bytes + sizeof(header),
	       len < sizeof(in) ? len : sizeof(in));
	atomic_store(&flags->allow_mmap,
		     (in.flags & FUSE_INIT_EXT) != 0 &&
			     (in.flags2 & DIRECT_IO_ALLOW_MMAP) != 0);
	atomic_store(&flags->parallel_dirops,
		     (in.flags & FUSE_PARALLEL_DIROPS) != 0);
	atomic_store(&flags->init_unique, header.unique);
}

void init_flags_amend(struct init_flags *flags, struct iovec *iov, int n)
{
	uint64_t init_unique = atomic_load(&flags->init_unique);
	struct fuse_out_header header;
	struct fuse_init_out out;

	if (init_unique == 0 || n != 2 || iov[0].iov_len != sizeof(header) ||
	    iov[1].iov_len != sizeof(out)) {
		return;
	}
	memcpy(&header, iov[0].iov_base, sizeof(header));
	if (header.unique != init_unique || header.error != 0) {
		return;
	}
	memcpy(&out, iov[1].iov_base, sizeof(out));
	if (atomic_load(&flags->allow_mmap)) {
		out.flags |= FUSE_INIT_EXT;
		out.flags2 |= DIRECT_IO_ALLOW_MMAP;
	}
	if (atomic_load(&flags->parallel_dirops)) {
		out.flags |= FUSE_PARALLEL_DIROPS;
	}
	if ((out.flags & FUSE_MAX_PAGES) != 0) {
		out.max_pages++;
	}
	memcpy(iov[1].iov_base, &out, sizeof(out));
	/* The kernel may reuse the ID. */
	atomic_store(&flags->init_unique, 0);
}
