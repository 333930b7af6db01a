/*
 * Tests parsing the arguments that mount(8) passes to mount.huffleraft.
 */
#include <sched.h>

#include "fs/config/mount_helper.h"
#include "tests/lib/test.h"

enum { WORDS_MAX = 64 };

static struct mount_helper helper;
static struct err err;

static int parse(const char *const *words)
{
	static char *argv[WORDS_MAX];
	int argc = 0;

	argv[argc++] = (char *)"mount.huffleraft";
	for (; *words != NULL; words++) {
		assert_in_range(argc, 1, WORDS_MAX - 2);
		argv[argc++] = (char *)*words;
	}
	argv[argc] = NULL;
	memset(&err, 0, sizeof(err));
	return mount_helper_parse(&helper, argc, argv, &err);
}

#define PARSE(...) parse((const char *const[]){__VA_ARGS__, NULL})

TEST(the_program_name_selects_the_helper)
{
	assert_true(mount_helper_is_invoked("mount.huffleraft"));
	assert_true(mount_helper_is_invoked("/sbin/mount.huffleraft"));
	assert_true(mount_helper_is_invoked("/sbin/mount.fuse.huffleraft"));
	assert_false(mount_helper_is_invoked("huffleraft"));
	assert_false(mount_helper_is_invoked("/mount.huffleraft/huffleraft"));
	assert_false(mount_helper_is_invoked(""));
}

TEST(options_may_precede_or_follow_operands)
{
	assert_int_equal(PARSE("kv", "/mnt", "-sfnv", "-o", "ro,a=b", "-t",
			       "huffleraft", "-o", "noexec"),
			 0);
	assert_string_equal(helper.source, "kv");
	assert_string_equal(helper.directory, "/mnt");
	assert_int_equal(helper.options_n, 2);
	assert_string_equal(helper.options[0], "ro,a=b");
	assert_string_equal(helper.options[1], "noexec");
	assert_true(helper.is_sloppy && helper.is_fake && helper.is_verbose);

	assert_int_equal(PARSE("-o", "rw", "kv", "/mnt"), 0);
	assert_int_equal(helper.options_n, 1);
	assert_false(helper.is_sloppy || helper.is_fake || helper.is_verbose);
	assert_int_equal(PARSE("--", "-kv", "-mnt"), 0);
	assert_string_equal(helper.source, "-kv");
	assert_string_equal(helper.directory, "-mnt");
}

TEST(invalid_arguments_are_rejected)
{
	const char *words[2 * (MOUNT_HELPER_OPTIONS_MAX + 1) + 3];
	char source[MOUNT_HELPER_SOURCE_MAX + 1];
	int n = 0;

	assert_int_equal(PARSE("kv"), -EINVAL);
	assert_int_equal(PARSE("kv", "/mnt", "/more"), -EINVAL);
	assert_int_equal(PARSE("kv", "/mnt", "-x"), -EINVAL);
	assert_string_equal(err.text, "unknown option '-x'");
	assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
	assert_int_equal(PARSE("kv", "/mnt", "-o"), -EINVAL);
	assert_string_equal(err.text, "-o: the value is missing");
	assert_int_equal(PARSE("", "/mnt"), -EINVAL);
	memset(source, 's', sizeof(source));
	source[MOUNT_HELPER_SOURCE_MAX] = '\0';
	assert_int_equal(PARSE(source, "/mnt"), -EINVAL);
	source[MOUNT_HELPER_SOURCE_MAX - 1] = '\0';
	assert_int_equal(PARSE(source, "/mnt"), 0);

	words[n++] = "kv";
	words[n++] = "/mnt";
	for (int i = 0; i <= MOUNT_HELPER_OPTIONS_MAX; i++) {
		words[n++] = "-o";
		words[n++] = "ro";
	}
	words[n] = NULL;
	assert_int_equal(parse(words), -EINVAL);
	words[n - 2] = NULL;
	assert_int_equal(parse(words), 0);
}

TEST(a_file_that_is_no_namespace_is_rejected)
{
	if (unshare(CLONE_FS) != 0) {
		SKIP_BECAUSE("unshare() is not permitted");
	}
	assert_int_equal(PARSE("kv", "/mnt", "-N", "/dev/null"), 0);
	assert_int_equal(mount_helper_enter_namespace(&helper, &err), -EINVAL);
	assert_string_equal(err.text, "-N: /dev/null: Invalid argument");
}

TEST(exit_statuses_follow_mount)
{
	assert_int_equal(mount_helper_exit_status(ERR_EXIT_USAGE), 1);
	assert_int_equal(mount_helper_exit_status(ERR_EXIT_FAILURE), 32);
	assert_int_equal(mount_helper_exit_status(ERR_EXIT_IN_USE), 32);
	assert_int_equal(mount_helper_exit_status(ERR_EXIT_CORRUPT), 32);
}
