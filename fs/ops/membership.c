/*
 * Membership changes and leadership transfer through the control files.
 *
 *   mkdir .join/HOST:PORT   adds an uninitialised node; returns once it votes
 *   rmdir .join/HOST:PORT   removes a member
 *   echo NAME > .leader     transfers leadership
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
	size_t write_size; /* Only for a WRITE to .leader. */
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

void membership_op_join(fuse_req_t req, uint64_t parent, const char *address)
{
	struct request *r = new_member_request(req, VERB_JOIN, parent, address);

	if (r != NULL) {
		request_change_members(r, NODE_ADD, r->proposal.command.name,
				       reply_joined);
	}
}

void membership_op_leave(fuse_req_t req, uint64_t parent, const char *address)
{
	struct request *r =
		new_member_request(req, VERB_LEAVE, parent, address);

	if (r != NULL) {
		request_change_members(r, NODE_REMOVE, r->proposal.command.name,
				       request_reply);
	}
}

static void reply_transferred(struct request *r, int status)
{
	reply_written(r, status,
		      CONTAINER_OF(r, struct member_request, base)->write_size);
}

void membership_op_transfer(fuse_req_t req, uint64_t ino, const char *buf,
			    size_t size)
{
	char name[NODE_ADDRESS_MAX] = "";
	struct request *r;
	size_t len = size;

	while (len > 0 && isspace((unsigned char)buf[len - 1])) {
		len--;
	}
	if (len == 0 || len >= sizeof(name) || memchr(buf, '\0', len) != NULL) {
		request_reject(req, VERB_TRANSFER, ino, NULL, -EINVAL);
		return;
	}
	memcpy(name, buf, len);
	r = new_member_request(req, VERB_TRANSFER, ino, name);
	if (r != NULL) {
		CONTAINER_OF(r, struct member_request, base)->write_size = size;
		request_change_members(r, NODE_TRANSFER,
				       r->proposal.command.name,
				       reply_transferred);
	}
}
