/*
 * Maps the names and inode numbers of the control files to their contents.
 * These are generated once, at open, so that a slow reader sees a single state.
 * Inode numbers, relative to CONTROL_INO_MIN:
 *
 *   0              the entries of the root and of .ctl (enum control_file)
 *   MEMBERS_BEGIN  INOS_PER_MEMBER for each member: its directory, its files
 */
#include "fs/control/control.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/control/last_error.h"
#include "fs/control/locks.h"
#include "fs/control/metrics.h"
#include "fs/control/status.h"
#include "store/base/check.h"
#include "store/format/reserved.h"

enum control_file {
	CONTROL_STATUS,
	CONTROL_STATUS_JSON,
	CONTROL_MEMBERS,
	CONTROL_LEADER,
	CONTROL_ERROR,
	CONTROL_JOIN,
	CONTROL_HEALTH,
	CONTROL_METRICS,
	CONTROL_LOCKS,
	CONTROL_SNAPSHOT,
	CONTROL_WATCH,
	CONTROL_REVISION,
	CONTROL_TXN,
	CONTROL_CTL,
	CONTROL_CTL_PROMOTE, /* From here on, the entries of .ctl. */
	CONTROL_CTL_UPGRADE,
	CONTROL_CTL_FINGERPRINTS,
	CONTROL_N,
};

enum { ROOT_N = CONTROL_CTL + 1, CTL_N = CONTROL_N - ROOT_N };

enum { MEMBERS_BEGIN = 4096, INOS_PER_MEMBER = 16 };

static const char *const control_names[CONTROL_N] = {
	[CONTROL_STATUS] = ".status",
	[CONTROL_STATUS_JSON] = ".status.json",
	[CONTROL_MEMBERS] = ".members",
	[CONTROL_LEADER] = ".leader",
	[CONTROL_ERROR] = ".error",
	[CONTROL_JOIN] = ".join",
	[CONTROL_HEALTH] = ".health",
	[CONTROL_METRICS] = ".metrics",
	[CONTROL_LOCKS] = ".locks",
	[CONTROL_SNAPSHOT] = ".snapshot",
	[CONTROL_WATCH] = ".watch",
	[CONTROL_REVISION] = ".revision",
	[CONTROL_TXN] = ".txn",
	[CONTROL_CTL] = ".ctl",
	[CONTROL_CTL_PROMOTE] = "promote",
	[CONTROL_CTL_UPGRADE] = "upgrade",
	[CONTROL_CTL_FINGERPRINTS] = "fingerprints",
};

/* Returns the index of `name` in `names`, or -1. */
static int index_of(const char *name, const char *const *names, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (strcmp(name, names[i]) == 0) {
			return (int)i;
		}
	}
	return -1;
}

bool control_is_reserved(uint64_t parent, const char *name)
{
	return parent == STORE_ROOT_INO && reserved_in_root(name, strlen(name));
}

void control_init(struct control *control, struct last_errors *last_errors)
{
	memset(control, 0, sizeof(*control));
	control->last_errors = last_errors;
	mutex_init(&control->lock);
}

void control_attach(struct control *control, struct node *node)
{
	control->node = node;
}

void control_fini(struct control *control)
{
	mutex_fini(&control->lock);
}

/* ---- Inode numbers ---------------------------------------------------- */

static uint64_t member_ino(struct control *control, const char *address)
{
	unsigned slot;
	unsigned n;

	mutex_lock(&control->lock);
	n = control->assigned_n < CONTROL_ADDRESSES ? control->assigned_n
						    : CONTROL_ADDRESSES;
	for (slot = 0; slot < n; slot++) {
		if (strcmp(control->addresses[slot], address) == 0) {
			break;
		}
	}
	if (slot == n) {
		slot = control->assigned_n++ % CONTROL_ADDRESSES;
		(void)snprintf(control->addresses[slot],
			       sizeof(control->addresses[slot]), "%s", address);
	}
	mutex_unlock(&control->lock);
	return CONTROL_INO_MIN + MEMBERS_BEGIN +
	       (uint64_t)slot * INOS_PER_MEMBER;
}

struct member_file {
	struct node_member member;
	int field; /* An enum status_field, or -1 for the directory itself. */
};

/* A learner is listed under its address, but "learner@ADDRESS" finds it too. */
static int find_address(struct control *control, const char *name,
			struct node_member *out)
{
	const char *learner = control_learner_address(name);
	const char *address = learner != NULL ? learner : name;
	struct node_member members[NODE_MEMBERS_MAX];
	unsigned n = node_members(control->node, members);

	for (unsigned i = 0; i < n; i++) {
		if (strcmp(members[i].address, address) == 0 &&
		    (learner == NULL || members[i].learner)) {
			*out = members[i];
			return 0;
		}
	}
	return -ENOENT;
}

