/*
 * Reasons in words. The line is made when the call is refused: a moment later
 * the leader may be back.
 *
 * Failure modes: no memory: the refusal before this one stays.
 * Thread: any.
 */
#include "fs/control/last_error.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/ops/context.h"

enum { PATH_TEXT_MAX = 4096 };

static const char *const verb_names[VERB_N] = {
	[VERB_LOOK_UP] = "look up",
	[VERB_STAT] = "stat",
	[VERB_OPEN] = "open",
	[VERB_READ] = "read",
	[VERB_LIST] = "list",
	[VERB_CHANGE] = "change",
	[VERB_GETXATTR] = "read an attribute of",
	[VERB_LISTXATTR] = "list the attributes of",
	[VERB_SETXATTR] = "set an attribute of",
	[VERB_REMOVEXATTR] = "remove an attribute of",
	[VERB_CREATE] = "create",
	[VERB_WRITE] = "write",
	[VERB_CLOSE] = "close",
	[VERB_SETATTR] = "set attributes of",
	[VERB_MKDIR] = "mkdir",
	[VERB_MKNOD] = "mknod",
	[VERB_UNLINK] = "unlink",
	[VERB_RMDIR] = "rmdir",
	[VERB_RENAME] = "rename",
	[VERB_SYMLINK] = "symlink",
	[VERB_LINK] = "link",
	[VERB_JOIN] = "join",
	[VERB_LEAVE] = "leave",
	[VERB_HAND_OVER] = "hand over to",
	[VERB_LOCK] = "lock",
};

void refusals_init(struct refusals *refusals)
{
	memset(refusals, 0, sizeof(*refusals));
	mutex_init(&refusals->lock);
}

void refusals_fini(struct refusals *refusals)
{
	for (unsigned i = 0; i < REFUSAL_USERS_MAX; i++) {
		free(refusals->users[i].text);
	}
	mutex_fini(&refusals->lock);
}

/* ---- Paths ------------------------------------------------------------ */

void refusals_name(struct refusals *refusals, uint64_t ino, uint64_t parent,
		   const char *name)
{
	struct refusal_name *slot = &refusals->names[ino % REFUSAL_NAMES];

	mutex_lock(&refusals->lock);
	slot->ino = ino;
	slot->parent = parent;
	(void)snprintf(slot->name, sizeof(slot->name), "%s", name);
	mutex_unlock(&refusals->lock);
}

/* What a terminal would obey is shown as in /proc/mounts: \012. */
static void put_name(FILE *f, const char *name)
{
	for (const char *at = name; *at != '\0'; at++) {
		unsigned char c = (unsigned char)*at;

		if (c < ' ' || c == 0x7f || c == '\\') {
			(void)fprintf(f, "\\%03o", c);
		} else {
			(void)fputc(c, f);
		}
	}
}

/* The way from the root down to `ino`, as far as it is known. */
static void put_directory(FILE *f, const struct refusals *refusals,
			  uint64_t ino) REQUIRES(refusals->lock);

static void put_directory(FILE *f, const struct refusals *refusals,
			  uint64_t ino)
{
	const struct refusal_name *way[REFUSAL_DEPTH_MAX];
	unsigned n = 0;

	while (ino != STORE_ROOT_INO && n < REFUSAL_DEPTH_MAX) {
		way[n] = &refusals->names[ino % REFUSAL_NAMES];
		if (way[n]->ino != ino) {
			(void)fputs("/...", f);
			break;
		}
		ino = way[n++]->parent;
	}
	while (n > 0) {
		(void)fputc('/', f);
		put_name(f, way[--n]->name);
	}
}

static void put_path(FILE *f, struct refusals *refusals,
		     const struct refused *refused)
{
	if (refused->verb == VERB_HAND_OVER && refused->name != NULL) {
		put_name(f, refused->name); /* A member, and no file. */
		return;
	}
	mutex_lock(&refusals->lock);
	put_directory(f, refusals, refused->ino);
	mutex_unlock(&refusals->lock);
	if (refused->name != NULL) {
		(void)fputc('/', f);
		put_name(f, refused->name);
	} else if (refused->ino == STORE_ROOT_INO) {
		(void)fputc('/', f);
	}
}

/* NULL: no memory. */
static char *path_of(struct refusals *refusals, const struct refused *refused)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	if (f == NULL) {
		return NULL;
	}
	put_path(f, refusals, refused);
	if (fclose(f) != 0) {
		free(text);
		return NULL;
	}
	if (len > PATH_TEXT_MAX) {
		memcpy(text + PATH_TEXT_MAX - 3, "...", sizeof("..."));
	}
	return text;
}

/* ---- Reasons ---------------------------------------------------------- */

/* strerror(), as it reads in the middle of a sentence. */
static void put_error(FILE *f, int status)
{
	const char *text = strerror(-status);

	(void)fputc(tolower((unsigned char)text[0]), f);
	(void)fputs(text + 1, f);
}

