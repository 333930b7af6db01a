/* Turns the library's configuration into a node's. Thread: any. */
#pragma once

#include <stddef.h>

#include "cluster/huffleraft.h"
#include "cluster/node/node.h"

/* The size of struct huffle_config in version 0.1.0. */
#define CONFIG_FIRST_SIZE offsetof(struct huffle_config, token_file)

/* The addresses of a configuration, each with its port. */
struct config_addresses {
	char listen[NODE_ADDRESS_MAX];
	char advertise[NODE_ADDRESS_MAX];
	char join[32 * NODE_ADDRESS_MAX];
};

/* What a configuration says about new keys. */
struct config_keys {
	uint32_t uid;
	uint32_t gid;
	uint32_t mode;
};

/* A configuration with all defaults. `node` points into the other members. */
struct config {
	struct node_config node;
	struct config_addresses addresses;
	struct logger logger;
	struct config_keys keys;
};

/*
 * Checks `config`, which has `size` bytes in the caller's version of the
 * header, and fills `out` with it and the defaults. `out` borrows the strings.
 * Errors, with `err` filled: -EINVAL; -E2BIG if an unknown field is set.
 */
int config_translate(const struct huffle_config *config, size_t size,
		     struct config *out, struct err *err);
