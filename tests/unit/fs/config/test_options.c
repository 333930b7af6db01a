/*
 * fs/options and fs/definition: four sources, one structure, and a text for
 * every slip.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/config/mount_options.h"
#include "fs/config/options.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"

enum { ARGUMENTS_MAX = 16 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char before[4096];
	struct options options;
	struct err err;
};

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	tempdir_create(f->dir);
	assert_non_null(getcwd(f->before, sizeof(f->before)));
	assert_int_equal(chdir(f->dir), 0);
	assert_non_null(getcwd(f->dir, sizeof(f->dir)));
	assert_int_equal(mkdir("m", 0700), 0);
	assert_int_equal(setenv("HUFFLERAFT_CONFIG", "/dev/null", 1), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	static const char *const variables[] = {
		"HUFFLERAFT_CONFIG", "HUFFLERAFT_NAME", "HUFFLERAFT_BOOTSTRAP",
		"HUFFLERAFT_TYPO",   "HUFFLERAFT_HELP", "HUFFLERAFT_DATA_DIR",
		"HUFFLERAFT_OPTIONS"};
	struct fixture *f = *state;
	size_t i;

	for (i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
		(void)unsetenv(variables[i]);
	}
	assert_int_equal(chdir(f->before), 0);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

/* The words of a command line after "huffleraft", up to NULL. */
static int parse(struct fixture *f, const char *const *words)
{
	char *argv[ARGUMENTS_MAX + 2] = {(char *)"huffleraft"};
	int argc = 1;

	for (; *words != NULL; words++) {
		assert_in_range(argc, 1, ARGUMENTS_MAX);
		argv[argc++] = (char *)*words;
	}
	memset(&f->err, 0, sizeof(f->err));
	return options_parse(&f->options, argc, argv, &f->err);
}

#define PARSE(f, ...) parse(f, (const char *const[]){__VA_ARGS__, NULL})

#define ASSERT_REFUSED(f, want, ...)                                           \
	do {                                                                   \
		assert_int_equal(PARSE(f, __VA_ARGS__), -EINVAL);              \
		assert_string_equal((f)->err.text, want);                      \
		assert_int_equal((f)->err.exit_status, ERR_EXIT_USAGE);        \
	} while (0)

static void write_file(const char *name, const char *text)
{
	FILE *file = fopen(name, "w");

	assert_non_null(file);
	assert_int_equal(fputs(text, file) >= 0, 1);
	assert_int_equal(fclose(file), 0);
}

static const char *in_dir(struct fixture *f, const char *name)
{
	static char path[TEMPDIR_MAX + 64];

	(void)snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	return path;
}

static bool is_read_only(const struct options *o)
{
	return (o->mount_flags & MOUNT_READ_ONLY) != 0;
}

static void defaults_are_those_of_the_manual(void **state)
{
	struct fixture *f = *state;
	const struct options *o = &f->options;

	assert_int_equal(PARSE(f, "--name", "n1", "m"), 0);
	assert_string_equal(o->mountpoint, in_dir(f, "m"));
	assert_string_equal(o->data_dir, "/var/lib/huffleraft/default");
	assert_string_equal(o->listen, "127.0.0.1:8740");
	assert_string_equal(o->advertise, "127.0.0.1:8740");
	assert_string_equal(o->log_file, "");
	assert_int_equal(o->request_timeout_ms, 10000);
	assert_int_equal(o->election_timeout_ms, 1000);
	assert_int_equal(o->heartbeat_interval_ms, 100);
	assert_int_equal(o->value_max_bytes, UINT64_C(1) << 30);
	assert_int_equal(o->quota_bytes, UINT64_C(8) << 30);
	assert_int_equal(o->inodes_max, 1 << 20);
	assert_int_equal(o->disk_reserve_bytes, UINT64_C(64) << 20);
	assert_int_equal(o->log_level, LOGGER_INFO);
	assert_false(o->bootstrap || o->foreground || o->debug ||
		     is_read_only(o));
}

