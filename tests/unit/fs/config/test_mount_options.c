/* fs/mount_options: what of -o goes to libfuse. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "fs/config/mount_options.h"

static unsigned add(unsigned flags, const char *text)
{
	struct mount_options options = {.flags = flags};

	assert_int_equal(mount_options_add(&options, text, "-o", NULL), 0);
	return options.flags;
}

static void assert_format(unsigned flags, const char *want)
{
	char text[MOUNT_OPTIONS_TEXT_MAX];

	mount_options_format(flags, text, sizeof(text));
	assert_string_equal(text, want);
}

static void what_libfuse_knows_goes_through(void **state)
{
	(void)state;
	assert_format(0, "default_permissions");
	assert_format(add(0, "noatime,allow_other,noexec,ro"),
		      "default_permissions,allow_other,ro,noexec,noatime");
}

static void what_libfuse_refuses_is_left_out(void **state)
{
	(void)state;
	assert_format(add(0, "defaults,relatime,strictatime,lazytime,"
			     "nodiratime,nofail,_netdev,user,noauto,auto,"
			     "x-systemd.automount,X-mount.mkdir,comment=a b,"
			     "dev,suid,nodev,nosuid,user=joe,silent,,"),
		      "default_permissions");
	assert_format(add(0, "nouser,nousers,noowner,nogroup,mand,nomand,"
			     "iversion,noiversion,symfollow"),
		      "default_permissions");
	/* As /proc/mounts shows it. */
	assert_format(add(0, "rw,nosuid,nodev,relatime,user_id=0,group_id=0,"
			     "default_permissions,allow_other"),
		      "default_permissions,allow_other");
	assert_format(add(0, ""), "default_permissions");
	assert_format(add(0, ","), "default_permissions");
}

static void the_last_word_wins(void **state)
{
	(void)state;
	assert_int_equal(add(0, "ro,rw"), 0);
	assert_int_equal(add(0, "rw,ro"), MOUNT_READ_ONLY);
	assert_int_equal(add(add(0, "ro,noexec"), "exec"), MOUNT_READ_ONLY);
	assert_int_equal(add(0, "noatime,relatime"), 0);
}

static void contexts_may_have_commas_in_quotes(void **state)
{
	struct mount_options options = {0};
	struct err err;

	(void)state;
	assert_int_equal(
		mount_options_add(&options,
				  "context=a,rootcontext=b,x-note=\"c,d\","
				  "context=\"u:r:t:s0:c1,c2\",nosymfollow",
				  "-o", &err),
		0);
	assert_string_equal(options.labels[0].option, "context");
	assert_string_equal(options.labels[0].context, "u:r:t:s0:c1,c2");
	assert_string_equal(options.labels[1].option, "rootcontext");
	assert_null(options.labels[2].option);
	assert_int_equal(options.flags, MOUNT_NO_SYMFOLLOW);
	assert_int_equal(mount_options_add(&options, "context=\"a", "-o", &err),
			 -EINVAL);
	assert_string_equal(err.text, "-o: a quote is not closed");
	assert_int_equal(mount_options_add(&options, "context", "-o", &err),
			 -EINVAL);
}

static void unknown_words_are_named(void **state)
{
	static const char *const texts[] = {"ro,sticky,rw", "sticky", ",sticky",
					    "sticky,"};
	struct mount_options options = {.flags = MOUNT_NO_EXEC};
	struct err err;
	size_t i;

	(void)state;
	for (i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
		memset(&err, 0, sizeof(err));
		assert_int_equal(
			mount_options_add(&options, texts[i], "-o", &err),
			-EINVAL);
		assert_int_equal(err.exit_status, ERR_EXIT_USAGE);
		assert_string_equal(err.text,
				    "-o: unknown mount option 'sticky'");
		assert_int_equal(options.flags, MOUNT_NO_EXEC);
	}
	/* Not even as the beginning of a known one, or with a value. */
	assert_int_equal(mount_options_add(&options, "r", "-o", NULL), -EINVAL);
	assert_int_equal(mount_options_add(&options, "ro=1", "-o", NULL),
			 -EINVAL);
}

static void seconds_are_a_number(void **state)
{
	static const char *const wrong[] = {
		"cache",      "cache=",    "cache=-1",
		"cache=1.5",  "cache=+1",  "cache= 1",
		"cache=3601", "cache=10s", "cache=99999999999999999999",
	};
	struct mount_options options = {0};
	struct err err;

	(void)state;
	assert_int_equal(mount_options_add(&options, "cache=10,ro", "-o", &err),
			 0);
	assert_int_equal(options.cache_s, 10);
	assert_int_equal(options.flags, MOUNT_READ_ONLY);
	for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		assert_int_equal(
			mount_options_add(&options, wrong[i], "-o", &err),
			-EINVAL);
		assert_non_null(strstr(err.text, "-o: cache: '"));
		assert_int_equal(options.cache_s, 10);
	}
	assert_int_equal(
		mount_options_add(&options, "cache=3600,cache=0", "-o", &err),
		0);
	assert_int_equal(options.cache_s, 0);
}

/* Knows ours=VALUE. */
static int our_word(void *ctx, const char *name, const char *value,
		    const char *origin)
{
	(void)origin;
	if (strcmp(name, "ours") != 0) {
		return -ENOENT;
	}
	*(const char **)ctx = value == NULL ? "" : "with a value";
	return value == NULL ? 0 : -EINVAL;
}

static void somebody_else_may_know_a_word(void **state)
{
	const char *told = NULL;
	struct mount_options options = {.word_cb = our_word, .ctx = &told};
	struct err err;

	(void)state;
	assert_int_equal(mount_options_add(&options, "ro,ours", "-o", &err), 0);
	assert_string_equal(told, "");
	assert_int_equal(mount_options_add(&options, "ours=1", "-o", &err),
			 -EINVAL);
	assert_int_equal(mount_options_add(&options, "their=1", "-o", &err),
			 -EINVAL);
	assert_string_equal(err.text, "-o: unknown mount option 'their=1'");
	options.is_sloppy = true;
	assert_int_equal(mount_options_add(&options, "their=1", "-o", &err), 0);
	assert_int_equal(mount_options_add(&options, "ours=1", "-o", &err),
			 -EINVAL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_libfuse_knows_goes_through),
		cmocka_unit_test(what_libfuse_refuses_is_left_out),
		cmocka_unit_test(the_last_word_wins),
		cmocka_unit_test(contexts_may_have_commas_in_quotes),
		cmocka_unit_test(unknown_words_are_named),
		cmocka_unit_test(seconds_are_a_number),
		cmocka_unit_test(somebody_else_may_know_a_word),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
