/*
 * Collects each part of a backup in a buffer, and decodes it when it is whole:
 *
 *    HEADER -> LENGTH -> CHUNK -> END   after the empty chunk
 *                ^---------'
 */
#include "store/backup/reader.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "store/base/check.h"
#include "store/format/version.h"

/* The typical size of an inode's record and name, for the progress estimate. */
enum { INODE_BYTES = 120 };

enum part { PART_HEADER, PART_LENGTH, PART_CHUNK, PART_END };

struct backup_reader {
	const char *name;
	backup_record_cb record_cb;
	void *ctx;

	struct backup_header header;
	uint64_t checksum;
	uint64_t inodes;
	uint8_t last_key[ENCODED_KEY_MAX];
	size_t last_key_len;

	enum part part;
	uint64_t offset; /* Of `buf` in the backup. */
	size_t len;      /* Bytes in `buf`. */
	size_t needed;   /* Bytes in `buf` when the part is whole. */
	uint8_t buf[BACKUP_CHUNK_MAX];
};

struct backup_reader *backup_reader_new(const char *name,
					backup_record_cb record_cb, void *ctx)
{
	struct backup_reader *reader = check_calloc(1, sizeof(*reader));

	reader->name = name;
	reader->record_cb = record_cb;
	reader->ctx = ctx;
	reader->needed = BACKUP_HEADER_LEN;
	return reader;
}

void backup_reader_free(struct backup_reader *reader)
{
	free(reader);
}

static int corrupt(const struct backup_reader *reader, const char *problem,
		   struct err *err)
{
	return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
			 "%s: corrupt at offset %" PRIu64 ": %s", reader->name,
			 reader->offset, problem);
}

/* Empties the buffer for the next part. */
static void advance(struct backup_reader *reader, enum part part)
{
	reader->part = part;
	reader->offset += reader->len;
	reader->len = 0;
	reader->needed = BACKUP_LENGTH_LEN;
}

static int decode_header(struct backup_reader *reader, struct err *err)
{
	struct err cause;
	int rv = backup_header_decode(reader->buf, &reader->header,
				      &reader->checksum, &cause);

	if (rv != 0) {
		return FAIL_WITH(rv, err, cause.exit_status, "%s: %s",
				 reader->name, cause.text);
	}
	advance(reader, PART_LENGTH);
	return 0;
}

static int decode_length(struct backup_reader *reader, struct err *err)
{
	struct bytes_reader r = bytes_reader_init(reader->buf, reader->len);
	const uint32_t len = bytes_get_u32(&r);

	if (len > BACKUP_RECORDS_MAX) {
		return corrupt(reader, "the chunk is too long", err);
	}
	reader->part = PART_CHUNK;
	reader->needed += len + BACKUP_CHECKSUM_LEN;
	return 0;
}

/* Completes the header with the optional fields of the record "state". */
static void take_state(struct backup_reader *reader,
		       const struct backup_record *record)
{
	struct record_state state;
	int rv = record_state_decode(&state, record->value, record->len);

	CHECK(rv == 0); /* backup_record_decode() has validated it. */
	reader->header.state.revision = state.revision;
	reader->header.state.fence = state.fence;
	reader->header.state.settings = state.settings;
}

static int take_record(struct backup_reader *reader,
		       const struct backup_record *record, struct err *err)
{
	const int order = memcmp(record->key, reader->last_key,
				 MIN(record->key_len, reader->last_key_len));

	if (order < 0 ||
	    (order == 0 && record->key_len <= reader->last_key_len)) {
		return corrupt(reader, "the records are out of order", err);
	}
	memcpy(reader->last_key, record->key, record->key_len);
	reader->last_key_len = record->key_len;
	if (record->key[0] == FAMILY_META) {
		take_state(reader, record);
		return 0;
	}
	reader->inodes += record->key[0] == FAMILY_INODE ? 1 : 0;
	return reader->record_cb == NULL
		       ? 0
		       : reader->record_cb(reader->ctx, record, err);
}

static int decode_chunk(struct backup_reader *reader, struct err *err)
{
	const size_t len =
		reader->len - BACKUP_LENGTH_LEN - BACKUP_CHECKSUM_LEN;
	struct bytes_reader r =
		bytes_reader_init(reader->buf + BACKUP_LENGTH_LEN, len);
	struct backup_record record;
	int rv = 0;

	if (!backup_chunk_verify(reader->buf, len, &reader->checksum)) {
		return corrupt(reader, "wrong checksum", err);
	}
	while (rv == 0 && r.left > 0) {
		rv = backup_record_decode(&r, &record) == 0
			     ? take_record(reader, &record, err)
			     : corrupt(reader, "invalid record", err);
	}
	advance(reader, len == 0 ? PART_END : PART_LENGTH);
	return rv;
}

int backup_reader_feed(struct backup_reader *reader, const void *buf,
		       size_t len, struct err *err)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	int rv = 0;

	while (rv == 0 && r.left > 0) {
		const size_t n = MIN(r.left, reader->needed - reader->len);

		if (reader->part == PART_END) {
			return corrupt(reader, "data after the end", err);
		}
		memcpy(reader->buf + reader->len, bytes_get(&r, n), n);
		reader->len += n;
		if (reader->len < reader->needed) {
			break;
		}
		if (reader->part == PART_HEADER) {
			rv = decode_header(reader, err);
		} else if (reader->part == PART_LENGTH) {
			rv = decode_length(reader, err);
		} else {
			rv = decode_chunk(reader, err);
		}
	}
	return rv;
}

int backup_reader_finish(const struct backup_reader *reader,
			 struct backup_header *out, struct err *err)
{
	if (reader->part != PART_END) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s: truncated after %" PRIu64 " bytes",
				 reader->name, reader->offset + reader->len);
	}
	if (reader->inodes != reader->header.state.inodes) {
		return corrupt(reader, "wrong number of inodes", err);
	}
	if ((reader->header.state.revision != 0) !=
	    (reader->header.cluster_version >= CLUSTER_VERSION_EVENTS)) {
		return corrupt(
			reader,
			"the revision does not match the cluster version", err);
	}
	for (unsigned i = 0; i < SETTING_COUNT; i++) {
		if (settings_has(&reader->header.state.settings, i) &&
		    reader->header.cluster_version < setting_version(i)) {
			return corrupt(
				reader,
				"a setting needs a later cluster version", err);
		}
	}
	*out = reader->header;
	return 0;
}

double backup_reader_progress(const struct backup_reader *reader)
{
	const struct record_state *state = &reader->header.state;
	const double expected = (double)state->bytes +
				(double)state->inodes * (double)INODE_BYTES;

	if (reader->part == PART_HEADER) {
		return 0;
	}
	return MIN((double)reader->offset / expected, 1);
}