static void the_name_is_the_host_name(void **state)
{
	struct fixture *f = *state;
	char host[256] = "";

	assert_int_equal(gethostname(host, sizeof(host) - 1), 0);
	if (PARSE(f, "m") == 0) {
		assert_string_equal(f->options.name, host);
	} else { /* This machine's name cannot be used. */
		assert_non_null(strstr(f->err.text, "--name: needed"));
	}
}

static void values_follow_or_are_joined(void **state)
{
	struct fixture *f = *state;
	const struct options *o = &f->options;

	assert_int_equal(PARSE(f, "--name=n1", "--bootstrap", "--data-dir", "d",
			       "--request-timeout=3s", "m",
			       "--election-timeout", "500", "-o", "ro", "-fd",
			       "--max-value-bytes=512K", "--listen=[::1]:8741"),
			 0);
	assert_string_equal(o->name, "n1");
	assert_true(o->bootstrap);
	assert_string_equal(o->data_dir, in_dir(f, "d"));
	assert_int_equal(o->request_timeout_ms, 3000);
	assert_int_equal(o->election_timeout_ms, 500);
	assert_int_equal(o->value_max_bytes, 512 * 1024);
	assert_string_equal(o->advertise, "[::1]:8741");
	assert_true(is_read_only(o));
	assert_non_null(strstr(o->mount_options, ",ro"));
	assert_true(o->foreground);
	assert_true(o->debug);
}

static void debug_implies_foreground_and_its_level(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(PARSE(f, "--name=n", "-d", "--log-level=error", "m"),
			 0);
	assert_true(f->options.foreground);
	assert_int_equal(f->options.log_level, LOGGER_DEBUG);
}

static void the_command_line_is_checked(void **state)
{
	struct fixture *f = *state;
	char path[2 * OPTIONS_PATH_MAX];

	ASSERT_REFUSED(f, "MOUNTPOINT is missing", "--bootstrap");
	ASSERT_REFUSED(f, "one MOUNTPOINT is expected: what is 'b'?", "m", "b");
	ASSERT_REFUSED(f, "unknown or ambiguous option '--bogus'", "--bogus",
		       "m");
	ASSERT_REFUSED(f, "unknown option '-x'", "-x", "m");
	ASSERT_REFUSED(f, "--data-dir: the value is missing", "m",
		       "--data-dir");
	ASSERT_REFUSED(f, "--options: the value is missing", "m", "-o");
	ASSERT_REFUSED(f, "--help: takes no value", "--help=me");
	ASSERT_REFUSED(f, "--name: the value is empty", "--name=", "m");
	ASSERT_REFUSED(f, "mount point 'none': No such file or directory",
		       "--name=n", "none");
	ASSERT_REFUSED(f, "mount point '/dev/null': Not a directory",
		       "--name=n", "/dev/null");
	ASSERT_REFUSED(f, "--options: unknown mount option 'sticky'",
		       "-oro,sticky", "m");
	assert_int_equal(PARSE(f, "--name=n", "--", ".//m//"), 0);
	assert_string_equal(f->options.mountpoint, in_dir(f, "m"));
	memset(path, 'm', sizeof(path) - 1);
	path[sizeof(path) - 1] = '\0';
	assert_int_equal(PARSE(f, "--name=n", path), -EINVAL);
	assert_non_null(strstr(f->err.text, "mount point 'mmm"));
}

