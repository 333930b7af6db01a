/*
 * Holds a node's credentials and reads their files again when they change.
 *
 * It polls with stat(2), which also notices a replaced symbolic link or
 * directory. The files are read once none has changed for a whole period, so
 * that a certificate and its key can be replaced one after the other.
 *
 * The old credentials stay if the files cannot be loaded, or if their
 * certificate has a flaw that the one in use does not have. The files are then
 * tried again and again, because a certificate may become valid later.
 *
 * At the start there is nothing to keep, so a flawed certificate is used: the
 * clock may be wrong, or the node may work with its token.
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/net/credentials.h"
#include "store/base/logger.h"

enum {
	CREDENTIAL_WATCH_MS = 500,
	CREDENTIAL_WATCH_RETRY_MS = 2000,
};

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
	/* Once started, only the loop changes these, and not during the job. */
	struct credentials current;
	char kept[ERR_TEXT_MAX]; /* Why the files are not in use, or "". */

	struct credentials_source source; /* Constant. Its paths are copies. */

	/* Private. */
	bool has_files;
	const struct logger *logger;
	struct loop *loop;
	uv_timer_t timer;
	struct job job;
	uint64_t examined_ms; /* When the job last did more than polling. */
	/* These belong to the job while it runs. */
	struct credential_stamp seen;  /* At the last poll. */
	struct credential_stamp tried; /* At the last attempt to load. */
	bool is_retry; /* The job runs in full even if no file changed. */
	struct tls_verdict verdict; /* A fresh verdict on `current`. */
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
