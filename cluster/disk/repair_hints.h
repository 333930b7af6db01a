/*
 * What a node notes in its data directory for the day its database is damaged.
 *
 *   <data>/members  the other members, as of the last change that this node
 *                   knew to be committed: the database says it, too, and the
 *                   log has often forgotten it
 *   <data>/damaged  a database that was found damaged when it was read; it may
 *                   open all the same at the next start
 *
 * Both are text with a checksum. Nothing rests on them but whom to ask for
 * another database: one that is missing, damaged or old is as good as none.
 *
 * Thread: any that may block.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "store/base/err.h"
#include "store/base/thread.h"

enum { NOTES_MEMBERS_MAX = 16 };

struct notes_member {
	uint64_t id;
	char address[DATADIR_ADDRESS_MAX];
};

struct notes_members {
	uint64_t n;
	struct notes_member members[NOTES_MEMBERS_MAX];
};

/* Durable when it returns. Errors: -EIO, -ENOSPC... */
int notes_save_members(const struct datadir *datadir,
		       const struct notes_members *members) OFF_LOOP;

/* Errors: -ENOENT, -EBADMSG, -EIO. *out is unchanged then. */
int notes_load_members(const struct datadir *datadir,
		       struct notes_members *out) OFF_LOOP;

/*
 * The database at `db` is damaged, because of this. It is not synced, so that
 * it takes no time: if a power cut loses it, the damage is met again.
 */
void notes_mark_damaged(const struct datadir *datadir, const char *db,
			const char *reason) ANY_THREAD;

/* Whether that was said of the one in use; *err is the reason then. */
bool notes_is_damaged(const struct datadir *datadir, struct err *err) OFF_LOOP;
