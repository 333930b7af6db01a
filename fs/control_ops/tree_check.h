/*
 * The control file .ctl/check. Writing "start" makes every member hash its
 * tree, and returns when this node has begun. The text shows what each member
 * has reported about the last check that this node began.
 *
 * Errors of a write: -EINVAL, and those of a proposal.
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/control_file.h"

extern const struct control_ops tree_check_ops;

/* The file's `text` function. */
char *tree_check_text(struct control_query *q);
