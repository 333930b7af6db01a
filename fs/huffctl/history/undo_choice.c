/*
 * Decides what an undo does to each path that a selected change has touched.
 *
 *   1. A rename on its own is reversed, so a directory keeps what has happened
 *      in it since. Other renames count as changes of each path that moved.
 *   2. A path that is as it was before its changes is done.
 *   3. One that is as they left it is restored, and any other is left.
 *   4. So is each path that depends on one that is left, and each new file
 *      that may be the only copy of one.
 *
 * The tree tells whether a file has changed. The history is needed only for
 * what leaves no trace there: a file that came and went, and the changes of
 * others between the selected ones.
 */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <search.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "fs/huffctl/history/undo_i.h"
#include "store/base/check.h"
#include "store/format/command.h"

static bool is_dir_now(const struct mark *m)
{
	return m->now != NULL && S_ISDIR(m->now->attr.mode);
}

static bool wants_dir(const struct mark *m)
{
	return m->wanted != NULL && S_ISDIR(m->wanted->attr.mode);
}

static bool is_inode(const struct mark *m, const struct source_file *file)
{
	return m->now != NULL && m->now->ino == file->past_ino;
}

/* Such a file belongs to a running program. */
static bool expires(struct planner *p, const struct mark *m)
{
	return (m->now != NULL || m->wanted != NULL) &&
	       (m->now == NULL ||
		source_expires(cursor_enter(&p->present, m->path))) &&
	       (m->wanted == NULL ||
		source_expires(
			source_enter(&p->source, m->wanted->tree, m->path)));
}

static struct others others_of(const struct mark *m)
{
	struct others all = m->of_path;

	for (; m != NULL; m = m->parent) {
		all.during = MAX(all.during, m->of_subtree.during);
		all.after |= m->of_subtree.after;
	}
	return all;
}

/*
 * Returns whether only the selected changes have touched the path in the range.
 * The trees at the range's ends then stand for those around the changes, each
 * of which would take a quorum read to open.
 */
static bool is_undisturbed(const struct undo *u, const struct mark *m)
{
	return others_of(m).during == 0 && (!u->has_unlisted || m->now == NULL);
}

/* Reads what the selected changes have left at the path. */
static int read_after(struct undo *u, const struct mark *m,
		      struct source_file **out)
{
	const uint64_t tree = is_undisturbed(u, m) ? u->request->last : m->last;

	return source_read_one(&u->planner->source, tree, m->path, out);
}

/* Finds what is at the path, and what was. */
static int load(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	uint64_t tree = m->before;
	int rv;

	if (m->is_loaded) {
		return 0;
	}
	m->is_loaded = true;
	rv = m->parent != NULL ? load(u, m->parent) : 0;
	if (rv == 0 && (m->parent == NULL || is_dir_now(m->parent))) {
		rv = present_find(p, m->path, &m->now);
	}
	if (rv != 0 || m->last == 0) {
		return rv;
	}
	if (m->now != NULL && !is_dir_now(m) && m->now->revision == 0) {
		m->now->revision = present_revision(p, m->path, m->now);
	}
	if (is_undisturbed(u, m)) {
		tree = MIN(tree, p->source.tree);
	}
	return source_read_one(&p->source, tree, m->path, &m->wanted);
}

/* SQLite commits to a WAL without changing the database's own file. */
static bool has_other_journal(struct undo *u, const struct mark *m)
{
	struct planner *p = u->planner;
	char path[PATH_MAX + NAME_MAX];
	const struct mark *journal;

	if (m->now == NULL || !S_ISREG(m->now->attr.mode) ||
	    m->now->size % SQLITE_PAGE_MIN != 0) {
		return false;
	}
	for (size_t i = 0; i < ARRAY_SIZE(journal_suffixes); i++) {
		(void)snprintf(path, sizeof(path), "%s%s", m->path,
			       journal_suffixes[i]);
		HASH_FIND_STR(u->marks, path, journal);
		/* A selected journal is judged like any other path. */
		if ((journal == NULL || journal->last == 0) &&
		    checks_is_live_journal(cursor_enter(&p->present, path))) {
			return true;
		}
	}
	return false;
}

/* ---- Renames ---------------------------------------------------------- */

