/*
 * Chooses the address that a node advertises. A node that listens on a wildcard
 * takes its own entry of --join, so that all nodes can share one configuration.
 */
#pragma once

#include "cluster/net/wire.h"
#include "store/base/err.h"
#include "store/base/thread.h"

/*
 * Finds the entry of `list` that has the port of `wildcard` and resolves to an
 * address of this machine. Loopback addresses count, because Debian maps the
 * machine's own name to 127.0.1.1.
 *
 * `saved` is the address that the node advertised last, or "". If the list has
 * it, a member keeps it: the machine may get the address later, or this machine
 * may be a clone that the list names too. Any other node keeps it unless only
 * another entry is local.
 *
 * Errors, with `err` filled: -EINVAL several entries match, or none has the
 * port (ERR_EXIT_USAGE); -EADDRNOTAVAIL none is local (ERR_EXIT_FAILURE,
 * because the address may still appear).
 */
int own_address_find(const char *list, const char *wildcard, const char *saved,
		     bool is_member, char out[WIRE_TEXT],
		     struct err *err) OFF_LOOP;
