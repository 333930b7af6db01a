/* Tests TTLs and ephemeral files, on a clock that the tests set. */
#include <endian.h>

#include "store/backup/detach.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, TTL_MS = 5000, OTHER = 0x07e4, USER = 1000 };

static uint64_t now_ms;
static char deleted[256]; /* The paths of delete events with origin 0. */

uint64_t __wrap_clock_ms(void);
uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}

static void event_cb(void *, const struct event *event)
{
	const size_t used = strlen(deleted);

	if (event != NULL && event->op == EVENT_DELETE && event->origin == 0) {
		(void)snprintf(deleted + used, sizeof(deleted) - used, "%s ",
			       event->path);
	}
}

static int set_up_old(void **state)
{
	struct store_fixture *f = fixture_new();

	now_ms = 1000;
	deleted[0] = '\0';
	fixture_close(f);
	f->config.event_cb = event_cb;
	fixture_open(f);
	*state = f;
	return 0;
}

static int set_up(void **state)
{
	(void)set_up_old(state);
	fixture_raise_version(*state, CLUSTER_VERSION_EXPIRY);
	return 0;
}

static int set_up_users(void **state)
{
	(void)set_up_old(state);
	fixture_raise_version(*state, CLUSTER_VERSION_USER_EXPIRY);
	return 0;
}

static int tear_down(void **state)
{
	store_check(((struct store_fixture *)*state)->store);
	fixture_free(*state);
	return 0;
}

#define FIXTURE     struct store_fixture *f, set_up, tear_down
#define OLD_VERSION struct store_fixture *f, set_up_old, tear_down
#define USERS       struct store_fixture *f, set_up_users, tear_down

static struct command setting(uint64_t ino, uint64_t target, uint32_t flags)
{
	return (struct command){.type = COMMAND_SET_EXPIRY,
				.ino = ino,
				.target = target,
				.uid = USER,
				.flags = flags};
}

static int set(struct store_fixture *f, uint64_t ino, uint64_t target,
	       uint32_t flags)
{
	return fixture_run(f, setting(ino, target, flags));
}

static uint64_t create_with(struct store_fixture *f, const char *name,
			    uint64_t target, uint32_t flags)
{
	const uint64_t ino = fixture_create(f, ROOT, name, "v");

	assert_int_equal(set(f, ino, target, flags), 0);
	return ino;
}

static struct record_expiry expiry_of(struct store_fixture *f, uint64_t ino)
{
	struct record_expiry expiry;

	assert_int_equal(store_expiry(f->store, NULL, ino, &expiry), 0);
	return expiry;
}

/* Advances the clock, and returns the EXPIRE that a leader would propose. */
static struct command due_after(struct store_fixture *f, uint64_t ms)
{
	static uint64_t inos[EXPIRY_BATCH_MAX];
	struct command cmd = {.type = COMMAND_EXPIRE,
			      .data = (const uint8_t *)inos};
	size_t n;

	now_ms += ms;
	n = store_expiry_due(f->store, now_ms, inos, &cmd.target);
	for (size_t i = 0; i < n; i++) {
		inos[i] = htole64(inos[i]);
	}
	cmd.data_len = (uint32_t)(n * sizeof(inos[0]));
	return cmd;
}

static void pass(struct store_fixture *f, uint64_t ms)
{
	assert_int_equal(fixture_run(f, due_after(f, ms)), 0);
}

/* Makes a new session of this node the fixture's. */
static void open_session(struct store_fixture *f, uint64_t id, uint64_t node)
{
	f->session = id;
	f->seq = 0;
	assert_int_equal(
		fixture_run(f, (struct command){.type = COMMAND_SESSION_OPEN,
						.node_id = node}),
		0);
}

