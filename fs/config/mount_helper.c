/*
 * See mount_helper.h. Thread: main, before there are others.
 */
#include "fs/config/mount_helper.h"

#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

bool mount_helper_is(const char *argv0)
{
	const char *slash = strrchr(argv0, '/');
	const char *name = slash == NULL ? argv0 : slash + 1;

	return strncmp(name, "mount.", strlen("mount.")) == 0;
}

static int add_options(struct mount_helper *helper, const char *text,
		       struct err *err)
{
	if (helper->options_n == MOUNT_HELPER_OPTIONS_MAX) {
		err_set(err, ERR_EXIT_USAGE, "-o is given too often");
		return -EINVAL;
	}
	helper->options[helper->options_n++] = text;
	return 0;
}

static int read_letter(struct mount_helper *helper, int letter, struct err *err)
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
	case 'n': /* There is no mtab(5) to be written. */
	case 't': /* There is one type. */
		return 0;
	case 'N':
		helper->namespace = optarg;
		return 0;
	case 'o':
		return add_options(helper, optarg, err);
	case ':':
		err_set(err, ERR_EXIT_USAGE, "-%c: the value is missing",
			optopt);
		return -EINVAL;
	default:
		err_set(err, ERR_EXIT_USAGE, "unknown option '-%c'", optopt);
		return -EINVAL;
	}
}

int mount_helper_parse(struct mount_helper *out, int argc, char **argv,
		       struct err *err)
{
	struct mount_helper helper = {0};
	int letter;
	int rv = 0;

	opterr = 0;
	optind = 0; /* Start afresh. */
	while (rv == 0 && (letter = getopt(argc, argv, ":sfnvN:o:t:")) != -1) {
		rv = read_letter(&helper, letter, err);
	}
	if (rv != 0) {
		return rv;
	}
	if (argc - optind != 2) {
		err_set(err, ERR_EXIT_USAGE,
			"SOURCE and DIR are expected, and nothing else");
		return -EINVAL;
	}
	helper.source = argv[optind];
	helper.directory = argv[optind + 1];
	if (helper.source[0] == '\0' ||
	    strlen(helper.source) >= MOUNT_HELPER_SOURCE_MAX) {
		err_set(err, ERR_EXIT_USAGE, "SOURCE: 1 to %d bytes",
			MOUNT_HELPER_SOURCE_MAX - 1);
		return -EINVAL;
	}
	*out = helper;
	return 0;
}

int mount_helper_enter_namespace(const struct mount_helper *helper,
				 struct err *err)
{
	const char *path = helper->namespace;
	char of_process[64];
	int rv = 0;
	int fd;

	if (path == NULL) {
		return 0;
	}
	if (path[strspn(path, "0123456789")] == '\0') {
		(void)snprintf(of_process, sizeof(of_process),
			       "/proc/%.20s/ns/mnt", path);
		path = of_process;
	}
	fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	/* setns() refuses a thread that shares its root directory. */
	if (fd < 0 || unshare(CLONE_FS) != 0 || setns(fd, CLONE_NEWNS) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_USAGE, "-N: %s: %s", path, strerror(-rv));
	}
	if (fd >= 0) {
		(void)close(fd);
	}
	return rv;
}

int mount_helper_exit(enum err_exit exit_status)
{
	return exit_status == ERR_EXIT_USAGE ? MOUNT_HELPER_EXIT_USAGE
					     : MOUNT_HELPER_EXIT_FAILURE;
}