static void values_are_checked(void **state)
{
	struct fixture *f = *state;
	char name[NODE_NAME_MAX + 1];

	ASSERT_REFUSED(f,
		       "--request-timeout: '10' is not a duration with its "
		       "unit, such as 100ms, 3s or 1m30s",
		       "--request-timeout=10", "m");
	ASSERT_REFUSED(f,
		       "--request-timeout: '2h' is out of range (100ms to "
		       "10m)",
		       "--request-timeout=2h", "m");
	ASSERT_REFUSED(f,
		       "--listen: '8740' is not HOST:PORT, such as "
		       "10.0.0.5:8740 or [::1]:8740",
		       "--listen", "8740", "m");
	ASSERT_REFUSED(f,
		       "--log-level: 'loud' is not one of error, warning, "
		       "info and debug",
		       "--log-level=loud", "m");
	ASSERT_REFUSED(f, "--max-value-bytes: '0' is out of range (1 to 1TiB)",
		       "--max-value-bytes=0", "m");
	ASSERT_REFUSED(f,
		       "--max-inodes: 'many' is not a number such as 50000, "
		       "64K or 1M",
		       "--max-inodes=many", "m");
	ASSERT_REFUSED(f, "--max-inodes: '2G' is out of range (0 to 1G)",
		       "--max-inodes=2G", "m");
	assert_int_equal(PARSE(f, "--name=n1", "--max-inodes=50000",
			       "--quota-bytes=0", "m"),
			 0);
	assert_int_equal(f->options.inodes_max, 50000);
	assert_int_equal(f->options.quota_bytes, 0);
	ASSERT_REFUSED(f, "--bootstrap: 'maybe' is not true or false",
		       "--bootstrap=maybe", "m");
	memset(name, 'n', sizeof(name) - 1);
	name[sizeof(name) - 1] = '\0';
	ASSERT_REFUSED(f, "--name: the value is too long", "--name", name, "m");
}

static void values_must_fit_together(void **state)
{
	struct fixture *f = *state;

	ASSERT_REFUSED(f,
		       "--election-timeout: 299ms is less than three times "
		       "the --heartbeat-interval of 100ms",
		       "--name=n", "--election-timeout=299", "m");
	assert_int_equal(PARSE(f, "--name=n", "--election-timeout=300", "m"),
			 0);
	ASSERT_REFUSED(f,
		       "--request-timeout: 900ms is less than the "
		       "--election-timeout of 1000ms",
		       "--name=n", "--request-timeout=900ms", "m");
	ASSERT_REFUSED(f,
		       "--advertise: '0.0.0.0:1' is no address that another "
		       "machine could reach this one at",
		       "--name=n", "--listen=0.0.0.0:1", "m");
	assert_int_equal(PARSE(f, "--name=n", "--listen=0.0.0.0:1",
			       "--advertise=n:1", "--insecure", "m"),
			 0);
	ASSERT_REFUSED(f,
		       "--listen: '10.0.0.5:8740' is reached from other "
		       "machines: give --cluster-token-file, or --insecure",
		       "--name=n", "--listen=10.0.0.5:8740", "m");
	ASSERT_REFUSED(f,
		       "--join: 'a:1,b' is not addresses such as "
		       "10.0.0.5:8740,10.0.0.6:8740",
		       "--name=n", "--join=a:1,b", "m");
	assert_int_equal(PARSE(f, "--name=n", "--join=a:1,[::1]:2",
			       "--listen=localhost:3",
			       "--cluster-token-file=/t", "m"),
			 0);
	assert_string_equal(f->options.join, "a:1,[::1]:2");
	assert_string_equal(f->options.token_file, "/t");
}

static void places_must_be_apart(void **state)
{
	struct fixture *f = *state;

	ASSERT_REFUSED(f, "--data-dir: must not be in the mount point",
		       "--name=n", "--data-dir=m/d", "m");
	ASSERT_REFUSED(f, "--data-dir: must not be in the mount point",
		       "--name=n", "--data-dir=m", "m");
	ASSERT_REFUSED(f, "--data-dir: must not have the mount point in it",
		       "--name=n", "--data-dir=.", "m");
	ASSERT_REFUSED(f,
		       "--log-file: must be neither in the mount point nor "
		       "in the data directory",
		       "--name=n", "--data-dir=d", "--log-file=d/log", "m");
	assert_int_equal(PARSE(f, "--name=n", "--data-dir=md", "m"), 0);
}