static bool is_on_its_own(const struct mark *m)
{
	const bool is_single =
		m->selected_n == 1 && !m->is_journal && !m->is_held;

	do {
		m = m->parent;
	} while (m != NULL && !m->had_dir_renamed);
	return is_single && m == NULL;
}

static int try_to_reverse(struct undo *u, const struct rename *r)
{
	struct planner *p = u->planner;
	struct mark *from = r->from;
	struct mark *to = r->to;
	struct move *move;
	int rv;

	if (!is_on_its_own(from) || !is_on_its_own(to)) {
		return 0;
	}
	if ((rv = load(u, from)) != 0 || (rv = load(u, to)) != 0 ||
	    from->wanted == NULL || to->wanted != NULL) {
		return rv;
	}
	if (r->is_dir && is_inode(from, from->wanted)) {
		from->verdict = to->verdict = VERDICT_DONE;
	}
	if (from->now != NULL || !is_dir_now(from->parent) ||
	    !is_inode(to, from->wanted) || to->now->revision > r->revision ||
	    expires(p, from) || has_other_journal(u, to)) {
		return 0;
	}
	move = source_allocate(&p->source, sizeof(*move));
	*move = (struct move){.old = to->now,
			      .from = to->path,
			      .from_parent = to->parent->now->ino,
			      .to = from->path,
			      .to_parent = from->parent->now->ino};
	LL_PREPEND(p->moves, move);
	from->verdict = to->verdict = VERDICT_MOVE;
	return 0;
}

/* The history lists an exchange as a rename and a creation: three events. */
static int mark_exchanged(struct undo *u, const struct rename *r)
{
	struct rename back = *r;
	struct source_file *other;
	const int rv = source_read_one(&u->planner->source, r->before,
				       r->to->path, &other);

	if (rv != 0 || other == NULL || !S_ISDIR(other->attr.mode)) {
		return rv;
	}
	back.from = r->to;
	back.to = r->from;
	return undo_mark_entries(u, &back);
}

static int handle_renames(struct undo *u)
{
	int rv = 0;

	for (struct rename *r = u->renames; rv == 0 && r != NULL; r = r->next) {
		r->to->had_creation |= r->from->had_creation;
		rv = try_to_reverse(u, r);
		if (r->from->verdict != VERDICT_STAYS) {
			continue;
		}
		if (rv == 0 && r->is_dir) {
			rv = undo_mark_entries(u, r);
		}
		if (rv == 0 && r->revision - r->before > 2) {
			rv = mark_exchanged(u, r);
		}
	}
	return rv;
}

/* ---- Each path on its own --------------------------------------------- */

static struct source_name *name_of(struct planner *p, const struct mark *m,
				   struct source_file *file)
{
	const size_t size = strlen(m->path) + 1;
	struct source_name *name =
		source_allocate(&p->source, sizeof(*name) + size);

	name->file = file;
	name->old = m->now;
	memcpy(name->path, m->path, size);
	return name;
}

/* Returns 1 if the present equals `file`, which may be NULL, but for times. */
static int equals(struct planner *p, const struct mark *m,
		  struct source_file *file)
{
	struct source_name *name;
	int rv;

	if (file == NULL || m->now == NULL) {
		return file == NULL && m->now == NULL;
	}
	if (!source_has_access_of(&file->attr, &m->now->attr)) {
		return 0;
	}
	name = name_of(p, m, file);
	rv = present_compare_xattrs(p, name, m->path);
	if (rv == 0 && name->xattr_edits == NULL) {
		rv = present_has_value(p, name, m->now, m->path);
	}
	return rv == -ENODATA ? 0 : rv;
}

/* The time of a directory tells only of its entries. */
static bool has_other_time(const struct mark *m, const struct source_file *file)
{
	return file != NULL && m->now != NULL && !is_dir_now(m) &&
	       file->attr.mtime_ns != m->now->attr.mtime_ns;
}

/* Returns 1 if the path is as the selected changes have left it. */
static int is_untouched(struct undo *u, const struct mark *m)
{
	struct planner *p = u->planner;
	const struct others others = others_of(m);
	const struct old_file *now = m->now;
	struct source_file *left;
	int rv;

	if (others.during > m->before || (now == NULL && m->of_path.after)) {
		return 0;
	}
	/* A later rename may bring another file of the same transaction. */
	if (now == NULL ? m->was_removed
			: !others.after && now->revision > m->before_last &&
				  now->revision <= m->last) {
		return 1;
	}
	rv = read_after(u, m, &left);
	if (rv != 0 || has_other_time(m, left)) {
		return rv;
	}
	return equals(p, m, left);
}

