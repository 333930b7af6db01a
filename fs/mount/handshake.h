/*
 * Answers the kernel's INIT, with settings that libfuse 3.14 cannot express:
 *
 * - FUSE_DIRECT_IO_ALLOW_MMAP. All our files use direct I/O, and could not be
 *   mapped with MAP_SHARED otherwise.
 * - FUSE_PARALLEL_DIROPS. Otherwise one LOOKUP that waits for the quorum blocks
 *   all others in its directory, uninterruptibly.
 * - One more page in max_pages than max_write needs, for an unaligned buffer.
 *   The kernel grants it up to fs.fuse.max_pages_limit, by default 256 pages.
 *
 * Thread: any, while no other thread uses the session.
 */
#pragma once

#include <stddef.h>

struct fuse_session;

/*
 * Answers INIT, and copies the request to `saved` if it has at most `size`
 * bytes. Errors: -ETIMEDOUT; -EIO the connection has ended; -EPROTO; -EMFILE.
 */
int handshake_answer(struct fuse_session *session, void *saved, size_t size);

/*
 * Passes the INIT that an earlier daemon has answered to libfuse, which serves
 * nothing without it. Errors: -EPROTO; -EMFILE.
 */
int handshake_replay(struct fuse_session *session, void *saved);
