/* Tests the TRANSACTION command. */
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/expiry.h"
#include "store/format/transaction.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, USER = 1000, GROUP = 100 };

static uint64_t last_origin;

static void event_cb(void *, const struct event *event)
{
	last_origin = event->origin;
}

static int set_up(void **state)
{
	struct store_fixture *f = fixture_new();

	fixture_close(f);
	f->config.event_cb = event_cb;
	fixture_open(f);
	fixture_raise_version(f, CLUSTER_VERSION_TRANSACTIONS);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static struct transaction_step step(enum transaction_op op, const char *path,
				    const char *value)
{
	return (struct transaction_step){
		.op = op,
		.path = path,
		.path_len = strlen(path),
		.value = (const uint8_t *)value,
		.value_len = strlen(value),
		.mode = 0600,
	};
}

#define PUT(path, value)      step(TRANSACTION_PUT, path, value)
#define DELETE(path)          step(TRANSACTION_DELETE, path, "")
#define IF_VALUE(path, value) step(TRANSACTION_IF_VALUE, path, value)
#define IF_EXISTS(path)       step(TRANSACTION_IF_EXISTS, path, "")
#define IF_ABSENT(path)       step(TRANSACTION_IF_ABSENT, path, "")

static struct transaction_step if_revision(const char *path, uint64_t revision)
{
	struct transaction_step s = step(TRANSACTION_IF_REVISION, path, "");

	s.revision = revision;
	return s;
}

static struct transaction_step expiring(const char *path, uint64_t ttl_ms,
					bool ephemeral)
{
	struct transaction_step s = PUT(path, "");

	s.ttl_ms = ttl_ms;
	s.ephemeral = ephemeral;
	return s;
}

/* Runs the steps as `cmd`, and checks that a refusal changes nothing. */
static int run_as(struct store_fixture *f, struct command cmd,
		  const struct transaction_step *steps, size_t n)
{
	const uint64_t revision = store_revision(f->store);
	uint8_t *data;
	size_t len;
	int code;

	assert_int_equal(transaction_encode(steps, n, &data, &len, NULL), 0);
	cmd.type = COMMAND_TRANSACTION;
	cmd.uid = USER;
	cmd.gid = GROUP;
	cmd.data = data;
	cmd.data_len = (uint32_t)len;
	code = fixture_run(f, cmd);
	free(data);
	if (code != 0 || f->results[0].duplicate) {
		assert_int_equal(store_revision(f->store), revision);
	} else {
		assert_int_equal(store_revision(f->store), f->results[0].value);
	}
	return code;
}

#define RUN_AS(f, cmd, ...)                                                    \
	run_as(f, cmd, (struct transaction_step[]){__VA_ARGS__},               \
	       ARRAY_SIZE(((struct transaction_step[]){__VA_ARGS__})))
#define RUN(f, ...) RUN_AS(f, (struct command){0}, __VA_ARGS__)

/* Expects that `last` is refused, and prevents a put and a delete of "old". */
static void assert_refused(struct store_fixture *f,
			   struct transaction_step last, int code)
{
	assert_int_equal(RUN(f, PUT("new/file", ""), DELETE("old"), last),
			 code);
	assert_int_equal(f->results[0].value, 2);
	assert_int_equal(fixture_lookup(f, ROOT, "new"), 0);
	assert_int_not_equal(fixture_lookup(f, ROOT, "old"), 0);
}

TEST(puts_create_files_and_shared_parents, FIXTURE)
{
	const uint64_t before = store_revision(f->store);
	struct inode dir;
	struct inode file;

	last_origin = FIXTURE_SESSION;
	assert_int_equal(RUN(f, PUT("d/e/a", "1"), PUT("d/b", "2")), 0);
	assert_int_equal(store_revision(f->store), before + 4);
	assert_int_equal(last_origin, 0);
	dir = fixture_getattr(f, fixture_lookup(f, ROOT, "d"));
	file = fixture_getattr(f, fixture_lookup(f, dir.ino, "b"));
	assert_int_equal(dir.mode, S_IFDIR | 0755);
	assert_int_equal(dir.uid, USER);
	assert_int_equal(file.mode, S_IFREG | 0600);
	assert_int_equal(file.uid, USER);
	assert_int_equal(file.gid, GROUP);
	fixture_assert_contents(f, file.ino, "2", 1);
}

TEST(a_umask_closes_only_new_parents_from_its_version_on, FIXTURE)
{
	struct transaction_step put = PUT("old/new/key", "");
	uint64_t old;

	put.parent_umask = 0027;
	assert_int_equal(RUN(f, PUT("old/key", "")), 0);
	fixture_raise_version(f, CLUSTER_VERSION_PARENT_UMASK - 1);
	assert_int_equal(RUN(f, put), -EINVAL);
	fixture_raise_version(f, CLUSTER_VERSION_PARENT_UMASK);
	assert_int_equal(RUN(f, put), 0);
	old = fixture_lookup(f, ROOT, "old");
	assert_int_equal(fixture_getattr(f, old).mode, S_IFDIR | 0755);
	assert_int_equal(fixture_getattr(f, fixture_lookup(f, old, "new")).mode,
			 S_IFDIR | 0750);
}

TEST(a_put_keeps_the_inode_owner_and_mode, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "longer");

	assert_int_equal(RUN(f, PUT("a", "new")), 0);
	fixture_assert_contents(f, ino, "new", 3);
	assert_int_equal(fixture_getattr(f, ino).mode, S_IFREG | 0644);
	assert_int_equal(fixture_getattr(f, ino).uid, 0);
}

