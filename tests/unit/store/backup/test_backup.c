/* Tests the backup writer and reader against each other and a real store. */
#include "store/backup/detach.h"
#include "store/backup/loader.h"
#include "store/backup/reader.h"
#include "store/backup/salvage.h"
#include "store/backup/writer.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { CLUSTER = 0xc1, BACKUP_MAX = 2 * 1024 * 1024, LARGE = 900 * 1024 };

struct backup {
	size_t len;
	uint8_t bytes[BACKUP_MAX];
};

static struct backup backup;
static struct backup other;
static struct backup_header header;
static unsigned records[FAMILY_COUNT];

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

/* Reads the rest of a backup in pieces of `step` bytes. */
static void drain(struct backup_writer *writer, struct backup *out, size_t step)
{
	ssize_t n;

	out->len = 0;
	do {
		assert_true(out->len + step <= BACKUP_MAX);
		n = backup_writer_read(writer, out->bytes + out->len, step);
		assert_true(n >= 0);
		out->len += (size_t)n;
	} while (n > 0);
	backup_writer_close(writer);
}

static struct backup_writer *open_writer(struct store_fixture *f)
{
	struct backup_writer *writer;

	assert_int_equal(backup_writer_open(&writer, f->store, CLUSTER), 0);
	return writer;
}

static int count_cb(void *, const struct backup_record *record, struct err *)
{
	records[record->key[0]]++;
	return 0;
}

static int verify(const struct backup *b, size_t len)
{
	struct backup_reader *reader = backup_reader_new("b", count_cb, NULL);
	struct err err;
	int rv;

	memset(records, 0, sizeof(records));
	rv = backup_reader_feed(reader, b->bytes, len / 3, &err);
	if (rv == 0) {
		rv = backup_reader_feed(reader, b->bytes + len / 3,
					len - len / 3, &err);
	}
	if (rv == 0) {
		rv = backup_reader_finish(reader, &header, &err);
	}
	backup_reader_free(reader);
	return rv;
}

static uint64_t create_large(struct store_fixture *f, const char *name)
{
	static const uint8_t data[LARGE] = {1};
	const uint64_t ino = fixture_create(f, STORE_ROOT_INO, name, "");

	assert_int_equal(fixture_write(f, ino, 0, data, LARGE, 0), 0);
	assert_int_equal(
		fixture_setxattr(f, ino, "user.a", data, COMMAND_XATTR_MAX, 0),
		0);
	return ino;
}

TEST(a_backup_has_the_tree_without_orphans, FIXTURE)
{
	(void)create_large(f, "kept");
	(void)create_large(f, "orphan");
	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "orphan"), 0);
	drain(open_writer(f), &backup, 4093);

	assert_int_equal(verify(&backup, backup.len), 0);
	assert_int_equal(header.cluster_id, CLUSTER);
	assert_int_equal(header.state.index, f->index);
	assert_int_equal(records[FAMILY_INODE], 2);
	assert_int_equal(records[FAMILY_DENTRY], 1);
	assert_int_equal(records[FAMILY_XATTR], 2);
	assert_int_equal(records[FAMILY_DATA], LARGE / BLOCK_SIZE + 1);
}

TEST(later_writes_and_a_snapshot_do_not_show, FIXTURE)
{
	const uint64_t ino = create_large(f, "a");
	struct backup_writer *writer = open_writer(f);
	char dir[TEMPDIR_MAX + 8];
	struct err err;

	assert_int_equal(fixture_resize(f, ino, 1), 0);
	(void)snprintf(dir, sizeof(dir), "%s/next", f->dir);
	assert_int_equal(store_replace(f->store, dir, &err), 0);
	drain(writer, &backup, 65536);

	assert_int_equal(verify(&backup, backup.len), 0);
	assert_int_equal(header.state.index, f->index - 1);
	assert_int_equal(records[FAMILY_DATA], LARGE / BLOCK_SIZE + 1);
}

