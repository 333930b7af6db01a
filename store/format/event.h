/*
 * An event reports one change of one path. From CLUSTER_VERSION_EVENTS on,
 * every change of the tree raises at least one.
 *
 * Each event has a revision of its own, one higher than that of the previous
 * event, and every node derives the same events from the log. The revision of
 * the tree is that of its last event. Only the upgrade, a restore or a recovery
 * skips revisions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

enum {
	EVENT_PATH_MAX = 4095,
	/* The name of a user for whom a caller claims to act, as under sudo. */
	EVENT_CLAIM_MAX = 64,
	/*
	 * The most levels of directories that EVENT_PATH_MAX bytes can name.
	 * From CLUSTER_VERSION_DEPTH_LIMIT on, no rule walks further up, and
	 * none puts a directory deeper. A rename can still move subdirectories
	 * below that depth.
	 */
	TREE_DEPTH_MAX = 2048,
};

/* The attribute in which huffctl lock records a clean exit. */
#define EVENT_LOCK_XATTR "user.huffctl.ended"

enum event_op {
	EVENT_CREATE = 1, /* A new name, with the file's first contents. */
	EVENT_MODIFY,     /* The contents or the size. */
	/* The mode, the owner, the times or an extended attribute. */
	EVENT_ATTRIB,
	EVENT_DELETE,
	EVENT_MOVED_FROM, /* The next event is its EVENT_MOVED_TO. */
	EVENT_MOVED_TO,   /* May replace a file of that name. */
};

struct event {
	uint64_t revision;
	uint64_t ino;
	uint64_t parent;   /* The directory of `path`; 0 for the root. */
	uint64_t replaced; /* The inode that a rename unlinked there, or 0. */
	/*
	 * The session whose system call made this very change, so that its
	 * kernel knows of it. 0 for transactions and expiry.
	 */
	uint64_t origin;
	enum event_op op;
	/* From CLUSTER_VERSION_LOCK_RECORDS on: EVENT_LOCK_XATTR has changed.
	 */
	bool is_lock_record;
	bool has_one_name; /* False if unknown, as in the history. */
	uint32_t type;     /* S_IFREG, S_IFDIR, ... */
	/*
	 * NUL-terminated and relative to the root, which is ".". A change at a
	 * path longer than EVENT_PATH_MAX is reported as EVENT_MODIFY of the
	 * deepest directory that fits, or of the root if the parent is deeper
	 * than TREE_DEPTH_MAX.
	 */
	const char *path;
	size_t path_len;
};

/* Returns true if the event may have changed a file under other names too. */
static inline bool event_may_reach_links(const struct event *event)
{
	return (event->op == EVENT_MODIFY || event->op == EVENT_ATTRIB) &&
	       !S_ISDIR(event->type) && !event->has_one_name &&
	       !event->is_lock_record;
}
