/*
 * Formats the node's status and member list as the contents of control files.
 *
 * The functions that return a string allocate it, and the caller frees it. They
 * return NULL if memory runs out.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/control/health.h"

/* Return the contents of .status and of .status.json. */
char *status_text(const struct node_status *s);
char *status_json(const struct node_status *s, const struct health *health,
		  int64_t crash_s);

/* Returns the contents of .ctl/fingerprints, a JSON object. */
char *status_fingerprints(const struct node_status *s);

/* Returns the contents of .members, a JSON array. */
char *status_members(const struct node_member *members, unsigned n);

/* Returns the contents of .leader, which is empty if no leader is reachable. */
char *status_leader(const struct node_member *members, unsigned n);

/* The files in a member's directory under .join. */
enum status_field {
	STATUS_ID,
	STATUS_ROLE,
	STATUS_STATE,
	STATUS_MATCH,
	STATUS_LAST_CONTACT,
};

/* Returns the contents of one of a member's files. */
char *status_field_text(const struct node_member *member,
			enum status_field field);