TEST(every_cut_and_every_flipped_bit_is_refused, FIXTURE)
{
	(void)fixture_create(f, STORE_ROOT_INO, "a", "value");
	drain(open_writer(f), &backup, 1);
	assert_int_equal(verify(&backup, backup.len), 0);
	assert_int_equal(verify(&backup, backup.len + 1), -EBADMSG);
	for (size_t i = 0; i < backup.len; i++) {
		assert_int_equal(verify(&backup, i), -EBADMSG);
		for (unsigned bit = 0; bit < 8; bit++) {
			backup.bytes[i] ^= (uint8_t)(1U << bit);
			assert_int_equal(verify(&backup, backup.len), -EBADMSG);
			backup.bytes[i] ^= (uint8_t)(1U << bit);
		}
	}
}

static size_t chunk_end(const struct backup *b, size_t at)
{
	struct bytes_reader r = bytes_reader_init(b->bytes + at, 4);

	return at + BACKUP_LENGTH_LEN + bytes_get_u32(&r) + BACKUP_CHECKSUM_LEN;
}

TEST(a_missing_or_moved_chunk_is_refused, FIXTURE)
{
	size_t second;
	size_t third;
	size_t fourth;

	(void)create_large(f, "a");
	drain(open_writer(f), &backup, 65536);
	second = chunk_end(&backup, BACKUP_HEADER_LEN);
	third = chunk_end(&backup, second);
	fourth = chunk_end(&backup, third);

	other = backup;
	memcpy(other.bytes + second, backup.bytes + third, backup.len - third);
	assert_int_equal(verify(&other, backup.len - (third - second)),
			 -EBADMSG);
	other = backup;
	memcpy(other.bytes + second, backup.bytes + third, fourth - third);
	memcpy(other.bytes + second + fourth - third, backup.bytes + second,
	       third - second);
	assert_int_equal(verify(&other, backup.len), -EBADMSG);
}

/* Verifies a backup of these records that has valid checksums. */
static int verify_built(const struct backup_header *h,
			const struct backup_record *all, size_t n)
{
	uint64_t checksum = backup_header_encode(h, backup.bytes);
	uint8_t *chunk = backup.bytes + BACKUP_HEADER_LEN;
	struct bytes_writer w = bytes_writer_init(chunk + BACKUP_LENGTH_LEN,
						  BACKUP_RECORDS_MAX);

	for (size_t i = 0; i < n; i++) {
		backup_record_encode(&w, &all[i]);
	}
	chunk += backup_chunk_seal(chunk, BACKUP_RECORDS_MAX - w.left,
				   &checksum);
	chunk += backup_chunk_seal(chunk, 0, &checksum);
	backup.len = (size_t)(chunk - backup.bytes);
	return verify(&backup, backup.len);
}

static const uint8_t root_key[] = {FAMILY_INODE, [8] = 1};
static const struct record_inode root = {
	.attr = {.ino = STORE_ROOT_INO,
		 .mode = S_IFDIR,
		 .revision = STORE_ROOT_INO,
		 .mod_uid = STORE_UID_UNKNOWN}};

