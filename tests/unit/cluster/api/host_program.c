/*
 * Opens a node of the library, and then plays one scenario of test_host.c. It
 * exits with 0, unless a check fails or the library crashes.
 *
 * Usage: host_program SCENARIO DATA_DIR HOST:PORT
 */
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster/huffleraft.h"
#include "store/base/check.h"

enum { READY_MS = 60000, CALLERS = 4, SLOW_SYNC_S = 6 };

static struct huffle_config config = {.bootstrap = 1,
				      .request_timeout_ms = READY_MS};
static struct huffle_node *node;
static struct huffle_watcher *watcher;
static sem_t progress;
static bool cannot_stop;
static atomic_bool is_next_sync_slow;
static atomic_bool is_in_slow_sync;

/* Replaces the C library's function, also for RocksDB. */
__attribute__((visibility("default"))) int fdatasync(int fildes)
{
	if (atomic_exchange(&is_next_sync_slow, false)) {
		is_in_slow_sync = true;
		(void)sem_post(&progress);
		(void)sleep(SLOW_SYNC_S);
		is_in_slow_sync = false;
	}
	return (int)syscall(SYS_fdatasync, fildes);
}

static void wait_for_progress(void)
{
	while (sem_wait(&progress) != 0) {
	}
}

static void wait_for_ever(void)
{
	for (;;) {
		(void)pause();
	}
}

/* Registered before the node is opened, like the destructor of a C++ global. */
static void close_at_exit(void)
{
	CHECK(!is_next_sync_slow && !is_in_slow_sync);
	huffle_close(node);
	printf("closed\n");
	/* A node that keeps running would race with libuv's destructor. */
	if (cannot_stop) {
		_exit(fflush(stdout));
	}
}

static void exit_at_once(void)
{
}

static void set_and_close(void)
{
	CHECK(huffle_set(node, "a/k", "v", 1) == 0);
	huffle_close(node);
	node = NULL;
}

static void close_in_later_handler(void)
{
	huffle_watch_close(watcher);
	CHECK(atexit(set_and_close) == 0);
}

static int list_members(void)
{
	struct huffle_member *members = NULL;
	const int rv = huffle_members(node, &members);

	CHECK((rv == 0) == (members != NULL));
	free(members);
	return rv;
}

static void back_up(int fd)
{
	const int rv = huffle_backup(node, fd);

	CHECK(rv == 0 || rv == -EINTR || rv == -EROFS);
	CHECK(ftruncate(fd, 0) == 0);
}

/* Goes on calling while the process exits. */
static void *call_for_ever(void *unused)
{
	/* Keep one descriptor, because TSan mistakes reuse: see tsan.supp. */
	const int fd = memfd_create("backup", MFD_CLOEXEC);
	char reason[HUFFLE_ERROR_MAX];
	struct huffle_status status;
	struct huffle_event event;
	uint64_t revision;

	for (;;) {
		const int rv = huffle_set(node, "a/k", "v", 1);

		CHECK(rv == 0 || rv == -EROFS);
		(void)huffle_revision(node, &revision);
		(void)huffle_transfer(node, "node");
		(void)huffle_watch_next(watcher, 0, &event);
		(void)huffle_wait(node, 0);
		(void)list_members();
		back_up(fd);
		huffle_explain(node, reason);
		huffle_status(node, &status);
		(void)sem_post(&progress);
	}
	return unused;
}

static void exit_beside_callers(void)
{
	pthread_t thread;

	for (int i = 0; i < CALLERS; i++) {
		CHECK(pthread_create(&thread, NULL, call_for_ever, NULL) == 0);
	}
	for (int i = 0; i < 10 * CALLERS; i++) {
		wait_for_progress();
	}
}

static void exit_on_slow_disk(void)
{
	is_next_sync_slow = true;
}

static void *close_node(void *closed)
{
	huffle_close(closed);
	return NULL;
}

static void exit_beside_slow_close(void)
{
	pthread_t thread;

	is_next_sync_slow = true;
	CHECK(pthread_create(&thread, NULL, close_node, node) == 0);
	CHECK(pthread_detach(thread) == 0);
	node = NULL;
	wait_for_progress();
}

static void written_cb(void *, int status)
{
	CHECK(status == 0);
}

static void exit_beside_slow_write(void)
{
	is_next_sync_slow = true;
	CHECK(huffle_set_async(node, "a/k", "w", 1, written_cb, NULL) == 0);
}

static void exit_cb(void *, int status)
{
	exit(status);
}

static void exit_in_callback(void)
{
	cannot_stop = true;
	CHECK(huffle_delete_async(node, "a/k", exit_cb, NULL) == 0);
	wait_for_ever();
}

static void hang_cb(void *, int)
{
	(void)sem_post(&progress);
	wait_for_ever();
}

static void exit_beside_stuck_callback(void)
{
	cannot_stop = true;
	CHECK(huffle_delete_async(node, "a/none", hang_cb, NULL) == 0);
	wait_for_progress();
	(void)alarm(55); /* Only a slow disk may cost a minute. */
}