TEST(a_file_expires_under_its_current_name, FIXTURE)
{
	const uint64_t dir = fixture_mkdir(f, ROOT, "d");
	const uint64_t ino = create_with(f, "a", TTL_MS, 0);

	assert_int_equal(expiry_of(f, ino).ttl_ms, TTL_MS);
	pass(f, TTL_MS);
	assert_int_equal(fixture_rename(f, ROOT, "a", dir, "b", 0), 0);
	(void)fixture_create(f, ROOT, "a", "other");
	pass(f, 1);
	assert_string_equal(deleted, "d/b ");
	assert_int_equal(fixture_lookup(f, dir, "b"), 0);
	assert_int_not_equal(fixture_lookup(f, ROOT, "a"), 0);
	assert_int_equal(due_after(f, TTL_MS).data_len, 0);
}

TEST(an_expired_file_can_be_read_but_not_renewed, FIXTURE)
{
	const uint64_t ino = create_with(f, "a", TTL_MS, 0);
	const uint64_t unlinked = create_with(f, "b", TTL_MS, 0);
	struct command renewals[] = {
		{.type = COMMAND_TRUNCATE,
		 .target = fixture_getattr(f, ino).written},
		{.type = COMMAND_WRITE, .flags = COMMAND_REPLACE},
		{.type = COMMAND_SETATTR, .set = COMMAND_SET_SIZE},
		{.type = COMMAND_SETATTR, .set = COMMAND_SET_MTIME_NOW},
		setting(ino, TTL_MS, 0),
	};

	assert_int_equal(fixture_unlink(f, ROOT, "b"), 0);
	pass(f, TTL_MS + 1);
	for (size_t i = 0; i < ARRAY_SIZE(renewals); i++) {
		renewals[i].ino = ino;
		assert_int_equal(fixture_run(f, renewals[i]), -ENOENT);
	}
	fixture_assert_contents(f, ino, "v", 1);
	assert_int_equal(fixture_write(f, unlinked, 1, "w", 1, 0), 0);
}

TEST(a_renewal_defeats_an_expire_in_flight, FIXTURE)
{
	const uint64_t ino = create_with(f, "a", TTL_MS, 0);
	const uint8_t *x = (const uint8_t *)"x";
	struct command renewals[] = {
		{.type = COMMAND_TRUNCATE,
		 .target = fixture_getattr(f, ino).written},
		{.type = COMMAND_WRITE, .data = x, .data_len = 1},
		{.type = COMMAND_SETATTR, .set = COMMAND_SET_SIZE},
		{.type = COMMAND_SETATTR, .set = COMMAND_SET_MTIME_NOW},
		{.type = COMMAND_SETATTR, .set = COMMAND_SET_ATIME},
		{.type = COMMAND_CREATE,
		 .parent = ROOT,
		 .name = "a",
		 .name_len = 1},
		setting(ino, TTL_MS, 0),
	};

	for (size_t i = 0; i < ARRAY_SIZE(renewals); i++) {
		const struct command expire = due_after(f, TTL_MS + 1);

		assert_int_equal(expire.data_len, sizeof(ino));
		renewals[i].ino = ino;
		assert_int_equal(fixture_run(f, renewals[i]), 0);
		assert_int_equal(fixture_run(f, expire), 0);
		pass(f, TTL_MS);
		assert_string_equal(deleted, "");
	}
}

TEST(other_changes_do_not_renew, FIXTURE)
{
	const uint64_t ino = create_with(f, "a", TTL_MS, 0);
	const struct command chmod = {
		.type = COMMAND_SETATTR, .ino = ino, .set = COMMAND_SET_MODE};

	pass(f, TTL_MS);
	assert_int_equal(fixture_run(f, chmod), 0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "", 0, 0), 0);
	pass(f, 1);
	assert_string_equal(deleted, "a ");
}

