/*
 * Recomputes the checksums of fuzz input; see repair.h. Thread: any.
 */
#include <xxhash.h>

#include "cluster/net/wire.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "tests/fuzz/repair.h"

enum { SEED_LEN = 8 };

void repair_frame(uint8_t *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	size_t body_len = bytes_get_u32(&r);
	uint64_t seed;
	struct bytes_writer w;

	CHECK(buf != NULL);
	if (len < WIRE_HEADER || body_len > len - WIRE_HEADER) {
		return;
	}
	r = bytes_reader_init(buf, len);
	seed = bytes_get_u64(&r);
	w = bytes_writer_init(buf + SEED_LEN, 8);
	bytes_put_u64(&w,
		      XXH3_64bits_withSeed(buf + WIRE_HEADER, body_len, seed));
}

void repair_sum(uint8_t *buf, size_t at)
{
	struct bytes_writer w = bytes_writer_init(buf + at, 8);

	bytes_put_u64(&w, XXH3_64bits(buf, at));
}
