/*
 * Tests caller inspection through /proc, and the thread pool that runs it.
 * Finding a descriptor on the mount itself needs a mount, and is covered by the
 * integration tests of shell redirection (`> key`).
 */
#include <fcntl.h>
#include <glob.h>
#include <grp.h>
#include <linux/capability.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/ptrace.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>

#include "fs/proc/caller.h"
#include "fs/proc/inspect.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static atomic_bool reads_fail;

/* Replaces ferror() through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_ferror(FILE *file);
int __wrap_ferror(FILE *file);

int __wrap_ferror(FILE *file)
{
	return reads_fail || __real_ferror(file);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void *find_own_pid(void *arg)
{
	*(pid_t *)arg = caller_pid(gettid());
	return NULL;
}

TEST(a_thread_maps_to_its_process)
{
	pthread_t thread;
	pid_t found = 0;

	assert_int_equal(caller_pid(getpid()), getpid());
	for (int i = 0; i < 2; i++) { /* The second thread needs no /proc. */
		found = 0;
		assert_int_equal(
			pthread_create(&thread, NULL, find_own_pid, &found), 0);
		assert_int_equal(pthread_join(thread, NULL), 0);
		assert_int_equal(found, getpid());
	}
	assert_int_equal(caller_pid(0), 0);
}

TEST(the_ancestry_includes_the_parent)
{
	struct caller_ancestry ancestry;

	caller_get_ancestry(getpid(), &ancestry);
	assert_true(ancestry.n >= 2);
	assert_true(ancestry.n <= CALLER_ANCESTRY_MAX);
	assert_int_equal(ancestry.processes[0], getpid());
	assert_int_equal(ancestry.processes[1], getppid());
	/* 0: a caller in another pid namespace. */
	caller_get_ancestry(0, &ancestry);
	assert_int_equal(ancestry.n, 0);
}

TEST(a_failed_status_read_is_discarded)
{
	struct caller_ancestry ancestry;

	reads_fail = true;
	caller_get_ancestry(getpid(), &ancestry);
	reads_fail = false;
	assert_in_range(ancestry.n, 0, 1); /* The parent is unknown. */
}

TEST(a_running_process_is_not_dying)
{
	assert_false(caller_is_dying(getpid()));
	assert_false(caller_is_dying(0)); /* In another pid namespace. */
}

TEST(an_exited_process_is_dying)
{
	pid_t pid = fork();

	if (pid == 0) {
		_exit(0);
	}
	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, NULL, 0), pid);
	assert_true(caller_is_dying(pid));
	assert_int_equal(caller_pid(pid), 0);
}

struct outcome {
	sem_t known;
	enum caller_flush_result flush_result;
};

static void record_outcome(void *ctx, enum caller_flush_result flush_result)
{
	struct outcome *outcome = ctx;

	outcome->flush_result = flush_result;
	CHECK(sem_post(&outcome->known) == 0);
}

static enum caller_flush_result check_flush(const struct caller_flush *flush)
{
	struct outcome outcome;

	do { /* A busy machine can cause a timeout. */
		assert_int_equal(sem_init(&outcome.known, 0, 0), 0);
		caller_check_flush(flush, record_outcome, &outcome);
		assert_int_equal(sem_wait(&outcome.known), 0);
		assert_int_equal(sem_destroy(&outcome.known), 0);
	} while (outcome.flush_result == CALLER_TIMED_OUT);
	return outcome.flush_result;
}

static enum caller_flush_result flush_result(pid_t pid, uint64_t ino,
					     dev_t device)
{
	struct caller_flush flush = {.tid = pid,
				     .opener = pid,
				     .inos = {UINT64_MAX, ino},
				     .device = device};

	return check_flush(&flush);
}

static bool was_killed(pid_t pid)
{
	return flush_result(pid, UINT64_MAX, 0) == CALLER_KILLED;
}

static bool is_killed_after(int signal_number)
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

TEST(a_fatal_signal_differs_from_an_exit)
{
	assert_false(was_killed(getpid()));
	assert_false(was_killed(0)); /* In another pid namespace. */
	assert_true(is_killed_after(SIGKILL));
	assert_true(is_killed_after(SIGINT));
	assert_false(is_killed_after(0));
}

