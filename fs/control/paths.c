/* Builds a path from its end, one parent at a time, in one read view. */
#include "fs/control/paths.h"

#include <errno.h>
#include <string.h>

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
