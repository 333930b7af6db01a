/*
 * Membership changes and leadership transfer through the control files.
 *
 *   mkdir .join/HOST:PORT          adds an empty node; returns once it votes
 *   mkdir .join/learner@HOST:PORT  adds one that does not vote
 *   rmdir .join/HOST:PORT          removes a member
 *   echo NAME > .leader            transfers leadership
 *   echo NAME > .ctl/promote       makes a learner a voter
 *   echo finish > .ctl/upgrade     raises the cluster version
 *
 * An interrupted caller stops waiting, but the change continues.
 * Errors: those of node_change().
 * Thread: FUSE workers and the work queue.
 */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "fs/ops/handlers.h"
#include "fs/ops/reply.h"

struct member_request {
	struct request base;
	size_t write_size; /* Only for a WRITE. */
};

/* Returns a request with a copy of `name`, or NULL after replying ENOMEM. */
static struct request *new_member_request(fuse_req_t req, enum verb verb,
					  uint64_t parent, const char *name)
{
	struct request *r = request_new_embedded(
		&fs_of_req(req)->requests, req, verb,
		sizeof(struct member_request), strlen(name) + 1);

	if (r != NULL) {
		request_set_name(r, parent, name);
	}
	return r;
}

static void reply_joined(struct request *r, int status)
{
	if (status != 0) {
		request_reply(r, status);
		return;
	}
	control_member_getattr(&fs_of(r)->control, r->proposal.command.name,
			       &r->inode);
	reply_entry(fs_of(r), r->req, &r->inode, 0);
	request_free(r);
}

/* Returns the address in the request's name, which is an entry of .join. */
static const char *address_of(const struct request *r)
{
	const char *learner = control_learner_address(r->proposal.command.name);

	return learner != NULL ? learner : r->proposal.command.name;
}

void membership_op_join(fuse_req_t req, uint64_t parent, const char *address)
{
	const bool learner = control_learner_address(address) != NULL;
	struct request *r = new_member_request(req, VERB_JOIN, parent, address);

	if (r != NULL) {
		request_change_members(r, learner ? NODE_ADD_LEARNER : NODE_ADD,
				       address_of(r), reply_joined);
	}
}

void membership_op_leave(fuse_req_t req, uint64_t parent, const char *address)
{
	struct request *r =
		new_member_request(req, VERB_LEAVE, parent, address);

	if (r != NULL) {
		request_change_members(r, NODE_REMOVE, address_of(r),
				       request_reply);
	}
}

static void reply_changed(struct request *r, int status)
{
	reply_written(r, status,
		      CONTAINER_OF(r, struct member_request, base)->write_size);
}

static enum verb verb_of(enum node_change_op op)
{
	if (op == NODE_UPGRADE) {
		return VERB_UPGRADE;
	}
	return op == NODE_PROMOTE ? VERB_PROMOTE : VERB_TRANSFER;
}

void membership_op_write(fuse_req_t req, uint64_t ino, const char *buf,
			 size_t size)
{
	const enum node_change_op op = control_write_op(ino);
	char name[NODE_ADDRESS_MAX] = "";
	struct request *r;
	size_t len = size;

	while (len > 0 && isspace((unsigned char)buf[len - 1])) {
		len--;
	}
	if (len == 0 || len >= sizeof(name) || memchr(buf, '\0', len) != NULL) {
		request_reject(req, verb_of(op), ino, NULL, -EINVAL);
		return;
	}
	memcpy(name, buf, len);
	if (op == NODE_UPGRADE && strcmp(name, "finish") != 0) {
		request_reject(req, VERB_UPGRADE, ino, NULL, -EINVAL);
		return;
	}
	r = new_member_request(req, verb_of(op), ino, name);
	if (r != NULL) {
		CONTAINER_OF(r, struct member_request, base)->write_size = size;
		request_change_members(r, op, r->proposal.command.name,
				       reply_changed);
	}
}
