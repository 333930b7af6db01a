/* Walks an inode's records in the name index (store/fsm/names.c). */
#include "store/state/inode_names.h"

#include <string.h>

#include "store/state/store_i.h"

int inode_names(struct store *store, const struct store_view *view,
		uint64_t ino, struct store_name *out, int max)
{
	struct record_name name;
	struct walk walk;
	struct key key;
	int rv = 0;
	int n = 0;

	key_inode(&key, ino);
	walk_begin(&walk, store, view, FAMILY_NAME, &key);
	while (n < max && (rv = walk_next(&walk)) > 0) {
		/* The primary name is a value, and a further one ends a key. */
		rv = walk.key.len == key.len
			     ? record_name_decode(&name, walk.value, walk.len)
			     : record_name_decode(&name,
						  walk.key.bytes + key.len,
						  walk.key.len - key.len);
		if (rv != 0) {
			rv = walk_note_corruption(&walk);
			break;
		}
		out[n].parent = name.parent;
		out[n].len = name.len;
		memcpy(out[n++].bytes, name.bytes, name.len);
	}
	walk_end(&walk);
	return rv < 0 ? rv : n;
}
