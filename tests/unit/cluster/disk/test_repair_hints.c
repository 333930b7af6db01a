/*
 * Tests the repair hint files: their format, and that corrupt ones are ignored.
 */
#include <sys/stat.h>

#include "cluster/disk/repair_hints.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { TEXT_MAX = 8192 };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct datadir datadir;
	struct repair_hints_members members;
	char text[TEXT_MAX];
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

#define FIXTURE struct fixture *f, set_up, tear_down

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

TEST(saved_members_are_loaded, FIXTURE)
{
	struct repair_hints_members found = {0};
	unsigned i;

	assert_int_equal(repair_hints_load_members(&f->datadir, &found),
			 -ENOENT);
	assert_int_equal(repair_hints_save_members(&f->datadir, &f->members),
			 0);
	assert_int_equal(repair_hints_load_members(&f->datadir, &found), 0);
	assert_memory_equal(&found, &f->members, sizeof(found));

	/* The most members, with the longest addresses. */
	f->members.n = REPAIR_HINTS_MEMBERS_MAX;
	for (i = 0; i < REPAIR_HINTS_MEMBERS_MAX; i++) {
		f->members.members[i].id = UINT64_MAX - i;
		memset(f->members.members[i].address, 'a',
		       DATADIR_ADDRESS_MAX - 1);
	}
	assert_int_equal(repair_hints_save_members(&f->datadir, &f->members),
			 0);
	assert_int_equal(repair_hints_load_members(&f->datadir, &found), 0);
	assert_memory_equal(&found, &f->members, sizeof(found));
}

/* Pins the formats in huffleraft-log(5). */
TEST(the_text_is_as_documented, FIXTURE)
{
	static const char text[] = "member 0123456789abcdef 10.0.0.1:8740\n"
				   "member 0000000000000007 [::1]:8741\n"
				   "checksum = ";

	assert_int_equal(repair_hints_save_members(&f->datadir, &f->members),
			 0);
	read_file(f, "members");
	assert_int_equal(f->len, sizeof(text) - 1 + 17);
	assert_memory_equal(f->text, text, sizeof(text) - 1);

	repair_hints_mark_corrupt(&f->datadir, f->datadir.db, "x.sst:\nbroken");
	read_file(f, "damaged");
	assert_memory_equal(f->text, "db-3\nx.sst: broken\nchecksum = ", 30);
}

/* At each byte in turn, flips a bit, writes a NUL and truncates the file. */
static void assert_corruption_is_rejected(struct fixture *f, const char *name,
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
	struct repair_hints_members found = {0};

	return repair_hints_load_members(&f->datadir, &found) == 0;
}

static bool is_marked_corrupt(struct fixture *f)
{
	struct err err;

	return repair_hints_is_corrupt(&f->datadir, &err);
}

TEST(corrupt_hints_are_ignored, FIXTURE)
{
	assert_int_equal(repair_hints_save_members(&f->datadir, &f->members),
			 0);
	assert_corruption_is_rejected(f, "members", has_members);
	repair_hints_mark_corrupt(&f->datadir, f->datadir.db, "broken");
	assert_corruption_is_rejected(f, "damaged", is_marked_corrupt);
}

TEST(a_corruption_mark_names_one_database, FIXTURE)
{
	struct err err = {0};

	assert_false(repair_hints_is_corrupt(&f->datadir, &err));
	repair_hints_mark_corrupt(&f->datadir, f->datadir.db,
				  "000012.sst: broken");
	assert_true(repair_hints_is_corrupt(&f->datadir, &err));
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_string_equal(err.text, "000012.sst: broken");
	(void)snprintf(f->datadir.db, sizeof(f->datadir.db), "%s/db-4", f->dir);
	assert_false(repair_hints_is_corrupt(&f->datadir, &err));
}

/* The node is already stopping because of corruption, so errors are ignored. */
TEST(a_hint_that_cannot_be_written_is_harmless, FIXTURE)
{
	char path[TEMPDIR_MAX + 16];

	(void)snprintf(path, sizeof(path), "%s/damaged", f->dir);
	assert_int_equal(mkdir(path, 0700), 0);
	repair_hints_mark_corrupt(&f->datadir, f->datadir.db, "broken");
	assert_false(is_marked_corrupt(f));
	assert_int_equal(rmdir(path), 0);
	(void)snprintf(f->datadir.path, sizeof(f->datadir.path), "%s/none",
		       f->dir);
	repair_hints_mark_corrupt(&f->datadir, f->datadir.db, "broken");
	assert_int_equal(repair_hints_save_members(&f->datadir, &f->members),
			 -ENOENT);
}