TEST(valid_checksums_do_not_excuse_invalid_contents)
{
	static const uint8_t lock_key[] = {FAMILY_LOCK, [8] = 1};
	uint8_t value[RECORD_INODE_MAX];
	const size_t len = record_inode_encode(&root, value);
	struct backup_record all[2] = {{root_key, 9, value, len},
				       {root_key, 9, value, len}};
	struct backup_header h = {.cluster_version = CLUSTER_VERSION_FIRST,
				  .state = {.next_ino = 2, .inodes = 1}};

	assert_int_equal(verify_built(&h, all, 1), 0);
	/* The last checksum covers every byte, so this pins the format. */
	assert_int_equal(bytes_get_be64(backup.bytes + backup.len - 8),
			 0xb822cf3e4d7180d2);
	h.state.inodes = 2;
	assert_int_equal(verify_built(&h, all, 1), -EBADMSG);
	assert_int_equal(verify_built(&h, all, 2), -EBADMSG);
	h.state.inodes = 1;
	all[1].key = lock_key;
	assert_int_equal(verify_built(&h, all, 2), -EBADMSG);
	all[0].len--;
	assert_int_equal(verify_built(&h, all, 1), -EBADMSG);
	all[0].len++;
	h.cluster_version = CLUSTER_VERSION_EVENTS; /* Needs "state". */
	assert_int_equal(verify_built(&h, all, 1), -EBADMSG);
	h.state.index = UINT64_MAX;
	assert_int_equal(verify_built(&h, all, 1), -EBADMSG);
	h.cluster_version = CLUSTER_VERSION_NEWEST + 1;
	assert_int_equal(verify_built(&h, all, 1), -EOPNOTSUPP);
}

/* Otherwise a backup could hold two values for one key. */
TEST(records_out_of_order_are_refused)
{
	static const uint8_t low[] = {FAMILY_DATA, [8] = 2, [12] = 0};
	static const uint8_t high[] = {FAMILY_DATA, [8] = 2, [12] = 1};
	uint8_t value[RECORD_INODE_MAX];
	const struct backup_record all[] = {{root_key, sizeof(root_key), value,
					     record_inode_encode(&root, value)},
					    {low, sizeof(low), value, 1},
					    {high, sizeof(high), value, 1},
					    {low, sizeof(low), value, 2}};
	const struct backup_header h = {.cluster_version =
						CLUSTER_VERSION_FIRST,
					.state = {.next_ino = 2, .inodes = 1}};

	assert_int_equal(verify_built(&h, all, 3), 0);
	assert_int_equal(verify_built(&h, all, 4), -EBADMSG);
}

/* Replaces the fixture's store by one restored from a backup of it. */
static void restore(struct store_fixture *f)
{
	const struct command open = {.type = COMMAND_SESSION_OPEN,
				     .node_id = 1};
	struct store_detached detached;
	struct backup_loader *loader;
	struct backup_reader *reader;
	struct err err;

	drain(open_writer(f), &backup, 65536);
	fixture_close(f);
	tempdir_remove(f->db);
	assert_int_equal(backup_loader_open(&loader, f->db, &err), 0);
	reader = backup_reader_new("b", backup_loader_put, loader);
	assert_int_equal(
		backup_reader_feed(reader, backup.bytes, backup.len, &err), 0);
	assert_int_equal(backup_reader_finish(reader, &header, &err), 0);
	assert_int_equal(backup_loader_finish(loader, &header, &err), 0);
	backup_reader_free(reader);
	backup_loader_close(loader);
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), 0);
	fixture_open(f);
	f->index = detached.index;
	assert_int_equal(fixture_run(f, open), 0);
}

static uint64_t next_fence(struct store_fixture *f, uint64_t ino)
{
	const struct command cmd = {
		.type = COMMAND_LOCK,
		.ino = ino,
		.lock = {.kind = LOCK_KIND_POSIX, .type = LOCK_TYPE_EXCLUSIVE}};
	uint64_t fence;

	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(store_lock_fence(f->store, ino, &fence), 0);
	return fence;
}

static void assert_far_above(uint64_t counter, uint64_t old)
{
	assert_in_range(counter, old + RESTORE_GAP, UINT64_C(1) << 53);
}

TEST(a_restore_keeps_revisions_and_skips_the_counters_ahead, FIXTURE)
{
	struct inode before;
	struct inode after;
	uint64_t ino;

	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	ino = fixture_create(f, STORE_ROOT_INO, "a", "");
	assert_int_equal(fixture_link(f, ino, STORE_ROOT_INO, "b"), 0);
	before = fixture_getattr(f, ino);
	for (int i = 0; i < 2; i++) {
		const uint64_t revision = store_revision(f->store);
		const uint64_t fence = next_fence(f, ino);

		restore(f);
		after = fixture_getattr(f, ino);
		assert_memory_equal(&after, &before, sizeof(after));
		assert_far_above(store_revision(f->store), revision);
		assert_far_above(next_fence(f, ino), fence);
	}
}

