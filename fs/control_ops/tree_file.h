/*
 * .ctl/tree, with which root's tools read a whole directory in a few requests.
 * Other users must walk, so that the kernel decides their access.
 *
 * A request is a TREE_IOCTL (fs/ipc/tree_record.h). The READs that follow
 * return the records of its path and, in any order, of each name below it. A
 * further request replaces the last. No request takes a read barrier, so the
 * caller passes one first.
 *
 * A request reads one view, whatever is written or pruned meanwhile. Only the
 * last record shows that the tree is complete, and an error repeats at each
 * later READ. A reader holds a view and one batch of names, but no lock.
 *
 * A READ can take long, so only one at a time runs on a FUSE worker. The others
 * take turns on the work queue.
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/control_file.h"

/*
 * Errors of a request: -ESTALE after a reload; -ENODATA the revision is not
 * kept; -ENOENT, -ENOTDIR or -ENAMETOOLONG for the path; those of
 * node_check_local_tree().
 * Errors of READ: -ESTALE after a reload, or a minute without a READ; -EFBIG
 * a value is not kept; -ENAMETOOLONG; -EIO.
 */
extern const struct control_ops tree_file_ops;

/* The open descriptors of .ctl/tree. */
struct tree_readers {
	struct mutex lock;
	struct tree_reader *head GUARDED_BY(lock);
	_Atomic unsigned running_n; /* Those that have a view. */
	atomic_bool has_worker;     /* A READ runs on a FUSE worker. */
};

/* Ends the requests that have been idle for too long. Thread: the tick. */
void tree_readers_tick(struct tree_readers *readers);
