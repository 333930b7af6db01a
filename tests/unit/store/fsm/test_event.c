/* Tests the events and revisions that commands produce. */
#include "store/base/check.h"
#include "store/format/event_line.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/store_check.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/store_random.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, TEXT_MAX = 1024 * 1024, USER = 1000 };

/* A store, and its events since the last expect(). */
struct recorder {
	struct store_fixture *f;
	struct event last; /* Its path is no longer valid. */
	size_t len;
	char text[TEXT_MAX];
};

static void record_cb(void *ctx, const struct event *event)
{
	struct recorder *r = ctx;
	char *end = r->text + r->len;

	if (event == NULL) {
		r->len += (size_t)sprintf(end, "replaced\n");
		return;
	}
	assert_true(r->len + EVENT_LINE_MAX < TEXT_MAX);
	assert_int_equal(strlen(event->path), event->path_len);
	assert_true(store_revision(r->f->store) >= event->revision);
	if (r->last.revision != 0) {
		assert_int_equal(event->revision, r->last.revision + 1);
	}
	r->last = *event;
	r->len += (size_t)sprintf(end, "%s %s\n", event_op_name(event->op),
				  event->path);
}

static void forget(struct recorder *r)
{
	r->len = 0;
	r->text[0] = '\0';
}

static void expect(struct recorder *r, const char *lines)
{
	assert_string_equal(r->text, lines);
	forget(r);
}

static struct recorder *recorder_new(struct store_fixture *f)
{
	struct recorder *r = check_calloc(1, sizeof(*r));

	r->f = f;
	fixture_close(f);
	f->config.event_cb = record_cb;
	f->config.ctx = r;
	fixture_open(f);
	return r;
}

static int set_up_old(void **state)
{
	*state = recorder_new(fixture_new());
	return 0;
}

static int set_up(void **state)
{
	(void)set_up_old(state);
	fixture_raise_version(((struct recorder *)*state)->f,
			      CLUSTER_VERSION_EVENTS);
	return 0;
}

static int tear_down(void **state)
{
	struct recorder *r = *state;

	store_check(r->f->store);
	fixture_free(r->f);
	free(r);
	return 0;
}

#define OLD_VERSION struct recorder *r, set_up_old, tear_down
#define FIXTURE     struct recorder *r, set_up, tear_down

static uint64_t revision_of(struct store_fixture *f, uint64_t ino)
{
	return fixture_getattr(f, ino).revision;
}

static void append(struct store_fixture *f, uint64_t ino)
{
	assert_int_equal(fixture_write(f, ino, 0, "x", 1, COMMAND_APPEND), 0);
}

static bool is_lock_record(struct recorder *r, uint64_t ino, const char *name)
{
	forget(r);
	assert_int_equal(fixture_setxattr(r->f, ino, name, "1", 1, 0), 0);
	expect(r, "attrib f\n");
	return r->last.is_lock_record;
}

TEST(the_record_of_a_lock_is_marked_from_its_cluster_version_on, FIXTURE)
{
	const uint64_t ino = fixture_create(r->f, ROOT, "f", "");

	fixture_raise_version(r->f, CLUSTER_VERSION_LOCK_RECORDS - 1);
	assert_false(is_lock_record(r, ino, EVENT_LOCK_XATTR));
	fixture_raise_version(r->f, CLUSTER_VERSION_LOCK_RECORDS);
	assert_true(is_lock_record(r, ino, EVENT_LOCK_XATTR));
	assert_false(is_lock_record(r, ino, EVENT_LOCK_XATTR "2"));
}

TEST(events_begin_with_their_cluster_version, OLD_VERSION)
{
	struct store_fixture *f = r->f;
	const uint64_t ino =
		fixture_create(f, fixture_mkdir(f, ROOT, "d"), "old", "1");
	const uint64_t other = fixture_create(f, ROOT, "other", "2");
	uint64_t first;

	assert_int_equal(store_revision(f->store), 0);
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	expect(r, "");
	first = store_revision(f->store);
	assert_in_range(revision_of(f, ino), 1, first);
	assert_in_range(revision_of(f, other), 1, first);
	/* Or a comparison would miss that a path leads to the other file. */
	assert_int_not_equal(revision_of(f, ino), revision_of(f, other));
	assert_int_equal(fixture_getattr(f, ino).mod_node, 0);
	assert_int_equal(fixture_getattr(f, ino).mod_uid, STORE_UID_UNKNOWN);
	append(f, ino);
	expect(r, "modify d/old\n");
	fixture_raise_version(f, CLUSTER_VERSION_EVENTS);
	fixture_close(f);
	fixture_open(f);
	assert_int_equal(store_revision(f->store), first + 1);
	assert_int_equal(revision_of(f, ino), first + 1);
}

