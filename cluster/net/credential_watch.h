/*
 * Holds a node's credentials and reads their files again when they change.
 *
 * It polls with stat(2), which also notices a replaced symbolic link or
 * directory. The files are read once none has changed for a whole period, so
 * that a certificate and its key can be replaced one after the other. If they
 * cannot be loaded, the old credentials stay until the files change again.
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/net/credentials.h"

enum { CREDENTIAL_WATCH_MS = 500 };

/* Changes whenever one of the files does. */
struct credential_stamp {
	struct {
		uint64_t device;
		uint64_t inode;
		int64_t size;
		int64_t changed_s;
		int64_t changed_ns;
	} files[CREDENTIALS_PATHS];
};

struct credential_watch {
	struct credentials current; /* The loop's, once started. */

	/* Private. */
	struct credentials_source source; /* Its paths are copies. */
	bool has_files;
	const struct logger *logger;
	struct loop *loop;
	uv_timer_t timer;
	struct job job;
	/* These belong to the job while it runs. */
	struct credential_stamp seen;  /* At the last poll. */
	struct credential_stamp tried; /* At the last attempt to load. */
	struct credentials next;
	struct err err;
};

/*
 * Loads the credentials into a zeroed `watch`. Copies `source`.
 * Errors: those of credentials_load().
 * Owns: the caller, until credential_watch_close(), also after an error.
 */
int credential_watch_open(struct credential_watch *watch,
			  const struct credentials_source *source,
			  const struct logger *logger,
			  struct err *err) OFF_LOOP;

void credential_watch_start(struct credential_watch *watch,
			    struct loop *loop) ON_LOOP;

void credential_watch_stop(struct credential_watch *watch) ON_LOOP;

/* The loop must have been closed, because it waits for the job. */
void credential_watch_close(struct credential_watch *watch) OFF_LOOP;
