/*
 * Open files: handles, the files they are on, and what is folded into them.
 *
 * Folding. An O_TRUNC and a creation change nothing by themselves: they wait
 * in the handle and go out with its first WRITE as one
 * command, so that nobody sees the file empty in between. Meanwhile
 *
 *   - the handle, and the process that opened the file, see it empty;
 *   - its descendants find a file that it made: `exec 3>f; chmod 600 f`;
 *   - other local callers that look up or list a new file wait for its first
 *     write, and commit the file if none comes: see fold_await_name();
 *   - everybody else, here as on other nodes, sees what is committed: the old
 *     value, or no such name.
 *
 * A fold without a WRITE is published, as an empty value, unless somebody on
 * any node has written to the file since it was opened,
 *
 *   - at a FLUSH by the opening process, if /proc proves that the process has
 *     no descriptor left and was not killed;
 *   - at FSYNC and RELEASE, which are all that remains if /proc does not say;
 *   - before another use by the same process that depends on it, and before a
 *     change of the same name, or of bytes of the file, by anybody here.
 *
 * Time publishes no truncation, even after days: readers of
 * `(sleep 9999; echo v) > key` see the old value until v comes. A new name has
 * no old value: it is committed after FOLD_HELD_MS, with no bytes, and the
 * truncation goes on waiting.
 *
 * If publishing by time fails it is tried again, for want of room every
 * FOLD_FULL_MS; but not if it was refused: then the next FLUSH or FSYNC says
 * so.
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

#include "store/base/thread.h"
#include "store/store.h"

enum {
	FOLD_RETRY_MS = 100,
	FOLD_WAIT_SHORT_MS = 200,
	FOLD_WAIT_LONG_MS = 1000,
	FOLD_HELD_MS = 2000,
	FOLD_FULL_MS = 10 * 1000,
	VIEW_AGE_MAX_MS = 60 * 1000,
};

struct fs;
struct fuse_ctx;
struct node;
struct request;
struct work;
struct file;
struct locker;
struct locker_use;
struct caller_ancestry;

/* The state of the store that a handle reads from. */
struct snapshot {
	struct snapshot *prev;
	struct snapshot *next;
	struct handle *owner; /* NULL: dropped, closed by its last reader. */
	struct store_view *view;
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
	bool late;         /* If it has no name, it is gone, or soon. */
	bool unreadable;   /* It became a file that its opener may not read. */
	char *text;        /* Of a virtual file. */
	size_t text_len;

	struct handle *prev; /* In file_real(file)->handles. */
	struct handle *next;
	unsigned refs;

	/* Folds. */
	struct handle *fold_prev; /* Among all that have a fold. */
	struct handle *fold_next;
	bool pending;         /* Is in that list. */
	bool truncate;        /* The contents are to be replaced. */
	int64_t truncated_ns; /* When that was asked for. */
	uint64_t seen;  /* struct inode's written, at that time; 0: none. */
	bool kill_suid; /* By one who is not root. */
	bool folding;   /* That is under way. */
	int untold;     /* Why it was given up, if nobody knows yet. */
	/* The old size, if stat(2) has reported it to another caller; or 0. */
	uint64_t reported_size;
	bool seeked_end; /* lseek(2) has asked for the size. */
	uint64_t due_ms;

	/* Reading, if it keeps a view. */
	struct snapshot *snapshot;
	unsigned view_epoch; /* Counts the views that it has given up. */
	bool view_began;     /* Its first byte was asked for. */
	uint64_t view_size;  /* Of the file in it; UINT64_MAX: not known yet. */
	/* It has none any more, but may read on if the file only grew since. */
	bool view_left;
	uint64_t view_end;          /* So many bytes it showed, */
	uint64_t view_rewritten;    /* which this entry changed last. */
	_Atomic uint64_t last_from; /* What the last READ that got something */
	_Atomic uint64_t last_to;   /* was told: these bytes. */

	struct locker_use *uses; /* Owners of locks, see locker.h. */
};

