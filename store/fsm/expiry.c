/*
 * Files that expire: the SET_EXPIRY and EXPIRE commands, and the read
 * functions.
 *
 * A file with a TTL or a session has one record, keyed by its inode number, so
 * expiry follows renames. It has exactly one link, whose name the name index
 * supplies. The rules read the records from store->expiring, and write them
 * both there and to the database.
 *
 * An expiry unlinks the file for the user who asked for it. That user's right
 * to do so is checked when the setting is made and again when it takes effect,
 * because the file may have moved and its directory may have changed.
 *
 * From cluster version 5 on, a SETATTR that replaces an owner other than root
 * deletes the record. SESSION_OPEN and SESSION_EXPIRE unlink the files whose
 * session no longer exists, in the order of their inode numbers.
 *
 * No rule looks at a clock. The leader decides when a TTL has run out; see
 * cluster/client/file_expiry.h.
 *
 * Thread: apply for the commands, any for reading.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/format/version.h"
#include "store/fsm/rules.h"

/* ---- Records -------------------------------------------------------- */

static struct record_expiry get_record(const struct delta *delta, uint64_t ino)
{
	return expiry_table_get(&delta->store->expiring, ino);
}

void expiry_forget(struct delta *delta, uint64_t ino)
{
	struct key key;

	if (!delta->is_trial &&
	    expiry_table_remove(&delta->store->expiring, ino)) {
		key_inode(&key, ino);
		undo_save(delta, FAMILY_EXPIRY, &key);
		delta_delete(delta, FAMILY_EXPIRY, &key);
	}
}

/* Writes a record and restarts its TTL, or deletes an empty one. */
static void put_record(struct delta *delta, uint64_t ino,
		       struct record_expiry expiry)
{
	const struct record_expiry old = get_record(delta, ino);
	uint8_t record[RECORD_EXPIRY_MAX];
	struct key key;

	if (expiry.ttl_ms == 0 && expiry.session == 0) {
		expiry_forget(delta, ino);
		return;
	}
	expiry.renewed = delta->index;
	expiry_table_put(&delta->store->expiring, ino, &expiry, clock_ms());
	key_inode(&key, ino);
	/* The history records a changed TTL or session, but no renewal. */
	if (expiry.ttl_ms != old.ttl_ms || expiry.session != old.session) {
		undo_save(delta, FAMILY_EXPIRY, &key);
	}
	delta_put(delta, FAMILY_EXPIRY, &key, record,
		  record_expiry_encode(&expiry, record));
}

bool expiry_is_set(const struct delta *delta, uint64_t ino)
{
	const struct record_expiry expiry = get_record(delta, ino);

	return expiry.ttl_ms != 0 || expiry.session != 0;
}

void expiry_renew(struct delta *delta, uint64_t ino)
{
	const struct record_expiry expiry = get_record(delta, ino);

	if (expiry.ttl_ms != 0 && !delta->is_trial) {
		put_record(delta, ino, expiry);
	}
}

void expiry_disown(struct delta *delta, uint64_t ino, uint32_t owner)
{
	if (owner != 0 &&
	    delta->cluster_version >= CLUSTER_VERSION_USER_EXPIRY) {
		expiry_forget(delta, ino);
	}
}

int expiry_load(struct store *store)
{
	const uint64_t now_ms = clock_ms();
	struct record_expiry expiry;
	struct walk walk;
	int rv;

	walk_begin(&walk, store, &store->newest, FAMILY_EXPIRY, NULL);
	while ((rv = walk_next(&walk)) > 0) {
		if (walk.key_len != sizeof(uint64_t) ||
		    record_expiry_decode(&expiry, walk.value, walk.len) != 0) {
			rv = store_note_corruption(store, FAMILY_EXPIRY,
						   &walk.key);
			break;
		}
		expiry_table_put(&store->expiring,
				 bytes_get_be64(walk.key.bytes), &expiry,
				 now_ms);
	}
	walk_end(&walk);
	return rv;
}

/* ---- Users other than root ------------------------------------------ */

/*
 * Refuses with -EACCES unless the file's directory is the user's or is writable
 * by its group or others. The user's groups are not known here. A sticky bit
 * does not matter, because the user owns the file.
 */