static void put_voters(FILE *f, const struct node_status *status,
		       const struct node_member *members, unsigned n)
{
	const char *separator = ":";

	(void)fprintf(f, "; reachable %u of %u voters",
		      status->voters_reachable, status->voters);
	for (unsigned i = 0; i < n; i++) {
		const struct node_member *m = &members[i];

		if (!m->voter) {
			continue;
		}
		(void)fprintf(f, "%s ", separator);
		put_name(f, m->name[0] == '\0' ? m->address : m->name);
		(void)fputc(' ', f);
		if (m->reachable) {
			(void)fputs("ok", f);
		} else if (m->error == -ENXIO) {
			(void)fputs("name lookup failed", f);
		} else if (m->error == -ENOTRECOVERABLE) {
			(void)fputs("rolled back", f);
		} else if (m->error != 0) {
			put_error(f, m->error);
		} else {
			(void)fputs("not connected", f);
		}
		separator = ",";
	}
}

/* Why the cluster did not do it. */
static void put_unserved(FILE *f, const struct node_status *status,
			 const struct node_member *members, unsigned n)
{
	switch (status->state) {
	case NODE_UNJOINED:
		(void)fputs("this node is not a member of a cluster yet", f);
		return;
	case NODE_REMOVED:
		(void)fputs("this node was removed from its cluster", f);
		return;
	case NODE_UPGRADE_REQUIRED:
		(void)fputs("this node's program is too old for the log", f);
		return;
	case NODE_REPAIRING:
		(void)fputs("this node's database is damaged, and comes from "
			    "the others now",
			    f);
		return;
	case NODE_QUARANTINED:
		(void)fputs(status->reason, f);
		return;
	case NODE_FAILED:
		(void)fprintf(f, "this node has failed: %s", status->reason);
		return;
	case NODE_STARTING:
	case NODE_FOLLOWER:
	case NODE_CANDIDATE:
	case NODE_LEADER:
		break;
	}
	if (status->has_quorum) {
		(void)fprintf(f, "no majority answered within %.1fs",
			      status->request_timeout_ms / 1000.0);
	} else if (status->leader_id == 0) {
		(void)fprintf(f, "no leader since %.1fs",
			      (double)status->no_quorum_ms / 1000.0);
	} else {
		(void)fprintf(f, "the leader has no quorum since %.1fs",
			      (double)status->no_quorum_ms / 1000.0);
	}
	put_voters(f, status, members, n);
}

static const char *no_space(const struct refused *refused,
			    const struct node_status *status)
{
	if (status->disk_full) {
		return "not applied: this node's disk is full";
	}
	if (refused->verb == VERB_SETXATTR) {
		return "not applied: the file has too many attributes, "
		       "--quota-bytes is reached, or members' disks are full";
	}
	return "not applied: --quota-bytes or --max-inodes is reached, or "
	       "members' disks are full";
}

static void put_invalid(FILE *f, enum verb verb)
{
	if (verb == VERB_LEAVE || verb == VERB_HAND_OVER) {
		(void)fputs("no voter has this name, or more than one has it: "
			    "its address says which is meant",
			    f);
	} else {
		put_error(f, -EINVAL);
	}
}

static void put_not_now(FILE *f, enum verb verb)
{
	if (verb == VERB_HAND_OVER) {
		(void)fputs("it did not take over: it lags, or is away", f);
	} else if (verb == VERB_JOIN) {
		(void)fputs("that node has only begun to start: try again", f);
	} else {
		put_error(f, -EAGAIN);
	}
}

static void put_not_permitted(FILE *f, const struct refused *refused)
{
	if (refused->name != NULL &&
	    control_is_reserved(refused->ino, refused->name)) {
		(void)fputs("not applied: this name is reserved for control "
			    "files in the root of the mount",
			    f);
	} else if (refused->ino >= FS_VIRTUAL_INO) {
		(void)fputs("not applied: control files cannot be changed", f);
	} else {
		put_error(f, -EPERM);
	}
}

static void put_unanswered(FILE *f, const struct refused *refused,
			   const struct node_status *status,
			   const struct node_member *members, unsigned n)
{
	if (refused->verb == VERB_JOIN && status->has_quorum) {
		(void)fputs("that node does not answer, or does not catch up",
			    f);
		return;
	}
	(void)fputs(refused->verb >= VERB_CHANGE ? "outcome unknown: "
						 : "freshness not proved: ",
		    f);
	put_unserved(f, status, members, n);
}

static void put_stale(FILE *f, const struct refused *refused)
{
	(void)fputs("the file is gone, or this node was cut off for longer "
		    "than --session-timeout and has lost its locks",
		    f);
	if (refused->verb == VERB_WRITE) {
		(void)fputs(", or the first write after O_TRUNC was at the old "
			    "size of the file",
			    f);
	}
}

