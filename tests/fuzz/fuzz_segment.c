/*
 * Fuzzes the decoding of log segments. A decoded record must lie within the
 * buffer, and must survive a round trip through the encoder.
 *
 * Input:
 *
 *    1 byte  flags; bit 0 fixes checksums and epoch tags, bit 1 selects a
 * header rest    for a header, an offset and an XOR mask; otherwise records
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <xxhash.h>

#include "cluster/log/segment.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/entry.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/repair.h"

enum {
	EPOCH = 0x1234,
	REPAIR = 1 << 0,
	HEADER = 1 << 1,
	TAG_AT = 8,
	LEN_AT = 12,
};

static void check_header(struct fuzz_input *in)
{
	const struct segment_header made = {
		.number = 1, .epoch = EPOCH, .first_index = 1};
	uint8_t *buf = check_malloc(SEGMENT_HEADER);
	uint8_t *again = check_malloc(SEGMENT_HEADER);
	struct segment_header header;
	struct segment_header second;
	uint16_t change = fuzz_u16(in);
	int rv;

	segment_encode_header(&made, buf);
	buf[change % 64] ^= (uint8_t)(change >> 8);
	repair_sum(buf, SEGMENT_HEADER - 8);
	rv = segment_decode_header(buf, &header);
	CHECK(rv == 0 || rv == -EBADMSG || rv == -EOPNOTSUPP);
	if (rv == 0) {
		fuzz_accept();
		segment_encode_header(&header, again);
		CHECK(segment_decode_header(again, &second) == 0);
		CHECK(second.number == header.number);
		CHECK(second.epoch == header.epoch);
		CHECK(second.first_index == header.first_index);
		CHECK((uint32_t)header.epoch != 0 && header.first_index != 0);
	}
	free(again);
	free(buf);
}

/* Fixes the epoch tag and checksum of the record at `offset`, if complete. */
static void repair_record(uint8_t *buf, size_t size, size_t offset)
{
	struct bytes_reader r;
	struct bytes_writer w;
	size_t len;

	if (size - offset < SEGMENT_RECORD_HEADER) {
		return;
	}
	w = bytes_writer_init(buf + offset + TAG_AT, 4);
	bytes_put_u32(&w, EPOCH);
	r = bytes_reader_init(buf + offset + LEN_AT, 4);
	len = bytes_get_u32(&r);
	len = len > ENTRY_LEN_MAX ? size : segment_record_size((uint32_t)len);
	if (len <= size - offset) {
		w = bytes_writer_init(buf + offset, 8);
		bytes_put_u64(&w,
			      XXH3_64bits_withSeed(buf + offset + 8, len - 8,
						   EPOCH + offset));
	}
}

static void check_record(const struct segment_record *record,
			 const uint8_t *buf, size_t size, size_t offset)
{
	size_t len = segment_record_size(record->len);
	uint8_t *again = check_malloc(len);
	struct segment_record second;

	CHECK(len <= size - offset);
	CHECK(record->data != NULL);
	CHECK(record->data == buf + offset + SEGMENT_RECORD_HEADER);
	CHECK(record->group <= offset);
	segment_encode_record(record, EPOCH, (uint32_t)offset, again);
	CHECK(segment_decode_record(again, len, EPOCH, (uint32_t)offset,
				    &second) == 0);
	CHECK(second.kind == record->kind && second.index == record->index &&
	      second.term == record->term && second.len == record->len &&
	      second.group == record->group);
	CHECK(memcmp(second.data, record->data, record->len) == 0);
	/* The record is invalid at any other offset. */
	CHECK(segment_decode_record(again, len, EPOCH, (uint32_t)offset + 8,
				    &second) == -EBADMSG);
	free(again);
	fuzz_accept();
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	uint8_t flags = fuzz_u8(&in);
	struct segment_record record;
	size_t offset = 0;
	uint32_t found;
	uint8_t *buf;

	if ((flags & HEADER) != 0) {
		check_header(&in);
		return;
	}
	/* There is no header, so the first record is at offset 0. */
	buf = fuzz_copy(in.at, in.left);
	for (;;) {
		if ((flags & REPAIR) != 0) {
			repair_record(buf, in.left, offset);
		}
		if (segment_decode_record(buf + offset, in.left - offset, EPOCH,
					  (uint32_t)offset, &record) != 0) {
			break;
		}
		check_record(&record, buf, in.left, offset);
		offset += segment_record_size(record.len);
	}
	found = segment_find_record(buf, in.left, EPOCH, (uint32_t)offset,
				    &record);
	CHECK(found == 0 || found > offset);
	if (found != 0) {
		check_record(&record, buf, in.left, found);
	}
	free(buf);
}

void fuzz_make_seeds(void)
{
	static const enum segment_kind kinds[] = {
		SEGMENT_COMMAND, SEGMENT_BARRIER, SEGMENT_CHANGE,
		SEGMENT_MARK,    SEGMENT_BASE,    SEGMENT_CLOSE};
	uint8_t buf[512] = {REPAIR};
	size_t used = 1;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(kinds); i++) {
		struct segment_record record = {
			.kind = kinds[i],
			.index = i + 1,
			.term = 2,
			.data = (const uint8_t *)"some data",
			.len = i == 0 ? 9 : 0,
			.group = (uint32_t)(used - 1),
		};

		segment_encode_record(&record, EPOCH, (uint32_t)(used - 1),
				      buf + used);
		used += segment_record_size(record.len);
	}
	fuzz_seed("records", buf, used);
	/* A gap, followed by a record. */
	memset(buf + 1, 0, segment_record_size(9));
	buf[0] = 0;
	fuzz_seed("gap", buf, used);
	/* Changes the header's first index. */
	fuzz_seed("header", (const uint8_t[]){HEADER, 33, 7}, 3);
}
