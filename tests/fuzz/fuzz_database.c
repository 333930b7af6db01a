/*
 * Fuzzes the store's read functions and the integrity check with corrupt
 * records. Each call must return a result within its bounds or an expected
 * error.
 *
 * The input is a sequence of {family, key variant, inode, length, value}. These
 * records overwrite those of a small tree, which are restored afterwards.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/format/version.h"
#include "store/fsck/fsck.h"
#include "store/store.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/fixtures/records.h"
#include "tests/lib/fixtures/store_fixture.h"

enum {
	RECORDS_MAX = 8,
	INOS = 6, /* Includes some that do not exist. */
	READ_BYTES = 64 * 1024,
	NAMES_MAX = 64,
};

struct record {
	enum family family;
	struct key key;
	uint8_t *before; /* NULL if the record did not exist. */
	size_t before_len;
};

static struct store_fixture *fixture;

static void open_fixture(void)
{
	uint64_t ino;

	if (fixture != NULL) {
		return;
	}
	CHECK(setenv("TMPDIR", fuzz_dir(), 1) == 0);
	fixture = fixture_new();
	fixture_raise_version(fixture, CLUSTER_VERSION_NEWEST);
	ino = fixture_create(fixture, STORE_ROOT_INO, "a", "contents");
	(void)fixture_mkdir(fixture, STORE_ROOT_INO, "b");
	(void)fixture_symlink(fixture, STORE_ROOT_INO, "c", "a");
	(void)fixture_write(fixture, ino, BLOCK_SIZE, "x", 1, 0);
	(void)fixture_setxattr(fixture, ino, "user.a", "value", 5, 0);
}

/* ---- Records ---------------------------------------------------------- */

static void make_key(struct fuzz_input *in, struct record *r)
{
	uint8_t what = fuzz_u8(in);
	uint64_t ino = fuzz_u8(in) % (INOS + 1);

	switch (r->family) {
	case FAMILY_META:
		(what % 2 == 0 ? key_members : key_locks)(&r->key);
		break;
	case FAMILY_DENTRY:
		key_dentry(&r->key, ino, what % 2 == 0 ? "a" : "z", 1);
		break;
	case FAMILY_DATA:
		key_block(&r->key, ino, what % 4);
		break;
	case FAMILY_SESSION:
		if (what % 2 == 0) {
			key_of(&r->key, KEY_SESSION, FIXTURE_SESSION);
		} else {
			key_results(&r->key, FIXTURE_SESSION, 1);
		}
		break;
	case FAMILY_XATTR:
		key_xattr(&r->key, ino, "user.a", what % 2 == 0 ? 0 : 6);
		break;
	default: /* The key is an inode number. */
		key_inode(&r->key, ino);
		break;
	}
}

static void put_record(struct fuzz_input *in, struct record *r)
{
	struct db *db = records_db(fixture->store);
	const uint8_t *bytes;
	size_t len;

	r->family = (enum family)(fuzz_u8(in) % FAMILY_COUNT);
	make_key(in, r);
	r->before = records_get(db, r->family, &r->key, &r->before_len);
	bytes = fuzz_bytes(in, fuzz_u8(in), &len);
	records_put(db, r->family, &r->key, len == 0 ? NULL : bytes, len);
}

/* ---- Reading ---------------------------------------------------------- */

static void check_rv(ssize_t rv, ssize_t max)
{
	static const int errors[] = {ENOENT, ENOTDIR, EISDIR,
				     EINVAL, EBADMSG, ENODATA};
	size_t i;

	CHECK(rv <= max);
	for (i = 0; rv < 0 && errors[i] != -rv; i++) {
		CHECK(i + 1 < ARRAY_SIZE(errors));
	}
	if (rv >= 0) {
		fuzz_accept();
	}
}

static void walk(uint64_t ino)
{
	struct store_dir *dir = NULL;
	struct store_dirent entry;
	unsigned n = 0;
	int rv = store_dir_open(fixture->store, ino, &dir);

	check_rv(rv, 0);
	if (rv != 0) {
		return;
	}
	while ((rv = store_dir_next(dir, &entry)) == 1) {
		CHECK(entry.name_len <= COMMAND_NAME_MAX);
		CHECK(entry.name[entry.name_len] == '\0');
		CHECK(++n < NAMES_MAX);
	}
	check_rv(rv, 0);
	store_dir_close(dir);
}

