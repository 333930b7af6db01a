/*
 * Tests the primitives of store/base: byte cursors, error texts, log lines,
 * assertions, random numbers and threads.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/err.h"
#include "store/base/hash_table.h"
#include "store/base/logger.h"
#include "store/base/random.h"
#include "store/base/thread.h"
#include "tests/lib/test.h"

TEST(integers_are_little_endian)
{
	static const uint8_t want[] = {1,    3,    2,    7,    6,    5, 4, 0x0f,
				       0x0e, 0x0d, 0x0c, 0x0b, 0x0a, 9, 8};
	uint8_t buf[sizeof(want)];
	struct bytes_writer w = bytes_writer_init(buf, sizeof(buf));
	struct bytes_reader r = bytes_reader_init(buf, sizeof(buf));

	bytes_put_u8(&w, 1);
	bytes_put_u16(&w, 0x0203);
	bytes_put_u32(&w, 0x04050607);
	bytes_put_u64(&w, 0x08090a0b0c0d0e0f);
	assert_false(w.failed);
	assert_int_equal(w.left, 0);
	assert_memory_equal(buf, want, sizeof(want));

	assert_int_equal(bytes_get_u8(&r), 1);
	assert_int_equal(bytes_get_u16(&r), 0x0203);
	assert_int_equal(bytes_get_u32(&r), 0x04050607);
	assert_int_equal(bytes_get_u64(&r), 0x08090a0b0c0d0e0f);
	assert_false(r.failed);
	assert_int_equal(r.left, 0);
}

TEST(a_cursor_never_passes_its_end)
{
	uint8_t buf[4] = {1, 2, 3, 4};
	struct bytes_writer w = bytes_writer_init(buf, 3);
	struct bytes_reader r = bytes_reader_init(buf, 3);

	bytes_put_u32(&w, 0xffffffff);
	assert_true(w.failed);
	assert_int_equal(buf[0], 1);
	bytes_put_u8(&w, 9); /* A failed cursor stays failed. */
	assert_int_equal(buf[0], 1);

	assert_int_equal(bytes_get_u32(&r), 0);
	assert_true(r.failed);
	assert_null(bytes_get(&r, 1));
}

TEST(big_endian_keys_sort_as_their_numbers)
{
	uint8_t a[8];
	uint8_t b[8];

	bytes_put_be64(a, 0xff);
	bytes_put_be64(b, 0x100);
	assert_true(memcmp(a, b, 8) < 0);
	assert_int_equal(bytes_get_be64(b), 0x100);
}

TEST(a_long_error_text_is_truncated)
{
	char text[2 * ERR_TEXT_MAX];
	struct err err;

	memset(text, 'x', sizeof(text) - 1);
	text[sizeof(text) - 1] = '\0';
	err_set(&err, ERR_EXIT_CORRUPT, "%s", text);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_int_equal(strlen(err.text), ERR_TEXT_MAX - 1);
	err_set(NULL, ERR_EXIT_FAILURE, "ignored");
}

TEST(a_log_line_has_no_control_characters)
{
	char line[2048];
	struct logger logger = {.level = LOGGER_INFO};
	ssize_t n;
	int fds[2];

	assert_int_equal(pipe(fds), 0);
	logger.fd = fds[1];
	logger_event(&logger, LOGGER_DEBUG, "left-out", "%s", "");
	logger_event(&logger, LOGGER_INFO, "node-started", "name=%s",
		     "a\nb\033c\xc2\x9b");
	n = read(fds[0], line, sizeof(line) - 1);
	assert_true(n > 0);
	line[n] = '\0';
	assert_non_null(strstr(
		line,
		"Z info node-started name=a\\0012b\\0033c\\0302\\0233\n"));
	assert_int_equal(strcspn(line, "\n"), (size_t)n - 1);
	(void)close(fds[0]);
	(void)close(fds[1]);
}

/* Logs to a full disk and to a pipe without a reader. */
TEST(log_write_errors_are_ignored)
{
	struct logger logger = {.level = LOGGER_INFO};
	int fds[2];

	logger.fd = open("/dev/full", O_WRONLY | O_CLOEXEC);
	assert_true(logger.fd >= 0);
	logger_event(&logger, LOGGER_ERROR, "lost", "%s", "");
	(void)close(logger.fd);
	(void)signal(SIGPIPE, SIG_IGN);
	assert_int_equal(pipe(fds), 0);
	(void)close(fds[0]);
	logger.fd = fds[1];
	logger_event(&logger, LOGGER_ERROR, "lost", "%s", "");
	(void)close(fds[1]);
	logger.fd = -1;
	logger_event(&logger, LOGGER_ERROR, "lost", "%s", "");
}

