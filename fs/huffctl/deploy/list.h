/*
 * Listings of directory trees, and the files that they describe. No function
 * follows a symbolic link. Errors end the step, whose exit frees the listings.
 */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "fs/huffctl/client/tree.h"

enum { LIST_PATH_MAX = 1024 };

/* The fields before `path` go into a stored listing as they are; see list.c. */
struct item {
	uint64_t mode; /* Includes the file type. */
	uint64_t uid;
	uint64_t gid;
	uint64_t size;
	uint64_t mtime_s;
	uint64_t mtime_ns;
	uint64_t stamp; /* Changes with the file; equal on all nodes. */
	/* Staging adds the rest. */
	uint64_t hash; /* Covers the contents or the link's target. */
	uint64_t revision;
	uint64_t is_due;

	char *path;     /* "." or "./NAME...". */
	bool is_copied; /* This step has its copy in the stage or candidate. */
};

struct list {
	struct item *items; /* Sorted by path, so parents come first. */
	size_t n;
	size_t size;
	uint64_t origin; /* Identifies the cluster and the source's path. */
	int fd;          /* The open root directory, after list_scan(). */
	/* Access to the root was reduced (deployment.h, rule 4). */
	bool is_restricted;
};

#define LIST_EACH(it, tree)                                                    \
	for (struct item * (it) = (tree)->items;                               \
	     (it) != NULL && (it) < (tree)->items + (tree)->n; (it)++)

/* LIST_TYPES is faster. It gives attributes only for directories. */
enum list_detail { LIST_ALL, LIST_TYPES };

/* Lists the directory `fd`. If `fd` is -ENOENT, the listing is empty. */
struct list list_scan(int fd, const char *label, enum list_detail detail);

/* The caller must keep the listing sorted by path, or call list_sort(). */
void list_append(struct list *tree, struct item it, const char *path);
void list_append_record(struct list *tree, const struct tree_stream *stream,
			const char *label);
void list_sort(struct list *tree);

/* A missing file loads as an empty listing. Saving is atomic and durable. */
struct list list_load(const char *file);
void list_save(const struct list *tree, const char *file);

/* Both return NULL if there is no such item. The root is its own parent. */
struct item *list_find(const struct list *tree, const char *path);
struct item *list_parent(const struct list *tree, const char *path);

/*
 * Hashes the paths, stamps, modes and owners. A scan provides all of these, so
 * no file needs to be read.
 */
uint64_t list_digest(const struct list *tree);
/* Hashes the paths, and the fields that item_equals() compares. */
uint64_t list_contents(const struct list *tree);
/* Returns the highest revision of any item. */
uint64_t list_revision(const struct list *tree);

/* Returns false for devices, FIFOs and sockets. */
bool item_can_be_copied(const struct item *it);

/* Compares the type, mode, owner and hash. `b` may be NULL. */
bool item_equals(const struct item *a, const struct item *b);

/* Returns whether the file at it->path below `root` equals the item. */
bool item_is_at(const struct item *it, int root);

/* Returns the parent's descriptor or a negative errno, and the last name. */
int item_open_parent(int root, const char *path, const char **name);

/*
 * Keeps the parent of one path below `root` open for its siblings. Set only
 * `root`. The step's exit closes the last descriptor.
 */
struct parent {
	int root;
	int fd;
	char path[LIST_PATH_MAX];
};

/* Like item_open_parent(), but `parent` owns the descriptor. */
int item_enter_parent(struct parent *parent, const char *path,
		      const char **name);

/* Like item_is_at(), from the open parent. */
bool item_is_in(const struct item *it, int parent);

/* Reads all attributes from the open parent. Returns false if it is gone. */
bool item_refresh(struct item *it, int parent);

/* Reads `path` below `root` as a file of the item's type, and hashes it. */
uint64_t item_hash(const struct item *it, int root, const char *path);

/*
 * Like item_hash(), but also creates a copy at `to` with the attributes. The
 * caller must ensure that only root can change the path `to`.
 */
uint64_t item_copy(const struct item *it, int root, const char *path,
		   const char *to);

/* Like item_copy(), from the stream's current value. */
uint64_t item_copy_value(const struct item *it, struct tree_stream *stream,
			 const char *to);

/*
 * Copies a file of the deployed directory from its open parent. The service may
 * have replaced the file since the scan, so this updates the item. `to` may be
 * NULL. Returns false if the file is gone, or cannot be copied.
 */
bool item_copy_local(struct item *it, int parent, const char *to);

/* Gives `path` the item's owner, mode and time. */
void item_set_attributes(const struct item *it, const char *path);

/* Reads a symbolic link. After an error, `target` is empty. */
void item_read_link(int root, const char *path, char target[PATH_MAX]);