static int find_member_file(struct control *control, uint64_t ino,
			    struct member_file *out)
{
	char address[NODE_ADDRESS_MAX] = "";
	uint64_t slot;

	if (ino < CONTROL_INO_MIN + MEMBERS_BEGIN) {
		return -ENOENT;
	}
	slot = (ino - CONTROL_INO_MIN - MEMBERS_BEGIN) / INOS_PER_MEMBER;
	out->field = (int)((ino - CONTROL_INO_MIN) % INOS_PER_MEMBER) - 1;
	if (slot >= CONTROL_ADDRESSES || out->field >= STATUS_FIELDS) {
		return -ENOENT;
	}
	mutex_lock(&control->lock);
	memcpy(address, control->addresses[slot], sizeof(address));
	mutex_unlock(&control->lock);
	return find_address(control, address, &out->member);
}

bool control_is_join(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_JOIN;
}

static bool is_ctl(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_CTL;
}

enum node_change_op control_write_op(uint64_t ino)
{
	switch (ino) {
	case CONTROL_INO_MIN + CONTROL_LEADER:
		return NODE_TRANSFER;
	case CONTROL_INO_MIN + CONTROL_CTL_PROMOTE:
		return NODE_PROMOTE;
	case CONTROL_INO_MIN + CONTROL_CTL_UPGRADE:
		return NODE_UPGRADE;
	default:
		return 0;
	}
}

const char *control_learner_address(const char *name)
{
	static const char prefix[] = "learner@";

	return strncmp(name, prefix, strlen(prefix)) == 0
		       ? name + strlen(prefix)
		       : NULL;
}

bool control_is_error(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_ERROR;
}

bool control_is_snapshot(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_SNAPSHOT;
}

bool control_is_watch(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_WATCH;
}

bool control_is_revision(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_REVISION;
}

bool control_is_txn(uint64_t ino)
{
	return ino == CONTROL_INO_MIN + CONTROL_TXN;
}

uint64_t control_find(struct control *control, uint64_t parent,
		      const char *name)
{
	struct node_member member;
	struct member_file file;
	int i = -1;

	if (control_is_join(parent)) {
		return find_address(control, name, &member) == 0
			       ? member_ino(control, name)
			       : 0;
	}
	if (is_ctl(parent)) {
		i = index_of(name, control_names + ROOT_N, CTL_N);
		return i < 0 ? 0 : CONTROL_INO_MIN + ROOT_N + (unsigned)i;
	}
	if (parent == STORE_ROOT_INO && name[0] == '.') {
		i = index_of(name, control_names, CONTROL_N);
		return i < 0 ? 0 : CONTROL_INO_MIN + (unsigned)i;
	}
	if (find_member_file(control, parent, &file) == 0 && file.field < 0) {
		i = index_of(name, status_field_names, STATUS_FIELDS);
	}
	return i < 0 ? 0 : parent + 1 + (unsigned)i;
}

/* ---- Attributes ------------------------------------------------------- */

/* The daemon's user owns the files, so only that user and root can write. */
static void fill_attributes(uint64_t ino, uint32_t mode, struct inode *out)
{
	int64_t now_ns = clock_realtime_ns();

	*out = (struct inode){
		.ino = ino,
		.mode = mode,
		.uid = geteuid(),
		.gid = getegid(),
		.nlink = S_ISDIR(mode) ? 2 : 1,
		.size = control_is_snapshot(ino) ? CONTROL_SNAPSHOT_SIZE : 0,
		.atime_ns = now_ns,
		.mtime_ns = now_ns,
		.ctime_ns = now_ns,
	};
}

int control_getattr(struct control *control, uint64_t ino, struct inode *out)
{
	struct member_file file;
	uint32_t mode = S_IFREG | 0444;
	int rv;

	if (ino < CONTROL_INO_MIN) {
		return -ENOENT;
	}
	if (ino - CONTROL_INO_MIN >= CONTROL_N) {
		rv = find_member_file(control, ino, &file);
		if (rv != 0) {
			return rv;
		}
		mode = file.field < 0 ? S_IFDIR | 0555 : mode;
	} else if (control_is_join(ino)) {
		mode = S_IFDIR | 0755;
	} else if (is_ctl(ino)) {
		mode = S_IFDIR | 0555;
	} else if (control_write_op(ino) != 0) {
		mode = S_IFREG | 0644;
	} else if (control_is_snapshot(ino) ||
		   ino == CONTROL_INO_MIN + CONTROL_CTL_FINGERPRINTS) {
		mode = S_IFREG | 0400;
	} else if (control_is_watch(ino)) {
		mode = S_IFREG | 0600;
	} else if (control_is_txn(ino)) {
		mode = S_IFREG | 0200;
	}
	fill_attributes(ino, mode, out);
	return 0;
}

