/*
 * Tests how deferred creates and truncates appear to the process that made them
 * and to other processes, through the handlers and without a kernel.
 */
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "store/base/check.h"
#include "tests/lib/fakes/fuse_fake.h"
#include "tests/lib/test.h"

enum {
	ROOT = STORE_ROOT_INO,
	NAMES_MAX = 256,
	DIRENT_HEADER = 24,
	CHILD_S = 60,
};

static struct fuse_file_info create(struct fuse_fake *f, uint64_t parent,
				    const char *name)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY};

	assert_int_equal(FAKE(f, fs_op_create, parent, name, 0644, &fi), 0);
	return f->req.fi;
}

/* Creates "x" in the root as user `uid`. */
static struct fuse_file_info create_as(struct fuse_fake *f, uid_t uid,
				       int flags, mode_t mode)
{
	struct fuse_file_info fi = {.flags = O_CREAT | flags};
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.uid = uid;
	req->ctx.gid = uid;
	fs_op_create(req, ROOT, "x", mode, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	return f->req.fi;
}

static int write_as(struct fuse_fake *f, uid_t uid, const char *value,
		    struct fuse_file_info *fi)
{
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.uid = uid;
	req->ctx.gid = uid;
	fs_op_write(req, 0, value, strlen(value), 0, fi);
	return fuse_fake_wait(f);
}

/* Creates root's file "x" as if from another node. Returns its inode number. */
static uint64_t create_remotely(struct fuse_fake *f, mode_t mode)
{
	const struct command c = {.type = COMMAND_CREATE,
				  .parent = ROOT,
				  .name = "x",
				  .name_len = 1,
				  .mode = mode,
				  .flags = COMMAND_EXCLUSIVE,
				  .data = (const uint8_t *)"secret",
				  .data_len = 6};
	struct inode inode;

	assert_int_equal(fuse_fake_apply_remote(f, &c), 0);
	assert_int_equal(store_lookup(f->fs->store, NULL, ROOT, "x", 1, &inode),
			 0);
	return inode.ino;
}

static void release(struct fuse_fake *f, struct fuse_file_info *fi)
{
	assert_int_equal(FAKE(f, fs_op_release, 0, fi), 0);
}

static bool is_committed(struct fuse_fake *f, uint64_t parent, const char *name)
{
	struct inode inode;

	return store_lookup(f->fs->store, NULL, parent, name, strlen(name),
			    &inode) == 0;
}

static uint64_t make_dir(struct fuse_fake *f)
{
	assert_int_equal(FAKE(f, fs_op_mkdir, ROOT, "d", 0755), 0);
	return f->req.entry.ino;
}

/* Lists the directory from the start into `out`, separated by spaces. */
static void list(struct fuse_fake *f, struct fuse_file_info *fi, char *out)
{
	size_t at = 0;
	size_t used = 0;
	uint32_t len;

	assert_int_equal(FAKE(f, fs_op_readdir, ROOT, 4096, 0, fi), 0);
	for (out[0] = '\0'; at < f->req.len;
	     at += ((size_t)DIRENT_HEADER + len + 7) / 8 * 8) {
		/* struct fuse_dirent: ino, off, namelen, type, name. */
		memcpy(&len, f->req.bytes + at + 16, sizeof(len));
		used += (size_t)snprintf(out + used, NAMES_MAX - used, "%.*s ",
					 (int)len,
					 f->req.bytes + at + DIRENT_HEADER);
	}
}

static void assert_contents(struct fuse_fake *f, struct fuse_file_info *fi,
			    const char *value)
{
	assert_int_equal(FAKE(f, fs_op_read, 0, 100, 0, fi), 0);
	assert_int_equal(f->req.len, strlen(value));
	assert_memory_equal(f->req.bytes, value, strlen(value));
}

/* r = open(k, O_RDWR), w = open(k, O_TRUNC): read(r) agrees with fstat(r). */
TEST(a_process_reads_what_it_truncated, FUSE_FAKE)
{
	static const int flags[] = {O_RDWR, O_RDONLY};
	uint64_t ino = fuse_fake_file(f, "k", "old value");
	size_t i;

	fuse_fake_stop_tick(f);
	for (i = 0; i < ARRAY_SIZE(flags); i++) {
		struct fuse_file_info r = {.flags = flags[i]};
		struct fuse_file_info w = {.flags = O_RDWR | O_TRUNC};
		fuse_req_t req;

		assert_int_equal(fuse_fake_file(f, "k", "old value"), ino);
		assert_int_equal(FAKE(f, fs_op_open, ino, &r), 0);
		r = f->req.fi;
		assert_int_equal(FAKE(f, fs_op_open, ino, &w), 0);
		w = f->req.fi;
		assert_contents(f, &w, ""); /* This read commits nothing. */
		req = fuse_fake_request(f);
		req->ctx.pid = getppid();
		fs_op_read(req, ino, 100, 0, &r);
		assert_int_equal(fuse_fake_wait(f), 0);
		assert_int_equal(f->req.len, 9);
		assert_contents(f, &r, "");
		release(f, &w);
		release(f, &r);
	}
}

/* After open(k, O_RDONLY | O_TRUNC) no write can follow. */
TEST(a_read_only_truncate_commits_at_once, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "old value");
	struct fuse_file_info fi = {.flags = O_RDONLY | O_TRUNC};

	fuse_fake_stop_tick(f);
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	fuse_fake_assert_reads(f, ino, "");
	release(f, &fi);
}

