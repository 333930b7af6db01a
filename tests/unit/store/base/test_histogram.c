/*
 * Tests the histogram of durations.
 */
#include "store/base/histogram.h"
#include "tests/lib/test.h"

TEST(a_bucket_includes_its_bound)
{
	struct histogram histogram = {0};
	struct histogram_totals totals;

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

TEST(the_bounds_ascend)
{
	for (unsigned i = 1; i < HISTOGRAM_BOUNDS; i++) {
		assert_true(histogram_bounds_us[i - 1] <
			    histogram_bounds_us[i]);
	}
}
