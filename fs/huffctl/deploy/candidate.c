/* Builds what the directory would become, and checks it; see rule 5. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"

static const char *candidate_path(const struct item *it)
{
	static char path[PATH_MAX];

	(void)snprintf(path, sizeof(path), "candidate%s", it->path + 1);
	return path;
}

/* Sets is_due in `local` for what the switch would leave in place. */
static void mark_survivors(const struct list *local, const struct list *base,
			   const struct list *offer)
{
	LIST_EACH (it, local) {
		const struct item *parent = list_parent(local, it->path);
		const struct item *shared = list_find(offer, it->path);

		if (parent != NULL && !parent->is_due) {
			continue;
		}
		if (shared == NULL) {
			it->is_due = S_ISDIR(it->mode) ||
				     list_find(base, it->path) == NULL;
		} else if (!shared->is_due) {
			it->is_due = true;
		} else if (S_ISDIR(shared->mode) && S_ISDIR(it->mode)) {
			*it = *shared;
		}
	}
}

static void build(const struct deployment *d, const struct list *local)
{
	const struct list offer = list_load("offer");
	const struct list base = stage_load_base(&offer);

	mark_survivors(local, &base, &offer);
	LIST_EACH (it, local) {
		if (it->is_due && (S_ISREG(it->mode) || S_ISDIR(it->mode) ||
				   S_ISLNK(it->mode))) {
			place_check_room(d, it->size);
			item_copy(it, local->fd, it->path, candidate_path(it));
		}
	}
	LIST_EACH (it, &offer) {
		const struct item *kept = list_find(local, it->path);
		const char *name;

		if (!it->is_due || (kept != NULL && kept->is_due)) {
			continue;
		}
		/* A local parent may have become a link since the staging. */
		(void)close(step_check(
			item_open_parent(AT_FDCWD, candidate_path(it), &name),
			"copy", it->path));
		place_check_room(d, it->size);
		item_copy(it, AT_FDCWD, stage_path("stage", it),
			  candidate_path(it));
	}
	for (size_t i = local->n; i-- > 0;) {
		const struct item *it = &local->items[i];

		if (it->is_due && list_find(&base, it->path) != NULL &&
		    list_find(&offer, it->path) == NULL) {
			(void)rmdir(candidate_path(it));
		}
	}
}

void candidate_check(void *deployment)
{
	const struct deployment *d = deployment;
	struct list local;
	struct err err;
	bool passes;

	if (d->check[0] == '\0') {
		return;
	}
	local = place_scan(d);
	list_delete("candidate");
	build(d, &local);
	if (local.n == 0) { /* The candidate needs a mount point. */
		step_call(mkdir(d->directory, 0700), "create", d->directory);
	}
	passes = shell_run(d, d->check, "candidate", &err);
	if (local.n == 0) {
		(void)rmdir(d->directory);
	}
	if (!passes) {
		step_fail(ERR_EXIT_FAILURE, "rejected %" PRIu64 ": %s",
			  d->offered, err.text);
	}
}
