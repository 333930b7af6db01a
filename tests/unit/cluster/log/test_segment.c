/*
 * Tests the segment encoding against the format in huffleraft-log(5).
 */
#include "cluster/log/segment.h"
#include "tests/lib/test.h"

enum { SIZE = 512 };

TEST(a_header_has_the_documented_bytes)
{
	const struct segment_header header = {
		.number = 0x0102030405060708,
		.epoch = 0x1112131415161718,
		.first_index = 0x2122232425262728,
	};
	static const uint8_t expected[] = {
		'H',  'U',  'F',  'F',  'L',  'O',  'G',  '\n', 1,    0,
		0,    0,    0,    0,    0,    0,    8,    7,    6,    5,
		4,    3,    2,    1,    0x18, 0x17, 0x16, 0x15, 0x14, 0x13,
		0x12, 0x11, 0x28, 0x27, 0x26, 0x25, 0x24, 0x23, 0x22, 0x21};
	static const uint8_t checksum[8] = {0x98, 0xbc, 0x45, 0xf7,
					    0x16, 0xb1, 0xb7, 0x2a};
	uint8_t block[SEGMENT_HEADER];
	size_t at;

	memset(block, 0xff, sizeof(block));
	segment_encode_header(&header, block);
	assert_memory_equal(block, expected, sizeof(expected));
	for (at = sizeof(expected); at < SEGMENT_HEADER - 8; at++) {
		assert_int_equal(block[at], 0);
	}
	assert_memory_equal(block + SEGMENT_HEADER - 8, checksum, 8);
}

TEST(a_record_has_the_documented_bytes)
{
	const struct segment_record record = {
		.kind = SEGMENT_COMMAND,
		.index = 0x0102030405060708,
		.term = 9,
		.data = (const uint8_t *)"abc",
		.len = 3,
		.group = 0x1000,
	};
	static const uint8_t checksum[8] = {0xda, 0x63, 0xc9, 0xa5,
					    0xd9, 0xd7, 0x52, 0xc5};
	static const uint8_t expected[] = {
		0x44, 0x33, 0x22, 0x11, 3,   0,   0,   0, 8, 7, 6, 5,    4, 3,
		2,    1,    9,    0,    0,   0,   0,   0, 0, 0, 0, 0x10, 0, 0,
		1,    0,    0,    0,    'a', 'b', 'c', 0, 0, 0, 0, 0};
	uint8_t buf[SIZE];

	memset(buf, 0xff, sizeof(buf));
	segment_encode_record(&record, 0x5566778811223344, 0x2000, buf);
	assert_int_equal(segment_record_size(3), 8 + sizeof(expected));
	assert_memory_equal(buf, checksum, 8);
	assert_memory_equal(buf + 8, expected, sizeof(expected));
	assert_int_equal(buf[8 + sizeof(expected)], 0xff);
}

TEST(a_record_is_valid_only_for_its_offset_and_epoch)
{
	struct segment_record record = {
		.kind = SEGMENT_MARK, .index = 1, .term = 2, .group = 8};
	struct segment_record got;
	uint8_t buf[SIZE];
	size_t at;

	segment_encode_record(&record, 77, 4096, buf);
	assert_int_equal(segment_decode_record(buf, SIZE, 77, 4096, &got), 0);
	assert_int_equal(got.kind, SEGMENT_MARK);
	assert_int_equal(got.group, 8);
	assert_int_equal(segment_decode_record(buf, SIZE, 77, 4104, &got),
			 -EBADMSG);
	assert_int_equal(segment_decode_record(buf, SIZE, 78, 4096, &got),
			 -EBADMSG);
	/* The same low half of the epoch: only the checksum differs. */
	assert_int_equal(segment_decode_record(buf, SIZE,
					       77 + ((uint64_t)1 << 32), 4096,
					       &got),
			 -EBADMSG);
	for (at = 0; at < SEGMENT_RECORD_HEADER; at++) {
		buf[at] ^= 0x20;
		assert_int_equal(
			segment_decode_record(buf, SIZE, 77, 4096, &got),
			-EBADMSG);
		buf[at] ^= 0x20;
		assert_int_equal(segment_decode_record(buf, at, 77, 4096, &got),
				 -EBADMSG);
	}
}

TEST(records_are_found_after_garbage)
{
	const struct segment_record record = {.kind = SEGMENT_MARK};
	struct segment_record got;
	uint8_t buf[SIZE];

	memset(buf, 77, sizeof(buf));
	segment_encode_record(&record, 77, 200, buf + 200);
	assert_int_equal(segment_find_record(buf, SIZE, 77, 0, &got), 200);
	assert_int_equal(segment_find_record(buf, SIZE, 77, 208, &got), 0);
	assert_int_equal(segment_find_record(buf, 200 + 39, 77, 0, &got), 0);
}

TEST(a_header_is_checked)
{
	struct segment_header header;
	uint8_t block[SEGMENT_HEADER];

	header = (struct segment_header){1, 77, 1};
	segment_encode_header(&header, block);
	assert_int_equal(segment_decode_header(block, &header), 0);
	assert_int_equal(header.number, 1);
	assert_int_equal(header.epoch, 77);
	block[8] ^= 2;
	assert_int_equal(segment_decode_header(block, &header), -EBADMSG);
}

TEST(only_segment_names_are_parsed)
{
	assert_int_equal(segment_parse_name("log-00000000000000ff"), 255);
	assert_int_equal(segment_parse_name("log-00000000000000FF"), 0);
	assert_int_equal(segment_parse_name("log-ff"), 0);
	assert_int_equal(segment_parse_name("log-00000000000000ff.tmp"), 0);
	assert_int_equal(segment_parse_name("spare"), 0);
	assert_int_equal(segment_parse_name("x"), 0);
}