TEST(a_long_log_line_is_truncated)
{
	struct logger logger = {.level = LOGGER_INFO};
	char text[4000];
	char line[4096];
	ssize_t n;
	int fds[2];

	memset(text, 'x', sizeof(text));
	text[sizeof(text) - 1] = '\0';
	assert_int_equal(pipe(fds), 0);
	logger.fd = fds[1];
	logger_event(&logger, LOGGER_ERROR, "long", "%s", text);
	n = read(fds[0], line, sizeof(line));
	assert_int_equal(n, 1024);
	assert_int_equal(line[n - 1], '\n');
	(void)close(fds[0]);
	(void)close(fds[1]);
}

TEST(levels_have_names)
{
	enum logger_level level = LOGGER_ERROR;

	assert_int_equal(logger_level_parse("debug", &level), 0);
	assert_int_equal(level, LOGGER_DEBUG);
	assert_int_equal(logger_level_parse("loud", &level), -EINVAL);
	assert_int_equal(level, LOGGER_DEBUG);
}

/* ---- Checks --------------------------------------------------------- */

/* Runs `body` in a child, which must abort and print `text` to stderr. */
static void assert_aborts(void (*body)(void), const char *text)
{
	const struct rlimit no_core = {0, 0};
	char output[512];
	int status;
	ssize_t n;
	int fds[2];
	pid_t pid;

	assert_int_equal(pipe(fds), 0);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		(void)dup2(fds[1], STDERR_FILENO);
		(void)setrlimit(RLIMIT_CORE, &no_core);
		(void)signal(SIGABRT, SIG_DFL); /* cmocka has its own. */
		body();
		_exit(0);
	}
	(void)close(fds[1]);
	n = read(fds[0], output, sizeof(output) - 1);
	assert_true(n >= 0);
	output[n] = '\0';
	(void)close(fds[0]);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	assert_non_null(strstr(output, text));
}

static void fail_check(void)
{
	CHECK(1 + 1 == 3);
}

static void reach_the_unreachable(void)
{
	UNREACHABLE("here");
}

static void wrong_thread(void)
{
	thread_become_apply();
	assert_on_loop();
}

static void start_with_long_name(void)
{
	pthread_t thread;

	(void)thread_start(&thread, "sixteen-letters!", NULL, NULL);
}

TEST(a_failed_check_aborts)
{
	assert_aborts(fail_check, "test_base.c");
	assert_aborts(fail_check, "check failed: 1 + 1 == 3\n");
	assert_aborts(reach_the_unreachable, "unreachable: here\n");
	assert_aborts(wrong_thread, "thread.c");
	assert_aborts(start_with_long_name, "thread.c");
}

#undef uthash_malloc
#define uthash_malloc(size) NULL /* NOLINT(readability-identifier-naming) */

static void add_without_memory(void)
{
	struct item {
		int key;
		UT_hash_handle hh;
	} item = {0}, *table = NULL;

	HASH_ADD_INT(table, key, &item);
}

TEST(a_hash_table_without_memory_aborts)
{
	assert_aborts(add_without_memory, "check failed: out of memory\n");
}

TEST(checked_allocators_never_return_null)
{
	void *empty = check_calloc(0, 0);
	char *copy = check_strdup("copy");
	uint8_t *p;

	assert_non_null(empty);
	empty = check_realloc(empty, 0);
	assert_non_null(empty);
	free(empty);
	p = check_calloc(3, 5);
	for (int i = 0; i < 15; i++) {
		assert_int_equal(p[i], 0);
	}
	free(p);
	assert_string_equal(copy, "copy");
	free(copy);
}

TEST(ids_are_random_and_never_0)
{
	enum { N = 1000 };
	uint8_t bytes[256] = {0};
	uint64_t ids[N];
	int zeros = 0;
	int i;

	for (i = 0; i < N; i++) {
		ids[i] = random_id();
		assert_true(ids[i] != 0);
		for (int j = 0; j < i; j++) {
			assert_true(ids[j] != ids[i]);
		}
	}
	random_bytes(bytes, sizeof(bytes));
	for (i = 0; i < (int)sizeof(bytes); i++) {
		zeros += bytes[i] == 0 ? 1 : 0;
	}
	assert_true(zeros < 32); /* One zero byte is expected on average. */
}

/* ---- Threads -------------------------------------------------------- */

