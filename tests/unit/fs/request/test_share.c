/*
 * Tests how the pools are divided among users.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "fs/request/share.h"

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

static struct charge take_all(struct shares *shares, uid_t uid)
{
	struct charge charge = charge_new(shares, uid, SHARE_HANDLES);

	while (charge_add(&charge, 1)) {
	}
	return charge;
}

static void each_user_can_take_half_of_what_is_left(void **state)
{
	struct charge first = take_all(*state, FIRST_USER);
	struct charge second = take_all(*state, FIRST_USER + 1);

	assert_int_equal(first.amount, POOL / 2);
	assert_int_equal(second.amount, POOL / 4);
	charge_clear(&first);
	assert_true(charge_add(&second, POOL / 4));
	assert_false(charge_add(&second, 1));
	charge_clear(&second);
}

static void all_charges_of_a_user_and_kind_count_together(void **state)
{
	struct charge all = take_all(*state, FIRST_USER);
	struct charge more = charge_new(*state, FIRST_USER, SHARE_HANDLES);
	struct charge other = charge_new(*state, FIRST_USER, SHARE_ERROR);
	struct charge moved = charge_move(&all);

	charge_clear(&all);
	assert_false(charge_add(&more, 1));
	assert_true(charge_add(&other, 1));
	charge_clear(&moved);
	assert_true(charge_add(&more, 1));
	charge_clear(&more);
	charge_clear(&other);
}

static void many_users_leave_the_privileged_pool_alone(void **state)
{
	struct charge users[USERS];
	struct charge daemon;
	struct charge root;
	size_t total = 0;

	for (uid_t i = 0; i < USERS; i++) {
		users[i] = take_all(*state, FIRST_USER + i);
		total += users[i].amount;
	}
	assert_int_equal(total, POOL - 1);
	daemon = take_all(*state, DAEMON);
	root = take_all(*state, 0);
	assert_int_equal(daemon.amount, POOL);
	assert_int_equal(root.amount, POOL / 2);
	for (uid_t i = 0; i < USERS; i++) {
		charge_clear(&users[i]);
	}
	charge_clear(&daemon);
	charge_clear(&root);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_user_can_take_half_of_what_is_left),
		TEST(all_charges_of_a_user_and_kind_count_together),
		TEST(many_users_leave_the_privileged_pool_alone),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
