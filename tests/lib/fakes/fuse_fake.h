/*
 * Requests without a kernel: an operation of fs/ is called as libfuse would,
 * and its answer is kept. Behind it are a real node and its store.
 */
#pragma once

#include "fs/file/read_view.h"
#include "fs/ops/handlers.h"
#include "tests/lib/fixtures/tempdir.h"

enum {
	FAKE_BYTES_MAX = 65536,
	FAKE_OWNER = 1,
	FAKE_OTHERS = 4,
	FAKE_CACHE_S = 10,
	FAKE_MINOR = 44, /* Of the kernel's protocol: it knows epochs. */
};

/* What libfuse knows a request by. */
struct fuse_req {
	struct fuse_ctx ctx;
	struct fs *fs;
	struct mutex lock;
	struct cond cond;
	bool answered GUARDED_BY(lock);
	/* The answer. */
	int error; /* A positive errno, or 0. */
	struct fuse_entry_param entry;
	struct stat attr;
	double attr_timeout;
	struct statvfs statvfs;
	struct flock flock;
	struct fuse_file_info fi;
	size_t written;
	size_t needed; /* Of an attribute whose length was asked for. */
	char bytes[FAKE_BYTES_MAX];
	size_t len;
	/* The kernel interrupts it. */
	bool interrupted GUARDED_BY(lock);
	fuse_interrupt_func_t interrupt GUARDED_BY(lock);
	void *interrupt_data GUARDED_BY(lock);
};

struct fuse_fake {
	char dir[TEMPDIR_MAX];
	struct logger logger;
	struct options options;
	struct fs *fs;
	struct node *node;
	/* Does not hear of locks that are granted. */
	atomic_bool ignores_grants;
	struct fuse_req req;                 /* The newest one. */
	struct fuse_req others[FAKE_OTHERS]; /* That wait meanwhile. */
};

/* Fixtures of cmocka's: a node that is a cluster of one. */
int fuse_fake_set_up(void **state);
int fuse_fake_tear_down(void **state);
/* The same with -o cache=FAKE_CACHE_S. */
int fuse_fake_set_up_caching(void **state);

/* How often the kernel was told to drop attributes; names, since asked last. */
unsigned fuse_fake_invalidations(void);
unsigned fuse_fake_epochs(void);

/*
 * From now on nothing happens because time passes: what is folded stays folded
 * until a request publishes it.
 */
void fuse_fake_stop_tick(struct fuse_fake *f);

/* A new request, of root; the answer of the one before is forgotten. */
fuse_req_t fuse_fake_request(struct fuse_fake *f);

/* Waits for its answer, with a deadline; returns the errno. */
int fuse_fake_wait(struct fuse_fake *f);

/* The same for one that is answered while there are others. */
fuse_req_t fuse_fake_other(struct fuse_fake *f, unsigned i);
int fuse_fake_wait_other(struct fuse_fake *f, unsigned i);
bool fuse_fake_is_answered(struct fuse_fake *f, unsigned i);
/* A signal comes for whoever waits for it. */
void fuse_fake_interrupt(struct fuse_fake *f, unsigned i);

/*
 * FAKE(f, fs_op_mkdir, parent, name, mode): calls it with a new request, waits,
 * and is the errno that was answered.
 */
#define FAKE(f, op, ...)                                                       \
	(op(fuse_fake_request(f), __VA_ARGS__), fuse_fake_wait(f))

/* Another node changes something: the mount knows nothing of it. Its verdict.
 */
int fuse_fake_apply_remote(struct fuse_fake *f, const struct command *command);

/* Makes a file with this value as `echo` does, or replaces it; its number. */
uint64_t fuse_fake_file(struct fuse_fake *f, const char *name,
			const char *value);

/* Opens the file, reads it, closes it: this is in it. */
void fuse_fake_assert_reads(struct fuse_fake *f, uint64_t ino,
			    const char *value);