static void each_source_beats_the_one_before(void **state)
{
	struct fixture *f = *state;

	write_file("c", "name = file\ndata-dir = from-file\n"
			"bootstrap = true\nlog-level=error\n");
	assert_int_equal(setenv("HUFFLERAFT_CONFIG", "c", 1), 0);
	assert_int_equal(setenv("HUFFLERAFT_NAME", "environment", 1), 0);
	assert_int_equal(setenv("HUFFLERAFT_BOOTSTRAP", "false", 1), 0);
	assert_int_equal(PARSE(f, "m"), 0);
	assert_string_equal(f->options.name, "environment");
	assert_string_equal(f->options.data_dir, in_dir(f, "from-file"));
	assert_string_equal(f->options.config, in_dir(f, "c"));
	assert_int_equal(f->options.log_level, LOGGER_ERROR);
	assert_false(f->options.bootstrap);

	assert_int_equal(PARSE(f, "m", "--name=line", "--bootstrap"), 0);
	assert_string_equal(f->options.name, "line");
	assert_true(f->options.bootstrap);
	assert_int_equal(
		PARSE(f, "m", "--config=/dev/null", "--name=a", "--name=b"), 0);
	assert_string_equal(f->options.name, "b");
	assert_string_equal(f->options.data_dir, "/var/lib/huffleraft/default");
}

static void mount_options_of_all_sources_add_up(void **state)
{
	struct fixture *f = *state;

	write_file("c", "options = ro,noexec\n");
	assert_int_equal(setenv("HUFFLERAFT_CONFIG", "c", 1), 0);
	assert_int_equal(setenv("HUFFLERAFT_OPTIONS", "noatime", 1), 0);
	assert_int_equal(PARSE(f, "--name=n", "m", "-o", "rw", "-oexec"), 0);
	assert_false(is_read_only(&f->options));
	assert_non_null(strstr(f->options.mount_options, ",noatime"));
	assert_null(strstr(f->options.mount_options, "noexec"));
	assert_non_null(
		strstr(f->options.mount_options, "default_permissions"));
}

static void seconds_of_cache_are_none_by_default(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(PARSE(f, "--name=n", "m"), 0);
	assert_int_equal(f->options.cache_s, 0);
	write_file("c", "options = cache=5\n");
	assert_int_equal(PARSE(f, "--name=n", "--config=c", "m"), 0);
	assert_int_equal(f->options.cache_s, 5);
	assert_int_equal(
		PARSE(f, "--name=n", "--config=c", "-o", "cache=0", "m"), 0);
	assert_int_equal(f->options.cache_s, 0);
	ASSERT_REFUSED(f,
		       "--options: cache: '1.5' is not a number of seconds, "
		       "0 to 3600",
		       "--name=n", "-o", "cache=1.5", "m");
	/* libfuse hears nothing of it. */
	assert_null(strstr(f->options.mount_options, "cache"));
}

static void options_stand_among_mount_options(void **state)
{
	struct fixture *f = *state;
	const struct options *o = &f->options;

	assert_int_equal(
		PARSE(f, "-o",
		      "ro,data-dir=d,name=n2,bootstrap,insecure=false,"
		      "request-timeout=3s,join=a:1,join=[::1]:2,noexec",
		      "m"),
		0);
	assert_string_equal(o->data_dir, in_dir(f, "d"));
	assert_string_equal(o->name, "n2");
	assert_true(o->bootstrap && is_read_only(o) && !o->insecure);
	assert_int_equal(o->request_timeout_ms, 3000);
	assert_string_equal(o->join, "a:1,[::1]:2");
	assert_non_null(strstr(o->mount_options, ",noexec"));
	/* In the order of the command line. */
	assert_int_equal(PARSE(f, "-o", "name=a,join=a:1", "--name=b", "-o",
			       "join=b:2", "m"),
			 0);
	assert_string_equal(o->name, "b");
	assert_string_equal(o->join, "b:2");

	ASSERT_REFUSED(f,
		       "--options: listen: '1' is not HOST:PORT, such as "
		       "10.0.0.5:8740 or [::1]:8740",
		       "-o", "listen=1", "m");
	ASSERT_REFUSED(f, "--options: name: the value is missing", "-o", "name",
		       "m");
	ASSERT_REFUSED(f, "--options: unknown mount option 'foreground'", "-o",
		       "foreground", "m");
	ASSERT_REFUSED(f, "--options: unknown mount option 'options=ro'", "-o",
		       "options=ro", "m");
	ASSERT_REFUSED(f, "--options: unknown mount option 'help'", "-o",
		       "help", "m");
}

