/* Lists directories depth first, and reads inodes in batches; see subtree.h. */
#include "store/state/subtree.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/format/reserved.h"
#include "store/state/past.h"

/* One seek costs about as much as this many steps. */
enum { STEPS_PER_SEEK = 8 };

/* A directory that is being listed. */
struct level {
	struct store_dir *dir;
	uint64_t ino;
	size_t path_len;
	struct level *parent;
};

struct name {
	uint64_t ino;
	uint32_t path_at; /* In subtree.paths. */
	uint32_t path_len;
};

struct subtree {
	struct store *store;
	struct store_view *view;
	const char *skipped;
	struct level *level; /* NULL once all names are listed. */
	char path[PATH_MAX]; /* Of the last listed name. */

	/* The batch. */
	size_t batch_bytes;
	struct name *names;
	size_t names_n;
	size_t names_size;
	char *paths;
	size_t paths_len;
	bool is_sorted; /* It is complete, and being returned. */
	size_t next;

	/*
	 * The walk over the present's inodes, and the number that it has
	 * reached: 0 if it is closed, and UINT64_MAX at its end.
	 */
	struct walk inodes;
	uint64_t reached;
};

/* ---- Names ---------------------------------------------------------- */

/* Adds the name that has t->path to the batch, and enters it if it can. */
static int add_name(struct subtree *t, uint64_t ino, uint32_t mode, size_t len)
{
	struct level level = {.ino = ino, .path_len = len, .parent = t->level};
	int rv;

	check_grow((void **)&t->names, t->names_n, &t->names_size,
		   sizeof(*t->names));
	t->names[t->names_n++] =
		(struct name){ino, (uint32_t)t->paths_len, (uint32_t)len};
	memcpy(t->paths + t->paths_len, t->path, len);
	t->paths_len += len;
	if (!S_ISDIR(mode)) {
		return 0;
	}
	rv = store_dir_open_with(t->store, store_view_ref(t->view), ino,
				 &level.dir);
	if (rv == 0) {
		t->level = check_malloc(sizeof(level));
		*t->level = level;
	}
	return rv;
}

static void leave_directory(struct subtree *t)
{
	struct level *level = t->level;

	t->level = level->parent;
	store_dir_close(level->dir);
	free(level);
}

static int list_next(struct subtree *t)
{
	const size_t len = t->level->path_len;
	struct store_dirent entry;
	const int rv = store_dir_next(t->level->dir, &entry);

	if (rv == 0) {
		leave_directory(t);
	}
	if (rv <= 0) {
		return rv;
	}
	if (t->level->ino == STORE_ROOT_INO &&
	    reserved_in_root(entry.name, entry.name_len)) {
		return 0;
	}
	if (entry.name_len == strlen(t->skipped) &&
	    memcmp(entry.name, t->skipped, entry.name_len) == 0) {
		return 0;
	}
	if (len + 1 + entry.name_len > PATH_MAX) {
		return -ENAMETOOLONG;
	}
	t->path[len] = '/';
	memcpy(t->path + len + 1, entry.name, entry.name_len);
	return add_name(t, entry.ino, entry.type, len + 1 + entry.name_len);
}

static int compare_inos(const void *one, const void *other)
{
	const struct name *a = one;
	const struct name *b = other;

	return (a->ino > b->ino) - (a->ino < b->ino);
}

static int fill_batch(struct subtree *t)
{
	while (t->level != NULL &&
	       t->paths_len + t->names_n * sizeof(*t->names) < t->batch_bytes) {
		const int rv = list_next(t);

		if (rv != 0) {
			return rv;
		}
	}
	subtree_pause(t);
	qsort(t->names, t->names_n, sizeof(*t->names), compare_inos);
	t->is_sorted = true;
	return 0;
}

/* ---- Inodes --------------------------------------------------------- */

