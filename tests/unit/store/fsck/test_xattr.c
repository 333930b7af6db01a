/*
 * store/check_xattr: extended attributes are spoilt in turn; that is found and
 * named, and nothing else.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "store/base/check.h"
#include "store/state/store_i.h"
#include "tests/lib/fixtures/damage.h"

enum { FILES = DAMAGE_LARGE + 3, ATTRIBUTES = 6 + 2 + 8 + 1 + 9 };

/* Two on "small", one on "dir". */
static int set_up(void **state)
{
	struct damage *d;

	(void)damage_set_up(state);
	d = *state;
	assert_int_equal(fixture_setxattr(d->f, d->small, "user.a", "12", 2, 0),
			 0);
	assert_int_equal(
		fixture_setxattr(d->f, d->small, "user.b/c", "1", 1, 0), 0);
	assert_int_equal(fixture_setxattr(d->f, d->dir, "trusted.a", "", 0, 0),
			 0);
	return 0;
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, set_up, damage_tear_down)

static void right_ones_are_right(void **state)
{
	struct damage *d = *state;

	damage_finds(d, "");
	assert_int_equal(d->counts.bytes, FILES + ATTRIBUTES);
}

static void one_that_is_missing(void **state)
{
	struct damage *d = *state;
	struct key key;

	key_xattr(&key, d->small, "user.a", 6);
	damage_remove(
		d, FAMILY_XATTR, &key,
		damage_text(
			"xattr %llu: says 2 attributes, a list of 16 and "
			"17 bytes; there are 1, 9 and 9\n"
			"meta \"state\": says %d bytes, the files have %d\n",
			U(d->small), FILES + ATTRIBUTES,
			FILES + ATTRIBUTES - 8));
	damage_cut(d, FAMILY_XATTR, &key,
		   damage_text(
			   "xattr %llu: says 2 attributes, a list of 16 and "
			   "17 bytes; there are 2, 16 and 16\n"
			   "meta \"state\": says %d bytes, the files have %d\n",
			   U(d->small), FILES + ATTRIBUTES,
			   FILES + ATTRIBUTES - 1));
}

static void totals_that_are_wrong(void **state)
{
	struct damage *d = *state;
	struct key key;

	key_xattr(&key, d->dir, NULL, 0);
	damage_remove(d, FAMILY_XATTR, &key,
		      damage_text("xattr %llu: missing\n", U(d->dir)));
	damage_cut(d, FAMILY_XATTR, &key,
		   damage_text("xattr %llu: damaged\n", U(d->dir)));
	key_xattr(&key, d->dir, "trusted.a", 9);
	damage_remove(
		d, FAMILY_XATTR, &key,
		damage_text(
			"xattr %llu: says 1 attributes, a list of 10 and 9 "
			"bytes; there are 0, 0 and 0\n"
			"meta \"state\": says %d bytes, the files have %d\n",
			U(d->dir), FILES + ATTRIBUTES, FILES + ATTRIBUTES - 9));
}

/* One more, of this name and length, on an inode that has none. */
static void add(struct damage *d, uint64_t ino, const char *name, size_t len)
{
	uint8_t record[RECORD_XATTRS_LEN];
	struct record_xattrs totals = {
		.n = 1,
		.list_len = (uint32_t)strlen(name) + 1,
		.bytes = strlen(name) + len,
	};
	uint8_t *value = check_calloc(1, len + 1);
	struct key key;

	record_xattrs_encode(&totals, record);
	key_xattr(&key, ino, NULL, 0);
	damage_put(d, FAMILY_XATTR, &key, record, sizeof(record));
	key_xattr(&key, ino, name, strlen(name));
	damage_put(d, FAMILY_XATTR, &key, value, len);
	free(value);
}

static const char *wrong_sum(size_t more)
{
	return damage_text(
		"meta \"state\": says %d bytes, the files have %zu\n",
		FILES + ATTRIBUTES, FILES + ATTRIBUTES + more);
}

static void one_that_cannot_be(void **state)
{
	struct damage *d = *state;

	add(d, d->large, "security.a", 1);
	damage_finds(d,
		     damage_text("xattr %llu/\"security.a\": damaged key\n%s",
				 U(d->large), wrong_sum(11)));
}

static void one_that_is_too_long(void **state)
{
	struct damage *d = *state;

	add(d, d->large, "user.a", COMMAND_XATTR_MAX + 1);
	damage_finds(d, damage_text("xattr %llu/\"user.a\": damaged: %d "
				    "bytes\n%s",
				    U(d->large), COMMAND_XATTR_MAX + 1,
				    wrong_sum(COMMAND_XATTR_MAX + 7)));
}

static void one_without_an_inode(void **state)
{
	struct damage *d = *state;

	add(d, 999, "user.a", 1);
	damage_finds(d, damage_text("xattr 999: there is no inode 999\n%s",
				    wrong_sum(7)));
}

static void a_key_that_is_too_short(void **state)
{
	struct damage *d = *state;
	struct damage_record record = {.len = 1};
	struct key key;

	key_xattr(&key, 1, NULL, 0);
	key.len = 7;
	damage_replace(d, FAMILY_XATTR, &key, &record,
		       "xattr key 00000000000000: damaged key\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(right_ones_are_right),    TEST(one_that_is_missing),
		TEST(totals_that_are_wrong),   TEST(one_that_cannot_be),
		TEST(one_that_is_too_long),    TEST(one_without_an_inode),
		TEST(a_key_that_is_too_short),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