/* Returns whether its file has gone to a path that the undo does not judge. */
static bool has_moved_away(const struct mark *m)
{
	if (m->now != NULL || m->was_removed) {
		return false;
	}
	for (const struct mark *at = m; at != NULL; at = at->parent) {
		if (at->moved_revision > m->last && at->moved_to->last == 0) {
			return true;
		}
	}
	return false;
}

/* Returns whether others removed its file, or changed it before it went. */
static bool is_gone_after_others(const struct planner *p, const struct mark *m)
{
	if (m->now != NULL) {
		return false;
	}
	if (m->was_removed) {
		return others_of(m).during > m->before;
	}
	/* Unless an undo was cut short, someone has removed it. */
	return p->holding == NULL;
}

static void leave(struct mark *m, const char *reason)
{
	m->verdict = VERDICT_LEAVE;
	m->reason = reason;
	/* The entries of a directory can return without it. */
	undo_group_of(m)->is_group_left |=
		!is_dir_now(m) || m->had_file_renamed;
}

static unsigned depth_of(const struct mark *m)
{
	return m->parent == NULL ? 0 : 1 + depth_of(m->parent);
}

static int restore(struct planner *p, struct mark *m)
{
	int rv;

	/* No transaction could compare its revision, and so protect a write. */
	if (m->now != NULL && S_ISREG(m->now->attr.mode) &&
	    depth_of(m) > TRANSACTION_DEPTH_MAX) {
		leave(m, " (its path has more than 64 components)");
		return 0;
	}
	m->verdict = VERDICT_RESTORE;
	if (m->now != NULL) {
		m->now->links_undone++;
	}
	if (m->wanted == NULL) {
		return 0;
	}
	rv = source_check_kept(&p->source, m->wanted, m->path);
	if (rv != -ENODATA) {
		return rv;
	}
	leave(m, m->wanted->is_unreadable ? " (unreadable)"
					  : " (its old contents are not kept)");
	return 0;
}

/* vim creates it long before a save, and removes it right afterwards. */
static bool is_swap_of_save(const struct undo *u, const struct mark *m)
{
	const char *name = basename(m->path);
	const struct mark *saved;
	char path[PATH_MAX];

	if (m->now != NULL || m->wanted == NULL ||
	    fnmatch(".?*.sw[nop]", name, 0) != 0) {
		return false;
	}
	(void)snprintf(path, sizeof(path), "%.*s%s", (int)(name - m->path),
		       m->path, name + 1);
	*strrchr(path, '.') = '\0';
	HASH_FIND_STR(u->marks, path, saved);
	return saved != NULL && !saved->was_removed;
}

static int judge(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	int rv = load(u, m);
	bool may_restore;

	if (rv != 0 || m->last == 0 || m->verdict != VERDICT_STAYS ||
	    m->is_held || (m->is_above_path && m->now != NULL)) {
		return rv;
	}
	if (m->has_long_paths) {
		leave(m, " (it has paths above 4095 bytes)");
		return 0;
	}
	if (strcmp(m->path, p->args->path) != 0 && expires(p, m)) {
		plan_note_file(&p->plan.left_out, m->path);
		return 0;
	}
	if (is_swap_of_save(u, m)) {
		plan_note(p, "skipped", m->path, " (a swap file of vim)");
		return 0;
	}
	if (has_moved_away(m)) {
		leave(m, " (renamed since)");
		return 0;
	}
	rv = is_untouched(u, m);
	may_restore = rv > 0;
	if (rv >= 0) {
		rv = may_restore && has_other_time(m, m->wanted)
			     ? 0
			     : equals(p, m, m->wanted);
	}
	if (rv > 0) {
		m->verdict = VERDICT_DONE;
		undo_group_of(m)->is_group_left |=
			!may_restore && is_gone_after_others(p, m);
	} else if (rv == 0 && may_restore) {
		return restore(p, m);
	} else if (rv == 0) {
		leave(m, " (changed since)");
	}
	return MIN(rv, 0);
}

/* ---- What paths need of each other ------------------------------------ */

#define NOT_EMPTY " (other files are in it)"