TEST(clearing_removing_and_replacing_end_a_ttl, FIXTURE)
{
	const uint64_t a = create_with(f, "a", TTL_MS, 0);
	struct command expire;

	(void)create_with(f, "b", TTL_MS, 0);
	(void)create_with(f, "c", TTL_MS, 0);
	(void)fixture_create(f, ROOT, "new", "");
	expire = due_after(f, TTL_MS + 1);
	assert_int_equal(set(f, a, 1, COMMAND_XATTR_CREATE), -EEXIST);
	assert_int_equal(set(f, a, 0, COMMAND_XATTR_REPLACE), 0);
	assert_int_equal(set(f, a, 0, COMMAND_XATTR_REPLACE), -ENODATA);
	assert_int_equal(fixture_unlink(f, ROOT, "b"), 0);
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, "c", 0), 0);
	assert_int_equal(fixture_run(f, expire), 0);
	assert_string_equal(deleted, "");
	assert_int_equal(due_after(f, TTL_MS).data_len, 0);
}

TEST(only_an_owned_regular_file_with_one_link_expires, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	const struct command chown = {.type = COMMAND_SETATTR,
				      .ino = ino,
				      .set = COMMAND_SET_UID,
				      .uid = USER};

	assert_int_equal(set(f, ROOT, 1, 0), -EISDIR);
	assert_int_equal(set(f, fixture_symlink(f, ROOT, "s", "a"), 1, 0),
			 -EINVAL);
	assert_int_equal(set(f, ino, EXPIRY_TTL_MAX_MS + 1, 0), -EINVAL);
	assert_int_equal(fixture_link(f, ino, ROOT, "b"), 0);
	assert_int_equal(set(f, ino, 1, COMMAND_EPHEMERAL), -EMLINK);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	assert_int_equal(set(f, ino, 1, COMMAND_BY_USER), -EPERM);
	assert_int_equal(set(f, ino, 1, 0), 0);
	assert_int_equal(set(f, ino, 0, COMMAND_BY_USER), -EPERM);
	assert_int_equal(fixture_link(f, ino, ROOT, "c"), -EPERM);
	assert_int_equal(fixture_run(f, chown), 0);
	assert_int_equal(set(f, ino, 2, COMMAND_BY_USER), 0);
	pass(f, 3);
	assert_string_equal(deleted, "b ");
}

TEST(ephemeral_files_go_with_the_session_that_set_them, FIXTURE)
{
	const uint64_t first = fixture_create(f, ROOT, "first", "");
	const uint64_t moved = create_with(f, "moved", 1, COMMAND_EPHEMERAL);
	const uint64_t kept = create_with(f, "kept", 1, COMMAND_EPHEMERAL);
	const struct command end = {.type = COMMAND_SESSION_EXPIRE,
				    .target = FIXTURE_SESSION};

	(void)create_with(f, "second", 1, COMMAND_EPHEMERAL);
	assert_int_equal(set(f, first, 1, COMMAND_EPHEMERAL), 0);
	assert_int_equal(set(f, kept, 0, COMMAND_EPHEMERAL), 0);
	open_session(f, OTHER, OTHER);
	assert_int_equal(set(f, moved, 1, COMMAND_EPHEMERAL), 0);
	pass(f, EXPIRY_TTL_MAX_MS);
	assert_int_equal(fixture_run(f, end), 0);
	assert_string_equal(deleted, "first second ");
	open_session(f, OTHER + 1, OTHER); /* The node has restarted. */
	assert_string_equal(deleted, "first second moved ");
}

TEST(reopening_begins_a_ttl_in_full_and_a_gap_postpones_it, FIXTURE)
{
	(void)create_with(f, "a", TTL_MS, 0);
	pass(f, TTL_MS);
	fixture_close(f);
	fixture_open(f);
	pass(f, TTL_MS);
	store_expiry_postpone(f->store,
			      (struct expiry_gap){now_ms - 100, now_ms + 200});
	pass(f, 300);
	assert_string_equal(deleted, "");
	pass(f, 1);
	assert_string_equal(deleted, "a ");
}

