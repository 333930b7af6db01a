/*
 * The encoding of a transaction. The encoder and the decoder share one
 * validation, so the state machine accepts exactly what a client can encode.
 */
#include "store/format/transaction.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/command.h"
#include "store/format/event.h"
#include "store/format/expiry.h"
#include "store/format/reserved.h"

enum { PATH_SHOWN_MAX = 200 }; /* Bytes of a path in an error message. */

/* ---- Validation ------------------------------------------------------- */

size_t transaction_name_len(const struct transaction_step *step, size_t at)
{
	const char *name = step->path + at;
	const char *slash = memchr(name, '/', step->path_len - at);

	return slash != NULL ? (size_t)(slash - name) : step->path_len - at;
}

void transaction_explain(const struct transaction_step *step, const char *why,
			 struct err *err)
{
	err_set(err, ERR_EXIT_USAGE, "\"%.*s%s\": %s",
		(int)MIN(step->path_len, (size_t)PATH_SHOWN_MAX), step->path,
		step->path_len > PATH_SHOWN_MAX ? "..." : "", why);
}

static int reject(const struct transaction_step *step, int code,
		  const char *why, struct err *err)
{
	transaction_explain(step, why, err);
	return code;
}

static int check_path(const struct transaction_step *step, struct err *err)
{
	unsigned depth = 0;
	size_t len;

	if (step->path_len == 0) {
		err_set(err, ERR_EXIT_USAGE, "a path is empty");
		return -EINVAL;
	}
	if (step->path[0] == '/') {
		return reject(step, -EINVAL,
			      "a path must be relative to the root", err);
	}
	for (size_t at = 0; at <= step->path_len; at += len + 1) {
		len = transaction_name_len(step, at);
		if (step->path_len > EVENT_PATH_MAX || len > COMMAND_NAME_MAX ||
		    ++depth > TRANSACTION_DEPTH_MAX) {
			return reject(step, -ENAMETOOLONG,
				      "a path may have 4095 bytes, in 64 "
				      "components of up to 255 bytes",
				      err);
		}
		if (!command_is_name(step->path + at, len)) {
			return reject(step, -EINVAL,
				      "a component of the path is empty, \".\" "
				      "or \"..\", or contains a NUL byte",
				      err);
		}
	}
	if (reserved_in_root(step->path, transaction_name_len(step, 0))) {
		return reject(step, -EINVAL,
			      "this name is reserved for control files", err);
	}
	return 0;
}

/* Returns whether the paths are equal, or one is an ancestor of the other. */
static bool overlap(const struct transaction_step *a,
		    const struct transaction_step *b)
{
	const struct transaction_step *longer =
		a->path_len > b->path_len ? a : b;
	const size_t len = MIN(a->path_len, b->path_len);

	return memcmp(a->path, b->path, len) == 0 &&
	       (longer->path_len == len || longer->path[len] == '/');
}

/* Checks steps[i], given that the steps before it are valid. */
static int check_step(const struct transaction_step *steps, size_t i,
		      struct err *err)
{
	const struct transaction_step *step = &steps[i];
	int rv = check_path(step, err);

	if (rv != 0) {
		return rv;
	}
	if (step->op < TRANSACTION_IF_REVISION ||
	    step->op > TRANSACTION_DELETE) {
		return reject(step, -EINVAL, "unknown operation", err);
	}
	if (step->op == TRANSACTION_PUT && step->mode > 07777) {
		return reject(step, -EINVAL, "the mode exceeds 07777", err);
	}
	if (step->op == TRANSACTION_PUT && step->ttl_ms > EXPIRY_TTL_MAX_MS) {
		return reject(step, -EINVAL, "the TTL exceeds ten years", err);
	}
	for (size_t k = 0; k < i && transaction_is_change(step); k++) {
		if (transaction_is_change(&steps[k]) &&
		    overlap(&steps[k], step)) {
			return reject(step, -EINVAL,
				      "another put or delete has the same "
				      "path, or one above or below it",
				      err);
		}
	}
	return 0;
}

/* ---- Encoding --------------------------------------------------------- */

static bool has_value(const struct transaction_step *step)
{
	return step->op == TRANSACTION_IF_VALUE || step->op == TRANSACTION_PUT;
}