/* Listing a directory commits the files that were created but not written. */
TEST(a_process_lists_its_deferred_creates, FUSE_FAKE)
{
	struct fuse_file_info x;
	struct fuse_file_info y;
	struct fuse_file_info z;
	struct fuse_file_info fi = {.flags = O_RDONLY | O_DIRECTORY};
	char names[NAMES_MAX];

	fuse_fake_stop_tick(f);
	x = create(f, ROOT, "x");
	y = create(f, ROOT, "y");
	assert_false(is_committed(f, ROOT, "x"));
	assert_int_equal(FAKE(f, fs_op_opendir, ROOT, &fi), 0);
	fi = f->req.fi;
	list(f, &fi, names);
	assert_string_equal(names, ". .. x y ");
	z = create(f, ROOT, "z");
	list(f, &fi, names);
	assert_string_equal(names, ". .. x y z ");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
	release(f, &x);
	release(f, &y);
	release(f, &z);
}

/* exec 3>x; chmod 600 x; ls */
TEST(a_child_finds_its_parents_deferred_create, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_RDONLY | O_DIRECTORY};
	struct fuse_file_info x;
	char names[NAMES_MAX];
	pid_t child = fork();
	fuse_req_t req;

	if (child == 0) {
		(void)alarm(CHILD_S); /* Exit even if the test fails. */
		(void)pause();
		_exit(0);
	}
	assert_true(child > 0);
	fuse_fake_stop_tick(f);
	x = create(f, ROOT, "x");
	req = fuse_fake_request(f);
	req->ctx.pid = child;
	fs_op_lookup(req, ROOT, "x");
	assert_int_equal(fuse_fake_wait(f), 0);
	assert_false(is_committed(f, ROOT, "x"));
	req = fuse_fake_request(f);
	req->ctx.pid = child;
	fs_op_opendir(req, ROOT, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	fi = f->req.fi;
	list(f, &fi, names);
	assert_string_equal(names, ". .. x ");
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
	release(f, &x);
	assert_int_equal(kill(child, SIGKILL), 0);
	assert_int_equal(waitpid(child, NULL, 0), child);
}

