/*
 * Counts the locks, and limits them for each file, each user and the cluster.
 * All counts are weights; see lockset_weight().
 *
 * Read access is enough to take locks, so part of each limit is reserved for
 * privileged callers. Of the rest, a user may have as many locks as remain
 * free: half for one user, a quarter for the next, and so on.
 *
 * The `meta` record "locks" holds the total, and a KEY_LOCK_USER record the
 * count of each user. Locks from before CLUSTER_VERSION_LOCK_USERS have no
 * user.
 *
 * Thread: apply; the store_lock_*() queries run on any thread.
 */
#include <errno.h>

#include "store/base/bytes.h"
#include "store/format/lockset.h"
#include "store/format/version.h"
#include "store/fsm/lock_limit.h"
#include "store/fsm/rules.h"

enum { FILE_RESERVE = 256, CLUSTER_RESERVE = 8192 };

/* The weights that a request would result in. */
struct lock_demand {
	size_t file;
	uint64_t total;
	uint64_t user;
};

static enum lock_result exceeded_limit(struct lock_demand d, bool by_user)
{
	if (d.file + (by_user ? FILE_RESERVE : 0) > LOCKSET_WEIGHT_MAX) {
		return LOCK_FILE_FULL;
	}
	if (d.total + (by_user ? CLUSTER_RESERVE : 0) > STORE_LOCKS_MAX) {
		return LOCK_CLUSTER_FULL;
	}
	if (by_user && d.total + d.user + CLUSTER_RESERVE > STORE_LOCKS_MAX) {
		return LOCK_SHARE_USED;
	}
	return LOCK_GRANTED;
}

/* ---- Records -------------------------------------------------------- */

static int decode_count(const uint8_t *value, size_t len, uint64_t *count)
{
	struct bytes_reader r = bytes_reader_init(value, len);

	*count = bytes_get_u64(&r);
	return r.failed || r.left > 0 ? -EBADMSG : 0;
}

static int get_count(struct delta *delta, enum family family,
		     const struct key *key, uint64_t *count)
{
	const uint8_t *value;
	size_t len;
	int rv = delta_get(delta, family, key, &value, &len);

	*count = 0;
	if (rv == 0 && decode_count(value, len, count) != 0) {
		return store_note_corruption(delta->store, family, key);
	}
	return rv == -ENOENT ? 0 : rv;
}

/* Adds `change` to a count. A user's record is deleted when it reaches 0. */
static int add_count(struct delta *delta, enum family family,
		     const struct key *key, int64_t change)
{
	uint8_t record[RECORD_LOCKS_LEN];
	struct bytes_writer w = bytes_writer_init(record, sizeof(record));
	uint64_t count;
	int rv = get_count(delta, family, key, &count);

	if (rv != 0) {
		return rv;
	}
	count += (uint64_t)change;
	if (count == 0 && family != FAMILY_META) {
		delta_delete(delta, family, key);
	} else {
		bytes_put_u64(&w, count);
		delta_put(delta, family, key, record, sizeof(record));
	}
	return 0;
}

/* ---- Rules ---------------------------------------------------------- */

int lock_limit_check(struct delta *delta, const struct command *cmd,
		     size_t before, size_t after, struct command_result *out)
{
	const bool has_users =
		delta->cluster_version >= CLUSTER_VERSION_LOCK_USERS;
	const bool by_user = has_users && (cmd->flags & COMMAND_BY_USER) != 0;
	struct lock_demand demand = {.file = after};
	enum lock_result limit;
	struct key key;
	int rv;

	if (after <= before) {
		return 0;
	}
	key_locks(&key);
	rv = get_count(delta, FAMILY_META, &key, &demand.total);
	if (rv == 0 && by_user) {
		key_of(&key, KEY_LOCK_USER, delta->caller_uid);
		rv = get_count(delta, FAMILY_SESSION, &key, &demand.user);
	}
	if (rv != 0) {
		return rv;
	}
	demand.total += after - before;
	demand.user += after - before;
	limit = exceeded_limit(demand, by_user);
	if (has_users) {
		out->value = limit;
	}
	return limit == LOCK_GRANTED ? 0 : refuse(out, -ENOLCK);
}

int lock_limit_count(struct delta *delta, int64_t change,
		     struct lock_tally *users)
{
	struct key key;
	int rv = 0;

	if (change != 0) {
		key_locks(&key);
		rv = add_count(delta, FAMILY_META, &key, change);
	}
	lock_tally_sum(users);
	for (size_t i = 0; rv == 0 && i < users->n; i++) {
		key_of(&key, KEY_LOCK_USER, users->at[i].uid);
		rv = add_count(delta, FAMILY_SESSION, &key,
			       users->at[i].weight);
	}
	return rv;
}

/* ---- Reading -------------------------------------------------------- */

static int read_total(struct store *store, const struct store_view *view,
		      uint64_t *total)
{
	struct load l;

	*total = 0;
	key_locks(&l.key);
	return load_begin(&l, store, view, FAMILY_META)
		       ? load_end(&l, decode_count(l.bytes, l.len, total))
		       : l.fault;
}

int store_lock_usage(struct store *store, struct store_lock_usage *out)
{
	struct store_view view;
	struct walk walk;
	struct key prefix;
	uint64_t count;
	int rv;

	*out = (struct store_lock_usage){.top_uid = STORE_UID_UNKNOWN};
	key_kind(&prefix, KEY_LOCK_USER);
	view_newest(store, &view);
	walk_begin(&walk, store, &view, FAMILY_SESSION, &prefix);
	while ((rv = walk_next(&walk)) > 0) {
		if (walk.key_len != 9 ||
		    decode_count(walk.value, walk.len, &count) != 0) {
			rv = store_note_corruption(store, FAMILY_SESSION,
						   &walk.key);
			break;
		}
		if (count > out->top_used) {
			out->top_used = count;
			out->top_uid =
				(uint32_t)bytes_get_be64(walk.key.bytes + 1);
		}
	}
	walk_end(&walk);
	if (rv == 0) {
		rv = read_total(store, &view, &out->used);
	}
	view_newest_close(store, &view);
	return rv;
}

int store_lock_weight(struct store *store, uint64_t ino)
{
	struct load l;

	key_inode(&l.key, ino);
	return load_begin(&l, store, NULL, FAMILY_LOCK)
		       ? load_end(&l, lockset_decode_weight(l.bytes, l.len))
		       : l.fault;
}