/* Moves the walk to the first inode from `ino` on. It never moves back. */
static int reach(struct subtree *t, uint64_t ino)
{
	struct key key;

	if (t->reached == 0) {
		const struct store_view present = present_of(t->view);

		walk_begin(&t->inodes, t->store, &present, FAMILY_INODE, NULL);
	}
	if (t->reached == 0 ||
	    (t->reached < ino && ino - t->reached > STEPS_PER_SEEK)) {
		key_inode(&key, ino);
		walk_seek(&t->inodes, &key);
	}
	while (t->reached < ino) {
		const int rv = walk_next(&t->inodes);

		t->reached = UINT64_MAX;
		if (rv <= 0) {
			return rv;
		}
		if (t->inodes.key_len != sizeof(ino)) {
			return walk_note_corruption(&t->inodes);
		}
		t->reached = bytes_get_be64(t->inodes.key.bytes);
	}
	return 0;
}

static int read_inode(struct subtree *t, uint64_t ino,
		      struct subtree_entry *out)
{
	struct record_inode now;
	int rv = reach(t, ino);

	if (rv != 0) {
		return rv;
	}
	if (t->reached == ino &&
	    record_inode_decode(&now, ino, t->inodes.value, t->inodes.len) ==
		    0 &&
	    past_is_unchanged(t->view, &now.attr)) {
		const bool is_inline =
			S_ISLNK(now.attr.mode) ||
			(S_ISREG(now.attr.mode) && now.attr.size <= INLINE_MAX);

		out->inode = now.attr;
		out->data = is_inline ? now.data : NULL;
		return 0;
	}
	out->data = NULL;
	rv = store_getattr(t->store, t->view, ino, &out->inode);
	/* A directory entry without an inode is corruption. */
	if (rv == -ENOENT) {
		struct key key;

		key_inode(&key, ino);
		return store_note_corruption(t->store, FAMILY_INODE, &key);
	}
	return rv;
}

/* ---- The reader ----------------------------------------------------- */

int subtree_open(struct subtree **out, struct store *store,
		 struct store_view *view, const char *path, const char *skipped,
		 size_t batch_bytes)
{
	struct subtree *t;
	struct inode top;
	int rv = store_getattr(store, view, STORE_ROOT_INO, &top);

	path += strcmp(path, ".") == 0;
	while (rv == 0 && *path != '\0') {
		const size_t len = strcspn(path, "/");

		rv = store_lookup(store, view, top.ino, path, len, &top);
		path += len + (path[len] == '/');
	}
	if (rv != 0) {
		return rv;
	}
	t = check_calloc(1, sizeof(*t));
	t->store = store;
	t->view = view;
	t->skipped = skipped;
	t->batch_bytes = batch_bytes;
	t->paths = check_malloc(batch_bytes + PATH_MAX);
	t->is_sorted = true; /* The top is a batch of its own. */
	rv = add_name(t, top.ino, top.mode, 0);
	if (rv != 0) {
		subtree_close(t);
		return rv;
	}
	*out = t;
	return 0;
}

int subtree_next(struct subtree *t, struct subtree_entry *out)
{
	const struct name *name;
	int rv;

	if (t->is_sorted && t->next == t->names_n) {
		t->next = t->names_n = t->paths_len = 0;
		t->is_sorted = false;
	}
	rv = t->is_sorted ? 0 : fill_batch(t);
	if (rv != 0 || t->names_n == 0) {
		return rv;
	}
	name = &t->names[t->next++];
	out->path = t->paths + name->path_at;
	out->path_len = name->path_len;
	rv = read_inode(t, name->ino, out);
	return rv == 0 ? 1 : rv;
}

void subtree_pause(struct subtree *t)
{
	for (struct level *l = t->level; l != NULL; l = l->parent) {
		store_dir_pause(l->dir);
	}
	if (t->reached != 0) {
		walk_end(&t->inodes);
		t->reached = 0;
	}
}

void subtree_close(struct subtree *t)
{
	if (t == NULL) {
		return;
	}
	subtree_pause(t);
	while (t->level != NULL) {
		leave_directory(t);
	}
	free(t->names);
	free(t->paths);
	free(t);
}