TEST(new_and_removed_names_are_reported, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t dir = fixture_mkdir(f, ROOT, "d");
	const struct command fifo = {.type = COMMAND_MKNOD,
				     .parent = dir,
				     .name = "p",
				     .name_len = 1,
				     .mode = S_IFIFO};
	const uint64_t link = fixture_symlink(f, dir, "l", "p");

	assert_int_equal(r->last.ino, link);
	assert_int_equal(r->last.type, S_IFLNK);
	assert_int_equal(r->last.origin, FIXTURE_SESSION);
	assert_int_equal(fixture_run(f, fifo), 0);
	assert_int_equal(fixture_unlink(f, dir, "l"), 0);
	assert_int_equal(fixture_unlink(f, dir, "p"), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "d"), 0);
	expect(r, "create d\ncreate d/l\ncreate d/p\n"
		  "delete d/l\ndelete d/p\ndelete d\n");
	assert_int_equal(r->last.ino, dir);
	assert_int_equal(r->last.type, S_IFDIR);
}

TEST(contents_and_attributes_are_told_apart, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t ino = fixture_create(f, ROOT, "a", "1");
	struct command cmd = {.type = COMMAND_TRUNCATE, .ino = ino};

	append(f, ino);
	(void)fixture_create(f, ROOT, "a", "2");
	assert_int_equal(fixture_resize(f, ino, 9), 0);
	cmd.target = fixture_getattr(f, ino).written;
	assert_int_equal(fixture_run(f, cmd), 0);
	expect(r, "create a\nmodify a\nmodify a\nmodify a\nmodify a\n");
	cmd = (struct command){.type = COMMAND_SETATTR, .ino = ROOT};
	assert_int_equal(fixture_run(f, cmd), 0);
	assert_int_equal(fixture_setxattr(f, ino, "user.a", "1", 1, 0), 0);
	assert_int_equal(fixture_removexattr(f, ino, "user.a"), 0);
	expect(r, "attrib .\nattrib a\nattrib a\n");
	assert_int_equal(revision_of(f, ino), store_revision(f->store));
}

TEST(two_changes_in_one_entry_have_two_revisions, FIXTURE)
{
	struct store_fixture *f = r->f;
	const struct command touch = {.type = COMMAND_SETATTR,
				      .ino = fixture_create(f, ROOT, "a", "")};
	struct command cmds[] = {touch, touch};

	cmds[0].has_caller = true;
	cmds[0].caller_uid = USER;
	assert_int_equal(fixture_apply(f, fixture_entry(f, cmds, 2)), 0);
	assert_int_equal(f->results[0].inode.revision, 3);
	assert_int_equal(f->results[0].inode.mod_uid, USER);
	assert_int_equal(f->results[1].inode.revision, 4);
	assert_int_equal(f->results[1].inode.mod_uid, STORE_UID_UNKNOWN);
	assert_int_equal(fixture_getattr(f, touch.ino).mod_node, FIXTURE_NODE);
}

TEST(a_directory_changes_with_its_entries_only, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t dir = fixture_mkdir(f, ROOT, "d");
	const uint64_t ino = fixture_create(f, dir, "a", "");

	append(f, ino);
	assert_int_equal(revision_of(f, ROOT), 2);
	assert_int_equal(revision_of(f, dir), 3);
	assert_int_equal(fixture_rename(f, dir, "a", ROOT, "b", 0), 0);
	assert_int_equal(revision_of(f, dir), 6);
	assert_int_equal(revision_of(f, ROOT), 6);
	assert_int_equal(fixture_unlink(f, ROOT, "b"), 0);
	assert_int_equal(revision_of(f, ROOT), 7);
}

TEST(commands_without_effect_take_no_revision, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t ino = fixture_create(f, ROOT, "a", "1");
	const struct command retry = {.type = COMMAND_SETATTR,
				      .ino = ino,
				      .session = f->session,
				      .seq = f->seq};
	const struct command late = {.type = COMMAND_TRUNCATE, .ino = ino};

	assert_int_equal(fixture_run(f, retry), 0);
	assert_true(f->results[0].duplicate);
	assert_int_equal(fixture_run(f, late), 0);
	assert_int_equal(fixture_write(f, ino, 0, "", 0, 0), 0);
	assert_int_equal(fixture_rename(f, ROOT, "a", ROOT, "a", 0), 0);
	assert_int_equal(fixture_rmdir(f, ROOT, "a"), -ENOTDIR);
	assert_int_equal(fixture_unlink(f, ROOT, "a"), 0);
	append(f, ino);
	assert_true(f->results[0].orphan);
	expect(r, "create a\ndelete a\n");
	assert_int_equal(store_revision(f->store), 3);
}

