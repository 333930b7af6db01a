/* What get.c, for one file, shares with get_tree.c, for a directory. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "fs/huffctl/commands.h"

enum {
	GET_RETRY_MS = 10 * 1000,
	/* For a daemon that answers, but whose disk or loop is blocked. */
	GET_TIMEOUT_MS = 5 * 60 * 1000,
	GET_VALUE_MAX = 64 * 1024 * 1024, /* With --json or --recursive. */
};

/* Returns the revision of an open file, or a negative errno. */
int64_t get_revision_of(int fd);

/*
 * Exits if the error `rv` concerns the node and not the file. `at_barrier` says
 * that it came from .revision. The call began at `start`.
 */
void get_check_node(const char *mount, int rv, bool at_barrier, time_t start);

/* Exits unless `rv`, the result of reading `path`, is 0. */
void get_check(const char *path, int rv);

/* Runs get --recursive. */
int get_tree(const struct arguments *args);
