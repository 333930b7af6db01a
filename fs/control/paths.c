/* Builds a path from its end, one parent at a time, in one read view. */
#include "fs/control/paths.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "store/base/check.h"
#include "store/base/subpath.h"
#include "store/history/history.h"
#include "store/state/inode_names.h"

int paths_find(struct store *store, uint64_t ino, char *out, size_t size)
{
	struct store_view *view = store_view_open(store);
	size_t start = size - 1;
	int rv = 0;

	out[start] = '\0';
	while (ino != STORE_ROOT_INO) {
		struct store_name name;

		rv = store_name(store, view, ino, &name);
		if (rv == 0 && name.len >= start) {
			rv = -ENAMETOOLONG;
		}
		if (rv != 0) {
			break;
		}
		start -= name.len + 1;
		out[start] = '/';
		memcpy(out + start + 1, name.bytes, name.len);
		ino = name.parent;
	}
	store_view_close(store, view);
	memmove(out, out + start, size - start);
	return rv;
}

static bool is_name_of(const struct event *event, const struct store_name *name)
{
	const char *last = basename(event->path);

	return name->parent == event->parent && name->len == strlen(last) &&
	       memcmp(name->bytes, last, name->len) == 0;
}

/* Returns the length of the path, which has no leading slash, or an error. */
static int path_of(struct store *store, const struct store_name *name,
		   char out[EVENT_PATH_MAX + 1])
{
	char parent[EVENT_PATH_MAX + 1];
	const int rv = paths_find(store, name->parent, parent,
				  sizeof(parent) - name->len);

	return rv != 0 ? rv
		       : snprintf(out, EVENT_PATH_MAX + 1, "%s%s%.*s",
				  parent + (parent[0] == '/'),
				  parent[0] == '/' ? "/" : "", (int)name->len,
				  name->bytes);
}

/* Returns true if the history shows that the file then had only one name. */
static bool had_one_name(struct store *store, const struct event *event)
{
	struct inode inode = {.nlink = 0};
	struct store_view *view;
	struct history *history;
	uint64_t revision;

	if (history_open(&history, store) != 0) {
		return false;
	}
	if (history_find_revision(history, event->revision, &revision) == 0 &&
	    history_view_open(store, revision, &view) == 0) {
		(void)store_getattr(store, view, event->ino, &inode);
		store_view_close(store, view);
	}
	history_close(history);
	return inode.nlink == 1;
}

bool paths_find_link(struct store *store, const struct event *event,
		     const char *top, int *budget, char out[EVENT_PATH_MAX + 1])
{
	struct store_name names[PATHS_LINKS_MAX + 1];
	struct store_view *view;
	int n;

	if (!event_may_reach_links(event)) {
		return false;
	}
	view = store_view_open(store);
	n = inode_names(store, view, event->ino, names, ARRAY_SIZE(names));
	store_view_close(store, view);
	for (int i = 0; i < n && *budget > 0; i++) {
		int len;

		if (is_name_of(event, &names[i])) {
			continue;
		}
		len = path_of(store, &names[i], out);
		if (len == -ENOENT) {
			continue; /* Its removal has an event of its own. */
		}
		*budget -= len < 0 ? *budget : len;
		if (len > 0 && is_subpath(out, (size_t)len, top, strlen(top))) {
			return !had_one_name(store, event);
		}
	}
	(void)stpcpy(out, ".");
	return n < 0 || n > PATHS_LINKS_MAX || *budget <= 0;
}
