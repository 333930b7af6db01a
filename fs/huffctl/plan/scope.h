/*
 * The "scope" of a revert: the paths that the events since its tree name, and
 * their parents. A revert with a scope looks at no other entries, so its cost
 * follows the changes and not the size of the tree.
 *
 * A file can change without an event for its path if a parent is renamed, or
 * through another hard link. A revert then has no scope, and compares all
 * entries. Nor has it one if an event is no longer kept, or if PATH has fewer
 * names than there are events.
 */
#pragma once

#include <dirent.h>

struct scope; /* One path in the scope. */
struct source;

/* Sets source->scope, if there is one. */
void scope_find(struct source *source);

/* Returns true if `path` is at or below PATH, and known to be unchanged. */
bool scope_omits(const struct source *source, const char *path);

/* The entries of a directory that a plan must look at. */
struct entries {
	DIR *dir;
	bool is_partial; /* They come from the scope, and may not exist. */
	const struct scope *next;
};

/* The caller must open `dir`. */
struct entries scope_entries(const struct source *source, const char *path);

/* Returns the next name, or NULL and an errno, which is 0 at the end. */
const char *entries_next(struct entries *entries);
