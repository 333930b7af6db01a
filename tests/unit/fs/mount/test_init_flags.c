/*
 * Tests how the reply to INIT is amended, on raw FUSE messages.
 */
#include <linux/fuse.h>

#include "fs/mount/init_flags.h"
#include "tests/lib/test.h"

enum { UNIQUE = 2, ALLOW_MMAP = 1 << 4, FLAGS = FUSE_ASYNC_READ };

struct request_bytes {
	struct fuse_in_header header;
	struct fuse_init_in in;
};

/* Feeds in an INIT request that offers these flags. */
static void send_init(struct init_flags *init, uint32_t flags, uint32_t flags2)
{
	struct request_bytes bytes = {
		.header = {.len = sizeof(bytes),
			   .opcode = FUSE_INIT,
			   .unique = UNIQUE},
		.in = {.major = 7,
		       .minor = 45,
		       .flags = flags,
		       .flags2 = flags2},
	};

	init_flags_inspect(init, &bytes, sizeof(bytes));
}

/* Returns libfuse's reply to the request `unique`, after amendment. */
static struct fuse_init_out amended(struct init_flags *init, uint64_t unique,
				    int error)
{
	struct fuse_out_header header = {.unique = unique, .error = error};
	struct fuse_init_out out = {.major = 7, .minor = 38, .flags = FLAGS};
	struct iovec iov[] = {{&header, sizeof(header)}, {&out, sizeof(out)}};

	init_flags_amend(init, iov, 2);
	return out;
}

TEST(mmap_is_requested_if_offered)
{
	struct init_flags init = {0};
	struct fuse_init_out out;

	send_init(&init, FUSE_INIT_EXT, ALLOW_MMAP);
	out = amended(&init, UNIQUE, 0);
	assert_int_equal(out.flags, FLAGS | FUSE_INIT_EXT);
	assert_int_equal(out.flags2, ALLOW_MMAP);
	assert_int_equal(out.minor, 38);
	/* Only one reply is amended, because the kernel may reuse the ID. */
	out = amended(&init, UNIQUE, 0);
	assert_int_equal(out.flags2, 0);
}

TEST(mmap_is_not_requested_unless_offered)
{
	struct init_flags init = {0};

	send_init(&init, FUSE_INIT_EXT, ~(uint32_t)ALLOW_MMAP);
	assert_int_equal(amended(&init, UNIQUE, 0).flags, FLAGS);
	/* flags2 is meaningless without FUSE_INIT_EXT. */
	send_init(&init, 0, ALLOW_MMAP);
	assert_int_equal(amended(&init, UNIQUE, 0).flags, FLAGS);
}

TEST(parallel_lookups_do_not_depend_on_mappings)
{
	struct init_flags init = {0};
	struct request_bytes bytes = {
		.header = {.opcode = FUSE_INIT, .unique = UNIQUE},
		.in = {.flags = FUSE_PARALLEL_DIROPS},
	};

	send_init(&init, FUSE_INIT_EXT | FUSE_PARALLEL_DIROPS, 0);
	assert_int_equal(amended(&init, UNIQUE, 0).flags,
			 FLAGS | FUSE_PARALLEL_DIROPS);
	/* The short request of a kernel without flags2. */
	init_flags_inspect(&init, &bytes,
			   offsetof(struct request_bytes, in.flags2));
	assert_int_equal(amended(&init, UNIQUE, 0).flags,
			 FLAGS | FUSE_PARALLEL_DIROPS);
}

TEST(an_unaligned_buffer_gets_one_more_page)
{
	struct init_flags init = {0};
	struct fuse_out_header header = {.unique = UNIQUE};
	struct fuse_init_out out = {.flags = FUSE_MAX_PAGES, .max_pages = 16};
	struct iovec iov[] = {{&header, sizeof(header)}, {&out, sizeof(out)}};

	send_init(&init, FUSE_MAX_PAGES, 0);
	init_flags_amend(&init, iov, 2);
	assert_int_equal(out.max_pages, 17);
}

TEST(other_messages_are_left_alone)
{
	struct init_flags init = {0};
	struct request_bytes bytes = {
		.header = {.opcode = FUSE_GETATTR, .unique = UNIQUE}};

	bytes.in.flags = FUSE_INIT_EXT;
	bytes.in.flags2 = ALLOW_MMAP;
	init_flags_inspect(&init, &bytes, sizeof(bytes));
	assert_int_equal(amended(&init, UNIQUE, 0).flags, FLAGS);
	bytes.header.opcode = FUSE_INIT;
	init_flags_inspect(&init, &bytes, sizeof(bytes.header) + 1);
	assert_int_equal(amended(&init, UNIQUE, 0).flags, FLAGS);
	send_init(&init, FUSE_INIT_EXT, ALLOW_MMAP);
	assert_int_equal(amended(&init, UNIQUE + 1, 0).flags, FLAGS);
	assert_int_equal(amended(&init, UNIQUE, -71).flags, FLAGS);
}