/* Returns whether another name of the file would keep a selected change. */
static bool misses_links(struct planner *p, const struct mark *m)
{
	const struct old_file *now = m->now;
	const bool is_same_file = m->wanted != NULL && is_inode(m, m->wanted);
	struct source_name *name;

	if (m->linked_ino == 0 && !is_same_file) {
		return false;
	}
	if (m->linked_ino != 0 && (now == NULL || now->ino != m->linked_ino)) {
		return true;
	}
	if (m->verdict == VERDICT_DONE || now->links_undone == now->links) {
		return false;
	}
	if (!is_same_file || now->links != m->wanted->past_links) {
		return true;
	}
	name = name_of(p, m, m->wanted);
	return !compare_may_overwrite(p, name) &&
	       present_has_value(p, name, m->now, m->path) <= 0;
}

static bool will_exist(const struct mark *m)
{
	if (m->verdict == VERDICT_RESTORE || m->verdict == VERDICT_MOVE) {
		return m->wanted != NULL;
	}
	return m->now != NULL;
}

static bool will_be_dir(const struct mark *m)
{
	/* As in a revert, the way to PATH returns if a file needs it. */
	if (m->leads_to_path && m->now == NULL && m->last == 0 &&
	    m->moved_to == NULL) {
		return will_be_dir(m->parent);
	}
	return m->verdict == VERDICT_RESTORE ? wants_dir(m) : is_dir_now(m);
}