/* A number that the kernel knows and this node has in use. */
struct file {
	uint64_t ino;
	struct file *real; /* If ino is an alias: of what; else NULL. */
	unsigned refs;
	unsigned opens;    /* Handles, those of aliases included. */
	bool provisional;  /* Not committed yet: has a name instead. */
	bool creating;     /* Its CREATE is under way. */
	struct inode made; /* Attributes while provisional. */
	uint64_t made_ms;  /* When it became provisional. */
	gid_t gid;        /* Of who made it; made.gid may be its directory's. */
	uint64_t lookups; /* See files_told(); and of a provisional one. */
	struct handle *handles; /* Those of aliases are with what is real. */
	struct locker *lockers; /* Of what is real. */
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
	struct mutex lock;
	struct file *by_ino GUARDED_BY(lock);
	struct file *by_name GUARDED_BY(lock);
	struct handle *folds GUARDED_BY(lock);
	struct snapshot *snapshots GUARDED_BY(lock);
	struct handle *virtuals GUARDED_BY(lock);
	struct work *parked GUARDED_BY(lock); /* Requests, see park.h. */
	uint64_t parks GUARDED_BY(lock);      /* There were, so far. */
	/* The file without a name that the store is deleting, or was last. */
	uint64_t going GUARDED_BY(lock);
	unsigned special_n GUARDED_BY(lock); /* Files with lookups > 0. */
	uint64_t last_locker GUARDED_BY(lock);
	atomic_bool warned_not_visible; /* The warnings of fs/ops/write.c. */
	atomic_bool warned_timed_out;
};

void files_init(struct files *files);
void files_fini(struct files *files);

/*
 * The mount is gone: lets go of what programs had open. Nothing is under way
 * any more.
 */
void files_end(struct fs *fs);

/*
 * See fs_is_open(). If it is not, it goes: who opens it from now on has a
 * handle that is `late`.
 */
bool files_are_open(struct fs *fs, uint64_t ino);

/*
 * The kernel is about to be told of this inode: a reference more. FIFOs and
 * sockets are opened without the daemon hearing of it, so as long as the kernel
 * knows them they count as open. Thread: any.
 */
void files_told(struct fs *fs, const struct inode *inode);

/* The kernel dropped references. Thread: any. */
void files_forget(struct fs *fs, uint64_t ino, uint64_t lookups);

/*
 * Opens. The count of open handles is raised before the caller looks at the
 * store, so that a file without a name is not deleted in between.
 * Owns: handle_close().
 */
struct handle *handle_open(struct fs *fs, uint64_t ino, pid_t tid);

/*
 * Opens a file that is not committed: a new provisional one, or the one there
 * is by that name. flags: those of open(2). *out: its attributes, to be told to
 * the kernel. NULL: there is one that is another user's, or not to be opened
 * like that; the kernel has not asked.
 */
struct handle *handle_create(struct fs *fs, const struct file_name *name,
			     const struct inode *made, int flags,
			     const struct fuse_ctx *who, struct inode *out);

/* Opens a virtual file. Owns: takes text. */
struct handle *handle_open_virtual(struct fs *fs, char *text, size_t text_len);

/* Closes; publishes what is still folded. */
void handle_close(struct fs *fs, struct handle *handle);

/*
 * The contents are to be replaced by the next WRITE. seen: struct inode's
 * written, of the file as it is now. kill_suid: by one who is not root.
 */
void handle_truncate(struct fs *fs, struct handle *handle, uint64_t seen,
		     bool kill_suid);

/*
 * lseek(2) asks for the size. True if the file is empty for this handle until
 * its first write.
 */
bool handle_seek_end(struct fs *fs, struct handle *handle);

/* The number in the store for what the kernel calls `ino`. */
uint64_t files_real(struct fs *fs, uint64_t ino);
uint64_t handle_ino(struct fs *fs, const struct handle *handle);