/* Backdates a deferred create, so that no caller waits for its first write. */
static void backdate(struct fuse_fake *f, const struct fuse_file_info *fi)
{
	struct handle *handle = handle_find(&f->fs->files, fi->fh);

	mutex_lock(&f->fs->files.lock);
	handle->file->created_ms -= DEFERRED_WAIT_LONG_MS;
	mutex_unlock(&f->fs->files.lock);
}

/* (exec 3>x 4>y; sleep 9) & chmod 600 x; ls */
TEST(other_processes_commit_an_unwritten_file, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_RDONLY | O_DIRECTORY};
	struct fuse_file_info x;
	struct fuse_file_info y;
	fuse_req_t req;

	fuse_fake_stop_tick(f);
	x = create(f, ROOT, "x");
	y = create(f, ROOT, "y");
	backdate(f, &x);
	backdate(f, &y);
	req = fuse_fake_request(f);
	req->ctx.pid = getppid();
	fs_op_lookup(req, ROOT, "x");
	assert_int_equal(fuse_fake_wait(f), 0);
	assert_true(is_committed(f, ROOT, "x"));

	req = fuse_fake_request(f);
	req->ctx.pid = getppid();
	fs_op_opendir(req, ROOT, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	fi = f->req.fi;
	assert_false(is_committed(f, ROOT, "y"));
	req = fuse_fake_request(f);
	req->ctx.pid = getppid();
	fs_op_readdir(req, ROOT, 4096, 0, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	assert_true(is_committed(f, ROOT, "y"));
	assert_int_equal(FAKE(f, fs_op_releasedir, ROOT, &fi), 0);
	release(f, &x);
	release(f, &y);
}

/* Another caller's stat(2) can replace the size that lseek(2) returns. */
TEST(a_write_at_the_old_size_after_lseek_is_refused, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};
	fuse_req_t req;

	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_getattr, ino, &fi), 0);
	assert_int_equal(f->req.attr.st_size, 0);
	req = fuse_fake_request(f);
	req->ctx.pid = getppid();
	fs_op_getattr(req, ino, NULL);
	assert_int_equal(fuse_fake_wait(f), 0);
	assert_int_equal(f->req.attr.st_size, 5);
	assert_int_equal(FAKE(f, fs_op_write, ino, "new", 3, 5, &fi), ESTALE);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "value");
}

/* The kernel may apply the reply to the stat(2) and discard the later one. */
TEST(a_later_lseek_does_not_hide_the_old_size, FUSE_FAKE)
{
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};

	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	for (int has_handle = 0; has_handle <= 1; has_handle++) {
		fuse_req_t req = fuse_fake_request(f);

		req->ctx.pid = getppid();
		fs_op_getattr(req, ino, has_handle ? &fi : NULL);
		assert_int_equal(fuse_fake_wait(f), 0);
	}
	assert_int_equal(FAKE(f, fs_op_write, ino, "new", 3, 5, &fi), ESTALE);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "value");
}

TEST(a_process_sees_the_times_that_it_changes, FUSE_FAKE)
{
	uint64_t dir = make_dir(f);
	uint64_t ino = fuse_fake_file(f, "k", "value");
	struct stat old = {.st_mtim = {.tv_sec = 5}};
	struct fuse_file_info fi = {.flags = O_WRONLY | O_TRUNC};
	struct fuse_file_info x;
	struct inode inode;

	fuse_fake_stop_tick(f);
	assert_int_equal(
		FAKE(f, fs_op_setattr, ino, &old, FUSE_SET_ATTR_MTIME, NULL),
		0);
	assert_int_equal(FAKE(f, fs_op_open, ino, &fi), 0);
	fi = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(f->req.attr.st_size, 0);
	assert_true(f->req.attr.st_mtim.tv_sec > 5);
	assert_int_equal(store_getattr(f->fs->store, NULL, ino, &inode), 0);
	assert_int_equal(inode.mtime_ns, 5000000000);

	assert_int_equal(
		FAKE(f, fs_op_setattr, dir, &old, FUSE_SET_ATTR_MTIME, NULL),
		0);
	x = create(f, dir, "x");
	assert_int_equal(FAKE(f, fs_op_getattr, dir, NULL), 0);
	assert_true(f->req.attr.st_mtim.tv_sec > 5);
	assert_int_equal(store_getattr(f->fs->store, NULL, dir, &inode), 0);
	assert_int_equal(inode.mtime_ns, 5000000000);
	release(f, &fi);
	release(f, &x);
}

