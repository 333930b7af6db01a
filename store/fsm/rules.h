/*
 * The rules of the replicated state, one function a command: tree.c, rename.c
 * and links.c for files and directories, xattr.c for their extended attributes,
 * session.c for sessions, nameless.c for files without a name, lock.c for
 * locks.
 *
 * Each returns 0, or REFUSED with the reason in out->verdict and nothing
 * changed, or a fault: -EBADMSG, -EIO.
 *
 * Thread: apply.
 */
#pragma once

#include "store/state/txn.h"

enum {
	REFUSED = 1,
	MODE_BITS = 07777, /* Of a mode, without the type. */
};

/* For `return refuse(out, -EEXIST)`. */
static inline int refuse(struct command_result *out, int verdict)
{
	out->verdict = verdict;
	return REFUSED;
}

/* ---- Files and directories ------------------------------------------ */

int tree_create(struct txn *txn, struct session *session,
		const struct command *cmd, struct command_result *out);
int tree_mkdir(struct txn *txn, const struct command *cmd,
	       struct command_result *out);
int tree_unlink(struct txn *txn, const struct command *cmd,
		struct command_result *out);
int tree_rmdir(struct txn *txn, const struct command *cmd,
	       struct command_result *out);
int tree_rename(struct txn *txn, const struct command *cmd,
		struct command_result *out);
int tree_write(struct txn *txn, const struct command *cmd,
	       struct command_result *out);
int tree_truncate(struct txn *txn, const struct command *cmd,
		  struct command_result *out);
int tree_setattr(struct txn *txn, const struct command *cmd,
		 struct command_result *out);

int links_symlink(struct txn *txn, struct session *session,
		  const struct command *cmd, struct command_result *out);
int links_link(struct txn *txn, const struct command *cmd,
	       struct command_result *out);
int links_mknod(struct txn *txn, struct session *session,
		const struct command *cmd, struct command_result *out);

/* For the others. A directory, or refused: -ENOENT, -ENOTDIR. */
int tree_get_dir(struct txn *txn, uint64_t ino, struct record_inode *dir,
		 struct command_result *out);
/* Refused: -ENOENT. */
int tree_get_name(struct txn *txn, uint64_t parent, const char *name,
		  size_t name_len, struct record_dentry *dentry,
		  struct command_result *out);
/* The inode that a name stands for: it must exist. */
int tree_get_named(struct txn *txn, const struct record_dentry *dentry,
		   struct record_inode *inode);
void tree_put_name(struct txn *txn, uint64_t parent, const char *name,
		   size_t name_len, const struct record_inode *inode);
void tree_delete_name(struct txn *txn, uint64_t parent, const char *name,
		      size_t name_len);
/* The directory of the command, where its name must be free: -EEXIST. */
int tree_get_place(struct txn *txn, const struct command *cmd,
		   struct record_inode *dir, struct command_result *out);
/* Refused with -ENOSPC: there may not be one more inode. */
int tree_check_inodes(struct txn *txn, struct command_result *out);
/*
 * The same: a file may not grow to this size. What is beyond the limit already
 * may shrink.
 */
int tree_check_bytes(struct txn *txn, uint64_t old_size, uint64_t size,
		     struct command_result *out);
/*
 * A new inode, of the type and mode given, that the command's name in `dir`
 * will stand for; the caller puts it. Its number is the command's, or chosen
 * here; `session` NULL: in any case.
 */
int tree_new_inode(struct txn *txn, const struct session *session,
		   const struct command *cmd, const struct record_inode *dir,
		   uint32_t mode, struct record_inode *out);
/* Puts both, and the command's name for the inode. */
void tree_add_name(struct txn *txn, const struct command *cmd,
		   struct record_inode *dir, struct record_inode *inode);
/* A directory's names are not the same any more. Puts it. */
void tree_touch_dir(struct txn *txn, struct record_inode *dir);
/* One of the names of a file, or the name of an empty directory, is gone. */
int tree_lose_name(struct txn *txn, struct record_inode *inode);

/* ---- Extended attributes -------------------------------------------- */

int xattr_set(struct txn *txn, const struct command *cmd,
	      struct command_result *out);
int xattr_remove(struct txn *txn, const struct command *cmd,
		 struct command_result *out);
/* The inode goes: so do its attributes. Errors: -EBADMSG, -EIO. */
int xattr_remove_all(struct txn *txn, uint64_t ino);
/* What they count for. Errors: -EBADMSG, -EIO. */
int xattr_bytes(struct txn *txn, uint64_t ino, uint64_t *bytes);

/* ---- Sessions ------------------------------------------------------- */

/* The session, or NULL: there is none of this number (any more). */
struct session *session_find(struct txn *txn, uint64_t id);

/*
 * Whether a command is to be applied: *apply. If not, *out says what became of
 * it earlier. Moves the session's floor.
 */
int session_admit(struct txn *txn, struct session *session,
		  const struct command *cmd, struct command_result *out,
		  bool *apply);

/* Keeps the result of a command that was applied. */
int session_keep(struct txn *txn, struct session *session,
		 const struct command *cmd, const struct command_result *out);

/* Puts the sessions that were changed into the transaction. */
void session_put_dirty(struct txn *txn);

int session_open(struct txn *txn, const struct command *cmd,
		 struct command_result *out);
int session_expire(struct txn *txn, const struct command *cmd,
		   struct command_result *out);
int session_reserve(struct txn *txn, struct session *session,
		    const struct command *cmd, struct command_result *out);

/*
 * Marks a number of a range that the session reserved as used. *may_use false:
 * it is in none (any more), or was used.
 */
int session_use_number(struct txn *txn, const struct session *session,
		       uint64_t ino, bool *may_use);

/* ---- Files without a name -------------------------------------------- */

/*
 * The last name is gone: the inode is this node's own from now on, and counted
 * no more. The caller does not put it. Errors: -EBADMSG, -EIO.
 */
int nameless_add(struct txn *txn, struct record_inode *inode);
/* One that is here has grown by so much, or shrunk. */
void nameless_count(struct store *store, uint64_t more, uint64_t less);

/* ---- Locks ---------------------------------------------------------- */

int lock_apply(struct txn *txn, const struct command *cmd,
	       struct command_result *out);
int lock_cancel(struct txn *txn, const struct command *cmd,
		struct command_result *out);
/*
 * The LOCK was applied earlier, and *out has the answer of then: brings it up
 * to date if it was to wait.
 */
int lock_answer_again(struct txn *txn, const struct command *cmd,
		      struct command_result *out);
/* A session ends, and with it all that it held and waited for. */
int lock_forget_session(struct txn *txn, uint64_t session);
