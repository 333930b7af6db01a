/*
 * Tests the errors of huffle_backup(). admin/library_guide.sh restores its
 * backups.
 */
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "cluster/api/handle_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define FIXTURE struct fixture *f, set_up_one, tear_down

/* Only the test's thread has faults, and each happens once. */
static thread_local int write_error;
static thread_local int sync_error;
static thread_local void (*before_write)(struct fixture *f);
static struct fixture *fixture;
static pthread_t closer;

static bool fails_once(int *error)
{
	errno = *error;
	*error = 0;
	return errno != 0;
}

ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset);
ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset)
{
	void (*hook)(struct fixture *f) = before_write;

	before_write = NULL;
	if (hook != NULL) {
		hook(fixture);
	}
	return fails_once(&write_error)
		       ? -1
		       : syscall(SYS_pwrite64, fd, buf, n, offset);
}

int __wrap_fsync(int fd);
int __wrap_fsync(int fd)
{
	return fails_once(&sync_error) ? -1 : (int)syscall(SYS_fsync, fd);
}

static int create_file(struct fixture *f, int flags)
{
	char path[TEMPDIR_MAX + 8];

	(void)snprintf(path, sizeof(path), "%s/backup", f->dir);
	(void)unlink(path);
	return open(path, flags | O_CREAT | O_CLOEXEC, 0600);
}

/* Backs up a value that takes several writes. Returns the file's size. */
static off_t expect_backup(struct fixture *f, int rv, int error)
{
	static char value[300 * 1000];
	const int fd = create_file(f, O_WRONLY);
	off_t size;

	fixture = f;
	memset(value, 'v', sizeof(value) - 1);
	set(f, 0, "k", value);
	assert_int_equal(huffle_backup(f->nodes[0], fd), rv);
	assert_true(error == 0 || errno == error);
	size = lseek(fd, 0, SEEK_END);
	(void)close(fd);
	return size;
}

TEST(only_an_empty_regular_file_is_accepted, FIXTURE)
{
	const int file = create_file(f, O_WRONLY);
	int ends[2];

	assert_int_equal(pipe(ends), 0);
	assert_int_equal(huffle_backup(f->nodes[0], ends[1]), -EINVAL);
	assert_int_equal(huffle_backup(f->nodes[0], -1), -EINVAL);
	assert_int_equal(write(file, "x", 1), 1);
	assert_int_equal(huffle_backup(f->nodes[0], file), -EINVAL);
	assert_int_equal(lseek(file, 0, SEEK_END), 1);
	(void)close(file);
	(void)close(ends[0]);
	(void)close(ends[1]);
}

TEST(an_error_of_the_file_has_its_own_code_and_spares_the_node, FIXTURE)
{
	static const int errors[] = {ENOSPC, EIO, EROFS, EBADMSG};
	const int read_only = create_file(f, O_RDONLY);

	assert_int_equal(huffle_backup(f->nodes[0], read_only), -EBADFD);
	assert_int_equal(errno, EBADF);
	(void)close(read_only);
	for (size_t i = 0; i < ARRAY_SIZE(errors); i++) {
		write_error = errors[i];
		(void)expect_backup(f, -EBADFD, errors[i]);
		sync_error = errors[i];
		(void)expect_backup(f, -EBADFD, errors[i]);
	}
	(void)expect_backup(f, 0, 0);
}

TEST(a_node_without_a_cluster_gives_no_empty_backup, FIXTURE)
{
	const int fd = create_file(f, O_WRONLY);

	open_on_free_port(f, 1);
	assert_int_equal(huffle_backup(f->nodes[1], fd), -ETIMEDOUT);
	assert_int_equal(lseek(fd, 0, SEEK_END), 0);
	(void)close(fd);
}

TEST(a_follower_backs_up_the_latest_write, struct fixture *f, set_up_cluster,
     tear_down)
{
	const int fd = create_file(f, O_RDWR);
	char bytes[4096] = "";

	close_node(f, 2);
	set(f, 0, "k", "latest");
	assert_int_equal(open_node(f, 2), 0);
	assert_int_equal(huffle_backup(f->nodes[2], fd), 0);
	assert_true(read(fd, bytes, sizeof(bytes)) > 0);
	assert_non_null(memmem(bytes, sizeof(bytes), "latest", 6));
	(void)close(fd);
}

static void overwrite(struct fixture *f)
{
	set(f, 0, "k", "short");
	assert_value(f, 0, "k", "short");
}

TEST(calls_continue_during_a_backup_and_do_not_change_it, FIXTURE)
{
	const off_t size = expect_backup(f, 0, 0);

	before_write = overwrite;
	assert_int_equal(expect_backup(f, 0, 0), size);
	assert_value(f, 0, "k", "short");
}

static void *close_in_thread(void *node)
{
	huffle_close(node);
	return NULL;
}

static void begin_close(struct fixture *f)
{
	uint64_t revision;

	assert_int_equal(
		pthread_create(&closer, NULL, close_in_thread, f->nodes[0]), 0);
	while (huffle_revision(f->nodes[0], &revision) != -EROFS) {
		(void)poll(NULL, 0, 1);
	}
	f->nodes[0] = NULL;
}

static void *close_during_call(void *arg)
{
	struct huffle_node *node = arg;

	for (bool has_call = false; !has_call; (void)poll(NULL, 0, 1)) {
		mutex_lock(&node->lock);
		has_call = node->in_flight > 0;
		mutex_unlock(&node->lock);
	}
	return close_in_thread(node);
}

/* After -ETIMEDOUT, the caller would ask the freed node for an explanation. */
TEST(a_backup_that_waits_for_a_quorum_reports_a_close, FIXTURE)
{
	const int fd = create_file(f, O_WRONLY);

	open_on_free_port(f, 1);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[1]), 0);
	close_node(f, 1);
	close_node(f, 0);
	f->base.request_timeout_ms = 2 * ELECTION_MS;
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(
		pthread_create(&closer, NULL, close_during_call, f->nodes[0]),
		0);
	assert_int_equal(huffle_backup(f->nodes[0], fd), -EINTR);
	assert_int_equal(pthread_join(closer, NULL), 0);
	f->nodes[0] = NULL;
	(void)close(fd);
}

TEST(a_close_interrupts_a_backup, FIXTURE)
{
	before_write = begin_close;
	(void)expect_backup(f, -EINTR, 0);
	assert_int_equal(pthread_join(closer, NULL), 0);
}