static size_t step_size(const struct transaction_step *step)
{
	size_t size = 1 + 2 + step->path_len;

	if (step->op == TRANSACTION_IF_REVISION) {
		size += 8;
	}
	if (step->op == TRANSACTION_PUT) {
		size += 2 + 1 + 8;
	}
	if (has_value(step)) {
		/* The limit prevents an overflow, and is still too large. */
		size += 4 + MIN(step->value_len, (size_t)COMMAND_DATA_MAX);
	}
	return size;
}

static void put_step(struct bytes_writer *w,
		     const struct transaction_step *step)
{
	bytes_put_u8(w, (uint8_t)step->op);
	bytes_put_u16(w, (uint16_t)step->path_len);
	bytes_put(w, step->path, step->path_len);
	if (step->op == TRANSACTION_IF_REVISION) {
		bytes_put_u64(w, step->revision);
	}
	if (step->op == TRANSACTION_PUT) {
		bytes_put_u16(w, (uint16_t)step->mode);
		bytes_put_u8(w, step->ephemeral ? 1 : 0);
		bytes_put_u64(w, step->ttl_ms);
	}
	if (has_value(step)) {
		bytes_put_u32(w, (uint32_t)step->value_len);
		bytes_put(w, step->value, step->value_len);
	}
}

int transaction_encode(const struct transaction_step *steps, size_t n,
		       uint8_t **data, size_t *len, struct err *err)
{
	struct bytes_writer w;
	size_t size = 0;
	int rv;

	if (n > TRANSACTION_STEPS_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"a transaction may have %d comparisons, puts and "
			"deletes in total, not %zu",
			TRANSACTION_STEPS_MAX, n);
		return -EFBIG;
	}
	for (size_t i = 0; i < n; i++) {
		rv = check_step(steps, i, err);
		if (rv != 0) {
			return rv;
		}
		size += step_size(&steps[i]);
	}
	if (size > COMMAND_DATA_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"the paths and values of a transaction must fit in "
			"1 MiB");
		return -EFBIG;
	}
	*data = check_malloc(size + 1); /* Not NULL without steps. */
	*len = size;
	w = bytes_writer_init(*data, size);
	for (size_t i = 0; i < n; i++) {
		put_step(&w, &steps[i]);
	}
	CHECK(!w.failed && w.left == 0);
	return 0;
}

/* ---- Decoding --------------------------------------------------------- */

static void get_step(struct bytes_reader *r, struct transaction_step *step)
{
	uint8_t ephemeral = 0;

	*step = (struct transaction_step){.op = bytes_get_u8(r)};
	step->path_len = bytes_get_u16(r);
	step->path = (const char *)bytes_get(r, step->path_len);
	if (step->op == TRANSACTION_IF_REVISION) {
		step->revision = bytes_get_u64(r);
	}
	if (step->op == TRANSACTION_PUT) {
		step->mode = bytes_get_u16(r);
		ephemeral = bytes_get_u8(r);
		step->ephemeral = ephemeral == 1;
		step->ttl_ms = bytes_get_u64(r);
	}
	if (has_value(step)) {
		step->value_len = bytes_get_u32(r);
		step->value = bytes_get(r, step->value_len);
	}
	if (ephemeral > 1) {
		r->failed = true;
	}
}

int transaction_decode(struct transaction *out, const uint8_t *data, size_t len)
{
	struct bytes_reader r = bytes_reader_init(data, len);

	for (out->n = 0; r.left > 0; out->n++) {
		if (out->n == TRANSACTION_STEPS_MAX || len > COMMAND_DATA_MAX) {
			return -EINVAL;
		}
		get_step(&r, &out->steps[out->n]);
		if (r.failed || check_step(out->steps, out->n, NULL) != 0) {
			return -EINVAL;
		}
	}
	return 0;
}

bool transaction_has_put(const uint8_t *data, size_t len)
{
	struct bytes_reader r = bytes_reader_init(data, len);
	struct transaction_step step;

	while (r.left > 0 && !r.failed) {
		get_step(&r, &step);
		if (step.op == TRANSACTION_PUT) {
			return true;
		}
	}
	return false;
}
