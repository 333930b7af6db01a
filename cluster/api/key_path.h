/*
 * Checks the library's keys, and looks them up as paths in the local store.
 * Symbolic links are not followed.
 *
 * Thread: any; lookups may block.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/huffleraft.h"
#include "store/store.h"

/* How far a lookup has come. */
struct key_position {
	size_t at; /* Offset in the key of the first unresolved name. */
	uint64_t directory; /* Inode number of that name's parent. */
};

/* Checks a key. "", the root, is invalid. Errors: -EINVAL, -ENAMETOOLONG. */
int key_path_check(const char *key);

/* Returns the length of the component that starts at `name`. */
size_t key_path_name_len(const char *name);

/*
 * Walks to the last name of the key, or as far as its directories exist.
 * Errors: -ENOENT or -ENOTDIR, for the name at out->at; errors of the store.
 */
int key_path_parent(struct store *store, const struct store_view *view,
		    const char *key, struct key_position *out);

/* Reads the inode of a key, or with "" the root's. Errors: as above. */
int key_path_look_up(struct store *store, const struct store_view *view,
		     const char *key, struct inode *out);

/* Translates the file type in an inode's mode. */
enum huffle_type key_path_type(uint32_t mode);
