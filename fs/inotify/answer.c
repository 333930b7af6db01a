/*
 * Decodes the inotify helper's requests and encodes their replies. Each handler
 * returns the size of its reply, or a negative errno. answer.h explains
 * placeholders, and calls.h the scratch directory.
 */
#include "fs/inotify/answer.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/control/control.h"
#include "fs/file/deferred.h"

/*
 * The scratch directory's inode number. Placeholders get the numbers above it,
 * which no other handler uses.
 */
#define SCRATCH_INO (CONTROL_INO_MIN + ((uint64_t)1 << 60))

enum {
	HELPER_FH = HANDLE_ID_FIRST - 1,
	/*
	 * Refuses a LOOKUP. Any other error, except EINTR, would make the
	 * kernel drop the cached name.
	 */
	LOOKUP_REFUSED = -ENOMEM,
};

union answer {
	struct fuse_entry_out entry;
	struct fuse_attr_out attr;
	struct fuse_open_out open;
};

void answers_begin(struct answers *answers, const struct call *call)
{
	mutex_lock(&answers->lock);
	answers->call = call;
	answers->prepared = false;
	answers->refusal = 0;
	mutex_unlock(&answers->lock);
}

int answers_end(struct answers *answers)
{
	int refusal;

	mutex_lock(&answers->lock);
	answers->call = NULL;
	refusal = answers->refusal;
	known_unhide(answers->known);
	mutex_unlock(&answers->lock);
	return refusal;
}

bool answers_is_wanted(const struct answers *answers, const void *message,
		       size_t len)
{
	const struct fuse_in_header *in = message;
	const uint64_t *fh = (const uint64_t *)(in + 1);

	switch (in->opcode) {
	case FUSE_FORGET:
	case FUSE_BATCH_FORGET:
	case FUSE_INTERRUPT:
		return false;
	/*
	 * The kernel may send these from any process on behalf of another, and
	 * a WRITE may carry a program's dirty page. So the handle decides whose
	 * request it is.
	 */
	case FUSE_WRITE:
	case FUSE_FLUSH:
	case FUSE_RELEASE:
	case FUSE_RELEASEDIR:
		return len >= sizeof(*in) + sizeof(*fh) && *fh == HELPER_FH;
	default:
		return helper_is_caller(answers->helper, (pid_t)in->pid);
	}
}

/* ---- Inodes --------------------------------------------------------- */

int answers_look_up(struct answers *answers, uint64_t parent, const char *name,
		    struct inode *out)
{
	if (strlen(name) > COMMAND_NAME_MAX) {
		return -ENAMETOOLONG;
	}
	if (files_is_creating(answers->files, parent, name)) {
		return -EEXIST;
	}
	return store_lookup(answers->files->store, NULL, parent, name,
			    strlen(name), out);
}

static struct inode made_up(uint64_t ino, uint32_t type)
{
	return (struct inode){.ino = ino,
			      .mode = type | S_IRWXU,
			      .nlink = 1,
			      .uid = geteuid(),
			      .gid = getegid()};
}

static struct inode new_placeholder(struct answers *answers)
	REQUIRES(answers->lock)
{
	return made_up(SCRATCH_INO + answers->files->next_id++,
		       S_ISDIR(answers->call->type) ? S_IFDIR : S_IFREG);
}

static int get_inode(struct answers *answers, uint64_t ino, struct inode *out)
	REQUIRES(answers->lock)
{
	const struct call *call = answers->call;
	int rv;

	if (ino == SCRATCH_INO) {
		*out = made_up(ino, S_IFDIR);
		return 0;
	}
	rv = store_getattr(answers->files->store, NULL, ino, out);
	if (rv == -ENOENT && ino == call->target && call->path[0] == '\0' &&
	    !files_have_handle(answers->files, ino, false)) {
		*out = made_up(ino, call->target_type);
		return 0;
	}
	return rv;
}

static void split_time(int64_t time_ns, uint64_t *s, uint32_t *ns)
{
	const int64_t second_ns = 1000000000;
	const int64_t rest_ns = (time_ns % second_ns + second_ns) % second_ns;

	*s = (uint64_t)(time_ns / second_ns - (time_ns % second_ns < 0));
	*ns = (uint32_t)rest_ns;
}

static void fill_attr(struct answers *answers, const struct fuse_in_header *in,
		      struct inode inode, struct fuse_attr *out)
{
	/*
	 * deferred_overlay() returns whether the attributes may be cached.
	 * Ignore that, because this reply is never cached.
	 */
	(void)deferred_overlay(answers->files, inode.ino, (pid_t)in->pid,
			       &inode);
	*out = (struct fuse_attr){
		.ino = inode.ino,
		.size = inode.size,
		.blocks = (inode.size + 511) / 512,
		.mode = inode.mode,
		.nlink = known_nlink(answers->known, &inode),
		.uid = inode.uid,
		.gid = inode.gid,
		.blksize = FILE_BLOCK_BYTES,
	};
	split_time(inode.atime_ns, &out->atime, &out->atimensec);
	split_time(inode.mtime_ns, &out->mtime, &out->mtimensec);
	split_time(inode.ctime_ns, &out->ctime, &out->ctimensec);
}

