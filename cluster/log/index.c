/*
 * The log's in-memory index and segment list; see index.h.
 */
#include <stdlib.h>
#include <unistd.h>

#include "cluster/log/index.h"
#include "store/base/check.h"

enum { RING_SIZE_MIN = 1024 };

static struct slot *slot_at(const struct log_index *map, uint64_t index)
{
	return &map->ring[index & (map->ring_size - 1)];
}

static void release_slot(struct slot *slot)
{
	if (slot->offset != 0) {
		segment_unref(slot->at.segment);
	}
}

static void resize(struct log_index *map, size_t size)
{
	const struct log_index old = *map;

	map->ring = check_malloc(size * sizeof(*map->ring));
	map->ring_size = size;
	for (uint64_t index = map->first; index < log_index_end(map); index++) {
		*slot_at(map, index) = *slot_at(&old, index);
	}
	free(old.ring);
}

void log_index_init(struct log_index *map)
{
	*map = (struct log_index){.ring_size = RING_SIZE_MIN, .first = 1};
	map->ring = check_malloc(RING_SIZE_MIN * sizeof(*map->ring));
}

void log_index_fini(struct log_index *map)
{
	log_index_truncate(map, 0);
	free(map->ring);
}

uint64_t log_index_end(const struct log_index *map)
{
	return map->first + map->n;
}

struct slot *log_index_find(const struct log_index *map, uint64_t index)
{
	return index >= map->first && index < log_index_end(map)
		       ? slot_at(map, index)
		       : NULL;
}

void log_index_push(struct log_index *map, const struct slot *slot)
{
	if (map->n == map->ring_size) {
		resize(map, map->ring_size * 2);
	}
	*slot_at(map, log_index_end(map)) = *slot;
	map->n++;
}

void log_index_truncate(struct log_index *map, uint64_t index)
{
	while (map->n > 0 && log_index_end(map) > index) {
		release_slot(slot_at(map, log_index_end(map) - 1));
		map->n--;
	}
}

void log_index_compact(struct log_index *map, uint64_t index)
{
	while (map->n > 0 && map->first <= index) {
		release_slot(slot_at(map, map->first));
		map->first++;
		map->n--;
	}
	if (map->first <= index) {
		map->first = index + 1;
	}
	if (map->ring_size > RING_SIZE_MIN && map->n < map->ring_size / 8) {
		resize(map, map->ring_size / 4);
	}
}

/* ---- Segments --------------------------------------------------------- */

struct segment *segment_ref(struct segment *segment)
{
	(void)atomic_fetch_add(&segment->refs, 1);
	return segment;
}

void segment_unref(struct segment *segment)
{
	if (atomic_fetch_sub(&segment->refs, 1) == 1) {
		/* Its records are synced or compacted. */
		(void)close(segment->fd);
		free(segment);
	}
}

void segment_list_add(struct segment_list *list, const char *dir,
		      const struct segment_header *header, int fd,
		      uint32_t size)
{
	struct segment *segment = check_calloc(1, sizeof(*segment));

	atomic_init(&segment->refs, 1);
	segment->fd = fd;
	segment->number = header->number;
	segment->epoch = header->epoch;
	segment->size = size;
	segment_path(dir, header->number, segment->path);
	if (list->current == NULL) {
		list->oldest = segment;
	} else {
		list->current->next = segment;
	}
	list->current = segment;
}

void segment_list_add_entry(struct segment_list *list, uint64_t index)
{
	/* The entry replaces all entries from its index on, in any segment. */
	for (struct segment *segment = list->oldest;
	     segment != NULL && index <= list->last_written;
	     segment = segment->next) {
		if (segment->last_index >= index) {
			segment->last_index = index - 1;
		}
	}
	list->current->last_index = index;
	list->last_written = index;
}