static int check_directory(struct delta *delta, uint64_t ino, uint32_t uid,
			   struct command_result *out)
{
	struct record_name name;
	struct record_inode dir;
	int rv = names_get(delta, ino, &name);

	if (rv == 0) {
		rv = tree_get_dir(delta, name.parent, &dir, out);
	}
	if (rv == 0 && dir.attr.uid != uid &&
	    (dir.attr.mode & (S_IWGRP | S_IWOTH)) == 0) {
		return refuse(out, -EACCES);
	}
	return rv;
}

/* Returns whether `used` plus `added` exceeds `quarters`/4 of a limit. */
static bool exceeds(struct expiry_count used, struct expiry_count added,
		    size_t quarters)
{
	return (added.files > 0 &&
		used.files + added.files > EXPIRY_FILES_MAX * quarters / 4) ||
	       (added.ephemeral > 0 &&
		used.ephemeral + added.ephemeral >
			EXPIRY_EPHEMERAL_MAX * quarters / 4);
}

static int check_share(const struct delta *delta, uint32_t uid,
		       struct expiry_count added, struct command_result *out)
{
	const struct expiry_table *table = &delta->store->expiring;
	const struct expiry_count root = expiry_table_count(table, 0);
	const struct expiry_count users = {table->n - root.files,
					   table->n_ephemeral - root.ephemeral};

	if (exceeds(expiry_table_count(table, uid), added, 2)) {
		out->value = EXPIRY_LIMIT_USER;
	} else if (exceeds(users, added, 3)) {
		out->value = EXPIRY_LIMIT_USERS;
	} else {
		return 0;
	}
	return refuse(out, -EDQUOT);
}

/* ---- Setting -------------------------------------------------------- */

int expiry_check(const struct delta *delta, const struct inode *inode,
		 bool ephemeral, struct expiry_count *added,
		 struct command_result *out)
{
	const struct expiry_table *table = &delta->store->expiring;
	const uint64_t ino = inode != NULL ? inode->ino : 0;

	if (inode != NULL && !S_ISREG(inode->mode)) {
		return refuse(out, S_ISDIR(inode->mode) ? -EISDIR : -EINVAL);
	}
	if (inode != NULL && inode->nlink > 1) {
		return refuse(out, -EMLINK);
	}
	added->files += expiry_is_set(delta, ino) ? 0 : 1;
	added->ephemeral +=
		ephemeral && get_record(delta, ino).session == 0 ? 1 : 0;
	if (table->n + added->files > EXPIRY_FILES_MAX ||
	    table->n_ephemeral + added->ephemeral > EXPIRY_EPHEMERAL_MAX) {
		return refuse(out, -EDQUOT);
	}
	return 0;
}

/*
 * Also deletes a stored extended attribute with the setting's name, which would
 * hide the setting.
 */
int expiry_put(struct delta *delta, uint64_t ino, struct record_expiry setting)
{
	struct record_expiry expiry = get_record(delta, ino);
	int rv = 0;

	CHECK(setting.ttl_ms <= EXPIRY_TTL_MAX_MS);
	expiry.uid = setting.uid;
	if (setting.ttl_ms != 0) {
		expiry.ttl_ms = setting.ttl_ms;
		rv = xattr_discard(delta, ino, EXPIRY_TTL_XATTR);
	}
	if (rv == 0 && setting.session != 0) {
		expiry.session = setting.session;
		rv = xattr_discard(delta, ino, EXPIRY_EPHEMERAL_XATTR);
	}
	put_record(delta, ino, expiry);
	return rv;
}

static bool sets_session(const struct command *cmd)
{
	return (cmd->flags & COMMAND_EPHEMERAL) != 0;
}

static const char *xattr_of(const struct command *cmd)
{
	return sets_session(cmd) ? EXPIRY_EPHEMERAL_XATTR : EXPIRY_TTL_XATTR;
}

/* Returns the user whose rights and share a SET_EXPIRY uses, or 0 for root. */
static uint32_t user_of(const struct delta *delta, const struct command *cmd)
{
	return (cmd->flags & COMMAND_BY_USER) != 0 &&
			       delta->cluster_version >=
				       CLUSTER_VERSION_USER_EXPIRY
		       ? cmd->uid
		       : 0;
}

