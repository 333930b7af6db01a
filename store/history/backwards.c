/*
 * Reads events from the newest to the oldest; see history.h. One walk loads a
 * run of them for a fraction of what their lookups would cost.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/history/history.h"
#include "store/state/store_i.h"

enum { RUN_EVENTS = 128, RUN_BYTES = 32 * 1024 };

/* The records of the revisions from `first` on. Any of them may be missing. */
struct history_run {
	uint64_t first;
	struct {
		size_t offset;
		size_t len;
	} at[RUN_EVENTS];
	uint8_t bytes[RUN_BYTES];
};

/*
 * Loads the events before the revision `end`. That revision has an event, so
 * the walk stops there and passes no later tombstones.
 */
static void load_run(struct history *h, uint64_t end)
{
	struct history_run *run = h->run;
	struct walk walk;
	struct key key;
	size_t used = 0;

	run->first = end - MIN(end - h->horizon - 1, RUN_EVENTS);
	memset(run->at, 0, sizeof(run->at));
	key_history(&key, HISTORY_EVENT);
	walk_begin(&walk, h->store, h->view, FAMILY_HISTORY, &key);
	key_history_of(&key, HISTORY_EVENT, run->first);
	walk_seek(&walk, &key);
	while (walk_next(&walk) > 0 && walk.key_len == key.len &&
	       key_history_number(&walk.key, 0) < end &&
	       walk.len <= RUN_BYTES - used) {
		const size_t i = key_history_number(&walk.key, 0) - run->first;

		run->at[i].offset = used;
		run->at[i].len = walk.len;
		memcpy(run->bytes + used, walk.value, walk.len);
		used += walk.len;
	}
	walk_end(&walk);
}

static bool take_from_run(const struct history_run *run, uint64_t revision,
			  struct history_event *out, char *path)
{
	const uint64_t i = revision - run->first;

	if (i >= RUN_EVENTS || run->at[i].len == 0 ||
	    history_event_decode(out, revision, run->bytes + run->at[i].offset,
				 run->at[i].len) != 0) {
		return false;
	}
	out->event.path = memcpy(path, out->event.path, out->event.path_len);
	path[out->event.path_len] = '\0';
	return true;
}

int history_get_event_backwards(struct history *history, uint64_t revision,
				struct history_event *out,
				char path[EVENT_PATH_MAX + 1])
{
	int rv;

	if (history->run == NULL) {
		history->run = check_malloc(sizeof(*history->run));
		history->run->first = UINT64_MAX;
	}
	if (revision >= history->run->first &&
	    take_from_run(history->run, revision, out, path)) {
		return 0;
	}
	/* This call also reports a gap, or an error that load_run() met. */
	rv = history_get_event(history, revision, out, path);
	if (rv == 0 && revision < history->run->first) {
		load_run(history, revision);
	}
	return rv;
}
