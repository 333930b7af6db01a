/*
 * Fuzzes the vote file. An accepted file must yield the term and vote of one of
 * its slots, and a later save must survive reopening.
 *
 * Input:
 *
 *    1 byte  flags; bits 0 and 1 fix the checksum of a slot, bit 2 truncates
 *            the file
 *    rest    the first bytes of both slots
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/disk/vote.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/repair.h"

enum {
	SLOT_BYTES = 4096,
	SLOT_USED = 48, /* With the checksum. */
	TERM_AT = 24,
	VOTE_AT = 32,
	SUM_AT = 40,
	CUT = 1 << 2,
};

static uint64_t number_at(const uint8_t *buf)
{
	struct bytes_reader r = bytes_reader_init(buf, 8);

	return bytes_get_u64(&r);
}

static bool is_slot(const struct vote *vote, const uint8_t *slot)
{
	return vote_term(vote) == number_at(slot + TERM_AT) &&
	       vote_voted_for(vote) == number_at(slot + VOTE_AT);
}

static void save(struct vote *vote)
{
	thread_become_loop();
	CHECK(vote_save(vote, 77, 78) == 0);
}

static void check_saved(const char *path, struct vote *vote)
{
	struct err err;

	save(vote);
	vote_close(vote);
	CHECK(vote_open(&vote, path, &err) == 0);
	CHECK(vote_term(vote) == 77 && vote_voted_for(vote) == 78);
	vote_close(vote);
	fuzz_accept();
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	uint8_t flags = fuzz_u8(&in);
	uint8_t file[2 * SLOT_BYTES] = {0};
	char path[FUZZ_PATH_MAX];
	struct vote *vote = NULL;
	struct err err = {0};
	const uint8_t *bytes;
	size_t len;
	unsigned i;
	int rv;

	for (i = 0; i < 2; i++) {
		bytes = fuzz_bytes(&in, SLOT_USED, &len);
		if (len > 0) {
			memcpy(file + (size_t)i * SLOT_BYTES, bytes, len);
		}
		if ((flags & 1U << i) != 0) {
			repair_sum(file + (size_t)i * SLOT_BYTES, SUM_AT);
		}
	}
	fuzz_path(path, "vote");
	fuzz_write(path, file, (flags & CUT) != 0 ? size : sizeof(file));
	rv = vote_open(&vote, path, &err);
	if (rv == 0) {
		CHECK(is_slot(vote, file) || is_slot(vote, file + SLOT_BYTES));
		check_saved(path, vote);
	} else {
		CHECK(rv == -EBADMSG || rv == -EOPNOTSUPP);
		CHECK(err.text[0] != '\0');
		CHECK(err.exit_status ==
		      (rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_MISMATCH));
	}
}

void fuzz_make_seeds(void)
{
	uint8_t input[1 + 2 * SLOT_USED] = {3};
	uint8_t file[2 * SLOT_BYTES];
	char path[FUZZ_PATH_MAX];
	struct vote *vote = NULL;
	struct err err;

	fuzz_path(path, "seed");
	CHECK(vote_open(&vote, path, &err) == 0);
	save(vote);
	vote_close(vote);
	CHECK(fuzz_read(path, file, sizeof(file)) == sizeof(file));
	memcpy(input + 1, file, SLOT_USED);
	memcpy(input + 1 + SLOT_USED, file + SLOT_BYTES, SLOT_USED);
	fuzz_seed("saved", input, sizeof(input));
	/* As after a crash between the writes of the two slots. */
	memset(input + 1 + SLOT_USED, 0, SLOT_USED);
	input[0] = 1;
	fuzz_seed("torn", input, sizeof(input));
	CHECK(remove(path) == 0);
}
