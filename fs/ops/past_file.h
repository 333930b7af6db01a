/*
 * OPEN and READ of the files under .rev. Their contents never change, so they
 * need no handle, no read view and no invalidation.
 *
 * Errors: those of fs_view_open(); -EACCES the user may not see that tree;
 * -EFBIG the contents are not kept. OPEN already reports -EFBIG, so that a copy
 * fails before it has begun. Thread: FUSE workers.
 */
#pragma once

#include "fs/ops/context.h"

void past_op_open(fuse_req_t req, uint64_t ino);
void past_op_read(fuse_req_t req, uint64_t ino, size_t size, uint64_t offset);
