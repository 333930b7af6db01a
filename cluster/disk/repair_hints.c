/* Reads and writes the hint files for database repair; see repair_hints.h. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/repair_hints.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum {
	NAME_BYTES = 64,
	PATH_BYTES = DATADIR_PATH_MAX + NAME_BYTES,
	ID_DIGITS = 16,
	/* "member ", the id, a space, the newline. */
	LINE_MAX_LEN = 7 + ID_DIGITS + 2 + DATADIR_ADDRESS_MAX,
	TEXT_MAX =
		REPAIR_HINTS_MEMBERS_MAX * LINE_MAX_LEN + FILE_CHECKSUM_LEN + 1,
};

#define MEMBERS      "members"
#define CORRUPT_MARK "damaged"

static void path_of(char out[PATH_BYTES], const struct datadir *datadir,
		    const char *name)
{
	(void)snprintf(out, PATH_BYTES, "%s/%s", datadir->path, name);
}

/* Reads a hint file. Errors: -ENOENT, -EBADMSG, -EIO... */
static int load(const struct datadir *datadir, const char *name,
		char text[TEXT_MAX])
{
	char path[PATH_BYTES];

	path_of(path, datadir, name);
	return file_read_checksummed(path, text, TEXT_MAX);
}

/* ---- Members ---------------------------------------------------------- */

static size_t format_members(const struct repair_hints_members *members,
			     char text[TEXT_MAX])
{
	size_t len = 0;

	CHECK(members->n <= REPAIR_HINTS_MEMBERS_MAX);
	text[0] = '\0';
	for (unsigned i = 0; i < members->n; i++) {
		len += (size_t)snprintf(text + len, TEXT_MAX - len,
					"member %016" PRIx64 " %s\n",
					members->members[i].id,
					members->members[i].address);
	}
	return len;
}

int repair_hints_save_members(const struct datadir *datadir,
			      const struct repair_hints_members *members)
{
	char path[PATH_BYTES];
	char text[TEXT_MAX];
	size_t len = file_add_checksum(text, sizeof(text),
				       format_members(members, text));

	path_of(path, datadir, MEMBERS);
	return file_replace(path, text, len);
}

/*
 * Parses one line and returns the next, or NULL. Checks only the length: the
 * caller validates the rest by formatting the result again and comparing.
 */
static const char *parse_member(const char *line,
				struct repair_hints_member *out)
{
	const char *end = strchr(line, '\n');
	const char *address = line + 7 + ID_DIGITS + 1;
	size_t len;

	if (end == NULL || end <= address) {
		return NULL;
	}
	len = (size_t)(end - address);
	if (len >= sizeof(out->address)) {
		return NULL;
	}
	out->id = strtoull(line + 7, NULL, 16);
	memcpy(out->address, address, len);
	out->address[len] = '\0';
	return end + 1;
}

int repair_hints_load_members(const struct datadir *datadir,
			      struct repair_hints_members *out)
{
	struct repair_hints_members members = {0};
	char text[TEXT_MAX] = "";
	char expected[TEXT_MAX];
	const char *line = text;
	int rv = load(datadir, MEMBERS, text);

	if (rv != 0) {
		return rv;
	}
	while (line != NULL && *line != '\0' &&
	       members.n < REPAIR_HINTS_MEMBERS_MAX) {
		line = parse_member(line, &members.members[members.n]);
		members.n++;
	}
	if (line == NULL) {
		return -EBADMSG;
	}
	(void)format_members(&members, expected);
	if (strcmp(expected, text) != 0) {
		return -EBADMSG;
	}
	*out = members;
	return 0;
}

/* ---- Corruption ------------------------------------------------------- */

static const char *base_name(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash == NULL ? path : slash + 1;
}

void repair_hints_mark_corrupt(const struct datadir *datadir, const char *db,
			       const char *reason)
{
	char path[PATH_BYTES];
	char tmp[PATH_BYTES];
	char text[TEXT_MAX];
	size_t len;
	int rv;
	int fd;

	len = (size_t)snprintf(text, sizeof(text), "%.*s\n%.*s\n", NAME_BYTES,
			       base_name(db), ERR_TEXT_MAX, reason);
	for (size_t i = strcspn(text, "\n") + 1; i + 1 < len; i++) {
		if (text[i] == '\n') {
			text[i] = ' ';
		}
	}
	len = file_add_checksum(text, sizeof(text), len);
	path_of(path, datadir, CORRUPT_MARK);
	path_of(tmp, datadir, CORRUPT_MARK ".tmp");
	fd = open(tmp, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
		  0600);
	if (fd < 0) {
		return;
	}
	rv = file_write(fd, text, len, 0);
	if (close(fd) != 0 || rv != 0 || rename(tmp, path) != 0) {
		(void)unlink(tmp);
	}
}

bool repair_hints_is_corrupt(const struct datadir *datadir, struct err *err)
{
	char text[TEXT_MAX];
	char *reason;

	if (load(datadir, CORRUPT_MARK, text) != 0) {
		return false;
	}
	reason = strchr(text, '\n');
	if (reason == NULL) {
		return false;
	}
	*reason++ = '\0';
	reason[strcspn(reason, "\n")] = '\0';
	if (strcmp(text, base_name(datadir->db)) != 0) {
		return false; /* The marked database has been replaced. */
	}
	err_set(err, ERR_EXIT_CORRUPT, "%s", reason);
	return true;
}
