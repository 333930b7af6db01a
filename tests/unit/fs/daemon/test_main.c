/*
 * fs/main: the daemon itself: what it says, and what it exits with. What comes
 * after the mount is mostly for the stories in tests/integration.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "fs/config/mount_helper.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/program.h"
#include "tests/lib/fixtures/tempdir.h"

enum { PATH_BYTES = TEMPDIR_MAX + 16, ARGS_MAX = 20 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char data[PATH_BYTES];
	char mnt[PATH_BYTES];
	char log[PATH_BYTES];
	char address[LOOPBACK_MAX]; /* That the daemon is to listen at. */
	int listener;               /* Somebody else's, there; -1: nobody's. */
	struct datadir datadir;
	struct program program;
};

/* The daemon may have it now; nobody else takes it. */
static void give_port_back(struct fixture *f)
{
	(void)close(f->listener);
	f->listener = -1;
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	tempdir_create(f->dir);
	(void)snprintf(f->data, sizeof(f->data), "%s/data", f->dir);
	(void)snprintf(f->mnt, sizeof(f->mnt), "%s/mnt", f->dir);
	(void)snprintf(f->log, sizeof(f->log), "%s/log", f->dir);
	assert_int_equal(mkdir(f->mnt, 0700), 0);
	f->datadir.lock_fd = -1;
	f->listener = loopback_hold(f->address);
	assert_int_equal(listen(f->listener, 1), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	if (f->program.pid != 0) { /* The test has failed. */
		(void)kill(f->program.pid, SIGKILL);
		(void)waitpid(f->program.pid, NULL, 0);
		mountpoint_detach(f->mnt);
	}
	if (f->listener >= 0) {
		(void)close(f->listener);
	}
	datadir_close(&f->datadir);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

/* The daemon with these options, NULL at the end, and what it always needs. */
static void start(struct fixture *f, const char *const *options)
{
	const char *argv[ARGS_MAX] = {
		"huffleraft", "--bootstrap", "--name",   "n1",   "--data-dir",
		f->data,      "--listen",    f->address, f->mnt,
	};
	size_t n = 9;

	while (*options != NULL) {
		assert_true(n + 1 < ARGS_MAX);
		argv[n++] = *options++;
	}
	program_start(&f->program, "HUFFLERAFT", argv, NULL);
}

static int run(struct fixture *f, const char *const *options)
{
	start(f, options);
	program_wait(&f->program);
	return f->program.status;
}

static const char *const in_foreground[] = {"-f", NULL};
static const char *const in_background[] = {NULL};

static void assert_says(const struct program *p, const char *text)
{
	if (strstr(p->err, text) == NULL) {
		fail_msg("\"%s\" is not in: %s", text, p->err);
	}
}

/* ---- Before there is a node ------------------------------------------- */

static void what_is_not_understood_is_refused(void **state)
{
	static const char *const options[] = {"--milk", NULL};
	static const char *const none[] = {"huffleraft", NULL};
	struct fixture *f = *state;

	assert_int_equal(run(f, options), ERR_EXIT_USAGE);
	assert_says(&f->program, "--milk");
	assert_says(&f->program, "Try 'huffleraft --help'.\n");
	assert_int_equal(access(f->data, F_OK), -1); /* Nothing was begun. */
	program_run(&f->program, "HUFFLERAFT", none, NULL);
	assert_int_equal(f->program.status, ERR_EXIT_USAGE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
}

static void it_tells_of_itself(void **state)
{
	static const char *const help[] = {"huffleraft", "--help", NULL};
	static const char *const version[] = {"huffleraft", "-V", NULL};
	struct fixture *f = *state;

	program_run(&f->program, "HUFFLERAFT", help, NULL);
	assert_int_equal(f->program.status, 0);
	assert_non_null(strstr(f->program.out, "\n      --data-dir DIR  "));
	assert_string_equal(f->program.err, "");
	program_run(&f->program, "HUFFLERAFT", version, NULL);
	assert_int_equal(f->program.status, 0);
	assert_string_equal(f->program.out,
			    "huffleraft " HUFFLERAFT_VERSION "\n");
}

/* As mount(8) calls it: other options, and statuses of its own. */
static void as_a_helper_it_speaks_as_mount_does(void **state)
{
	struct fixture *f = *state;
	char options[2 * PATH_BYTES];
	const char *const fake[] = {"/sbin/mount.huffleraft",
				    "n7",
				    f->mnt,
				    "-fv",
				    "-o",
				    options,
				    NULL};
	const char *const wrong[] = {
		"/sbin/mount.huffleraft", "n7", f->mnt, "-o", "milk=3", NULL};
	char want[4 * PATH_BYTES];

	(void)snprintf(options, sizeof(options), "data-dir=%s", f->data);
	program_run(&f->program, "HUFFLERAFT", fake, NULL);
	assert_int_equal(f->program.status, 0);
	(void)snprintf(want, sizeof(want), "huffleraft: n7 on %s, data in %s\n",
		       f->mnt, f->data);
	assert_string_equal(f->program.out, want);
	assert_int_equal(access(f->data, F_OK), -1);
	program_run(&f->program, "HUFFLERAFT", wrong, NULL);
	assert_int_equal(f->program.status, MOUNT_HELPER_EXIT_USAGE);
	assert_says(&f->program, "milk");
}

/* ---- What does not start ---------------------------------------------- */

static void use_data(struct fixture *f)
{
	struct err err;

	assert_int_equal(datadir_open(&f->datadir, f->data, &err), 0);
}

static void a_directory_in_use_is_refused(void **state)
{
	struct fixture *f = *state;
	char pid[64];

	use_data(f);
	give_port_back(f);
	(void)snprintf(pid, sizeof(pid), "in use by process %ld",
		       (long)getpid());
	assert_int_equal(run(f, in_foreground), ERR_EXIT_IN_USE);
	assert_says(&f->program, pid);
	assert_says(&f->program, " error failed exit-status=6 ");
	assert_says(&f->program, " info stopped exit-status=6\n");
}

/* What happens in the background is told to the one who waits. */
static void whoever_waits_for_a_daemon_is_told_why_not(void **state)
{
	struct fixture *f = *state;
	const char *const options[] = {"--log-file", f->log, NULL};
	char pid[64];
	struct stat st;

	use_data(f);
	give_port_back(f);
	(void)snprintf(pid, sizeof(pid), "in use by process %ld\n",
		       (long)getpid());
	assert_int_equal(run(f, options), ERR_EXIT_IN_USE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
	assert_says(&f->program, pid);
	assert_int_equal(strcspn(f->program.err, "\n"),
			 strlen(f->program.err) - 1);
	assert_int_equal(stat(f->log, &st), 0);
	assert_true(st.st_size > 0);
}

static void of_a_log_in_a_file_the_terminal_gets_the_reason(void **state)
{
	struct fixture *f = *state;
	const char *const options[] = {"-f", "--log-file", f->log, NULL};

	use_data(f);
	assert_int_equal(run(f, options), ERR_EXIT_IN_USE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
	assert_int_equal(strcspn(f->program.err, "\n"),
			 strlen(f->program.err) - 1);
}

static void without_its_log_it_does_not_start(void **state)
{
	struct fixture *f = *state;
	char path[PATH_BYTES + 16];
	const char *const options[] = {"--log-file", path, NULL};

	(void)snprintf(path, sizeof(path), "%s/none/log", f->dir);
	assert_int_not_equal(run(f, options), 0);
	assert_says(&f->program, path);
	assert_int_equal(access(f->data, F_OK), -1);
}

static void without_its_secret_it_does_not_start(void **state)
{
	struct fixture *f = *state;
	char path[PATH_BYTES + 16];
	const char *const options[] = {"-f", "--cluster-token-file", path,
				       NULL};

	(void)snprintf(path, sizeof(path), "%s/token", f->dir);
	assert_int_not_equal(run(f, options), 0);
	assert_says(&f->program, path);
	assert_int_equal(access(f->data, F_OK), -1);
}

static void an_address_that_is_taken_is_named(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(run(f, in_background), ERR_EXIT_IN_USE);
	assert_says(&f->program, f->address);
	assert_says(&f->program, strerror(EADDRINUSE));
}

static void damage_is_a_status_of_its_own(void **state)
{
	struct fixture *f = *state;
	char identity[PATH_BYTES + 16];

	use_data(f);
	datadir_close(&f->datadir);
	give_port_back(f);
	(void)snprintf(identity, sizeof(identity), "%s/identity", f->data);
	assert_int_equal(truncate(identity, 20), 0);
	assert_int_equal(run(f, in_background), ERR_EXIT_CORRUPT);
	assert_says(&f->program, identity);
}

/* ---- What does -------------------------------------------------------- */

/* False: this test is skipped. */
static bool can_mount(void)
{
	const char *ci = getenv("CI");

	if (access("/dev/fuse", R_OK | W_OK) == 0 ||
	    (ci != NULL && strcmp(ci, "true") == 0)) {
		return true;
	}
	skip();
	return false;
}

/* With a value that is there after it. */
static void it_mounts_and_ends_as_it_is_asked_to(void **state)
{
	struct fixture *f = *state;
	char path[PATH_BYTES + 16];

	if (!can_mount()) {
		return;
	}
	give_port_back(f);
	(void)snprintf(path, sizeof(path), "%s/dir", f->mnt);
	start(f, in_foreground);
	program_await(&f->program, " info mounted mountpoint=");
	assert_int_equal(mkdir(path, 0700), 0);
	assert_int_equal(kill(f->program.pid, SIGTERM), 0);
	program_wait(&f->program);
	assert_int_equal(f->program.status, 0);
	assert_says(&f->program, " info stopping signal=TERM\n");
	assert_says(&f->program, " info stopped exit-status=0\n");
	assert_int_equal(access(path, F_OK), -1);

	start(f, in_foreground);
	program_await(&f->program, " info mounted mountpoint=");
	assert_int_equal(access(path, F_OK), 0);
	mountpoint_detach(f->mnt);
	program_wait(&f->program);
	assert_int_equal(f->program.status, 0);
	assert_says(&f->program, " info stopping unmounted=");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_is_not_understood_is_refused),
		TEST(it_tells_of_itself),
		TEST(as_a_helper_it_speaks_as_mount_does),
		TEST(a_directory_in_use_is_refused),
		TEST(whoever_waits_for_a_daemon_is_told_why_not),
		TEST(of_a_log_in_a_file_the_terminal_gets_the_reason),
		TEST(without_its_log_it_does_not_start),
		TEST(without_its_secret_it_does_not_start),
		TEST(an_address_that_is_taken_is_named),
		TEST(damage_is_a_status_of_its_own),
		TEST(it_mounts_and_ends_as_it_is_asked_to),
	};

	/* Not what is configured on this machine. */
	(void)setenv("HUFFLERAFT_CONFIG", "/dev/null", 1);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