static void check_blocking_calls_fail(int error)
{
	char text[HUFFLE_ERROR_MAX];
	struct huffle_watcher *other;
	struct huffle_entry *entries;
	struct huffle_event event;
	struct huffle_node *second;
	uint64_t revision;
	void *value;
	size_t len;

	CHECK(huffle_set(node, "k", "v", 1) == error);
	CHECK(huffle_get(node, "a/k", &value, &len) == error);
	CHECK(huffle_get_rev(node, "a/k", &value, &len, &revision) == error);
	CHECK(huffle_delete(node, "a/k") == error);
	CHECK(huffle_rmdir(node, "a") == error);
	CHECK(huffle_list(node, "", NULL, 1, &entries) == error);
	CHECK(huffle_revision(node, &revision) == error);
	CHECK(huffle_txn(node, NULL, 0, NULL, NULL) == error);
	CHECK(huffle_set_ttl(node, "a/k", 1) == error);
	CHECK(huffle_watch(node, "", 0, &other) == error);
	CHECK(huffle_watch_next(watcher, READY_MS, &event) == error);
	CHECK(huffle_transfer(node, "node") == error);
	CHECK(huffle_wait(node, READY_MS) == error);
	CHECK(huffle_backup(node, -1) == error);
	CHECK(huffle_open(&second, &config, text) == error);
	huffle_close(node);
}

/* The refused calls have had no effect. */
static void check_node_is_unchanged(void)
{
	void *value;
	size_t len;

	CHECK(huffle_get(node, "k", &value, &len) == -ENOENT);
	CHECK(huffle_get(node, "a/k", &value, &len) == 0);
	free(value);
}

static void block_cb(void *, int)
{
	struct huffle_event event;

	check_blocking_calls_fail(-EDEADLK);
	CHECK(huffle_watch_next(watcher, 0, &event) != -EDEADLK);
	CHECK(huffle_wait(node, 0) == 0);
	CHECK(list_members() == 0);
	(void)sem_post(&progress);
}

/* These callbacks run on the apply thread, the worker and the loop. */
static void block_in_callbacks(void)
{
	CHECK(huffle_set_async(node, "b", "", 0, block_cb, NULL) == 0);
	wait_for_progress();
	CHECK(huffle_delete_async(node, "a/none", block_cb, NULL) == 0);
	wait_for_progress();
	CHECK(huffle_transfer_async(node, "node", block_cb, NULL) == 0);
	wait_for_progress();
	check_node_is_unchanged();
}

static void call_in_child(void)
{
	char reason[HUFFLE_ERROR_MAX];
	struct huffle_status status;
	const pid_t child = fork();
	int result;

	if (child == 0) {
		check_blocking_calls_fail(-ECHILD);
		CHECK(huffle_set_async(node, "k", "", 0, exit_cb, NULL) ==
		      -ECHILD);
		CHECK(huffle_wait(node, 0) == -ECHILD);
		CHECK(list_members() == -ECHILD);
		CHECK(huffle_watch_fd(watcher) == -ECHILD);
		huffle_watch_stop(watcher);
		huffle_watch_close(watcher);
		huffle_status(node, &status);
		CHECK(strcmp(status.state, "stopped") == 0);
		huffle_explain(node, reason);
		CHECK(strstr(reason, "forked") != NULL);
		_exit(0);
	}
	CHECK(waitpid(child, &result, 0) == child && result == 0);
	check_node_is_unchanged();
}

/* The signal kills the process if any other thread accepts it. */
static void block_signal_after_open(void)
{
	sigset_t before;
	sigset_t set;
	int caught;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGTERM);
	CHECK(pthread_sigmask(SIG_BLOCK, &set, &before) == 0);
	CHECK(!sigismember(&before, SIGTERM));
	CHECK(kill(getpid(), SIGTERM) == 0);
	CHECK(sigwait(&set, &caught) == 0);
}

int main(int argc, char **argv)
{
	static const struct {
		const char *name;
		void (*run)(void);
	} scenarios[] = {
		{"exit_at_once", exit_at_once},
		{"close_in_later_handler", close_in_later_handler},
		{"exit_beside_callers", exit_beside_callers},
		{"exit_on_slow_disk", exit_on_slow_disk},
		{"exit_beside_slow_close", exit_beside_slow_close},
		{"exit_beside_slow_write", exit_beside_slow_write},
		{"exit_in_callback", exit_in_callback},
		{"exit_beside_stuck_callback", exit_beside_stuck_callback},
		{"block_in_callbacks", block_in_callbacks},
		{"call_in_child", call_in_child},
		{"block_signal_after_open", block_signal_after_open},
	};
	char error[HUFFLE_ERROR_MAX];

	CHECK(argc == 4);
	config.data_dir = argv[2];
	config.listen = argv[3];
	CHECK(sem_init(&progress, 0, 0) == 0);
	CHECK(atexit(close_at_exit) == 0);
	CHECK(huffle_open(&node, &config, error) == 0);
	CHECK(huffle_wait(node, READY_MS) == 0);
	CHECK(huffle_set(node, "a/k", "v", 1) == 0);
	CHECK(huffle_watch(node, "", 0, &watcher) == 0);
	for (size_t i = 0; i < ARRAY_SIZE(scenarios); i++) {
		if (strcmp(argv[1], scenarios[i].name) == 0) {
			scenarios[i].run();
			return 0;
		}
	}
	return 2;
}
