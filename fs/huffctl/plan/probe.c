/* Keeps the first failed call behind a question about a file; see probe.h. */
#include "fs/huffctl/plan/probe.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

static int first_error;
static char first_path[PATH_MAX];

static bool describes_file(int error)
{
	switch (error) {
	case ENOENT:
	case ENAMETOOLONG:
	case ENODATA: /* The attribute is absent, or the tree is not kept. */
	case ESTALE:  /* The file or its tree has gone meanwhile. */
	case EFBIG:   /* The contents are not kept. */
	case EACCES:
	case ENOTDIR:
	case EISDIR:
	case ELOOP:
	case ENXIO:
		return true;
	default:
		return false;
	}
}

void probe_note_error(const char *path, int error)
{
	if (first_error == 0 && !describes_file(error)) {
		first_error = error;
		(void)snprintf(first_path, sizeof(first_path), "%s", path);
	}
}

int probe_error(void)
{
	return -first_error;
}

const char *probe_error_path(void)
{
	return first_path;
}