TEST(comparisons_see_the_state_before_the_changes, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "1");
	const uint64_t revision = fixture_getattr(f, ino).revision;

	assert_int_equal(RUN(f, DELETE("a"), PUT("b", "2"), IF_VALUE("a", "1"),
			     if_revision("a", revision), IF_EXISTS("a"),
			     IF_ABSENT("a/x"), IF_ABSENT("b"),
			     if_revision("b", 0), DELETE("missing/file")),
			 0);
	assert_int_equal(fixture_lookup(f, ROOT, "a"), 0);
	assert_int_not_equal(fixture_lookup(f, ROOT, "b"), 0);
}

TEST(a_failed_comparison_changes_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "old", "12");
	const uint64_t revision = fixture_getattr(f, ino).revision;

	(void)fixture_mkdir(f, ROOT, "dir");
	(void)fixture_symlink(f, ROOT, "link", "12");
	assert_refused(f, if_revision("old", revision + 1), -ECANCELED);
	assert_refused(f, if_revision("old", 0), -ECANCELED);
	assert_refused(f, if_revision("missing", revision), -ECANCELED);
	assert_refused(f, IF_VALUE("old", "1"), -ECANCELED);
	assert_refused(f, IF_VALUE("old", "13"), -ECANCELED);
	assert_refused(f, IF_VALUE("old", "123"), -ECANCELED);
	assert_refused(f, IF_VALUE("missing", ""), -ECANCELED);
	assert_refused(f, IF_VALUE("dir", ""), -ECANCELED);
	assert_refused(f, IF_VALUE("link", "12"), -ECANCELED);
	assert_refused(f, IF_EXISTS("missing"), -ECANCELED);
	assert_refused(f, IF_ABSENT("dir"), -ECANCELED);
}

TEST(values_are_compared_across_blocks_and_holes, FIXTURE)
{
	static uint8_t value[100000];
	const uint64_t ino = fixture_create(f, ROOT, "a", "x");
	struct transaction_step same = IF_VALUE("a", "");

	assert_int_equal(fixture_write(f, ino, 50000, "y", 1, 0), 0);
	assert_int_equal(fixture_resize(f, ino, sizeof(value)), 0);
	value[0] = 'x';
	value[50000] = 'y';
	same.value = value;
	same.value_len = sizeof(value);
	assert_int_equal(RUN(f, same), 0);
	for (size_t at = 0; at < sizeof(value); at += 10000) {
		value[at] ^= 1;
		assert_int_equal(RUN(f, same), -ECANCELED);
		value[at] ^= 1;
	}
}