/* Leaves a directory that has entries of which the range knows nothing. */
static int check_entries(struct undo *u, struct mark *dir)
{
	struct planner *p = u->planner;
	DIR *entries = opendir(cursor_enter(&p->present, dir->path));
	const struct dirent *entry;
	char path[PATH_MAX + NAME_MAX + 1];
	const struct mark *m;

	if (entries == NULL) {
		return present_fail(p, dir->path);
	}
	while (dir->verdict == VERDICT_RESTORE &&
	       (entry = readdir(entries)) != NULL) {
		(void)snprintf(path, sizeof(path), "%s/%s", dir->path,
			       entry->d_name);
		HASH_FIND_STR(u->marks, path, m);
		if (command_is_name(entry->d_name, strlen(entry->d_name)) &&
		    (m == NULL || m->now == NULL)) {
			leave(dir, NOT_EMPTY);
		}
	}
	(void)closedir(entries);
	return 0;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Notes where the range may have put the contents of a file that is left. */
static void protect_copies(struct undo *u, const struct mark *m)
{
	struct source_file *after;

	CHECK(tsearch(basename(m->path), &u->left_names, by_name) != NULL);
	u->keeps_new_files |= read_after(u, m, &after) != 0 || after == NULL ||
			      after->value.len < m->wanted->value.len;
}

/* Examples are old/log.1.gz for log, and a new archive for removed files. */
static bool may_be_only_copy(const struct undo *u, const struct mark *m)
{
	const bool is_new = m->had_creation && m->wanted == NULL;
	char name[NAME_MAX + 1];

	if (m->now == NULL || !S_ISREG(m->now->attr.mode) ||
	    m->now->size == 0) {
		return false;
	}
	for (int len = snprintf(name, sizeof(name), "%s", basename(m->path));
	     len > 0; len--) {
		const bool is_stem =
			name[len] == '\0'
				? is_new
				: ispunct((unsigned char)name[len]) != 0;

		name[len] = '\0';
		if (is_stem && tfind(name, &u->left_names, by_name) != NULL) {
			return true;
		}
	}
	return is_new && u->keeps_new_files;
}

/* Returns whether it has found more to leave. */
static bool settle(struct undo *u, struct mark *m)
{
	if (m->verdict == VERDICT_LEAVE && !m->is_settled) {
		m->is_settled = true;
		if (m->wanted != NULL && S_ISREG(m->wanted->attr.mode)) {
			protect_copies(u, m);
		}
		return true;
	}
	if (m->verdict == VERDICT_RESTORE && may_be_only_copy(u, m)) {
		leave(m, " (it may be a copy of a file that is left)");
		return true;
	}
	if (m->verdict == VERDICT_RESTORE && undo_group_of(m)->is_group_left) {
		leave(m, " (it goes with a path that is left)");
		return true;
	}
	if (m->parent == NULL || !will_exist(m) || will_be_dir(m->parent)) {
		return false;
	}
	if (is_dir_now(m->parent)) {
		leave(m->parent, NOT_EMPTY);
	} else {
		leave(m, " (its directory is gone)");
	}
	return true;
}

/* ---- The planner's input ---------------------------------------------- */

static enum stay stay_of(const struct mark *m)
{
	do {
		m = m->parent;
	} while (!will_exist(m));
	return will_be_dir(m) ? STAY_EXTRA : STAY_IN_WAY;
}

/* The command that undoes this one must name a parent of all its changes. */
static void widen_path(struct planner *p, const struct mark *m)
{
	while (m->is_outside_path) {
		m = m->parent;
	}
	if (m->is_above_path) {
		p->plan.path_excess =
			MAX(p->plan.path_excess,
			    strlen(p->args->path) - strlen(m->path));
	}
}

static int hand_over(struct planner *p, const struct mark *m)
{
	const bool restores = m->verdict == VERDICT_RESTORE;
	struct source_name *name;
	uint64_t tree;
	int rv;

	if (m->verdict == VERDICT_LEAVE) {
		plan_leave(p, m->path, m->reason);
		if (m->is_outside_path) {
			p->plan.leaves_outside = true;
		} else if (m->now == NULL && m->wanted != NULL &&
			   !wants_dir(m) && !m->is_journal) {
			/* A revert of a missing file destroys nothing. */
			plan_suggest_revert(p, m->path, m->wanted);
		}
	}
	if (restores) {
		widen_path(p, m);
	}
	if (restores && m->wanted == NULL) {
		return compare_add_extra(p, m->now, m->path,
					 m->parent->now->ino, stay_of(m));
	}
	/* A name that is done may be needed for a further hard link. */
	if (!restores && (m->verdict != VERDICT_DONE || m->wanted == NULL ||
			  wants_dir(m) || m->wanted->past_links == 1)) {
		return 0;
	}
	if (!restores || (wants_dir(m) && is_dir_now(m))) {
		m->wanted->attr.mtime_ns = m->now->attr.mtime_ns;
	}
	rv = source_add(&p->source, m->path, m->wanted);
	tree = m->wanted->tree;
	for (name = source_find(&p->source, m->path); rv == 0 && name != NULL;
	     name = name->parent, m = m->parent) {
		name->old = m->now;
		if (name->old == NULL && name->file == NULL) {
			widen_path(p, m);
			rv = source_read_one(&p->source, tree, m->path,
					     &name->file);
		}
	}
	return rv;
}

static int by_path(const struct mark *a, const struct mark *b)
{
	return strcmp(a->path, b->path);
}

/* The marks of other changes have served, except as parents. */
static void keep_selected(struct undo *u)
{
	struct mark *m;
	struct mark *next;

	HASH_ITER (hh, u->marks, m, next) {
		if (m->selected_n == 0) {
			HASH_DEL(u->marks, m);
		}
	}
	HASH_SORT(u->marks, by_path);
}

int undo_choose(struct planner *p)
{
	struct undo u = {.planner = p,
			 .request = (const struct undo_request *)p->request};
	bool is_unsettled = true;
	struct mark *m;
	int rv;

	if ((rv = present_find(p, p->holding_path, &p->holding)) != 0 ||
	    (rv = undo_read_marks(&u)) != 0 || (rv = handle_renames(&u)) != 0) {
		return rv;
	}
	keep_selected(&u);
	for (m = u.marks; rv == 0 && m != NULL; m = m->hh.next) {
		rv = judge(&u, m);
	}
	for (m = u.marks; rv == 0 && m != NULL; m = m->hh.next) {
		if ((m->verdict == VERDICT_RESTORE ||
		     m->verdict == VERDICT_DONE) &&
		    misses_links(p, m)) {
			leave(m, " (another hard link may keep the change)");
		}
		if (m->verdict == VERDICT_RESTORE && has_other_journal(&u, m)) {
			leave(m, " (its journal or WAL holds other changes)");
		}
		rv = is_dir_now(m) && !will_be_dir(m) ? check_entries(&u, m)
						      : 0;
	}
	while (rv == 0 && is_unsettled) {
		is_unsettled = false;
		for (m = u.marks; m != NULL; m = m->hh.next) {
			is_unsettled |= settle(&u, m);
		}
	}
	for (m = u.marks; rv == 0 && m != NULL; m = m->hh.next) {
		rv = hand_over(p, m);
	}
	return rv;
}