/* Leaves the child a zombie, whose credentials /proc still shows. */
static void await_exit(pid_t pid)
{
	siginfo_t info;

	assert_true(pid > 0);
	assert_int_equal(waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT), 0);
}

/* Root in a container without CAP_SYS_ADMIN is not an administrator. */
TEST(an_administrator_has_the_capability)
{
	struct __user_cap_header_struct header = {
		.version = _LINUX_CAPABILITY_VERSION_3};
	struct __user_cap_data_struct data[2];
	bool is_admin;
	int status;
	pid_t pid;

	assert_int_equal(syscall(SYS_capget, &header, data), 0);
	is_admin = (data[0].effective & 1U << CAP_SYS_ADMIN) != 0;
	assert_int_equal(caller_is_admin(getpid()), is_admin);
	assert_false(caller_is_admin(0)); /* In another pid namespace. */
	pid = fork();
	if (pid == 0) {
		data[0].effective &= ~(1U << CAP_SYS_ADMIN);
		_exit(syscall(SYS_capset, &header, data) != 0);
	}
	await_exit(pid);
	assert_false(caller_is_admin(pid));
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
}

/* The status file lists the groups before the signals and capabilities. */
TEST(many_groups_do_not_hide_capabilities)
{
	enum { GROUPS = 5000, USER = 1000 };
	static const gid_t groups[GROUPS];
	pid_t pid = fork();
	bool lacks;
	int status;

	if (pid == 0) {
		if (setgroups(GROUPS, groups) != 0 || setuid(USER) != 0) {
			_exit(2);
		}
		_exit(0);
	}
	await_exit(pid);
	lacks = caller_lacks_capability(pid, CAP_FOWNER, 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	if (WEXITSTATUS(status) == 2) {
		SKIP_BECAUSE("setgroups() needs root");
	}
	assert_true(lacks);
	assert_int_equal(status, 0);
}

TEST(no_descriptor_left_means_last_close)
{
	assert_int_equal(flush_result(getpid(), UINT64_MAX, 0),
			 CALLER_LAST_CLOSE);
	assert_int_equal(flush_result(0, 1, 0), CALLER_NOT_VISIBLE);
}

TEST(only_the_opener_makes_the_last_close)
{
	const struct caller_flush flush = {.tid = getpid(),
					   .opener = getppid()};

	assert_int_equal(check_flush(&flush), CALLER_STILL_OPEN);
}

TEST(only_writable_descriptors_count)
{
	struct stat st;
	int path = open("/proc/self/comm", O_PATH | O_CLOEXEC);
	int readable = open("/proc/self/comm", O_RDONLY | O_CLOEXEC);
	int fd;

	assert_true(path >= 0 && readable >= 0);
	assert_int_equal(fstat(path, &st), 0);
	assert_int_equal(flush_result(getpid(), st.st_ino, st.st_dev),
			 CALLER_LAST_CLOSE);
	fd = open("/proc/self/comm", O_WRONLY | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(flush_result(getpid(), st.st_ino, st.st_dev),
			 CALLER_STILL_OPEN);
	/* The same inode number on another file system is another file. */
	assert_int_equal(flush_result(getpid(), st.st_ino, st.st_dev + 1),
			 CALLER_LAST_CLOSE);
	assert_int_equal(flush_result(getpid(), st.st_ino, 0),
			 CALLER_STILL_OPEN);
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

/*
 * Blocks a thread in the open(2) of a FIFO, and checks what /proc shows of it.
 */
static void assert_opening(struct opener *opener, enum caller_intent intent)
{
	const struct timespec pause = {.tv_nsec = 1000000};
	struct caller_syscall call;
	unsigned tries = 0;
	pthread_t thread;
	int fd;

	assert_int_equal(pthread_create(&thread, NULL, open_fifo, opener), 0);
	while (!caller_is_opening(atomic_load(&opener->tid)) &&
	       tries++ < 10000) {
		(void)nanosleep(&pause, NULL);
	}
	assert_true(caller_is_opening(atomic_load(&opener->tid)));
	assert_true(caller_get_syscall(atomic_load(&opener->tid), &call));
	assert_int_equal(call.number, SYS_openat);
	assert_int_equal(call.args[1], (uintptr_t)opener->path);
	assert_int_equal(call.args[2], opener->flags);
	assert_true(call.stack != 0 && call.instruction != 0);
	assert_int_equal(caller_intent(atomic_load(&opener->tid)), intent);
	fd = open(opener->path, O_RDWR); /* Unblocks the thread. */
	assert_true(fd >= 0);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(close(fd), 0);
}

TEST(an_open_call_is_seen)
{
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 8];
	struct opener opener = {.path = path, .flags = O_WRONLY | O_CREAT};

	tempdir_create(dir);
	(void)snprintf(path, sizeof(path), "%s/fifo", dir);
	assert_int_equal(mkfifo(path, 0600), 0);
	assert_opening(&opener, CALLER_MODIFIES);
	opener.flags = O_RDONLY;
	atomic_store(&opener.tid, 0);
	assert_opening(&opener, CALLER_READS);
	assert_false(caller_is_opening(getpid()));
	assert_false(caller_is_opening(0));
	tempdir_remove(dir);
}

/* Returns the ID of a sleeping io_uring thread of this process, or 0. */
static pid_t find_io_thread(void)
{
	pid_t tid = 0;
	glob_t paths;

	assert_int_equal(glob("/proc/self/task/*/stat", 0, NULL, &paths), 0);
	for (size_t i = 0; tid == 0 && i < paths.gl_pathc; i++) {
		FILE *file = fopen(paths.gl_pathv[i], "re");
		char line[64];

		if (file == NULL) {
			continue; /* The thread has exited. */
		}
		if (fgets(line, sizeof(line), file) != NULL &&
		    strstr(line, "(iou-") != NULL &&
		    strstr(line, ") S") != NULL) {
			tid = (pid_t)strtol(line, NULL, 10);
		}
		(void)fclose(file);
	}
	globfree(&paths);
	return tid;
}

/* All operations of such a thread would look like one system call. */
TEST(an_io_uring_thread_is_in_no_call)
{
	const struct timespec pause = {.tv_nsec = 1000000};
	struct io_uring_params params = {.flags = IORING_SETUP_SQPOLL,
					 .sq_thread_idle = 1};
	int ring = (int)syscall(SYS_io_uring_setup, 1, &params);
	struct caller_syscall call;
	unsigned tries = 0;
	pid_t tid;

	if (ring < 0 || (params.features & IORING_FEAT_NATIVE_WORKERS) == 0) {
		SKIP_BECAUSE("io_uring is absent or too old");
	}
	while ((tid = find_io_thread()) == 0) {
		assert_true(tries++ < 10000);
		(void)nanosleep(&pause, NULL);
	}
	assert_false(caller_get_syscall(tid, &call));
	assert_int_equal(close(ring), 0);
}

/*
 * Traces a child that calls pread(2) or read(2), and inspects it at each system
 * call. Returns true if it was ever seen reading at the file position.
 */
static bool is_seen_sequential(bool use_pread)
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
		_exit((use_pread ? pread(fd, &byte, 1, 2)
				 : read(fd, &byte, 1)) != 1);
	}
	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	while (WIFSTOPPED(status)) {
		seen = seen || !caller_may_use_offset(pid);
		assert_int_equal(ptrace(PTRACE_SYSCALL, pid, NULL, NULL), 0);
		assert_int_equal(waitpid(pid, &status, 0), pid);
	}
	(void)close(fd);
	assert_int_equal(status, 0);
	return seen;
}

