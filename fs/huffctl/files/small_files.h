/*
 * Reads the small files of one directory in several threads, for get -r. One
 * thread would mostly wait for a sleeping processor to run the daemon.
 *
 * It reports no errors. The caller reads any other file itself.
 */
#pragma once

#include <dirent.h>
#include <stdatomic.h>
#include <stdint.h>

enum { SMALL_FILES_MAX = 256, SMALL_FILE_BYTES = 4096 };

struct small_file {
	int64_t revision; /* After the read. Negative if it was not read. */
	uint32_t len;
	char value[SMALL_FILE_BYTES];
};

struct small_files {
	struct small_file at[SMALL_FILES_MAX];

	/* Private. */
	int dir;
	struct dirent **names;
	int n;
	atomic_int next;
};

/*
 * Fills f->at for the regular files with which the `n` names begin, up to
 * SMALL_FILES_MAX. Returns their number.
 */
int small_files_read(struct small_files *f, int dir, struct dirent **names,
		     int n);
