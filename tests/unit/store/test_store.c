/*
 * Tests opening, replacing and closing a store, and detecting corruption.
 */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "store/base/check.h"
#include "store/db/db.h"
#include "store/fsck/verify.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

static int set_up(void **state)
{
	*state = fixture_new();
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static int try_open(struct store_fixture *f, struct err *err)
{
	*err = (struct err){.text = ""};
	return store_open(&f->store, &f->config, err);
}

/* ---- An intact store ------------------------------------------------ */

TEST(a_new_store_has_a_root)
{
	struct store_fixture *f = fixture_new_closed();
	const struct inode want = {.ino = ROOT,
				   .parent = ROOT,
				   .mode = S_IFDIR | 0755,
				   .nlink = 2,
				   .revision = STORE_FIRST_REVISION,
				   .mod_uid = STORE_UID_UNKNOWN};
	struct store_usage usage;
	struct inode got;

	fixture_open(f);
	got = fixture_getattr(f, ROOT);
	assert_memory_equal(&got, &want, sizeof(want));
	store_usage(f->store, &usage);
	assert_int_equal(usage.bytes, 0);
	assert_int_equal(usage.inodes, 1);
	assert_int_equal(store_applied_index(f->store), 0);
	assert_int_equal(store_applied_term(f->store), 0);
	fixture_close(f);
	fixture_open(f);
	got = fixture_getattr(f, ROOT);
	assert_memory_equal(&got, &want, sizeof(want));
	fixture_free(f);
}

TEST(a_new_store_matches_the_golden_dump)
{
	struct store_fixture *f = fixture_new_closed();
	char *dump;

	fixture_open(f);
	dump = fixture_dump(f->store);
	assert_string_equal(dump, "meta 666f726d6174 01000000\n"
				  "meta 7374617465 "
				  "00000000000000000000000000000000"
				  "0200000000000000"
				  "00000000000000000100000000000000\n"
				  "inode 0000000000000001 "
				  "ed410000000000000000000002000000"
				  "00000000000000000000000000000000"
				  "00000000000000000000000000000000"
				  "00000000000000000000000000000000"
				  "00000000000000000100000000000000"
				  "0000000000000000\n");
	free(dump);
	fixture_free(f);
}

TEST(the_state_survives_reopening, FIXTURE)
{
	uint64_t index;
	char *before;
	char *after;

	(void)fixture_create(f, fixture_mkdir(f, ROOT, "d"), "k", "v");
	before = fixture_dump(f->store);
	fixture_close(f);
	fixture_open(f);
	after = fixture_dump(f->store);
	assert_string_equal(before, after);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_true(store_disk_bytes(f->store) > 0);
	free(before);
	free(after);
}

TEST(a_second_open_fails, FIXTURE)
{
	struct store *second;
	struct err err;

	assert_int_equal(store_open(&second, &f->config, &err), -EBUSY);
	assert_int_equal(err.exit_status, ERR_EXIT_IN_USE);
	assert_non_null(strstr(err.text, f->db));
}

TEST(an_invalid_path_is_an_error, FIXTURE)
{
	char dir[PATH_MAX + 100];
	struct err err;

	fixture_close(f);
	(void)snprintf(dir, sizeof(dir), "%s/none/db", f->dir);
	f->config.dir = dir;
	assert_true(try_open(f, &err) < 0);
	assert_true(strlen(err.text) > 0);
	memset(dir, 'x', sizeof(dir) - 1);
	dir[sizeof(dir) - 1] = '\0';
	assert_int_equal(try_open(f, &err), -ENAMETOOLONG);
}

/* Copies the files of an open directory. */
static void copy_dir(int dir_fd, const char *to)
{
	char command[1024];

	(void)snprintf(command, sizeof(command), "cp -r /proc/%d/fd/%d/. %s",
		       (int)getpid(), dir_fd, to);
	/* NOLINTNEXTLINE(cert-env33-c): a test's own directories. */
	assert_int_equal(system(command), 0);
}

static void count_replacements(void *ctx, const struct store_change *change)
{
	*(unsigned *)ctx += change == NULL ? 1 : 0;
}

TEST(replacing_the_database_calls_changed_cb, FIXTURE)
{
	char copy[TEMPDIR_MAX + 16];
	unsigned n_replaced = 0;
	uint64_t index = 0;
	struct err err;
	int fd = -1;

	fixture_close(f);
	f->config.changed_cb = count_replacements;
	f->config.ctx = &n_replaced;
	fixture_open(f);
	(void)snprintf(copy, sizeof(copy), "%s/db-2", f->dir);
	assert_int_equal(mkdir(copy, 0700), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	copy_dir(fd, copy);
	assert_int_equal(close(fd), 0);
	store_checkpoint_end(f->store);
	(void)fixture_create(f, STORE_ROOT_INO, "later", "x");
	assert_int_equal(n_replaced, 0);
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_int_equal(n_replaced, 1);
}

TEST(a_snapshot_replaces_the_state, FIXTURE)
{
	uint64_t kept = fixture_create(f, STORE_ROOT_INO, "kept", "as it was");
	char copy[TEMPDIR_MAX + 16];
	struct store_view *view;
	struct inode inode;
	struct err err;
	uint64_t index = 0;
	char *before;
	char *after;
	char buf[16];
	int fd = -1;

	(void)snprintf(copy, sizeof(copy), "%s/db-2", f->dir);
	assert_int_equal(mkdir(copy, 0700), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	assert_int_equal(index, f->index);
	copy_dir(fd, copy);
	assert_int_equal(close(fd), 0);
	store_checkpoint_end(f->store);
	before = fixture_dump(f->store);

	/* The replacement discards later changes, except in an open view. */
	(void)fixture_create(f, STORE_ROOT_INO, "later", "x");
	(void)fixture_write(f, kept, 0, "changed", 7, COMMAND_REPLACE);
	view = store_view_open(f->store);
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_int_equal(store_applied_index(f->store), index);
	assert_int_equal(store_lookup(f->store, NULL, STORE_ROOT_INO, "later",
				      5, &inode),
			 -ENOENT);
	assert_int_equal(store_lookup(f->store, view, STORE_ROOT_INO, "later",
				      5, &inode),
			 0);
	assert_int_equal(store_read(f->store, view, kept, 0, buf, 16, NULL), 7);
	assert_memory_equal(buf, "changed", 7);
	assert_int_equal(access(f->db, F_OK), 0);
	store_view_close(f->store, view);
	/* The last view removed the old database. */
	assert_int_not_equal(access(f->db, F_OK), 0);
	after = fixture_dump(f->store);
	assert_string_equal(before, after);
	free(before);
	free(after);

	/* Applying continues from the snapshot's index. */
	f->index = index;
	f->seq -= 2;
	(void)fixture_create(f, STORE_ROOT_INO, "new", "v");
	fixture_assert_contents(f, kept, "as it was", 9);
}

/* The checkpoint may still be in transit to another node. */
TEST(a_checkpoint_outlives_its_replaced_database, FIXTURE)
{
	char copy[TEMPDIR_MAX + 16];
	struct err err;
	uint64_t index;
	int fd;

	(void)snprintf(copy, sizeof(copy), "%s/db-2", f->dir);
	assert_int_equal(mkdir(copy, 0700), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	copy_dir(fd, copy);
	assert_int_equal(store_replace(f->store, copy, &err), 0);
	assert_int_equal(faccessat(fd, "CURRENT", R_OK, 0), 0);
	assert_int_equal(store_verify_checkpoint(f->store), 0);
	assert_int_equal(close(fd), 0);
	store_checkpoint_end(f->store);
	assert_int_not_equal(access(f->db, F_OK), 0);
}

TEST(an_invalid_snapshot_changes_nothing, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "k", "v");
	char copy[TEMPDIR_MAX + 16];
	char path[TEMPDIR_MAX + 32];
	struct err err;
	FILE *file;

	(void)snprintf(copy, sizeof(copy), "%s/db-2", f->dir);
	assert_int_equal(mkdir(copy, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/CURRENT", copy);
	file = fopen(path, "w");
	assert_non_null(file);
	(void)fputs("MANIFEST-000001\n", file);
	assert_int_equal(fclose(file), 0);
	assert_true(store_replace(f->store, copy, &err) != 0);
	fixture_assert_contents(f, ino, "v", 1);
	(void)fixture_create(f, STORE_ROOT_INO, "k2", "v2");
}

TEST(closing_with_an_open_view_aborts, FIXTURE)
{
	struct store_view *view = store_view_open(f->store);
	int status;
	pid_t pid = fork();

	assert_true(pid >= 0);
	if (pid == 0) {
		const struct rlimit none = {0, 0};
		int null = open("/dev/null", O_WRONLY);

		(void)setrlimit(RLIMIT_CORE, &none);
		(void)dup2(null, STDERR_FILENO);
		(void)signal(SIGABRT, SIG_DFL);
		store_close(f->store);
		_exit(0);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	store_view_close(f->store, view);
}

/* ---- Invalid records ------------------------------------------------ */

/* Writes a raw record into a closed store. */
static void put_record(struct store_fixture *f, enum family family,
		       const struct key *key, const char *value, size_t len)
{
	struct db *db = records_open(f->db);

	records_put(db, family, key, value, len);
	assert_int_equal(db_flush(db, NULL), 0);
	db_close(db);
}

static void assert_open_fails(struct store_fixture *f, int rv,
			      enum err_exit exit_status, const char *text)
{
	struct err err;

	assert_int_equal(try_open(f, &err), rv);
	assert_int_equal(err.exit_status, exit_status);
	if (strstr(err.text, text) == NULL) {
		fail_msg("\"%s\" is not in \"%s\"", text, err.text);
	}
}

TEST(a_newer_format_is_refused, FIXTURE)
{
	struct key key;

	fixture_close(f);
	key_format(&key);
	put_record(f, FAMILY_META, &key, "\377\0\0\0", 4);
	assert_open_fails(f, -EOPNOTSUPP, ERR_EXIT_MISMATCH, "newer");
	put_record(f, FAMILY_META, &key, "\0\0\0\0", 4);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, "meta 666f726d6174");
	put_record(f, FAMILY_META, &key, "\1\0\0\0\0", 5);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, "meta 666f726d6174");
}

TEST(corrupt_core_records_prevent_opening, FIXTURE)
{
	struct key key;

	fixture_close(f);
	key_of(&key, KEY_SESSION, 1);
	put_record(f, FAMILY_SESSION, &key, "short", 5);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT,
			  "session 730000000000000001");
	key_inode(&key, ROOT);
	put_record(f, FAMILY_INODE, &key, "short", 5);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT,
			  "inode 0000000000000001");
	key_state(&key);
	put_record(f, FAMILY_META, &key, "short", 5);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, "meta 7374617465");
}

TEST(a_corrupt_record_fails_only_its_readers, FIXTURE)
{
	uint64_t good = fixture_create(f, ROOT, "good", "g");
	uint64_t bad = fixture_create(f, ROOT, "bad", "b");
	struct inode inode;
	struct err err;
	struct key key;
	char buf[8];

	fixture_close(f);
	key_inode(&key, bad);
	put_record(f, FAMILY_INODE, &key, "short", 5);
	fixture_open(f);
	store_fault(f->store, &err);
	assert_string_equal(err.text, "");
	assert_int_equal(store_getattr(f->store, NULL, bad, &inode), -EBADMSG);
	assert_int_equal(store_read(f->store, NULL, bad, 0, buf, 8, NULL),
			 -EBADMSG);
	assert_int_equal(store_lookup(f->store, NULL, ROOT, "bad", 3, &inode),
			 -EBADMSG);
	fixture_assert_contents(f, good, "g", 1);
	store_fault(f->store, &err);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(err.text, "corrupt record: inode 000"));
}

