/*
 * Decides which paths an undo restores. undo_i.h has the rules, and explains
 * the terms: a "mark" is the record of one path, the "selected" changes are
 * those to undo, and a path is "left" if it is listed instead of restored.
 *
 * Comparing trees in .rev shows whether a file has changed. The history's
 * events are needed only for what the trees do not show: a file that came and
 * went, and other changes between the selected ones.
 */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <search.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "fs/huffctl/output.h"
#include "fs/huffctl/undo/undo_i.h"
#include "store/base/check.h"
#include "store/base/file.h"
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

/*
 * Returns true if the path has a present or a wanted file, and each of those
 * expires (undo_i.h, rule 5).
 */
static bool check_expiry(struct planner *p, const struct mark *m)
{
	if (m->now != NULL &&
	    !source_expires(cursor_enter(&p->present, m->path))) {
		m->now->is_permanent = true;
		return false;
	}
	if (m->wanted == NULL) {
		return m->now != NULL;
	}
	return !m->wanted->is_permanent &&
	       source_expires(
		       source_enter(&p->source, m->wanted->tree, m->path));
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
 * The caller can then read the trees at the two ends of the range, instead of
 * those right before and after the changes. That saves time, because opening
 * each further tree takes a quorum read.
 */
static bool is_undisturbed(const struct undo *u, const struct mark *m)
{
	if (u->has_unlisted_changes &&
	    (m->now != NULL || u->planner->args->removed)) {
		return false;
	}
	return others_of(m).during == 0;
}

/* Reads the path's file as it was right after the selected changes. */
static int read_after(struct undo *u, const struct mark *m,
		      struct source_file **out)
{
	const uint64_t tree = is_undisturbed(u, m) ? u->request->last : m->last;

	return source_read_one(&u->planner->source, tree, m->path, out);
}

/* Sets m->now and, for a selected path, m->wanted. Loads its parents first. */
static int load(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	uint64_t tree = m->before;
	int rv;

	if (m->is_loaded) {
		return 0;
	}
	m->is_loaded = true;
	plan_count_step(p);
	rv = m->parent != NULL ? load(u, m->parent) : 0;
	if (rv == 0 && (m->parent == NULL || is_dir_now(m->parent))) {
		rv = present_find(p, m->path, &m->now);
	}
	if (rv != 0 || !m->is_selected) {
		return rv;
	}
	if (m->now != NULL && !is_dir_now(m) && m->now->revision == 0) {
		m->now->revision = present_revision(p, m->path, m->now);
	}
	if (m->sqlite_tree != 0) {
		tree = m->sqlite_tree;
	} else if (is_undisturbed(u, m)) {
		tree = MIN(tree, p->source.tree);
	}
	return source_read_one(&p->source, tree, m->path, &m->wanted);
}

/*
 * Returns whether the file has a live journal or WAL that is not selected.
 * SQLite commits to a WAL without changing the database's own file.
 */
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
		if ((journal == NULL || !journal->is_selected) &&
		    checks_is_live_journal(cursor_enter(&p->present, path))) {
			return true;
		}
	}
	return false;
}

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

/*
 * Returns whether the present file has another mtime than `file`. Directories
 * are exempt, because their mtime only reflects their entries.
 */
static bool has_other_time(const struct mark *m, const struct source_file *file)
{
	return file != NULL && m->now != NULL && !is_dir_now(m) &&
	       file->attr.mtime_ns != m->now->attr.mtime_ns;
}

/* ---- Renames ---------------------------------------------------------- */

/*
 * Returns whether no other selected change involves this path of a rename, as
 * rule 1 of undo_i.h requires.
 */
static bool is_on_its_own(const struct mark *m)
{
	for (const struct mark *dir = m->parent; dir != NULL;
	     dir = dir->parent) {
		if (dir->had_dir_renamed) {
			return false;
		}
	}
	return m->selected_n == 1 && !m->is_journal && !m->is_in_holding;
}

/*
 * Returns 1 if the rename's transaction has also set the file's attributes, as
 * an import does. The history may list that change under another hard link.
 */
