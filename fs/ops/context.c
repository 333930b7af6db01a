/* The checks and steps that several handlers share; see context.h. */
#include "fs/ops/context.h"

#include <errno.h>
#include <string.h>

#include "store/history/history.h"

/* Orphans may always hold this much, even under a tiny quota. */
enum { ORPHAN_BYTES_ALLOWED = 1 << 30 };

void fs_reject_old_handle(fuse_req_t req, enum verb verb, uint64_t ino)
{
	struct fs *fs = fs_of_req(req);
	const struct failed_call call = {
		.verb = verb,
		.uid = fuse_req_ctx(req)->uid,
		.ino = ino,
		.status = -ESTALE,
		.reason = "the daemon has restarted since this file was "
			  "opened; open it again",
	};

	last_error_record(&fs->last_errors, fs->node, &call);
	reply_status(req, -ESTALE);
}

struct handle *handle_of(fuse_req_t req, enum verb verb, uint64_t ino,
			 const struct fuse_file_info *fi)
{
	struct fs *fs = fs_of_req(req);
	struct handle *handle = past_contains(ino)
					? &fs->past_handle
					: handle_find(&fs->files, fi->fh);

	if (handle == NULL) {
		fs_reject_old_handle(req, verb, ino);
	}
	return handle;
}

int fs_check_name(uint64_t parent, const char *name)
{
	if (parent >= CONTROL_INO_MIN) {
		return -EPERM;
	}
	if (stale_contains(parent)) {
		return -EROFS;
	}
	if (strlen(name) > COMMAND_NAME_MAX) {
		return -ENAMETOOLONG;
	}
	return control_is_reserved(parent, name) ? -EPERM : 0;
}

int fs_check_writable(struct fs *fs)
{
	if (node_reads_stale(fs->node)) {
		return -EROFS;
	}
	return node_state_may_serve(node_state(fs->node)) ? 0 : -EROFS;
}

int fs_charge(struct request *r, enum share_kind kind, size_t amount)
{
	r->charge = charge_new(&fs_of(r)->shares, r->uid, kind);
	if (charge_add(&r->charge, amount)) {
		return 0;
	}
	return kind == SHARE_CHANGES ? -ENOBUFS : -ENFILE;
}

/*
 * Returns true if orphans, the removed files that are still open, take too much
 * space. The quota does not count them, so they could fill the disk. The limit
 * is generous, because every removed file is an orphan for a moment.
 */
static bool has_too_many_orphans(struct fs *fs)
{
	const uint64_t quota = store_setting(fs->store, SETTING_QUOTA_BYTES,
					     fs->options->quota_bytes);
	struct store_usage usage;

	store_usage(fs->store, &usage);
	return quota != 0 && usage.orphan_bytes / 2 > quota &&
	       usage.orphan_bytes > ORPHAN_BYTES_ALLOWED;
}

int fs_admit_data(struct request *r)
{
	struct fs *fs = fs_of(r);

	if (!shares_is_privileged(&fs->shares, r->uid) &&
	    has_too_many_orphans(fs)) {
		r->reason = "not applied: removed files that are still open on "
			    "this node hold more than twice --quota-bytes";
		return -ENOSPC;
	}
	return fs_charge(r, SHARE_CHANGES, sizeof(*r) + r->capacity);
}

void fs_begin_read(struct request *r, uint64_t ino, request_step step)
{
	if (past_contains(ino) &&
	    !shares_is_privileged(&fs_of(r)->shares, r->uid) &&
	    !past_admits_user(&fs_of(r)->past, ino, r->uid)) {
		step(r, -EACCES);
	} else if (stale_contains(ino)) {
		step(r, node_check_local_tree(fs_of(r)->node));
	} else {
		r->barrier.may_be_stale = !r->must_be_current &&
					  !r->barrier.needs_quorum &&
					  node_may_read_stale(fs_of(r)->node);
		request_read_barrier(r, step);
	}
}

static void cancel_in_backlog(void *backlog, uint64_t id, bool)
{
	backlog_cancel(backlog, id);
}

static void invalidation_done(struct request *r, int status)
{
	if (status != 0 &&
	    (r->interrupted_ms == 0 || clock_ms() >= r->deadline_ms)) {
		status = -ETIMEDOUT;
		r->reason = "the kernel's cache of names (-o cache) is out of "
			    "date; see cache-stale or helper-failed in the log";
	}
	r->deadline_ms = 0;
	r->resume(r, status);
}

void fs_await_invalidation(struct request *r, request_step step)
{
	struct fs *fs = fs_of(r);
	struct backlog *backlog = &fs->invalidator.backlog;

	if (fs->options->cache_s == 0) {
		step(r, 0);
		return;
	}
	r->resume = step;
	r->deadline_ms = clock_ms() + fs->options->request_timeout_ms;
	request_park(r, invalidation_done, node_new_request_id(fs->node),
		     (struct request_cancel){cancel_in_backlog, backlog});
	if (backlog_wait(backlog, r->id, r)) {
		request_watch(r);
	} else {
		invalidation_done(r, 0);
	}
}

int fs_view_open(struct fs *fs, uint64_t ino, struct store_view **out)
{
	int rv = 0;

	*out = NULL;
	if (past_contains(ino)) {
		rv = history_view_open(fs->store, past_revision(&fs->past, ino),
				       out);
	}
	return rv == -ENODATA || rv == -EOPNOTSUPP ? -ESTALE : rv;
}

void fs_view_close(struct fs *fs, struct store_view *view)
{
	if (view != NULL) {
		store_view_close(fs->store, view);
	}
}

int fs_getattr(struct fs *fs, uint64_t ino, struct inode *out)
{
	struct store_view *view;
	int rv = fs_view_open(fs, ino, &view);

	if (rv == 0) {
		rv = store_getattr(fs->store, view, stale_to_store(ino), out);
	}
	fs_view_close(fs, view);
	if (rv == 0) {
		out->ino = ino;
	}
	return rv;
}
