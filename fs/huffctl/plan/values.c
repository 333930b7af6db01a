/* Reads values from the plan's spool or from .rev; see values.h. */
#include "fs/huffctl/plan/values.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "store/format/command.h"

/* Returns the spool that has the edit's value. */
static int spool_of(const struct values *v, const struct plan_edit *edit)
{
	return edit->tree != 0 ? v->copies : v->plan->values;
}

static bool is_zero(const char *buf, size_t len)
{
	return buf[0] == 0 && memcmp(buf, buf + 1, len - 1) == 0;
}

/*
 * Copies a part of the value from .rev to `offset` in `to`. Fills `err` only if
 * reading fails. A file in .rev reports no holes, so an upload skips the pieces
 * that are all zeros.
 */
static int copy_past(const struct values *v, const struct plan_edit *edit,
		     struct spool_range part, int to, uint64_t offset,
		     struct err *err)
{
	static char buf[COMMAND_DATA_MAX];
	static struct cursor cursor;
	char path[PATH_MAX];
	int fd = cursor_select(&cursor, v->mount, edit->tree);
	int write_error = 0;
	int rv;

	(void)snprintf(path, sizeof(path), "%.*s", (int)edit->step.path_len,
		       edit->text);
	if (fd == 0 && (fd = open(cursor_enter(&cursor, path), O_RDONLY)) < 0) {
		fd = -errno;
	}
	rv = MIN(fd, 0);
	for (uint64_t at = 0; rv == 0 && write_error == 0 && at < part.len;
	     at += sizeof(buf)) {
		const uint64_t len = MIN(part.len - at, sizeof(buf));

		rv = spool_read(fd, buf,
				(struct spool_range){part.offset + at, len});
		if (rv == 0 && !(edit->is_upload && is_zero(buf, len))) {
			write_error = spool_write(
				to, buf,
				(struct spool_range){offset + at, len});
		}
	}
	(void)close(fd);
	if (rv == 0) {
		return write_error;
	}
	return FAIL_WITH(-EIO, err, ERR_EXIT_FAILURE,
			 "\"%.300s\" at revision %" PRIu64 ": %s", path,
			 edit->tree,
			 rv == -EFBIG || rv == -ENODATA || rv == -ESTALE
				 ? "it is no longer kept"
				 : strerror(-rv));
}

static int copy_value(const struct values *v, const struct plan_edit *edit,
		      struct err *err)
{
	const struct spool_range all = {0, edit->step.value_len};
	const int rv = copy_past(v, edit, all, v->copies, edit->offset, err);

	return rv != 0 && err->text[0] == '\0' ? spool_explain(rv, err) : rv;
}

static int64_t copy_unheld(struct mount_call *call)
{
	const struct values *v = call->ctx;
	struct plan *plan = v->plan;
	struct plan_edit edit;
	int rv;

	if (ftruncate(v->copies, (off_t)plan->totals.copied_bytes) != 0) {
		return spool_explain(-errno, &call->err);
	}
	rv = spool_rewind(plan->edits, &call->err);
	for (uint64_t i = 0; rv == 0 && i < plan->totals.edits; i++) {
		rv = plan_read(plan, &edit, &call->err);
		if (rv == 0 && plan_copies_first(plan, &edit)) {
			rv = copy_value(v, &edit, &call->err);
		}
	}
	return rv;
}

static bool in_held_tree(const struct values *v, const struct plan_edit *edit)
{
	return edit->tree != 0 && !plan_copies_first(v->plan, edit);
}

static int64_t copy_held(struct mount_call *call)
{
	const struct values *v = call->ctx;
	int rv = 0;

	for (size_t i = 0; rv == 0 && i < v->n; i++) {
		if (in_held_tree(v, &v->edits[i]) && !v->edits[i].is_upload) {
			rv = copy_value(v, &v->edits[i], &call->err);
		}
	}
	return rv;
}

int values_open(struct values *v, const char *mount, struct plan *plan,
		struct err *err)
{
	*v = (struct values){
		.mount = mount, .plan = plan, .copies = spool_create_file()};
	if (v->copies < 0) {
		return spool_explain(v->copies, err);
	}
	if (plan->totals.copied_bytes == 0) {
		return 0;
	}
	return (int)control_read(mount, ".rev", copy_unheld, v, err);
}

void values_close(struct values *v)
{
	(void)close(v->copies);
}

int values_fetch(struct values *v, struct plan_edit *edits, size_t n,
		 struct err *err)
{
	uint64_t end = v->plan->totals.copied_bytes;

	v->edits = edits;
	v->n = n;
	for (size_t i = 0; i < n; i++) {
		if (in_held_tree(v, &edits[i]) && !edits[i].is_upload) {
			edits[i].offset = end;
			end += edits[i].step.value_len;
		}
	}
	if (end == v->plan->totals.copied_bytes) {
		return 0;
	}
	return (int)control_read(v->mount, ".rev", copy_held, v, err);
}

int values_read(const struct values *v, const struct plan_edit *edit, void *out)
{
	const struct spool_range range = {edit->offset, edit->step.value_len};

	return spool_read(spool_of(v, edit), out, range);
}

int values_copy(const struct values *v, const struct plan_edit *edit,
		struct spool_range part, int to, struct err *err)
{
	const struct spool_range range = {edit->offset + part.offset, part.len};
	int failed = to;
	int rv;

	if (in_held_tree(v, edit)) {
		return copy_past(v, edit, part, to, part.offset, err);
	}
	rv = spool_copy(spool_of(v, edit), range, to, part.offset, &failed);
	return rv != 0 && failed != to ? spool_explain(rv, err) : rv;
}
