/* Reads and sets the attributes user.huffleraft.*; see builtin_xattr.h. */
#include "fs/ops/builtin_xattr.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/parse.h"
#include "store/base/check.h"
#include "store/format/lockset.h"
#include "store/history/history.h"

#define PREFIX "user.huffleraft."

enum { SETTING_MAX = 64 }; /* Size of a value to set, with its NUL. */

static const char *const names[BUILTIN_UNKNOWN] = {
	[BUILTIN_REV] = PREFIX "rev",
	[BUILTIN_MOD_BY] = PREFIX "mod_by",
	[BUILTIN_FENCE] = PREFIX "fence",
	[BUILTIN_LOCKED] = PREFIX "locked",
	[BUILTIN_TREE] = PREFIX "tree",
	[BUILTIN_TREE_TIME] = PREFIX "tree_time",
	[BUILTIN_TTL] = EXPIRY_TTL_XATTR,
	[BUILTIN_EPHEMERAL] = EXPIRY_EPHEMERAL_XATTR,
};

enum builtin_xattr builtin_xattr_find(const char *name)
{
	if (strncmp(name, PREFIX, strlen(PREFIX)) != 0) {
		return BUILTIN_NONE;
	}
	for (int i = BUILTIN_NONE + 1; i < BUILTIN_UNKNOWN; i++) {
		if (strcmp(name, names[i]) == 0) {
			return (enum builtin_xattr)i;
		}
	}
	return BUILTIN_UNKNOWN;
}

static bool is_expiry(enum builtin_xattr xattr)
{
	return xattr == BUILTIN_TTL || xattr == BUILTIN_EPHEMERAL;
}

bool builtin_xattr_always_exists(enum builtin_xattr xattr)
{
	return xattr == BUILTIN_REV || xattr == BUILTIN_MOD_BY ||
	       xattr == BUILTIN_FENCE;
}

/* ---- Reading -------------------------------------------------------- */

static int format_number(char out[BUILTIN_VALUE_MAX], uint64_t number,
			 const char *unit)
{
	return snprintf(out, BUILTIN_VALUE_MAX, "%" PRIu64 "%s", number, unit);
}

/* Writes a member's name, or the ID of a node whose name is not known. */
static void format_node(struct node *node, uint64_t id, char out[NODE_NAME_MAX])
{
	struct node_member members[NODE_MEMBERS_MAX];
	const unsigned n = node_members(node, members);

	(void)snprintf(out, NODE_NAME_MAX, "%016" PRIx64, id);
	for (unsigned i = 0; i < n; i++) {
		if (members[i].id == id && members[i].name[0] != '\0') {
			memcpy(out, members[i].name, NODE_NAME_MAX);
		}
	}
}

static int format_mod_by(struct fs *fs, const struct inode *inode,
			 char out[BUILTIN_VALUE_MAX])
{
	char node[NODE_NAME_MAX] = "unknown";
	char uid[sizeof("4294967295")] = "unknown";

	if (inode->mod_node != 0) {
		format_node(fs->node, inode->mod_node, node);
	}
	if (inode->mod_uid != STORE_UID_UNKNOWN) {
		(void)snprintf(uid, sizeof(uid), "%" PRIu32, inode->mod_uid);
	}
	return snprintf(out, BUILTIN_VALUE_MAX, "node=%s uid=%s", node, uid);
}

static int get_expiry(struct fs *fs, enum builtin_xattr xattr, uint64_t ino,
		      char out[BUILTIN_VALUE_MAX])
{
	struct record_expiry expiry;
	struct store_view *view;
	int rv = fs_view_open(fs, ino, &view);

	if (rv == 0) {
		rv = store_expiry(fs->store, view, stale_to_store(ino),
				  &expiry);
	}
	fs_view_close(fs, view);
	if (rv != 0) {
		return rv;
	}
	if (xattr == BUILTIN_EPHEMERAL) {
		return expiry.session != 0 ? format_number(out, 1, "")
					   : -ENODATA;
	}
	if (expiry.ttl_ms == 0) {
		return -ENODATA;
	}
	return expiry.ttl_ms % 1000 == 0
		       ? format_number(out, expiry.ttl_ms / 1000, "s")
		       : format_number(out, expiry.ttl_ms, "ms");
}

