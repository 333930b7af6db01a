/*
 * What the node says of itself and of the others, as text.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"

/* Of .status and .status.json. NULL: no memory. Owns: the caller. */
char *status_text(const struct node_status *s);
char *status_json(const struct node_status *s);

/*
 * A reason names files, whose names may be any bytes, and may be cut within a
 * character: makes it one line of UTF-8, in place.
 */
void status_clean(char *text);

/* Of .members (JSON) and .leader ("" when there is none). As above. */
char *status_members(const struct node_member *members, unsigned n);
char *status_leader(const struct node_member *members, unsigned n);

/* The files of a member's directory in .join. */
enum status_field {
	STATUS_ID,
	STATUS_ROLE,
	STATUS_STATE,
	STATUS_MATCH,
	STATUS_LAST_CONTACT,
	STATUS_FIELDS,
};

extern const char *const status_field_names[STATUS_FIELDS];

char *status_field_text(const struct node_member *member,
			enum status_field field);
