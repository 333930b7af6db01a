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

#include "cluster/node/node.h"
#include "fs/control/control.h"

enum { PATH_TEXT_MAX = 4096 };

static const char *const verb_names[VERB_N] = {
	[VERB_LOOKUP] = "look up",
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
	[VERB_TRANSFER] = "hand over to",
	[VERB_LOCK] = "lock",
};

void last_error_init(struct last_errors *last_errors)
{
	memset(last_errors, 0, sizeof(*last_errors));
	mutex_init(&last_errors->lock);
}

void last_error_fini(struct last_errors *last_errors)
{
	for (unsigned i = 0; i < LAST_ERROR_USERS_MAX; i++) {
		free(last_errors->users[i].text);
	}
	mutex_fini(&last_errors->lock);
}

/* ---- Paths ------------------------------------------------------------ */

void last_error_note_name(struct last_errors *last_errors, uint64_t ino,
			  uint64_t parent, const char *name)
{
	struct last_error_name *slot =
		&last_errors->names[ino % LAST_ERROR_NAMES];

	mutex_lock(&last_errors->lock);
	slot->ino = ino;
	slot->parent = parent;
	(void)snprintf(slot->name, sizeof(slot->name), "%s", name);
	mutex_unlock(&last_errors->lock);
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
static void put_directory(FILE *f, const struct last_errors *last_errors,
			  uint64_t ino) REQUIRES(last_errors->lock)
{
	const struct last_error_name *ancestors[LAST_ERROR_DEPTH_MAX];
	unsigned n = 0;

	while (ino != STORE_ROOT_INO && n < LAST_ERROR_DEPTH_MAX) {
		ancestors[n] = &last_errors->names[ino % LAST_ERROR_NAMES];
		if (ancestors[n]->ino != ino) {
			(void)fputs("/...", f);
			break;
		}
		ino = ancestors[n++]->parent;
	}
	while (n > 0) {
		(void)fputc('/', f);
		put_name(f, ancestors[--n]->name);
	}
}

static void put_path(FILE *f, struct last_errors *last_errors,
		     const struct failed_call *call)
{
	if (call->verb == VERB_TRANSFER && call->name != NULL) {
		put_name(f, call->name); /* A member, and no file. */
		return;
	}
	mutex_lock(&last_errors->lock);
	put_directory(f, last_errors, call->ino);
	mutex_unlock(&last_errors->lock);
	if (call->name != NULL) {
		(void)fputc('/', f);
		put_name(f, call->name);
	} else if (call->ino == STORE_ROOT_INO) {
		(void)fputc('/', f);
	}
}

/* NULL: no memory. */
static char *path_of(struct last_errors *last_errors,
		     const struct failed_call *call)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	if (f == NULL) {
		return NULL;
	}
	put_path(f, last_errors, call);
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
static void put_unavailable(FILE *f, const struct node_status *status,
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

static const char *no_space(const struct failed_call *call,
			    const struct node_status *status)
{
	if (status->disk_full) {
		return "not applied: this node's disk is full";
	}
	if (call->verb == VERB_SETXATTR) {
		return "not applied: the file has too many attributes, "
		       "--quota-bytes is reached, or members' disks are full";
	}
	return "not applied: --quota-bytes or --max-inodes is reached, or "
	       "members' disks are full";
}

static void put_invalid(FILE *f, enum verb verb)
{
	if (verb == VERB_LEAVE || verb == VERB_TRANSFER) {
		(void)fputs("no voter has this name, or more than one has it: "
			    "its address says which is meant",
			    f);
	} else {
		put_error(f, -EINVAL);
	}
}

static void put_try_again(FILE *f, enum verb verb)
{
	if (verb == VERB_TRANSFER) {
		(void)fputs("it did not take over: it lags, or is away", f);
	} else if (verb == VERB_JOIN) {
		(void)fputs("that node has only begun to start: try again", f);
	} else {
		put_error(f, -EAGAIN);
	}
}

static void put_not_permitted(FILE *f, const struct failed_call *call)
{
	if (call->name != NULL && control_is_reserved(call->ino, call->name)) {
		(void)fputs("not applied: this name is reserved for control "
			    "files in the root of the mount",
			    f);
	} else if (call->ino >= CONTROL_INO_MIN) {
		(void)fputs("not applied: control files cannot be changed", f);
	} else {
		put_error(f, -EPERM);
	}
}

static void put_timed_out(FILE *f, const struct failed_call *call,
			  const struct node_status *status,
			  const struct node_member *members, unsigned n)
{
	if (call->verb == VERB_JOIN && status->has_quorum) {
		(void)fputs("that node does not answer, or does not catch up",
			    f);
		return;
	}
	(void)fputs(call->verb >= VERB_CHANGE ? "outcome unknown: "
					      : "freshness not proved: ",
		    f);
	put_unavailable(f, status, members, n);
}

static void put_stale(FILE *f, const struct failed_call *call)
{
	(void)fputs("the file is gone, or this node was cut off for longer "
		    "than --session-timeout and has lost its locks",
		    f);
	if (call->verb == VERB_WRITE) {
		(void)fputs(", or the first write after O_TRUNC was at the old "
			    "size of the file",
			    f);
	}
}

static void put_reason(FILE *f, const struct failed_call *call,
		       const struct node_status *status,
		       const struct node_member *members, unsigned n)
{
	switch (call->status) {
	case -EROFS:
		(void)fputs("not applied: ", f);
		put_unavailable(f, status, members, n);
		break;
	case -ETIMEDOUT:
		put_timed_out(f, call, status, members, n);
		break;
	case -ENOSPC:
		(void)fputs(no_space(call, status), f);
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
		(void)fputs(call->verb == VERB_JOIN
				    ? "that node is of another cluster"
				    : "directory not empty",
			    f);
		break;
	case -EBUSY:
		(void)fputs(call->verb == VERB_LOCK
				    ? "another node has this SQLite database "
				      "open in WAL mode, which works on one "
				      "node at a time; use journal_mode=DELETE"
				    : "the members are being changed, or the "
				      "quorum would be lost",
			    f);
		break;
	case -EINVAL:
		put_invalid(f, call->verb);
		break;
	case -EAGAIN:
		put_try_again(f, call->verb);
		break;
	case -EPERM:
		put_not_permitted(f, call);
		break;
	case -EMLINK:
		(void)fputs(call->verb == VERB_JOIN
				    ? "the cluster has 9 members, which is the "
				      "most there may be"
				    : "too many links",
			    f);
		break;
	case -ESTALE:
		put_stale(f, call);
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
		put_error(f, call->status);
		break;
	}
}

char *last_error_format(const char *path, const struct failed_call *call,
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
	(void)fprintf(f, "%s %s %s: ", stamp, verb_names[call->verb], path);
	put_reason(f, call, status, members, n);
	(void)fputc('\n', f);
	if (fclose(f) != 0) {
		free(text);
		return NULL;
	}
	return text;
}

/* ---- Users ------------------------------------------------------------ */

static bool is_reportable(int status)
{
	return status < 0 && status != -ENOENT && status != -EINTR &&
	       status != -ENODATA && status != -ERANGE &&
	       status != -EOPNOTSUPP && status != -ENOSYS;
}

/* The user's slot, or the one that is longest unused. */
static struct last_error *slot_of(struct last_errors *last_errors, uid_t uid)
	REQUIRES(last_errors->lock)
{
	struct last_error *oldest = &last_errors->users[0];

	for (unsigned i = 0; i < LAST_ERROR_USERS_MAX; i++) {
		struct last_error *slot = &last_errors->users[i];

		if (slot->order != 0 && slot->uid == uid) {
			return slot;
		}
		if (slot->order < oldest->order) {
			oldest = slot;
		}
	}
	return oldest;
}

void last_error_record(struct last_errors *last_errors, struct node *node,
		       const struct failed_call *call)
{
	struct node_member members[NODE_MEMBERS_MAX];
	struct node_status status;
	struct last_error *slot;
	char *line = NULL;
	char *path;

	if (!is_reportable(call->status) ||
	    (call->verb == VERB_LOCK && call->status == -EAGAIN)) {
		return;
	}
	node_status(node, &status);
	path = path_of(last_errors, call);
	if (path != NULL) {
		line = last_error_format(path, call, &status, members,
					 node_members(node, members));
		free(path);
	}
	if (line == NULL) {
		return;
	}
	mutex_lock(&last_errors->lock);
	slot = slot_of(last_errors, call->uid);
	free(slot->text);
	slot->uid = call->uid;
	slot->order = ++last_errors->last_order;
	slot->text = line;
	mutex_unlock(&last_errors->lock);
}

char *last_error_text(struct last_errors *last_errors, uid_t uid)
{
	const char *found = "";
	char *text;

	mutex_lock(&last_errors->lock);
	for (unsigned i = 0; i < LAST_ERROR_USERS_MAX; i++) {
		if (last_errors->users[i].order != 0 &&
		    last_errors->users[i].uid == uid) {
			found = last_errors->users[i].text;
		}
	}
	text = strdup(found);
	mutex_unlock(&last_errors->lock);
	return text;
}
