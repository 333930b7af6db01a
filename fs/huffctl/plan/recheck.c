/* Compares the touched files with their state in the plan; see recheck.h. */
#include "fs/huffctl/plan/recheck.h"

#include <errno.h>
#include <string.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/plan/planner.h"
#include "fs/huffctl/plan/probe.h"

void recheck_note_files(struct planner *p)
{
	for (const struct old_file *old = p->old_files;
	     old != NULL && restores_past(p); old = old->hh.next) {
		if (old->is_rechecked) {
			p->plan.files_n++;
			(void)fwrite(old, sizeof(*old), 1, p->plan.files);
			(void)fwrite(old->path, strlen(old->path) + 1, 1,
				     p->plan.files);
		}
	}
}

static bool has_changed(struct planner *p, const char *path,
			const struct old_file *was, const struct old_file *now)
{
	if (now == NULL) {
		/* Without a revision to compare, the edit's guard decides. */
		return was->revision != 0;
	}
	if (now->ino != was->ino || now->links > was->links ||
	    !source_has_same_access(&now->attr, &was->attr) ||
	    (was->moves && now->ctime_ns != was->ctime_ns)) {
		return true;
	}
	return was->revision != 0 &&
	       was->revision != present_revision(p, path, now);
}

static int64_t compare(struct mount_call *call)
{
	const struct plan *plan = call->ctx;
	const struct arguments args = {.mount = call->mount};
	struct planner p = {
		.args = &args,
		.source = {.memory_max = UINT64_MAX, .err = &p.err},
	};
	struct old_file was;
	struct old_file *now;
	char *path = NULL;
	size_t size = 0;
	int rv = present_open(&p);

	if (rv == 0) {
		rv = spool_rewind(plan->files, &p.err);
	}
	while (rv == 0 && fread(&was, sizeof(was), 1, plan->files) == 1 &&
	       getdelim(&path, &size, '\0', plan->files) > 0) {
		rv = present_find(&p, path, &now);
		if (rv == 0 && has_changed(&p, path, &was, now)) {
			rv = FAIL_WITH(
				-ECANCELED, &p.err, ERR_EXIT_COMPARISON,
				"not applied: \"%.300s\" is not as it was "
				"when the list was made",
				path);
		}
	}
	free(path);
	if (ferror(plan->files) || (rv == 0 && !feof(plan->files))) {
		rv = spool_explain(-EIO, &p.err);
	} else if (probe_error() != 0) {
		rv = present_fail_probe(&p);
	}
	call->err = p.err;
	return rv;
}

int recheck_files(const char *mount, struct plan *plan, struct err *err)
{
	if (plan->files_n == 0) {
		return 0;
	}
	return (int)control_read(mount, ".stale", compare, plan, err);
}
