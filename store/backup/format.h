/*
 * The encoding of a backup; huffleraft-backup(5) specifies it.
 *
 *    header | chunk of records | chunk of records | ... | empty chunk
 *
 * Each checksum is seeded with the previous one, so the last one covers the
 * whole file and the order of its chunks.
 *
 * Thread: any.
 */
#pragma once

#include "store/base/bytes.h"
#include "store/format/record.h"

enum {
	BACKUP_FORMAT_VERSION = 1,
	BACKUP_HEADER_LEN = 80,
	/* A chunk is a length, that many bytes of records, and a checksum. */
	BACKUP_LENGTH_LEN = 4,
	BACKUP_CHECKSUM_LEN = 8,
	BACKUP_RECORDS_MAX = 256 * 1024,
	BACKUP_CHUNK_MAX =
		BACKUP_LENGTH_LEN + BACKUP_RECORDS_MAX + BACKUP_CHECKSUM_LEN,
	BACKUP_RECORD_MAX = 2 + 4 + ENCODED_KEY_MAX + COMMAND_XATTR_MAX,
};

struct backup_header {
	uint32_t cluster_version;
	uint64_t cluster_id;
	int64_t time_ns; /* When the backup began, by its node's clock. */
	/* The optional fields travel in the first record, "state". */
	struct record_state state;
};

/* A record of the database. The key begins with its family. */
struct backup_record {
	const uint8_t *key;
	size_t key_len;
	const uint8_t *value;
	size_t len;
};

/* Returns whether a backup holds the records of this family. */
bool backup_has_family(enum family family);

/* Returns the checksum of the header, which seeds that of the first chunk. */
uint64_t backup_header_encode(const struct backup_header *header,
			      uint8_t out[BACKUP_HEADER_LEN]);

/*
 * Decodes a header and sets *checksum. Errors, with `err` filled: -EBADMSG
 * (ERR_EXIT_CORRUPT), -EOPNOTSUPP a newer version (ERR_EXIT_MISMATCH).
 */
int backup_header_decode(const uint8_t buf[BACKUP_HEADER_LEN],
			 struct backup_header *out, uint64_t *checksum,
			 struct err *err);

/*
 * Adds the length and the checksum to a chunk that has `len` bytes of records
 * in place, and advances *checksum. Returns the size of the chunk.
 */
size_t backup_chunk_seal(uint8_t *chunk, size_t len, uint64_t *checksum);

/* Verifies a chunk with `len` bytes of records, and advances *checksum. */
bool backup_chunk_verify(const uint8_t *chunk, size_t len, uint64_t *checksum);

/* Returns whether the record is well-formed, without regard to others. */
bool backup_record_is_valid(const struct backup_record *record);

void backup_record_encode(struct bytes_writer *w,
			  const struct backup_record *record);

/* `out` points into the input. Errors: -EBADMSG, also for an invalid record. */
int backup_record_decode(struct bytes_reader *r, struct backup_record *out);
