/*
 * Fuzzes the backup reader. The input is a backup. It is read once as it is,
 * and once with its checksums repaired, so that the records are reached. The
 * size of the pieces in which it arrives must not change the result.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <xxhash.h>

#include "store/backup/reader.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/fuzz/fuzz.h"

static int record_cb(void *, const struct backup_record *record, struct err *)
{
	CHECK(backup_has_family((enum family)record->key[0]));
	CHECK(record->key_len <= ENCODED_KEY_MAX);
	CHECK(record->len <= COMMAND_XATTR_MAX);
	return 0;
}

static int read_backup(const uint8_t *data, size_t size, size_t step)
{
	struct backup_reader *reader = backup_reader_new("b", record_cb, NULL);
	struct backup_header header;
	struct err err = {0};
	int rv = 0;

	for (size_t at = 0; rv == 0 && at < size; at += step) {
		rv = backup_reader_feed(reader, data + at, MIN(step, size - at),
					&err);
		CHECK(backup_reader_progress(reader) <= 1);
	}
	if (rv == 0) {
		rv = backup_reader_finish(reader, &header, &err);
	}
	CHECK(rv == 0 || rv == -EBADMSG || rv == -EOPNOTSUPP);
	CHECK((rv == 0) == (err.text[0] == '\0'));
	backup_reader_free(reader);
	return rv;
}

static void repair_checksums(uint8_t *data, size_t size)
{
	size_t at = BACKUP_HEADER_LEN - BACKUP_CHECKSUM_LEN;
	uint64_t checksum = XXH3_64bits(data, at);
	struct bytes_writer w =
		bytes_writer_init(data + at, BACKUP_CHECKSUM_LEN);

	bytes_put_u64(&w, checksum);
	for (at = BACKUP_HEADER_LEN;;) {
		struct bytes_reader r = bytes_reader_init(data + at, size - at);
		const size_t len = bytes_get_u32(&r);

		if (r.failed || r.left < len + BACKUP_CHECKSUM_LEN) {
			return;
		}
		at += backup_chunk_seal(data + at, len, &checksum);
	}
}

void fuzz_one(const uint8_t *data, size_t size)
{
	uint8_t *copy = fuzz_copy(data, size);
	int rv;

	(void)read_backup(copy, size, size);
	if (size >= BACKUP_HEADER_LEN) {
		repair_checksums(copy, size);
	}
	rv = read_backup(copy, size, size);
	CHECK(rv == read_backup(copy, size, 7));
	if (rv == 0) {
		fuzz_accept();
	}
	free(copy);
}

static void put_record(struct bytes_writer *w, enum family family,
		       const struct key *key, const void *value, size_t len)
{
	uint8_t encoded[ENCODED_KEY_MAX];
	const struct backup_record record = {
		encoded, key_encode(encoded, family, key), value, len};

	backup_record_encode(w, &record);
}

void fuzz_make_seeds(void)
{
	const struct backup_header header = {
		.cluster_version = CLUSTER_VERSION_FIRST,
		.state = {.index = 5, .term = 1, .next_ino = 3, .inodes = 1},
	};
	const struct record_inode root = {
		.attr = {.ino = STORE_ROOT_INO,
			 .mode = S_IFDIR,
			 .revision = STORE_ROOT_INO,
			 .mod_uid = STORE_UID_UNKNOWN}};
	const struct record_dentry dentry = {2, S_IFREG};
	const struct record_xattrs xattrs = {1, 7, 7};
	uint8_t value[RECORD_INODE_MAX];
	uint8_t seed[1024];
	uint64_t checksum = backup_header_encode(&header, seed);
	size_t len = BACKUP_HEADER_LEN;
	uint8_t *records = seed + len + BACKUP_LENGTH_LEN;
	struct bytes_writer w = bytes_writer_init(records, sizeof(seed) / 2);
	struct key key;

	key_inode(&key, STORE_ROOT_INO);
	put_record(&w, FAMILY_INODE, &key, value,
		   record_inode_encode(&root, value));
	key_dentry(&key, STORE_ROOT_INO, "a", 1);
	record_dentry_encode(&dentry, value);
	put_record(&w, FAMILY_DENTRY, &key, value, RECORD_DENTRY_LEN);
	key_xattr(&key, 2, NULL, 0);
	record_xattrs_encode(&xattrs, value);
	put_record(&w, FAMILY_XATTR, &key, value, RECORD_XATTRS_LEN);
	key_xattr(&key, 2, "user.a", 6);
	put_record(&w, FAMILY_XATTR, &key, "v", 1);
	key_block(&key, 2, 0);
	put_record(&w, FAMILY_DATA, &key, "data", 4);
	len += backup_chunk_seal(seed + len, (size_t)(w.at - records),
				 &checksum);
	len += backup_chunk_seal(seed + len, 0, &checksum);
	fuzz_seed("tree", seed, len);
}
