/* Runs the daemon and systemctl; see service.h. */
#include "fs/huffctl/setup/service.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/magic.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

/* After <sys/mount.h>, whose constants it defines again. */
#include <linux/fs.h>

#include "cluster/disk/dir_lock.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/base/process.h"

#define UNIT "huffleraft.service"

#define SYSTEMCTL(err, ...)                                                    \
	run((const char *[]){"systemctl", __VA_ARGS__, UNIT, NULL}, err)

enum { STOP_MS = 25 * 1000, STOP_POLL_MS = 10 };

/* ---- Running a program ------------------------------------------------- */

/* The daemon must get its settings from the file alone, as at later starts. */
static void clear_settings_in_environment(void)
{
	for (size_t i = 0; environ[i] != NULL;) {
		char *name = strndup(environ[i], strcspn(environ[i], "="));

		CHECK(name != NULL);
		if (strncmp(name, "HUFFLERAFT_", strlen("HUFFLERAFT_")) != 0 ||
		    getenv(name) == NULL || unsetenv(name) != 0) {
			i++;
		}
		free(name);
	}
}

/*
 * Runs a program that limits its own time. Even if it succeeds, `err` gets its
 * exit status and the last line of its output that is no hint at --help.
 */
static int run(const char *const *argv, struct err *err)
{
	/* Ctrl-C leaves huffctl to clean up. A keeper stays in its directory.
	 */
	const struct process process = {
		.argv = argv, .directory = "/", .has_own_session = true};
	const int output = memfd_create("output", MFD_CLOEXEC);
	const int status = output < 0 ? -errno : process_run(process, output);
	char text[4 * ERR_TEXT_MAX] = "";
	const char *last = "";
	int rv = status < 0 ? status : 0;

	if (rv == 0 && pread(output, text, sizeof(text) - 1, 0) < 0) {
		rv = -errno;
	}
	(void)close(output);
	if (rv != 0) {
		return FAIL_WITH(-EIO, err, ERR_EXIT_FAILURE,
				 "cannot run %s: %s", argv[0], strerror(-rv));
	}
	for (char *rest = text; rest != NULL;) {
		const char *line = strsep(&rest, "\n");

		if (line[0] != '\0' && strncmp(line, "Try '", 5) != 0) {
			last = line;
		}
	}
	err_set(err, WIFEXITED(status) ? WEXITSTATUS(status) : ERR_EXIT_FAILURE,
		"%s", WIFEXITED(status) ? last : "the program was killed");
	return status == 0 ? 0 : -EIO;
}

/* ---- The daemon, without systemd --------------------------------------- */

/* Prefers the daemon of this huffctl's installation or build directory. */
static const char *find_daemon(char out[PATH_MAX])
{
	static const char *const places[] = {"huffleraft", "../fs/huffleraft"};
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	const char *self = (const char *)getauxval(AT_EXECFN);
	char resolved[PATH_MAX];
	const char *dir;

	if (self == NULL || realpath(self, resolved) == NULL) {
		return "huffleraft";
	}
	dir = dirname(resolved);
	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		if (snprintf(out, PATH_MAX, "%s/%s", dir, places[i]) <
			    PATH_MAX &&
		    access(out, X_OK) == 0) {
			return out;
		}
	}
	return "huffleraft";
}

/* `option` may be NULL. */
static int start_daemon(const struct layout *layout, const char *option,
			struct err *err)
{
	char path[PATH_MAX];

	return run((const char *[]){find_daemon(path), "--keep-mount",
				    "--config", layout->config, option, NULL},
		   err);
}

/* The keeper exits with a daemon that was told to stop. */
static void stop_daemon(const struct layout *layout)
{
	const pid_t pid = dir_lock_holder(layout->data_dir);

	if (pid == 0 || kill(pid, SIGTERM) != 0) {
		return;
	}
	for (int ms = 0; ms < STOP_MS && dir_lock_holder(layout->data_dir) != 0;
	     ms += STOP_POLL_MS) {
		(void)poll(NULL, 0, STOP_POLL_MS);
	}
}

/* ---- The unit ---------------------------------------------------------- */

/* Returns the value of one of the unit's properties, or "". */
static const char *show_unit(const char *property, struct err *out)
{
	return SYSTEMCTL(out, "show", "--value", "--property", property) == 0
		       ? out->text
		       : "";
}

static int start_unit(const struct layout *layout, struct err *err)
{
	struct err shown;
	const char *reason;

	if (strcmp(show_unit("MainPID", &shown), "0") == 0) {
		stop_daemon(layout);
	}
	if (SYSTEMCTL(err, "enable", "--quiet", "--now") == 0) {
		return 0;
	}
	/* The daemon has told systemd why it failed, if it has run. */
	reason = show_unit("StatusText", &shown);
	if (reason[0] != '\0') {
		err_set(err, ERR_EXIT_FAILURE, UNIT " failed: %s", reason);
	} else if (err->text[0] == '\0') {
		err_set(err, ERR_EXIT_FAILURE,
			UNIT " failed; see journalctl -u " UNIT);
	}
	err->exit_status = ERR_EXIT_FAILURE;
	return -EIO;
}

/* Undoes fs/systemd/protect-mountpoint.sh, as far as possible. */
static void unprotect(const char *mount)
{
	struct statfs fs;
	int flags = 0;
	int fd;

	if (statfs(mount, &fs) == 0 && fs.f_type == TMPFS_MAGIC &&
	    (fs.f_flags & ST_RDONLY) != 0) {
		(void)umount2(mount, 0);
	}
	fd = open(mount, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd >= 0 && ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0) {
		flags &= ~FS_IMMUTABLE_FL;
		(void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
	}
	(void)close(fd);
}

/* ---- Either ------------------------------------------------------------ */

void service_init(struct service *out, const struct layout *layout,
		  const struct arguments *args)
{
	clear_settings_in_environment();
	out->layout = layout;
	out->uses_systemd = args->config == NULL &&
			    access("/run/systemd/system", F_OK) == 0 &&
			    SYSTEMCTL(NULL, "cat") == 0;
}

int service_bootstrap(const struct service *service, struct err *err)
{
	const int rv = start_daemon(service->layout, "--bootstrap", err);

	if (rv == 0) {
		stop_daemon(service->layout);
	}
	return rv;
}

int service_redirect(const struct service *service, const char *members,
		     struct err *err)
{
	char option[sizeof("--join=") + INVITATION_LIST_MAX];

	if (service->uses_systemd) {
		(void)SYSTEMCTL(NULL, "stop");
	}
	stop_daemon(service->layout);
	(void)snprintf(option, sizeof(option), "--join=%s", members);
	return start_daemon(service->layout, option, err);
}

int service_start(const struct service *service, struct err *err)
{
	const struct layout *l = service->layout;

	if (service->uses_systemd) {
		return start_unit(l, err);
	}
	if (dir_lock_holder(l->data_dir) != 0 ||
	    start_daemon(l, NULL, err) == 0) {
		return 0;
	}
	/* The daemon of another command may have come first. */
	return dir_lock_holder(l->data_dir) != 0 ? 0 : -EIO;
}

void service_stop(const struct service *service)
{
	if (!service->uses_systemd) {
		stop_daemon(service->layout);
		return;
	}
	(void)SYSTEMCTL(NULL, "disable", "--now");
	(void)SYSTEMCTL(NULL, "reset-failed");
	unprotect(service->layout->mount);
}

void service_explain(const struct service *service)
{
	if (!service->uses_systemd) {
		output_note("No service starts it after a boot. The command "
			    "is: huffleraft --keep-mount --config %s",
			    service->layout->config);
	}
}