TEST(applying_stops_at_a_corrupt_record, FIXTURE)
{
	uint64_t bad = fixture_create(f, ROOT, "bad", "b");
	struct command cmds[] = {
		{.type = COMMAND_CREATE,
		 .parent = ROOT,
		 .name = "new",
		 .name_len = 3},
		{.type = COMMAND_WRITE, .ino = bad},
	};
	struct key key;
	uint64_t applied;

	fixture_close(f);
	key_inode(&key, bad);
	put_record(f, FAMILY_INODE, &key, "short", 5);
	fixture_open(f);
	applied = store_applied_index(f->store);
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 2)), -EBADMSG);
	assert_int_equal(fixture_lookup(f, ROOT, "new"), 0);
	assert_int_equal(store_applied_index(f->store), applied);
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 1)), -EBADMSG);
}

TEST(a_dentry_without_an_inode_is_corruption, FIXTURE)
{
	struct inode inode;
	struct key key;

	fixture_close(f);
	key_dentry(&key, ROOT, "k", 1);
	put_record(f, FAMILY_DENTRY, &key, "\x99\0\0\0\0\0\0\0\x8", 9);
	fixture_open(f);
	assert_int_equal(store_lookup(f->store, NULL, ROOT, "k", 1, &inode),
			 -EBADMSG);
}

