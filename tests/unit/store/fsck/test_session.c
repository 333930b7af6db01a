/*
 * Corrupts session and lock records one at a time, and tests that the integrity
 * check reports exactly the expected findings.
 */
#include <endian.h>
#include <sys/stat.h>

#include "store/format/lockset.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/corruption.h"
#include "tests/lib/test.h"

/* ---- Sessions -------------------------------------------------------- */

static void replace_session(struct corruption *c,
			    const struct record_session *session,
			    const char *lines)
{
	struct raw_record record = {.len = RECORD_SESSION_LEN};
	struct key key;

	record_session_encode(session, record.bytes);
	key_of(&key, KEY_SESSION, FIXTURE_SESSION);
	corruption_replace(c, FAMILY_SESSION, &key, &record, lines);
}

TEST(a_missing_or_invalid_session_is_found, CORRUPTION_FIXTURE)
{
	struct record_session session;
	struct raw_record record;
	struct key key;

	key_of(&key, KEY_SESSION, FIXTURE_SESSION);
	corruption_truncate(
		c, FAMILY_SESSION, &key,
		corruption_text(
			"session 0000000000005e55: corrupt\n"
			"bitmap of inodes from %llu: no session reserved "
			"these inodes\n",
			U(c->range)));
	corruption_remove(
		c, FAMILY_SESSION, &key,
		corruption_text(
			"bitmap of inodes from %llu: no session reserved "
			"these inodes\n"
			"results from 0 of session 0000000000005e55: there is "
			"no "
			"such session\n",
			U(c->range)));
	record = corruption_get(c, FAMILY_SESSION, &key);
	assert_int_equal(
		record_session_decode(&session, record.bytes, record.len), 0);
	session.opened = c->f->index + 1;
	replace_session(
		c, &session,
		corruption_text(
			"session 0000000000005e55: opened by entry %llu, "
			"which was not applied\n",
			U(session.opened)));
	session.opened = 1;
	session.floor = 50;
	replace_session(
		c, &session,
		corruption_text(
			"session 0000000000005e55: node 00000000000040de, "
			"floor 50, last command %llu\n",
			U(session.last_seq)));
	session.floor = 1;
	session.ranges[0] = (struct record_range){c->range + 50, 3};
	replace_session(
		c, &session,
		corruption_text(
			"session 0000000000005e55: inode number %llu is also "
			"reserved by session 0000000000005e55\n",
			U(c->range + 50)));
	session.ranges[0] = (struct record_range){
		.first = c->f->store->state.next_ino,
		.count = 1,
	};
	replace_session(
		c, &session,
		corruption_text(
			"session 0000000000005e55: reserves inodes from "
			"%llu, but the next free is %llu\n",
			U(session.ranges[0].first),
			U(session.ranges[0].first)));
	key.len = 5;
	record.len = 0;
	corruption_replace(c, FAMILY_SESSION, &key, &record,
			   "session key 7300000000: corrupt key\n");
}

TEST(invalid_records_of_a_session_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record = {.len = RECORD_RESULT_LEN};
	struct key key;

	key_results(&key, 0xbad, 64);
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000000bad: there is no "
		"such session\n");
	key_results(&key, FIXTURE_SESSION, 64);
	record.len--;
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000005e55: corrupt\n");
	record.len = 0;
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		"results from 64 of session 0000000000005e55: corrupt\n");
	key_ino_bitmap(&key, c->range, 0);
	corruption_truncate(
		c, FAMILY_SESSION, &key,
		corruption_text("bitmap of inodes from %llu: corrupt\n",
				U(c->range)));
	corruption_remove(
		c, FAMILY_SESSION, &key,
		corruption_text(
			"inode %llu: reserved, but not marked as used\n",
			U(c->range)));
	record.len = RECORD_INO_BITMAP_LEN;
	key_ino_bitmap(&key, c->range, INOS_PER_BITMAP);
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		corruption_text(
			"bitmap of inodes from %llu: no session reserved "
			"these inodes\n",
			U(c->range + INOS_PER_BITMAP)));
	key_of(&key, KEY_ENDED, FIXTURE_SESSION);
	record.len = 8;
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		"ended session 0000000000005e55: the session exists\n");
	key_of(&key, KEY_ENDED, 0xbad);
	memset(record.bytes, 0xff, 8);
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		corruption_text(
			"ended session 0000000000000bad: ended by entry %llu, "
			"which "
			"was not applied\n",
			U(UINT64_MAX)));
	record.len = 9;
	corruption_replace(c, FAMILY_SESSION, &key, &record,
			   "ended session 0000000000000bad: corrupt\n");
	key_of(&key, (enum key_kind)'z', 0);
	corruption_replace(c, FAMILY_SESSION, &key, &record,
			   "session key 7a0000000000000000: unknown record\n");
}

