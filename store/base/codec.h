/*
 * Encodes and decodes with one function, so that a format lists its fields only
 * once. That function passes the address of each field to codec_u64() or a
 * relative, which reads the field when encoding and sets it when decoding. An
 * encoder never writes through the address, so it may cast `const` away.
 *
 * The cursors are those of bytes.h: integers are little-endian, and a decoder
 * that has failed yields zeros.
 */
#pragma once

#include "store/base/bytes.h"
#include "store/base/check.h"

struct codec {
	bool decodes;
	struct bytes_reader in;
	struct bytes_writer out;
};

static inline struct codec codec_decoder(const void *buf, size_t len)
{
	return (struct codec){.decodes = true,
			      .in = bytes_reader_init(buf, len)};
}

/* With a NULL buffer, the encoder only counts the bytes. */
static inline struct codec codec_encoder(void *buf, size_t size)
{
	return (struct codec){.out = bytes_writer_init(buf, size)};
}

/* Returns how much of its `size` an encoder has used. Aborts on overflow. */
static inline size_t codec_encoded(const struct codec *c, size_t size)
{
	CHECK(!c->out.failed);
	return size - c->out.left;
}

/*
 * Fails a decoder unless `is_valid`, and returns whether it may go on. An
 * encoder trusts its input.
 */
static inline bool codec_require(struct codec *c, bool is_valid)
{
	if (c->decodes && !is_valid) {
		c->in.failed = true;
	}
	return !c->in.failed;
}

static inline void codec_u8(struct codec *c, uint8_t *field)
{
	if (c->decodes) {
		*field = bytes_get_u8(&c->in);
	} else {
		bytes_put_u8(&c->out, *field);
	}
}

static inline void codec_u16(struct codec *c, uint16_t *field)
{
	if (c->decodes) {
		*field = bytes_get_u16(&c->in);
	} else {
		bytes_put_u16(&c->out, *field);
	}
}

static inline void codec_u32(struct codec *c, uint32_t *field)
{
	if (c->decodes) {
		*field = bytes_get_u32(&c->in);
	} else {
		bytes_put_u32(&c->out, *field);
	}
}

static inline void codec_u64(struct codec *c, uint64_t *field)
{
	if (c->decodes) {
		*field = bytes_get_u64(&c->in);
	} else {
		bytes_put_u64(&c->out, *field);
	}
}

static inline void codec_i64(struct codec *c, int64_t *field)
{
	codec_u64(c, (uint64_t *)field);
}

/* Codes `len` bytes. A decoder points *field into its input, or at NULL. */
static inline void codec_span(struct codec *c, const uint8_t **field,
			      size_t len)
{
	if (c->decodes) {
		*field = bytes_get(&c->in, len);
	} else {
		CHECK(*field != NULL || len == 0);
		bytes_put(&c->out, *field, len);
	}
}
