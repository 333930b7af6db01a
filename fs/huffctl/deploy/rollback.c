/*
 * Rolls a switch back; see rule 10 in deployment.h. The listing `before`
 * describes the affected paths as they were, and `kept` has the files that the
 * switch displaces. They are hard links, so they keep local edits and need no
 * space for their data.
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/deploy/edit.h"

/* The bases before and after the switch, and the space for a rollback. */
#define KEPT_BASE    WORK_KEPT "/" WORK_BASE
#define KEPT_STAGED  WORK_KEPT "/" WORK_STAGED_LIST
#define KEPT_RESERVE WORK_KEPT "/" WORK_RESERVE

static bool is_same_file(int a_root, const char *a, int b_root, const char *b)
{
	struct stat first;
	struct stat second;

	return path_stat_below(a_root, a, &first) == 0 &&
	       path_stat_below(b_root, b, &second) == 0 &&
	       first.st_ino == second.st_ino;
}

/*
 * Returns whether the switch replaces or removes the local path. That includes
 * the local files in a directory that a file replaces.
 */
static bool is_displaced(const char *path, const struct list *staged,
			 const struct list *base, const struct list *local)
{
	const struct item *next = list_find(staged, path);

	if (next != NULL || list_find(base, path) != NULL) {
		return next == NULL || next->is_due;
	}
	while (next == NULL) {
		path = list_parent(local, path)->path;
		next = list_find(staged, path);
	}
	return next->is_due && !S_ISDIR(next->mode);
}

/*
 * Completes the item, and links its file into `kept`. Returns false if that was
 * removed since the scan.
 */
static bool keep(struct item *it, struct parent *in)
{
	const char *name;
	const int parent = item_enter_parent(in, it->path, &name);
	const char *to;

	if (!item_refresh(it, parent)) {
		return false;
	}
	to = stage_path(WORK_KEPT, it);
	if (S_ISDIR(it->mode)) {
		item_copy(it, parent, name, to);
	} else if (linkat(parent, name, AT_FDCWD, to, 0) != 0 &&
		   errno != ENOENT) {
		step_must_syscall(-1, "keep", it->path);
	}
	return true;
}

void rollback_prepare(const struct deployment *d, const struct list *staged)
{
	struct list base = stage_load_base(staged);
	const struct list local = place_scan(d, LIST_TYPES);
	struct parent parent = {.root = local.fd};
	struct list before = {0};

	rollback_discard();
	step_must_syscall(mkdir(WORK_KEPT, 0700), "write to", d->work);
	LIST_EACH (it, &local) {
		if (is_displaced(it->path, staged, &base, &local)) {
			it->is_due = keep(it, &parent);
		}
		if (it->is_due || list_find(staged, it->path) != NULL) {
			list_append(&before, *it, it->path);
		}
	}
	/*
	 * If this switch creates the directory, a rollback keeps it, because
	 * the reload command runs in it.
	 */
	if (local.n == 0) {
		list_append(&before, (struct item){.mode = S_IFDIR}, ".");
	} else if (base.origin == staged->origin) {
		step_must_syscall(link(WORK_BASE, KEPT_BASE), "write to",
				  d->work);
	} else if (base.n > 0) {
		/* After a rollback, a corrected edit needs no second reset. */
		base.origin = staged->origin;
		list_save(&base, KEPT_BASE);
	}
	step_must_syscall(link(WORK_STAGED_LIST, KEPT_STAGED), "write to",
			  d->work);
	work_reserve(d, KEPT_RESERVE, &before);
	step_sync();
	list_save(&before, WORK_BEFORE);
}

bool rollback_is_possible(void)
{
	return work_has(WORK_BEFORE) && work_has(WORK_RELOAD) &&
	       is_same_file(AT_FDCWD, KEPT_STAGED, AT_FDCWD, WORK_BASE);
}

void rollback_discard(void)
{
	remove_tree(WORK_BEFORE);
	remove_tree(WORK_KEPT);
}

void rollback_commit(void *deployment)
{
	const struct deployment *d = deployment;

	(void)!truncate(KEPT_RESERVE, 0);
	edit_fail(d);
	work_rename(d, WORK_BEFORE, WORK_ROLLBACK);
	work_sync(d);
	rollback_finish(d);
}

/*
 * Removes the saved copies of the files that the rollback has restored. Each
 * retry would otherwise add another copy.
 */
static void drop_saved_links(int root)
{
	const struct list saved = list_scan(
		path_open(".", WORK_SAVED, O_RDONLY), WORK_SAVED, LIST_TYPES);

	for (size_t i = saved.n; i-- > 1;) {
		const struct item *it = &saved.items[i]; /* ./0001/PATH */
		const char *slash = strchr(it->path + strlen("./"), '/');
		const char *name;
		const int parent = item_open_parent(saved.fd, it->path, &name);

		if (S_ISDIR(it->mode)) {
			/* This fails, as intended, unless it is empty. */
			(void)unlinkat(parent, name, AT_REMOVEDIR);
		} else if (slash != NULL &&
			   is_same_file(parent, name, root, slash + 1)) {
			(void)unlinkat(parent, name, 0);
		}
		(void)close(parent);
	}
}

void rollback_finish(const struct deployment *d)
{
	struct switching s = {.next = list_load(WORK_ROLLBACK),
			      .stage = WORK_KEPT,
			      .renews_times = true};

	if (s.next.n == 0) {
		return;
	}
	s.base = list_load(KEPT_STAGED);
	switch_directory(d, &s);
	drop_saved_links(s.root);
	remove_tree(WORK_BASE);
	if (work_has(KEPT_BASE)) {
		step_must_syscall(link(KEPT_BASE, WORK_BASE), "write to",
				  d->work);
	}
	work_sync(d);
	step_must_syscall(unlink(WORK_ROLLBACK), "write to", d->work);
	work_sync(d);
	rollback_discard();
}
