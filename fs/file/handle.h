/*
 * Open files: handles, the files they are on, and the state that deferred.h,
 * read_view.h and lock_owner.h keep in them.
 *
 * A created file has a provisional number, which the kernel learns at once. If
 * another node made the name first, the number is an alias of that file's until
 * the kernel forgets it.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include <uthash.h>
#include <utlist.h>

#include "fs/request/request.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/store.h"

/* See deferred.h. */
enum {
	DEFERRED_RETRY_MS = 100,
	DEFERRED_WAIT_SHORT_MS = 200,
	DEFERRED_WAIT_LONG_MS = 1000,
	DEFERRED_CREATE_MS = 2000,
	DEFERRED_RETRY_FULL_MS = 10 * 1000,
};

struct file;
struct lock_owner;
struct lock_owner_ref;
struct caller_ancestry;

/* The state of the store that a handle reads from. */
struct read_view {
	struct read_view *prev;
	struct read_view *next;
	struct handle *owner; /* NULL: dropped, closed by its last reader. */
	struct store_view *state;
	unsigned refs;
	uint64_t opened_ms;
	uint64_t stat_size; /* The largest that GETATTR reported since. */
};

/* One open(2). Everything that is not constant is under files->lock. */
struct handle {
	/* Constant. */
	struct file *file; /* NULL: of a virtual file. */
	pid_t tid;         /* Who opened it. */
	pid_t process;     /* Its process, if it folded something; or 0. */
	bool keeps_view;   /* Opened for reading only. */
	bool opened_late;  /* If it has no name, it is gone, or soon. */
	bool unreadable;   /* It became a file that its opener may not read. */
	char *text;        /* Of a virtual file. */
	size_t text_len;

	struct handle *prev; /* In file_real(file)->handles. */
	struct handle *next;
	unsigned refs;

	/* Folds. */
	struct handle *deferred_prev; /* Among all that have a fold. */
	struct handle *deferred_next;
	bool pending;         /* Is in that list. */
	bool truncate;        /* The contents are to be replaced. */
	int64_t truncated_ns; /* When that was asked for. */
	/* struct inode's written, at that time; 0: none. */
	uint64_t seen_written;
	bool kill_suid;       /* By one who is not root. */
	bool committing;      /* That is under way. */
	int unreported_error; /* Why it was given up, if nobody knows yet. */
	/* The old size, if stat(2) has reported it to another caller; or 0. */
	uint64_t reported_size;
	bool seeked_end; /* lseek(2) has asked for the size. */
	uint64_t due_ms;

	/* Reading, if it keeps a view. */
	struct read_view *view;
	unsigned view_epoch; /* Counts the views that it has given up. */
	bool view_began;     /* Its first byte was asked for. */
	uint64_t view_size;  /* Of the file in it; UINT64_MAX: not known yet. */
	/* It has none any more, but may read on if the file only grew since. */
	bool view_released;
	uint64_t view_end;          /* So many bytes it showed, */
	uint64_t view_rewritten;    /* which this entry changed last. */
	_Atomic uint64_t last_from; /* What the last READ that got something */
	_Atomic uint64_t last_to;   /* was told: these bytes. */

	/* Owners of locks, see lock_owner.h. */
	struct lock_owner_ref *owner_refs;
};

/* A number that the kernel knows and this node has in use. */
struct file {
	uint64_t ino;
	struct file *real; /* If ino is an alias: of what; else NULL. */
	unsigned refs;
	unsigned opens;      /* Handles, those of aliases included. */
	bool provisional;    /* Not committed yet: has a name instead. */
	bool creating;       /* Its CREATE is under way. */
	struct inode attr;   /* Attributes while provisional. */
	uint64_t created_ms; /* When it became provisional. */
	gid_t gid; /* Of who made it; attr.gid may be its directory's. */
	/* See files_note_lookup(); and of a provisional one. */
	uint64_t lookups;
	struct handle *handles; /* Those of aliases are with what is real. */
	struct lock_owner *lock_owners; /* Of what is real. */
	UT_hash_handle hh;

	/* The name, while provisional. */
	UT_hash_handle hh_name;
	uint16_t name_len;
	struct file_name {
		uint64_t parent;
		char bytes[COMMAND_NAME_MAX + 1];
	} name;
};

struct files {
	/* Constant once attached. */
	struct requests *requests;
	struct store *store;

	struct mutex lock;
	struct file *by_ino GUARDED_BY(lock);
	struct file *by_name GUARDED_BY(lock);
	struct handle *deferred GUARDED_BY(lock);
	struct read_view *views GUARDED_BY(lock);
	struct handle *control_handles GUARDED_BY(lock);
	struct work *parked GUARDED_BY(lock); /* See deferred.c. */
	uint64_t parks GUARDED_BY(lock);      /* There were, so far. */
	/* The file without a name that the store is deleting, or was last. */
	uint64_t deleting_ino GUARDED_BY(lock);
	unsigned looked_up_n GUARDED_BY(lock); /* Files with lookups > 0. */
	uint64_t last_owner_id GUARDED_BY(lock);
};