/* The former cluster may have been upgraded after the backup. */
TEST(counters_start_high_after_restoring_an_older_version, FIXTURE)
{
	const uint64_t ino = fixture_create(f, STORE_ROOT_INO, "a", "");

	restore(f);
	assert_int_equal(store_revision(f->store), 0);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	assert_far_above(store_revision(f->store), 0);
	assert_far_above(next_fence(f, ino), 0);
}

TEST(a_corrupt_record_fails_the_backup_for_good, FIXTURE)
{
	struct backup_writer *writer;
	struct key key;

	key_inode(&key, fixture_create(f, STORE_ROOT_INO, "a", "value"));
	records_put(records_db(f->store), FAMILY_INODE, &key, "x", 1);
	writer = open_writer(f);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(
			backup_writer_read(writer, backup.bytes, BACKUP_MAX),
			-EBADMSG);
	}
	backup_writer_close(writer);
}

TEST(a_corrupt_state_prevents_a_backup, FIXTURE)
{
	struct backup_writer *writer;
	struct key key;

	key_state(&key);
	records_put(records_db(f->store), FAMILY_META, &key, "x", 1);
	assert_int_equal(backup_writer_open(&writer, f->store, CLUSTER),
			 -EBADMSG);
}

TEST(a_missing_database_does_not_become_an_empty_cluster, FIXTURE)
{
	struct store_detached detached;
	struct err err;

	fixture_close(f);
	tempdir_remove(f->db);
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), -EBADMSG);
	assert_non_null(strstr(err.text, ": empty"));
}

TEST(an_inconsistent_database_does_not_become_a_cluster, FIXTURE)
{
	struct store_detached detached;
	struct err err;
	struct key key;
	uint64_t index;

	key_inode(&key, fixture_create(f, STORE_ROOT_INO, "a", "value"));
	records_put(records_db(f->store), FAMILY_INODE, &key, NULL, 0);
	assert_int_equal(store_flush(f->store, &index), 0);
	fixture_close(f);
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), -EBADMSG);
	assert_non_null(strstr(err.text, "there is no inode"));
}

static unsigned steps_left;

static int progress_cb(struct err *err)
{
	if (steps_left-- > 0) {
		return 0;
	}
	return FAIL_WITH(-EINTR, err, ERR_EXIT_FAILURE, "interrupted");
}

TEST(a_salvage_has_the_tree_without_orphans_or_fails, FIXTURE)
{
	const uint64_t ino = create_large(f, "kept");
	static uint8_t data[LARGE + 3 * BLOCK_SIZE] = {1};
	char copy[TEMPDIR_MAX + 8];
	struct err err;

	data[sizeof(data) - 1] = 'x'; /* It lies behind a hole. */
	assert_int_equal(fixture_write(f, ino, sizeof(data) - 1, "x", 1, 0), 0);
	(void)create_large(f, "orphan");
	assert_int_equal(fixture_unlink(f, STORE_ROOT_INO, "orphan"), 0);
	fixture_close(f);
	(void)snprintf(copy, sizeof(copy), "%s/copy", f->dir);
	steps_left = 10;
	assert_int_equal(store_salvage(f->db, copy, progress_cb, &err), -EINTR);
	tempdir_remove(copy);

	steps_left = UINT32_MAX;
	assert_int_equal(store_salvage(f->db, copy, progress_cb, &err), 0);
	f->config.dir = copy;
	fixture_open(f);
	store_check(f->store);
	fixture_assert_contents(f, ino, data, sizeof(data));
	drain(open_writer(f), &backup, 65536);
	assert_int_equal(verify(&backup, backup.len), 0);
	assert_int_equal(records[FAMILY_XATTR], 2);
}