static void the_file_may_be_named_there(void **state)
{
	struct fixture *f = *state;

	write_file("c", "name = from-c\ndata-dir = d\n");
	assert_int_equal(PARSE(f, "-o", "ro,conf=c", "m"), 0);
	assert_string_equal(f->options.name, "from-c");
	assert_string_equal(f->options.config, in_dir(f, "c"));
	assert_int_equal(PARSE(f, "-o", "config=c,name=n", "m"), 0);
	assert_string_equal(f->options.name, "n");
	ASSERT_REFUSED(f, "--options: conf: the value is missing", "-o", "conf",
		       "m");
	/* But not in a file. */
	write_file("c2", "options = conf=c\n");
	assert_int_equal(PARSE(f, "--config=c2", "m"), -EINVAL);
	assert_non_null(strstr(f->err.text, "unknown mount option 'conf=c'"));
}

/* The same with mount(8) in front. */
static int mount_it(struct fixture *f, const char *const *words)
{
	char *argv[ARGUMENTS_MAX + 2] = {(char *)"/sbin/mount.huffleraft"};
	int argc = 1;

	for (; *words != NULL; words++) {
		assert_in_range(argc, 1, ARGUMENTS_MAX);
		argv[argc++] = (char *)*words;
	}
	memset(&f->err, 0, sizeof(f->err));
	return options_parse(&f->options, argc, argv, &f->err);
}

#define MOUNT_IT(f, ...) mount_it(f, (const char *const[]){__VA_ARGS__, NULL})

static void mount_says_it_in_its_own_way(void **state)
{
	struct fixture *f = *state;
	const struct options *o = &f->options;

	write_file("c", "name = from-c\nforeground = true\n");
	assert_int_equal(MOUNT_IT(f, "kv", "m", "-v", "-o",
				  "rw,_netdev,x-a.b=c,conf=c,data-dir=d"),
			 0);
	assert_string_equal(o->source, "kv");
	assert_string_equal(o->mountpoint, in_dir(f, "m"));
	assert_string_equal(o->name, "from-c");
	assert_string_equal(o->data_dir, in_dir(f, "d"));
	assert_false(o->foreground); /* It waits for the command to end. */
	assert_true(o->verbose && !o->fake);
	assert_int_equal(MOUNT_IT(f, "-f", "kv", "m", "-o", "name=n"), 0);
	assert_true(o->fake && !o->verbose);
	/* Of others, a mount is called as the node is. */
	assert_int_equal(PARSE(f, "--name=n1", "m"), 0);
	assert_string_equal(o->source, "n1");

	assert_int_equal(MOUNT_IT(f, "kv", "m", "-o", "name=n,sticky,a=b"),
			 -EINVAL);
	assert_string_equal(f->err.text,
			    "--options: unknown mount option 'sticky'");
	assert_int_equal(
		MOUNT_IT(f, "kv", "m", "-s", "-o", "name=n,sticky,a=b,ro"), 0);
	assert_true(is_read_only(o));
	/* What is wrong stays so. */
	assert_int_equal(
		MOUNT_IT(f, "kv", "m", "-s", "-o", "name=n,request-timeout=5"),
		-EINVAL);
	assert_int_equal(MOUNT_IT(f, "kv", "none", "-o", "name=n"), -EINVAL);
}

