/* What get.c, for one file, shares with get_tree.c, for a directory. */
#pragma once

#include <stdint.h>

#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/commands.h"

enum {
	GET_RETRY_MS = 10 * 1000,
	/* The limit if the daemon answers, but its disk or loop is blocked. */
	GET_TIMEOUT_MS = 5 * 60 * 1000,
	GET_VALUE_MAX = 64 * 1024 * 1024, /* With --json or --recursive. */
};

/* Returns the revision of an open file, or a negative errno. */
int64_t get_revision_of(int fd);

/* Returns true if a sandbox has mounted something over the opened .stale. */
bool get_is_covered(int stale);

/*
 * Makes the call and returns its result, but exits if an error concerns the
 * node and not the file. call->run must store any error of .revision in
 * *barrier_rv.
 */
int get_call(struct mount_call *call, const int *barrier_rv);

/* Exits unless `rv`, the result of reading `path`, is 0. */
void get_check(const char *path, int rv);

/* Prints the line "revision N" on standard error, unless --quiet is given. */
void get_note_revision(const struct arguments *args, int64_t revision);

/* Runs get --recursive, and exits if that fails. */
void get_tree(const struct arguments *args);