/* A running program's claim does not count. */
static int get_locked(struct fs *fs, uint64_t ino, char out[BUILTIN_VALUE_MAX])
{
	const char *value = NULL;
	struct lockset set;
	const int rv = store_lock_read(fs->store, ino, &set);

	for (size_t i = 0; rv == 0 && i < set.n_held; i++) {
		if (set.held[i].kind != LOCK_KIND_CLAIM) {
			value = "lock";
		} else if (set.held[i].type == LOCK_TYPE_EXCLUSIVE) {
			value = "mapping";
			break;
		}
	}
	lockset_fini(&set);
	if (value == NULL) {
		return rv != 0 ? rv : -ENODATA;
	}
	return snprintf(out, BUILTIN_VALUE_MAX, "%s", value);
}

/*
 * Finds the time at which the tree reached `revision`. If the history keeps
 * that tree only as a named point, the time of the point is the best that is
 * known.
 */
static int find_tree_time(struct history *h, uint64_t revision, int64_t *out)
{
	struct history_event event;
	struct history_hour *hours;
	uint32_t n;
	int missing;
	int rv = history_get_event(h, revision, &event, NULL);

	if (rv == 0 || revision == h->horizon) {
		*out = rv == 0 ? event.time_ns : h->horizon_ns;
		return 0;
	}
	if (rv != -ENODATA && rv != -ENOMSG) {
		return rv;
	}
	/* The history keeps no times for revisions inside a gap (-ENOMSG). */
	missing = rv == -ENOMSG ? -ENODATA : -ESTALE;
	rv = history_list_hours(h, &hours, &n);
	*out = INT64_MAX;
	for (uint32_t i = 0; i < n; i++) {
		if (hours[i].revision == revision) {
			*out = hours[i].from_ns;
		}
	}
	free(hours);
	for (uint32_t i = 0; i < h->points.n && *out == INT64_MAX; i++) {
		if (h->points.at[i].revision == revision) {
			*out = h->points.at[i].time_ns;
		}
	}
	return rv == 0 && *out == INT64_MAX ? missing : rv;
}

static int get_tree_time(struct fs *fs, uint64_t ino,
			 char out[BUILTIN_VALUE_MAX])
{
	struct history *h;
	int64_t time_ns = 0;
	int rv = history_open(&h, fs->store);

	if (rv == 0) {
		rv = find_tree_time(h, past_revision(&fs->past, ino), &time_ns);
	}
	history_close(h);
	return rv != 0 ? rv : format_number(out, (uint64_t)time_ns, "");
}

ssize_t builtin_xattr_get(struct fs *fs, enum builtin_xattr xattr, uint64_t ino,
			  char out[BUILTIN_VALUE_MAX])
{
	struct inode inode;
	uint64_t fence;
	int rv;

	if (past_contains(ino) && xattr == BUILTIN_TREE) {
		return format_number(out, past_revision(&fs->past, ino), "");
	}
	if (past_contains(ino) && xattr == BUILTIN_TREE_TIME) {
		return get_tree_time(fs, ino, out);
	}
	if (past_contains(ino) && xattr == BUILTIN_FENCE) {
		return -ENODATA;
	}
	if (!past_contains(ino) && xattr == BUILTIN_LOCKED) {
		return get_locked(fs, ino, out);
	}
	if (is_expiry(xattr)) {
		return get_expiry(fs, xattr, ino, out);
	}
	if (!builtin_xattr_always_exists(xattr)) {
		return -ENODATA;
	}
	if (xattr == BUILTIN_FENCE) {
		rv = store_lock_fence(fs->store, ino, &fence);
		return rv != 0 ? rv : format_number(out, fence, "");
	}
	rv = fs_getattr(fs, ino, &inode);
	if (rv != 0) {
		return rv;
	}
	if (inode.nlink == 0) {
		inode.revision =
			store_orphan_revision(fs->store, stale_to_store(ino));
	}
	return xattr == BUILTIN_REV ? format_number(out, inode.revision, "")
				    : format_mod_by(fs, &inode, out);
}

/* ---- Changing ------------------------------------------------------- */

