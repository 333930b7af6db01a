/* Tests what the history keeps of large and removed files. */
#include "tests/lib/test.h"

#include "store/backup/writer.h"
#include "store/fsck/fsck.h"
#include "tests/lib/fixtures/history_fixture.h"

TEST(a_removed_file_of_any_size_stays_where_it_is, FIXTURE)
{
	const uint64_t ino = create_sparse(f, "a", GIB, 'a');
	uint64_t before;

	assert_int_equal(
		fixture_write(f, ino, HISTORY_FILE_BYTES_MAX, "m", 1, 0), 0);
	reopen(f, (struct history_limits){100 * HOUR_MS, 4 * GIB, 0});
	before = remove_file(f, "a");
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", GIB - 1), 'a');
	assert_int_equal(byte_at(f, before, "a", HISTORY_FILE_BYTES_MAX), 'm');
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_BLOCK), 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 3);
	assert_int_equal(fsck_verify(f->store), 0);

	assert_int_equal(forget(f, before + 1), 0);
	(void)prune(f);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_int_equal(size_of(f), 0);
}

TEST(a_removed_file_is_in_no_backup_and_no_dump, FIXTURE)
{
	static char text[64 * KIB];
	struct backup_writer *writer;
	FILE *dump = tmpfile();
	size_t total = 0;
	ssize_t n;

	fill(f, fixture_create(f, ROOT, "a", ""), 500000, 'a');
	(void)remove_file(f, "a");
	assert_int_equal(backup_writer_open(&writer, f->store, 1), 0);
	while ((n = backup_writer_read(writer, text, sizeof(text))) > 0) {
		total += (size_t)n;
	}
	backup_writer_close(writer);
	assert_int_equal(n, 0);
	assert_in_range(total, 1, BLOCK_SIZE);
	assert_int_equal(store_dump(f->store, fileno(dump)), 0);
	assert_in_range(lseek(fileno(dump), 0, SEEK_END), 1, BLOCK_SIZE);
	assert_int_equal(fclose(dump), 0);
}

TEST(a_file_that_was_open_past_the_retention_ends_too, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	fill(f, ino, 50000, 'a');
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	f->time_ns += 102 * HOUR_NS;
	(void)prune(f);
	fixture_sweep(f);
	(void)prune(f);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_int_equal(size_of(f), 0);
}

TEST(a_temporary_file_without_a_name_leaves_no_contents, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	fill(f, ino, 500000, 'a');
	fill(f, ino, 500000, 'b');
	fixture_sweep(f);
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_BLOCK), 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 0);
	assert_in_range(size_of(f), 1, 2000);
}

TEST(what_is_appended_to_a_removed_file_is_not_kept, FIXTURE)
{
	const uint64_t size = 2 * BLOCK_SIZE + 1;
	const uint64_t ino = fixture_create(f, ROOT, "log", "");
	uint64_t longer;
	uint64_t before;

	fill(f, ino, 2 * size, 'a');
	longer = store_revision(f->store);
	assert_int_equal(fixture_resize(f, ino, size), 0);
	(void)fixture_create(f, ROOT, "new", "");
	before = store_revision(f->store);
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, "log", 0), 0);
	assert_int_equal(fixture_write(f, ino, size, "b", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, GIB - 1, "b", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, size - 1, "cc", 2, 0), 0);
	fixture_sweep(f);
	assert_int_equal(count_records(f, FAMILY_HISTORY, HISTORY_UNSCANNED),
			 0);
	assert_int_equal(count_records(f, FAMILY_DATA, 0), 3);
	assert_in_range(size_of(f), size, 4 * size);
	assert_int_equal(byte_at(f, before, "log", 0), 'a');
	assert_int_equal(byte_at(f, before, "log", size - 1), 'a');
	assert_int_equal(byte_at(f, longer, "log", size), 'a');
	assert_int_equal(byte_at(f, longer, "log", 2 * size - 1), 'a');
	assert_int_equal(fsck_verify(f->store), 0);
}

TEST(a_large_file_is_lost_only_to_a_huge_truncation, FIXTURE)
{
	const uint64_t mark = HISTORY_FILE_BYTES_MAX;
	const uint64_t ino = create_sparse(f, "a", mark, 's');
	const uint64_t small = store_revision(f->store);

	assert_int_equal(fixture_write(f, ino, mark, "l", 1, 0), 0);
	assert_int_equal(fixture_write(f, ino, mark, "m", 1, 0), 0);
	assert_int_equal(fixture_resize(f, ino, mark), 0);
	assert_int_equal(byte_at(f, small + 1, "a", mark), 'l');
	assert_int_equal(byte_at(f, small + 2, "a", mark), 'm');
	assert_int_equal(fixture_resize(f, ino, HISTORY_COPY_BYTES_MAX + 1), 0);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	assert_int_equal(byte_at(f, small + 4, "a", 0), -EFBIG);
	assert_int_equal(prune(f).loss, HISTORY_LOSS_TRUNCATION);
	assert_int_equal(prune(f).whole, small + 5);
	assert_int_equal(byte_at(f, small, "a", mark - 1), 's');
}

TEST(an_upgrade_keeps_what_version_5_has_saved_and_lost, VERSION_5)
{
	const uint64_t ino = create_sparse(f, "a", 17 * MIB, 'a');
	const uint64_t lost = store_revision(f->store);

	assert_int_equal(fixture_write(f, ino, 0, "b", 1, 0), 0);
	fixture_raise_version(f, CLUSTER_VERSION_REMOVED_FILES);
	assert_int_equal(fixture_write(f, ino, 16 * MIB, "c", 1, 0), 0);
	(void)remove_file(f, "a");
	assert_int_equal(byte_at(f, lost, "a", 0), -EFBIG);
	assert_int_equal(byte_at(f, lost + 1, "a", 0), 'b');
	assert_int_equal(byte_at(f, lost + 1, "a", 16 * MIB), 0);
	assert_int_equal(byte_at(f, lost + 2, "a", 16 * MIB), 'c');
}
