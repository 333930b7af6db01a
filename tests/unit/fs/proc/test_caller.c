/*
 * What /proc says. (That a descriptor on the mount is found is shown by the
 * shell tests of what shells do with `> key`: it takes a mount.)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/capability.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fs/proc/caller.h"
#include "fs/proc/inspect.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"

static atomic_bool reads_fail;

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_ferror(FILE *file);
int __wrap_ferror(FILE *file);

int __wrap_ferror(FILE *file)
{
	return reads_fail || __real_ferror(file);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void *find_own(void *arg)
{
	*(pid_t *)arg = process_of(gettid());
	return NULL;
}

static void a_thread_is_of_its_process(void **state)
{
	pthread_t thread;
	pid_t found = 0;

	(void)state;
	assert_int_equal(process_of(getpid()), getpid());
	assert_int_equal(pthread_create(&thread, NULL, find_own, &found), 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(found, getpid());
	assert_int_equal(process_of(0), 0);
}

static void a_process_descends_from_its_parent(void **state)
{
	struct process_line line;

	(void)state;
	process_line_of(getpid(), &line);
	assert_true(line.n >= 2);
	assert_true(line.n <= PROCESS_LINE_MAX);
	assert_int_equal(line.processes[0], getpid());
	assert_int_equal(line.processes[1], getppid());
	process_line_of(0, &line); /* Of another pid namespace. */
	assert_int_equal(line.n, 0);
}

static void a_status_that_broke_off_is_not_believed(void **state)
{
	struct process_line line;

	(void)state;
	reads_fail = true;
	process_line_of(getpid(), &line);
	reads_fail = false;
	assert_in_range(line.n, 0, 1); /* Its parent is not known. */
}

static void a_process_that_lives_is_not_dying(void **state)
{
	(void)state;
	assert_false(process_is_dying(getpid()));
	assert_false(process_is_dying(0)); /* Of another pid namespace. */
}

static void a_process_that_is_gone_is_dying(void **state)
{
	pid_t pid = fork();

	(void)state;
	if (pid == 0) {
		_exit(0);
	}
	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	assert_true(process_is_dying(pid));
	assert_int_equal(process_of(pid), 0);
}

struct outcome {
	sem_t known;
	enum process_holds holds;
};

static void note_outcome(void *ctx, enum process_holds holds)
{
	struct outcome *outcome = ctx;

	outcome->holds = holds;
	CHECK(sem_post(&outcome->known) == 0);
}

static enum process_holds check_flush(const struct process_flush *flush)
{
	struct outcome outcome;

	do { /* A busy machine can cause a timeout. */
		assert_int_equal(sem_init(&outcome.known, 0, 0), 0);
		process_holds(flush, note_outcome, &outcome);
		assert_int_equal(sem_wait(&outcome.known), 0);
		assert_int_equal(sem_destroy(&outcome.known), 0);
	} while (outcome.holds == PROCESS_TIMED_OUT);
	return outcome.holds;
}

static enum process_holds holds(pid_t pid, uint64_t ino, dev_t device)
{
	struct process_flush flush = {.tid = pid,
				      .opener = pid,
				      .inos = {UINT64_MAX, ino},
				      .device = device};

	return check_flush(&flush);
}

static bool was_killed(pid_t pid)
{
	return holds(pid, UINT64_MAX, 0) == PROCESS_KILLED;
}

static bool is_killed_if(int signal_number)
{
	pid_t pid = fork();
	siginfo_t info;
	bool killed;

	if (pid == 0) {
		(void)(signal_number != 0 && raise(signal_number));
		_exit(9);
	}
	assert_true(pid > 0);
	assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
	killed = was_killed(pid);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	return killed;
}

static void a_signal_is_told_from_an_exit(void **state)
{
	(void)state;
	assert_false(was_killed(getpid()));
	assert_false(was_killed(0)); /* Of another pid namespace. */
	assert_true(is_killed_if(SIGKILL));
	assert_true(is_killed_if(SIGINT));
	assert_false(is_killed_if(0));
}

/* Leaves the child a zombie, whose credentials /proc still shows. */
static void await_exit(pid_t pid)
{
	siginfo_t info;

	assert_true(pid > 0);
	assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
}

