#include <fnmatch.h>
#include <stdlib.h>

#include "tests/lib/test.h"

enum { TESTS_MAX = 256, TITLE_BYTES = 256, EXIT_USAGE = 2 };

static struct CMUnitTest tests[TESTS_MAX];
/* What cmocka prints after each test: its name, and any TAP directive. */
static char titles[TESTS_MAX][TITLE_BYTES];
static size_t tests_n;

void test_register(const char *name, CMUnitTestFunction run,
		   CMFixtureFunction set_up, CMFixtureFunction tear_down)
{
	assert_true(tests_n < TESTS_MAX);
	(void)snprintf(titles[tests_n], TITLE_BYTES, "%s", name);
	tests[tests_n] = (struct CMUnitTest){
		.name = titles[tests_n],
		.test_func = run,
		.setup_func = set_up,
		.teardown_func = tear_down,
	};
	tests_n++;
}

void test_mark_skipped(const char *name, const char *reason)
{
	for (size_t i = 0; i < tests_n; i++) {
		if (strcmp(titles[i], name) == 0) {
			(void)snprintf(titles[i], TITLE_BYTES, "%s # SKIP %s",
				       name, reason);
			return;
		}
	}
	fail_msg("%s() is no TEST, so it cannot skip", name);
}

/* Returns false if no test matches. */
static bool select_tests(const char *pattern, struct CMUnitTest *selected)
{
	bool found = false;
	size_t i;

	for (i = 0; i < tests_n; i++) {
		if (fnmatch(pattern, tests[i].name, 0) == 0) {
			selected[i] = tests[i];
			found = true;
		}
	}
	return found;
}

int test_main(int argc, char **argv)
{
	/* cmocka leaves out the entries that stay zeroed. */
	static struct CMUnitTest selected[TESTS_MAX];
	size_t i;

	if (argc == 2 && strcmp(argv[1], "--list") == 0) {
		for (i = 0; i < tests_n; i++) {
			puts(tests[i].name);
		}
		return 0;
	}
	for (i = 0; i == 0 || i + 1 < (size_t)argc; i++) {
		const char *pattern = argc > 1 ? argv[i + 1] : "*";

		if (!select_tests(pattern, selected)) {
			fprintf(stderr,
				"%s: no test matches '%s'; try --list\n",
				argv[0], pattern);
			return EXIT_USAGE;
		}
	}
	/* A node that bootstraps need not wait for a call from a cluster. */
	(void)setenv("HUFFLE_NEW_CLUSTER", "1", 1);
	return cmocka_run_group_tests_name("tests", selected, NULL, NULL) != 0;
}

__attribute__((weak)) int main(int argc, char **argv)
{
	return test_main(argc, argv);
}
