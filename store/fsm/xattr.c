/*
 * Extended attributes, with the semantics of setxattr(2) on ext4: the SETXATTR
 * and REMOVEXATTR commands, and the read functions.
 *
 * Each attribute is one record, keyed by inode number and name. A record keyed
 * by the inode number alone holds the totals. It shows with one read whether an
 * inode has attributes, keeps the list within the limit of listxattr(2), and
 * gives the size to subtract when the inode is deleted.
 *
 * Only the namespaces `user` (on files and directories) and `trusted` are
 * supported, and the kernel checks access to them. Others are refused, because
 * stored ACLs and capabilities would not be enforced.
 *
 * Thread: apply for the commands, any for reading.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "store/format/version.h"
#include "store/fsm/rules.h"

static const char user_prefix[] = "user.";
static const char trusted_prefix[] = "trusted.";

/* ---- Names ---------------------------------------------------------- */

static bool begins_with(const char *name, size_t len, const char *prefix)
{
	size_t prefix_len = strlen(prefix);

	return len >= prefix_len && memcmp(name, prefix, prefix_len) == 0;
}

int store_xattr_check(const char *name, size_t len)
{
	size_t prefix_len;

	if (begins_with(name, len, user_prefix)) {
		prefix_len = sizeof(user_prefix) - 1;
	} else if (begins_with(name, len, trusted_prefix)) {
		prefix_len = sizeof(trusted_prefix) - 1;
	} else {
		return -EOPNOTSUPP;
	}
	if (len > COMMAND_NAME_MAX) {
		return -ERANGE;
	}
	return len == prefix_len ? -EINVAL : 0;
}

bool store_xattr_allowed(uint32_t mode, const char *name, size_t len)
{
	return S_ISREG(mode) || S_ISDIR(mode) ||
	       !begins_with(name, len, user_prefix);
}

bool store_xattr_is_trusted(const char *name)
{
	return begins_with(name, strlen(name), trusted_prefix);
}

/* ---- Totals --------------------------------------------------------- */

/* Reads an inode's totals, which are 0 if it has no attributes. */
static int get_totals(struct delta *delta, uint64_t ino,
		      struct record_xattrs *totals)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_xattr(&key, ino, NULL, 0);
	rv = delta_get(delta, FAMILY_XATTR, &key, &value, &len);
	if (rv == -ENOENT) {
		*totals = (struct record_xattrs){.n = 0};
		return 0;
	}
	if (rv == 0 && record_xattrs_decode(totals, value, len) != 0) {
		return store_note_corruption(delta->store, FAMILY_XATTR, &key);
	}
	return rv;
}

static void put_totals(struct delta *delta, uint64_t ino,
		       const struct record_xattrs *totals)
{
	uint8_t record[RECORD_XATTRS_LEN];
	struct key key;

	key_xattr(&key, ino, NULL, 0);
	if (totals->n == 0) {
		delta_delete(delta, FAMILY_XATTR, &key);
		return;
	}
	record_xattrs_encode(totals, record);
	delta_put(delta, FAMILY_XATTR, &key, record, sizeof(record));
}

static void count_bytes(struct delta *delta, struct record_xattrs *totals,
			uint64_t more, uint64_t less)
{
	totals->bytes = totals->bytes + more - less;
	delta->state.bytes = delta->state.bytes + more - less;
}

/* ---- Rules ---------------------------------------------------------- */

/* The inode and attribute that a command changes. */
struct xattr_change {
	struct record_inode inode;
	struct record_xattrs totals;
	struct key key;
	size_t old_len; /* Length of the current value. */
	bool exists;
};

static int find_attribute(struct delta *delta, const struct command *cmd,
			  struct xattr_change *change)
{
	const uint8_t *value;
	int rv = get_totals(delta, cmd->ino, &change->totals);

	if (rv != 0) {
		return rv;
	}
	key_xattr(&change->key, cmd->ino, cmd->name, cmd->name_len);
	change->exists = false;
	change->old_len = 0;
	rv = delta_get(delta, FAMILY_XATTR, &change->key, &value,
		       &change->old_len);
	if (rv == -ENOENT) {
		return 0;
	}
	if (rv == 0 &&
	    (change->old_len > COMMAND_XATTR_MAX || change->totals.n == 0 ||
	     change->totals.bytes < cmd->name_len + change->old_len)) {
		return store_note_corruption(delta->store, FAMILY_XATTR,
					     &change->key);
	}
	change->exists = rv == 0;
	return rv;
}