void control_member_getattr(struct control *control, const char *address,
			    struct inode *out)
{
	fill_attributes(member_ino(control, address), S_IFDIR | 0555, out);
}

/* ---- Contents --------------------------------------------------------- */

static char *format_text(struct control *control, uid_t uid,
			 enum control_file file)
{
	struct node_member members[NODE_MEMBERS_MAX];
	struct node_status status;
	struct health health;

	switch (file) {
	case CONTROL_STATUS:
		node_status(control->node, &status);
		return status_text(&status);
	case CONTROL_STATUS_JSON:
		node_status(control->node, &status);
		health_examine(&status, &control->mount, &health);
		return status_json(&status, &health);
	case CONTROL_MEMBERS:
		return status_members(members,
				      node_members(control->node, members));
	case CONTROL_LEADER:
		return status_leader(members,
				     node_members(control->node, members));
	case CONTROL_ERROR:
		return last_error_text(control->last_errors, uid);
	case CONTROL_HEALTH:
		node_status(control->node, &status);
		health_examine(&status, &control->mount, &health);
		return health_text(&health);
	case CONTROL_METRICS:
		return metrics_text(control->node, &control->op_stats,
				    &control->mount);
	case CONTROL_CTL_PROMOTE:
	case CONTROL_CTL_UPGRADE:
		return strdup("");
	case CONTROL_CTL_FINGERPRINTS:
		node_status(control->node, &status);
		return status_fingerprints(&status);
	case CONTROL_CTL:
	case CONTROL_JOIN:
	case CONTROL_LOCKS: /* See control_read(). */
	case CONTROL_SNAPSHOT:
	case CONTROL_WATCH:
	case CONTROL_REVISION:
	case CONTROL_TXN:
	case CONTROL_N:
		break;
	}
	UNREACHABLE("this control file has no text");
}

int control_read(struct control *control, uint64_t ino, uid_t uid, char **text,
		 size_t *len)
{
	struct inode inode;
	struct member_file file;
	int rv = control_getattr(control, ino, &inode);

	if (rv != 0) {
		return rv;
	}
	if (S_ISDIR(inode.mode)) {
		return -EISDIR;
	}
	if (ino - CONTROL_INO_MIN == CONTROL_LOCKS) {
		rv = locks_json(control->node, uid, text);
		if (rv != 0) {
			return rv;
		}
	} else if (ino - CONTROL_INO_MIN < CONTROL_N) {
		*text = format_text(control, uid,
				    (enum control_file)(ino - CONTROL_INO_MIN));
	} else {
		rv = find_member_file(control, ino, &file);
		if (rv != 0) {
			return rv;
		}
		*text = status_field_text(&file.member,
					  (enum status_field)file.field);
	}
	if (*text == NULL) {
		return -ENOMEM;
	}
	*len = strlen(*text);
	return 0;
}

static int list_ctl(struct control_name out[CONTROL_NAMES_MAX])
{
	for (unsigned i = 0; i < CTL_N; i++) {
		out[i].ino = CONTROL_INO_MIN + ROOT_N + i;
		out[i].type = S_IFREG;
		(void)snprintf(out[i].name, sizeof(out[i].name), "%s",
			       control_names[ROOT_N + i]);
	}
	return CTL_N;
}

int control_list(struct control *control, uint64_t ino,
		 struct control_name out[CONTROL_NAMES_MAX])
{
	struct node_member members[NODE_MEMBERS_MAX];
	struct member_file file;
	int n;
	int i;

	_Static_assert((int)STATUS_FIELDS <= (int)CONTROL_NAMES_MAX,
		       "both kinds of directory fit");
	if (is_ctl(ino)) {
		return list_ctl(out);
	}
	if (control_is_join(ino)) {
		n = (int)node_members(control->node, members);
		for (i = 0; i < n; i++) {
			out[i].ino = member_ino(control, members[i].address);
			out[i].type = S_IFDIR;
			(void)snprintf(out[i].name, sizeof(out[i].name), "%s",
				       members[i].address);
		}
		return n;
	}
	if (find_member_file(control, ino, &file) != 0) {
		return -ENOENT;
	}
	if (file.field >= 0) {
		return -ENOTDIR;
	}
	for (i = 0; i < STATUS_FIELDS; i++) {
		out[i].ino = ino + 1 + (uint64_t)i;
		out[i].type = S_IFREG;
		(void)snprintf(out[i].name, sizeof(out[i].name), "%s",
			       status_field_names[i]);
	}
	return STATUS_FIELDS;
}
