/* Treats keys as paths. */
#include "cluster/api/key_path.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

size_t key_path_name_len(const char *name)
{
	return strcspn(name, "/");
}

int key_path_check(const char *key)
{
	size_t at = 0;
	size_t len;

	if (strlen(key) > HUFFLE_KEY_MAX) {
		return -ENAMETOOLONG;
	}
	do {
		len = key_path_name_len(key + at);
		if (len == 0 || (len <= 2 && strspn(key + at, ".") >= len)) {
			return -EINVAL;
		}
		if (len > COMMAND_NAME_MAX) {
			return -ENAMETOOLONG;
		}
		at += len;
	} while (key[at++] != '\0');
	return 0;
}

int key_path_parent(struct store *store, const struct store_view *view,
		    const char *key, struct key_position *out)
{
	struct inode inode;
	size_t len;
	int rv;

	*out = (struct key_position){.directory = STORE_ROOT_INO};
	for (;;) {
		len = key_path_name_len(key + out->at);
		if (key[out->at + len] == '\0') {
			return 0;
		}
		rv = store_lookup(store, view, out->directory, key + out->at,
				  len, &inode);
		if (rv == 0 && !S_ISDIR(inode.mode)) {
			rv = -ENOTDIR;
		}
		if (rv != 0) {
			return rv;
		}
		out->directory = inode.ino;
		out->at += len + 1;
	}
}

int key_path_look_up(struct store *store, const struct store_view *view,
		     const char *key, struct inode *out)
{
	struct key_position last;
	int rv;

	if (key[0] == '\0') {
		return store_getattr(store, view, STORE_ROOT_INO, out);
	}
	rv = key_path_parent(store, view, key, &last);
	if (rv != 0) {
		return rv;
	}
	return store_lookup(store, view, last.directory, key + last.at,
			    strlen(key + last.at), out);
}

enum huffle_type key_path_type(uint32_t mode)
{
	if (S_ISREG(mode)) {
		return HUFFLE_TYPE_VALUE;
	}
	return S_ISDIR(mode) ? HUFFLE_TYPE_DIRECTORY : HUFFLE_TYPE_OTHER;
}
