/*
 * Derives the events of a log entry and gives each its revision. They wait in
 * the delta until its changes are visible.
 *
 * A path comes from the name index, one step for each level, and depends only
 * on replicated records.
 */
#include <string.h>

#include <utlist.h>

#include "store/format/version.h"
#include "store/fsm/rules.h"

/* A name, and the inode that it refers to. */
struct position {
	uint64_t ino;
	struct record_name name; /* Unused for the root. */
};

static int go_up(struct delta *delta, struct position *at)
{
	at->ino = at->name.parent;
	return at->ino == STORE_ROOT_INO
		       ? 0
		       : names_get_ancestor(delta, at->ino, &at->name);
}

/*
 * Computes the length of a path with a separator after each name. Returns 1 if
 * the path is deeper than TREE_DEPTH_MAX allows.
 */
static int measure(struct delta *delta, struct position at, size_t *size)
{
	const bool is_limited =
		delta->cluster_version >= CLUSTER_VERSION_DEPTH_LIMIT;
	struct key key;
	int rv = 0;

	*size = 0;
	for (uint64_t n = 0; rv == 0 && at.ino != STORE_ROOT_INO; n++) {
		if (n > delta->state.inodes) { /* A cycle. */
			key_inode(&key, at.ino);
			return store_note_corruption(delta->store, FAMILY_NAME,
						     &key);
		}
		if (is_limited && n > TREE_DEPTH_MAX) {
			return 1;
		}
		*size += at.name.len + 1;
		rv = go_up(delta, &at);
	}
	return rv;
}

/* Writes a path of `size` bytes, including the NUL, from its end. */
static int write_path(struct delta *delta, struct position at, char *path,
		      size_t size)
{
	char separator = '\0';
	int rv = 0;

	while (rv == 0 && at.ino != STORE_ROOT_INO) {
		if (at.name.bytes == NULL) {
			rv = names_get(delta, at.ino, &at.name);
			continue;
		}
		path[--size] = separator;
		separator = '/';
		size -= at.name.len;
		memcpy(path + size, at.name.bytes, at.name.len);
		rv = go_up(delta, &at);
	}
	return rv;
}

/* Completes `event` with the path of `at`, and appends it. */
static int append(struct delta *delta, struct event event, struct position at)
{
	const uint64_t changed = at.ino;
	struct delta_event *item;
	size_t size;
	int rv = measure(delta, at, &size);

	if (rv > 0) {
		at.ino = STORE_ROOT_INO;
		size = 0;
	}
	while (rv == 0 && size > EVENT_PATH_MAX + 1) {
		size -= at.name.len + 1;
		rv = go_up(delta, &at);
	}
	if (rv < 0) {
		return rv;
	}
	if (at.ino != changed) {
		event.op = EVENT_MODIFY;
		event.type = S_IFDIR;
	}
	item = check_malloc(sizeof(*item) + size);
	event.ino = at.ino;
	event.parent = size == 0 ? 0 : at.name.parent;
	event.path = size == 0 ? "." : item->path;
	event.path_len = size == 0 ? 1 : size - 1;
	item->event = event;
	item->node_id = delta->node_id;
	item->uid = delta->caller_uid;
	DL_APPEND(delta->events, item);
	return write_path(delta, at, item->path, size);
}

/*
 * If one path of a rename was too long, its event has become an EVENT_MODIFY of
 * a parent. This turns the other half into a plain creation or deletion.
 */
static void unpair_move(struct event *from, struct event *to)
{
	if (from->op != EVENT_MOVED_FROM && to->op == EVENT_MOVED_TO) {
		to->op = EVENT_CREATE;
	} else if (from->op == EVENT_MOVED_FROM && to->op != EVENT_MOVED_TO) {
		from->op = EVENT_DELETE;
	}
}

void event_stamp(const struct delta *delta, struct record_inode *inode)
{
	if (delta->cluster_version >= CLUSTER_VERSION_EVENTS) {
		inode->attr.revision = delta->state.revision;
		inode->attr.mod_node = delta->node_id;
		inode->attr.mod_uid = delta->caller_uid;
	}
}

int event_report(struct delta *delta, enum event_op op,
		 struct record_inode *inode, const struct record_name *name)
{
	const struct event event = {
		.revision = delta->state.revision + 1,
		.origin = delta->origin,
		.op = op,
		.has_one_name = inode->attr.nlink == 1,
		.type = inode->attr.mode & S_IFMT,
	};
	struct position at = {.ino = inode->attr.ino};
	int rv = 0;

	if (delta->cluster_version < CLUSTER_VERSION_EVENTS ||
	    delta->see_orphans) {
		return 0;
	}
	if (name != NULL) {
		at.name = *name;
	} else if (at.ino != STORE_ROOT_INO) {
		rv = names_get(delta, at.ino, &at.name);
	}
	if (rv == 0) {
		rv = append(delta, event, at);
	}
	if (rv != 0) {
		return rv;
	}
	if (op == EVENT_MOVED_TO) {
		struct delta_event *last = delta->events->prev;

		unpair_move(&last->prev->event, &last->event);
	}
	delta->state.revision++;
	event_stamp(delta, inode);
	return 0;
}

void event_deliver(const struct delta *delta)
{
	const struct store_config *config = &delta->store->config;

	for (const struct delta_event *item = delta->events; item != NULL;
	     item = item->next) {
		config->event_cb(config->ctx, &item->event);
	}
}

uint64_t store_revision(const struct store *store)
{
	return atomic_load(&store->revision);
}