TEST(renames_report_both_paths, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t dir = fixture_mkdir(f, ROOT, "d");
	const uint64_t inner = fixture_create(f, dir, "a", "");
	const uint64_t file = fixture_create(f, ROOT, "f", "");

	forget(r);
	assert_int_equal(fixture_rename(f, ROOT, "d", ROOT, "e", 0), 0);
	append(f, inner);
	expect(r, "moved_from d\nmoved_to e\nmodify e/a\n");
	assert_int_equal(
		fixture_rename(f, ROOT, "e", ROOT, "f", COMMAND_EXCHANGE), 0);
	assert_int_equal(revision_of(f, dir), r->last.revision - 1);
	assert_int_equal(revision_of(f, file), r->last.revision);
	append(f, inner);
	append(f, file);
	expect(r, "moved_from e\nmoved_to f\ncreate e\nmodify f/a\nmodify e\n");
}

TEST(a_linked_file_is_reported_under_its_first_name, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t ino = fixture_create(f, ROOT, "m", "");

	assert_int_equal(fixture_link(f, ino, ROOT, "a"), 0);
	assert_int_equal(fixture_link(f, ino, ROOT, "z"), 0);
	assert_int_equal(revision_of(f, ino), 4);
	append(f, ino);
	expect(r, "create m\ncreate a\ncreate z\nmodify m\n");
	assert_int_equal(fixture_rename(f, ROOT, "m", ROOT, "n", 0), 0);
	assert_int_equal(fixture_rename(f, ROOT, "a", ROOT, "b", 0), 0);
	forget(r);
	append(f, ino);
	assert_int_equal(fixture_unlink(f, ROOT, "n"), 0);
	assert_int_equal(revision_of(f, ino), r->last.revision);
	append(f, ino);
	expect(r, "modify n\ndelete n\nmodify z\n");
	(void)fixture_create(f, ROOT, "new", "");
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, "z", 0), 0);
	assert_int_equal(revision_of(f, ino), r->last.revision);
	append(f, ino);
	expect(r, "create new\nmoved_from new\nmoved_to z\nmodify b\n");
}

/* Renames a new file over a new link of `ino`, and returns the new file. */
static uint64_t replace_link(struct store_fixture *f, uint64_t ino,
			     const char *name)
{
	const uint64_t successor = fixture_create(f, ROOT, "new", "");

	assert_int_equal(fixture_link(f, ino, ROOT, name), 0);
	assert_int_equal(fixture_rename(f, ROOT, "new", ROOT, name, 0), 0);
	return successor;
}

TEST(a_replaced_link_has_its_own_revision_from_its_version_on, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t ino = fixture_create(f, ROOT, "old", "");
	uint64_t successor;

	fixture_raise_version(f, CLUSTER_VERSION_REPLACED_LINKS - 1);
	successor = replace_link(f, ino, "a");
	assert_int_equal(revision_of(f, ino), revision_of(f, successor));
	fixture_raise_version(f, CLUSTER_VERSION_REPLACED_LINKS);
	successor = replace_link(f, ino, "b");
	assert_int_equal(revision_of(f, successor), r->last.revision);
	assert_int_equal(revision_of(f, ino), r->last.revision - 1);
}

TEST(a_path_that_is_too_long_is_reported_at_an_ancestor, FIXTURE)
{
	struct store_fixture *f = r->f;
	char name[COMMAND_NAME_MAX + 1] = "";
	uint64_t deepest = ROOT;

	memset(name, 'x', COMMAND_NAME_MAX);
	for (int i = 0; i < (EVENT_PATH_MAX + 1) / (COMMAND_NAME_MAX + 1);
	     i++) {
		deepest = fixture_mkdir(f, deepest, name);
	}
	assert_int_equal(r->last.op, EVENT_CREATE);
	assert_int_equal(r->last.path_len, EVENT_PATH_MAX);
	append(f, fixture_create(f, fixture_mkdir(f, deepest, "d"), "a", ""));
	assert_int_equal(r->last.op, EVENT_MODIFY);
	assert_int_equal(r->last.ino, deepest);
	assert_int_equal(r->last.type, S_IFDIR);
	assert_int_equal(r->last.path_len, EVENT_PATH_MAX);
	assert_int_equal(fixture_rename(f, deepest, "d", ROOT, "d", 0), 0);
	assert_int_equal(r->last.op, EVENT_CREATE);
	forget(r);
	assert_int_equal(fixture_rename(f, ROOT, "d", deepest, "d", 0), 0);
	assert_memory_equal(r->text, "delete d\nmodify x", 17);
}

