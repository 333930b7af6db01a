/*
 * Files that expire: the SET_EXPIRY and EXPIRE commands, and the read
 * functions.
 *
 * A file with a TTL or a session has one record, keyed by its inode number, so
 * expiry follows renames. It has exactly one link, whose name the name index
 * supplies. The rules read the records from store->expiring, and write both.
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

static struct record_expiry get_record(const struct txn *txn, uint64_t ino)
{
	return expiry_table_get(&txn->store->expiring, ino);
}

void expiry_forget(struct txn *txn, uint64_t ino)
{
	struct key key;

	if (expiry_table_remove(&txn->store->expiring, ino)) {
		key_inode(&key, ino);
		txn_delete(txn, FAMILY_EXPIRY, &key);
	}
}

/* Writes a record and restarts its TTL, or deletes an empty one. */
static void put_record(struct txn *txn, uint64_t ino,
		       struct record_expiry expiry)
{
	uint8_t record[RECORD_EXPIRY_LEN];
	struct key key;

	if (expiry.ttl_ms == 0 && expiry.session == 0) {
		expiry_forget(txn, ino);
		return;
	}
	expiry.renewed = txn->index;
	expiry_table_put(&txn->store->expiring, ino, &expiry, clock_ms());
	record_expiry_encode(&expiry, record);
	key_inode(&key, ino);
	txn_put(txn, FAMILY_EXPIRY, &key, record, sizeof(record));
}

bool expiry_is_set(const struct txn *txn, uint64_t ino)
{
	const struct record_expiry expiry = get_record(txn, ino);

	return expiry.ttl_ms != 0 || expiry.session != 0;
}