TEST(a_snapshot_replaces_the_expiring_files, FIXTURE)
{
	struct store_fixture *leader = fixture_new();
	struct err err;

	(void)create_with(f, "old", 1, 0);
	fixture_raise_version(leader, CLUSTER_VERSION_EXPIRY);
	(void)fixture_create(leader, ROOT, "kept", "");
	(void)create_with(leader, "new", TTL_MS, 0);
	fixture_close(leader);
	now_ms += TTL_MS;
	assert_int_equal(store_replace(f->store, leader->db, &err), 0);
	f->index = leader->index;
	f->seq = leader->seq;
	pass(f, TTL_MS);
	assert_string_equal(deleted, "");
	pass(f, 1);
	assert_string_equal(deleted, "new ");
	fixture_close(f);
	fixture_free(leader);
	fixture_open(f);
}

TEST(a_recovered_tree_keeps_ttls_and_loses_ephemeral_files, FIXTURE)
{
	struct store_detached detached;
	struct err err;

	(void)create_with(f, "ttl", TTL_MS, 0);
	(void)create_with(f, "ephemeral", 1, COMMAND_EPHEMERAL);
	fixture_close(f);
	assert_int_equal(store_detach(f->db, "m", 1, &detached, &err), 0);
	fixture_open(f);
	f->index = detached.index;
	open_session(f, OTHER, OTHER);
	pass(f, TTL_MS);
	assert_string_equal(deleted, "ephemeral ");
	pass(f, 1);
	assert_string_equal(deleted, "ephemeral ttl ");
}

/* Creates `n` files of a user in the root, and gives them a setting. */
static void fill(struct store_fixture *f, unsigned n, uint32_t flags,
		 uint32_t uid)
{
	enum { BATCH = 1024 };
	struct command *cmds = check_calloc(BATCH, sizeof(*cmds));
	static char names[BATCH][48];

	for (; n > 0; n -= BATCH) {
		for (unsigned i = 0; i < BATCH; i++) {
			int len = snprintf(names[i], sizeof(names[i]),
					   "%u.%u.%u", uid, flags, n - i);

			cmds[i] = (struct command){.type = COMMAND_CREATE,
						   .parent = ROOT,
						   .uid = uid,
						   .name = names[i],
						   .name_len = (uint16_t)len};
		}
		assert_int_equal(
			fixture_apply(f, fixture_entry(f, cmds, BATCH)), 0);
		for (unsigned i = 0; i < BATCH; i++) {
			cmds[i] = setting(
				f->results[i].inode.ino, 1,
				flags | (uid != 0 ? COMMAND_BY_USER : 0));
			cmds[i].uid = uid;
		}
		assert_int_equal(
			fixture_apply(f, fixture_entry(f, cmds, BATCH)), 0);
		assert_int_equal(f->results[BATCH - 1].code, 0);
	}
	free(cmds);
}

TEST(the_number_of_files_and_each_batch_are_limited, FIXTURE)
{
	static const uint8_t zeros[8 * (EXPIRY_BATCH_MAX + 1)];
	const uint64_t ino = fixture_create(f, ROOT, "a", "");
	struct command expire = {.type = COMMAND_EXPIRE,
				 .data = zeros,
				 .data_len = sizeof(zeros)};

	assert_int_equal(fixture_run(f, expire), -EINVAL);
	expire.data_len = 7;
	assert_int_equal(fixture_run(f, expire), -EINVAL);
	fill(f, EXPIRY_EPHEMERAL_MAX, COMMAND_EPHEMERAL, 0);
	assert_int_equal(set(f, ino, 1, COMMAND_EPHEMERAL), -EDQUOT);
	assert_int_equal(set(f, ino + 1, 1, COMMAND_EPHEMERAL), 0);
	fill(f, EXPIRY_FILES_MAX - EXPIRY_EPHEMERAL_MAX, 0, 0);
	assert_int_equal(set(f, ino, 1, 0), -EDQUOT);
	assert_int_equal(set(f, ino + 1, TTL_MS, 0), 0);
	assert_int_equal(due_after(f, 2).data_len, 8 * EXPIRY_BATCH_MAX);
	pass(f, 0);
	assert_int_equal(set(f, ino, 1, 0), 0);
	open_session(f, OTHER, FIXTURE_NODE);
	assert_int_equal(set(f, ino, 1, COMMAND_EPHEMERAL), 0);
}

