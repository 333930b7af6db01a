/*
 * Finds the last change of a path without reading the events since; see
 * history.h. An event can affect a path in two ways:
 *
 * 1. It gives one of the path's names another inode, or none. Its command then
 *    leaves an undo record of that directory entry. It also raises the revision
 *    of the directory, and of the inode that has the name afterwards.
 * 2. It changes an inode at or below the path, which raises that inode's
 *    revision. If the inode has gone since, a directory at or below the path is
 *    newer still, or rule 1 applies.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "store/history/history.h"
#include "store/state/past.h"
#include "store/state/subtree.h"

enum { BATCH_BYTES = 4096 };

struct search {
	struct store *store;
	struct store_view *view;
	uint64_t budget;
	uint64_t since;
};

/*
 * Applies rule 1 to the directory entry `key`, which has not changed after
 * `latest`. The undo records are more exact if the directory is busy.
 */
static int note_name(struct search *s, const struct key *key, uint64_t latest)
{
	const struct store_view present = present_of(s->view);
	uint64_t changed = 0;
	struct walk undo;
	struct key prefix;
	int rv;

	key_undo(&prefix, FAMILY_DENTRY, key, 0);
	prefix.len -= sizeof(uint64_t); /* The tag. */
	walk_begin(&undo, s->store, &present, FAMILY_HISTORY, &prefix);
	for (uint64_t n = 0; (rv = walk_next(&undo)) > 0; n++) {
		const uint64_t tag =
			bytes_get_be64(undo.key.bytes + prefix.len);

		if (tag > latest) {
			break;
		}
		if (n == s->budget) {
			changed = latest;
			break;
		}
		changed = tag;
	}
	walk_end(&undo);
	s->since = MAX(s->since, changed);
	return MIN(rv, 0);
}

/* Errors: -ENOENT the tree lacks the path. */
static int note_names(struct search *s, const char *path)
{
	struct inode dir;
	int rv = store_getattr(s->store, s->view, STORE_ROOT_INO, &dir);

	while (rv == 0 && *path != '\0') {
		const size_t len = strcspn(path, "/");
		struct inode child = dir;
		const int found = store_lookup(s->store, s->view, dir.ino, path,
					       len, &child);
		struct key key;

		if (found != 0 && found != -ENOENT) {
			return found == -ENOTDIR || found == -ENAMETOOLONG
				       ? -ENOENT
				       : found;
		}
		key_dentry(&key, dir.ino, path, len);
		rv = note_name(s, &key, MIN(dir.revision, child.revision));
		rv = rv != 0 ? rv : found;
		dir = child;
		path += len + (path[len] == '/');
	}
	return rv;
}

/* Applies rule 2. */
static int note_inodes(struct search *s, const char *path)
{
	struct subtree_entry entry;
	struct subtree *tree = NULL;
	int rv = subtree_open(&tree, s->store, s->view, path, "", BATCH_BYTES);

	for (uint64_t n = 0; rv == 0; n++) {
		rv = subtree_next(tree, &entry);
		if (rv == 0) {
			break;
		}
		if (n == s->budget || rv == -ENAMETOOLONG) {
			s->since = s->view->revision;
			rv = 0;
			break;
		}
		if (rv > 0) {
			s->since = MAX(s->since, entry.inode.revision);
		}
		rv = rv > 0 || rv == -EAGAIN ? 0 : rv;
	}
	subtree_close(tree);
	return rv;
}

int history_find_quiet(struct history *history, uint64_t tree, const char *path,
		       uint64_t budget, uint64_t *since)
{
	struct search s = {history->store, NULL, budget, *since};
	int rv = history_view_open(s.store, tree, &s.view);

	if (rv != 0) {
		return rv;
	}
	rv = note_names(&s, path);
	if (rv == 0) {
		rv = note_inodes(&s, path);
	}
	store_view_close(s.store, s.view);
	*since = s.since;
	return rv == -ENOENT ? 0 : rv;
}

int history_find_later(struct history *history, uint64_t revision, unsigned n,
		       uint64_t *out)
{
	struct history_event e;
	struct walk walk;
	struct key key;
	int rv = history_event_from(history,
				    MAX(revision, history->horizon + 1), &e);

	if (rv != 0) {
		return rv;
	}
	key_history(&key, HISTORY_EVENT);
	walk_begin(&walk, history->store, history->view, FAMILY_HISTORY, &key);
	key_history_of(&key, HISTORY_EVENT, e.last + 1);
	walk_seek(&walk, &key);
	while ((rv = walk_next(&walk)) > 0 && n > 1) {
		n--;
	}
	walk_end(&walk);
	if (rv <= 0) {
		return rv == 0 ? -ENODATA : rv;
	}
	rv = history_event_from(history, key_history_number(&walk.key, 0), &e);
	*out = e.last;
	return rv;
}