TEST(a_refused_change_changes_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "file", "");

	(void)fixture_create(f, ROOT, "old", "");
	(void)fixture_mkdir(f, ROOT, "dir");
	(void)fixture_symlink(f, ROOT, "link", "dir");
	assert_int_equal(fixture_link(f, ino, ROOT, "twin"), 0);
	assert_int_equal(fixture_run(f, (struct command){.type = COMMAND_MKNOD,
							 .parent = ROOT,
							 .name = "fifo",
							 .name_len = 4,
							 .mode = S_IFIFO}),
			 0);
	f->limits.value_max = 3;
	assert_refused(f, PUT("file/x", ""), -ENOTDIR);
	assert_refused(f, PUT("dir", ""), -EISDIR);
	assert_refused(f, DELETE("dir"), -EISDIR);
	assert_refused(f, PUT("link", ""), -ELOOP);
	assert_refused(f, PUT("link/x", ""), -ELOOP);
	assert_refused(f, IF_ABSENT("link/x"), -ELOOP);
	assert_refused(f, PUT("fifo", ""), -EEXIST);
	assert_refused(f, PUT("file", "1234"), -EFBIG);
	assert_refused(f, expiring("file", 1000, false), -EMLINK);
	assert_int_equal(RUN(f, PUT("file", "1"), PUT("twin", "2")), -EINVAL);
	assert_int_equal(RUN(f, DELETE("link"), DELETE("fifo")), 0);
}

TEST(the_quota_applies_to_the_net_effect, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "1234");

	assert_int_equal(fixture_link(f, ino, ROOT, "b"), 0);
	f->limits.bytes_max = 6;
	assert_int_equal(RUN(f, PUT("c", "12"), PUT("d", "1")), -ENOSPC);
	assert_int_equal(f->results[0].value, 2);
	assert_int_equal(RUN(f, PUT("c", "123"), DELETE("a")), -ENOSPC);
	assert_int_equal(RUN(f, PUT("c", "123456"), DELETE("a"), DELETE("b")),
			 0);
	f->limits.bytes_max = 1; /* Only growth is refused. */
	assert_int_equal(RUN(f, PUT("d", "123"), PUT("c", "123")), 0);
}

TEST(the_inode_limit_counts_each_new_parent_once, FIXTURE)
{
	for (int missing = 1; missing >= 0; missing--) {
		/* The root, d, d/e, d/ee and four files. */
		f->limits.inodes_max = 8 - (uint64_t)missing;
		assert_int_equal(RUN(f, IF_ABSENT("d/e/a"), PUT("d/e/a", ""),
				     PUT("d/ee/a", ""), PUT("d/e/b", ""),
				     PUT("d/a", "")),
				 missing > 0 ? -ENOSPC : 0);
	}
	assert_int_equal(RUN(f, PUT("d/b", ""), DELETE("d/a")), 0);
}

TEST(a_put_sets_or_keeps_the_expiry, FIXTURE)
{
	struct record_expiry expiry;

	assert_int_equal(RUN(f, expiring("a", 5000, true)), 0);
	assert_int_equal(RUN(f, PUT("a", "renewed")), 0);
	assert_int_equal(store_expiry(f->store, NULL,
				      fixture_lookup(f, ROOT, "a"), &expiry),
			 0);
	assert_int_equal(expiry.ttl_ms, 5000);
	assert_int_equal(expiry.session, FIXTURE_SESSION);
	assert_int_equal(expiry.renewed, f->index);
}