/* Validates the command and looks up its inode and attribute. */
static int begin_change(struct delta *delta, const struct command *cmd,
			struct xattr_change *change, struct command_result *out)
{
	int rv = store_xattr_check(cmd->name, cmd->name_len);

	if (rv == 0 && cmd->data_len > COMMAND_XATTR_MAX) {
		rv = -E2BIG;
	}
	if (rv != 0) {
		return refuse(out, rv);
	}
	rv = tree_get_inode(delta, cmd->ino, &change->inode, out);
	if (rv == 0 && !store_xattr_allowed(change->inode.attr.mode, cmd->name,
					    cmd->name_len)) {
		return refuse(out, -EPERM);
	}
	return rv != 0 ? rv : find_attribute(delta, cmd, change);
}

/* Returns whether the name list or the total size would exceed its limit. */
static bool exceeds_limits(const struct delta *delta, const struct command *cmd,
			   const struct xattr_change *change)
{
	if (change->exists) {
		return delta_exceeds_quota(delta, change->old_len,
					   cmd->data_len);
	}
	return cmd->name_len + 1U >
		       STORE_XATTR_LIST_MAX - change->totals.list_len ||
	       delta_exceeds_quota(delta, 0,
				   (uint64_t)cmd->name_len + cmd->data_len);
}

static int end_change(struct delta *delta, const struct command *cmd,
		      struct xattr_change *change, struct command_result *out)
{
	const uint64_t before = delta->state.revision;
	int rv;

	put_totals(delta, change->inode.attr.ino, &change->totals);
	change->inode.attr.ctime_ns = delta->time_ns;
	rv = tree_put_changed(delta, EVENT_ATTRIB, &change->inode, out);
	if (delta->state.revision > before &&
	    delta->cluster_version >= CLUSTER_VERSION_LOCK_RECORDS &&
	    cmd->name_len == strlen(EVENT_LOCK_XATTR) &&
	    begins_with(cmd->name, cmd->name_len, EVENT_LOCK_XATTR)) {
		struct event *event = &delta->events->prev->event;

		/*
		 * If the path is too long, the event is a parent's
		 * EVENT_MODIFY, and gets no mark.
		 */
		event->is_lock_record = event->op == EVENT_ATTRIB;
	}
	return rv;
}

int xattr_set(struct delta *delta, const struct command *cmd,
	      struct command_result *out)
{
	struct xattr_change change;
	int rv = begin_change(delta, cmd, &change, out);

	if (rv != 0) {
		return rv;
	}
	if (change.exists && (cmd->flags & COMMAND_XATTR_CREATE) != 0) {
		return refuse(out, -EEXIST);
	}
	if (!change.exists && (cmd->flags & COMMAND_XATTR_REPLACE) != 0) {
		return refuse(out, -ENODATA);
	}
	if (exceeds_limits(delta, cmd, &change)) {
		return refuse(out, -ENOSPC);
	}
	if (change.exists) {
		count_bytes(delta, &change.totals, cmd->data_len,
			    change.old_len);
	} else {
		change.totals.n++;
		change.totals.list_len += cmd->name_len + 1U;
		count_bytes(delta, &change.totals,
			    (uint64_t)cmd->name_len + cmd->data_len, 0);
	}
	delta_put_borrowed(delta, FAMILY_XATTR, &change.key, cmd->data,
			   cmd->data_len);
	return end_change(delta, cmd, &change, out);
}

static void delete_attribute(struct delta *delta, const struct command *cmd,
			     struct xattr_change *change)
{
	change->totals.n--;
	change->totals.list_len -= cmd->name_len + 1U;
	count_bytes(delta, &change->totals, 0, cmd->name_len + change->old_len);
	delta_delete(delta, FAMILY_XATTR, &change->key);
}

int xattr_remove(struct delta *delta, const struct command *cmd,
		 struct command_result *out)
{
	struct xattr_change change;
	int rv = begin_change(delta, cmd, &change, out);

	if (rv != 0) {
		return rv;
	}
	if (!change.exists) {
		return refuse(out, -ENODATA);
	}
	delete_attribute(delta, cmd, &change);
	return end_change(delta, cmd, &change, out);
}

int xattr_exists(struct delta *delta, uint64_t ino, const char *name)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_xattr(&key, ino, name, strlen(name));
	rv = delta_get(delta, FAMILY_XATTR, &key, &value, &len);
	return rv < 0 && rv != -ENOENT ? rv : rv == 0;
}

