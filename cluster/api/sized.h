/*
 * Copies public structs between the caller's version of the header and this
 * one. They differ only in the fields at their end.
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <string.h>
#include <sys/param.h>

/*
 * Copies a struct and zeroes the fields that `from` lacks. Returns false if a
 * field that `to` lacks is not zero.
 */
static inline bool sized_copy(void *to, size_t to_size, const void *from,
			      size_t from_size)
{
	memset(to, 0, to_size);
	memcpy(to, from, MIN(to_size, from_size));
	for (size_t i = to_size; i < from_size; i++) {
		if (((const uint8_t *)from)[i] != 0) {
			return false;
		}
	}
	return true;
}
