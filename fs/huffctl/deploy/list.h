/*
 * Listings of directory trees, and the files that they describe. No function
 * follows a symbolic link. Errors end the step, whose exit frees the listings.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

/* The numbers before `path` are stored as they are; see list.c. */
struct item {
	uint64_t mode; /* With the type. */
	uint64_t uid;
	uint64_t gid;
	uint64_t size;
	uint64_t mtime_s;
	uint64_t mtime_ns;
	uint64_t stamp; /* Changes with the file. Equal on all nodes. */
	/* Staging adds the rest. */
	uint64_t hash; /* Of the contents or the link's target. */
	uint64_t revision;
	uint64_t is_due;

	char *path; /* "." or "./NAME...". */
};

struct list {
	struct item *items; /* By path, so a parent precedes its files. */
	size_t n;
	size_t size;
	uint64_t origin;    /* Identifies the cluster and the source's path. */
	int fd;             /* Of the root, after list_scan(). */
	bool is_restricted; /* The root has less access for a parent's sake. */
};

#define LIST_EACH(it, tree)                                                    \
	for (struct item * (it) = (tree)->items;                               \
	     (it) != NULL && (it) < (tree)->items + (tree)->n; (it)++)

/* Lists the directory `fd`. For -ENOENT, the tree is empty. */
struct list list_scan(int fd, const char *label);

/* Does the same, but leaves out whatever has the name `skipped`. */
struct list list_scan_without(int fd, const char *label, const char *skipped);

/* The caller keeps the order of the paths. */
void list_append(struct list *tree, struct item it, const char *path);

/* A missing file holds the empty tree. Saving is atomic and durable. */
struct list list_load(const char *file);
void list_save(const struct list *tree, const char *file);

/* Both return NULL if there is none. The root is its own parent. */
struct item *list_find(const struct list *tree, const char *path);
struct item *list_parent(const struct list *tree, const char *path);

uint64_t list_digest(const struct list *tree);   /* Of the stamps. */
uint64_t list_contents(const struct list *tree); /* Of item_equals(). */
uint64_t list_revision(const struct list *tree); /* The highest. */

/* Returns false for devices, FIFOs and sockets. */
bool item_can_be_copied(const struct item *it);

/* Compares the type, mode, owner and hash. `b` may be NULL. */
bool item_equals(const struct item *a, const struct item *b);

/* Returns whether the file at it->path below `root` equals the item. */
bool item_is_at(const struct item *it, int root);

/* Returns the parent's descriptor or a negative errno, and the last name. */
int item_open_parent(int root, const char *path, const char **name);

/* Reads `path` below `root` as a file of the item's type, and hashes it. */
uint64_t item_hash(const struct item *it, int root, const char *path);

/* Does the same, and creates a copy at `to` with the item's attributes. */
uint64_t item_copy(const struct item *it, int root, const char *path,
		   const char *to);

/*
 * Copies a file of the directory, which its service may have replaced since the
 * scan, and updates it->size and it->hash. `to` may be NULL. Returns false if
 * the file is gone, or cannot be copied.
 */
bool item_copy_local(struct item *it, int root, const char *to);

/* Gives `path` the item's owner, mode and time. */
void item_set_attributes(const struct item *it, const char *path);

/* After an error, the target is empty. */
void item_read_link(int root, const char *path, char target[PATH_MAX]);