/* tar(1) sets a directory's times last, and they must not change afterwards. */
TEST(directory_setattr_follows_deferred_creates, FUSE_FAKE)
{
	uint64_t dir = make_dir(f);
	struct stat st = {
		.st_mode = 02755, .st_gid = 7, .st_mtim = {.tv_sec = 5}};
	struct fuse_file_info x;

	assert_int_equal(
		FAKE(f, fs_op_setattr, dir, &st, FUSE_SET_ATTR_MODE, NULL), 0);
	x = create(f, dir, "x");
	assert_int_equal(FAKE(f, fs_op_setattr, dir, &st,
			      FUSE_SET_ATTR_GID | FUSE_SET_ATTR_MTIME, NULL),
			 0);
	assert_true(is_committed(f, dir, "x"));
	assert_int_equal(FAKE(f, fs_op_getattr, dir, NULL), 0);
	assert_int_equal(f->req.attr.st_mtim.tv_sec, 5);
	assert_int_equal(f->req.attr.st_gid, 7);
	assert_int_equal(FAKE(f, fs_op_lookup, dir, "x"), 0);
	assert_int_equal(f->req.entry.attr.st_gid, 0);
	release(f, &x);
}

/* ---- Names that another node created first -------------------------- */

TEST(writing_a_remote_file_needs_permission, FUSE_FAKE)
{
	struct fuse_file_info fi = create_as(f, 5, O_WRONLY | O_TRUNC, 0666);
	uint64_t ino;

	ino = create_remotely(f, 0600);
	assert_int_equal(write_as(f, 5, "v", &fi), EACCES);
	assert_int_equal(write_as(f, 5, "v", &fi), EACCES);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "secret");
}

TEST(reading_a_remote_file_needs_permission, FUSE_FAKE)
{
	static const mode_t modes[] = {0600, 0622};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(modes); i++) {
		struct fuse_file_info fi =
			create_as(f, 5, O_RDWR | O_APPEND, 0666);
		bool may_write = modes[i] == 0622;

		(void)create_remotely(f, modes[i]);
		assert_int_equal(FAKE(f, fs_op_fsync, 0, 0, &fi),
				 may_write ? 0 : EACCES);
		assert_int_equal(FAKE(f, fs_op_read, 0, 100, 0, &fi),
				 may_write ? EACCES : 0);
		assert_int_equal(f->req.len, 0);
		fi.lock_owner = 0; /* A page of a mapping. */
		assert_int_equal(FAKE(f, fs_op_read, 0, 100, 0, &fi),
				 may_write ? EACCES : 0);
		assert_int_equal(f->req.len, 0);
		release(f, &fi);
		assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "x"), 0);
	}
}

/* fchmod(2): the kernel believes that the file is the caller's. */
TEST(chmod_of_a_remote_file_needs_ownership, FUSE_FAKE)
{
	struct fuse_file_info fi = create_as(f, 5, O_WRONLY, 0600);
	uint64_t alias = f->req.entry.ino;
	struct stat st = {.st_mode = 0777, .st_size = 3};
	uint64_t ino = create_remotely(f, 0666);
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.uid = 5;
	fs_op_setattr(req, alias, &st, FUSE_SET_ATTR_MODE, &fi);
	assert_int_equal(fuse_fake_wait(f), EPERM);
	req = fuse_fake_request(f);
	req->ctx.uid = 5;
	fs_op_setattr(req, alias, &st, FUSE_SET_ATTR_SIZE, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "sec");
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(f->req.attr.st_mode, S_IFREG | 0666);
}