static int has_unlisted_attrib(struct planner *p, const struct rename *r)
{
	struct source_file *before;
	struct source_name *name;
	int rv;

	if (r->is_dir || r->revision - r->before == RENAME_EVENTS ||
	    r->from->wanted->past_links == 1) {
		return 0;
	}
	rv = source_read_one(&p->source, r->before, r->from->path, &before);
	if (rv != 0 || before == NULL) {
		return rv;
	}
	if (!source_has_same_access(&before->attr, &r->to->now->attr) ||
	    has_other_time(r->to, before)) {
		return 1;
	}
	name = name_of(p, r->to, before);
	rv = present_compare_xattrs(p, name, r->to->path);
	return rv != 0 ? rv : name->xattr_edits != NULL;
}

/*
 * Plans to rename the file back, if rule 1 of undo_i.h allows that. Gives a
 * verdict to both paths of the rename, or to neither.
 */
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
	if ((rv = load(u, from)) != 0 || (rv = load(u, to)) != 0) {
		return rv;
	}
	if (from->wanted == NULL || to->wanted != NULL) {
		return 0; /* A move back would not restore both paths. */
	}
	if (r->is_dir && is_inode(from, from->wanted)) {
		from->verdict = to->verdict = VERDICT_DONE;
		return 0; /* The directory is back at its old path. */
	}
	if (from->now != NULL || !is_dir_now(from->parent)) {
		return 0; /* The former name is not available. */
	}
	if (!is_inode(to, from->wanted) || to->now->revision > r->revision) {
		return 0; /* The file was replaced or changed since. */
	}
	if (check_expiry(p, from) || has_other_journal(u, to)) {
		return 0;
	}
	rv = has_unlisted_attrib(p, r);
	if (rv != 0) {
		return MIN(rv, 0);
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

/*
 * If the rename was an exchange with a directory, marks that directory's
 * entries as renamed too. The history lists an exchange as a rename and a
 * creation, which are three events.
 */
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
		if (r->from->verdict != VERDICT_NONE) {
			continue;
		}
		if (rv == 0 && r->is_dir) {
			rv = undo_mark_entries(u, r);
		}
		if (rv == 0 && r->revision - r->before > RENAME_EVENTS) {
			rv = mark_exchanged(u, r);
		}
	}
	return rv;
}

/* ---- Each path on its own --------------------------------------------- */

/*
 * Returns 1 if the path's present state equals `file`, apart from the times.
 * `file` may be NULL.
 */
static int equals(struct planner *p, const struct mark *m,
		  struct source_file *file)
{
	struct source_name *name;
	int rv;

	if (file == NULL || m->now == NULL) {
		return file == NULL && m->now == NULL;
	}
	if (!source_has_same_access(&file->attr, &m->now->attr)) {
		return 0;
	}
	name = name_of(p, m, file);
	rv = present_compare_xattrs(p, name, m->path);
	if (rv == 0 && name->xattr_edits == NULL) {
		rv = present_has_value(p, name, m->now, m->path);
	}
	return rv == -ENODATA ? 0 : rv;
}

/*
 * Returns 1 if the path is still as the selected changes made it, and had no
 * other change in the range after the first of them (undo_i.h, rule 3).
 */
static int is_untouched(struct undo *u, const struct mark *m)
{
	struct planner *p = u->planner;
	const struct others others = others_of(m);
	const struct old_file *now = m->now;
	struct source_file *after;
	int rv;

	if (others.during > m->before || (now == NULL && m->of_path.after)) {
		return 0;
	}
	if (now == NULL && m->was_removed) {
		return 1;
	}
	/*
	 * If the file's revision is that of the last selected change, nothing
	 * has changed it since. That holds unless a later rename has brought
	 * another file to the path.
	 */
	if (now != NULL && !others.after && now->revision > m->before_last &&
	    now->revision <= m->last) {
		return 1;
	}
	rv = read_after(u, m, &after);
	if (rv != 0 || has_other_time(m, after)) {
		return rv;
	}
	return equals(p, m, after);
}

/* Returns whether the path's file was later renamed to an unselected path. */
static bool has_moved_away(const struct mark *m)
{
	if (m->now != NULL || m->was_removed) {
		return false;
	}
	for (const struct mark *at = m; at != NULL; at = at->parent) {
		if (at->moved_revision > m->last &&
		    !at->moved_to->is_selected) {
			return true;
		}
	}
	return false;
}

/*
 * Returns whether the path's file is gone, and others either removed it or
 * changed it before its removal.
 */
static bool is_gone_after_others(const struct planner *p, const struct mark *m)
{
	if (m->now != NULL) {
		return false;
	}
	if (m->was_removed) {
		return others_of(m).during > m->before;
	}
	/*
	 * If a holding directory exists (plan.h, rule 4), an interrupted undo
	 * may have moved the file there, and not others.
	 */
	return p->holding == NULL;
}

