/*
 * The bytes of files. Those of at most INLINE_MAX bytes lie in the inode
 * record, larger ones in blocks of BLOCK_SIZE; a block that is missing, and
 * what a block is too short for, is zeros. Nothing is stored past the end of a
 * file, so that a file that grows finds zeros there.
 *
 * These functions change size and contents and keep txn->state.bytes; the
 * caller puts the inode afterwards (txn_put_inode()), with inode->data as it
 * was left, before the next call. Limits were checked by the caller.
 *
 * Thread: apply.
 */
#pragma once

#include "store/state/txn.h"

/* The contents become data, which is borrowed until txn_end(). */
void content_replace(struct txn *txn, struct record_inode *inode,
		     const uint8_t *data, size_t len);

/* Errors: -EBADMSG, -EIO. */
int content_write(struct txn *txn, struct record_inode *inode, uint64_t offset,
		  const uint8_t *data, size_t len);
int content_resize(struct txn *txn, struct record_inode *inode, uint64_t size);
