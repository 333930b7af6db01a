/*
 * Lets libfuse write its reply to INIT into a pipe, which stands in for the
 * FUSE device meanwhile, so that the reply can be amended.
 * fuse_session_custom_io() is no alternative: it is disabled since libfuse
 * 3.18.3.
 */
#include "fs/mount/handshake.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/request/request.h"
#include "store/base/check.h"

/* From a newer linux/fuse.h, as a bit of flags2. */
#define DIRECT_IO_ALLOW_MMAP (1U << (36 - 32))

enum { INIT_TIMEOUT_MS = 10 * 1000 };

struct init_request {
	struct fuse_in_header header;
	struct fuse_init_in in; /* Without FUSE_INIT_EXT, it ends at flags2. */
};

struct init_reply {
	struct fuse_out_header header;
	struct fuse_init_out out;
};

static int catch_reply(struct fuse_session *session, struct init_request *init,
		       struct init_reply *reply)
{
	const struct fuse_buf buf = {.mem = init, .size = init->header.len};
	const int fd = fuse_session_fd(session);
	/*
	 * Reserve a descriptor number for a copy of fd. F_DUPFD would be
	 * simpler, but makes ThreadSanitizer report false races.
	 */
	const int device = open("/", O_PATH | O_CLOEXEC);
	int pipe_fds[2];
	int rv = 0;

	if (device < 0) {
		return -errno;
	}
	if (pipe2(pipe_fds, O_CLOEXEC | O_NONBLOCK) != 0) {
		rv = -errno;
		(void)close(device);
		return rv;
	}
	CHECK(dup3(fd, device, O_CLOEXEC) == device);
	CHECK(dup3(pipe_fds[1], fd, O_CLOEXEC) == fd);
	fuse_session_process_buf(session, &buf);
	CHECK(dup3(device, fd, O_CLOEXEC) == fd);
	if (read(pipe_fds[0], reply, sizeof(*reply)) != sizeof(*reply)) {
		rv = -EPROTO; /* A refusal has only a header. */
	}
	(void)close(device);
	(void)close(pipe_fds[0]);
	(void)close(pipe_fds[1]);
	return rv;
}

/* Requests only those features that the kernel has offered. */
static void amend(const struct fuse_init_in *in, struct fuse_init_out *out)
{
	if ((in->flags & FUSE_INIT_EXT) != 0 &&
	    (in->flags2 & DIRECT_IO_ALLOW_MMAP) != 0) {
		out->flags |= FUSE_INIT_EXT;
		out->flags2 |= DIRECT_IO_ALLOW_MMAP;
	}
	out->flags |= in->flags & FUSE_PARALLEL_DIROPS;
	if ((out->flags & FUSE_MAX_PAGES) != 0) {
		out->max_pages++;
	}
}

static int answer(struct fuse_session *session, struct init_request *init)
{
	struct init_reply reply = {0};
	int rv = catch_reply(session, init, &reply);

	if (rv != 0) {
		return rv;
	}
	amend(&init->in, &reply.out);
	if (write(fuse_session_fd(session), &reply, sizeof(reply)) < 0) {
		return -EIO;
	}
	return 0;
}

static int receive(struct fuse_session *session, struct fuse_buf *buf)
{
	struct pollfd fd = {.fd = fuse_session_fd(session), .events = POLLIN};
	int n;

	do {
		if (TEMP_FAILURE_RETRY(poll(&fd, 1, INIT_TIMEOUT_MS)) == 0) {
			return -ETIMEDOUT;
		}
		n = fuse_session_receive_buf(session, buf);
	} while (n == -EINTR || n == -EAGAIN);
	return n > 0 ? 0 : -EIO;
}

int handshake_answer(struct fuse_session *session, void *saved, size_t size)
{
	struct fuse_buf buf = {0};
	int rv = receive(session, &buf); /* The first request is INIT. */

	if (rv == 0) {
		if (buf.size <= size) {
			memcpy(saved, buf.mem, buf.size);
		}
		rv = answer(session, buf.mem);
	}
	free(buf.mem);
	return rv;
}

int handshake_replay(struct fuse_session *session, void *saved)
{
	struct init_reply unused;

	return catch_reply(session, saved, &unused);
}