static void read_inode(uint64_t ino)
{
	static const struct store_lock want = {.session = 1,
					       .end = LOCK_END_MAX,
					       .kind = LOCK_KIND_POSIX,
					       .type = LOCK_TYPE_EXCLUSIVE};
	struct store *s = fixture->store;
	char *buf = check_malloc(READ_BYTES);
	char *list = check_malloc(STORE_XATTR_LIST_MAX);
	char target[COMMAND_TARGET_MAX + 1];
	struct inode inode;
	struct store_lock lock;
	uint64_t size;

	check_rv(store_getattr(s, NULL, ino, &inode), 0);
	check_rv(store_lookup(s, NULL, ino, "a", 1, &inode), 0);
	check_rv(store_read(s, NULL, ino, 0, buf, READ_BYTES, &size),
		 READ_BYTES);
	check_rv(store_read(s, NULL, ino, INT64_MAX, buf, READ_BYTES, &size),
		 READ_BYTES);
	check_rv(store_readlink(s, NULL, ino, target), 0);
	check_rv(store_listxattr(s, NULL, ino, list), STORE_XATTR_LIST_MAX);
	check_rv(store_getxattr(s, NULL, ino, "user.a", buf, READ_BYTES),
		 COMMAND_XATTR_MAX);
	check_rv(store_lock_test(s, ino, &want, &lock), 1);
	check_rv(store_lock_is_waiting(s, ino, FIXTURE_SESSION, 1), 1);
	walk(ino);
	free(list);
	free(buf);
}

static void found_cb(void *, const char *record, const char *problem)
{
	CHECK(record[0] != '\0' && problem[0] != '\0');
}

static void read_all(void)
{
	static struct store_session_info sessions[STORE_SESSIONS_MAX];
	struct store *s = fixture->store;
	struct fsck_counts counts;
	void *members = NULL;
	uint64_t number;
	uint64_t ino;
	size_t n;

	for (ino = 0; ino <= INOS; ino++) {
		read_inode(ino);
	}
	check_rv(store_sessions(s, sessions, &n), 0);
	check_rv(store_session(s, FIXTURE_SESSION, &number), 0);
	if (store_membership(s, &number, &members, &n) == 0) {
		free(members);
	}
	check_rv(fsck_run(s, found_cb, NULL, &counts), 0);
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	struct record records[RECORDS_MAX];
	unsigned n = 0;

	open_fixture();
	while (n < RECORDS_MAX && in.left > 0) {
		put_record(&in, &records[n++]);
	}
	read_all();
	while (n > 0) {
		n--;
		records_put(records_db(fixture->store), records[n].family,
			    &records[n].key, records[n].before,
			    records[n].before_len);
		free(records[n].before);
	}
}

static void seed(const char *name, enum family family, uint8_t what,
		 const struct key *key)
{
	uint8_t input[512] = {(uint8_t)family, what, key->bytes[7]};
	size_t len = 0;
	uint8_t *bytes =
		records_get(records_db(fixture->store), family, key, &len);

	CHECK(bytes != NULL && len <= UINT8_MAX);
	input[3] = (uint8_t)len;
	memcpy(input + 4, bytes, len);
	fuzz_seed(name, input, len + 4);
	free(bytes);
}

void fuzz_make_seeds(void)
{
	struct key key;

	open_fixture();
	key_inode(&key, STORE_ROOT_INO);
	seed("root", FAMILY_INODE, 0, &key);
	key_dentry(&key, STORE_ROOT_INO, "a", 1);
	seed("name", FAMILY_DENTRY, 0, &key);
	key_block(&key, fixture_lookup(fixture, STORE_ROOT_INO, "a"), 1);
	seed("block", FAMILY_DATA, 1, &key);
	key_xattr(&key, fixture_lookup(fixture, STORE_ROOT_INO, "a"), NULL, 0);
	seed("xattrs", FAMILY_XATTR, 0, &key);
	key_of(&key, KEY_SESSION, FIXTURE_SESSION);
	seed("session", FAMILY_SESSION, 0, &key);
	key_results(&key, FIXTURE_SESSION, 1);
	seed("results", FAMILY_SESSION, 1, &key);
}