/* exec 7>x; another node then creates x, and `rm x` removes that file. */
TEST(a_removed_remote_name_is_not_recreated, FUSE_FAKE)
{
	struct fuse_file_info fi = create(f, ROOT, "x");
	uint64_t ino;

	(void)create_remotely(f, 0600);
	assert_int_equal(FAKE(f, fs_op_unlink, ROOT, "x"), 0);
	assert_int_equal(FAKE(f, fs_op_fsync, 0, 0, &fi), 0);
	assert_false(is_committed(f, ROOT, "x"));
	release(f, &fi);

	fi = create(f, ROOT, "x");
	ino = create_remotely(f, 0600);
	assert_int_equal(FAKE(f, fs_op_rename, ROOT, "x", ROOT, "z", 0), 0);
	assert_int_equal(FAKE(f, fs_op_fsync, 0, 0, &fi), 0);
	assert_false(is_committed(f, ROOT, "x"));
	fi.flags = O_WRONLY | O_APPEND;
	assert_int_equal(FAKE(f, fs_op_write, 0, "!", 1, 0, &fi), 0);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "secret!");
}

/* exec 7>>x, which another node creates first; : >/dev/fd/7; echo >>x */
TEST(a_truncate_through_an_alias_precedes_appends, FUSE_FAKE)
{
	struct fuse_file_info fi = create(f, ROOT, "x");
	uint64_t alias = f->req.entry.ino;
	uint64_t ino = create_remotely(f, 0600);
	struct fuse_file_info cut = {.flags = O_WRONLY | O_TRUNC};
	struct fuse_file_info add = {.flags = O_WRONLY | O_APPEND};
	fuse_req_t req;

	assert_int_equal(FAKE(f, fs_op_fsync, 0, 0, &fi), 0);
	fuse_fake_stop_tick(f);
	assert_int_equal(FAKE(f, fs_op_open, alias, &cut), 0);
	cut = f->req.fi;
	assert_int_equal(FAKE(f, fs_op_getattr, ino, NULL), 0);
	assert_int_equal(f->req.attr.st_size, 0);
	req = fuse_fake_request(f);
	req->ctx.pid = getppid(); /* An open by this process would commit. */
	fs_op_open(req, ino, &add);
	assert_int_equal(fuse_fake_wait(f), 0);
	add = f->req.fi;
	add.flags = O_WRONLY | O_APPEND;
	assert_int_equal(FAKE(f, fs_op_write, ino, "1", 1, 0, &add), 0);
	release(f, &cut);
	release(f, &add);
	release(f, &fi);
	fuse_fake_assert_reads(f, ino, "1");
}

/* (umask 222; sleep 1; echo v) >x: the kernel does not know the name yet. */
TEST(reopening_a_deferred_create_checks_its_mode, FUSE_FAKE)
{
	struct fuse_file_info fi = create_as(f, 5, O_WRONLY, 0444);
	struct fuse_file_info other = {.flags = O_CREAT | O_WRONLY};
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.uid = 5;
	req->ctx.gid = 5;
	fs_op_create(req, ROOT, "x", 0644, &other);
	assert_int_equal(fuse_fake_wait(f), ESTALE); /* The kernel retries. */
	assert_int_equal(write_as(f, 5, "v", &fi), 0);
	release(f, &fi);
}

/* The kernel reports pid 0 for a caller in another pid namespace. */
TEST(an_invisible_callers_create_commits_at_once, FUSE_FAKE)
{
	struct fuse_file_info fi = {.flags = O_CREAT | O_WRONLY};
	fuse_req_t req = fuse_fake_request(f);

	req->ctx.pid = 0;
	fs_op_create(req, ROOT, "x", 0644, &fi);
	assert_int_equal(fuse_fake_wait(f), 0);
	fi = f->req.fi;
	assert_true(is_committed(f, ROOT, "x"));
	release(f, &fi);
}
