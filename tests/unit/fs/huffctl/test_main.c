/*
 * Runs the huffctl program on prepared data directories, and checks its output
 * and exit status.
 */
#include <fcntl.h>
#include <inttypes.h>

#include "cluster/disk/datadir.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/corruption.h"
#include "tests/lib/fixtures/program.h"
#include "tests/lib/test.h"

enum { ARGS_MAX = 6, PATH_BYTES = TEMPDIR_MAX + 16 };

struct fixture {
	struct corruption *database; /* The store that provides the database. */
	char path[PATH_BYTES];       /* The data directory. */
	struct datadir datadir;
	struct program program;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	void *database;

	assert_int_equal(corruption_set_up(&database), 0);
	f->database = database;
	f->datadir.lock_fd = -1;
	(void)snprintf(f->path, sizeof(f->path), "%s/data",
		       f->database->f->dir);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	void *database = f->database;

	datadir_close(&f->datadir);
	assert_int_equal(corruption_tear_down(&database), 0);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Creates the data directory, which stays locked until datadir_close(). */
static void create_locked(struct fixture *f)
{
	struct err err = {.text = ""};

	assert_int_equal(datadir_open(&f->datadir, f->path, &err), 0);
	fixture_close(f->database->f);
	tempdir_copy(f->database->f->db, f->datadir.db);
}

static void create_stopped(struct fixture *f)
{
	create_locked(f);
	datadir_close(&f->datadir);
}

/* Runs "huffctl COMMAND --data-dir DIR >out_path" and returns its status. */
static int run_to_file(struct fixture *f, const char *command,
		       const char *out_path)
{
	const char *const argv[] = {"huffctl", command, "--data-dir", f->path,
				    NULL};

	program_run(&f->program, "HUFFCTL", argv, out_path);
	return f->program.status;
}

static int run(struct fixture *f, const char *command)
{
	return run_to_file(f, command, NULL);
}

static void assert_complains(const struct program *p, const char *text)
{
	const char *at = p->err;

	assert_int_equal(strncmp(at, "huffctl: ", strlen("huffctl: ")), 0);
	assert_non_null(strstr(at, text));
	assert_int_equal(strcspn(at, "\n"), strlen(at) - 1); /* One line. */
}

/* ---- The command line ------------------------------------------------- */

TEST(invalid_arguments_are_refused)
{
	static const struct {
		const char *argv[ARGS_MAX];
		const char *text;
	} cases[] = {
		{{"huffctl", "tea"}, "unknown command \"tea\""},
		{{"huffctl", "help", "tea"}, "unknown command \"tea\""},
		{{"huffctl", "member", "tea"}, "see huffctl help member"},
		{{"huffctl", "check", "dump"}, "too many arguments"},
		{{"huffctl", "check", "--milk"}, "unknown option --milk"},
		{{"huffctl", "-x", "check"}, "unknown option -x"},
		{{"huffctl", "check", "-xy"}, "unknown option -xy"},
		{{"huffctl", "del", "key"}, "\"delete PATH\""},
		{{"huffctl", "ls"}, "\"get -r DIRECTORY\""},
		{{"huffctl", "get", "app", "--prefix"}, "\"get -r DIRECTORY\""},
		{{"huffctl", "watch", "--prefix"}, "\"watch DIRECTORY\""},
		{{"huffctl", "get", "-w", "json"}, "use --json"},
		{{"huffctl", "delete", "-r", "app"}, "rm -r"},
		{{"huffctl", "put", "key", "--ttl", "0"}, "setfattr -x"},
		{{"huffctl", "put", "key", "--ttl"}, "--ttl needs a value"},
		{{"huffctl", "put", "key", "--ttl", "-5"}, "is not a time"},
		{{"huffctl", "check", "--data-dir"},
		 "--data-dir needs a value"},
		{{"huffctl", "check"}, "--data-dir is missing"},
		{{"huffctl", "dump"}, "--data-dir is missing"},
		{{"huffctl", "check", "--data-dir", "/nowhere/at/all"},
		 "/nowhere/at/all"},
	};
	static struct program p;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		program_run(&p, "HUFFCTL", cases[i].argv, NULL);
		assert_int_equal(p.status, ERR_EXIT_USAGE);
		assert_string_equal(p.out, "");
		assert_complains(&p, cases[i].text);
	}
}

TEST(put_does_not_repeat_a_value_that_looks_like_an_option)
{
	static const char *const values[] = {
		"-Vq7x",
		"-V",
		"-hunter2",
		"--he",
		"-n",
		"-nsecret",
		"-r",
		"--json",
		"--from=secret",
		"--ephemeral=secret",
		"-1x",
		"-.",
		"-----BEGIN PRIVATE KEY-----\nsecret",
	};
	static struct program p;

	for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
		const char *const argv[] = {"huffctl", "put", "key", values[i],
					    NULL};

		program_run(&p, "HUFFCTL", argv, NULL);
		assert_int_equal(p.status, ERR_EXIT_USAGE);
		assert_string_equal(p.out, "");
		assert_complains(&p, "write -- before");
		assert_null(strstr(p.err, values[i]));
		assert_null(strstr(p.err, "secret"));
	}
}

TEST(put_accepts_help_and_version)
{
	static const char *const options[] = {"-h", "--help", "--version"};
	static struct program p;

	for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
		const char *const argv[] = {"huffctl", "put", "key", options[i],
					    NULL};

		program_run(&p, "HUFFCTL", argv, NULL);
		assert_int_equal(p.status, 0);
		assert_non_null(strstr(p.out, "huffctl"));
	}
}