TEST(the_limit_on_ephemeral_files_counts_all_puts, FIXTURE)
{
	enum { BATCH = 65 };
	struct transaction_step steps[BATCH];
	char names[BATCH][16];

	static_assert((EXPIRY_EPHEMERAL_MAX - 1) % BATCH == 0, "one is left");
	for (unsigned n = 0; n < EXPIRY_EPHEMERAL_MAX - 1; n += BATCH) {
		for (unsigned i = 0; i < BATCH; i++) {
			(void)snprintf(names[i], sizeof(names[i]), "%u", n + i);
			steps[i] = expiring(names[i], 0, true);
		}
		assert_int_equal(run_as(f, (struct command){0}, steps, BATCH),
				 0);
	}
	assert_int_equal(RUN(f, expiring("a", 0, true), expiring("b", 0, true)),
			 -EDQUOT);
	assert_int_equal(RUN(f, expiring("a", 0, true), expiring("0", 0, true)),
			 0);
}

TEST(a_retry_gets_the_first_result, FIXTURE)
{
	const struct command first = {.session = f->session, .seq = 10};
	const struct command second = {.session = f->session, .seq = 11};
	uint64_t revision;

	assert_int_equal(RUN_AS(f, first, PUT("b", ""), IF_EXISTS("a")),
			 -ECANCELED);
	assert_int_equal(RUN_AS(f, second, IF_ABSENT("a"), PUT("a", "")), 0);
	revision = f->results[0].value;
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(RUN_AS(f, first, PUT("b", ""), IF_EXISTS("a")),
			 -ECANCELED);
	assert_int_equal(f->results[0].value, 1);
	assert_int_equal(RUN_AS(f, second, IF_ABSENT("a"), PUT("a", "")), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(f->results[0].value, revision);
}

TEST(malformed_data_is_refused, FIXTURE)
{
	const struct command cmd = {
		.type = COMMAND_TRANSACTION,
		.data = (const uint8_t *)"\6\2\0..",
		.data_len = 5,
	};

	assert_int_equal(fixture_run(f, cmd), -EINVAL);
}

TEST(an_older_cluster_refuses_transactions)
{
	struct store_fixture *f = fixture_new();

	fixture_raise_version(f, CLUSTER_VERSION_TRANSACTIONS - 1);
	assert_int_equal(RUN(f, PUT("a", "")), -EOPNOTSUPP);
	fixture_free(f);
}

/* ---- Edits ------------------------------------------------------------ */

static int set_up_edits(void **state)
{
	(void)set_up(state);
	fixture_raise_version(*state, CLUSTER_VERSION_EDITS);
	return 0;
}

#define EDITS struct store_fixture *f, set_up_edits, tear_down

static struct transaction_step edit(enum transaction_op op, const char *path,
				    uint32_t type, const char *value)
{
	struct transaction_step s = step(op, path, value);

	s.mode = type | 06750;
	s.uid = 7;
	s.gid = 8;
	s.mtime_ns = -9;
	s.name = "user.a";
	s.name_len = strlen(s.name);
	return s;
}

#define MAKE(path, type, value) edit(TRANSACTION_MAKE, path, type, value)
#define EDIT(op, path, value)   edit(TRANSACTION_##op, path, S_IFREG, value)

TEST(edits_are_malformed_below_their_version, FIXTURE)
{
	assert_int_equal(RUN(f, MAKE("a", S_IFDIR, "")), -EINVAL);
}

TEST(make_sets_all_attributes_with_one_event, EDITS)
{
	const uint64_t before = store_revision(f->store);
	struct transaction_step file = MAKE("d/f", S_IFREG, "abc");
	struct inode inode;

	file.gid = 5; /* Not that of the set-group-ID directory. */
	assert_int_equal(RUN(f, MAKE("d", S_IFDIR, ""), file), 0);
	assert_int_equal(store_revision(f->store), before + 2);
	inode = fixture_getattr(
		f, fixture_lookup(f, fixture_lookup(f, ROOT, "d"), "f"));
	assert_int_equal(inode.mode, S_IFREG | 06750);
	assert_int_equal(inode.uid, 7);
	assert_int_equal(inode.gid, 5);
	assert_int_equal(inode.mtime_ns, -9);
	assert_int_equal(inode.size, 3);
}

TEST(a_refused_edit_undoes_the_earlier_ones, EDITS)
{
	const struct {
		struct transaction_step step;
		int code;
	} cases[] = {
		{MAKE("no/f", S_IFREG, ""), -ENOENT},
		{MAKE("d/f/g", S_IFREG, ""), -ENOTDIR},
		{MAKE("l/g", S_IFREG, ""), -ELOOP},
		{MAKE("l", S_IFREG, ""), -EEXIST},
		{EDIT(SETATTR, "d", ""), -EEXIST},
		{EDIT(SETATTR, "old", ""), -ENOENT},
		{EDIT(REMOVE, "d", ""), -ENOTEMPTY},
		{EDIT(LINK, "g", "d"), -EPERM},
		{EDIT(LINK, "g", "l/f"), -ELOOP},
		{EDIT(MOVE, "d/g", "d"), -EINVAL},
		{EDIT(SETXATTR, "l", ""), -EPERM},
	};
	struct record_expiry expiry;

	assert_int_equal(RUN(f, expiring("old", 1000, false)), 0);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(RUN(f, MAKE("d", S_IFDIR, ""),
				     EDIT(MOVE, "d/f", "old"),
				     MAKE("l", S_IFLNK, "d"), cases[i].step),
				 cases[i].code);
		assert_int_equal(f->results[0].value, 3);
		assert_int_equal(fixture_lookup(f, ROOT, "d"), 0);
	}
	assert_int_equal(store_expiry(f->store, NULL,
				      fixture_lookup(f, ROOT, "old"), &expiry),
			 0);
	assert_int_equal(expiry.ttl_ms, 1000);
	assert_int_equal(RUN(f, EDIT(LINK, "link", "old")), -EPERM);
	assert_int_equal(RUN(f, EDIT(MOVE, "new", "old")), 0);
	assert_int_equal(RUN(f, EDIT(LINK, "link", "new")), 0);
}