/* ---- Corrupt files -------------------------------------------------- */

/* Finds the n-th file whose name contains `part`. Returns false if none. */
static bool find_file(struct store_fixture *f, const char *part, size_t n,
		      char path[PATH_MAX])
{
	struct dirent **entries;
	int count = scandir(f->db, &entries, NULL, alphasort);
	bool found = false;
	int i;

	assert_true(count >= 0);
	for (i = 0; i < count; i++) {
		if (!found && strstr(entries[i]->d_name, part) != NULL &&
		    n-- == 0) {
			(void)snprintf(path, PATH_MAX, "%s/%s", f->db,
				       entries[i]->d_name);
			found = true;
		}
		free(entries[i]);
	}
	free(entries);
	return found;
}

static void flip(const char *path, off_t at)
{
	int fd = open(path, O_RDWR);
	uint8_t byte;

	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 0x40;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	(void)close(fd);
}

static off_t size_of(const char *path)
{
	struct stat st;

	assert_int_equal(stat(path, &st), 0);
	return st.st_size;
}

static void fill(struct store_fixture *f)
{
	char name[16];
	int i;

	for (i = 0; i < 40; i++) {
		(void)snprintf(name, sizeof(name), "file-%d", i);
		(void)fixture_create(f, ROOT, name, "some contents");
	}
	fixture_close(f);
}

