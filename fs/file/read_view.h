/*
 * Read views: the version of a file that an open handle reads.
 *
 * Reading by the snapshot rule: a handle that was opened for reading only goes
 * on in the state of the file that it began with. It goes on with a READ
 *
 *   - where the last one ended;
 *   - within the bytes of the last one, behind their start, or up to their
 *     start or into them, if /proc shows that it is by a read(2).
 *
 * Each other READ is of the newest state, and begins again. So are
 *
 *   - the one that asks for the first byte a second time;
 *   - the one after a READ that was told that there is nothing more;
 *   - the first one after a lock was granted, and all under it.
 *
 * So a program that reads from the start to the end, even if it goes back a
 * little in between (read in bash), or from the end to the start (tac), does
 * not mix two values; one that looks again at the same place, begins again, or
 * waits for more (tail -f), sees the newest.
 *
 * What was only added to meanwhile is no other value: at the end of its view a
 * handle goes on in the newest state. So it does when its view was dropped,
 * READ_VIEW_AGE_MAX_MS old; if the file was rewritten by then it is told
 * -ESTALE until it begins again, or that there is nothing more if it had read
 * all.
 *
 * Other handles read the newest state each time, their own writes included.
 *
 *   FUSE worker    read_view_begin()    returns the current view, if any
 *   worker, queue  read_view_acquire()  opens one after the read barrier
 *   worker, queue  read_view_end()
 *
 * Thread: any, unless a prototype says otherwise.
 */
#pragma once

#include "fs/file/handle.h"

enum { READ_VIEW_AGE_MAX_MS = 60 * 1000 };

enum read_source {
	READ_AFTER_BARRIER, /* Pass the gate, then read_view_acquire(). */
	READ_FROM_VIEW,     /* Read from *out. */
	READ_EMPTY,         /* Nothing is there. */
	READ_DENIED,        /* Who opened it may not. */
};
/* *epoch is for the two functions below. */
enum read_source read_view_begin(struct files *files, struct handle *handle,
				 uint64_t offset, struct read_view **out,
				 unsigned *epoch);
/*
 * The same for pages of a mapping: no VIEW. In what order the kernel asks
 * for them says nothing, and it keeps them for all who map the file.
 */
enum read_source read_view_begin_page(struct files *files,
				      const struct handle *handle);
/*
 * What a READ that has passed the gate reads from; *out is NULL for a handle
 * that keeps no view. Errors: -ENODATA there is nothing more, -ESTALE the view
 * was too old, see above. Owns: read_view_end() takes *out.
 */
int read_view_acquire(struct files *files, struct handle *handle,
		      uint64_t offset, unsigned epoch, struct read_view **out);
/*
 * n bytes, or an error, were read of a file of `size` bytes. Takes `view`.
 */
void read_view_end(struct files *files, struct handle *handle, unsigned epoch,
		   ssize_t n, uint64_t size, struct read_view *view);

/*
 * Whether a READ goes on with the last one of its handle, see above. Thread
 * `tid` waits for it.
 */
bool read_view_continues(const struct handle *handle, uint64_t offset,
			 size_t size, pid_t tid);
/* n bytes were read at `offset`. To be said before the kernel is told. */
void read_view_note_read(struct handle *handle, uint64_t offset, size_t n);

/* What is read from now on is not older than now. */
void read_view_reset(struct files *files, struct handle *handle);

/* Closes it unless another reader has it. NULL is accepted. */
void read_view_put(struct files *files, struct read_view *view);

/* Drops views of READ_VIEW_AGE_MAX_MS. Thread: the tick. */
void read_view_tick(struct files *files);

/* A view of the newest state; one more reference to a view. read_view_put(). */
struct read_view *read_view_new(struct files *files);
struct read_view *read_view_get(struct files *files, struct read_view *view);
/* A GETATTR reports this size of the store's inode `ino`. */
void read_view_note_size(struct files *files, uint64_t ino, uint64_t size);
/*
 * Precedes a read up to offset `end`. If a GETATTR has reported bytes beyond
 * the handle's view, and they were only appended, the view now includes them.
 */
void read_view_extend(struct files *files, struct handle *handle, uint64_t end);
/* The handle has read all of this version, and must not go on in another. */
void read_view_release_at(struct files *files, struct handle *handle,
			  const struct inode *inode);
