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

/* Replaces `path` with a private file, but only once the backup is complete. */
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
		return -errno;
	}
	rv = fsync(fd) == 0 ? 0 : -errno;
	(void)close(fd);
	return rv;
}

int save_backup(struct huffle_node *node, const char *path)
{
	char temporary[PATH_MAX];
	int fd;
	int rv;

	if (snprintf(temporary, PATH_MAX, "%s.XXXXXX", path) >= PATH_MAX) {
		return -ENAMETOOLONG;
	}
	fd = mkstemp(temporary); /* It has the mode 0600. */
	if (fd < 0) {
		return -errno;
	}
	(void)fcntl(fd, F_SETFD, FD_CLOEXEC);
	rv = huffle_backup(node, fd);
	if (rv == -EBADFD || (rv == 0 && rename(temporary, path) != 0)) {
		rv = -errno;
	}
	(void)close(fd);
	if (rv != 0) {
		(void)unlink(temporary);
		return rv;
	}
	return sync_directory(dirname(temporary));
}