TEST(an_attribute_from_an_older_version_is_plain_data, OLD_VERSION)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	assert_int_equal(set(f, ino, 1, 0), -EOPNOTSUPP);
	assert_int_equal(fixture_run(f, due_after(f, 0)), -EOPNOTSUPP);
	assert_int_equal(fixture_setxattr(f, ino, EXPIRY_TTL_XATTR, "1", 1, 0),
			 0);
	assert_int_equal(
		fixture_setxattr(f, ino, EXPIRY_EPHEMERAL_XATTR, "1", 1, 0), 0);
	fixture_raise_version(f, CLUSTER_VERSION_EXPIRY);
	open_session(f, OTHER, FIXTURE_NODE);
	pass(f, EXPIRY_TTL_MAX_MS);
	assert_string_equal(deleted, "");
	/* Any writer can remove it, and a real setting replaces it. */
	assert_int_equal(set(f, ino, 0,
			     COMMAND_EPHEMERAL | COMMAND_XATTR_REPLACE |
				     COMMAND_BY_USER),
			 0);
	assert_int_equal(set(f, ino, TTL_MS, 0), 0);
	assert_int_equal(
		store_getxattr(f->store, NULL, ino, EXPIRY_TTL_XATTR, NULL, 0),
		-ENODATA);
	assert_int_equal(store_getxattr(f->store, NULL, ino,
					EXPIRY_EPHEMERAL_XATTR, NULL, 0),
			 -ENODATA);
}

/* ---- Users other than root ------------------------------------------ */

static void set_owner(struct store_fixture *f, uint64_t ino, uint32_t uid,
		      uint32_t mode)
{
	const struct command cmd = {.type = COMMAND_SETATTR,
				    .ino = ino,
				    .set = COMMAND_SET_UID | COMMAND_SET_MODE,
				    .uid = uid,
				    .mode = mode};

	assert_int_equal(fixture_run(f, cmd), 0);
}

static uint64_t create_for_user(struct store_fixture *f, uint64_t dir,
				const char *name)
{
	const uint64_t ino = fixture_create(f, dir, name, "v");

	set_owner(f, ino, USER, 0644);
	return ino;
}

TEST(a_user_needs_a_writable_directory, USERS)
{
	static const struct {
		uint32_t uid;
		uint32_t mode;
		int code;
	} dirs[] = {
		{0, 0755, -EACCES}, {OTHER, 01755, -EACCES}, {USER, 0700, 0},
		{0, 0770, 0},       {0, 01757, 0},
	};
	const uint64_t dir = fixture_mkdir(f, ROOT, "d");
	const uint64_t ino = create_for_user(f, dir, "a");

	for (size_t i = 0; i < ARRAY_SIZE(dirs); i++) {
		set_owner(f, dir, dirs[i].uid, dirs[i].mode);
		assert_int_equal(set(f, ino, 1, COMMAND_BY_USER), dirs[i].code);
		assert_int_equal(
			set(f, ino, 1, COMMAND_BY_USER | COMMAND_EPHEMERAL),
			dirs[i].code);
	}
	pass(f, 2);
	assert_string_equal(deleted, "d/a ");
}