static int check_setting(struct delta *delta, const struct command *cmd,
			 const struct inode *inode, struct command_result *out)
{
	const uint32_t uid = user_of(delta, cmd);
	struct expiry_count added = {0};
	int rv = expiry_check(delta, inode, sets_session(cmd), &added, out);

	if (rv != 0 || uid == 0) {
		return rv;
	}
	rv = check_directory(delta, cmd->ino, uid, out);
	return rv != 0 ? rv : check_share(delta, uid, added, out);
}

/*
 * Checks the caller's right, and the flags XATTR_CREATE and XATTR_REPLACE. For
 * those flags, a stored attribute of the same name counts as an existing
 * setting.
 */
static int check_request(struct delta *delta, const struct command *cmd,
			 const struct inode *inode, struct command_result *out)
{
	const struct record_expiry expiry = get_record(delta, cmd->ino);
	const bool is_set =
		(sets_session(cmd) ? expiry.session : expiry.ttl_ms) != 0;
	int stored = xattr_exists(delta, cmd->ino, xattr_of(cmd));
	const bool exists = is_set || stored > 0;

	if (stored < 0) {
		return stored;
	}
	if ((cmd->flags & COMMAND_BY_USER) != 0 && cmd->uid != inode->uid &&
	    (is_set || cmd->target != 0)) {
		return refuse(out, -EPERM);
	}
	if (exists && (cmd->flags & COMMAND_XATTR_CREATE) != 0) {
		return refuse(out, -EEXIST);
	}
	if (!exists && (cmd->flags & COMMAND_XATTR_REPLACE) != 0) {
		return refuse(out, -ENODATA);
	}
	return cmd->target != 0 ? check_setting(delta, cmd, inode, out) : 0;
}

static int clear(struct delta *delta, const struct command *cmd)
{
	struct record_expiry expiry = get_record(delta, cmd->ino);

	if (sets_session(cmd)) {
		expiry.session = 0;
	} else {
		expiry.ttl_ms = 0;
	}
	put_record(delta, cmd->ino, expiry);
	return xattr_discard(delta, cmd->ino, xattr_of(cmd));
}

int expiry_set(struct delta *delta, const struct command *cmd,
	       struct command_result *out)
{
	struct record_inode inode;
	int rv;

	if (delta->cluster_version < CLUSTER_VERSION_EXPIRY) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (cmd->target > EXPIRY_TTL_MAX_MS) {
		return refuse(out, -EINVAL);
	}
	rv = tree_get_inode(delta, cmd->ino, &inode, out);
	if (rv == 0) {
		rv = check_request(delta, cmd, &inode.attr, out);
	}
	if (rv != 0) {
		return rv;
	}
	if (cmd->target == 0) {
		rv = clear(delta, cmd);
	} else {
		const struct record_expiry setting = {
			.ttl_ms = sets_session(cmd) ? 0 : cmd->target,
			.session = sets_session(cmd) ? cmd->session : 0,
			.uid = user_of(delta, cmd),
		};

		rv = expiry_put(delta, cmd->ino, setting);
	}
	inode.attr.ctime_ns = delta->time_ns;
	return rv != 0 ? rv
		       : tree_put_changed(delta, EVENT_ATTRIB, &inode, out);
}

/* ---- Removing ------------------------------------------------------- */

static int unlink_file(struct delta *delta, uint64_t ino,
		       struct command_result *out)
{
	const bool has_ttl = get_record(delta, ino).ttl_ms != 0;
	struct command cmd = {.type = COMMAND_UNLINK};
	char bytes[COMMAND_NAME_MAX];
	struct record_name name;
	int rv = names_get(delta, ino, &name);

	if (rv != 0) {
		return rv;
	}
	cmd.parent = name.parent;
	cmd.name = memcpy(bytes, name.bytes, name.len);
	cmd.name_len = (uint16_t)name.len;
	rv = tree_remove(delta, &cmd, out);
	if (rv == 0 && has_ttl && !expiry_is_set(delta, ino)) {
		orphan_mark_expired(delta->store, ino);
	}
	return rv;
}

