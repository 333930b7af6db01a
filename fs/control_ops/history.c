/* Resolves, lists, adds and removes the names in .rev; see history.h. */
#include "fs/control_ops/history.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <xxhash.h>

#include "fs/config/parse.h"
#include "fs/ops/reply.h"
#include "store/base/timestamp.h"

enum { REASON_MAX = 256, MOMENT_MAX = 64 };

struct history_request {
	struct request base;
	char reason[REASON_MAX];
};

static struct history_request *history_request_of(struct request *r)
{
	return CONTAINER_OF(r, struct history_request, base);
}

/* Returns NULL after an error reply. */
static struct request *new_request(fuse_req_t req, enum verb verb,
				   uint64_t parent, const char *name)
{
	struct fs *fs = fs_of_req(req);
	struct request *r;

	if (!shares_is_privileged(&fs->shares, fuse_req_ctx(req)->uid)) {
		request_reject(req, verb, parent, name, -EACCES);
		return NULL;
	}
	r = request_new_embedded(&fs->requests, req, verb,
				 sizeof(struct history_request),
				 strlen(name) + 1);
	if (r != NULL) {
		request_set_name(r, parent, name);
	}
	return r;
}

static int explain(struct request *r, int status, const char *reason)
{
	r->reason = reason;
	return status;
}

static const char *why_off(const struct request *r)
{
	return fs_of(r)->options->history_retention_ms == 0
		       ? "the history is off on this node "
			 "(--history-retention 0)"
		       : "this node keeps only named points, because its disk "
			 "is or was nearly full";
}

int history_open_for(struct request *r, int status, bool needs_events,
		     struct history **out)
{
	int rv = status != 0 ? status : history_open(out, fs_of(r)->store);

	if (status == 0 && rv == -EOPNOTSUPP) {
		r->reason =
			"the history needs cluster version 5; " UPGRADE_ADVICE;
	}
	if (rv == 0 && needs_events && (*out)->horizon == 0) {
		history_close(*out);
		rv = explain(r, -EOPNOTSUPP, why_off(r));
	}
	if (rv != 0) {
		*out = NULL;
	}
	return rv;
}

/* ---- Revisions and times ------------------------------------------------ */

/* What a user has written. */
struct moment {
	bool is_time;
	uint64_t revision;
	int64_t time_ns;
};

static bool parse_moment(const char *text, struct moment *out)
{
	const size_t digits = strspn(text, "0123456789");

	out->is_time = digits == 0 || text[digits] != '\0';
	if (out->is_time) {
		return timestamp_parse(text, &out->time_ns) == 0;
	}
	out->revision = strtoull(text, NULL, 10); /* It saturates. */
	return true;
}

/* Turns an error of history_find_*() into that of the call. */
static int explain_missing(struct request *r, const struct history *h, int rv)
{
	char *reason = history_request_of(r)->reason;
	char since[TIMESTAMP_MAX];

	if (rv == -ERANGE) {
		(void)snprintf(reason, REASON_MAX,
			       "that lies in the future; the tree is at "
			       "revision %" PRIu64,
			       h->revision);
		return explain(r, -ENODATA, reason);
	}
	if (rv == -ENODATA && h->horizon != 0) {
		timestamp_format(h->horizon_ns, true, since);
		(void)snprintf(reason, REASON_MAX,
			       "not kept; this node has every revision from "
			       "%" PRIu64 " (%s) on, and older ones only as "
			       "listed in .rev",
			       h->horizon, since);
		return explain(r, rv, reason);
	}
	return rv == -ENODATA ? explain(r, rv, why_off(r)) : rv;
}

/* ---- .rev --------------------------------------------------------------- */

/* Finds the tree that the request names. */
static int resolve(struct request *r, struct history *h, struct inode *root)
{
	const struct command *c = &r->proposal.command;
	const struct history_point *point =
		history_points_find(&h->points, c->name, c->name_len);
	struct moment moment;
	uint64_t revision = 0;
	int rv = 0;

	if (point != NULL) {
		revision = point->revision;
	} else if (!parse_moment(c->name, &moment)) {
		return -ENOENT;
	} else if (moment.is_time) {
		rv = history_find_time(h, moment.time_ns, &revision,
				       &(uint64_t){0});
	} else {
		rv = history_find_revision(h, moment.revision, &revision);
	}
	if (rv != 0) {
		return explain_missing(r, h, rv);
	}
	/* The kernel never revives the inode of a point that was removed. */
	return fs_getattr(
		fs_of(r),
		past_root(
			&fs_of(r)->past, revision,
			XXH3_64bits_withSeed(
				c->name, c->name_len,
				point == NULL ? 0 : (uint64_t)point->time_ns)),
		root);
}

static void reply_root(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	struct history *h;
	int rv = history_open_for(r, status, false, &h);

	if (rv == 0) {
		rv = resolve(r, h, &r->inode);
	}
	history_close(h);
	if (rv != 0) {
		request_reply(r, rv);
		return;
	}
	last_error_note_name(&fs_of(r)->last_errors, r->inode.ino, c->parent,
			     c->name);
	reply_entry(fs_of(r), r->req, &r->inode, NULL);
	request_free(r);
}

static void rev_lookup(fuse_req_t req, uint64_t parent, const char *name)
{
	struct request *r = new_request(req, VERB_LOOKUP, parent, name);

	if (r != NULL) {
		request_read_barrier(r, reply_root);
	}
}

