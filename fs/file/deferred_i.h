/* What deferred.c and cut.c share. */
#pragma once

#include "fs/file/handle.h"

/* Commits a deferred create, or the deferred truncation of base.handle. */
struct commit_request {
	struct request base;
	struct files *files;
	struct file *file;
	bool keeps_truncates; /* After the create, truncations stay deferred. */
	bool for_append;      /* A local append waits for the truncation. */
	/* The file after the commit. Its size is 0 if no value was kept. */
	struct inode found;

	/* Private to cut.c. */
	request_step after_cut;
	unsigned cuts;     /* Attempts so far. */
	uint8_t *cut_data; /* Of the attempt in flight. */
};

static inline struct commit_request *commit_of(struct request *r)
{
	return CONTAINER_OF(r, struct commit_request, base);
}

/* Returns true if the file still begins with its non-empty old value. */
static inline bool has_old_value(const struct handle *handle,
				 const struct inode *inode)
{
	return handle->seen.size != 0 &&
	       inode->rewritten <= handle->seen.written;
}

/*
 * Removes the old value from the start of the file commit->found, if it is
 * still there, and keeps what was appended. `step` receives 0 whether the cut
 * succeeds or is skipped. Only a successful cut zeroes commit->found.
 */
void cut_old_value(struct commit_request *commit, request_step step);
