/*
 * Runs the huffleraft program and checks its messages and exit statuses, mainly
 * for start-up failures. tests/integration covers the mounted daemon.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "cluster/disk/datadir.h"
#include "fs/config/mount_helper.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/fixtures/program.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { PATH_BYTES = TEMPDIR_MAX + 16, ARGS_MAX = 20 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char data[PATH_BYTES];
	char mnt[PATH_BYTES];
	char log[PATH_BYTES];
	char address[LOOPBACK_MAX]; /* The daemon's --listen address. */
	int listener; /* A socket that occupies the address, or -1. */
	struct datadir datadir;
	struct program program;
};

/* Frees the port for the daemon. It stays reserved against other tests. */
static void release_port(struct fixture *f)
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

#define FIXTURE struct fixture *f, set_up, tear_down

/*
 * Starts the daemon with the required options and the NULL-terminated
 * `options`.
 */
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

static void assert_stderr_has(const struct program *p, const char *text)
{
	if (strstr(p->err, text) == NULL) {
		fail_msg("\"%s\" is not in: %s", text, p->err);
	}
}

/* ---- Option handling -------------------------------------------------- */

TEST(invalid_arguments_are_a_usage_error, FIXTURE)
{
	static const char *const options[] = {"--milk", NULL};
	static const char *const none[] = {"huffleraft", NULL};

	assert_int_equal(run(f, options), ERR_EXIT_USAGE);
	assert_stderr_has(&f->program, "--milk");
	assert_stderr_has(&f->program, "Try 'huffleraft --help'.\n");
	assert_int_equal(access(f->data, F_OK), -1); /* Nothing was created. */
	program_run(&f->program, "HUFFLERAFT", none, NULL);
	assert_int_equal(f->program.status, ERR_EXIT_USAGE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
}

TEST(help_and_version_are_printed, FIXTURE)
{
	static const char *const help[] = {"huffleraft", "--help", NULL};
	static const char *const version[] = {"huffleraft", "-V", NULL};

	program_run(&f->program, "HUFFLERAFT", help, NULL);
	assert_int_equal(f->program.status, 0);
	assert_non_null(strstr(f->program.out, "\n      --data-dir DIR  "));
	assert_string_equal(f->program.err, "");
	program_run(&f->program, "HUFFLERAFT", version, NULL);
	assert_int_equal(f->program.status, 0);
	assert_string_equal(f->program.out,
			    "huffleraft " HUFFLERAFT_VERSION "\n");
}

/* As a mount helper it takes the arguments and exit statuses of mount(8). */
TEST(the_mount_helper_follows_mount_conventions, FIXTURE)
{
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
	assert_stderr_has(&f->program, "milk");
}

/* ---- Start-up failures ------------------------------------------------ */

static void lock_data_dir(struct fixture *f)
{
	struct err err;

	assert_int_equal(datadir_open(&f->datadir, f->data, &err), 0);
}

TEST(a_directory_in_use_is_refused, FIXTURE)
{
	char pid[64];

	lock_data_dir(f);
	release_port(f);
	(void)snprintf(pid, sizeof(pid), "in use by process %ld",
		       (long)getpid());
	assert_int_equal(run(f, in_foreground), ERR_EXIT_IN_USE);
	assert_stderr_has(&f->program, pid);
	assert_stderr_has(&f->program, " error failed exit-status=6 ");
	assert_stderr_has(&f->program, " info stopped exit-status=6\n");
}

TEST(the_parent_prints_a_background_failure, FIXTURE)
{
	const char *const options[] = {"--log-file", f->log, NULL};
	char pid[64];
	struct stat st;

	lock_data_dir(f);
	release_port(f);
	(void)snprintf(pid, sizeof(pid), "in use by process %ld\n",
		       (long)getpid());
	assert_int_equal(run(f, options), ERR_EXIT_IN_USE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
	assert_stderr_has(&f->program, pid);
	assert_int_equal(strcspn(f->program.err, "\n"),
			 strlen(f->program.err) - 1);
	assert_int_equal(stat(f->log, &st), 0);
	assert_true(st.st_size > 0);
}

TEST(a_failure_reaches_stderr_despite_a_log_file, FIXTURE)
{
	const char *const options[] = {"-f", "--log-file", f->log, NULL};

	lock_data_dir(f);
	assert_int_equal(run(f, options), ERR_EXIT_IN_USE);
	assert_int_equal(strncmp(f->program.err, "huffleraft: ", 12), 0);
	assert_int_equal(strcspn(f->program.err, "\n"),
			 strlen(f->program.err) - 1);
}

TEST(an_unusable_log_file_prevents_the_start, FIXTURE)
{
	char path[PATH_BYTES + 16];
	const char *const options[] = {"--log-file", path, NULL};

	(void)snprintf(path, sizeof(path), "%s/none/log", f->dir);
	assert_int_not_equal(run(f, options), 0);
	assert_stderr_has(&f->program, path);
	assert_int_equal(access(f->data, F_OK), -1);
}

TEST(a_missing_token_file_prevents_the_start, FIXTURE)
{
	char path[PATH_BYTES + 16];
	const char *const options[] = {"-f", "--cluster-token-file", path,
				       NULL};

	(void)snprintf(path, sizeof(path), "%s/token", f->dir);
	assert_int_not_equal(run(f, options), 0);
	assert_stderr_has(&f->program, path);
	assert_int_equal(access(f->data, F_OK), -1);
}

TEST(an_address_in_use_is_named, FIXTURE)
{
	assert_int_equal(run(f, in_background), ERR_EXIT_IN_USE);
	assert_stderr_has(&f->program, f->address);
	assert_stderr_has(&f->program, strerror(EADDRINUSE));
}

TEST(corruption_has_its_own_exit_status, FIXTURE)
{
	char identity[PATH_BYTES + 16];

	lock_data_dir(f);
	datadir_close(&f->datadir);
	release_port(f);
	(void)snprintf(identity, sizeof(identity), "%s/identity", f->data);
	assert_int_equal(truncate(identity, 20), 0);
	assert_int_equal(run(f, in_background), ERR_EXIT_CORRUPT);
	assert_stderr_has(&f->program, identity);
}

/* ---- A successful start ----------------------------------------------- */

static bool can_mount(struct fixture *f)
{
	static const char *const argv[] = {"mount_obstacle.sh", NULL};

	program_run(&f->program, "MOUNT_OBSTACLE", argv, NULL);
	return f->program.out[0] == '\0';
}

/* Also checks that a directory survives the restart. */
TEST(sigterm_and_unmount_stop_the_daemon, FIXTURE)
{
	char path[PATH_BYTES + 16];

	if (!can_mount(f)) {
		SKIP_BECAUSE("nothing can be mounted here");
	}
	release_port(f);
	(void)snprintf(path, sizeof(path), "%s/dir", f->mnt);
	start(f, in_foreground);
	program_await(&f->program, " info mounted mountpoint=");
	assert_int_equal(mkdir(path, 0700), 0);
	assert_int_equal(kill(f->program.pid, SIGTERM), 0);
	program_wait(&f->program);
	assert_int_equal(f->program.status, 0);
	assert_stderr_has(&f->program, " info stopping signal=TERM\n");
	assert_stderr_has(&f->program, " info stopped exit-status=0\n");
	assert_int_equal(access(path, F_OK), -1);

	start(f, in_foreground);
	program_await(&f->program, " info mounted mountpoint=");
	assert_int_equal(access(path, F_OK), 0);
	mountpoint_detach(f->mnt);
	program_wait(&f->program);
	assert_int_equal(f->program.status, 0);
	assert_stderr_has(&f->program, " info stopping unmounted=");
}

int main(int argc, char **argv)
{
	/* Ignore this machine's configuration file. */
	(void)setenv("HUFFLERAFT_CONFIG", "/dev/null", 1);
	return test_main(argc, argv);
}
