/*
 * Membership changes and leadership transfer through the control files.
 *
 *   mkdir .join/HOST:PORT          adds an empty node; returns once it votes
 *   mkdir .join/learner@HOST:PORT  adds one that does not vote
 *   rmdir .join/HOST:PORT          removes a member
 *   echo NAME > .leader            transfers leadership
 *   echo NAME > .ctl/promote       makes a learner a voter
 *   echo finish > .ctl/upgrade     raises the cluster version
 *
 * An interrupted caller stops waiting, but the change continues.
 * Errors: those of node_change_members().
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/control_file.h"

extern const struct control_ops join_ops;
extern const struct control_ops change_ops; /* `arg` is a node_change_op. */
