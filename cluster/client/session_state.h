/* What another process needs to continue a session, with its locks. */
#pragma once

#include <stdint.h>

/* Reserved inode numbers. */
struct session_range {
	uint64_t next;
	uint64_t end; /* One past the last; next == end: empty. */
};

struct session_state {
	uint64_t id; /* 0: no session is open. */
	uint64_t next_seq;
	struct session_range inos;
	struct session_range spare;
};
