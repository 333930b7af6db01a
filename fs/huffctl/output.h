/* Error messages, and text that is safe for a terminal. */
#pragma once

#include <stddef.h>

#include <jansson.h>

#include "store/base/err.h"

/* Prints the error as one line on stderr, and returns its exit status. */
int output_error(const struct err *err);

/* Does the same for a formatted message. */
int output_fail(enum err_exit status, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Prints a line for the user on stderr, which leaves stdout to the result. */
void output_note(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Prints one line of ASCII, so that a series is a stream for jq. */
void output_json(const json_t *json);

/* Returns the bytes as a base64 string. Owns: the caller releases it. */
json_t *output_base64(const void *data, size_t len);

/* Adds the bytes as `key` if they are text, and otherwise as KEY_base64. */
void output_add_bytes(json_t *json, const char *key, const char *data,
		      size_t len);

/* Asks whether to continue. Errors: -ECANCELED, -EINVAL without a terminal. */
int output_confirm(struct err *err);

/* Flushes stdout. Returns `status`, or a failure if output was lost. */
int output_flush(int status);
