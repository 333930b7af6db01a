/*
 * Tells beforehand whether a node without credentials would lose its peers,
 * because it connects only to its own user's nodes (handshake.c). A reload is
 * then refused, and the running daemon serves on.
 *
 * The check runs beside the daemon, so the members come from the daemon's
 * files: from the newest CHANGE in the Raft log, or else from repair_hints.h,
 * which is written only after a change. The owner of a member's listening
 * socket is its user. A member that is down on this machine is not judged.
 */
#pragma once

#include "store/base/err.h"
#include "store/base/thread.h"

/* Modifies nothing. Errors: -EKEYREJECTED, with the remedy in `err`. */
int one_user_check(const char *data_dir, struct err *err) OFF_LOOP;
