/* Turns the library's configuration into a node's. Thread: any. */
#pragma once

#include <stddef.h>

#include "cluster/huffleraft.h"
#include "cluster/node/node.h"

/* The size of struct huffle_config in version 0.1.0. */
#define CONFIG_FIRST_SIZE offsetof(struct huffle_config, token_file)

/*
 * Checks `config`, which has `size` bytes in the caller's version of the
 * header, and fills `out` with it and the defaults. `out` borrows the strings
 * and has no logger. Errors, with `err` filled: -EINVAL; -E2BIG if an unknown
 * field is set.
 */
int config_translate(const struct huffle_config *config, size_t size,
		     struct node_config *out, struct err *err);
