/*
 * store/check: what is right, counters, and databases that are only looked at.
 */
#include <endian.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/damage.h"

enum { ROOT = STORE_ROOT_INO };

static void a_right_store_is_right(void **state)
{
	struct damage *d = *state;

	damage_finds(d, "");
	assert_int_equal(d->counts.inodes, 7);
	assert_int_equal(d->counts.names, 6);
	assert_int_equal(d->counts.blocks, 3);
	assert_int_equal(d->counts.bytes, DAMAGE_LARGE + 3);
	assert_int_equal(d->counts.index, d->f->index);
}

/* ---- meta, and the rest ---------------------------------------------- */

static void counters_that_are_wrong(void **state)
{
	struct damage *d = *state;
	struct record_state s = d->f->store->state;
	struct damage_record record = {.len = RECORD_STATE_LEN};
	struct key key;

	key_state(&key);
	s.bytes++;
	record_state_encode(&s, record.bytes);
	damage_replace(
		d, FAMILY_META, &key, &record,
		damage_text(
			"meta \"state\": says %d bytes, the files have %d\n",
			DAMAGE_LARGE + 4, DAMAGE_LARGE + 3));
	s.bytes--;
	s.inodes--;
	record_state_encode(&s, record.bytes);
	damage_replace(d, FAMILY_META, &key, &record,
		       "meta \"state\": says 6 inodes, there are 7\n");
	damage_cut(d, FAMILY_META, &key,
		   "meta \"state\": damaged\nmeta \"state\": missing\n");
	damage_remove(d, FAMILY_META, &key, "meta \"state\": missing\n");
	key_members(&key);
	record.len = 7;
	damage_replace(d, FAMILY_META, &key, &record,
		       "meta \"members\": damaged\n");
	memset(record.bytes, 0xff, 8);
	record.len = 9;
	damage_replace(
		d, FAMILY_META, &key, &record,
		damage_text("meta \"members\": of entry %llu, which was not "
			    "applied\n",
			    U(UINT64_MAX)));
	key.len--;
	damage_replace(d, FAMILY_META, &key, &record,
		       "meta \"member\": no such record\n");
}

/* ---- Opened to be looked at ------------------------------------------ */

/* False: there is no record in this family. */
static bool first_key(struct damage *d, enum family family, struct key *key)
{
	struct store *store = d->f->store;
	struct walk walk;
	bool exists;

	walk_begin(&walk, store, &store->newest, family, NULL);
	exists = walk_next(&walk) == 1;
	walk_end(&walk);
	*key = walk.key;
	return exists;
}

static char *dir_listing(const char *dir)
{
	char command[TEMPDIR_MAX + 64];
	char *out = check_calloc(1, DAMAGE_TEXT_MAX);
	FILE *f;

	(void)snprintf(command, sizeof(command),
		       "cd '%s' && ls -la --full-time . && cat CURRENT", dir);
	f = popen(command, "re"); /* NOLINT(cert-env33-c): a test's. */
	assert_non_null(f);
	assert_true(fread(out, 1, DAMAGE_TEXT_MAX - 1, f) > 0);
	assert_int_equal(pclose(f), 0);
	return out;
}

static void looking_changes_nothing(void **state)
{
	struct damage *d = *state;
	struct key key;
	char *before;
	char *dump;
	char *after;

	key_inode(&key, d->small);
	damage_delete(d, FAMILY_INODE, &key);
	dump = fixture_dump(d->f->store);
	fixture_close(d->f);
	before = dir_listing(d->f->db);
	d->f->config.read_only = true;
	fixture_open(d->f);
	damage_finds(
		d,
		damage_text("dentry 1/\"small\": there is no inode %llu\n"
			    "meta \"state\": says %d bytes, the files have %d\n"
			    "meta \"state\": says 7 inodes, there are 6\n",
			    U(d->small), DAMAGE_LARGE + 3, DAMAGE_LARGE));
	after = fixture_dump(d->f->store);
	assert_string_equal(dump, after);
	free(after);
	fixture_close(d->f);
	after = dir_listing(d->f->db);
	assert_string_equal(before, after);
	free(before);
	free(after);
	free(dump);
}

/* Not even the root can be read: that is told like all else. */
static void what_cannot_be_opened_otherwise_can_be_looked_at(void **state)
{
	struct damage *d = *state;
	struct err err = {.text = ""};
	struct store *store;
	struct key key;

	key_inode(&key, ROOT);
	damage_put(d, FAMILY_INODE, &key, "x", 1);
	fixture_close(d->f);
	assert_int_equal(store_open(&store, &d->f->config, &err), -EBADMSG);
	d->f->config.read_only = true;
	fixture_open(d->f);
	damage_finds(d, "inode 1: damaged\n");
}

/* So is one that a crash left before its first flush. */
static void an_empty_database_is_right(void **state)
{
	struct damage *d = *state;
	enum family family;
	struct key key;
	int i;

	for (i = 0; i < FAMILY_COUNT; i++) {
		family = (enum family)i;
		while (first_key(d, family, &key)) {
			damage_delete(d, family, &key);
		}
	}
	damage_finds(d, "");
	fixture_close(d->f);
	d->f->config.read_only = true;
	fixture_open(d->f);
	damage_finds(d, "");
	assert_int_equal(d->counts.inodes, 0);
}

static void a_database_that_is_missing_is_not_made(void **state)
{
	struct damage *d = *state;
	struct err err = {.text = ""};
	struct stat st;

	fixture_close(d->f);
	(void)snprintf(d->f->db, sizeof(d->f->db), "%s/other", d->f->dir);
	d->f->config.read_only = true;
	assert_int_equal(store_open(&d->f->store, &d->f->config, &err),
			 -EBADMSG);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(err.text, d->f->db));
	assert_int_equal(stat(d->f->db, &st), -1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		DAMAGE_TEST(a_right_store_is_right),
		DAMAGE_TEST(counters_that_are_wrong),
		DAMAGE_TEST(looking_changes_nothing),
		DAMAGE_TEST(what_cannot_be_opened_otherwise_can_be_looked_at),
		DAMAGE_TEST(an_empty_database_is_right),
		DAMAGE_TEST(a_database_that_is_missing_is_not_made),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