static void leave(struct mark *m, const char *reason)
{
	m->verdict = VERDICT_LEAVE;
	m->reason = reason;
	/*
	 * Leave the path's whole group too (undo_i.h, rule 4a). A directory is
	 * exempt, because it may stay while its former name is restored, unless
	 * a file was renamed to or from its path.
	 */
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

	/*
	 * A transaction cannot compare the revision of so deep a path. Without
	 * that comparison, the undo could destroy a concurrent write.
	 */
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

/*
 * Returns whether the path is vim's swap file of a saved file. vim creates the
 * swap file long before a save, and removes it right afterwards.
 */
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

/*
 * Returns whether the selected changes replaced the path's file with a hard
 * link to another file, as ln -f does.
 */
static bool is_merged(const struct mark *m)
{
	return m->wanted != NULL && m->now != NULL && m->now->links > 1 &&
	       !is_inode(m, m->wanted) && !others_of(m).after;
}

/* Applies rules 2 and 3 of undo_i.h. */
static int compare_states(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	int rv = is_untouched(u, m);
	const bool may_restore = rv > 0;

	if (rv < 0) {
		return rv;
	}
	if (may_restore && is_merged(m)) {
		m->wanted->needs_new_inode = true;
		/*
		 * Skip equals(). The linked file may equal the wanted one, but
		 * the two must still be separated again.
		 */
		return restore(p, m);
	}
	if (may_restore && has_other_time(m, m->wanted)) {
		/* equals() ignores times, so it would miss a touch(1). */
		return restore(p, m);
	}
	rv = equals(p, m, m->wanted);
	if (rv < 0) {
		return rv;
	}
	if (rv > 0) {
		m->verdict = VERDICT_DONE;
		/*
		 * If others removed or changed the file, leave its group, so
		 * that the file does not come back under a former name.
		 */
		if (!may_restore && is_gone_after_others(p, m)) {
			undo_group_of(m)->is_group_left = true;
		}
	} else if (may_restore) {
		return restore(p, m);
	} else {
		leave(m, " (changed since)");
	}
	return 0;
}

static int judge(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	const int rv = load(u, m);

	if (rv != 0 || !m->is_selected || m->verdict != VERDICT_NONE) {
		return rv;
	}
	if (m->is_in_holding || (m->place == ABOVE_PATH && m->now != NULL)) {
		/*
		 * Give no verdict to the holding directory (plan.h, rule 4),
		 * which the planner cleans up itself, or to an existing parent
		 * of PATH, which must stay as it is.
		 */
		return 0;
	}
	if (m->has_long_paths) {
		leave(m, " (it has paths above 4095 bytes)");
	} else if (m->may_be_commit) {
		leave(m, " (its transaction may be half written)");
	} else if (m->place != AT_PATH && check_expiry(p, m)) {
		plan_note_file(&p->plan.left_out, m->path);
	} else if (is_swap_of_save(u, m)) {
		plan_note(p, "skipped", m->path, " (a swap file of vim)");
	} else if (has_moved_away(m)) {
		leave(m, " (renamed since)");
	} else {
		return compare_states(u, m);
	}
	return 0;
}

/* ---- What paths need of each other ------------------------------------ */

#define NOT_EMPTY " (other files are in it)"

/*
 * Returns whether another hard link of the file would still have a selected
 * change after the undo (undo_i.h, rule 4b).
 */
static bool misses_links(struct planner *p, const struct mark *m)
{
	const struct old_file *now = m->now;
	const bool is_same_file = m->wanted != NULL && is_inode(m, m->wanted);
	struct source_name *name;

	if (m->linked_ino == 0 && !is_same_file) {
		return false;
	}
	if (m->has_several_linked ||
	    (m->linked_ino != 0 &&
	     (now == NULL || now->ino != m->linked_ino))) {
		return true; /* A changed file is no longer at this path. */
	}
	if (m->verdict == VERDICT_DONE || now->links_undone == now->links) {
		return false;
	}
	if (!is_same_file || now->links != m->wanted->past_links) {
		return true;
	}
	/*
	 * The undo reaches the other links only if it restores the file in
	 * place, without a new inode.
	 */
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
	const bool leads_to_path =
		m->place == ABOVE_PATH || m->place == AT_PATH;

	/*
	 * As in a revert, a missing PATH or parent of PATH is created again if
	 * a restored file needs it.
	 */
	if (leads_to_path && m->now == NULL && !m->is_selected &&
	    m->moved_to == NULL) {
		return will_be_dir(m->parent);
	}
	return m->verdict == VERDICT_RESTORE ? wants_dir(m) : is_dir_now(m);
}

/*
 * Leaves a directory that the undo would remove or replace, if it has an entry
 * that is not selected or that has appeared since load().
 */
static int check_entries(struct undo *u, struct mark *dir)
{
	struct planner *p = u->planner;
	DIR *entries =
		file_opendir_at(AT_FDCWD, cursor_enter(&p->present, dir->path));
	const struct dirent *entry;
	char path[PATH_MAX + NAME_MAX + 1];
	const struct mark *m;
	int rv = 0;

	if (entries == NULL) {
		return present_fail(p, dir->path);
	}
	while (dir->verdict == VERDICT_RESTORE) {
		errno = 0;
		entry = readdir(entries);
		if (entry == NULL) {
			rv = errno == 0 ? 0 : present_fail(p, dir->path);
			break;
		}
		(void)snprintf(path, sizeof(path), "%s/%s", dir->path,
			       entry->d_name);
		HASH_FIND_STR(u->marks, path, m);
		if (command_is_name(entry->d_name, strlen(entry->d_name)) &&
		    (m == NULL || m->now == NULL)) {
			leave(dir, NOT_EMPTY);
		}
	}
	(void)closedir(entries);
	return rv;
}

/*
 * Applies the parts of rule 4 in undo_i.h that read the mount. Unlike settle(),
 * this needs only one pass over the marks.
 */
static int check_dependents(struct undo *u, struct mark *m)
{
	if ((m->verdict == VERDICT_RESTORE || m->verdict == VERDICT_DONE) &&
	    misses_links(u->planner, m)) {
		leave(m, " (another hard link may keep the change)");
	}
	if (m->verdict == VERDICT_RESTORE && has_other_journal(u, m)) {
		leave(m, " (its journal or WAL holds other changes)");
	}
	if (is_dir_now(m) && !will_be_dir(m)) {
		return check_entries(u, m);
	}
	return 0;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(a, b);
}

/*
 * Notes that the file at `m` is left, so that may_be_only_copy() protects the
 * files into which the range may have copied its contents.
 */
static void protect_copies(struct undo *u, const struct mark *m)
{
	struct source_file *after;

	CHECK(tsearch(basename(m->path), &u->left_names, by_name) != NULL);
	u->keeps_new_files |= read_after(u, m, &after) != 0 || after == NULL ||
			      after->value.len < m->wanted->value.len;
}

/*
 * Returns whether the file may hold the only copy of a file that is left
 * (undo_i.h, rule 4d). Examples are old/log.1.gz for log, and a new archive for
 * removed files.
 */
static bool may_be_only_copy(const struct undo *u, const struct mark *m)
{
	const bool is_new = m->had_creation && m->wanted == NULL;
	char name[NAME_MAX + 1];

	if (m->now == NULL || !S_ISREG(m->now->attr.mode) ||
	    m->now->size == 0) {
		return false;
	}
	(void)snprintf(name, sizeof(name), "%s", basename(m->path));
	if (is_new && (u->keeps_new_files ||
		       tfind(name, &u->left_names, by_name) != NULL)) {
		return true;
	}
	/* Tries the name without each of its suffixes. */
	for (size_t len = strlen(name); len-- > 1;) {
		if (ispunct((unsigned char)name[len])) {
			name[len] = '\0';
			if (tfind(name, &u->left_names, by_name) != NULL) {
				return true;
			}
		}
	}
	return false;
}

/*
 * Applies the rest of rule 4 in undo_i.h to one mark. Returns true if it has
 * changed anything, so that the caller must go through all marks again.
 */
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

/*
 * Returns how long a path that the undo removes can stay. It is in the way if a
 * file will take the place of one of its parents.
 */
static enum stay stay_of(const struct mark *m)
{
	do {
		m = m->parent;
	} while (!will_exist(m));
	return will_be_dir(m) ? STAY_EXTRA : STAY_IN_WAY;
}

/*
 * After an undo, huffctl prints a command that reverses that undo. This cuts
 * the path in that command back to a parent that also contains `m`.
 */
static void widen_path(struct planner *p, const struct mark *m)
{
	while (m->place == OUTSIDE_PATH) {
		m = m->parent;
	}
	if (m->place == ABOVE_PATH) {
		p->plan.undo_path_trim =
			MAX(p->plan.undo_path_trim,
			    strlen(p->args->path) - strlen(m->path));
	}
}

static void list_left(struct planner *p, const struct mark *m)
{
	plan_leave(p, m->path, m->reason);
	if (m->place == OUTSIDE_PATH) {
		p->plan.leaves_outside = true;
	} else if (m->may_be_commit) {
		plan_remark(p,
			    "    # to roll it back, copy the journal and its "
			    "database from %s/.rev/%" PRIu64,
			    output_word(p->args->mount), m->before);
	} else if (m->now == NULL && m->wanted != NULL && !wants_dir(m) &&
		   !m->is_journal && stay_of(m) != STAY_IN_WAY) {
		/* The file is missing, so a revert destroys nothing. */
		plan_suggest_revert(p, m->path, m->wanted);
	}
}

/* Adds the wanted file to the source, with any parents that are missing. */
static int add_wanted(struct planner *p, const struct mark *m)
{
	const uint64_t tree = m->wanted->tree;
	int rv = source_add(&p->source, m->path, m->wanted);
	struct source_name *name = source_find(&p->source, m->path);

	/* A done path and an existing directory keep their present mtime. */
	if (m->verdict == VERDICT_DONE || (wants_dir(m) && is_dir_now(m))) {
		m->wanted->attr.mtime_ns = m->now->attr.mtime_ns;
	}
	for (; rv == 0 && name != NULL; name = name->parent, m = m->parent) {
		name->old = m->now;
		if (name->old == NULL && name->file == NULL) {
			widen_path(p, m);
			rv = source_read_one(&p->source, tree, m->path,
					     &name->file);
		}
	}
	return rv;
}

/*
 * Warns, once, that a removed file is restored without its last changes. That
 * can surprise, because the range may include the writes of a program that ran
 * during an rm(1).
 */
static void warn_of_writes(struct undo *u, const struct mark *m)
{
	if (u->has_warned_of_writes || !m->was_removed ||
	    m->before_last == m->before || m->had_file_renamed ||
	    !S_ISREG(m->wanted->attr.mode)) {
		return;
	}
	u->has_warned_of_writes = true;
	plan_note(
		u->planner, "huffctl: warning:", m->path,
		" returns without the changes that preceded its removal in this range; --removed keeps them");
}

/*
 * Advises the user to check a database that returns without its journal,
 * because the rules of commit.h can mistake an interrupted commit for a
 * complete one.
 */
static void advise_check(struct planner *p, const struct mark *m)
{
	if (m->skips_journal) {
		plan_note(
			p, "huffctl:", m->path,
			" returns without its journal; run PRAGMA integrity_check, and check its last transaction");
	}
}

static int hand_over(struct undo *u, struct mark *m)
{
	struct planner *p = u->planner;
	const bool had_links = m->wanted != NULL && !wants_dir(m) &&
			       m->wanted->past_links != 1;

	if (m->verdict == VERDICT_LEAVE) {
		list_left(p, m);
	}
	if (m->verdict == VERDICT_DONE && had_links) {
		/*
		 * The planner needs this file although it is done, because a
		 * restored name may have to become a hard link to it.
		 */
		return add_wanted(p, m);
	}
	if (m->verdict != VERDICT_RESTORE) {
		return 0;
	}
	PLAN_ASSERT(p, others_of(m).during <= m->before);
	PLAN_ASSERT(p, !undo_group_of(m)->is_group_left);
	widen_path(p, m);
	if (m->wanted != NULL) {
		warn_of_writes(u, m);
		advise_check(p, m);
		return add_wanted(p, m);
	}
	return compare_add_extra(p, m->now, m->path, m->parent->now->ino,
				 stay_of(m));
}

static int by_path(const struct mark *a, const struct mark *b)
{
	return strcmp(a->path, b->path);
}

/*
 * Drops the marks that have no selected change at or below them, and sorts the
 * rest.
 */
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
		rv = check_dependents(&u, m);
	}
	while (rv == 0 && is_unsettled) {
		is_unsettled = false;
		for (m = u.marks; m != NULL; m = m->hh.next) {
			is_unsettled |= settle(&u, m);
		}
	}
	for (m = u.marks; rv == 0 && m != NULL; m = m->hh.next) {
		rv = hand_over(&u, m);
	}
	return rv;
}
