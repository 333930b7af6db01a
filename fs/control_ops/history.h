/*
 * The control files of the history. Each entry of .rev is the tree at a
 * revision, a time or a named point; fs/ops serves what lies below those
 * entries (fs/file/past.h). A write to .ctl/forget discards the history before
 * a revision or a time. A write to .ctl/hold protects one tree from pruning for
 * a while.
 *
 * .ctl/frozen/now is the current tree, as .rev would show it, for any user. It
 * is not in .rev, because users would then need access to that directory. The
 * kernel's cache of .rev would tell them which named points exist, and let them
 * drop those names.
 *
 * A name is resolved after the read barrier, so a point or a `forget` holds on
 * every node as soon as its call has returned.
 *
 * Errors: -ENODATA the tree is not kept, or two trees fit the time. It is not
 * -ENOENT, which would say that a file did not exist then.
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/control_file.h"
#include "store/history/history.h"

extern const struct control_ops rev_ops;
extern const struct control_ops frozen_ops;
extern const struct control_ops forget_ops;
extern const struct control_ops hold_ops;

/*
 * Opens the history, unless the step's `status` is an error. With
 * `needs_events`, fails with -EOPNOTSUPP if no history is being recorded. May
 * set r->reason.
 */
int history_open_for(struct request *r, int status, bool needs_events,
		     struct history **out);