void expiry_renew(struct txn *txn, uint64_t ino)
{
	const struct record_expiry expiry = get_record(txn, ino);

	if (expiry.ttl_ms != 0) {
		put_record(txn, ino, expiry);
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

/* ---- Setting -------------------------------------------------------- */

int expiry_check(const struct txn *txn, const struct inode *inode,
		 bool ephemeral, struct expiry_added *added,
		 struct command_result *out)
{
	const struct expiry_table *table = &txn->store->expiring;
	const uint64_t ino = inode != NULL ? inode->ino : 0;

	if (inode != NULL && !S_ISREG(inode->mode)) {
		return refuse(out, S_ISDIR(inode->mode) ? -EISDIR : -EINVAL);
	}
	if (inode != NULL && inode->nlink > 1) {
		return refuse(out, -EMLINK);
	}
	added->files += expiry_is_set(txn, ino) ? 0 : 1;
	added->ephemeral +=
		ephemeral && get_record(txn, ino).session == 0 ? 1 : 0;
	if (table->n + added->files > EXPIRY_FILES_MAX ||
	    table->n_ephemeral + added->ephemeral > EXPIRY_EPHEMERAL_MAX) {
		return refuse(out, -EDQUOT);
	}
	return 0;
}

/* A stored attribute of the same name would hide the setting, so it goes. */
int expiry_put(struct txn *txn, uint64_t ino, uint64_t ttl_ms, uint64_t session)
{
	struct record_expiry expiry = get_record(txn, ino);
	int rv = 0;

	CHECK(ttl_ms <= EXPIRY_TTL_MAX_MS);
	if (ttl_ms != 0) {
		expiry.ttl_ms = ttl_ms;
		rv = xattr_discard(txn, ino, EXPIRY_TTL_XATTR);
	}
	if (rv == 0 && session != 0) {
		expiry.session = session;
		rv = xattr_discard(txn, ino, EXPIRY_EPHEMERAL_XATTR);
	}
	put_record(txn, ino, expiry);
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

/* Checks the caller and the flags, which also count a stored attribute. */
static int check_request(struct txn *txn, const struct command *cmd,
			 const struct inode *inode, struct command_result *out)
{
	const struct record_expiry expiry = get_record(txn, cmd->ino);
	const bool is_set =
		(sets_session(cmd) ? expiry.session : expiry.ttl_ms) != 0;
	int stored = xattr_exists(txn, cmd->ino, xattr_of(cmd));
	const bool exists = is_set || stored > 0;
	struct expiry_added added = {0};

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
	return cmd->target != 0 ? expiry_check(txn, inode, sets_session(cmd),
					       &added, out)
				: 0;
}

static int clear(struct txn *txn, const struct command *cmd)
{
	struct record_expiry expiry = get_record(txn, cmd->ino);

	if (sets_session(cmd)) {
		expiry.session = 0;
	} else {
		expiry.ttl_ms = 0;
	}
	put_record(txn, cmd->ino, expiry);
	return xattr_discard(txn, cmd->ino, xattr_of(cmd));
}

int expiry_set(struct txn *txn, const struct command *cmd,
	       struct command_result *out)
{
	struct record_inode inode;
	int rv;

	if (txn->cluster_version < CLUSTER_VERSION_EXPIRY) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (cmd->target > EXPIRY_TTL_MAX_MS) {
		return refuse(out, -EINVAL);
	}
	rv = tree_get_inode(txn, cmd->ino, &inode, out);
	if (rv == 0) {
		rv = check_request(txn, cmd, &inode.attr, out);
	}
	if (rv != 0) {
		return rv;
	}
	if (cmd->target == 0) {
		rv = clear(txn, cmd);
	} else if (sets_session(cmd)) {
		rv = expiry_put(txn, cmd->ino, 0, cmd->session);
	} else {
		rv = expiry_put(txn, cmd->ino, cmd->target, 0);
	}
	inode.attr.ctime_ns = txn->time_ns;
	return rv != 0 ? rv : tree_put_changed(txn, EVENT_ATTRIB, &inode, out);
}

/* ---- Removing ------------------------------------------------------- */

/* Unlinks a file that has a record. Errors: -EBADMSG, -EIO. */
static int remove_file(struct txn *txn, uint64_t ino)
{
	struct command cmd = {.type = COMMAND_UNLINK};
	struct command_result result = {.code = 0};
	char bytes[COMMAND_NAME_MAX];
	struct record_name name;
	struct key key;
	int rv = names_get(txn, ino, &name);

	if (rv != 0) {
		return rv;
	}
	cmd.parent = name.parent;
	cmd.name = memcpy(bytes, name.bytes, name.len);
	cmd.name_len = (uint16_t)name.len;
	txn->origin = 0;
	txn->node_id = 0;
	txn->caller_uid = STORE_UID_UNKNOWN;
	rv = tree_remove(txn, &cmd, &result);
	if (rv >= 0 && expiry_is_set(txn, ino)) {
		key_inode(&key, ino);
		return store_note_corruption(txn->store, FAMILY_EXPIRY, &key);
	}
	return rv;
}

int expiry_expire(struct txn *txn, const struct command *cmd,
		  struct command_result *out)
{
	struct bytes_reader r = bytes_reader_init(cmd->data, cmd->data_len);
	int rv = 0;

	if (txn->cluster_version < CLUSTER_VERSION_EXPIRY) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (r.left % sizeof(uint64_t) != 0 ||
	    r.left / sizeof(uint64_t) > EXPIRY_BATCH_MAX) {
		return refuse(out, -EINVAL);
	}
	while (rv == 0 && r.left > 0) {
		const uint64_t ino = bytes_get_u64(&r);
		const struct record_expiry expiry = get_record(txn, ino);

		if (expiry.ttl_ms != 0 && expiry.renewed <= cmd->target) {
			rv = remove_file(txn, ino);
		}
	}
	return rv;
}

int expiry_remove_abandoned(struct txn *txn)
{
	const struct expiry_table *table = &txn->store->expiring;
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
		    session_find(txn, file->record.session) == NULL) {
			inos[n++] = file->ino;
		}
	}
	/* The order of the table differs between nodes. */
	qsort(inos, n, sizeof(*inos), compare_ids);
	for (size_t i = 0; rv == 0 && i < n; i++) {
		rv = remove_file(txn, inos[i]);
	}
	free(inos);
	return rv;
}

/* ---- Reading -------------------------------------------------------- */

int store_expiry(struct store *store, uint64_t ino, struct record_expiry *out)
{
	struct store_view newest;
	struct db_value value;
	struct key key;
	int rv;

	*out = (struct record_expiry){0};
	key_inode(&key, ino);
	view_newest(store, &newest);
	rv = store_get(store, &newest, FAMILY_EXPIRY, &key, &value);
	if (rv == 0) {
		if (record_expiry_decode(out, value.bytes, value.len) != 0) {
			rv = store_note_corruption(store, FAMILY_EXPIRY, &key);
		}
		db_value_free(&value);
	}
	view_newest_close(store, &newest);
	return rv == -ENOENT ? 0 : rv;
}

void store_expiry_postpone(struct store *store, struct expiry_gap gap)
{
	expiry_table_postpone(&store->expiring, gap);
}

size_t store_expiry_due(struct store *store, uint64_t now_ms,
			uint64_t inos[EXPIRY_BATCH_MAX], uint64_t *index)
{
	/* First the index, so that the table has all renewals up to it. */
	*index = store_applied_index(store);
	return expiry_table_due(&store->expiring, now_ms, inos);
}
