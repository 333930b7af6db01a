/* Builds a path from its end, one parent at a time, in one read view. */
#include "fs/control/paths.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "store/base/hash_table.h"
#include "store/format/version.h"

/* ---- Without the name index ------------------------------------------- */

struct listed_name {
	UT_hash_handle hh;
	uint64_t ino;
	uint64_t parent;
	uint32_t type;
	char name[];
};

static struct listed_name *find(struct paths *paths, uint64_t ino)
{
	struct listed_name *listed;

	HASH_FIND(hh, paths->names, &ino, sizeof(ino), listed);
	return listed;
}

static void add(struct paths *paths, uint64_t parent,
		const struct store_dirent *entry)
{
	struct listed_name *listed =
		check_calloc(1, sizeof(*listed) + entry->name_len + 1);

	listed->ino = entry->ino;
	listed->parent = parent;
	listed->type = entry->type;
	memcpy(listed->name, entry->name, entry->name_len);
	/* NOLINTNEXTLINE(*-analyzer-*): paths_init() empties the table. */
	HASH_ADD(hh, paths->names, ino, sizeof(listed->ino), listed);
}

void paths_init(struct paths *paths, struct store *store)
{
	const struct store_dirent root = {STORE_ROOT_INO, S_IFDIR, "", 0};

	*paths = (struct paths){.store = store, .names_left = PATHS_LISTED_MAX};
	add(paths, 0, &root);
	paths->next = paths->names;
}

void paths_fini(struct paths *paths)
{
	struct listed_name *listed = paths->names;

	HASH_CLEAR(hh, paths->names);
	while (listed != NULL) {
		struct listed_name *next = listed->hh.next;

		free(listed);
		listed = next;
	}
}

/* Lists `parent` into paths->names; only directories if `wanted` is one. */
static int list(struct paths *paths, const struct store_view *view,
		uint64_t parent, const struct inode *wanted)
{
	const bool wants_dir = S_ISDIR(wanted->mode);
	struct store_dirent entry;
	struct store_dir *dir;
	int rv = store_dir_open_in(paths->store, view, parent, &dir);

	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv; /* Removed since it was added. */
	}
	while ((wants_dir || paths->names_left > 0) &&
	       (rv = store_dir_next(dir, &entry)) > 0) {
		const bool keeps = paths->names_left > 0 &&
				   (!wants_dir || S_ISDIR(entry.type));

		if ((keeps || entry.ino == wanted->ino) &&
		    find(paths, entry.ino) == NULL) {
			add(paths, parent, &entry);
		}
		paths->names_left -= keeps ? 1 : 0;
	}
	store_dir_close(dir);
	return rv < 0 ? rv : 0;
}

/*
 * Lists directories until `wanted` is among the names. For a directory that
 * takes one listing, because it knows its parent. Other files need a
 * breadth-first search.
 */
static int search(struct paths *paths, const struct store_view *view,
		  const struct inode *wanted)
{
	int rv = 0;

	if (S_ISDIR(wanted->mode)) {
		return list(paths, view, wanted->parent, wanted);
	}
	while (rv == 0 && paths->next != NULL && paths->names_left > 0 &&
	       find(paths, wanted->ino) == NULL) {
		if (S_ISDIR(paths->next->type)) {
			rv = list(paths, view, paths->next->ino, wanted);
		}
		paths->next = paths->next->hh.next;
	}
	return rv;
}

static bool is_current(struct paths *paths, const struct store_view *view,
		       const struct listed_name *listed)
{
	struct inode inode;

	return store_lookup(paths->store, view, listed->parent, listed->name,
			    strlen(listed->name), &inode) == 0 &&
	       inode.ino == listed->ino;
}

/* Does the work of store_name() when the store has no name index. */
static int find_name(struct paths *paths, const struct store_view *view,
		     uint64_t ino, struct store_name *out)
{
	const struct listed_name *listed = find(paths, ino);
	struct inode inode;
	int rv = store_getattr(paths->store, view, ino, &inode);

	if (rv != 0 || inode.nlink == 0) {
		return rv != 0 ? rv : -ENOENT;
	}
	if (listed == NULL || !is_current(paths, view, listed)) {
		/* Start afresh if the list is outdated or has no room left. */
		if (listed != NULL ||
		    (S_ISDIR(inode.mode) && paths->names_left == 0)) {
			paths_fini(paths);
			paths_init(paths, paths->store);
		}
		rv = search(paths, view, &inode);
		listed = find(paths, ino);
	}
	if (rv != 0 || listed == NULL) {
		return rv != 0 ? rv : -ENOENT;
	}
	out->parent = listed->parent;
	out->len = strlen(listed->name);
	memcpy(out->bytes, listed->name, out->len);
	return 0;
}

/* ---- Paths ------------------------------------------------------------ */

int paths_find(struct paths *paths, uint64_t ino, char *out, size_t size)
{
	/* Read the version first, so that the view cannot predate the index. */
	const bool has_index =
		store_cluster_version(paths->store) >= CLUSTER_VERSION_EVENTS;
	struct store_view *view = store_view_open(paths->store);
	size_t start = size - 1;
	int rv = 0;

	out[start] = '\0';
	while (ino != STORE_ROOT_INO) {
		struct store_name name;

		rv = has_index ? store_name(paths->store, view, ino, &name)
			       : find_name(paths, view, ino, &name);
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
	store_view_close(paths->store, view);
	memmove(out, out + start, size - start);
	return rv;
}