static void unknown_variables_are_refused(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(setenv("HUFFLERAFT_TYPO", "1", 1), 0);
	ASSERT_REFUSED(f, "unknown environment variable 'HUFFLERAFT_TYPO'",
		       "m");
	assert_int_equal(unsetenv("HUFFLERAFT_TYPO"), 0);
	assert_int_equal(setenv("HUFFLERAFT_HELP", "1", 1), 0);
	ASSERT_REFUSED(f, "unknown environment variable 'HUFFLERAFT_HELP'",
		       "m");
	assert_int_equal(unsetenv("HUFFLERAFT_HELP"), 0);
	assert_int_equal(setenv("HUFFLERAFT_DATA_DIR", "", 1), 0);
	ASSERT_REFUSED(f, "HUFFLERAFT_DATA_DIR: the value is empty", "m");
}

/* In a pod, when there is a service of this name; see the manual. */
static void variables_of_kubernetes_are_no_options(void **state)
{
	static const char *const variables[][2] = {
		{"HUFFLERAFT_SERVICE_HOST", "10.0.0.1"},
		{"HUFFLERAFT_SERVICE_PORT", "8740"},
		{"HUFFLERAFT_SERVICE_PORT_RAFT", "8740"},
		{"HUFFLERAFT_PORT", "tcp://10.0.0.1:8740"},
		{"HUFFLERAFT_PORT_8740_TCP", "tcp://10.0.0.1:8740"},
		{"HUFFLERAFT_PORT_8740_TCP_PROTO", "tcp"},
		{"HUFFLERAFT_METRICS_SERVICE_HOST", "10.0.0.1"},
		{"HUFFLERAFT_METRICS_PORT_80_TCP_ADDR", "10.0.0.1"},
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_SIZE(variables); i++) {
		assert_int_equal(setenv(variables[i][0], variables[i][1], 1),
				 0);
	}
	assert_int_equal(PARSE(f, "--name=n", "m"), 0);
	for (size_t i = 0; i < ARRAY_SIZE(variables); i++) {
		assert_int_equal(unsetenv(variables[i][0]), 0);
	}
	/* That one is somebody's. */
	assert_int_equal(setenv("HUFFLERAFT_PORT", "8740", 1), 0);
	ASSERT_REFUSED(f, "unknown environment variable 'HUFFLERAFT_PORT'",
		       "--name=n", "m");
	assert_int_equal(unsetenv("HUFFLERAFT_PORT"), 0);
}

static void help_works_whatever_is_wrong(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(setenv("HUFFLERAFT_TYPO", "1", 1), 0);
	assert_int_equal(PARSE(f, "-h", "--name=in valid", "a", "b"), 0);
	assert_true(f->options.show_help);
	assert_int_equal(PARSE(f, "--version"), 0);
	assert_true(f->options.show_version);
}

static void files_may_be_written_freely(void **state)
{
	struct fixture *f = *state;

	write_file("c", "# a comment\n\n; another\r\n"
			"  name = n1  \n\tdata-dir=a b ; why\n"
			"listen: [::1]:1\r\nforeground = yes");
	assert_int_equal(PARSE(f, "m", "--config=c"), 0);
	assert_string_equal(f->options.name, "n1");
	assert_string_equal(f->options.data_dir, in_dir(f, "a b"));
	assert_string_equal(f->options.listen, "[::1]:1");
	assert_true(f->options.foreground);
}

static void values_in_a_file_may_be_quoted(void **state)
{
	struct fixture *f = *state;

	write_file("c", "name = \"n1\"\n"
			"data-dir = 'a # b' # why\r\n"
			"log-file = l\"o'g#1\t# here\n"
			"options = \"ro,noatime\"\n"
			"bootstrap = true # yes\n");
	assert_int_equal(PARSE(f, "m", "--config=c"), 0);
	assert_string_equal(f->options.name, "n1");
	assert_string_equal(f->options.data_dir, in_dir(f, "a # b"));
	assert_string_equal(f->options.log_file, in_dir(f, "l\"o'g#1"));
	assert_true(is_read_only(&f->options));
	assert_true(f->options.bootstrap);
}