static void put_reason(FILE *f, const struct refused *refused,
		       const struct node_status *status,
		       const struct node_member *members, unsigned n)
{
	switch (refused->status) {
	case -EROFS:
		(void)fputs("not applied: ", f);
		put_unserved(f, status, members, n);
		break;
	case -ETIMEDOUT:
		put_unanswered(f, refused, status, members, n);
		break;
	case -ENOSPC:
		(void)fputs(no_space(refused, status), f);
		break;
	case -EFBIG:
		(void)fputs("not applied: larger than --max-value-bytes", f);
		break;
	case -EIO:
	case -EBADMSG:
		(void)fprintf(f, "local storage: %s",
			      status->reason[0] != '\0' ? status->reason
							: "damaged");
		break;
	case -ENOTEMPTY:
		(void)fputs(refused->verb == VERB_JOIN
				    ? "that node is of another cluster"
				    : "directory not empty",
			    f);
		break;
	case -EBUSY:
		(void)fputs(refused->verb == VERB_LOCK
				    ? "another node has this SQLite database "
				      "open in WAL mode, which works on one "
				      "node at a time; use journal_mode=DELETE"
				    : "the members are being changed, or the "
				      "quorum would be lost",
			    f);
		break;
	case -EINVAL:
		put_invalid(f, refused->verb);
		break;
	case -EAGAIN:
		put_not_now(f, refused->verb);
		break;
	case -EPERM:
		put_not_permitted(f, refused);
		break;
	case -EMLINK:
		(void)fputs(refused->verb == VERB_JOIN
				    ? "the cluster has 9 members, which is the "
				      "most there may be"
				    : "too many links",
			    f);
		break;
	case -ESTALE:
		put_stale(f, refused);
		break;
	case -ENOLCK:
		(void)fputs("too many locks", f);
		break;
	case -EHOSTUNREACH:
		(void)fputs("there is no such host, or no route to it", f);
		break;
	case -EKEYREJECTED:
		(void)fputs("that node has another cluster token", f);
		break;
	default:
		put_error(f, refused->status);
		break;
	}
}

char *refusal_line(const char *path, const struct refused *refused,
		   const struct node_status *status,
		   const struct node_member *members, unsigned n)
{
	time_t now = time(NULL);
	char stamp[32];
	struct tm tm;
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	if (f == NULL) {
		return NULL;
	}
	(void)strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%SZ",
		       gmtime_r(&now, &tm));
	(void)fprintf(f, "%s %s %s: ", stamp, verb_names[refused->verb], path);
	put_reason(f, refused, status, members, n);
	(void)fputc('\n', f);
	if (fclose(f) != 0) {
		free(text);
		return NULL;
	}
	return text;
}

/* ---- Users ------------------------------------------------------------ */

static bool is_refusal(int status)
{
	return status < 0 && status != -ENOENT && status != -EINTR &&
	       status != -ENODATA && status != -ERANGE &&
	       status != -EOPNOTSUPP && status != -ENOSYS;
}

/* The user's slot, or the one that is longest unused. */
static struct refusal *slot_of(struct refusals *refusals, uid_t uid)
	REQUIRES(refusals->lock);

static struct refusal *slot_of(struct refusals *refusals, uid_t uid)
{
	struct refusal *oldest = &refusals->users[0];

	for (unsigned i = 0; i < REFUSAL_USERS_MAX; i++) {
		struct refusal *slot = &refusals->users[i];

		if (slot->order != 0 && slot->uid == uid) {
			return slot;
		}
		if (slot->order < oldest->order) {
			oldest = slot;
		}
	}
	return oldest;
}

void refusals_note(struct fs *fs, const struct refused *refused)
{
	struct refusals *refusals = &fs->refusals;
	struct node_member members[NODE_MEMBERS_MAX];
	struct node_status status;
	struct refusal *slot;
	char *line = NULL;
	char *path;

	if (!is_refusal(refused->status) ||
	    (refused->verb == VERB_LOCK && refused->status == -EAGAIN)) {
		return;
	}
	node_status(fs->node, &status);
	path = path_of(refusals, refused);
	if (path != NULL) {
		line = refusal_line(path, refused, &status, members,
				    node_members(fs->node, members));
		free(path);
	}
	if (line == NULL) {
		return;
	}
	mutex_lock(&refusals->lock);
	slot = slot_of(refusals, refused->uid);
	free(slot->text);
	slot->uid = refused->uid;
	slot->order = ++refusals->last_order;
	slot->text = line;
	mutex_unlock(&refusals->lock);
}

char *refusals_text(struct refusals *refusals, uid_t uid)
{
	const char *found = "";
	char *text;

	mutex_lock(&refusals->lock);
	for (unsigned i = 0; i < REFUSAL_USERS_MAX; i++) {
		if (refusals->users[i].order != 0 &&
		    refusals->users[i].uid == uid) {
			found = refusals->users[i].text;
		}
	}
	text = strdup(found);
	mutex_unlock(&refusals->lock);
	return text;
}
