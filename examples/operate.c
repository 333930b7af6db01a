/*
 * Operating a cluster of programs: two functions to copy into a program that
 * has opened a node. Each returns 0 or a negative errno value.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <huffleraft.h>

/* Prints each member's address, role and state on a line. */
int print_members(struct huffle_node *node, FILE *out);

/*
 * Replaces `path` with a private file, but only once the backup is complete.
 * Any error of that file is -EBADFD, with its cause in errno.
 */
int save_backup(struct huffle_node *node, const char *path);

int print_members(struct huffle_node *node, FILE *out)
{
	struct huffle_member *members = NULL;
	const int rv = huffle_members(node, &members);

	for (const struct huffle_member *m = members; m != NULL; m = m->next) {
		const char *role = m->is_learner ? "learner" : "joining";

		if (m->is_voter) {
			role = m->is_witness ? "witness" : "voter";
		}
		(void)fprintf(out, "%s %s %s\n", m->address, role,
			      m->is_reachable ? "ok" : "unreachable");
	}
	free(members);
	return rv;
}

static int sync_directory(const char *path)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	int rv;

	if (fd < 0) {
		return -EBADFD;
	}
	rv = fsync(fd) == 0 ? 0 : -EBADFD;
	(void)close(fd);
	return rv;
}

int save_backup(struct huffle_node *node, const char *path)
{
	char temporary[PATH_MAX + 8];
	int cause;
	int fd;
	int rv;

	(void)snprintf(temporary, sizeof(temporary), "%s.XXXXXX", path);
	fd = mkstemp(temporary); /* It has the mode 0600. */
	if (fd < 0) {
		return -EBADFD;
	}
	(void)fcntl(fd, F_SETFD, FD_CLOEXEC);
	rv = huffle_backup(node, fd);
	if (rv == 0 && rename(temporary, path) != 0) {
		rv = -EBADFD;
	}
	cause = errno;
	(void)close(fd);
	if (rv != 0) {
		(void)unlink(temporary);
		errno = cause;
		return rv;
	}
	return sync_directory(dirname(temporary));
}