TEST(removing_what_is_missing_changes_nothing, EDITS)
{
	const uint64_t before = store_revision(f->store);

	assert_int_equal(RUN(f, EDIT(REMOVE, "a", ""), EDIT(REMOVE, "b/c", ""),
			     EDIT(REMOVEXATTR, ".", "")),
			 0);
	assert_int_equal(store_revision(f->store), before);
}

TEST(only_the_net_usage_of_edits_counts, EDITS)
{
	f->limits.bytes_max = 5;
	assert_int_equal(RUN(f, MAKE("a", S_IFREG, "1234")), 0);
	assert_int_equal(RUN(f, MAKE("b", S_IFREG, "12")), -ENOSPC);
	assert_int_equal(RUN(f, EDIT(SETXATTR, "a", "")), -ENOSPC);
	assert_int_equal(
		RUN(f, MAKE("b", S_IFREG, "12"), EDIT(REMOVE, "a", "")), 0);
}

TEST(a_refused_move_is_not_remembered, EDITS)
{
	assert_int_equal(RUN(f, MAKE("a", S_IFDIR, ""), MAKE("b", S_IFDIR, "")),
			 0);
	assert_int_equal(RUN(f, EDIT(MOVE, "a/b", "b"),
			     MAKE("a/b/f", S_IFREG, ""), EDIT(REMOVE, "a", "")),
			 -ENOTEMPTY);
	/* If b were still taken to be in a, this would be a cycle. */
	assert_int_equal(RUN(f, EDIT(MOVE, "b/a", "a")), 0);
}

/* ---- Guards ----------------------------------------------------------- */

static int set_up_guards(void **state)
{
	(void)set_up(state);
	fixture_raise_version(*state, CLUSTER_VERSION_GUARDS);
	return 0;
}

#define GUARDS struct store_fixture *f, set_up_guards, tear_down

static struct transaction_step with_guard(struct transaction_step s,
					  struct transaction_guard guard)
{
	s.guard = guard;
	return s;
}

