/* Encodes and decodes the record of a file that expires; see expiry.h. */
#include "store/format/expiry.h"

#include <errno.h>

#include "store/base/bytes.h"
#include "store/base/check.h"

size_t record_expiry_encode(const struct record_expiry *expiry,
			    uint8_t out[RECORD_EXPIRY_MAX])
{
	struct bytes_writer w = bytes_writer_init(out, RECORD_EXPIRY_MAX);

	bytes_put_u64(&w, expiry->ttl_ms);
	bytes_put_u64(&w, expiry->session);
	bytes_put_u64(&w, expiry->renewed);
	if (expiry->uid != 0) {
		bytes_put_u32(&w, expiry->uid);
	}
	CHECK(!w.failed);
	return RECORD_EXPIRY_MAX - w.left;
}

int record_expiry_decode(struct record_expiry *out, const void *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);

	out->ttl_ms = bytes_get_u64(&r);
	out->session = bytes_get_u64(&r);
	out->renewed = bytes_get_u64(&r);
	out->uid = len == RECORD_EXPIRY_MAX ? bytes_get_u32(&r) : 0;
	if (r.failed || r.left > 0 || out->ttl_ms > EXPIRY_TTL_MAX_MS ||
	    (len == RECORD_EXPIRY_MAX && out->uid == 0) ||
	    (out->ttl_ms == 0 && out->session == 0)) {
		return -EBADMSG;
	}
	return 0;
}
