/*
 * --check-config: predicts whether the daemon would start. It takes no lock or
 * port and creates nothing, so the node may be running.
 *
 * Thread: main.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/config/options.h"
#include "store/base/err.h"

/*
 * Checks what options_parse() leaves to the start: credentials, addresses and
 * files. `node` is the configuration that node_open() would get.
 * Errors: `err` has the text.
 */
int check_config(const struct options *o, const struct node_config *node,
		 struct err *err);
