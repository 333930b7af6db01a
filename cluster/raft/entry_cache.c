/* The newest entries of the log in memory: a ring that grows. Thread: loop. */
#include <stdlib.h>

#include "cluster/raft/entry_cache.h"
#include "store/base/check.h"

enum { WINDOW_SIZE_MIN = 64 };

void window_init(struct window *window, uint64_t first)
{
	*window = (struct window){
		.ring = check_calloc(WINDOW_SIZE_MIN, sizeof(struct entry *)),
		.size = WINDOW_SIZE_MIN,
		.first = first,
	};
}

void window_fini(struct window *window)
{
	if (window->ring != NULL) {
		window_truncate(window, window->first);
	}
	free(window->ring);
	window->ring = NULL;
}

static struct entry **slot(const struct window *window, uint64_t index)
{
	return &window->ring[index & (window->size - 1)];
}

static size_t bytes_of(const struct entry *entry)
{
	return sizeof(*entry) + entry->len;
}

static void grow(struct window *window)
{
	struct window larger = *window;
	uint64_t index;

	larger.size = window->size * 2;
	larger.ring = check_calloc(larger.size, sizeof(struct entry *));
	for (index = window->first; index <= window_last(window); index++) {
		*slot(&larger, index) = *slot(window, index);
	}
	free(window->ring);
	*window = larger;
}

void window_push(struct window *window, struct entry *entry)
{
	CHECK(entry->index == window->first + window->n);
	if (window->n == window->size) {
		grow(window);
	}
	*slot(window, entry->index) = entry_ref(entry);
	window->n++;
	window->bytes += bytes_of(entry);
}

static void drop(struct window *window, uint64_t index)
{
	struct entry **at = slot(window, index);

	window->bytes -= bytes_of(*at);
	entry_unref(*at);
	*at = NULL;
	window->n--;
}

void window_truncate(struct window *window, uint64_t index)
{
	CHECK(index >= window->first);
	while (window->n > 0 && window_last(window) >= index) {
		drop(window, window_last(window));
	}
}

void window_trim(struct window *window, uint64_t index, size_t bytes_max)
{
	while (window->n > 0 && window->first <= index &&
	       window->bytes > bytes_max) {
		drop(window, window->first);
		window->first++;
	}
}

struct entry *window_get(const struct window *window, uint64_t index)
{
	if (index < window->first || index > window_last(window)) {
		return NULL;
	}
	return *slot(window, index);
}

uint64_t window_last(const struct window *window)
{
	return window->first + window->n - 1;
}
