/* Encodes, writes and judges a registration; see registration.h. */
#include "fs/huffctl/deploy/registration.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/client/control.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/text.h"

/* deploy run takes commands that deploy add refuses. Leave those out. */
static json_t *encode_command(const char *command)
{
	return strlen(command) < PATH_MAX ? json_string(command) : NULL;
}

json_t *registration_encode(const struct deployment *d, const char *member)
{
	return json_pack(
		"{s:s, s:s, s:s, s:o*, s:o*, s:s, s:I, s:b}", "directory",
		d->directory, "source", d->source.relative, "name", member,
		"check", encode_command(d->check), "reload",
		encode_command(d->reload), "service", d->service, "timeout_ms",
		(json_int_t)d->timeout_ms, "one_at_a_time", d->takes_turns);
}

/*
 * Returns the file's revision if it is intact, and otherwise 0. A change of the
 * owner, the mode or a name could hide an earlier write of another user, and
 * makes the file's two times differ.
 */
static uint64_t intact_revision(int dir, const char *name)
{
	const int fd = path_open_below(dir, name, O_RDONLY | O_NONBLOCK);
	char author[REPORT_LINE_MAX] = "";
	char revision[REPORT_WORD_MAX] = "";
	struct stat st;

	if (fd == -ENOENT || fd == -ELOOP) {
		return 0;
	}
	step_must_errno(fd, "read the report", name);
	step_must_syscall(fstat(fd, &st), "read the report", name);
	step_must_syscall(fgetxattr(fd, "user.huffleraft.mod_by", author,
				    sizeof(author) - 1),
			  "read the report", name);
	step_must_syscall(fgetxattr(fd, "user.huffleraft.rev", revision,
				    sizeof(revision) - 1),
			  "read the report", name);
	(void)close(fd);
	if (st.st_mode != (S_IFREG | 0600) || st.st_uid != 0 ||
	    st.st_nlink != 1 || st.st_mtim.tv_sec != st.st_ctim.tv_sec ||
	    st.st_mtim.tv_nsec != st.st_ctim.tv_nsec ||
	    fnmatch("* uid=0", author, 0) != 0) {
		return 0;
	}
	return strtoull(revision, NULL, 10);
}

static bool copy_text(char out[PATH_MAX], const char *text)
{
	return snprintf(out, PATH_MAX, "%s", text) < PATH_MAX;
}

void registration_decode(int dir, const char *name, json_t *json,
			 struct registration *out)
{
	const char *member;
	const char *check;
	const char *reload;
	const char *service;
	json_int_t timeout_ms;
	int takes_turns;

	(void)sscanf(name, "./%16[0-9a-f]", out->id);
	if (json_unpack(json, "{s:s}", "name", &member) == 0) {
		(void)text_escape(out->name, sizeof(out->name), member,
				  strlen(member), TEXT_MESSAGE);
	}
	if (json_unpack(json, "{s:s, s:s, s:s, s:I, s:b}", "check", &check,
			"reload", &reload, "service", &service, "timeout_ms",
			&timeout_ms, "one_at_a_time", &takes_turns) != 0) {
		return;
	}
	out->revision = intact_revision(dir, name);
	out->has_arguments = copy_text(out->check, check) &&
			     copy_text(out->reload, reload) &&
			     copy_text(out->service, service);
	out->timeout_ms = (uint64_t)timeout_ms;
	out->takes_turns = takes_turns;
}

struct writing {
	int dir;
	const char *name;
	const char *text;
	bool is_intact;
};

static int write_registration(const void *writing, struct err *)
{
	const struct writing *w = writing;
	int fd;
	int rv;

	/* Another user may have it open. */
	if (!w->is_intact && unlinkat(w->dir, w->name, 0) != 0 &&
	    errno != ENOENT) {
		return -errno;
	}
	/* The mount makes the open and the first write one change. */
	(void)umask(077);
	fd = openat(w->dir, w->name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW,
		    0600);
	rv = fd < 0 ? -errno : file_write_all(fd, w->text, strlen(w->text));
	return rv == 0 && close(fd) != 0 ? -errno : rv;
}

int registration_store(const char *mount, int dir, const char *name,
		       const json_t *old, const json_t *json, struct err *err)
{
	const struct writing w = {dir, name, json_dumps(json, 0),
				  intact_revision(dir, name) != 0};
	const struct control_change change = {.action = CONTROL_CALL,
					      .file = name,
					      .subject = name,
					      .call = write_registration,
					      .ctx = &w};

	CHECK(w.text != NULL);
	if (w.is_intact && json_equal(old, json)) {
		return 0;
	}
	return control_apply(mount, &change, err);
}
