/*
 * Extended attributes, as setxattr(2) and ext4 have them: the rules of their
 * commands, and reading them beside the apply thread.
 *
 * An attribute is a record of its own, whose key is the inode's number and the
 * name. A record at the number alone holds the totals, so that an inode without
 * attributes is known by one key, no list becomes longer than listxattr(2) can
 * return, and the bytes can be subtracted when the inode goes.
 *
 * Namespaces are `user`, of files and directories, and `trusted`; who may use
 * them is decided by the kernel before it asks. All others do not exist here:
 * a capability or an ACL that was stored and not obeyed would be a lie.
 *
 * Thread: apply for the rules, any for reading.
 */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/check.h"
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

bool store_xattr_fits(uint32_t mode, const char *name, size_t len)
{
	return S_ISREG(mode) || S_ISDIR(mode) ||
	       !begins_with(name, len, user_prefix);
}

bool store_xattr_is_trusted(const char *name)
{
	return begins_with(name, strlen(name), trusted_prefix);
}

/* ---- Totals --------------------------------------------------------- */

/* All 0 if there are none. */
static int get_totals(struct txn *txn, uint64_t ino,
		      struct record_xattrs *totals)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	key_xattr(&key, ino, NULL, 0);
	rv = txn_get(txn, FAMILY_XATTR, &key, &value, &len);
	if (rv == -ENOENT) {
		*totals = (struct record_xattrs){.n = 0};
		return 0;
	}
	if (rv == 0 && record_xattrs_decode(totals, value, len) != 0) {
		return store_damaged(txn->store, FAMILY_XATTR, &key);
	}
	return rv;
}

static void put_totals(struct txn *txn, uint64_t ino,
		       const struct record_xattrs *totals)
{
	uint8_t record[RECORD_XATTRS_LEN];
	struct key key;

	key_xattr(&key, ino, NULL, 0);
	if (totals->n == 0) {
		txn_delete(txn, FAMILY_XATTR, &key);
		return;
	}
	record_xattrs_encode(totals, record);
	txn_put(txn, FAMILY_XATTR, &key, record, sizeof(record));
}

static void count_bytes(struct txn *txn, struct record_xattrs *totals,
			uint64_t more, uint64_t less)
{
	totals->bytes = totals->bytes + more - less;
	txn->state.bytes = txn->state.bytes + more - less;
}

/* ---- Rules ---------------------------------------------------------- */

/* What a command is about. */
struct place {
	struct record_inode inode;
	struct record_xattrs totals;
	struct key key;
	size_t old_len; /* Of the value that there is. */
	bool exists;
};

static int find_attribute(struct txn *txn, const struct command *cmd,
			  struct place *place)
{
	const uint8_t *value;
	int rv = get_totals(txn, cmd->ino, &place->totals);

	if (rv != 0) {
		return rv;
	}
	key_xattr(&place->key, cmd->ino, cmd->name, cmd->name_len);
	place->exists = false;
	place->old_len = 0;
	rv = txn_get(txn, FAMILY_XATTR, &place->key, &value, &place->old_len);
	if (rv == -ENOENT) {
		return 0;
	}
	if (rv == 0 &&
	    (place->old_len > COMMAND_XATTR_MAX || place->totals.n == 0 ||
	     place->totals.bytes < cmd->name_len + place->old_len)) {
		return store_damaged(txn->store, FAMILY_XATTR, &place->key);
	}
	place->exists = rv == 0;
	return rv;
}

/* Finds inode and attribute, or refuses. */
static int begin_change(struct txn *txn, const struct command *cmd,
			struct place *place, struct command_result *out)
{
	int rv = store_xattr_check(cmd->name, cmd->name_len);

	if (rv == 0 && cmd->data_len > COMMAND_XATTR_MAX) {
		rv = -E2BIG;
	}
	if (rv != 0) {
		return refuse(out, rv);
	}
	rv = txn_get_inode(txn, cmd->ino, &place->inode);
	if (rv == -ENOENT) {
		return refuse(out, -ENOENT);
	}
	if (rv == 0 && !store_xattr_fits(place->inode.attr.mode, cmd->name,
					 cmd->name_len)) {
		return refuse(out, -EPERM);
	}
	return rv != 0 ? rv : find_attribute(txn, cmd, place);
}