static void assert_file_refused(struct fixture *f, const char *text,
				const char *why)
{
	char want[TEMPDIR_MAX + 256];

	write_file("c", text);
	(void)snprintf(want, sizeof(want), "%s%s", in_dir(f, "c"), why);
	ASSERT_REFUSED(f, want, "--config=c", "--name=n", "m");
}

static void files_are_checked_by_line(void **state)
{
	struct fixture *f = *state;

	assert_file_refused(f, "name=n\n\ntypo = 1\nname=x\n",
			    ":3: typo: unknown key");
	assert_file_refused(f, "config = x\n", ":1: config: unknown key");
	assert_file_refused(f, "help = true\n", ":1: help: unknown key");
	assert_file_refused(f, "name=a\nname=b\n", ":2: name: given twice");
	assert_file_refused(f, "name=a\n  name=b\n", ":2: name: given twice");
	assert_file_refused(f, "#\nbootstrap\n",
			    ":2: not of the form 'key = value'");
	assert_file_refused(f, "[node]\nname=a\n",
			    ":1: there are no [sections]");
	assert_file_refused(f, "\nname =\n", ":2: name: the value is empty");
	assert_file_refused(f, "name = # a\n", ":1: name: the value is empty");
	assert_file_refused(f, "name = ''\n", ":1: name: the value is empty");
	assert_file_refused(f, "\ndata-dir = \"a ; b\n",
			    ":2: data-dir: a quote is not closed");
	assert_file_refused(f, "data-dir = 'a' b\n",
			    ":1: data-dir: something follows the quotes");
	assert_file_refused(f, "options = a\n",
			    ":1: options: unknown mount option 'a'");
	assert_file_refused(f, "name=a\nbootstrap\n\n\ninsecure=1\n#\n",
			    ":2: not of the form 'key = value'");
	assert_file_refused(f, "#\r\n#\r#\nlisten a:1\n",
			    ":4: not of the form 'key = value'");
	assert_file_refused(f, "data-dir == /srv\n",
			    ":1: not of the form 'key = value'");
	assert_file_refused(f, "\xef\xbb\xbf[node]\nname=a\n",
			    ":1: there are no [sections]");
	assert_file_refused(f, "join = ,\n",
			    ":1: join: ',' is not addresses such as "
			    "10.0.0.5:8740,10.0.0.6:8740");
	assert_file_refused(
		f, "quota-bytes = 2GB\n",
		":1: quota-bytes: '2GB' is not a size such as 64MiB or "
		"1.5G (MB and GB are ambiguous)");
	ASSERT_REFUSED(f, "/dev/zero: larger than 1 MiB", "--config=/dev/zero",
		       "m");
}

static void unambiguous_spellings_are_accepted(void **state)
{
	struct fixture *f = *state;

	write_file("c", "\xef\xbb\xbf# CR line ends\r"
			"Bootstrap = True\r"
			"NAME\xc2\xa0=\xc2\xa0n1\xc2\xa0\r"
			"quota_bytes = 1.5G\r"
			"--request-timeout = 1m30s\r"
			"join = a:1, b:2 c:3,\r"
			"log-level = WARN\r"
			"log-file = \xe2\x80\x9cl\xe2\x80\x9d\r"
			"options = ro , noexec\r"
			"data-dir = \"a ; b\" ; why\r");
	assert_int_equal(PARSE(f, "m", "--config=c"), 0);
	assert_true(f->options.bootstrap);
	assert_string_equal(f->options.name, "n1");
	assert_int_equal(f->options.quota_bytes, 1536 * 1024 * 1024);
	assert_int_equal(f->options.request_timeout_ms, 90 * 1000);
	assert_string_equal(f->options.join, "a:1,b:2,c:3");
	assert_int_equal(f->options.log_level, LOGGER_WARNING);
	assert_string_equal(f->options.log_file, in_dir(f, "l"));
	assert_true(is_read_only(&f->options));
	assert_true((f->options.mount_flags & MOUNT_NO_EXEC) != 0);
	assert_string_equal(f->options.data_dir, in_dir(f, "a ; b"));
}

