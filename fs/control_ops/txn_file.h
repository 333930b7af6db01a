/*
 * The control file .txn, which takes one transaction per open(2).
 *
 *   FUSE worker         txn_file_write()  collects the document
 *   worker, work queue  await_deferred()  commits deferred changes
 *   apply, loop         proposed()        replies with the result
 *
 * The WRITE that completes the document applies it and reports the result.
 * After an error every further WRITE fails in the same way, because it may be
 * the rest of a refused document, or a buffered writer's retry of one whose
 * outcome is unknown. Only an interrupted WRITE may be repeated. After a
 * success, a READ tells the first inode that the transaction has created.
 *
 * Thread: FUSE workers, the work queue, the loop and the apply thread.
 */
#pragma once

#include "fs/ops/control_file.h"

/*
 * Errors of WRITE: those of txn_document_encode(), of fs/ops/write.c and of the
 * transaction; -ENOBUFS too many documents are incomplete.
 * Errors of READ: -EACCES no document has been applied.
 * Errors of FLUSH and FSYNC: -EINVAL the document is incomplete.
 */
extern const struct control_ops txn_file_ops;
