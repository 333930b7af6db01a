/*
 * cluster/ctl: huffctl itself, on the data directory of a node that never ran:
 * what it says, and what it exits with.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/damage.h"
#include "tests/lib/fixtures/program.h"

enum { ARGS_MAX = 6, PATH_BYTES = TEMPDIR_MAX + 16 };

struct fixture {
	struct damage *damage; /* The store that the database is made of. */
	char path[PATH_BYTES]; /* The data directory. */
	struct datadir datadir;
	struct program program;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	void *damage;

	assert_int_equal(damage_set_up(&damage), 0);
	f->damage = damage;
	f->datadir.lock_fd = -1;
	(void)snprintf(f->path, sizeof(f->path), "%s/data", f->damage->f->dir);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;
	void *damage = f->damage;

	datadir_close(&f->datadir);
	assert_int_equal(damage_tear_down(&damage), 0);
	free(f);
	return 0;
}

/* Makes the data directory, which is in use until datadir_close(). */
static void make(struct fixture *f)
{
	struct err err = {.text = ""};

	assert_int_equal(datadir_open(&f->datadir, f->path, &err), 0);
	fixture_close(f->damage->f);
	tempdir_copy(f->damage->f->db, f->datadir.db);
}

static void make_stopped(struct fixture *f)
{
	make(f);
	datadir_close(&f->datadir);
}

/* huffctl COMMAND --data-dir DIR >out_path. */
static int look_into(struct fixture *f, const char *command,
		     const char *out_path)
{
	const char *const argv[] = {"huffctl", command, "--data-dir", f->path,
				    NULL};

	program_run(&f->program, "HUFFCTL", argv, out_path);
	return f->program.status;
}

static int look(struct fixture *f, const char *command)
{
	return look_into(f, command, NULL);
}

static void assert_complains(const struct program *p, const char *text)
{
	const char *at = p->err;

	assert_int_equal(strncmp(at, "huffctl: ", strlen("huffctl: ")), 0);
	assert_non_null(strstr(at, text));
	assert_int_equal(strcspn(at, "\n"), strlen(at) - 1); /* One line. */
}

/* ---- The command line ------------------------------------------------- */

static void what_is_not_understood_is_refused(void **state)
{
	static const struct {
		const char *argv[ARGS_MAX];
		const char *text;
	} cases[] = {
		{{"huffctl"}, "no command; see huffctl --help"},
		{{"huffctl", "tea"}, "there is no command \"tea\""},
		{{"huffctl", "check", "dump"}, "too many words"},
		{{"huffctl", "check", "--milk"}, "unknown option --milk"},
		{{"huffctl", "-x", "check"}, "unknown option -x"},
		{{"huffctl", "check", "--data-dir"},
		 "--data-dir needs a value"},
		{{"huffctl", "check"}, "--data-dir is missing"},
		{{"huffctl", "dump"}, "--data-dir is missing"},
		{{"huffctl", "check", "--data-dir", "/nowhere/at/all"},
		 "/nowhere/at/all"},
	};
	static struct program p;
	size_t i;

	(void)state;
	for (i = 0; i < ARRAY_SIZE(cases); i++) {
		program_run(&p, "HUFFCTL", cases[i].argv, NULL);
		assert_int_equal(p.status, ERR_EXIT_USAGE);
		assert_string_equal(p.out, "");
		assert_complains(&p, cases[i].text);
	}
}