static void lines_may_be_long(void **state)
{
	struct fixture *f = *state;
	char text[4096];

	(void)snprintf(text, sizeof(text), "#%1000s\nname = %1000s\n", "",
		       "n1");
	write_file("c", text);
	assert_int_equal(PARSE(f, "m", "--config=c"), 0);
	assert_string_equal(f->options.name, "n1");
}

static int parse_bytes(struct fixture *f, const char *bytes, size_t len)
{
	FILE *file = fopen("c", "w");

	assert_non_null(file);
	assert_int_equal(fwrite(bytes, 1, len, file), len);
	assert_int_equal(fclose(file), 0);
	return PARSE(f, "m", "--config=c");
}

static void utf16_needs_its_byte_order_mark(void **state)
{
	static const char text[] = "\xff\xfen\0a\0m\0e\0=\0x\0\r\0\n\0";
	struct fixture *f = *state;

	assert_int_equal(parse_bytes(f, text, sizeof(text) - 1), 0);
	assert_string_equal(f->options.name, "x");
	assert_int_equal(parse_bytes(f, text + 2, sizeof(text) - 3), -EINVAL);
	assert_non_null(strstr(f->err.text, ":1: not a text"));
	assert_int_equal(parse_bytes(f, text, sizeof(text) - 2), -EINVAL);
	assert_non_null(strstr(f->err.text, ": not a text"));
}

static void a_file_that_was_named_must_be_there(void **state)
{
	struct fixture *f = *state;
	char want[TEMPDIR_MAX + 256];

	(void)snprintf(want, sizeof(want), "%s: No such file or directory",
		       in_dir(f, "none"));
	ASSERT_REFUSED(f, want, "--config=none", "m");
	(void)snprintf(want, sizeof(want), "%s: cannot be read",
		       in_dir(f, "m"));
	ASSERT_REFUSED(f, want, "--config=m", "m");
}

static void a_refusal_leaves_the_result_alone(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(PARSE(f, "--name=n1", "m"), 0);
	assert_int_equal(PARSE(f, "--name=n2", "m", "--data-dir=m"), -EINVAL);
	assert_string_equal(f->options.name, "n1");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(defaults_are_those_of_the_manual),
		TEST(the_name_is_the_host_name),
		TEST(values_follow_or_are_joined),
		TEST(debug_implies_foreground_and_its_level),
		TEST(the_command_line_is_checked),
		TEST(values_are_checked),
		TEST(values_must_fit_together),
		TEST(places_must_be_apart),
		TEST(each_source_beats_the_one_before),
		TEST(mount_options_of_all_sources_add_up),
		TEST(seconds_of_cache_are_none_by_default),
		TEST(options_stand_among_mount_options),
		TEST(the_file_may_be_named_there),
		TEST(mount_says_it_in_its_own_way),
		TEST(unknown_variables_are_refused),
		TEST(variables_of_kubernetes_are_no_options),
		TEST(help_works_whatever_is_wrong),
		TEST(files_may_be_written_freely),
		TEST(values_in_a_file_may_be_quoted),
		TEST(files_are_checked_by_line),
		TEST(unambiguous_spellings_are_accepted),
		TEST(lines_may_be_long),
		TEST(utf16_needs_its_byte_order_mark),
		TEST(a_file_that_was_named_must_be_there),
		TEST(a_refusal_leaves_the_result_alone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
