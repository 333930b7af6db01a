/*
 * The inode numbers of .stale/, the read-only view of this node's local tree.
 *
 * The kernel knows a file under .stale/ by the store's inode number with
 * STALE_INO_FLAG set. It is thus a separate file to the kernel and to programs,
 * and to the tables of open files: it shares no cached pages, deferred changes
 * or locks with the same file in the normal tree.
 *
 * The files under .rev/ have that flag too, which makes them read-only, and
 * also PAST_INO_FLAG and a number that selects the revision (fs/file/past.h).
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <string.h>

#include "store/store.h"

/* Above the store's inode numbers, and below CONTROL_INO_MIN. */
#define STALE_INO_FLAG (1ULL << 62)
#define STALE_ROOT_INO (STORE_ROOT_INO | STALE_INO_FLAG)

enum { PAST_STORE_BITS = 40, PAST_SLOT_BITS = 21 };
#define PAST_INO_FLAG (1ULL << (PAST_STORE_BITS + PAST_SLOT_BITS))

/* Returns true if the kernel's inode is a name in .rev or below one. */
static inline bool past_contains(uint64_t ino)
{
	return (ino & ~(PAST_INO_FLAG - 1)) == (STALE_INO_FLAG | PAST_INO_FLAG);
}

static inline bool stale_is_root_name(uint64_t parent, const char *name)
{
	return parent == STORE_ROOT_INO && strcmp(name, ".stale") == 0;
}

/* Returns true if the kernel's inode is in .stale or in a tree of .rev. */
static inline bool stale_contains(uint64_t ino)
{
	return (ino & STALE_INO_FLAG) != 0;
}

/* Converts the kernel's inode number, in any tree, to the store's. */
static inline uint64_t stale_to_store(uint64_t ino)
{
	return past_contains(ino) ? ino % (1ULL << PAST_STORE_BITS)
				  : ino & ~STALE_INO_FLAG;
}

/* Converts the store's `ino` to the kernel's, in the same tree as `origin`. */
static inline uint64_t stale_to_kernel(uint64_t ino, uint64_t origin)
{
	return ino | (origin - stale_to_store(origin));
}

/*
 * Like stale_to_kernel(), for the store's `parent` of the kernel's directory
 * `dir`. The parent of a tree's root is the root of the mount.
 */
static inline uint64_t stale_parent_to_kernel(uint64_t parent, uint64_t dir)
{
	return stale_to_store(dir) == STORE_ROOT_INO
		       ? STORE_ROOT_INO
		       : stale_to_kernel(parent, dir);
}
