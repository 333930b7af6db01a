/* Encodes and decodes the record of a file that expires; see expiry.h. */
#include "store/format/expiry.h"

#include <errno.h>

#include "store/base/bytes.h"
#include "store/base/check.h"

void record_expiry_encode(const struct record_expiry *expiry,
			  uint8_t out[RECORD_EXPIRY_LEN])
{
	struct bytes_writer w = bytes_writer_init(out, RECORD_EXPIRY_LEN);

	bytes_put_u64(&w, expiry->ttl_ms);
	bytes_put_u64(&w, expiry->session);
	bytes_put_u64(&w, expiry->renewed);
	CHECK(!w.failed && w.left == 0);
}

int record_expiry_decode(struct record_expiry *out, const void *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);

	out->ttl_ms = bytes_get_u64(&r);
	out->session = bytes_get_u64(&r);
	out->renewed = bytes_get_u64(&r);
	if (r.failed || r.left > 0 || out->ttl_ms > EXPIRY_TTL_MAX_MS ||
	    (out->ttl_ms == 0 && out->session == 0)) {
		return -EBADMSG;
	}
	return 0;
}