static int explain(struct request *r, int status, const char *reason)
{
	r->reason = reason;
	return status;
}

/* Parses the value of a SETXATTR into the `target` of a SET_EXPIRY. */
static bool parse_setting(const struct command *c, enum builtin_xattr xattr,
			  uint64_t *target)
{
	char buf[SETTING_MAX] = "";
	const char *text;
	bool binds = true; /* The default, for setfattr(1) without -v. */

	if (c->data_len >= sizeof(buf) ||
	    memchr(c->data, '\0', c->data_len) != NULL) {
		return false;
	}
	memcpy(buf, c->data, c->data_len);
	text = parse_trim(buf);
	if (xattr == BUILTIN_TTL) {
		return parse_ttl(text, target) == 0;
	}
	if (text[0] != '\0' && parse_bool(text, &binds) != 0) {
		return false;
	}
	*target = binds ? 1 : 0;
	return true;
}

static int rewrite_expiry(struct request *r, enum builtin_xattr xattr)
{
	struct command *c = &r->proposal.command;

	if (c->type == COMMAND_REMOVEXATTR) {
		c->flags = COMMAND_XATTR_REPLACE;
	} else if (!parse_setting(c, xattr, &c->target)) {
		return explain(
			r, -EINVAL,
			xattr == BUILTIN_TTL
				? "not applied: a TTL is a duration from "
				  "1ms to 3650d, such as 30s or 5m"
				: "not applied: the value must be 1 or 0");
	}
	c->type = COMMAND_SET_EXPIRY;
	c->uid = r->uid;
	c->flags |= r->uid != 0 ? COMMAND_BY_USER : 0;
	c->flags |= xattr == BUILTIN_EPHEMERAL ? COMMAND_EPHEMERAL : 0;
	return 0;
}

int builtin_xattr_rewrite(struct request *r, enum builtin_xattr xattr)
{
	struct command *c = &r->proposal.command;
	const bool sets = c->type == COMMAND_SETXATTR;

	if (xattr == BUILTIN_NONE) {
		return 0;
	}
	if (is_expiry(xattr)) {
		return rewrite_expiry(r, xattr);
	}
	/*
	 * These names are read-only, unless an attribute was stored under one
	 * as plain data. So a set may replace an attribute, but not create one.
	 */
	c->flags |= sets ? COMMAND_XATTR_REPLACE : 0;
	return 0;
}

static const char *limit_reason(uint64_t limit)
{
	switch (limit) {
	case EXPIRY_LIMIT_USER:
		return "not applied: a user other than root can have at most "
		       "32768 files that expire, of which 2048 ephemeral";
	case EXPIRY_LIMIT_USERS:
		return "not applied: all users other than root can together "
		       "have at most 49152 files that expire, of which 3072 "
		       "ephemeral";
	default:
		return "not applied: at most 65536 files can expire, and at "
		       "most 4096 of them can be ephemeral";
	}
}

static const char *expiry_reason(const struct request *r, int status)
{
	switch (status) {
	case -EPERM:
		return "not applied: only the owner or root may change how a "
		       "file expires";
	case -EACCES:
		return "not applied: only root may make a file expire in "
		       "another user's directory that only its owner can write "
		       "to";
	case -EISDIR:
		return "not applied: only regular files can expire";
	case -EMLINK:
		return "not applied: a file with several links cannot expire";
	case -EDQUOT:
		return limit_reason(r->value);
	default:
		return NULL;
	}
}

int builtin_xattr_status(struct request *r, enum builtin_xattr xattr,
			 int status)
{
	const struct command *c = &r->proposal.command;

	if (c->type == COMMAND_SET_EXPIRY) {
		return explain(r, status, expiry_reason(r, status));
	}
	if (status == -ENODATA &&
	    (builtin_xattr_always_exists(xattr) || xattr == BUILTIN_LOCKED)) {
		return explain(r, -EPERM,
			       "not applied: this attribute is read-only");
	}
	if (status == -ENODATA && xattr == BUILTIN_UNKNOWN &&
	    c->type == COMMAND_SETXATTR) {
		return explain(
			r, -EINVAL,
			"not applied: unknown name; of " PREFIX
			"*, only ttl, ephemeral and if_rev.N can be set");
	}
	return status;
}