static int rev_list(struct request *r, int status, struct control_name **out)
{
	struct history_hour *hours = NULL;
	struct history *h;
	uint32_t n = 0;
	const bool may_list = shares_is_privileged(&fs_of(r)->shares, r->uid);
	int rv = history_open_for(r, may_list ? status : -EACCES, false, &h);

	if (rv == 0) {
		rv = history_list_hours(h, &hours, &n);
	}
	if (rv == 0) {
		*out = check_calloc(n + h->points.n + 1, sizeof(**out));
		for (uint32_t i = 0; i < n + h->points.n; i++) {
			struct control_name *name = &(*out)[i];

			/* The number exists only after a lookup. */
			*name = (struct control_name){r->ino, S_IFDIR, ""};
			if (i < n) {
				timestamp_format(
					history_next_hour(hours[i].from_ns),
					false, name->name);
			} else {
				memcpy(name->name, h->points.at[i - n].name,
				       HISTORY_NAME_MAX);
			}
		}
		rv = (int)(n + h->points.n);
	}
	free(hours);
	history_close(h);
	return rv;
}

static void point_added(struct request *r, int status)
{
	if (status == -EMLINK) {
		r->reason = "not applied: there can be only 256 named points";
	}
	request_post(r, reply_root, status);
}

/* Its LOOKUP has checked the cluster version. */
static void rev_mkdir(fuse_req_t req, uint64_t parent, const char *name)
{
	struct request *r = new_request(req, VERB_MKDIR, parent, name);
	struct node_status status;

	if (r == NULL) {
		return;
	}
	node_status(fs_of(r)->node, &status);
	if (!history_is_point_name(name, strlen(name))) {
		r->reason = "not applied: the name of a point has at most 64 "
			    "bytes, begins with no digit, and is not \"now\"";
		request_reply(r, -EINVAL);
	} else if (fs_of(r)->options->history_retention_ms == 0) {
		request_reply(r, explain(r, -EOPNOTSUPP, why_off(r)));
	} else if (status.history.named_bytes > status.history_bytes_max) {
		r->reason = "not applied: the named points exceed "
			    "--history-bytes; remove one with rmdir";
		request_reply(r, -EDQUOT);
	} else {
		r->proposal.command.type = COMMAND_ADD_POINT;
		request_propose(r, point_added);
	}
}

static void rev_rmdir(fuse_req_t req, uint64_t parent, const char *name)
{
	struct request *r = new_request(req, VERB_RMDIR, parent, name);

	if (r != NULL && !history_is_point_name(name, strlen(name))) {
		r->reason = "not applied: only named points can be removed; "
			    "see huffctl history forget";
		request_reply(r, -EPERM);
	} else if (r != NULL) {
		r->proposal.command.type = COMMAND_REMOVE_POINT;
		request_propose(r, request_reply);
	}
}

const struct control_ops rev_ops = {
	.lookup = rev_lookup,
	.list = rev_list,
	.mkdir = rev_mkdir,
	.rmdir = rev_rmdir,
};

/* ---- .ctl/forget -------------------------------------------------------- */

static void reply_forgotten(struct request *r, int status)
{
	struct history_request *args = history_request_of(r);
	struct history *h = NULL;

	if (status == -EBUSY && history_open(&h, fs_of(r)->store) == 0) {
		(void)snprintf(args->reason, REASON_MAX,
			       "not applied: the named point .rev/%s is older; "
			       "remove it with rmdir first",
			       h->points.n > 0 ? h->points.at[0].name : "");
		r->reason = args->reason;
	}
	history_close(h);
	reply_written(r, status);
}

static void forgotten(struct request *r, int status)
{
	request_post(r, reply_forgotten, status);
}

/* Sets the command's revision. What is gone here may be kept elsewhere. */
static int find_target(struct request *r, const struct moment *moment,
		       struct history *h)
{
	uint64_t *target = &r->proposal.command.target;
	int rv;

	if (!moment->is_time) {
		*target = moment->revision;
		return *target > h->revision ? -ERANGE : 0;
	}
	rv = history_find_time(h, moment->time_ns, target, &(uint64_t){0});
	if (rv == -ENODATA && h->horizon != 0) {
		*target = history_oldest_after(h, moment->time_ns);
		return 0;
	}
	return rv;
}

static void forget_after_barrier(struct request *r, int status)
{
	struct moment moment;
	struct history *h;
	int rv = history_open_for(r, status, false, &h);

	if (rv == 0 && !parse_moment(r->proposal.command.name, &moment)) {
		rv = explain(r, -EINVAL, "that is no revision and no time");
	} else if (rv == 0) {
		rv = explain_missing(r, h, find_target(r, &moment, h));
	}
	history_close(h);
	if (rv != 0) {
		request_reply(r, rv == -ETIMEDOUT ? -EROFS : rv);
		return;
	}
	r->proposal.command.type = COMMAND_FORGET;
	request_propose(r, forgotten);
}

static void forget_write(fuse_req_t req, uint64_t ino, const char *buf,
			 size_t size, struct handle *handle)
{
	char text[MOMENT_MAX] = "";
	struct request *r;

	(void)handle;
	if (size < sizeof(text) && memchr(buf, '\0', size) == NULL) {
		memcpy(text, buf,
		       size > 0 && buf[size - 1] == '\n' ? size - 1 : size);
	}
	r = new_request(req, VERB_FORGET, ino, parse_trim(text));
	if (r != NULL) {
		r->write_size = size;
		request_read_barrier(r, forget_after_barrier);
	}
}

const struct control_ops forget_ops = {.write = forget_write};