int xattr_discard(struct delta *delta, uint64_t ino, const char *name)
{
	const struct command cmd = {
		.ino = ino, .name = name, .name_len = (uint16_t)strlen(name)};
	struct xattr_change change;
	int rv = find_attribute(delta, &cmd, &change);

	if (rv == 0 && change.exists) {
		delete_attribute(delta, &cmd, &change);
		put_totals(delta, ino, &change.totals);
	}
	return rv;
}

int xattr_bytes(struct delta *delta, uint64_t ino, uint64_t *bytes)
{
	struct record_xattrs totals;
	int rv = get_totals(delta, ino, &totals);

	*bytes = rv == 0 ? totals.bytes : 0;
	return rv;
}

int xattr_remove_all(struct delta *delta, uint64_t ino)
{
	struct record_xattrs totals;
	int rv = get_totals(delta, ino, &totals);

	if (rv != 0 || totals.n == 0) {
		return rv;
	}
	delta->state.bytes -= totals.bytes;
	return delta_drop_xattrs(delta, ino);
}

/* ---- Reading -------------------------------------------------------- */

/* Like store_getxattr(), but for any record, and without checking the inode. */
static ssize_t get_record(struct store *store, const struct store_view *view,
			  const struct key *key, void *buf, size_t size)
{
	struct db_value value;
	ssize_t n;
	int rv = store_get(store, view, FAMILY_XATTR, key, &value);

	if (rv != 0) {
		return rv == -ENOENT ? -ENODATA : rv;
	}
	n = (ssize_t)value.len;
	if (value.len > COMMAND_XATTR_MAX) {
		n = store_note_corruption(store, FAMILY_XATTR, key);
	} else if (value.len > 0 && value.len <= size) {
		memcpy(buf, value.bytes, value.len);
	}
	db_value_free(&value);
	return n;
}

ssize_t store_getxattr(struct store *store, const struct store_view *view,
		       uint64_t ino, const char *name, void *buf, size_t size)
{
	size_t name_len = strlen(name);
	struct store_view newest;
	struct inode inode;
	struct key key;
	ssize_t n = store_xattr_check(name, name_len);
	int rv;

	if (n != 0) {
		return n;
	}
	if (view == NULL) {
		view_newest(store, &newest);
		n = store_getxattr(store, &newest, ino, name, buf, size);
		view_newest_close(store, &newest);
		return n;
	}
	key_xattr(&key, ino, name, name_len);
	n = get_record(store, view, &key, buf, size);
	if (n == -ENODATA) {
		rv = store_getattr(store, view, ino, &inode);
		return rv != 0 ? rv : -ENODATA;
	}
	return n;
}

/* Lists the names. `prefix` is the key of the totals, which are skipped. */
static ssize_t list_names(struct store *store, const struct store_view *view,
			  const struct key *prefix, char *buf)
{
	size_t used = 0;
	struct walk walk;
	size_t len;
	int rv;

	/* An iterator is consistent even without a snapshot. */
	walk_begin(&walk, store, view, FAMILY_XATTR, prefix);
	while ((rv = walk_next(&walk)) > 0) {
		len = walk.key_len - prefix->len;
		if (len == 0) {
			continue;
		}
		if (len > COMMAND_NAME_MAX ||
		    len + 1 > STORE_XATTR_LIST_MAX - used) {
			rv = store_note_corruption(store, FAMILY_XATTR,
						   &walk.key);
			break;
		}
		memcpy(buf + used, walk.key.bytes + prefix->len, len);
		buf[used + len] = '\0';
		used += len + 1;
	}
	walk_end(&walk);
	return rv < 0 ? rv : (ssize_t)used;
}

ssize_t store_listxattr(struct store *store, const struct store_view *view,
			uint64_t ino, char buf[STORE_XATTR_LIST_MAX])
{
	uint8_t totals[RECORD_XATTRS_LEN];
	struct store_view newest;
	struct inode inode;
	struct key key;
	ssize_t n;

	if (view == NULL) {
		view_newest(store, &newest);
		n = store_listxattr(store, &newest, ino, buf);
		view_newest_close(store, &newest);
		return n;
	}
	key_xattr(&key, ino, NULL, 0);
	n = get_record(store, view, &key, totals, sizeof(totals));
	if (n == -ENODATA) {
		return store_getattr(store, view, ino, &inode);
	}
	if (n >= 0 && buf == NULL) {
		return -ERANGE;
	}
	return n < 0 ? n : list_names(store, view, &key, buf);
}
