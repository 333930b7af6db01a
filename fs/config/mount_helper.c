/* The arguments and exit statuses of a mount(8) helper; see mount_helper.h. */
#include "fs/config/mount_helper.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool mount_helper_is_invoked(const char *argv0)
{
	const char *slash = strrchr(argv0, '/');
	const char *name = slash == NULL ? argv0 : slash + 1;

	return strncmp(name, "mount.", strlen("mount.")) == 0;
}

static int read_option(struct mount_helper *helper, int letter, struct err *err)
{
	switch (letter) {
	case 's':
		helper->is_sloppy = true;
		return 0;
	case 'f':
		helper->is_fake = true;
		return 0;
	case 'v':
		helper->is_verbose = true;
		return 0;
	case 'n': /* The helper never writes mtab(5). */
	case 't': /* The type is always huffleraft. */
		return 0;
	case 'N':
		helper->namespace = optarg;
		return 0;
	case 'o':
		if (helper->options_n == MOUNT_HELPER_OPTIONS_MAX) {
			return FAIL_WITH(
				-EINVAL, err, ERR_EXIT_USAGE,
				"too many -o options; join them with commas");
		}
		helper->options[helper->options_n++] = optarg;
		return 0;
	case ':':
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "-%c: the value is missing", optopt);
	default:
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "unknown option '-%c'", optopt);
	}
}

int mount_helper_parse(struct mount_helper *out, int argc, char **argv,
		       struct err *err)
{
	struct mount_helper helper = {0};
	int letter;

	opterr = 0;
	optind = 0; /* Restart getopt(). */
	while ((letter = getopt(argc, argv, ":sfnvN:o:t:")) != -1) {
		if (read_option(&helper, letter, err) != 0) {
			return -EINVAL;
		}
	}
	if (argc - optind != 2) {
		return FAIL_WITH(
			-EINVAL, err, ERR_EXIT_USAGE,
			"expected exactly two arguments, SOURCE and DIR");
	}
	helper.source = argv[optind];
	helper.directory = argv[optind + 1];
	if (helper.source[0] == '\0' ||
	    strlen(helper.source) >= MOUNT_HELPER_SOURCE_MAX) {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "SOURCE must be 1 to %d bytes long",
				 MOUNT_HELPER_SOURCE_MAX - 1);
	}
	*out = helper;
	return 0;
}

int mount_helper_enter_namespace(const struct mount_helper *helper,
				 struct err *err)
{
	const char *path = helper->namespace;
	char proc_path[64];
	int rv = 0;
	int fd;

	if (path == NULL) {
		return 0;
	}
	if (path[strspn(path, "0123456789")] == '\0') {
		(void)snprintf(proc_path, sizeof(proc_path),
			       "/proc/%.20s/ns/mnt", path);
		path = proc_path;
	}
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	/*
	 * setns() refuses a thread that shares its root directory with another,
	 * so unshare that first.
	 */
	if (fd < 0 || unshare(CLONE_FS) != 0 || setns(fd, CLONE_NEWNS) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_USAGE, "-N: %s: %s", path, strerror(-rv));
	}
	if (fd >= 0) {
		(void)close(fd);
	}
	return rv;
}

int mount_helper_exit_status(enum err_exit exit_status)
{
	return exit_status == ERR_EXIT_USAGE ? MOUNT_HELPER_EXIT_USAGE
					     : MOUNT_HELPER_EXIT_FAILURE;
}
