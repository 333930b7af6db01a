/*
 * Tests the histogram of durations.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "store/base/histogram.h"

static void a_bucket_includes_its_bound(void **state)
{
	struct histogram histogram = {0};
	struct histogram_totals totals;

	(void)state;
	histogram_record(&histogram, 0);
	histogram_record(&histogram, 50);
	histogram_record(&histogram, 51);
	histogram_record(&histogram, 300000001);
	totals = histogram_read(&histogram);
	assert_int_equal(totals.up_to[0], 2);
	assert_int_equal(totals.up_to[1], 3);
	assert_int_equal(totals.up_to[HISTOGRAM_BOUNDS - 1], 3);
	assert_int_equal(totals.count, 4);
	assert_int_equal(totals.sum_us, 300000102);
}

static void the_bounds_ascend(void **state)
{
	(void)state;
	for (unsigned i = 1; i < HISTOGRAM_BOUNDS; i++) {
		assert_true(histogram_bounds_us[i - 1] <
			    histogram_bounds_us[i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_bucket_includes_its_bound),
		cmocka_unit_test(the_bounds_ascend),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
