/*
 * Changing the members from the mount.
 *
 *   mkdir .join/HOST:PORT     a blank node joins; returns when it votes
 *   rmdir .join/HOST:PORT     a member leaves
 *   echo NAME > .leader       leadership is handed over
 *
 * Failure modes: those of node_change(); a caller that is interrupted does not
 * wait any longer, the change goes on.
 * Thread: FUSE workers and helpers.
 */
#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "fs/ops/handlers.h"
#include "fs/ops/reply.h"

struct transfer_request {
	struct request base;
	size_t size; /* Of the WRITE to .leader. */
};

static void reply_joined(struct request *r, int status)
{
	struct fuse_entry_param entry;
	struct inode inode;

	if (status != 0) {
		request_reply(r, status);
		return;
	}
	control_member_getattr(&fs_of(r)->control, r->proposal.command.name,
			       &inode);
	reply_fill_entry(&entry, &inode);
	(void)fuse_reply_entry(r->req, &entry);
	request_free(r);
}

static void start(fuse_req_t req, enum verb verb, uint64_t parent,
		  const char *address)
{
	struct request *r = request_new(&fs_of_req(req)->requests, req, verb,
					strlen(address) + 1);

	if (r == NULL) {
		return;
	}
	request_set_name(r, parent, address);
	if (verb == VERB_JOIN) {
		request_change_members(r, NODE_ADD, r->proposal.command.name,
				       reply_joined);
	} else {
		request_change_members(r, NODE_REMOVE, r->proposal.command.name,
				       request_reply);
	}
}

void membership_op_join(fuse_req_t req, uint64_t parent, const char *address)
{
	start(req, VERB_JOIN, parent, address);
}

void membership_op_leave(fuse_req_t req, uint64_t parent, const char *address)
{
	start(req, VERB_LEAVE, parent, address);
}

static void reply_transferred(struct request *r, int status)
{
	if (status != 0) {
		request_reply(r, status);
		return;
	}
	reply_written(r, CONTAINER_OF(r, struct transfer_request, base)->size);
}

void membership_op_transfer(fuse_req_t req, uint64_t ino, const char *buf,
			    size_t size)
{
	char name[NODE_ADDRESS_MAX];
	struct transfer_request *transfer;
	size_t len = size;

	while (len > 0 && isspace((unsigned char)buf[len - 1])) {
		len--;
	}
	if (len == 0 || len >= sizeof(name) || memchr(buf, '\0', len) != NULL) {
		request_reject(req, VERB_TRANSFER, ino, NULL, -EINVAL);
		return;
	}
	memcpy(name, buf, len);
	name[len] = '\0';
	transfer =
		request_new_embedded(&fs_of_req(req)->requests, req,
				     VERB_TRANSFER, sizeof(*transfer), len + 1);
	if (transfer != NULL) {
		struct request *r = &transfer->base;

		transfer->size = size;
		request_set_name(r, ino, name);
		request_change_members(r, NODE_TRANSFER,
				       r->proposal.command.name,
				       reply_transferred);
	}
}
