/*
 * Assertions. They stay enabled in release builds, because stopping is safer
 * than continuing from an impossible state. Never CHECK external input
 * (arguments, disk, network); return an error instead.
 */
#pragma once

#include <stddef.h>

#define CHECK(condition)                                                       \
	do {                                                                   \
		if (__builtin_expect(!(condition), 0)) {                       \
			check_failed(#condition, __FILE__, __LINE__);          \
		}                                                              \
	} while (0)

#define UNREACHABLE(why) check_failed("unreachable: " why, __FILE__, __LINE__)

/* Returns the structure whose `member` is at `pointer`. */
#define CONTAINER_OF(pointer, type, member)                                    \
	((type *)(void *)((char *)(pointer) - offsetof(type, member)))

#define ARRAY_SIZE(array) (sizeof(array) / sizeof((array)[0]))

/* Prints the failed condition to stderr and aborts. Thread: any. */
[[noreturn]] void check_failed(const char *what, const char *file, int line);

/*
 * Allocators that abort on failure, after which a supervisor restarts the
 * daemon. For sizes that come from outside, use malloc() and return ENOMEM.
 * alloc_size lets _FORTIFY_SOURCE check copies into the new memory.
 */
void *check_malloc(size_t size)
	__attribute__((malloc, alloc_size(1), returns_nonnull));
void *check_calloc(size_t n, size_t size)
	__attribute__((malloc, alloc_size(1, 2), returns_nonnull));
void *check_realloc(void *old, size_t size)
	__attribute__((alloc_size(2), returns_nonnull));
char *check_strdup(const char *s) __attribute__((malloc, returns_nonnull));

/* Grows an array with `n` of `*size` items in use, to hold one more. */
void check_grow(void **array, size_t n, size_t *size, size_t item_size);
