/* Lists a deployment's source through .ctl/tree; see rule 4 in deployment.h. */
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/param.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/deploy/deployment.h"

struct reader reader_open(const struct path *path, uint64_t revision)
{
	struct reader r = {.path = path, .revision = revision};
	const int rv = tree_open(&r.stream, path->mount);
	struct err err;

	if (rv != 0) {
		step_must(control_explain_read(path->mount, TREE_FILE, rv,
					       time(NULL), &err),
			  &err);
	}
	r.stream->skips_git = true;
	return r;
}

int reader_select(const struct reader *r, int64_t value_max, const char *path)
{
	int rv = tree_request(r->stream, r->revision, value_max, path);

	if (rv == 0) {
		rv = tree_next(r->stream);
	}
	return MIN(rv, 0);
}

/*
 * Removes from `top` any access that a parent of the source denies. Returns
 * true if it removed some.
 */
static bool restrict_to_parent_access(struct item *top, const struct reader *r)
{
	const struct tree_record *dir = &r->stream->record;
	const char *path = r->path->relative;
	const struct item given = *top;

	for (size_t len = 0; path[len] != '\0';
	     len += 1 + strcspn(path + len + 1, "/")) {
		char parent[PATH_MAX];

		(void)snprintf(parent, sizeof(parent), "%.*s", (int)len, path);
		step_must_errno(
			reader_select(r, TREE_TOP_ONLY, len > 0 ? parent : "."),
			"read a parent of", path);
		if ((dir->mode & S_IXGRP) != 0 && (dir->mode & S_IXOTH) != 0) {
			continue;
		}
		top->mode &= ~(uint64_t)S_IRWXO;
		if ((dir->mode & S_IXGRP) == 0 || dir->gid != top->gid) {
			top->mode &= ~(uint64_t)S_IRWXG;
		}
		if (dir->uid != top->uid) {
			top->uid = 0;
		}
	}
	return !item_equals(top, &given);
}

/*
 * Returns whether the item is deployed. Vim's swap file, and the link with
 * which Emacs, joe and mcedit lock a file, are left out, because typing in an
 * editor would otherwise reload the service.
 */
static bool is_copied(const struct item *it)
{
	if (S_ISREG(it->mode)) {
		return fnmatch("/.*.sw[nop]", strrchr(it->path, '/'), 0) != 0;
	}
	if (S_ISLNK(it->mode)) {
		return fnmatch("/.#*", strrchr(it->path, '/'), 0) != 0;
	}
	return item_can_be_copied(it);
}

struct list reader_list(const struct reader *r)
{
	int rv = reader_select(r, 0, r->path->relative);
	struct list tree = {.fd = -1};
	char label[2 * PATH_MAX];
	size_t n = 0;

	(void)snprintf(label, sizeof(label), "%s/%s", r->path->mount,
		       r->path->relative);
	if (rv == -ENOENT) {
		return tree;
	}
	if (rv == -ENOTDIR || (rv == 0 && !S_ISDIR(r->stream->record.mode))) {
		step_fail(ERR_EXIT_FAILURE,
			  "%s is no directory, or its path has a symbolic link",
			  label);
	}
	step_must_errno(rv, "open", label);
	do {
		list_append_record(&tree, r->stream, label);
	} while (step_must_errno(tree_next(r->stream), "list", label) > 0);
	list_sort(&tree);
	LIST_EACH (it, &tree) {
		if (work_is_marker(it->path)) {
			step_fail(
				ERR_EXIT_FAILURE,
				"%s%s is a copy of a deployment's own file; remove it",
				label, it->path + 1);
		}
		if (is_copied(it)) {
			it->mode &= ~(uint64_t)(S_ISUID | S_ISGID);
			tree.items[n++] = *it;
		}
	}
	tree.n = n;
	tree.is_restricted = restrict_to_parent_access(&tree.items[0], r);
	return tree;
}
