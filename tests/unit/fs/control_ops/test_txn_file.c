/* Tests the results that a descriptor of .txn keeps. */
#include <fcntl.h>

#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

static thread_local bool lacks_memory;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void *__real_malloc(size_t size);
void *__wrap_malloc(size_t size);

/* Only the request of a small transaction is that large. */
void *__wrap_malloc(size_t size)
{
	return lacks_memory && size > sizeof(struct request)
		       ? NULL
		       : __real_malloc(size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A shell reports only the status of the last write. */
TEST(a_transaction_that_lacks_memory_fails_later_calls_too, FUSE_FAKE)
{
	const char document[] = "{\"put\":[{\"path\":\"k\",\"value\":\"v\"}]}";
	struct fuse_file_info fi = {.flags = O_RDWR};
	uint64_t ino;
	int error;

	assert_int_equal(FAKE(f, fs_op_lookup, STORE_ROOT_INO, ".txn"), 0);
	ino = f->req.entry.ino;
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	lacks_memory = true;
	error = FAKE(f, fs_op_write, ino, document, strlen(document), 0, &fi);
	lacks_memory = false;
	assert_int_equal(error, ENOMEM);
	assert_int_equal(FAKE(f, fs_op_write, ino, "\n", 1, 0, &fi), EIO);
	assert_int_equal(FAKE(f, fs_op_read, ino, 100, 0, &fi), EACCES);
	assert_int_equal(FAKE(f, fs_op_release, ino, &fi), 0);
}
