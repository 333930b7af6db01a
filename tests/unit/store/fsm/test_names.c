/* Tests the name index, and building it when the cluster version is raised. */
#include "store/backup/reader.h"
#include "store/backup/writer.h"
#include "store/base/check.h"
#include "store/db/db.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

/* The index of so many names takes several batches. */
enum { ROOT = STORE_ROOT_INO, MANY = 2500, NAME_SIZE = 8 };

static const struct command upgrade = {.type = COMMAND_RAISE_VERSION,
				       .count = CLUSTER_VERSION_EVENTS};

/* After `writes_left` more writes, `failures_left` fail with `write_error`. */
static unsigned writes_left;
static unsigned failures_left;
static int write_error;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err);
int __real_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err);

int __wrap_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err)
{
	if (writes_left > 0) {
		writes_left--;
	} else if (failures_left > 0) {
		failures_left--;
		err_set(err, ERR_EXIT_FAILURE, "refused");
		return write_error;
	}
	return __real_db_write(db, batch, err);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Runs `cmd` for the names 0 to MANY - 1 in the root, in one entry. */
static void run_for_many(struct store_fixture *f, struct command cmd)
{
	static struct command cmds[MANY];
	static char names[MANY][NAME_SIZE];

	for (int i = 0; i < MANY; i++) {
		cmds[i] = cmd;
		cmds[i].parent = ROOT;
		cmds[i].name = names[i];
		cmds[i].name_len =
			(uint16_t)snprintf(names[i], NAME_SIZE, "%d", i);
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, MANY)), 0);
	assert_int_equal(f->results[MANY - 1].code, 0);
}

/* The first and the last name in key order belong to one file. */
static struct store_fixture *old_tree(void)
{
	struct store_fixture *f = fixture_new();
	uint64_t dir;

	run_for_many(f, (struct command){.type = COMMAND_CREATE});
	dir = fixture_mkdir(f, ROOT, "d");
	assert_int_equal(
		fixture_link(f, fixture_lookup(f, ROOT, "0"), dir, "z"), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "1"), 0);
	return f;
}

static int set_up(void **state)
{
	*state = old_tree();
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Compares the records with those of an upgrade that nothing has disturbed. */
static void assert_like_undisturbed(struct store_fixture *f, bool is_raised)
{
	struct store_fixture *other = old_tree();
	char *got = fixture_dump(f->store);
	char *want;

	if (is_raised) {
		fixture_raise_version(other, CLUSTER_VERSION_EVENTS);
	}
	want = fixture_dump(other->store);
	assert_true(strcmp(got, want) == 0);
	free(got);
	free(want);
	fixture_free(other);
}

/* Fails the upgrade after two batches, and makes those durable. */
static void interrupt_upgrade(struct store_fixture *f)
{
	struct command cmd = upgrade;
	struct err err;

	writes_left = 2;
	failures_left = 1;
	write_error = -EIO;
	assert_int_equal(fixture_apply(f, fixture_entry(f, &cmd, 1)), -EIO);
	f->index--;
	assert_int_equal(store_cluster_version(f->store), 1);
	assert_int_equal(db_flush(records_db(f->store), &err), 0);
}

TEST(raising_the_version_indexes_every_name, FIXTURE)
{
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	fixture_assert_record(f, "name 0000000000000002 000000000000000130");
	fixture_assert_record(f, "name 000000000000000200000000000009c67a ");
}

TEST(an_interrupted_upgrade_is_repeated, FIXTURE)
{
	interrupt_upgrade(f);
	fixture_close(f);
	fixture_open(f);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	assert_like_undisturbed(f, true);
}

/* A recovery may drop the entry that raised the version. */
TEST(a_snapshot_with_half_an_index_can_change_first, FIXTURE)
{
	struct store_fixture *sender = old_tree();
	char copy[TEMPDIR_MAX + 8];
	struct err err;

	interrupt_upgrade(sender);
	fixture_close(sender);
	(void)snprintf(copy, sizeof(copy), "%s/copy", f->dir);
	tempdir_copy(sender->db, copy);
	fixture_free(sender);
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_int_equal(fixture_unlink(f, ROOT, "10"), 0);
	assert_int_equal(fixture_rename(f, ROOT, "11", ROOT, "moved", 0), 0);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
}

static int reject_names_cb(void *, const struct backup_record *record,
			   struct err *)
{
	assert_int_not_equal(record->key[0], FAMILY_NAME);
	return 0;
}

TEST(half_an_index_is_not_part_of_the_state, FIXTURE)
{
	struct backup_reader *reader =
		backup_reader_new("b", reject_names_cb, NULL);
	struct backup_writer *writer;
	struct backup_header header;
	uint8_t buf[4096];
	struct err err;
	ssize_t n;

	interrupt_upgrade(f);
	assert_like_undisturbed(f, false);
	assert_int_equal(backup_writer_open(&writer, f->store, 1), 0);
	while ((n = backup_writer_read(writer, buf, sizeof(buf))) > 0) {
		assert_int_equal(
			backup_reader_feed(reader, buf, (size_t)n, &err), 0);
	}
	assert_int_equal(backup_reader_finish(reader, &header, &err), 0);
	assert_int_equal(header.cluster_version, 1);
	backup_writer_close(writer);
	backup_reader_free(reader);
}

TEST(the_upgrade_waits_for_free_space, FIXTURE)
{
	writes_left = 1;
	failures_left = 2;
	write_error = -ENOSPC;
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	assert_int_equal(failures_left, 0);
	assert_like_undisturbed(f, true);
}

TEST(the_upgrade_must_begin_its_entry, FIXTURE)
{
	struct command cmds[] = {
		{.type = COMMAND_MKDIR,
		 .parent = ROOT,
		 .name = "e",
		 .name_len = 1},
		upgrade,
	};

	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 2)), 0);
	assert_int_equal(f->results[1].code, -EINVAL);
	assert_int_equal(store_cluster_version(f->store), 1);
}

/* The next name is in the database, in the same entry, or deleted by it. */
TEST(another_link_takes_over_from_the_primary_name)
{
	struct store_fixture *f = fixture_new();
	struct command cmds[] = {
		{.type = COMMAND_LINK, .name = "b"},
		{.type = COMMAND_UNLINK, .name = "c"},
		{.type = COMMAND_UNLINK, .name = "a"},
	};
	uint64_t ino;

	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	ino = fixture_create(f, ROOT, "a", "");
	run_for_many(f, (struct command){.type = COMMAND_LINK, .ino = ino});
	assert_int_equal(fixture_link(f, ino, ROOT, "c"), 0);
	for (size_t i = 0; i < ARRAY_SIZE(cmds); i++) {
		cmds[i].ino = ino;
		cmds[i].parent = ROOT;
		cmds[i].name_len = 1;
	}
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 3)), 0);
	fixture_assert_record(f, "name 0000000000000002 000000000000000162");
	assert_int_equal(fixture_unlink(f, ROOT, "b"), 0);
	fixture_assert_record(f, "name 0000000000000002 000000000000000130");
	store_check(f->store);
	run_for_many(f, (struct command){.type = COMMAND_UNLINK});
	store_check(f->store);
	fixture_free(f);
}
