/*
 * Tests the parser of -o, and which options it passes on to libfuse.
 */
#include "fs/config/mount_options.h"
#include "tests/lib/test.h"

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

TEST(supported_options_reach_libfuse)
{
	assert_format(0, "default_permissions");
	assert_format(add(0, "noatime,allow_other,noexec,ro"),
		      "default_permissions,allow_other,ro,noexec,noatime");
}

TEST(other_options_do_not_reach_libfuse)
{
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

TEST(the_last_option_wins)
{
	assert_int_equal(add(0, "ro,rw"), 0);
	assert_int_equal(add(0, "rw,ro"), MOUNT_READ_ONLY);
	assert_int_equal(add(add(0, "ro,noexec"), "exec"), MOUNT_READ_ONLY);
	assert_int_equal(add(0, "noatime,relatime"), 0);
}

TEST(contexts_may_have_commas_in_quotes)
{
	struct mount_options options = {0};
	struct err err;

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
	assert_string_equal(err.text, "-o: missing closing quote");
	assert_int_equal(mount_options_add(&options, "context", "-o", &err),
			 -EINVAL);
}

TEST(errors_name_the_unknown_option)
{
	static const char *const texts[] = {"ro,sticky,rw", "sticky", ",sticky",
					    "sticky,"};
	struct mount_options options = {.flags = MOUNT_NO_EXEC};
	struct err err;
	size_t i;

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
	/*
	 * A prefix of a known option, or a flag with a value, is unknown too.
	 */
	assert_int_equal(mount_options_add(&options, "r", "-o", NULL), -EINVAL);
	assert_int_equal(mount_options_add(&options, "ro=1", "-o", NULL),
			 -EINVAL);
}

TEST(cache_takes_whole_seconds)
{
	static const char *const wrong[] = {
		"cache",      "cache=",    "cache=-1",
		"cache=1.5",  "cache=+1",  "cache= 1",
		"cache=3601", "cache=10s", "cache=99999999999999999999",
	};
	struct mount_options options = {0};
	struct err err;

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

/* An unknown_cb that accepts "ours" without a value. */
static int handle_ours(void *ctx, const char *name, const char *value,
		       const char *)
{
	if (strcmp(name, "ours") != 0) {
		return -ENOENT;
	}
	*(const char **)ctx = value == NULL ? "" : "with a value";
	return value == NULL ? 0 : -EINVAL;
}

TEST(unknown_options_go_to_the_callback)
{
	const char *seen = NULL;
	struct mount_options options = {.unknown_cb = handle_ours,
					.ctx = &seen};
	struct err err;

	assert_int_equal(mount_options_add(&options, "ro,ours", "-o", &err), 0);
	assert_string_equal(seen, "");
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
