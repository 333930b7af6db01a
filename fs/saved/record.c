/* Encodes and decodes the records of record.h. */
#include "fs/saved/record.h"

#include <endian.h>
#include <errno.h>
#include <stdatomic.h>

#include "store/base/codec.h"
#include "store/format/command.h"

enum {
	HEAD_BYTES = 16,
	KIND_AT = 4,
	COUNTS_AT = 8,
	CONTROL_BYTES_MAX = 64 * 1024 * 1024,
};

#define NUMBERS(member) (sizeof((struct saved){0}.member) / sizeof(uint64_t))

static const struct {
	uint32_t numbers_n;
	uint32_t len_max;
} kinds[SAVED_KINDS] = {
	[SAVED_HEADER] = {NUMBERS(header), 0},
	[SAVED_REF] = {NUMBERS(ref), 0},
	[SAVED_PAGES] = {NUMBERS(pages), 0},
	[SAVED_CACHED] = {NUMBERS(cached), COMMAND_NAME_MAX},
	[SAVED_GENERATION] = {NUMBERS(generation), 0},
	[SAVED_POLL] = {1, 0},
	[SAVED_INOTIFY] = {NUMBERS(inotify), 0},
	[SAVED_NODE] = {NUMBERS(node), 0},
	[SAVED_EXPIRED] = {1, 0},
	[SAVED_PROVISIONAL] = {NUMBERS(provisional), COMMAND_NAME_MAX},
	[SAVED_ALIAS] = {NUMBERS(alias), 0},
	[SAVED_HANDLE] = {NUMBERS(handle), 0},
	[SAVED_OWNER] = {NUMBERS(owner), 0},
	[SAVED_CLEANUP] = {NUMBERS(cleanup), 0},
	[SAVED_LISTING] = {NUMBERS(listing), COMMAND_NAME_MAX},
	[SAVED_COOKIE] = {NUMBERS(cookie), COMMAND_NAME_MAX},
	[SAVED_CONTROL] = {NUMBERS(control), CONTROL_BYTES_MAX},
	[SAVED_REQUEST] = {NUMBERS(request), SAVED_REQUEST_MAX},
	[SAVED_PAST] = {NUMBERS(past), 0},
	[SAVED_WALK] = {NUMBERS(walk), 0},
	[SAVED_RANGE] = {NUMBERS(range), 0},
	[SAVED_CLAIM] = {NUMBERS(claim), 0},
	[SAVED_SCOPE] = {NUMBERS(scope), CONTROL_BYTES_MAX},
};

/* Encodes or decodes the part of a record after its size and kind. */
static void code_body(struct codec *c, struct saved *record)
{
	uint32_t numbers_n = kinds[record->kind].numbers_n;
	uint32_t len = (uint32_t)record->len;
	uint64_t unknown;

	codec_u32(c, &numbers_n);
	codec_u32(c, &len);
	for (uint32_t i = 0; i < numbers_n && !c->in.failed; i++) {
		codec_u64(c, i < kinds[record->kind].numbers_n
				     ? &record->numbers[i]
				     : &unknown);
	}
	codec_span(c, &record->bytes, len);
	if (c->decodes &&
	    codec_require(c, len <= kinds[record->kind].len_max)) {
		record->len = len;
	}
}

size_t saved_size(const struct saved *record)
{
	const size_t used = HEAD_BYTES + record->len +
			    kinds[record->kind].numbers_n * sizeof(uint64_t);

	CHECK(record->len <= kinds[record->kind].len_max);
	return (used + SAVED_ALIGNMENT - 1) / SAVED_ALIGNMENT * SAVED_ALIGNMENT;
}

void saved_encode(const struct saved *record, uint8_t *out)
{
	const size_t size = saved_size(record);
	struct codec c = codec_encoder(out + COUNTS_AT, size - COUNTS_AT);

	code_body(&c, (struct saved *)record);
	atomic_store_explicit((_Atomic uint64_t *)(void *)out,
			      htole64((uint64_t)record->kind << 32 | size),
			      memory_order_release);
}

void saved_erase(uint8_t *encoded)
{
	atomic_store((_Atomic uint32_t *)(void *)(encoded + KIND_AT),
		     SAVED_FREE);
}

int saved_decode(struct saved *out, const uint8_t *buf, size_t len)
{
	struct bytes_reader head = bytes_reader_init(buf, len);
	struct codec c;

	*out = (struct saved){.size = bytes_get_u32(&head)};
	out->kind = bytes_get_u32(&head);
	if (out->size == 0) {
		return 0;
	}
	if (out->size > len || out->size % SAVED_ALIGNMENT != 0) {
		return -EBADMSG;
	}
	if (out->kind == SAVED_FREE || out->kind >= SAVED_KINDS) {
		return 1;
	}
	c = codec_decoder(buf + COUNTS_AT, out->size - COUNTS_AT);
	code_body(&c, out);
	return c.in.failed ? -EBADMSG : 1;
}
