/*
 * Narrows a descriptor of .ctl/watch or .ctl/events to some paths; see
 * fs/control_ops/watch.h and log_file.h. A daemon that refuses the request
 * sends all events, so the reader must filter them too.
 */
#pragma once

#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>

#include "store/format/event.h"

enum {
	EVENT_FILTER_PATHS_MAX = 3,
	/* .ctl/events keeps this many events on each side of a wanted one. */
	EVENT_FILTER_CONTEXT = 2048,
};

/* The OP of the notice with which .ctl/watch reports the omitted events. */
#define EVENT_LINE_SKIPPED "skipped"

struct event_filter {
	uint64_t whole_to; /* .ctl/events omits no event up to this revision. */
	uint64_t n;        /* The number of paths; at least 1 in a request. */
	char paths[EVENT_FILTER_PATHS_MAX][EVENT_PATH_MAX + 1];
};

/*
 * The request is an ioctl, because a read-only mount allows no write.
 * Release 0.18.0 used the number 0xf1 for another layout.
 */
#define EVENT_FILTER_IOCTL _IOW('H', 0xf3, struct event_filter)

/* Decodes an ioctl. Errors, which leave *out as it is: -ENOTTY, -EINVAL. */
static inline int event_filter_decode(struct event_filter *out,
				      unsigned command, const void *buf,
				      size_t size)
{
	struct event_filter filter;

	if (command != EVENT_FILTER_IOCTL || size != sizeof(filter)) {
		return -ENOTTY;
	}
	memcpy(&filter, buf, sizeof(filter));
	if (filter.n == 0 || filter.n > EVENT_FILTER_PATHS_MAX) {
		return -EINVAL;
	}
	for (size_t i = 0; i < filter.n; i++) {
		if (memchr(filter.paths[i], '\0', sizeof(filter.paths[i])) ==
		    NULL) {
			return -EINVAL;
		}
	}
	*out = filter;
	return 0;
}
