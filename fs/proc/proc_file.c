/* Reads and parses a thread's files in /proc. Any of these reads can block. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/proc/caller_i.h"

/* Reads a small /proc file as a string, and truncates a longer one. */
static int read_text(const char *path, char text[PROC_TEXT_MAX])
{
	ssize_t n;
	int rv;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	text[0] = '\0';
	if (fd < 0) {
		return -errno;
	}
	n = read(fd, text, PROC_TEXT_MAX - 1);
	rv = n < 0 ? -errno : 0;
	(void)close(fd);
	text[n < 0 ? 0 : n] = '\0';
	return rv;
}

const char *proc_find_line(const char *text, const char *key)
{
	size_t len = strlen(key);
	const char *at = text;

	while (at != NULL) {
		if (strncmp(at, key, len) == 0) {
			return at + len + strspn(at + len, " \t");
		}
		at = strchr(at, '\n');
		at = at == NULL ? NULL : at + 1;
	}
	return NULL;
}

/*
 * Reads a status file without its Groups line. That line can list thousands of
 * groups, which would push the later fields out of the buffer.
 */
static int read_status_file(const char *path, char text[PROC_TEXT_MAX])
{
	char *line = NULL;
	size_t size = 0;
	size_t len = 0;
	FILE *f;
	int rv;

	text[0] = '\0';
	f = fopen(path, "re");
	if (f == NULL) {
		return -errno;
	}
	while (len < PROC_TEXT_MAX && getline(&line, &size, f) > 0) {
		if (proc_find_line(line, "Groups:") == NULL) {
			len += (size_t)snprintf(text + len, PROC_TEXT_MAX - len,
						"%s", line);
		}
	}
	rv = len == 0 || ferror(f) ? -EIO : 0;
	free(line);
	(void)fclose(f);
	return rv;
}

/*
 * Returns true if /proc belongs to the daemon's pid namespace. In the /proc of
 * an outer namespace, a caller's pid names an unrelated process.
 */
static bool proc_is_ours(void)
{
	static atomic_bool confirmed;
	char text[PROC_TEXT_MAX];

	if (!atomic_load(&confirmed) &&
	    read_status_file("/proc/self/status", text) == 0) {
		/* NSpid lists one pid per nested namespace. */
		const char *pids = proc_find_line(text, "NSpid:");

		atomic_store(&confirmed,
			     pids == NULL ||
				     pids[strcspn(pids, "\t\n")] != '\t');
	}
	return atomic_load(&confirmed);
}

bool proc_path(pid_t tid, const char *name, char path[PROC_PATH_MAX])
{
	(void)snprintf(path, PROC_PATH_MAX, "/proc/%d/%s", (int)tid, name);
	return tid > 0 && proc_is_ours();
}

int proc_read(pid_t tid, const char *name, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	text[0] = '\0';
	return proc_path(tid, name, path) ? read_text(path, text) : -ENOENT;
}

long proc_stat_field(pid_t tid, const char *name, int wanted)
{
	char text[PROC_TEXT_MAX];
	const char *at;

	(void)proc_read(tid, name, text); /* On error the text is empty. */
	at = strrchr(text, ')');          /* The end of field 2, the name. */
	for (int field = 2; at != NULL && field < wanted; field++) {
		at = strchr(at + 1, ' ');
	}
	return at == NULL ? -1 : strtol(at, NULL, 10);
}

int proc_read_status(pid_t tid, char text[PROC_TEXT_MAX])
{
	char path[PROC_PATH_MAX];

	return proc_path(tid, "status", path) ? read_status_file(path, text)
					      : -ENOENT;
}

pid_t proc_read_pid(pid_t tid, const char *key)
{
	char text[PROC_TEXT_MAX];
	const char *value = proc_read_status(tid, text) == 0
				    ? proc_find_line(text, key)
				    : NULL;

	return value == NULL ? 0 : (pid_t)strtol(value, NULL, 10);
}

/* Returns the number of a namespace of the thread, such as "ns/user", or 0. */
static uint64_t namespace_of(pid_t tid, const char *name)
{
	char path[PROC_PATH_MAX];
	char text[PROC_PATH_MAX] = "";
	const char *number;

	/* "user:[4026531837]". */
	if (!proc_path(tid, name, path) ||
	    readlink(path, text, sizeof(text) - 1) < 0) {
		return 0;
	}
	number = strchr(text, '[');
	return number == NULL ? 0 : strtoull(number + 1, NULL, 10);
}

bool proc_shares_namespace(pid_t tid, const char *name, _Atomic uint64_t *ours)
{
	if (*ours == 0) {
		*ours = namespace_of(getpid(), name);
	}
	return *ours != 0 && namespace_of(tid, name) == *ours;
}