TEST(a_file_that_has_become_protected_stays, USERS)
{
	const uint64_t open = fixture_mkdir(f, ROOT, "open");
	const uint64_t closed = fixture_mkdir(f, ROOT, "closed");
	const uint64_t moved = create_for_user(f, open, "moved");
	const uint64_t bound = create_for_user(f, closed, "bound");
	const uint64_t of_root = create_for_user(f, closed, "of_root");

	set_owner(f, open, 0, 0777);
	set_owner(f, closed, USER, 0755);
	assert_int_equal(set(f, moved, 1, COMMAND_BY_USER), 0);
	assert_int_equal(set(f, bound, 1, COMMAND_BY_USER | COMMAND_EPHEMERAL),
			 0);
	assert_int_equal(set(f, of_root, 1, 0), 0);
	set_owner(f, closed, 0, 0755);
	assert_int_equal(fixture_rename(f, open, "moved", closed, "moved", 0),
			 0);
	fixture_close(f);
	fixture_open(f);
	pass(f, 2);
	open_session(f, OTHER, FIXTURE_NODE);
	assert_string_equal(deleted, "closed/of_root ");
	assert_int_equal(expiry_of(f, moved).ttl_ms, 0);
	assert_int_equal(expiry_of(f, bound).session, 0);
}

TEST(a_chown_clears_the_settings_unless_root_was_the_owner, USERS)
{
	const uint64_t ino = create_with(f, "a", TTL_MS, 0);

	assert_int_equal(set(f, ino, 1, COMMAND_EPHEMERAL), 0);
	set_owner(f, ino, USER, 0644);
	set_owner(f, ino, USER, 0600);
	assert_int_equal(expiry_of(f, ino).ttl_ms, TTL_MS);
	set_owner(f, ino, 0, 0600);
	assert_int_equal(expiry_of(f, ino).ttl_ms, 0);
	assert_int_equal(expiry_of(f, ino).session, 0);
}

TEST(version_4_ignores_directories_and_chown, FIXTURE)
{
	const uint64_t ino = create_for_user(f, ROOT, "a");

	set_owner(f, ROOT, 0, 0755);
	assert_int_equal(set(f, ino, 1, COMMAND_BY_USER), 0);
	set_owner(f, ino, 0, 0644);
	pass(f, 2);
	assert_string_equal(deleted, "a ");
}

static void assert_refused(struct store_fixture *f, uint64_t ino, uint32_t uid,
			   uint32_t flags, enum expiry_limit limit)
{
	struct command cmd = setting(ino, 1, flags | COMMAND_BY_USER);

	cmd.uid = uid;
	set_owner(f, ino, uid, 0644);
	assert_int_equal(fixture_run(f, cmd), -EDQUOT);
	assert_int_equal(f->results[0].value, limit);
}

TEST(users_leave_room_for_each_other_and_for_root, USERS)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "");

	set_owner(f, ROOT, 0, 0777);
	fill(f, EXPIRY_EPHEMERAL_MAX / 2, COMMAND_EPHEMERAL, USER);
	assert_refused(f, ino, USER, COMMAND_EPHEMERAL, EXPIRY_LIMIT_USER);
	fill(f, EXPIRY_EPHEMERAL_MAX / 4, COMMAND_EPHEMERAL, OTHER);
	fixture_close(f);
	fixture_open(f);
	assert_refused(f, ino, OTHER, COMMAND_EPHEMERAL, EXPIRY_LIMIT_USERS);
	fill(f, EXPIRY_EPHEMERAL_MAX / 4, COMMAND_EPHEMERAL, 0);
	fill(f, (EXPIRY_FILES_MAX - EXPIRY_EPHEMERAL_MAX) / 2, 0, USER);
	assert_refused(f, ino, USER, 0, EXPIRY_LIMIT_USER);
	/*
	 * A file that is counted already can be renewed, and frees its place.
	 */
	assert_int_equal(set(f, ino + 1, TTL_MS, COMMAND_BY_USER), 0);
	pass(f, 2);
	assert_int_equal(set(f, ino, 1, COMMAND_BY_USER), 0);
}