/* In the list of names, and in the quota. */
static int check_room(struct txn *txn, const struct command *cmd,
		      const struct place *place, struct command_result *out)
{
	if (place->exists) {
		return tree_check_bytes(txn, place->old_len, cmd->data_len,
					out);
	}
	if (cmd->name_len + 1U >
	    STORE_XATTR_LIST_MAX - place->totals.list_len) {
		return refuse(out, -ENOSPC);
	}
	return tree_check_bytes(txn, 0, (uint64_t)cmd->name_len + cmd->data_len,
				out);
}

static void end_change(struct txn *txn, struct place *place,
		       struct command_result *out)
{
	put_totals(txn, place->inode.attr.ino, &place->totals);
	place->inode.attr.ctime_ns = txn->time_ns;
	txn_put_inode(txn, &place->inode);
	out->inode = place->inode.attr;
}

int xattr_set(struct txn *txn, const struct command *cmd,
	      struct command_result *out)
{
	struct place place;
	int rv = begin_change(txn, cmd, &place, out);

	if (rv != 0) {
		return rv;
	}
	if (place.exists && (cmd->flags & COMMAND_XATTR_CREATE) != 0) {
		return refuse(out, -EEXIST);
	}
	if (!place.exists && (cmd->flags & COMMAND_XATTR_REPLACE) != 0) {
		return refuse(out, -ENODATA);
	}
	rv = check_room(txn, cmd, &place, out);
	if (rv != 0) {
		return rv;
	}
	if (place.exists) {
		count_bytes(txn, &place.totals, cmd->data_len, place.old_len);
	} else {
		place.totals.n++;
		place.totals.list_len += cmd->name_len + 1U;
		count_bytes(txn, &place.totals,
			    (uint64_t)cmd->name_len + cmd->data_len, 0);
	}
	txn_put_borrowed(txn, FAMILY_XATTR, &place.key, cmd->data,
			 cmd->data_len);
	end_change(txn, &place, out);
	return 0;
}

int xattr_remove(struct txn *txn, const struct command *cmd,
		 struct command_result *out)
{
	struct place place;
	int rv = begin_change(txn, cmd, &place, out);

	if (rv != 0) {
		return rv;
	}
	if (!place.exists) {
		return refuse(out, -ENODATA);
	}
	place.totals.n--;
	place.totals.list_len -= cmd->name_len + 1U;
	count_bytes(txn, &place.totals, 0, cmd->name_len + place.old_len);
	txn_delete(txn, FAMILY_XATTR, &place.key);
	end_change(txn, &place, out);
	return 0;
}

int xattr_bytes(struct txn *txn, uint64_t ino, uint64_t *bytes)
{
	struct record_xattrs totals;
	int rv = get_totals(txn, ino, &totals);

	*bytes = rv == 0 ? totals.bytes : 0;
	return rv;
}

int xattr_remove_all(struct txn *txn, uint64_t ino)
{
	struct record_xattrs totals;
	int rv = get_totals(txn, ino, &totals);

	if (rv != 0 || totals.n == 0) {
		return rv;
	}
	txn->state.bytes -= totals.bytes;
	return txn_drop_xattrs(txn, ino);
}

/* ---- Reading -------------------------------------------------------- */

/*
 * One record: the length of its value, which is in buf if it fits there.
 * -ENODATA: there is no such record.
 */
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
		n = store_damaged(store, FAMILY_XATTR, key);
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

/* `prefix` is the key of the totals, which come first. */
static ssize_t list_names(struct store *store, const struct store_view *view,
			  const struct key *prefix, char *buf)
{
	size_t used = 0;
	struct walk walk;
	size_t len;
	int rv;

	/* A walk sees one state, also without a snapshot. */
	walk_begin(&walk, store, view, FAMILY_XATTR, prefix);
	while ((rv = walk_next(&walk)) > 0) {
		len = walk.key_len - prefix->len;
		if (len == 0) {
			continue;
		}
		if (len > COMMAND_NAME_MAX ||
		    len + 1 > STORE_XATTR_LIST_MAX - used) {
			rv = store_damaged(store, FAMILY_XATTR, &walk.key);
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
	if (n < 0) {
		return n;
	}
	return list_names(store, view, &key, buf);
}