static bool may_trace_children(void)
{
	pid_t pid = fork();
	int status;

	if (pid == 0) {
		_exit(ptrace(PTRACE_TRACEME, 0, NULL, NULL) != 0);
	}
	assert_true(pid > 0);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return status == 0;
}

TEST(only_a_visible_read_is_sequential)
{
	if (!may_trace_children()) {
		SKIP_BECAUSE("ptrace() is not permitted");
	}
	assert_false(is_seen_sequential(true));
	assert_true(is_seen_sequential(false));
	assert_true(caller_may_use_offset(0)); /* In another pid namespace. */
}

/* ---- The thread pool ------------------------------------------------ */

static sem_t unblocked;
static sem_t timed_out;

static void blocking_job(void *data, const atomic_bool *)
{
	*(int *)data = 1;
	CHECK(sem_wait(&unblocked) == 0);
	CHECK(sem_post(&unblocked) == 0);
}

static void quick_job(void *data, const atomic_bool *)
{
	*(int *)data = 2;
}

static void expect_timeout(void *, const void *data)
{
	CHECK(data == NULL);
	CHECK(sem_post(&timed_out) == 0);
}

static void progressing_job(void *, const atomic_bool *expired)
{
	const struct timespec pause = {.tv_nsec = 1000000};

	for (int i = 0; i < 2 * INSPECT_TIMEOUT_MS; i++) {
		inspect_note_progress(expired);
		(void)nanosleep(&pause, NULL);
	}
}

