/*
 * The control file .txn, which takes one transaction per open(2).
 *
 *   FUSE worker         txn_file_op_write()  collects the document
 *   worker, work queue  await_deferred()     commits deferred changes
 *   apply, loop         proposed()           replies with the result
 *
 * The WRITE that completes the document applies it and reports the result.
 * After an error every further WRITE fails in the same way, because it may be
 * the rest of a refused document, or a buffered writer's repetition of one
 * whose outcome is unknown. Only an interrupted WRITE may be repeated.
 *
 * Thread: FUSE workers, the work queue, the loop and the apply thread.
 */
#pragma once

#include "fs/file/handle.h"

struct fs;

/*
 * Answers an OPEN. Errors: -EACCES the caller is neither root nor the daemon's
 * user, or wants to read.
 */
void txn_file_op_open(fuse_req_t req, uint64_t ino, struct fuse_file_info *fi);

/*
 * Answers a WRITE. Errors: those of txn_document_encode(), of write.c and of
 * the transaction; -EOPNOTSUPP the cluster version is too low; -ENOBUFS too
 * many documents are incomplete.
 */
void txn_file_op_write(fuse_req_t req, uint64_t ino, const char *buf,
		       size_t size, struct handle *handle);

/*
 * Answers a FLUSH or an FSYNC. The document stays, since the descriptor may
 * have a duplicate. Errors: -EINVAL the document is incomplete.
 */
void txn_file_op_flush(fuse_req_t req, uint64_t ino, struct txn_file *file);

/* Frees the state of a handle that is being closed. */
void txn_file_free(struct fs *fs, struct txn_file *file);