/* Root of a container that lacks the capability is none, either. */
static void an_administrator_has_the_capability(void **state)
{
	struct __user_cap_header_struct header = {
		.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[2];
	bool is_admin;
	int status;
	pid_t pid;

	(void)state;
	assert_int_equal(syscall(SYS_capget, &header, data), 0);
	is_admin = (data[0].effective & 1U << CAP_SYS_ADMIN) != 0;
	assert_int_equal(process_is_admin(getpid()), is_admin);
	assert_false(process_is_admin(0)); /* Of another pid namespace. */
	pid = fork();
	if (pid == 0) {
		data[0].effective &= ~(1U << CAP_SYS_ADMIN);
		_exit(syscall(SYS_capset, &header, data) != 0);
	}
	await_exit(pid);
	assert_false(process_is_admin(pid));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

/* They are listed before its signals and its capabilities. */
static void many_groups_hide_nothing(void **state)
{
	enum { GROUPS = 5000, USER = 1000 };
	static const gid_t groups[GROUPS];
	pid_t pid = fork();
	bool lacks;
	int status;

	(void)state;
	if (pid == 0) {
		if (setgroups(GROUPS, groups) != 0 || setuid(USER) != 0) {
			_exit(2);
		}
		_exit(0);
	}
	await_exit(pid);
	lacks = process_lacks(pid, CAP_FOWNER, 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	if (WEXITSTATUS(status) == 2) {
		skip(); /* It takes root. */
	}
	assert_true(lacks);
	assert_int_equal(status, 0);
}

static void a_file_that_nobody_has_is_not_held(void **state)
{
	(void)state;
	assert_int_equal(holds(getpid(), UINT64_MAX, 0), PROCESS_HOLDS_NOT);
	assert_int_equal(holds(0, 1, 0), PROCESS_NOT_VISIBLE);
}

static void only_the_opener_ends_a_file(void **state)
{
	const struct process_flush flush = {.tid = getpid(),
					    .opener = getppid()};

	(void)state;
	assert_int_equal(check_flush(&flush), PROCESS_HOLDS);
}

static void a_descriptor_that_cannot_write_does_not_hold(void **state)
{
	struct stat st;
	int path = open("/proc/self/comm", O_PATH | O_CLOEXEC);
	int readable = open("/proc/self/comm", O_RDONLY | O_CLOEXEC);
	int fd;

	(void)state;
	assert_true(path >= 0 && readable >= 0);
	assert_int_equal(fstat(path, &st), 0);
	assert_int_equal(holds(getpid(), st.st_ino, st.st_dev),
			 PROCESS_HOLDS_NOT);
	fd = open("/proc/self/comm", O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(holds(getpid(), st.st_ino, st.st_dev), PROCESS_HOLDS);
	/* The same inode number on another file system is another file. */
	assert_int_equal(holds(getpid(), st.st_ino, st.st_dev + 1),
			 PROCESS_HOLDS_NOT);
	assert_int_equal(holds(getpid(), st.st_ino, 0), PROCESS_HOLDS);
	(void)close(fd);
	(void)close(readable);
	(void)close(path);
}

struct opener {
	const char *path;
	int flags;
	_Atomic pid_t tid;
};

static void *open_fifo(void *arg)
{
	struct opener *opener = arg;
	int fd;

	atomic_store(&opener->tid, gettid());
	fd = open(opener->path, opener->flags, 0600);
	assert_true(fd >= 0);
	assert_int_equal(close(fd), 0);
	return NULL;
}

/* Waits until the thread is in its open(2) of a FIFO, where it stays. */
static void assert_opening(struct opener *opener, bool wants_change)
{
	const struct timespec pause = {.tv_nsec = 1000000};
	struct process_call call;
	unsigned tries = 0;
	pthread_t thread;
	int fd;

	assert_int_equal(pthread_create(&thread, NULL, open_fifo, opener), 0);
	while (!process_is_opening(atomic_load(&opener->tid)) &&
	       tries++ < 10000) {
		(void)nanosleep(&pause, NULL);
	}
	assert_true(process_is_opening(atomic_load(&opener->tid)));
	assert_true(process_in_call(atomic_load(&opener->tid), &call));
	assert_int_equal(call.number, SYS_openat);
	assert_int_equal(call.args[1], (uintptr_t)opener->path);
	assert_int_equal(call.args[2], opener->flags);
	assert_true(call.stack != 0 && call.instruction != 0);
	assert_int_equal(process_wants_change(atomic_load(&opener->tid)),
			 wants_change);
	fd = open(opener->path, O_RDWR); /* Lets it go on. */
	assert_true(fd >= 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(close(fd), 0);
}

static void an_open_call_is_seen(void **state)
{
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 8];
	struct opener opener = {.path = path, .flags = O_WRONLY | O_CREAT};

	(void)state;
	tempdir_create(dir);
	(void)snprintf(path, sizeof(path), "%s/fifo", dir);
	assert_int_equal(mkfifo(path, 0600), 0);
	assert_opening(&opener, true);
	opener.flags = O_RDONLY;
	atomic_store(&opener.tid, 0);
	assert_opening(&opener, false);
	assert_false(process_is_opening(getpid()));
	assert_false(process_is_opening(0));
	tempdir_remove(dir);
}

/* A child that reads so, looked at before each of its system calls. */
static bool is_seen_sequential(bool says_where)
{
	int fd = open("/proc/version", O_RDONLY | O_CLOEXEC);
	pid_t pid = fork();
	bool seen = false;
	int status;
	char byte;

	assert_true(fd >= 0);
	if (pid == 0) {
		if (ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0) {
			_exit(2);
		}
		(void)raise(SIGSTOP);
		_exit((says_where ? pread(fd, &byte, 1, 2)
				  : read(fd, &byte, 1)) != 1);
	}
	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	while (WIFSTOPPED(status)) {
		seen = seen || !process_is_at_offset(pid);
		assert_int_equal(ptrace(PTRACE_SYSCALL, pid, NULL, NULL), 0);
		assert_int_equal(waitpid(pid, &status, 0), pid);
	}
	(void)close(fd);
	if (WEXITSTATUS(status) == 2) {
		skip(); /* Nobody may trace here. */
	}
	assert_int_equal(status, 0);
	return seen;
}

static void only_a_visible_read_is_sequential(void **state)
{
	(void)state;
	assert_false(is_seen_sequential(true));
	assert_true(is_seen_sequential(false));
	assert_true(process_is_at_offset(0)); /* Of another pid namespace. */
}

/* ---- The thread pool ------------------------------------------------ */

static sem_t unblocked;
static sem_t timed_out;

static void blocking_job(void *data, const atomic_bool *expired)
{
	(void)expired;
	*(int *)data = 1;
	CHECK(sem_wait(&unblocked) == 0);
	CHECK(sem_post(&unblocked) == 0);
}

static void quick_job(void *data, const atomic_bool *expired)
{
	(void)expired;
	*(int *)data = 2;
}

static void expect_timeout(void *ctx, const void *data)
{
	(void)ctx;
	CHECK(data == NULL);
	CHECK(sem_post(&timed_out) == 0);
}

static void blocked_jobs_time_out_and_the_pool_recovers(void **state)
{
	enum { JOBS = 2 * INSPECT_THREADS_MAX };
	const struct timespec pause = {.tv_nsec = 1000000};
	int value = 0;

	(void)state;
	assert_int_equal(sem_init(&unblocked, 0, 0), 0);
	assert_int_equal(sem_init(&timed_out, 0, 0), 0);
	assert_false(inspect_wait(blocking_job, &value, sizeof(value)));
	assert_int_equal(value, 0);
	for (unsigned i = 0; i < JOBS; i++) {
		inspect_start(blocking_job, &value, sizeof(value),
			      expect_timeout, NULL);
	}
	for (unsigned i = 0; i < JOBS; i++) {
		assert_int_equal(sem_wait(&timed_out), 0);
	}
	assert_int_equal(sem_post(&unblocked), 0);
	while (!inspect_wait(quick_job, &value, sizeof(value))) {
		(void)nanosleep(&pause, NULL);
	}
	assert_int_equal(value, 2);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_thread_is_of_its_process),
		cmocka_unit_test(a_process_descends_from_its_parent),
		cmocka_unit_test(a_status_that_broke_off_is_not_believed),
		cmocka_unit_test(a_process_that_lives_is_not_dying),
		cmocka_unit_test(a_process_that_is_gone_is_dying),
		cmocka_unit_test(a_signal_is_told_from_an_exit),
		cmocka_unit_test(an_administrator_has_the_capability),
		cmocka_unit_test(many_groups_hide_nothing),
		cmocka_unit_test(a_file_that_nobody_has_is_not_held),
		cmocka_unit_test(a_descriptor_that_cannot_write_does_not_hold),
		cmocka_unit_test(an_open_call_is_seen),
		cmocka_unit_test(only_the_opener_ends_a_file),
		cmocka_unit_test(only_a_visible_read_is_sequential),
		cmocka_unit_test(blocked_jobs_time_out_and_the_pool_recovers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