static void stalling_job(void *, const atomic_bool *expired)
{
	const struct timespec pause = {.tv_nsec = 1000000};

	inspect_note_progress(expired);
	while (!atomic_load(expired)) {
		(void)nanosleep(&pause, NULL);
	}
}

struct tally {
	sem_t ended;
	atomic_int finished;
};

static void count_finished(void *ctx, const void *data)
{
	struct tally *tally = ctx;

	atomic_fetch_add(&tally->finished, data != NULL);
	CHECK(sem_post(&tally->ended) == 0);
}

/* Starts `n` jobs together, and returns how many did not time out. */
static int run_jobs(inspect_job job, int n)
{
	struct tally tally = {0};

	assert_int_equal(sem_init(&tally.ended, 0, 0), 0);
	for (int i = 0; i < n; i++) {
		inspect_start(job, &i, sizeof(i), 0, count_finished, &tally);
	}
	for (int i = 0; i < n; i++) {
		assert_int_equal(sem_wait(&tally.ended), 0);
	}
	assert_int_equal(sem_destroy(&tally.ended), 0);
	return atomic_load(&tally.finished);
}

TEST(progress_keeps_running_and_queued_jobs_alive)
{
	enum { JOBS = INSPECT_THREADS_MAX + 1, ATTEMPTS = 20 };
	int attempts = 1;

	/* A busy machine can cause a timeout. */
	while (run_jobs(progressing_job, JOBS) < JOBS) {
		assert_true(++attempts <= ATTEMPTS);
	}
}

TEST(a_job_that_blocks_after_progress_times_out)
{
	assert_int_equal(run_jobs(stalling_job, INSPECT_THREADS_MAX + 1), 0);
}

static atomic_bool long_jobs_may_end;

static void long_job(void *, const atomic_bool *expired)
{
	const struct timespec pause = {.tv_nsec = 1000000};

	while (!atomic_load(&long_jobs_may_end)) {
		inspect_note_progress(expired);
		(void)nanosleep(&pause, NULL);
	}
}

TEST(the_long_jobs_of_one_user_do_not_hold_up_another_user)
{
	enum { JOBS = 2 * INSPECT_THREADS_MAX, OTHER_UID = 1 };
	struct tally tally = {0};

	assert_int_equal(sem_init(&tally.ended, 0, 0), 0);
	for (int i = 0; i < JOBS; i++) {
		inspect_start(long_job, &i, sizeof(i), OTHER_UID,
			      count_finished, &tally);
	}
	(void)run_jobs(quick_job, 1); /* It would hang. */
	atomic_store(&long_jobs_may_end, true);
	for (int i = 0; i < JOBS; i++) {
		assert_int_equal(sem_wait(&tally.ended), 0);
	}
	assert_int_equal(sem_destroy(&tally.ended), 0);
}

TEST(blocked_jobs_time_out_and_the_pool_recovers)
{
	enum { JOBS = 2 * INSPECT_THREADS_MAX };
	const struct timespec pause = {.tv_nsec = 1000000};
	int value = 0;

	assert_int_equal(sem_init(&unblocked, 0, 0), 0);
	assert_int_equal(sem_init(&timed_out, 0, 0), 0);
	assert_false(inspect_wait(blocking_job, &value, sizeof(value)));
	assert_int_equal(value, 0);
	for (unsigned i = 0; i < JOBS; i++) {
		inspect_start(blocking_job, &value, sizeof(value), 0,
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
