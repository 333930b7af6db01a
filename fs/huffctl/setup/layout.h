/*
 * The files and directories of a node that init or join sets up. Nothing here
 * changes or removes what existed before.
 */
#pragma once

#include <limits.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/setup/invitation.h"
#include "store/base/file.h"
#include "store/base/pin.h"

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
	char advertise[ADDRESS_MAX]; /* What the others dial; often `listen`. */
	char http[ADDRESS_MAX];      /* Only for a witness. */
	char join[PATH_MAX];
	char leave[4 * PATH_MAX]; /* The command that removes this node. */
	bool is_learner;
	bool has_inotify;
	bool adopts_data; /* The data directory need not be empty. */
	/* The data directory that layout_pin() found; zero if none. */
	struct pin *pin;
	struct file_id pin_id;
	struct file_id config_id; /* The file that layout_create() wrote. */

	/*
	 * The files and directories that were created, oldest first. Each is
	 * the first `len` bytes of one of the paths above.
	 */
	struct layout_created {
		const char *path;
		int len;
	} created[LAYOUT_CREATED_MAX];
	unsigned created_n;
};

/*
 * Chooses the paths: those of the system, or with --config those beside that
 * file. Exits if one is unusable.
 */
void layout_init(struct layout *out, const struct arguments *args);

/* Adds an option to layout->leave, with a path from layout_init(). */
void layout_extend_leave(struct layout *layout, const char *option,
			 const char *path);

/* Returns whether the configuration file exists. */
bool layout_exists(const struct layout *layout);

/* Returns whether a cluster has begun to add the node. The daemon may run. */
bool layout_has_cluster(const struct layout *layout);

/* Remembers which directory is at data_dir now. layout_create() does so too. */
void layout_pin(struct layout *layout);

/*
 * Returns whether the directory of layout_pin() has been hidden or replaced
 * since, as by a mount.
 */
bool layout_is_covered(const struct layout *layout);

/* Returns whether the data directory holds any file. */
bool layout_has_data(const struct layout *layout);

/*
 * Loads the settings of the existing configuration file. Exits if that file
 * does not have `token`, contradicts `args`, lacks a setting that
 * layout_create() writes, or could create a new cluster.
 */
void layout_load(struct layout *layout, const struct arguments *args,
		 const struct token *token);

/*
 * Creates the directories, the token and, last, the configuration. The caller
 * has set the addresses. After an error, it removes them again and exits.
 */
void layout_create(struct layout *layout, const struct invitation *invitation);

/* Writes the configuration of layout_create() again, if that is possible. */
void layout_update(const struct layout *layout);

/*
 * Undoes layout_create() and the start of a daemon, which has stopped. Returns
 * false, and removes nothing, if the data directory is in use, unreadable or
 * covered, or if it belongs to a cluster and `spare_member` is set.
 */
bool layout_remove(struct layout *layout, bool spare_member);

/*
 * Gives an empty mount point the mode 0, so that an account gets an error while
 * the node is stopped. Only root does this: no other user could then mount.
 */
void layout_close_mount_point(const struct layout *layout);

/* Gives a mount point of mode 0 the mode 0755, unless a node is mounted. */
void layout_open_mount_point(const struct layout *layout);