static void it_tells_of_itself(void **state)
{
	static const char *const help[] = {"huffctl", "--help", NULL};
	static const char *const version[] = {"huffctl", "-V", NULL};
	static struct program p;

	(void)state;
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

static void a_sound_database_has_no_findings(void **state)
{
	struct fixture *f = *state;
	const struct check_counts *counts = &f->damage->counts;
	char want[DATADIR_PATH_MAX + 256];

	damage_finds(f->damage, "");
	make_stopped(f);
	assert_int_equal(look(f, "check"), 0);
	(void)snprintf(want, sizeof(want),
		       "%s: entry %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64
		       " names, %" PRIu64 " blocks, %" PRIu64
		       " bytes: 0 findings\n",
		       f->datadir.db, counts->index, counts->inodes,
		       counts->names, counts->blocks, counts->bytes);
	assert_string_equal(f->program.out, want);
	assert_string_equal(f->program.err, "");
}

/* A check_found_cb: what huffctl has to say of it. */
static void note(void *ctx, const char *record, const char *problem)
{
	char *want = ctx;
	size_t used = strlen(want);

	(void)snprintf(want + used, DAMAGE_TEXT_MAX - used, "%s: %s\n", record,
		       problem);
}

static void what_does_not_fit_is_told_and_is_the_status(void **state)
{
	struct fixture *f = *state;
	char want[DAMAGE_TEXT_MAX] = "";
	struct check_counts counts;
	struct key key;

	key_dentry(&key, STORE_ROOT_INO, "small", 5);
	damage_delete(f->damage, FAMILY_DENTRY, &key);
	assert_int_equal(check_run(f->damage->f->store, note, want, &counts),
			 0);
	assert_true(counts.findings > 0);
	make_stopped(f);
	assert_int_equal(look(f, "check"), ERR_EXIT_CORRUPT);
	assert_string_equal(f->program.err, "");
	assert_int_equal(strncmp(f->program.out, want, strlen(want)), 0);
	assert_non_null(
		strstr(f->program.out + strlen(want),
		       damage_text(": %llu findings\n", U(counts.findings))));
}

static void the_dump_is_that_of_the_store(void **state)
{
	struct fixture *f = *state;
	char *want = fixture_dump(f->damage->f->store);

	make_stopped(f);
	assert_int_equal(look(f, "dump"), 0);
	assert_string_equal(f->program.out, want);
	assert_string_equal(f->program.err, "");
	free(want);
}

/* Half of it must not be taken for all. */
static void what_cannot_be_written_is_a_failure(void **state)
{
	struct fixture *f = *state;

	make_stopped(f);
	assert_int_equal(look_into(f, "dump", "/dev/full"), ERR_EXIT_FAILURE);
	assert_complains(&f->program, "standard output: ");
	assert_int_equal(look_into(f, "check", "/dev/full"), ERR_EXIT_FAILURE);
	assert_complains(&f->program,
			 "standard output: No space left on device");
}

/* ---- What it cannot look at ------------------------------------------- */

static void a_node_that_runs_is_left_alone(void **state)
{
	struct fixture *f = *state;

	make(f);
	assert_int_equal(look(f, "check"), ERR_EXIT_IN_USE);
	assert_complains(&f->program,
			 damage_text("in use by process %ld", (long)getpid()));
	datadir_close(&f->datadir);
	assert_int_equal(look(f, "check"), 0);
}

static void what_is_no_data_directory_is_said_to_be_none(void **state)
{
	struct fixture *f = *state;
	char current[PATH_BYTES + 16];
	struct err err;

	assert_int_equal(datadir_open(&f->datadir, f->path, &err), 0);
	datadir_close(&f->datadir);
	/* It was promised, and is not there. */
	assert_int_equal(look(f, "check"), ERR_EXIT_CORRUPT);
	assert_complains(&f->program, f->datadir.db);
	(void)snprintf(current, sizeof(current), "%s/current", f->path);
	assert_int_equal(unlink(current), 0);
	assert_int_equal(look(f, "check"), ERR_EXIT_USAGE);
	assert_complains(&f->program, "has no database yet");
	(void)snprintf(f->path, sizeof(f->path), "%s", f->damage->f->dir);
	assert_int_equal(look(f, "check"), ERR_EXIT_USAGE);
	assert_complains(&f->program, "not a data directory");
}

static void a_newer_format_is_not_understood(void **state)
{
	struct fixture *f = *state;
	struct key key;

	key_format(&key);
	damage_put(f->damage, FAMILY_META, &key, "\2\0\0\0", 4);
	make_stopped(f);
	assert_int_equal(look(f, "check"), ERR_EXIT_MISMATCH);
	assert_complains(&f->program, "newer");
	assert_int_equal(look(f, "dump"), ERR_EXIT_MISMATCH);
}

static void a_damaged_database_is_no_state(void **state)
{
	struct fixture *f = *state;
	char current[DATADIR_PATH_MAX + 16];

	make_stopped(f);
	(void)snprintf(current, sizeof(current), "%s/CURRENT", f->datadir.db);
	assert_int_equal(truncate(current, 0), 0);
	assert_int_equal(look(f, "check"), ERR_EXIT_CORRUPT);
	assert_complains(&f->program, f->datadir.db);
	assert_int_equal(look(f, "dump"), ERR_EXIT_CORRUPT);
	assert_string_equal(f->program.out, "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_not_understood_is_refused),
		cmocka_unit_test(it_tells_of_itself),
		TEST(a_sound_database_has_no_findings),
		TEST(what_does_not_fit_is_told_and_is_the_status),
		TEST(the_dump_is_that_of_the_store),
		TEST(what_cannot_be_written_is_a_failure),
		TEST(a_node_that_runs_is_left_alone),
		TEST(what_is_no_data_directory_is_said_to_be_none),
		TEST(a_newer_format_is_not_understood),
		TEST(a_damaged_database_is_no_state),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