/* ---- Locks ----------------------------------------------------------- */

enum { OTHER = 0x77 };

static uint64_t request_lock(struct corruption *c, uint64_t session,
			     uint64_t seq, uint8_t type, uint64_t start)
{
	struct command cmd = {.type = COMMAND_LOCK,
			      .session = session,
			      .seq = seq,
			      .floor = seq,
			      .flags = COMMAND_LOCK_WAIT,
			      .ino = c->small,
			      .lock = {.kind = LOCK_KIND_POSIX,
				       .type = type,
				       .owner = 1,
				       .start = start,
				       .end = start + 9}};

	assert_int_equal(fixture_run(c->f, cmd), 0);
	return c->f->results[0].value;
}

/* On "small", the fixture's session holds two locks and another one waits. */
static int set_up_locks(void **state)
{
	struct corruption *c;

	if (corruption_set_up(state) != 0) {
		return -1;
	}
	c = *state;
	assert_int_equal(
		fixture_run(c->f, (struct command){.type = COMMAND_SESSION_OPEN,
						   .session = OTHER,
						   .seq = 1,
						   .floor = 1,
						   .node_id = 9}),
		0);
	assert_int_equal(request_lock(c, 0, 0, LOCK_TYPE_EXCLUSIVE, 0),
			 LOCK_GRANTED);
	assert_int_equal(request_lock(c, 0, 0, LOCK_TYPE_SHARED, 10),
			 LOCK_GRANTED);
	assert_int_equal(request_lock(c, OTHER, 2, LOCK_TYPE_EXCLUSIVE, 0),
			 LOCK_QUEUED);
	return 0;
}

#define FIXTURE struct corruption *c, set_up_locks, corruption_tear_down

/* Decodes the file's lockset. The caller calls lockset_fini(). */
static struct lockset get_set(struct corruption *c)
{
	struct raw_record record;
	struct lockset set;
	struct key key;

	key_inode(&key, c->small);
	record = corruption_get(c, FAMILY_LOCK, &key);
	assert_int_equal(lockset_decode(&set, record.bytes, record.len), 0);
	assert_int_equal(set.n_held, 2);
	assert_int_equal(set.n_waiting, 1);
	return set;
}

static void replace_set(struct corruption *c, struct lockset *set,
			const char *lines)
{
	struct raw_record record = {.len = lockset_len(set)};
	struct key key;

	assert_true(record.len <= sizeof(record.bytes));
	lockset_encode(set, record.bytes);
	key_inode(&key, c->small);
	corruption_replace(c, FAMILY_LOCK, &key, &record, lines);
	lockset_fini(set);
}

TEST(valid_locks_have_no_findings, FIXTURE)
{
	corruption_expect(c, "");
}

TEST(corrupt_locksets_are_found, FIXTURE)
{
	const char *corrupt =
		corruption_text("locks on %llu: corrupt\n", U(c->small));
	struct lockset set;
	struct key key;

	key_inode(&key, c->small);
	corruption_truncate(c, FAMILY_LOCK, &key, corrupt);
	set = get_set(c);
	set.held[0].end = UINT64_MAX;
	set.held[1].start = UINT64_MAX;
	replace_set(c, &set, corrupt);
	set = get_set(c);
	set.held[1].type = LOCK_TYPE_UNLOCK;
	replace_set(c, &set, corrupt);
	set = get_set(c);
	set.waiting[0].lock.kind = 9;
	replace_set(c, &set, corrupt);
}