TEST(a_missing_file_is_named, FIXTURE)
{
	char path[PATH_MAX];

	fill(f);
	assert_true(find_file(f, ".sst", 0, path));
	assert_int_equal(unlink(path), 0);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, ".sst");
}

TEST(a_truncated_file_is_named, FIXTURE)
{
	char path[PATH_MAX];

	fill(f);
	assert_true(find_file(f, ".sst", 0, path));
	assert_int_equal(truncate(path, size_of(path) - 1), 0);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, ".sst");
}

TEST(a_missing_current_does_not_make_a_new_database, FIXTURE)
{
	char path[PATH_MAX];

	fill(f);
	assert_true(find_file(f, "CURRENT", 0, path));
	assert_int_equal(unlink(path), 0);
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, "CURRENT");
}

/* Simulates a crash during the first start: RocksDB creates CURRENT last. */
TEST(an_interrupted_creation_starts_again, FIXTURE)
{
	char path[PATH_MAX];

	(void)fixture_create(f, STORE_ROOT_INO, "k", "v");
	store_close(f->store);
	while (find_file(f, ".sst", 0, path) || find_file(f, ".log", 0, path)) {
		assert_int_equal(unlink(path), 0);
	}
	assert_true(find_file(f, "CURRENT", 0, path));
	assert_int_equal(unlink(path), 0);
	fixture_open(f);
	assert_int_equal(store_applied_index(f->store), 0);
}