/* Deletes the file's expiry record, and keeps the file. */
static int spare_file(struct delta *delta, uint64_t ino,
		      struct command_result *out)
{
	struct record_inode inode;
	int rv = tree_get_inode(delta, ino, &inode, out);

	if (rv != 0) {
		return rv;
	}
	expiry_forget(delta, ino);
	inode.attr.ctime_ns = delta->time_ns;
	return tree_put_changed(delta, EVENT_ATTRIB, &inode, out);
}

/*
 * Unlinks a file that has an expiry record, if the user who set it may do so.
 * Otherwise only the record is deleted. Errors: -EBADMSG, -EIO.
 */
static int remove_file(struct delta *delta, uint64_t ino)
{
	const uint32_t uid = get_record(delta, ino).uid;
	struct command_result result = {.code = 0};
	struct key key;
	int rv = uid != 0 ? check_directory(delta, ino, uid, &result) : 0;

	delta->origin = 0;
	delta->node_id = 0;
	delta->caller_uid = STORE_UID_UNKNOWN;
	if (rv == 0) {
		rv = unlink_file(delta, ino, &result);
	} else if (result.code == -EACCES) {
		rv = spare_file(delta, ino, &result);
	}
	if (rv >= 0 && expiry_is_set(delta, ino)) {
		key_inode(&key, ino);
		return store_note_corruption(delta->store, FAMILY_EXPIRY, &key);
	}
	return rv;
}

int expiry_expire(struct delta *delta, const struct command *cmd,
		  struct command_result *out)
{
	struct bytes_reader r = bytes_reader_init(cmd->data, cmd->data_len);
	int rv = 0;

	if (delta->cluster_version < CLUSTER_VERSION_EXPIRY) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (r.left % sizeof(uint64_t) != 0 ||
	    r.left / sizeof(uint64_t) > EXPIRY_BATCH_MAX) {
		return refuse(out, -EINVAL);
	}
	while (rv == 0 && r.left > 0) {
		const uint64_t ino = bytes_get_u64(&r);
		const struct record_expiry expiry = get_record(delta, ino);

		if (expiry.ttl_ms != 0 && expiry.renewed <= cmd->target) {
			rv = remove_file(delta, ino);
		}
	}
	return rv;
}

int expiry_remove_abandoned(struct delta *delta)
{
	const struct expiry_table *table = &delta->store->expiring;
	uint64_t *inos;
	size_t n = 0;
	int rv = 0;

	if (table->n_ephemeral == 0) {
		return 0;
	}
	inos = check_calloc(table->n_ephemeral, sizeof(*inos));
	for (const struct expiring_file *file = table->files; file != NULL;
	     file = file->hh.next) {
		if (file->record.session != 0 &&
		    session_find(delta, file->record.session) == NULL) {
			inos[n++] = file->ino;
		}
	}
	/* Sort them, because the table's order differs between nodes. */
	qsort(inos, n, sizeof(*inos), compare_ids);
	for (size_t i = 0; rv == 0 && i < n; i++) {
		rv = remove_file(delta, inos[i]);
	}
	free(inos);
	return rv;
}

/* ---- Reading -------------------------------------------------------- */

int store_expiry(struct store *store, const struct store_view *view,
		 uint64_t ino, struct record_expiry *out)
{
	struct load l;

	*out = (struct record_expiry){0};
	key_inode(&l.key, ino);
	return load_begin(&l, store, view, FAMILY_EXPIRY)
		       ? load_end(&l, record_expiry_decode(out, l.bytes, l.len))
		       : l.fault;
}

void store_expiry_postpone(struct store *store, struct expiry_gap gap)
{
	expiry_table_postpone(&store->expiring, gap);
}

size_t store_expiry_due(struct store *store, uint64_t now_ms,
			uint64_t inos[EXPIRY_BATCH_MAX], uint64_t *index)
{
	/* Read the index first, so that the table has all renewals up to it. */
	*index = store_applied_index(store);
	return expiry_table_due(&store->expiring, now_ms, inos);
}