static int fill_entry(struct answers *answers, const struct fuse_in_header *in,
		      const struct inode *inode, union answer *out)
{
	if (inode->ino < SCRATCH_INO) {
		const struct known_use use = {.by_number = in->nodeid ==
							   SCRATCH_INO};

		refs_add(answers->files, inode, NULL);
		(void)known_add(answers->known, inode, use);
	}
	out->entry.nodeid = inode->ino;
	out->entry.generation = generation_of(answers->generations, inode->ino);
	fill_attr(answers, in, *inode, &out->entry.attr);
	return sizeof(out->entry);
}

/* ---- Handlers ------------------------------------------------------- */

static bool is_for(const struct call *call, enum call_action action,
		   const struct fuse_in_header *in, const char *name)
{
	return call->action == action && in->nodeid == call->target &&
	       strcmp(name, call->name) == 0;
}

static bool is_to_remove(const struct call *call,
			 const struct fuse_in_header *in, const char *name)
{
	return calls_removes_name(call->action) &&
	       is_for(call, call->action, in, name);
}

/*
 * Looks a name up in the scratch directory, which holds only the call's target,
 * and the placeholder for a rename. A directory that still exists is never
 * returned, because the kernel would move it into the scratch directory.
 */
static int look_up_scratch(struct answers *answers, const char *name,
			   struct inode *out) REQUIRES(answers->lock)
{
	const struct call *call = answers->call;
	int rv = -ENOENT;

	if (call->action == CALL_MOVE && strcmp(name, CALLS_MOVED_NAME) == 0) {
		*out = new_placeholder(answers);
		return 0;
	}
	if (strtoull(name, NULL, 10) == call->target) {
		rv = get_inode(answers, call->target, out);
	}
	return rv == 0 && S_ISDIR(out->mode) && out->parent != 0 ? -ENOENT : rv;
}

/*
 * Answers the LOOKUP that precedes a create. The answer is ENOENT if known.h
 * allows the name to be hidden. The kernel sends a second LOOKUP if the first
 * reply made it drop the name.
 */
static int look_up_to_create(struct answers *answers, struct inode *out)
	REQUIRES(answers->lock)
{
	const struct call *call = answers->call;
	int rv = answers->prepared ? -ENOENT
				   : answers_look_up(answers, call->target,
						     call->name, out);

	if (rv == 0 && out->ino == call->ino) {
		answers->refusal = known_hide(
			answers->known, call->target, call->ino, call->revision,
			files_have_handle(answers->files, call->ino, false),
			call->insists);
		rv = answers->refusal == 0 ? -ENOENT : 0;
	}
	answers->prepared = rv == -ENOENT;
	return rv;
}

static int look_up(struct answers *answers, const struct fuse_in_header *in,
		   const char *name, union answer *out) REQUIRES(answers->lock)
{
	struct inode inode = {0};
	int rv;

	if (in->nodeid == STORE_ROOT_INO &&
	    strlen(name) == CALLS_SCRATCH_NAME_LEN) {
		rv = get_inode(answers, SCRATCH_INO, &inode);
	} else if (in->nodeid == SCRATCH_INO) {
		rv = look_up_scratch(answers, name, &inode);
	} else if (is_for(answers->call, CALL_CREATE, in, name) ||
		   is_for(answers->call, CALL_MOVE, in, name)) {
		rv = look_up_to_create(answers, &inode);
	} else {
		rv = answers_look_up(answers, in->nodeid, name, &inode);
	}
	if (is_to_remove(answers->call, in, name)) {
		answers->prepared = rv == -ENOENT;
		if (answers->prepared) {
			inode = new_placeholder(answers);
			rv = 0;
		}
	}
	if (rv != 0) {
		return rv == -ENOENT ? rv : LOOKUP_REFUSED;
	}
	return fill_entry(answers, in, &inode, out);
}

/*
 * Answers the helper's MKNOD or MKDIR, normally with a placeholder. If the
 * kernel already knows the directory, the real inode is returned instead, so
 * that the kernel moves it from its old name, with its mounts and working
 * directories.
 */
static int create(struct answers *answers, const struct fuse_in_header *in,
		  const char *name, union answer *out) REQUIRES(answers->lock)
{
	const struct call *call = answers->call;
	struct inode inode;

	if (!is_for(call, CALL_CREATE, in, name) || !answers->prepared) {
		return -EPERM;
	}
	answers->prepared = false;
	known_unhide(answers->known);
	if (known_type(answers->known, call->ino) != S_IFDIR ||
	    answers_look_up(answers, in->nodeid, name, &inode) != 0 ||
	    inode.ino != call->ino) {
		inode = new_placeholder(answers);
	}
	return fill_entry(answers, in, &inode, out);
}