static bool no_threads; /* Makes pthread_create() fail. */

/* Replaces the real function through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*fn)(void *), void *arg);
int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*fn)(void *), void *arg);

int __wrap_pthread_create(pthread_t *thread, const pthread_attr_t *attr,
			  void *(*fn)(void *), void *arg)
{
	return no_threads ? EAGAIN
			  : __real_pthread_create(thread, attr, fn, arg);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void *do_nothing(void *arg)
{
	return arg;
}

/* The caller's signal mask is restored after the failure. */
TEST(a_failed_thread_start_restores_the_signal_mask)
{
	sigset_t blocked;
	pthread_t thread;

	no_threads = true;
	assert_int_equal(thread_start(&thread, "none", do_nothing, NULL),
			 -EAGAIN);
	no_threads = false;
	(void)pthread_sigmask(SIG_SETMASK, NULL, &blocked);
	assert_int_equal(sigismember(&blocked, SIGTERM), 0);
}

static void *get_signal_mask(void *arg)
{
	(void)pthread_sigmask(SIG_SETMASK, NULL, arg);
	return NULL;
}

static bool new_thread_blocks(int signo)
{
	sigset_t mask;
	pthread_t thread;

	assert_int_equal(thread_start(&thread, "mask", get_signal_mask, &mask),
			 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	return sigismember(&mask, signo) == 1;
}

/* A program that embeds the library must get its signals in its own threads. */
TEST(a_thread_blocks_sigabrt_unless_it_is_allowed)
{
	assert_true(new_thread_blocks(SIGABRT));
	thread_allow_sigabrt();
	assert_false(new_thread_blocks(SIGABRT));
	assert_true(new_thread_blocks(SIGTERM));
}

static void *become_loop(void *)
{
	thread_become_loop();
	assert_on_loop();
	return NULL;
}

TEST(a_role_belongs_to_its_thread)
{
	pthread_t thread;

	thread_become_apply();
	assert_int_equal(thread_start(&thread, "loop", become_loop, NULL), 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_on_apply();
	thread_become_loop(); /* The last role set applies. */
	assert_on_loop();
}

TEST(a_wait_ends_at_its_deadline)
{
	struct mutex mutex;
	struct cond cond;
	uint64_t start = clock_ms();

	mutex_init(&mutex);
	cond_init(&cond);
	mutex_lock(&mutex);
	assert_int_equal(cond_wait_until(&cond, &mutex, start + 20),
			 -ETIMEDOUT);
	mutex_unlock(&mutex);
	assert_true(clock_ms() >= start + 20);
	cond_fini(&cond);
	mutex_fini(&mutex);
}

struct counter {
	struct mutex mutex;
	struct cond cond;
	unsigned n;
	unsigned here;
	bool may_begin;
	bool signals_blocked;
};

static void *count(void *arg)
{
	struct counter *c = arg;
	sigset_t blocked;

	(void)pthread_sigmask(SIG_SETMASK, NULL, &blocked);
	mutex_lock(&c->mutex);
	c->signals_blocked = sigismember(&blocked, SIGTERM) == 1;
	c->here++;
	cond_broadcast(&c->cond);
	while (!c->may_begin) {
		cond_wait(&c->cond, &c->mutex);
	}
	mutex_unlock(&c->mutex);
	for (int i = 0; i < 10000; i++) {
		mutex_lock(&c->mutex);
		c->n++;
		mutex_unlock(&c->mutex);
	}
	return NULL;
}

TEST(a_mutex_excludes_other_threads)
{
	struct counter c = {0};
	pthread_t threads[4];
	sigset_t blocked;

	mutex_init(&c.mutex);
	cond_init(&c.cond);
	for (int i = 0; i < 4; i++) {
		assert_int_equal(
			thread_start(&threads[i], "counter", count, &c), 0);
	}
	mutex_lock(&c.mutex);
	while (c.here < 4) {
		cond_wait(&c.cond, &c.mutex);
	}
	assert_int_equal(c.n, 0);
	c.may_begin = true;
	cond_broadcast(&c.cond);
	mutex_unlock(&c.mutex);
	for (int i = 0; i < 4; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	}
	assert_int_equal(c.n, 40000);
	/* New threads block signals, and the creating thread does not. */
	assert_true(c.signals_blocked);
	(void)pthread_sigmask(SIG_SETMASK, NULL, &blocked);
	assert_int_equal(sigismember(&blocked, SIGTERM), 0);
	cond_fini(&c.cond);
	mutex_fini(&c.mutex);
}