/* Attributes of a provisional file. False: it is not one. */
bool files_made(struct fs *fs, uint64_t ino, struct inode *out);

/*
 * The provisional file of that name, if the process of `tid` made it, or one
 * that it descends from; counts a kernel reference.
 */
bool files_made_by(struct fs *fs, const struct file_name *name, pid_t tid,
		   struct inode *out);

/* True if thread `tid` has opened the file and not closed it. Thread: any. */
bool files_opened_by(struct fs *fs, uint64_t ino, pid_t tid);

/* Whether a handle that folded something was opened by this process. */
bool file_is_opened_by(const struct file *file, pid_t process);
/* The same of any of these. */
bool file_is_opened_in(const struct file *file,
		       const struct caller_ancestry *line);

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
void handle_fold(struct files *files, struct handle *handle)
	REQUIRES(files->lock);
/*
 * The fold is not published by itself any more; a WRITE may still fold. untold:
 * an error that its program is still to be told, or 0.
 */
void handle_hold_fold(struct files *files, struct handle *handle, int untold)
	REQUIRES(files->lock);
/* A provisional file that nobody has open and that nothing will make. */
void file_forget_unmade(struct files *files, struct file *file)
	REQUIRES(files->lock);
void handle_unfold(struct files *files, struct handle *handle)
	REQUIRES(files->lock);

/*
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
 * VIEW_AGE_MAX_MS old; if the file was rewritten by then it is told -ESTALE
 * until it begins again, or that there is nothing more if it had read all.
 *
 * Other handles read the newest state each time, their own writes included.
 *
 *   FUSE worker    handle_read_begin()   from a view, or
 *   ...              (gate)
 *   worker, helper   handle_view()       from a new one
 *                  handle_read_end()
 */
enum handle_read {
	HANDLE_READ_NEW,   /* Pass the gate, then handle_view(). */
	HANDLE_READ_VIEW,  /* Read from *out. */
	HANDLE_READ_EMPTY, /* Nothing is there. */
	HANDLE_READ_NOT,   /* Who opened it may not. */
};
/* *epoch is for the two functions below. */
enum handle_read handle_read_begin(struct fs *fs, struct handle *handle,
				   uint64_t offset, struct snapshot **out,
				   unsigned *epoch);
/*
 * The same for pages of a mapping: no VIEW. In what order the kernel asks
 * for them says nothing, and it keeps them for all who map the file.
 */
enum handle_read handle_read_page(struct fs *fs, const struct handle *handle);
/*
 * What a READ that has passed the gate reads from; *out is NULL for a handle
 * that keeps no view. Errors: -ENODATA there is nothing more, -ESTALE the view
 * was too old, see above. Owns: handle_read_end() takes *out.
 */
int handle_view(struct fs *fs, struct handle *handle, uint64_t offset,
		unsigned epoch, struct snapshot **out);
/*
 * n bytes, or an error, were read of a file of `size` bytes. Takes `snapshot`.
 */
void handle_read_end(struct fs *fs, struct handle *handle, unsigned epoch,
		     ssize_t n, uint64_t size, struct snapshot *snapshot);

/*
 * Whether a READ goes on with the last one of its handle, see above. Thread
 * `tid` waits for it.
 */
bool handle_reads_on(const struct handle *handle, uint64_t offset, size_t size,
		     pid_t tid);
/* n bytes were read at `offset`. To be said before the kernel is told. */
void handle_has_read(struct handle *handle, uint64_t offset, size_t n);

/* What is read from now on is not older than now. */
void handle_renew_view(struct fs *fs, struct handle *handle);

/* For handle.c: the view is given up; the caller puts what is returned. */
struct snapshot *handle_drop_view(struct files *files, struct handle *handle)
	REQUIRES(files->lock);
/* Closes it unless another reader has it. NULL is accepted. */
void snapshot_put(struct fs *fs, struct snapshot *snapshot);

/* Drops views of VIEW_AGE_MAX_MS. Thread: the tick. */
void snapshots_tick(struct fs *fs);
