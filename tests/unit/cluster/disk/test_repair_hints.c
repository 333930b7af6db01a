/* cluster/notes: what is noted is read again; what is not as written is not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/repair_hints.h"
#include "tests/lib/fixtures/tempdir.h"

enum { TEXT_ROOM = 8192 };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct datadir datadir;
	struct notes_members members;
	char text[TEXT_ROOM];
	size_t len;
};

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	tempdir_create(f->dir);
	(void)snprintf(f->datadir.path, sizeof(f->datadir.path), "%s", f->dir);
	(void)snprintf(f->datadir.db, sizeof(f->datadir.db), "%s/db-3", f->dir);
	f->members.n = 2;
	f->members.members[0].id = 0x0123456789abcdef;
	(void)snprintf(f->members.members[0].address, DATADIR_ADDRESS_MAX,
		       "10.0.0.1:8740");
	f->members.members[1].id = 7;
	(void)snprintf(f->members.members[1].address, DATADIR_ADDRESS_MAX,
		       "[::1]:8741");
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	tempdir_remove(f->dir);
	free(f);
	return 0;
}

static void read_file(struct fixture *f, const char *name)
{
	char path[TEMPDIR_MAX + 16];
	FILE *file;

	(void)snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	file = fopen(path, "re");
	assert_non_null(file);
	f->len = fread(f->text, 1, sizeof(f->text) - 1, file);
	f->text[f->len] = '\0';
	assert_int_equal(fclose(file), 0);
}

static void write_file(const struct fixture *f, const char *name, size_t len)
{
	char path[TEMPDIR_MAX + 16];
	FILE *file;

	(void)snprintf(path, sizeof(path), "%s/%s", f->dir, name);
	file = fopen(path, "we");
	assert_non_null(file);
	assert_int_equal(fwrite(f->text, 1, len, file), len);
	assert_int_equal(fclose(file), 0);
}

static void members_come_back(void **state)
{
	struct fixture *f = *state;
	struct notes_members found = {0};
	unsigned i;

	assert_int_equal(notes_load_members(&f->datadir, &found), -ENOENT);
	assert_int_equal(notes_save_members(&f->datadir, &f->members), 0);
	assert_int_equal(notes_load_members(&f->datadir, &found), 0);
	assert_memory_equal(&found, &f->members, sizeof(found));

	/* As many, with addresses as long, as there can be. */
	f->members.n = NOTES_MEMBERS_MAX;
	for (i = 0; i < NOTES_MEMBERS_MAX; i++) {
		f->members.members[i].id = UINT64_MAX - i;
		memset(f->members.members[i].address, 'a',
		       DATADIR_ADDRESS_MAX - 1);
	}
	assert_int_equal(notes_save_members(&f->datadir, &f->members), 0);
	assert_int_equal(notes_load_members(&f->datadir, &found), 0);
	assert_memory_equal(&found, &f->members, sizeof(found));
}

/* huffleraft-log(5) says so. */
static void the_text_is_as_documented(void **state)
{
	static const char text[] = "member 0123456789abcdef 10.0.0.1:8740\n"
				   "member 0000000000000007 [::1]:8741\n"
				   "checksum = ";
	struct fixture *f = *state;

	assert_int_equal(notes_save_members(&f->datadir, &f->members), 0);
	read_file(f, "members");
	assert_int_equal(f->len, sizeof(text) - 1 + 17);
	assert_memory_equal(f->text, text, sizeof(text) - 1);

	notes_mark_damaged(&f->datadir, f->datadir.db, "x.sst:\nrotten");
	read_file(f, "damaged");
	assert_memory_equal(f->text, "db-3\nx.sst: rotten\nchecksum = ", 30);
}

/* At each byte: another bit, an end, a NUL. */
static void spoil(struct fixture *f, const char *name,
		  bool (*is_read)(struct fixture *f))
{
	size_t len;
	size_t i;
	char was;

	read_file(f, name);
	len = f->len;
	assert_true(is_read(f));
	for (i = 0; i < len; i++) {
		was = f->text[i];
		f->text[i] = (char)(was ^ (1 << (i % 8)));
		write_file(f, name, len);
		assert_false(is_read(f));
		f->text[i] = '\0';
		write_file(f, name, len);
		assert_false(is_read(f));
		f->text[i] = was;
		write_file(f, name, i);
		assert_false(is_read(f));
	}
	f->text[len] = '\n';
	write_file(f, name, len + 1);
	assert_false(is_read(f));
	write_file(f, name, len);
	assert_true(is_read(f));
}

static bool has_members(struct fixture *f)
{
	struct notes_members found = {0};

	return notes_load_members(&f->datadir, &found) == 0;
}

static bool has_damage(struct fixture *f)
{
	struct err err;

	return notes_is_damaged(&f->datadir, &err);
}

static void damaged_notes_are_none(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(notes_save_members(&f->datadir, &f->members), 0);
	spoil(f, "members", has_members);
	notes_mark_damaged(&f->datadir, f->datadir.db, "rotten");
	spoil(f, "damaged", has_damage);
}

static void damage_is_of_one_database(void **state)
{
	struct fixture *f = *state;
	struct err err = {0};

	assert_false(notes_is_damaged(&f->datadir, &err));
	notes_mark_damaged(&f->datadir, f->datadir.db, "000012.sst: rotten");
	assert_true(notes_is_damaged(&f->datadir, &err));
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_string_equal(err.text, "000012.sst: rotten");
	(void)snprintf(f->datadir.db, sizeof(f->datadir.db), "%s/db-4", f->dir);
	assert_false(notes_is_damaged(&f->datadir, &err));
}

/* Whoever ends because of damage has other worries. */
static void a_note_that_cannot_be_made_is_no_harm(void **state)
{
	struct fixture *f = *state;
	char path[TEMPDIR_MAX + 16];

	(void)snprintf(path, sizeof(path), "%s/damaged", f->dir);
	assert_int_equal(mkdir(path, 0700), 0);
	notes_mark_damaged(&f->datadir, f->datadir.db, "rotten");
	assert_false(has_damage(f));
	assert_int_equal(rmdir(path), 0);
	(void)snprintf(f->datadir.path, sizeof(f->datadir.path), "%s/none",
		       f->dir);
	notes_mark_damaged(&f->datadir, f->datadir.db, "rotten");
	assert_int_equal(notes_save_members(&f->datadir, &f->members), -ENOENT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(members_come_back, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(the_text_is_as_documented,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(damaged_notes_are_none, set_up,
						tear_down),
		cmocka_unit_test_setup_teardown(damage_is_of_one_database,
						set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			a_note_that_cannot_be_made_is_no_harm, set_up,
			tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