TEST(locks_on_invalid_inodes_are_found, FIXTURE)
{
	struct raw_record record;
	struct key key;

	/* These locks have no session keys and are missing from the total. */
	key_inode(&key, c->small);
	record = corruption_get(c, FAMILY_LOCK, &key);
	key_inode(&key, c->dir);
	corruption_replace(
		c, FAMILY_LOCK, &key, &record,
		corruption_text(
			"locks on %llu: not a regular file\n"
			"meta \"locks\": says 5, the locks count 10\n"
			"locks on %llu: session %016llx has no key for its "
			"locks\n"
			"locks on %llu: session %016llx has no key for its "
			"locks\n",
			U(c->dir), U(c->dir), U(OTHER), U(c->dir),
			U(FIXTURE_SESSION)));
	key_inode(&key, 999);
	record.len--;
	corruption_replace(c, FAMILY_LOCK, &key, &record,
			   "locks on 999: the inode was never allocated\n"
			   "locks on 999: corrupt\n");
	key.len--;
	corruption_replace(c, FAMILY_LOCK, &key, &record,
			   "lock key 00000000000003: corrupt key\n");
}

TEST(conflicts_and_needless_waits_are_found, FIXTURE)
{
	struct lockset set = get_set(c);

	set.held[0].session = OTHER;
	set.held[1].start = 5;
	replace_set(
		c, &set,
		corruption_text("locks on %llu: conflicting locks are held\n",
				U(c->small)));
	set = get_set(c);
	set.waiting[0].lock.start = 30;
	set.waiting[0].lock.end = 40;
	replace_set(
		c, &set,
		corruption_text(
			"locks on %llu: a request waits without a conflict\n",
			U(c->small)));
}

TEST(locks_without_a_session_or_key_are_found, FIXTURE)
{
	struct lockset set = get_set(c);
	struct key key;

	set.waiting[0].lock.session = 0xbad;
	replace_set(
		c, &set,
		corruption_text(
			"locks on %llu of session %016llx: the session "
			"has no lock there\n"
			"locks on %llu: there is no session "
			"0000000000000bad\n"
			"locks on %llu: session 0000000000000bad has no key "
			"for its locks\n",
			U(c->small), U(OTHER), U(c->small), U(c->small)));
	key_locked(&key, OTHER, c->small);
	corruption_remove(
		c, FAMILY_SESSION, &key,
		corruption_text(
			"locks on %llu: session %016llx has no key for its "
			"locks\n",
			U(c->small), U(OTHER)));
}

TEST(stray_lock_keys_are_found, FIXTURE)
{
	struct raw_record record = {.len = 0};
	struct key key;

	key_locked(&key, OTHER, c->large);
	corruption_replace(
		c, FAMILY_SESSION, &key, &record,
		corruption_text("locks on %llu of session %016llx: the "
				"session has no lock there\n",
				U(c->large), U(OTHER)));
	key_locked(&key, OTHER, c->small);
	record.len = 1;
	corruption_replace(c, FAMILY_SESSION, &key, &record,
			   corruption_text("locks on %llu of session %016llx: "
					   "corrupt\n",
					   U(c->small), U(OTHER)));
}

TEST(a_wrong_lock_total_is_found, FIXTURE)
{
	struct raw_record record;
	struct key key;

	key_locks(&key);
	corruption_remove(c, FAMILY_META, &key,
			  "meta \"locks\": says 0, the locks count 5\n");
	corruption_truncate(c, FAMILY_META, &key, "meta \"locks\": corrupt\n");
	record = corruption_get(c, FAMILY_META, &key);
	record.bytes[0]++;
	corruption_replace(c, FAMILY_META, &key, &record,
			   "meta \"locks\": says 6, the locks count 5\n");
}

TEST(a_wrong_count_of_a_user_is_found, FIXTURE)
{
	struct lockset set = get_set(c);
	struct raw_record record = {.len = RECORD_LOCKS_LEN, .bytes = {2}};
	struct key key;

	set.waiting[0].lock.has_uid = true;
	set.waiting[0].lock.uid = 7;
	replace_set(c, &set,
		    "locks of user 7: differs from the user's locks by -3\n");
	key_of(&key, KEY_LOCK_USER, 7);
	corruption_put(c, FAMILY_SESSION, &key, record.bytes, record.len);
	corruption_expect(
		c, "locks of user 7: differs from the user's locks by 2\n");
	record.len--;
	corruption_put(c, FAMILY_SESSION, &key, record.bytes, record.len);
	corruption_expect(c, "locks of user 7: corrupt\n");
	corruption_delete(c, FAMILY_SESSION, &key);
}