/* A READ, a WRITE or a copy through base.handle. */
struct io_request {
	struct request base;
	uint64_t offset;
	size_t size;
	int open_flags;
	bool page;           /* It transfers pages of the page cache. */
	uint64_t lock_owner; /* The lock owner that the kernel names. */
	uint64_t fence;      /* Of a READ; see lock_owner.h. */
	unsigned view_epoch; /* Of a READ; see read_view_begin(). */
	struct files *files; /* Private to deferred.c. */
};

static inline struct io_request *io_request_of(struct request *r)
{
	return CONTAINER_OF(r, struct io_request, base);
}

void files_init(struct files *files, struct requests *requests);
void files_fini(struct files *files);

/* Sets the store. Only files_are_open() may be called before. */
void files_attach(struct files *files, struct store *store);

/*
 * Returns any handle that is still open, or NULL, and discards its deferred
 * changes. For the unmount, when no request is in flight any more.
 */
struct handle *files_abandon_handle(struct files *files);

/* Drops all of the kernel's references after the unmount. */
void files_forget_all(struct files *files);

/*
 * See mount_is_open(). If it is not, it goes: who opens it from now on has a
 * handle that is `opened_late`.
 */
bool files_are_open(struct files *files, uint64_t ino);

/*
 * The kernel is about to be told of this inode: a reference more. FIFOs and
 * sockets are opened without the daemon hearing of it, so as long as the kernel
 * knows them they count as open. Thread: any.
 */
void files_note_lookup(struct files *files, const struct inode *inode);

/* The kernel dropped references. Thread: any. */
void files_forget(struct files *files, uint64_t ino, uint64_t lookups);

/*
 * Opens. The count of open handles is raised before the caller looks at the
 * store, so that a file without a name is not deleted in between.
 * Owns: handle_close().
 */
struct handle *handle_open(struct files *files, uint64_t ino, pid_t tid);

/*
 * Opens a file that is not committed: a new provisional one, or the one there
 * is by that name. flags: those of open(2). *out: its attributes, to be told to
 * the kernel. NULL: there is one that is another user's, or not to be opened
 * like that; the kernel has not asked.
 */
struct handle *handle_create(struct files *files, const struct file_name *name,
			     const struct inode *attr, int flags,
			     const struct fuse_ctx *caller, struct inode *out);

/* Opens a virtual file. Owns: takes text. */
struct handle *handle_open_control(struct files *files, char *text,
				   size_t text_len);

/*
 * Closes the handle. The caller has started the commit of its deferred changes
 * and has released its lock owners: see release_handle(). Returns the handle's
 * read view, or NULL, for read_view_put().
 */
struct read_view *handle_close(struct files *files, struct handle *handle);

/*
 * The contents are to be replaced by the next WRITE. seen: struct inode's
 * written, of the file as it is now. kill_suid: by one who is not root.
 */
void handle_truncate(struct files *files, struct handle *handle,
		     uint64_t seen_written, bool kill_suid);

/*
 * lseek(2) asks for the size. True if the file is empty for this handle until
 * its first write.
 */
bool handle_seek_end(struct files *files, struct handle *handle);

/* The number in the store for what the kernel calls `ino`. */
uint64_t files_real_ino(struct files *files, uint64_t ino);
uint64_t handle_ino(struct files *files, const struct handle *handle);

/* Attributes of a provisional file. False: it is not one. */
bool files_get_provisional(struct files *files, uint64_t ino,
			   struct inode *out);

/*
 * The provisional file of that name, if the process of `tid` made it, or one
 * that it descends from; counts a kernel reference.
 */
bool files_lookup_provisional(struct files *files, const struct file_name *name,
			      pid_t tid, struct inode *out);

/* True if thread `tid` has opened the file and not closed it. Thread: any. */
bool files_opened_by(struct files *files, uint64_t ino, pid_t tid);

/* Whether a handle that folded something was opened by this process. */
bool file_is_opened_by(const struct file *file, pid_t process);
/* The same of any of these. */
bool file_is_opened_in(const struct file *file,
		       const struct caller_ancestry *ancestry);

/* For the code beside. */
struct file *file_real(struct file *file);
struct file *file_find(struct files *files, uint64_t ino) REQUIRES(files->lock);
/* The provisional file of that name, or NULL. */
struct file *file_find_named(struct files *files, const struct file_name *name)
	REQUIRES(files->lock);
struct file *file_get(struct files *files, uint64_t ino) REQUIRES(files->lock);
void file_put(struct files *files, struct file *file) REQUIRES(files->lock);
void handle_put(struct files *files, struct handle *handle)
	REQUIRES(files->lock);
void handle_defer(struct files *files, struct handle *handle)
	REQUIRES(files->lock);
/*
 * The fold is not published by itself any more; a WRITE may still fold. untold:
 * an error that its program is still to be told, or 0.
 */
void handle_suspend_deferred(struct files *files, struct handle *handle,
			     int unreported_error) REQUIRES(files->lock);
/* A provisional file that nobody has open and that nothing will make. */
void file_discard_provisional(struct files *files, struct file *file)
	REQUIRES(files->lock);
void handle_clear_deferred(struct files *files, struct handle *handle)
	REQUIRES(files->lock);

/* Detaches the read view and returns it, or NULL, for read_view_put(). */
struct read_view *handle_drop_view(struct files *files, struct handle *handle)
	REQUIRES(files->lock);
