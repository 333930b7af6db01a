/*
 * What both sides of a request share; private to member.c, which does it at the
 * leader, and asker.c, which brings it there.
 */
#pragma once

#include <errno.h>

#include "cluster/membership/change.h"

/* What one says that does not lead (any more): ask another. */
enum { MEMBER_NOT_LEADING = -ENOLINK };

static inline uint64_t member_now_ms(const struct member *member)
{
	return uv_now(&member->config.loop->uv);
}

/* member.c */

/* Takes the next step of whatever is under way. */
void member_tick(struct member *member) ON_LOOP;
/*
 * By address, id or name. Errors: -ENOENT; -EINVAL, it is the name of several.
 */
int member_find(struct member *member, const struct consensus_view *view,
		const char *text, const struct consensus_member **out) ON_LOOP;

/* asker.c */

/* The leader, which may be this node, has answered request `id`. */
void asker_answered(struct member *member, uint64_t id, int status) ON_LOOP;
void asker_tick(struct member *member) ON_LOOP;
/* The same while there is no core: nobody can be asked, or heard. */
void asker_tick_alone(struct member *member) ON_LOOP;
/* Another one leads, or over another connection. */
void asker_begin_anew(struct member *member) ON_LOOP;
/* Answers what waits. */
void asker_stop(struct member *member) ON_LOOP;
