/*
 * Reads the small files of one directory in several threads, for get -r. A
 * single thread would spend most of its time waiting for an idle processor to
 * wake up and run the daemon.
 *
 * This module reports no errors. The caller reads a file itself if it was too
 * large or failed here.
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
 * Fills f->at for the run of regular files at the start of the `n` names, up to
 * SMALL_FILES_MAX. Returns their number.
 */
int small_files_read(struct small_files *f, int dir, struct dirent **names,
		     int n);
