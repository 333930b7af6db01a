/*
 * See channel.h.
 *
 *   FUSE worker   channel_read()     channel_look(): is it INIT?
 *   FUSE worker   (libfuse)          makes its answer
 *   any           channel_writev()   channel_amend(): is it that answer?
 *
 * Failure modes: none; a feature that the kernel does not offer is not
 * requested.
 *
 * Thread: any.
 */
#include "fs/mount/init_flags.h"

#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/ops/context.h"

/* Bits of a later linux/fuse.h, as they lie in flags2. */
#define DIRECT_IO_ALLOW_MMAP (1U << (36 - 32))

static bool offers_mapping(const struct fuse_init_in *in)
{
	return (in->flags & FUSE_INIT_EXT) != 0 &&
	       (in->flags2 & DIRECT_IO_ALLOW_MMAP) != 0;
}

void channel_look(struct channel *channel, const void *bytes, size_t len)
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
	atomic_store(&channel->may_map, offers_mapping(&in));
	atomic_store(&channel->parallel_dirops,
		     (in.flags & FUSE_PARALLEL_DIROPS) != 0);
	atomic_store(&channel->init, header.unique);
}

void channel_amend(struct channel *channel, struct iovec *iov, int n)
{
	uint64_t init = atomic_load(&channel->init);
	struct fuse_out_header header;
	struct fuse_init_out out;

	if (init == 0 || n != 2 || iov[0].iov_len != sizeof(header) ||
	    iov[1].iov_len != sizeof(out)) {
		return;
	}
	memcpy(&header, iov[0].iov_base, sizeof(header));
	if (header.unique != init || header.error != 0) {
		return;
	}
	memcpy(&out, iov[1].iov_base, sizeof(out));
	if (atomic_load(&channel->may_map)) {
		out.flags |= FUSE_INIT_EXT;
		out.flags2 |= DIRECT_IO_ALLOW_MMAP;
	}
	if (atomic_load(&channel->parallel_dirops)) {
		out.flags |= FUSE_PARALLEL_DIROPS;
	}
	if ((out.flags & FUSE_MAX_PAGES) != 0) {
		out.max_pages++;
	}
	memcpy(iov[1].iov_base, &out, sizeof(out));
	/* Numbers are used again. */
	atomic_store(&channel->init, 0);
}

/* Of struct fuse_custom_io. */
static ssize_t channel_read(int fd, void *buf, size_t len, void *userdata)
{
	struct fs *fs = userdata;
	ssize_t n = read(fd, buf, len);

	if (n > 0) {
		channel_look(&fs->channel, buf, (size_t)n);
	}
	return n;
}

/* Of struct fuse_custom_io. */
static ssize_t channel_writev(int fd, struct iovec *iov, int n, void *userdata)
{
	struct fs *fs = userdata;

	channel_amend(&fs->channel, iov, n);
	return writev(fd, iov, n);
}

int channel_attach(struct fuse_session *session)
{
	static const struct fuse_custom_io io = {
		.read = channel_read,
		.writev = channel_writev,
	};

	return fuse_session_custom_io(session, &io, fuse_session_fd(session));
}