static int rename_placeholder(struct answers *answers,
			      const struct fuse_in_header *in)
	REQUIRES(answers->lock)
{
	if (answers->call->action != CALL_MOVE || in->nodeid != SCRATCH_INO ||
	    !answers->prepared) {
		return -EPERM;
	}
	answers->prepared = false;
	known_unhide(answers->known);
	return 0;
}

/*
 * Answers the helper's removal of a name. Outside the scratch directory, it
 * succeeds only if the LOOKUP returned a placeholder, because the kernel
 * unlinks or moves whichever inode it has cached. With -o cache the kernel may
 * have sent no LOOKUP; ENOENT then makes it drop the name for the next attempt.
 */
static int remove_name(struct answers *answers, const struct fuse_in_header *in,
		       const char *name) REQUIRES(answers->lock)
{
	const struct call *call = answers->call;
	struct inode inode;

	if (in->nodeid == SCRATCH_INO) {
		return call->action == CALL_DELETE_SELF &&
				       strtoull(name, NULL, 10) == call->target
			       ? 0
			       : -ENOENT;
	}
	if (!is_to_remove(call, in, name)) {
		return -EPERM;
	}
	if (answers->prepared) {
		return 0;
	}
	return answers_look_up(answers, in->nodeid, name, &inode) == -ENOENT
		       ? -ENOENT
		       : -EEXIST;
}

static int get_attributes(struct answers *answers,
			  const struct fuse_in_header *in, union answer *out)
	REQUIRES(answers->lock)
{
	struct inode inode;
	int rv = get_inode(answers, in->nodeid, &inode);

	if (rv != 0) {
		return rv == -ENOENT ? -ESTALE : -EIO;
	}
	fill_attr(answers, in, inode, &out->attr.attr);
	return sizeof(out->attr);
}

/* Returns the name after `skip` bytes of arguments, or "" if there is none. */
static const char *name_of(const struct fuse_in_header *in, size_t len,
			   size_t skip)
{
	const char *bytes = (const char *)in;
	const size_t at = sizeof(*in) + skip;

	return len > at && memchr(bytes + at, '\0', len - at) != NULL
		       ? bytes + at
		       : "";
}

/*
 * Answers one request. It must never return ENOSYS, which would disable the
 * operation for all programs.
 */
static int dispatch(struct answers *answers, const struct fuse_in_header *in,
		    size_t len, union answer *out) REQUIRES(answers->lock)
{
	if (in->opcode == FUSE_FLUSH || in->opcode == FUSE_RELEASE) {
		return 0;
	}
	if (answers->call == NULL) {
		return in->opcode == FUSE_LOOKUP ? LOOKUP_REFUSED : -EPERM;
	}
	switch (in->opcode) {
	case FUSE_LOOKUP:
		known_await_getattr(answers->known, answers->call->ino);
		return look_up(answers, in, name_of(in, len, 0), out);
	case FUSE_GETATTR:
		known_await_getattr(answers->known, in->nodeid);
		return get_attributes(answers, in, out);
	case FUSE_MKNOD:
		return create(answers, in,
			      name_of(in, len, sizeof(struct fuse_mknod_in)),
			      out);
	case FUSE_MKDIR:
		return create(answers, in,
			      name_of(in, len, sizeof(struct fuse_mkdir_in)),
			      out);
	case FUSE_RENAME2:
		if (answers->call->action == CALL_MOVE_AWAY) {
			return remove_name(
				answers, in,
				name_of(in, len,
					sizeof(struct fuse_rename2_in)));
		}
		return rename_placeholder(answers, in);
	case FUSE_UNLINK:
	case FUSE_RMDIR:
		return remove_name(answers, in, name_of(in, len, 0));
	case FUSE_OPEN:
		out->open.fh = HELPER_FH;
		out->open.open_flags =
			FOPEN_DIRECT_IO | FOPEN_KEEP_CACHE | FOPEN_NOFLUSH;
		return OPEN_REPLY_BYTES;
	case FUSE_FALLOCATE:
	case FUSE_REMOVEXATTR:
		return 0;
	case FUSE_GETXATTR:
		return -ENODATA;
	default:
		return -EPERM;
	}
}

void answers_reply(struct answers *answers, const void *message, size_t len)
{
	const struct fuse_in_header *in = message;
	struct fuse_out_header header = {.unique = in->unique};
	union answer out = {0};
	struct iovec iov[] = {{&header, sizeof(header)}, {&out, 0}};
	int rv;

	mutex_lock(&answers->lock);
	rv = dispatch(answers, in, len, &out);
	mutex_unlock(&answers->lock);
	header.error = rv < 0 ? rv : 0;
	iov[1].iov_len = rv < 0 ? 0 : (size_t)rv;
	header.len = (uint32_t)(sizeof(header) + iov[1].iov_len);
	/* This fails only if the connection has ended. */
	(void)!writev(answers->fuse_fd, iov, ARRAY_SIZE(iov));
}
