/*
 * Tests how the pools are divided among users.
 */
#include "fs/request/share.h"
#include "tests/lib/test.h"

enum { POOL = 65536, FIRST_USER = 100000, DAEMON = 99999, USERS = 40 };

static int set_up(void **state)
{
	static struct shares shares;

	shares_init(&shares);
	shares.daemon_uid = DAEMON;
	shares.divisor = 1;
	*state = &shares;
	return 0;
}

static int tear_down(void **state)
{
	shares_fini(*state);
	return 0;
}

#define FIXTURE struct shares *f, set_up, tear_down

static struct charge take_all(struct shares *shares, uid_t uid)
{
	struct charge charge = charge_new(shares, uid, SHARE_HANDLES);

	while (charge_add(&charge, 1)) {
	}
	return charge;
}

TEST(each_user_can_take_half_of_what_is_left, FIXTURE)
{
	struct charge first = take_all(f, FIRST_USER);
	struct charge second = take_all(f, FIRST_USER + 1);

	assert_int_equal(first.amount, POOL / 2);
	assert_int_equal(second.amount, POOL / 4);
	charge_clear(&first);
	assert_true(charge_add(&second, POOL / 4));
	assert_false(charge_add(&second, 1));
	charge_clear(&second);
}

TEST(all_charges_of_a_user_and_kind_count_together, FIXTURE)
{
	struct charge all = take_all(f, FIRST_USER);
	struct charge more = charge_new(f, FIRST_USER, SHARE_HANDLES);
	struct charge other = charge_new(f, FIRST_USER, SHARE_ERROR);
	struct charge moved = charge_move(&all);

	charge_clear(&all);
	assert_false(charge_add(&more, 1));
	assert_true(charge_add(&other, 1));
	charge_clear(&moved);
	assert_true(charge_add(&more, 1));
	charge_clear(&more);
	charge_clear(&other);
}

TEST(many_users_leave_the_privileged_pool_alone, FIXTURE)
{
	struct charge users[USERS];
	struct charge daemon;
	struct charge root;
	size_t total = 0;

	for (uid_t i = 0; i < USERS; i++) {
		users[i] = take_all(f, FIRST_USER + i);
		total += users[i].amount;
	}
	assert_int_equal(total, POOL - 1);
	daemon = take_all(f, DAEMON);
	root = take_all(f, 0);
	assert_int_equal(daemon.amount, POOL);
	assert_int_equal(root.amount, POOL / 2);
	for (uid_t i = 0; i < USERS; i++) {
		charge_clear(&users[i]);
	}
	charge_clear(&daemon);
	charge_clear(&root);
}
