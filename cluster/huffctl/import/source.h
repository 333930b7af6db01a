/*
 * The tree that an import is to produce. It is read whole before anything is
 * compared, so a source with any error changes nothing.
 *
 * It lives in a child process, whose exit frees it. The functions fill
 * source->err when they fail.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>

#include <uthash.h>

#include "cluster/huffctl/online/spool.h"

struct source_xattr {
	struct source_xattr *next;
	struct spool_range value;
	char name[];
};

struct source_attributes {
	uint32_t mode; /* With the type. */
	uint32_t uid;
	uint32_t gid;
	int64_t mtime_ns;
};

/* Hard links share one of these. */
struct source_file {
	struct source_attributes attr;
	struct spool_range value; /* The contents, or a link's target. */
	struct source_xattr *xattrs;
	bool expires; /* Only source_read_past() sets it. */
	/*
	 * For plan.c: its first name that exists in the mount, or else its
	 * first name, and how many of its names lead to that one's inode.
	 */
	struct source_name *first;
	uint32_t links_found;
	bool is_kept; /* That inode stays. */
};

struct source_name {
	UT_hash_handle hh;
	struct source_name *parent;
	/* NULL for a directory that is only known as the parent of a name. */
	struct source_file *file;
	/* For plan.c: the inode at this path in the mount, or 0. */
	uint64_t old_ino;
	bool was_dir;
	bool is_touched; /* A change of its entries will set its mtime. */
	char path[];     /* Relative to the mount's root, which is "". */
};

struct source {
	const char *dir; /* Where the tree goes, in the form of such a path. */
	bool is_past;    /* It is for source_read_past(). */
	bool is_absent;  /* That has found no file at `dir`. */
	struct spool spool;
	struct source_name *names; /* By path, with all parents. */
	struct source_inode *inodes;
	struct err *err;
};

int source_read_directory(struct source *source, const char *path);
int source_read_archive(struct source *source, int fd); /* In archive.c. */

/* Reads source->dir in a tree of .rev, and the attributes of its parents. */
int source_read_past(struct source *source, const char *tree);

struct source_name *source_find(const struct source *source, const char *path);

/* Adds a name and its parents, or gives an existing name another file. */
int source_add(struct source *source, const char *path,
	       struct source_file *file);

struct source_attributes source_attributes_of(const struct stat *st);

/* Returns whether a file in a mount has a TTL or is ephemeral. */
bool source_expires(const char *path);

/* An import leaves trusted.* alone, which belongs to the local system. */
bool source_copies_xattr(const struct source *source, const char *name);

/* Ignores an attribute that is not copied, or that the file cannot have. */
int source_add_xattr(struct source *source, struct source_file *file,
		     const char *name, const void *value, size_t len);

/* Appends a name to a path that may be "". Errors: -ENAMETOOLONG. */
int source_join(struct source *source, char path[PATH_MAX], const char *name);

/* Fills source->err with the path and `why`, and returns -EINVAL. */
int source_fail(struct source *source, const char *path, const char *why);