#define GUARDED(s, ...) with_guard(s, (struct transaction_guard){__VA_ARGS__})

static struct transaction_step deep_removal(void)
{
	static char path[2 * (TRANSACTION_DEPTH_MAX + 1)];

	for (size_t i = 0; i < sizeof(path) - 1; i++) {
		path[i] = i % 2 == 0 ? 'a' : '/';
	}
	return EDIT(REMOVE, path, "");
}

TEST(guards_and_deep_edits_are_malformed_below_their_version, EDITS)
{
	assert_int_equal(
		RUN(f, GUARDED(EDIT(REMOVE, "a", ""), .at.parent = ROOT)),
		-EINVAL);
	assert_int_equal(RUN(f, deep_removal()), -EINVAL);
	assert_int_equal(RUN(f, MAKE("a", S_IFDIR, "")), 0);
	assert_int_equal(f->results[0].inode.ino, 0);
	fixture_raise_version(f, CLUSTER_VERSION_GUARDS);
	assert_int_equal(RUN(f, deep_removal()), 0);
}

TEST(an_edit_applies_only_to_the_expected_inodes, GUARDS)
{
	const struct transaction_step write = MAKE("d/f", S_IFREG, "2");
	const struct transaction_step move = EDIT(MOVE, "g", "d/f");
	uint64_t dir;
	uint64_t file;

	assert_int_equal(RUN(f, MAKE("d", S_IFDIR, ""), write), 0);
	dir = f->results[0].inode.ino;
	file = dir + 1;
	assert_int_equal(fixture_lookup(f, dir, "f"), file);
	assert_int_equal(RUN(f, GUARDED(write, .at = {ROOT, file})),
			 -ECANCELED);
	assert_int_equal(RUN(f, GUARDED(write, .at = {dir, dir})), -ECANCELED);
	assert_int_equal(RUN(f, GUARDED(write, .at.ino = TRANSACTION_NO_INODE)),
			 -ECANCELED);
	assert_int_equal(RUN(f, GUARDED(write, .at = {dir, file})), 0);
	assert_int_equal(RUN(f, GUARDED(move, .from = {ROOT, file})),
			 -ECANCELED);
	assert_int_equal(RUN(f, GUARDED(move, .from = {dir, dir})), -ECANCELED);
	assert_int_equal(
		RUN(f, GUARDED(move, .at = {ROOT, TRANSACTION_NO_INODE},
			       .from = {dir, file})),
		0);
	assert_int_equal(RUN(f, GUARDED(write, .at = {dir, file})), -ECANCELED);
	assert_int_equal(
		RUN(f, GUARDED(EDIT(REMOVE, "d/f", ""), .at = {dir, file})), 0);
}

TEST(a_guard_refuses_a_locked_file, GUARDS)
{
	const struct transaction_step removal =
		GUARDED(EDIT(REMOVE, "a", ""), .is_unlocked = true);
	struct command lock = {
		.type = COMMAND_LOCK,
		.lock = {.end = LOCK_END_MAX,
			 .kind = LOCK_KIND_FLOCK,
			 .type = LOCK_TYPE_SHARED},
	};

	assert_int_equal(RUN(f, MAKE("a", S_IFREG, "")), 0);
	lock.ino = fixture_lookup(f, ROOT, "a");
	assert_int_equal(fixture_run(f, lock), 0);
	assert_int_equal(RUN(f, MAKE("b", S_IFREG, ""), removal), -EBUSY);
	assert_int_equal(
		RUN(f, GUARDED(EDIT(MOVE, "b", "a"), .is_unlocked = true)),
		-EBUSY);
	assert_int_equal(RUN(f, MAKE("a", S_IFREG, "unguarded")), 0);
	lock.lock.type = LOCK_TYPE_UNLOCK;
	assert_int_equal(fixture_run(f, lock), 0);
	assert_int_equal(RUN(f, removal), 0);
}