TEST(a_corrupt_manifest_is_refused, FIXTURE)
{
	char path[PATH_MAX];

	fill(f);
	assert_true(find_file(f, "MANIFEST", 0, path));
	flip(path, 10); /* Inside the first checksummed record. */
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, f->db);
}

/* RocksDB's message includes the path, which here contains "lock". */
TEST(corruption_is_not_mistaken_for_a_lock, FIXTURE)
{
	char path[PATH_MAX];
	char dir[TEMPDIR_MAX + 16];

	fill(f);
	assert_true(find_file(f, "MANIFEST", 0, path));
	assert_int_equal(unlink(path), 0);
	(void)snprintf(dir, sizeof(dir), "%s/blocks", f->dir);
	assert_int_equal(rename(f->db, dir), 0);
	f->config.dir = dir;
	assert_open_fails(f, -EBADMSG, ERR_EXIT_CORRUPT, "MANIFEST");
	f->config.dir = f->db;
}

/* With any table byte corrupted, reads return correct data or an error. */
TEST(a_flipped_bit_is_never_served, FIXTURE)
{
	char path[PATH_MAX];
	char good[PATH_MAX];
	char *before;
	int refused = 0;
	int rounds = 0;
	size_t n;

	fill(f);
	fixture_open(f);
	before = fixture_dump(f->store);
	fixture_close(f);
	(void)snprintf(good, sizeof(good), "%s/good", f->dir);
	tempdir_copy(f->db, good);
	for (n = 0; find_file(f, ".sst", n, path); n++) {
		off_t size = size_of(path);
		off_t at;

		for (at = 0; at < size; at += size / 50 + 1, rounds++) {
			struct err err;
			int rv;

			flip(path, at);
			rv = try_open(f, &err);
			if (rv == 0) {
				FILE *file = tmpfile();

				assert_non_null(file);
				rv = store_dump(f->store, fileno(file));
				store_fault(f->store, &err);
				if (rv == 0) {
					char *now = fixture_dump(f->store);

					assert_string_equal(before, now);
					free(now);
				}
				(void)fclose(file);
				fixture_close(f);
			}
			assert_true(rv == 0 || rv == -EBADMSG);
			if (rv != 0) {
				refused++;
				/* For some, RocksDB names the manifest. */
				assert_true(strstr(err.text, ".sst") != NULL ||
					    strstr(err.text, "/MANIFEST-") !=
						    NULL);
			}
			/* Opening may have rewritten files. */
			tempdir_remove(f->db);
			tempdir_copy(good, f->db);
		}
	}
	assert_true(rounds > 20);
	assert_true(refused > rounds / 4);
	fixture_open(f); /* The restored copy is intact. */
	free(before);
}

/* ---- Write errors --------------------------------------------------- */

TEST(a_failed_flush_leaves_a_consistent_state, FIXTURE)
{
	const struct rlimit small = {512, RLIM_INFINITY};
	struct rlimit before;
	uint64_t flushed;
	uint64_t index;
	struct err err;
	int rv;

	(void)fixture_create(f, ROOT, "early", "v");
	assert_int_equal(store_flush(f->store, &flushed), 0);
	(void)fixture_create(f, ROOT, "late", "v");
	(void)signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &small), 0);
	rv = store_flush(f->store, &index);
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	assert_int_equal(rv, -EIO);
	store_fault(f->store, &err);
	assert_int_equal(err.exit_status, ERR_EXIT_FAILURE);
	assert_true(strlen(err.text) > 0);
	fixture_close(f);
	fixture_open(f);
	index = store_applied_index(f->store);
	assert_true(index >= flushed);
	assert_true(fixture_lookup(f, ROOT, "early") != 0);
	assert_int_equal(fixture_lookup(f, ROOT, "late") != 0, index > flushed);
}