TEST(help_and_version_are_printed)
{
	static const char *const help[] = {"huffctl", "--help", NULL};
	static const char *const version[] = {"huffctl", "-V", NULL};
	static struct program p;

	program_run(&p, "HUFFCTL", help, NULL);
	assert_int_equal(p.status, 0);
	assert_string_equal(p.err, "");
	assert_non_null(strstr(p.out, "\n  check  "));
	assert_non_null(strstr(p.out, "\n  dump   "));
	program_run(&p, "HUFFCTL", version, NULL);
	assert_int_equal(p.status, 0);
	assert_string_equal(p.out, "huffctl " HUFFLERAFT_VERSION "\n");
	program_run(&p, "HUFFCTL", help, "/dev/full");
	assert_int_equal(p.status, ERR_EXIT_FAILURE);
	assert_complains(&p, "standard output: No space left on device");
}

/* ---- The database ----------------------------------------------------- */

TEST(a_sound_database_has_no_findings, FIXTURE)
{
	const struct fsck_counts *counts = &f->database->counts;
	char want[DATADIR_PATH_MAX + 256];

	corruption_expect(f->database, "");
	create_stopped(f);
	assert_int_equal(run(f, "check"), 0);
	(void)snprintf(want, sizeof(want),
		       "%s: entry %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64
		       " names, %" PRIu64 " blocks, %" PRIu64
		       " bytes: 0 findings\n",
		       f->datadir.db, counts->index, counts->inodes,
		       counts->names, counts->blocks, counts->bytes);
	assert_string_equal(f->program.out, want);
	assert_string_equal(f->program.err, "");
}

/* A fsck_found_cb that collects the expected output. */
static void collect_finding(void *ctx, const char *record, const char *problem)
{
	char *want = ctx;
	size_t used = strlen(want);

	(void)snprintf(want + used, CORRUPTION_TEXT_MAX - used, "%s: %s\n",
		       record, problem);
}

TEST(findings_are_printed_and_set_the_status, FIXTURE)
{
	char want[CORRUPTION_TEXT_MAX] = "";
	struct fsck_counts counts;
	struct key key;

	key_dentry(&key, STORE_ROOT_INO, "small", 5);
	corruption_delete(f->database, FAMILY_DENTRY, &key);
	assert_int_equal(
		fsck_run(f->database->f->store, collect_finding, want, &counts),
		0);
	assert_true(counts.findings > 0);
	create_stopped(f);
	assert_int_equal(run(f, "check"), ERR_EXIT_CORRUPT);
	assert_string_equal(f->program.err, "");
	assert_int_equal(strncmp(f->program.out, want, strlen(want)), 0);
	assert_non_null(strstr(
		f->program.out + strlen(want),
		corruption_text(": %llu findings\n", U(counts.findings))));
}

TEST(the_dump_matches_the_store, FIXTURE)
{
	char *want = fixture_dump(f->database->f->store);

	create_stopped(f);
	assert_int_equal(run(f, "dump"), 0);
	assert_string_equal(f->program.out, want);
	assert_string_equal(f->program.err, "");
	free(want);
}

/* Truncated output must not look like success. */
TEST(an_output_error_is_a_failure, FIXTURE)
{
	create_stopped(f);
	assert_int_equal(run_to_file(f, "dump", "/dev/full"), ERR_EXIT_FAILURE);
	assert_complains(&f->program, "standard output: ");
	assert_int_equal(run_to_file(f, "check", "/dev/full"),
			 ERR_EXIT_FAILURE);
	assert_complains(&f->program,
			 "standard output: No space left on device");
}

/* ---- Unusable directories --------------------------------------------- */

TEST(a_running_node_is_refused, FIXTURE)
{
	create_locked(f);
	assert_int_equal(run(f, "check"), ERR_EXIT_IN_USE);
	assert_complains(&f->program, corruption_text("in use by process %ld",
						      (long)getpid()));
	datadir_close(&f->datadir);
	assert_int_equal(run(f, "check"), 0);
}

TEST(an_incomplete_data_directory_is_refused, FIXTURE)
{
	char current[PATH_BYTES + 16];
	struct err err;

	assert_int_equal(datadir_open(&f->datadir, f->path, &err), 0);
	datadir_close(&f->datadir);
	/* `current` names a database that does not exist. */
	assert_int_equal(run(f, "check"), ERR_EXIT_CORRUPT);
	assert_complains(&f->program, f->datadir.db);
	(void)snprintf(current, sizeof(current), "%s/current", f->path);
	assert_int_equal(unlink(current), 0);
	assert_int_equal(run(f, "check"), ERR_EXIT_USAGE);
	assert_complains(&f->program, "has no database yet");
	(void)snprintf(f->path, sizeof(f->path), "%s", f->database->f->dir);
	assert_int_equal(run(f, "check"), ERR_EXIT_USAGE);
	assert_complains(&f->program, "not a data directory");
}

TEST(a_newer_format_is_refused, FIXTURE)
{
	struct key key;

	key_format(&key);
	corruption_put(f->database, FAMILY_META, &key, "\377\0\0\0", 4);
	create_stopped(f);
	assert_int_equal(run(f, "check"), ERR_EXIT_MISMATCH);
	assert_complains(&f->program, "newer");
	assert_int_equal(run(f, "dump"), ERR_EXIT_MISMATCH);
}

TEST(a_corrupt_database_is_reported, FIXTURE)
{
	char current[DATADIR_PATH_MAX + 16];

	create_stopped(f);
	(void)snprintf(current, sizeof(current), "%s/CURRENT", f->datadir.db);
	assert_int_equal(truncate(current, 0), 0);
	assert_int_equal(run(f, "check"), ERR_EXIT_CORRUPT);
	assert_complains(&f->program, f->datadir.db);
	assert_int_equal(run(f, "dump"), ERR_EXIT_CORRUPT);
	assert_string_equal(f->program.out, "");
}
