/*
 * Fuzzes the parser of -o. A rejected list must leave the options unchanged and
 * produce a message. The string for libfuse must start with
 * default_permissions.
 *
 * Input (offset, size):
 *   0  1  bit 0: ignore unknown options
 *   1     the option list
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/config/mount_options.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

static int unknown_cb(void *ctx, const char *name, const char *value,
		      const char *)
{
	(*(unsigned *)ctx)++;
	CHECK(strpbrk(name, "=\"") == NULL);
	CHECK(value == NULL || strchr(value, '"') == NULL);
	return strcmp(name, "name") == 0 ? 0 : -ENOENT;
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};
	unsigned calls = 0;
	struct mount_options options = {.unknown_cb = unknown_cb,
					.ctx = &calls,
					.flags = MOUNT_NO_EXEC};
	char out[MOUNT_OPTIONS_TEXT_MAX];
	struct err err = {0};
	char *text;
	int rv;

	options.is_sloppy = (fuzz_u8(&in) & 1) != 0;
	text = fuzz_text(&in);
	rv = mount_options_add(&options, text, "-o", &err);
	CHECK(rv == 0 || rv == -EINVAL);
	CHECK(options.cache_s <= MOUNT_CACHE_S_MAX);
	if (rv == 0) {
		fuzz_accept();
	} else {
		CHECK(err.text[0] != '\0');
		CHECK(options.flags == MOUNT_NO_EXEC && options.cache_s == 0);
	}
	mount_options_format(options.flags, out, sizeof(out));
	CHECK(strncmp(out, "default_permissions", 19) == 0);
	free(text);
}

void fuzz_make_seeds(void)
{
	static const char all[] = "\0rw,ro,noexec,exec,,noatime,allow_other,"
				  "x-systemd.automount,cache=5,name=n1,_netdev";
	static const char sloppy[] = "\1nothing=known,ro,user=x,comment=y";

	fuzz_seed("all", all, sizeof(all) - 1);
	fuzz_seed("sloppy", sloppy, sizeof(sloppy) - 1);
}
