/*
 * Tests the reply to INIT with the installed libfuse. The kernel is the other
 * end of a socket pair.
 */
#include <sys/socket.h>

#include <linux/fuse.h>

#include "fs/mount/handshake.h"
#include "fs/request/request.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { UNIQUE = 2, ALLOW_MMAP = 1 << 4 };

struct init_bytes {
	struct fuse_in_header header;
	struct fuse_init_in in;
};

struct fixture {
	struct fuse_session *session;
	int kernel_fd;
	struct init_bytes init;
};

static int set_up(void **state)
{
	static const struct fuse_lowlevel_ops ops;
	struct fixture *f = check_calloc(1, sizeof(*f));
	char *argv[] = {(char *)"test", NULL};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	char path[32];
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, fds), 0);
	f->kernel_fd = fds[0];
	f->session = fuse_session_new(&args, &ops, sizeof(ops), NULL);
	fuse_opt_free_args(&args);
	(void)snprintf(path, sizeof(path), "/dev/fd/%d", fds[1]);
	assert_int_equal(fuse_session_mount(f->session, path), 0);
	f->init = (struct init_bytes){
		.header = {.len = sizeof(f->init),
			   .opcode = FUSE_INIT,
			   .unique = UNIQUE},
		.in = {.major = 7, .minor = 45},
	};
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	fuse_session_destroy(f->session);
	(void)close(f->kernel_fd);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void send_init(struct fixture *f)
{
	assert_int_equal(write(f->kernel_fd, &f->init, f->init.header.len),
			 f->init.header.len);
}

/* Returns the reply to an INIT that offers these flags. */
static struct fuse_init_out reply_to(struct fixture *f, uint32_t flags,
				     uint32_t flags2)
{
	struct init_bytes saved;
	struct {
		struct fuse_out_header header;
		struct fuse_init_out out;
	} reply;

	f->init.in.flags = flags;
	f->init.in.flags2 = flags2;
	send_init(f);
	assert_int_equal(handshake_answer(f->session, &saved, sizeof(saved)),
			 0);
	assert_memory_equal(&saved, &f->init, f->init.header.len);
	assert_int_equal(read(f->kernel_fd, &reply, sizeof(reply)),
			 sizeof(reply));
	assert_int_equal(reply.header.unique, UNIQUE);
	return reply.out;
}

TEST(mmap_is_requested_if_offered, FIXTURE)
{
	const struct fuse_init_out out = reply_to(f, FUSE_INIT_EXT, ALLOW_MMAP);

	assert_true(out.flags & FUSE_INIT_EXT);
	assert_int_equal(out.flags2, ALLOW_MMAP);
}

TEST(nothing_is_requested_unless_offered, FIXTURE)
{
	const struct fuse_init_out out = reply_to(f, FUSE_INIT_EXT, 0);

	assert_false(out.flags & FUSE_PARALLEL_DIROPS);
	assert_int_equal(out.flags2, 0);
}

TEST(flags2_means_nothing_without_init_ext, FIXTURE)
{
	assert_int_equal(reply_to(f, 0, ALLOW_MMAP).flags2, 0);
}

TEST(a_kernel_without_flags2_gets_parallel_lookups, FIXTURE)
{
	f->init.header.len = offsetof(struct init_bytes, in.flags2);
	assert_true(reply_to(f, FUSE_PARALLEL_DIROPS, 0).flags &
		    FUSE_PARALLEL_DIROPS);
}

TEST(an_unaligned_buffer_gets_one_more_page, FIXTURE)
{
	const struct fuse_init_out out = reply_to(f, FUSE_MAX_PAGES, 0);

	assert_int_equal(out.max_pages,
			 out.max_write / (unsigned)getpagesize() + 1);
}

TEST(a_refusal_by_libfuse_is_an_error, FIXTURE)
{
	f->init.in.major = 6;
	send_init(f);
	assert_int_equal(handshake_answer(f->session, NULL, 0), -EPROTO);
}

TEST(a_replay_starts_libfuse_and_sends_nothing, FIXTURE)
{
	struct fuse_in_header in = {
		.len = sizeof(in), .opcode = FUSE_STATFS, .unique = UNIQUE + 2};
	const struct fuse_buf buf = {.mem = &in, .size = sizeof(in)};
	struct fuse_out_header out;

	assert_int_equal(handshake_replay(f->session, &f->init), 0);
	fuse_session_process_buf(f->session, &buf);
	assert_int_equal(read(f->kernel_fd, &out, sizeof(out)), sizeof(out));
	assert_int_equal(out.unique, in.unique);
	assert_int_equal(out.error, 0);
}

/*
 * The daemon builds these replies itself, and an older kernel refuses a larger
 * one. If newer headers extend one, give it a fixed size, like
 * OPEN_REPLY_BYTES.
 */
TEST(the_replies_have_the_sizes_that_every_kernel_accepts)
{
	assert_int_equal(sizeof(struct fuse_out_header), 16);
	assert_int_equal(sizeof(struct fuse_init_out), 64);
	assert_int_equal(sizeof(struct fuse_entry_out), 128);
	assert_int_equal(sizeof(struct fuse_attr_out), 104);
	assert_int_equal(sizeof(struct fuse_notify_poll_wakeup_out), 8);
}
