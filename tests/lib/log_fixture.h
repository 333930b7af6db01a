/*
 * A raft log in a temporary directory, on a disk that can be made to fail, and
 * a model of what it has to hold. The calling thread becomes the loop.
 */
#pragma once

#include <sys/types.h>

#include "cluster/log.h"
#include "cluster/segment.h"
#include "store/base/thread.h"
#include "tests/lib/tempdir.h"

enum {
	LOGS_DEADLINE_MS = 60000,
	LOGS_SEGMENT = LOG_SEGMENT_BYTES_MIN,
	LOGS_INDEX_MAX = 8192,
};

struct log_fixture {
	char dir[TEMPDIR_MAX];
	char log_dir[TEMPDIR_MAX + 8];
	char saved[TEMPDIR_MAX + 8];
	char synced[TEMPDIR_MAX + 8]; /* Used after logs_set_up_synced(). */
	struct logger logger;
	struct log_config config;
	struct log *log;
	struct err err;
	uint64_t job;                   /* Of the last append. */
	uint64_t terms[LOGS_INDEX_MAX]; /* The model: of each entry; 0: none. */
	uint64_t last;

	struct mutex lock;
	struct cond cond;
	uint64_t durable_job;
	uint64_t durable_index;
	unsigned faults;
	struct err fault; /* The last one. */
	bool full;
};

/* Fixtures of cmocka's; the log is not open yet. */
int logs_set_up(void **state);
/* The same with the file of cluster/synced.h, as in a node. */
int logs_set_up_synced(void **state);
int logs_tear_down(void **state);

/*
 * The call to the disk with this number fails, and all behind it, until
 * logs_heal(). What was to be written is written by half.
 */
void logs_fail_from(unsigned number, int error);
/* The same of calls that need room for something new. */
void logs_fail_allocation_from(unsigned number, int error);
void logs_heal(void);
/* It was made to fail, and has failed. */
bool logs_has_failed(void);

int logs_try_open(struct log_fixture *f);
void logs_open(struct log_fixture *f);
void logs_close(struct log_fixture *f);
void logs_reopen(struct log_fixture *f);

/* Appends n entries of len bytes, and puts them into the model. */
void logs_append(struct log_fixture *f, uint64_t index, uint64_t term, size_t n,
		 uint32_t len);
/* Until the last append is durable; false: the log has failed. */
bool logs_wait_durable(struct log_fixture *f);
/* Both. */
void logs_put(struct log_fixture *f, uint64_t index, uint64_t term, size_t n,
	      uint32_t len);
void logs_wait_full(struct log_fixture *f, bool full);
/* Until a segment is made ahead of need. */
void logs_wait_spare(struct log_fixture *f);

/* It holds what the model says, up to `last`. */
void logs_assert_holds(struct log_fixture *f, uint64_t first, uint64_t last);

/* The path of the segment with this number; returns its size, or 0: none. */
off_t logs_find_segment(struct log_fixture *f, uint64_t number, char *path);

/* Changes of files: bits of a byte, and zeros. */
void logs_poke(const char *path, off_t offset, uint8_t mask);
void logs_zero(const char *path, off_t from, off_t to);

/* Removes a closed log. */
void logs_remove(struct log_fixture *f);

/* Closes the log and keeps a copy of its directory; puts the copy back. */
void logs_save(struct log_fixture *f);
void logs_restore(struct log_fixture *f);