/* Creates a chain of directories below `dir`, and returns the deepest. */
static uint64_t nest(struct recorder *r, uint64_t dir, const char *name,
		     int levels)
{
	for (int i = 0; i < levels; i++) {
		dir = fixture_mkdir(r->f, dir, name);
		forget(r);
	}
	return dir;
}

TEST(the_depth_limit_begins_with_its_cluster_version, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t last = nest(r, ROOT, "d", TREE_DEPTH_MAX);
	const uint64_t beyond = nest(r, last, "d", 1);
	const uint64_t within = fixture_create(f, last, "a", "");
	const uint64_t deep = fixture_create(f, beyond, "a", "");

	assert_int_equal(r->last.ino, last);
	assert_int_equal(r->last.path_len, EVENT_PATH_MAX);
	fixture_raise_version(f, CLUSTER_VERSION_DEPTH_LIMIT);
	append(f, within);
	assert_int_equal(r->last.ino, last);
	forget(r);
	append(f, deep);
	assert_int_equal(revision_of(f, deep), r->last.revision);
	assert_int_equal(r->last.type, S_IFDIR);
	assert_int_equal(fixture_rename(f, beyond, "a", ROOT, "a", 0), 0);
	expect(r, "modify .\nmodify .\ncreate a\n");
	assert_int_equal(fixture_rmdir(f, last, "d"), 0);
}

TEST(paths_follow_renamed_ancestors, FIXTURE)
{
	struct store_fixture *f = r->f;
	const uint64_t top = nest(r, ROOT, "fifteen_letters", 1);
	const uint64_t ino =
		fixture_create(f, nest(r, top, "sixteen__letters", 1), "a", "");

	forget(r);
	append(f, ino);
	expect(r, "modify fifteen_letters/sixteen__letters/a\n");
	assert_int_equal(
		fixture_rename(f, top, "sixteen__letters", ROOT, "b", 0), 0);
	forget(r);
	append(f, ino);
	expect(r, "modify b/a\n");
}

TEST(a_snapshot_is_reported_and_brings_its_revision, FIXTURE)
{
	struct store_fixture *other = fixture_new();
	char copy[TEMPDIR_MAX + 8];
	struct err err;
	uint64_t dir;

	fixture_raise_version(other, CLUSTER_VERSION_EVENTS);
	dir = fixture_mkdir(other, ROOT, "d");
	assert_int_equal(nest(r, ROOT, "old", 1), dir);
	(void)nest(r, dir, "old", 1);
	assert_int_equal(store_flush(other->store, &other->index), 0);
	fixture_close(other);
	(void)snprintf(copy, sizeof(copy), "%s/copy", r->f->dir);
	tempdir_copy(other->db, copy);
	assert_int_equal(store_replace(r->f->store, copy, &err), 0);
	expect(r, "replaced\n");
	assert_int_equal(store_revision(r->f->store), 2);
	r->f->index = other->index;
	r->last.revision = 0;
	(void)fixture_mkdir(r->f, dir, "e");
	expect(r, "create d/e\n");
	fixture_free(other);
}

TEST(restarts_and_sweeps_do_not_change_random_events)
{
	struct recorder *a = recorder_new(fixture_new_closed());
	struct recorder *b = recorder_new(fixture_new_closed());
	struct store_random *random = check_malloc(sizeof(*random));

	random_init(random, 7);
	for (int i = 0; i < 3000; i++) {
		struct entry *entry;
		uint64_t index;

		if (i == 300) {
			a->f->index = b->f->index = random->index++;
			fixture_raise_version(a->f, CLUSTER_VERSION_EVENTS);
			fixture_raise_version(b->f, CLUSTER_VERSION_EVENTS);
		}
		entry = random_entry(random);
		assert_int_equal(fixture_apply(a->f, entry_ref(entry)), 0);
		assert_int_equal(fixture_apply(b->f, entry), 0);
		random_learn(random, a->f->results, a->f->n);
		expect(a, b->text);
		forget(b);
		fixture_sweep(b->f);
		if (i % 250 == 249) {
			assert_int_equal(store_flush(b->f->store, &index), 0);
			fixture_close(b->f);
			fixture_open(b->f);
			store_check(b->f->store);
		}
	}
	assert_true(a->last.revision > 300);
	free(random);
	(void)tear_down((void **)&a);
	(void)tear_down((void **)&b);
}
