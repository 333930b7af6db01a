/*
 * The files and directories of a node that init or join sets up. Nothing here
 * changes or removes what existed before.
 */
#pragma once

#include <limits.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/setup/invitation.h"

enum { LAYOUT_CREATED_MAX = 64 };

struct layout {
	/* All paths are absolute. */
	char config[PATH_MAX];
	char token[PATH_MAX];
	char next_token[PATH_MAX];
	char log[PATH_MAX]; /* "": the daemon's default. */
	char data_dir[PATH_MAX];
	char mount[PATH_MAX]; /* "" for a witness. */
	char listen[ADDRESS_MAX];
	char http[ADDRESS_MAX]; /* Only for a witness. */
	char join[INVITATION_LIST_MAX];
	bool is_learner;

	/* The first `len` bytes of one of the paths above, oldest first. */
	struct layout_created {
		const char *path;
		int len;
	} created[LAYOUT_CREATED_MAX];
	unsigned created_n;
};

/*
 * Chooses the paths: those of the system, or with --config those beside that
 * file. Errors, with `err` filled: -EINVAL.
 */
int layout_init(struct layout *out, const struct arguments *args,
		struct err *err);

/* Returns whether the configuration file exists. */
bool layout_exists(const struct layout *layout);

/* Returns whether a cluster has begun to add the node. The daemon may run. */
bool layout_has_cluster(const struct layout *layout);

/*
 * Takes the settings of the existing configuration file.
 * Errors, with `err` filled: -EEXIST it does not have `token`, contradicts
 * `args`, lacks a setting that layout_create() writes, or could found a
 * cluster.
 */
int layout_load(struct layout *layout, const struct arguments *args,
		const struct token *token, struct err *err);

/*
 * Creates the directories, the token and, last, the configuration. The caller
 * has set the addresses. After an error, nothing of them is left.
 * Errors, with `err` filled: -EEXIST, -ENOTEMPTY, -EACCES, -EIO...
 */
int layout_create(struct layout *layout, const struct invitation *invitation,
		  struct err *err);

/*
 * Undoes layout_create() and the start of a daemon, which has stopped. Returns
 * false, and removes nothing, if the data directory is in use or unreadable, or
 * if it belongs to a cluster and `spare_member` is set.
 */
bool layout_remove(struct layout *layout, bool spare_member);
