/*
 * Reads the history for an undo, and records in a "mark" for each path who has
 * changed it, and when. The changes to undo are "selected", and the rest are
 * "others". undo_i.h has the rules and the remaining terms.
 */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/history/author.h"
#include "fs/huffctl/plan/probe.h"
#include "fs/huffctl/undo/commit.h"
#include "fs/huffctl/undo/undo_i.h"
#include "store/base/check.h"
#include "store/format/command.h"

/* What the history shows about the whole range, for messages to the user. */
struct survey {
	char authors[256];
	unsigned selected_authors;
	uint64_t unlisted; /* Events that the history has dropped. */
};

/* Returns where `m` lies relative to `top`, which is the command's PATH. */
static enum place place_of(const struct mark *m, const char *top)
{
	if (m->parent == NULL) {
		return strcmp(top, ".") == 0 ? AT_PATH : ABOVE_PATH;
	}
	if (path_is_within(top, m->path)) {
		return strcmp(top, m->path) == 0 ? AT_PATH : ABOVE_PATH;
	}
	/*
	 * huffctl's temporary files are in the root only on the way to their
	 * final path, so count them as part of PATH.
	 */
	if (path_is_within(m->path, top) || plan_is_temporary(m->path)) {
		return BELOW_PATH;
	}
	return OUTSIDE_PATH;
}

/* Finds or adds the mark for the first `len` bytes of `path`. */
static struct mark *intern(struct undo *u, const char *path, size_t len)
{
	const char *slash = memrchr(path, '/', len);
	struct mark *m;

	HASH_FIND(hh, u->marks, path, len, m);
	if (m != NULL) {
		return m;
	}
	m = source_allocate(&u->planner->source, sizeof(*m) + len + 1);
	memcpy(m->path, path, len);
	m->group = m;
	m->is_in_holding = path_is_within(m->path, u->planner->holding_path);
	if (len > 0) {
		m->parent = intern(u, path,
				   slash != NULL ? (size_t)(slash - path) : 0);
	}
	m->place = place_of(m, u->planner->args->path);
	HASH_ADD_KEYPTR(hh, u->marks, m->path, len, m);
	return m;
}

static struct mark *mark_of(struct undo *u, const char *path)
{
	return intern(u, path, strcmp(path, ".") == 0 ? 0 : strlen(path));
}

struct mark *undo_group_of(struct mark *mark)
{
	while (mark->group != mark) {
		mark->group = mark->group->group;
		mark = mark->group;
	}
	return mark;
}

static void join(struct mark *a, struct mark *b)
{
	undo_group_of(a)->group = undo_group_of(b);
}

/* ---- Selected changes ------------------------------------------------- */

static void select_path(struct mark *m, uint64_t before, uint64_t revision,
			bool is_removal)
{
	m->before = m->is_selected ? MIN(m->before, before) : before;
	m->is_selected = true;
	if (revision > m->last) {
		m->before_last = before;
		m->last = revision;
		m->was_removed = is_removal;
	}
	for (; m != NULL; m = m->parent) {
		m->selected_n++;
	}
}

/*
 * If `m` is an SQLite journal, selects its database too, and puts both into one
 * group (undo_i.h, rule 4a). The undo must not restore a journal beside a
 * database that has changed since.
 */
static void select_database(struct undo *u, struct mark *m, uint64_t before,
			    uint64_t revision)
{
	const size_t len = path_database_len(m->path);

	if (len > 0) {
		struct mark *database = intern(u, m->path, len);

		select_path(database, before, revision, false);
		join(database, m);
		m->is_journal = true;
	}
}

static void select_rename(struct undo *u, const struct rename *r)
{
	select_path(r->to, r->before, r->revision, false);
	select_path(r->from, r->before, r->revision, true);
	join(r->from, r->to);
	if (r->is_dir) {
		r->from->had_dir_renamed = r->to->had_dir_renamed = true;
	} else {
		r->from->had_file_renamed = r->to->had_file_renamed = true;
		select_database(u, r->to, r->before, r->revision);
	}
}

/* Selects the change if it is its path's last removal (undo_i.h, rule 7). */
static bool select_removal(const struct change *c, struct mark *m)
{
	if (c->op != EVENT_DELETE || m->is_selected) {
		return false;
	}
	select_path(m, c->before, c->revision, true);
	m->is_journal = c->type == 'f' && path_database_len(m->path) > 0;
	return true;
}

/* Notes `c` as a selected change. Returns false if --removed excludes it. */
static bool select_change(struct undo *u, const struct change *c)
{
	struct mark *m = mark_of(u, c->path);
	struct rename *r;

	if (u->planner->args->removed) {
		return select_removal(c, m);
	}
	if (c->from == NULL) {
		select_path(m, c->before, c->revision, c->op == EVENT_DELETE);
		m->had_creation |= c->op == EVENT_CREATE;
		/*
		 * For a path that is too long, the history lists a modification
		 * of a parent directory instead.
		 */
		m->has_long_paths |= c->type == 'd' && c->op == EVENT_MODIFY;
		if (c->type == 'f') {
			select_database(u, m, c->before, c->revision);
		}
		return true;
	}
	r = source_allocate(&u->planner->source, sizeof(*r));
	*r = (struct rename){.from = mark_of(u, c->from),
			     .to = m,
			     .before = c->before,
			     .revision = c->revision,
			     .is_dir = c->type == 'd'};
	/*
	 * For an editor's save, c->before is the tree before the whole save,
	 * where the renamed file may not exist yet. So give the rename the tree
	 * right before its own events.
	 */
	if (c->is_save) {
		select_path(m, c->before, c->revision, false);
		r->before = c->revision - RENAME_EVENTS;
	}
	select_rename(u, r);
	LL_PREPEND(u->renames, r);
	return true;
}

static bool may_be_database(struct undo *u, uint64_t tree, const char *path)
{
	struct stat st;

	if (lstat(source_enter(&u->planner->source, tree, path), &st) != 0) {
		probe_note_error(path, errno);
		return true;
	}
	return st.st_size % SQLITE_PAGE_MIN == 0;
}

/*
 * Returns whether the range changes the database's journal or WAL again after
 * this removal of the journal.
 */
static bool has_successor(const struct undo *u, const struct mark *journal,
			  const struct mark *database)
{
	char path[PATH_MAX + NAME_MAX];
	const struct mark *wal;

	(void)snprintf(path, sizeof(path), "%s-wal", database->path);
	HASH_FIND_STR(u->marks, path, wal);
	return journal->of_path.during > journal->last ||
	       (wal != NULL && wal->of_path.during > journal->last);
}

/* Judges the transaction of a journal that was removed before its database. */
static enum commit_state judge_journal(struct undo *u, const struct mark *m,
				       const struct mark *database)
{
	const enum commit_state state =
		commit_judge(u->planner, m, database, m->before);
	const bool was_written_later = database->of_path.during > m->last;

	if (state == COMMIT_NOT_BEGUN && !was_written_later) {
		return state;
	}
	if (state == COMMIT_COMPLETE || has_successor(u, m, database)) {
		return COMMIT_COMPLETE;
	}
	if (!was_written_later) {
		return state;
	}
	/*
	 * The database was written after the journal's removal, so judge it
	 * again as it was right before its own removal.
	 */
	return commit_judge(u->planner, m, database, database->before) ==
			       COMMIT_COMPLETE
		       ? COMMIT_COMPLETE
		       : COMMIT_UNPROVEN;
}

/*
 * For --removed, decides whether a removed journal returns with its database.
 * The removal may be routine: SQLite itself removes the journal at each commit,
 * and the WAL when it closes the database.
 */
static void pair_journal(struct undo *u, struct mark *m)
{
	const size_t len = path_database_len(m->path);
	struct mark *database = intern(u, m->path, len);
	const uint64_t written = database->of_path.during;
	const bool went_first =
		!database->was_removed || m->last < database->last;
	enum commit_state state = COMMIT_NOT_BEGUN;

	if (written != 0 && went_first &&
	    !may_be_database(u, m->before, database->path)) {
		m->is_journal = false;
		return;
	}
	if (database->was_removed && went_first &&
	    strcmp(m->path + len, "-wal") != 0 &&
	    may_be_database(u, m->before, database->path)) {
		state = judge_journal(u, m, database);
	}
	/*
	 * For the journal of an old crash, the history may have dropped the
	 * versions that commit_judge() needs. So COMMIT_UNREADABLE counts as a
	 * possible commit only if the range wrote to the database.
	 */
	m->may_be_commit = state == COMMIT_UNPROVEN ||
			   (state == COMMIT_UNREADABLE && written != 0);
	/*
	 * If the journal does not return, the database needs a tree without it.
	 * Take the one right before the database's own removal.
	 */
	if ((state == COMMIT_COMPLETE || m->may_be_commit) &&
	    database->sqlite_tree == 0) {
		database->sqlite_tree = database->before;
	}
	if (state == COMMIT_COMPLETE ||
	    (written != 0 && !database->was_removed)) {
		plan_note(u->planner, "skipped", m->path,
			  " (SQLite removes it after a write)");
		m->verdict = VERDICT_DONE;
		database->skips_journal = true;
	} else if (m->may_be_commit) {
		join(database, m);
	} else if (database->was_removed && written < m->last) {
		m->sqlite_tree = MIN(m->before, database->before);
		database->sqlite_tree = m->sqlite_tree;
		join(database, m);
	} else { /* Both paths are left if the database has changed since. */
		select_database(u, m, m->before, m->last);
	}
}

static int find_entry(struct undo *u, const struct mark *dir, const char *name,
		      struct mark **out)
{
	static char path[PATH_MAX];
	struct source *source = &u->planner->source;
	int rv;

	(void)snprintf(path, sizeof(path), "%s", dir->path);
	rv = source_join(source, path, name);
	*out = mark_of(u, path);
	return rv != 0 ? rv : source_check_memory(source);
}

/* PATH_MAX limits the depth of the recursion. */
int undo_mark_entries(struct undo *u, const struct rename *rename)
{
	struct source *source = &u->planner->source;
	struct dirent **entries;
	const int n = scandir(
		source_enter(source, rename->before, rename->from->path),
		&entries, NULL, NULL);
	int rv = 0;

	if (n < 0) {
		return source_fail(source, rename->from->path, strerror(errno));
	}
	for (int i = 0; i < n; i++) {
		const char *name = entries[i]->d_name;
		struct rename r = *rename;

		r.is_dir = entries[i]->d_type == DT_DIR;
		if (rv == 0 && command_is_name(name, strlen(name)) &&
		    (rv = find_entry(u, rename->from, name, &r.from)) == 0 &&
		    (rv = find_entry(u, rename->to, name, &r.to)) == 0) {
			select_rename(u, &r);
			r.to->had_creation |= r.from->had_creation;
			rv = r.is_dir ? undo_mark_entries(u, &r) : 0;
		}
		free(entries[i]);
	}
	free(entries);
	return rv;
}

/* ---- Reading the history ---------------------------------------------- */

static void note_other(struct undo *u, const struct change *c, const char *path)
{
	struct mark *m = mark_of(u, path);
	const bool is_whole =
		c->type == 'd' && (c->from != NULL || c->op == EVENT_DELETE);
	struct others *others = is_whole ? &m->of_subtree : &m->of_path;

	if (path == c->from && m->moved_to == NULL) {
		m->moved_to = mark_of(u, c->path);
		m->moved_revision = c->revision;
	}
	if (m->was_removed && c->op != EVENT_MODIFY) {
		m->last_non_write = MAX(m->last_non_write, c->revision);
	}
	if (c->revision > u->request->last) {
		others->after = true;
	} else {
		others->during = MAX(others->during, c->revision);
	}
}

/*
 * Returns whether --user and --node select the change. An expiry has no author,
 * and is never selected.
 */
static bool is_by_author(const struct undo *u, const struct change *c)
{
	const struct undo_request *r = u->request;

	return c->uid >= 0 && c->node[strspn(c->node, "0")] != '\0' &&
	       (r->uid < 0 || r->uid == c->uid) &&
	       (r->node[0] == '\0' || strcmp(r->node, c->node) == 0);
}

static void note_author(struct undo *u, struct survey *s,
			const struct change *c)
{
	const struct report *report = &u->planner->report;
	const size_t len = strlen(s->authors);
	const char *node = author_node(report, c->node);
	char text[sizeof(s->authors) / 2];

	(void)snprintf(text, sizeof(text), " %.32s on %.64s,",
		       author_user(report, c->node, c->uid),
		       node != NULL ? node : "-");
	if (strstr(s->authors, text) == NULL) {
		(void)snprintf(s->authors + len, sizeof(s->authors) - len, "%s",
			       text);
		s->selected_authors += is_by_author(u, c);
	}
}

/*
 * Returns whether a newer change in the range affects the path. The history is
 * read newest first, so the marks know only newer changes at this point.
 */
static bool has_newer_change(const struct mark *m)
{
	bool has_any = m->is_selected || m->of_path.during != 0;

	for (; m != NULL; m = m->parent) {
		has_any |= m->had_dir_renamed || m->of_subtree.during != 0;
	}
	return has_any;
}

/*
 * Returns whether the transaction of `c` changes the path again. It may then
 * remove the hard link under which the history lists `c`.
 */
static bool may_lose_link(const struct change *c, const struct mark *m)
{
	if (c->first <= c->before) {
		/* `c` has renamed a temporary file over the link. */
		return false;
	}
	if (c->ends_rename) {
		return false; /* The file is judged under its new name. */
	}
	return m->is_selected && m->before == c->before;
}

/*
 * If `c` has changed a file with several hard links in place, returns its
 * inode, because the history names only one of the links. Returns 0 otherwise,
 * and for the older changes in a consecutive series.
 */
static uint64_t find_linked(struct undo *u, const struct change *c,
			    struct mark *m)
{
	struct source *source = &u->planner->source;
	const bool is_in_place = c->type != 'd' && change_is_in_place(c);
	const bool is_known = m->knows_links;
	/* Prefers the range's last tree, which is open already. */
	const uint64_t after =
		has_newer_change(m) ? c->revision : u->request->last;
	uint64_t ino;

	/*
	 * If `c` is a single event, it cannot have replaced the file. The
	 * path's next older change then has the same inode, and needs no
	 * lookup.
	 */
	m->knows_links = is_in_place && c->first == c->last;
	if (!is_in_place || is_known) {
		return 0;
	}
	/*
	 * With --removed, first look for links in the tree before the range.
	 * The write may have reached a link that the range then removed.
	 */
	if (u->planner->args->removed &&
	    (ino = source_linked_inode(source, source->tree, c->path)) != 0) {
		return ino;
	}
	if (may_lose_link(c, m)) {
		return source_linked_inode(source, c->before, c->path);
	}
	ino = source_linked_inode(source, after, c->path);
	if (ino == 0 ||
	    ino != source_linked_inode(source, c->before, c->path)) {
		return 0;
	}
	return ino;
}

static void note_links(struct undo *u, const struct change *c, struct mark *m)
{
	const uint64_t ino = find_linked(u, c, m);

	if (ino == 0) {
		return;
	}
	if (u->planner->args->removed) {
		/* With --removed, no write is a selected change. */
		u->has_unlisted_changes = true;
		return;
	}
	if (is_by_author(u, c) && !c->is_hidden) {
		m->has_several_linked |=
			m->linked_ino != 0 && m->linked_ino != ino;
		m->linked_ino = ino;
		return;
	}
	u->has_unlisted_changes = true;
	/*
	 * The change is outside PATH, but the file may have a hard link inside.
	 * Only a search of all of PATH could rule that out, so list the file.
	 */
	if (is_by_author(u, c)) {
		plan_leave(
			u->planner, c->path,
			" (it is outside PATH, but may have a hard link there)");
	}
}

/*
 * Records `c` in the marks, as a selected change or as another one. A hidden
 * change is a step of a visible one, or lies outside PATH.
 */
static void note_change(struct undo *u, struct survey *s,
			const struct change *c)
{
	const bool is_listed = !c->is_hidden && !c->moves_parent;

	if (c->revision <= u->request->last) {
		struct mark *m = mark_of(u, c->path);

		if (c->is_hidden && is_by_author(u, c) &&
		    m->place != OUTSIDE_PATH) {
			return;
		}
		note_links(u, c, m);
		if (is_listed && c->uid >= 0) {
			note_author(u, s, c);
		}
		if (is_listed && is_by_author(u, c) && select_change(u, c)) {
			return;
		}
	} else if (c->is_hidden || mark_of(u, c->path)->is_in_holding) {
		/*
		 * After the range, ignore hidden changes. Also ignore those in
		 * the holding directory (plan.h, rule 4), which an interrupted
		 * run of this undo uses.
		 */
		return;
	}
	note_other(u, c, c->path);
	if (c->from != NULL) {
		note_other(u, c, c->from);
	}
}

static int read_history(struct undo *u, struct survey *s)
{
	struct planner *p = u->planner;
	const uint64_t start = u->request->plan.tree;
	const time_t start_time = time(NULL);
	/* The next older change has this revision, unless there is a gap. */
	uint64_t expected = u->request->last;
	struct changes changes;
	struct change *c;
	int rv = changes_open(&changes, p->args->mount, p->args->path);

	changes.since.value = (int64_t)start;
	changes.is_for_undo = true;
	changes.start = u->request->first - 1;
	changes.end = u->request->last;
	while (rv == 0 && (rv = changes_next(&changes, &c)) > 0) {
		plan_count_step(p);
		note_change(u, s, c);
		s->unlisted += expected - MIN(expected, c->revision);
		expected = MIN(expected, c->before);
		change_free(c);
		rv = source_check_memory(&p->source);
	}
	s->unlisted += expected - MIN(expected, start);
	if (rv != 0 && rv != -ENOMEM) {
		return control_explain_read(p->args->mount, CHANGES_FILE, rv,
					    start_time, &p->err);
	}
	return rv;
}

int undo_read_marks(struct undo *u)
{
	struct planner *p = u->planner;
	struct survey s = {.authors = ""};
	const int rv = read_history(u, &s);
	const int len = MAX((int)strlen(s.authors) - 1, 0);
	const char *lead =
		p->args->removed ? ", only changes by" : ", only those of";

	if (rv != 0) {
		return rv;
	}
	if (mark_of(u, p->args->path)->selected_n == 0) {
		return FAIL_WITH(
			-ENOENT, &p->err, ERR_EXIT_FAILURE,
			"the history has no such %s of \"%.100s\" in that range%s%.*s",
			p->args->removed ? "removal" : "change", p->args->path,
			len > 0 ? lead : "", len, s.authors);
	}
	for (struct mark *m = u->marks; m != NULL; m = m->hh.next) {
		if (p->args->removed && m->is_journal) {
			pair_journal(u, m);
		}
	}
	if (s.selected_authors > 1) {
		plan_remark(p,
			    "huffctl: warning: several users or nodes wrote in "
			    "this range:%.*s; --user and --node choose",
			    len, s.authors);
	}
	if (s.unlisted > 0) {
		u->has_unlisted_changes = true;
		plan_remark(p,
			    "huffctl: %" PRIu64
			    " changes of busy files in this "
			    "range are no longer kept, and are not undone",
			    s.unlisted);
		plan_leave(p, p->args->path,
			   " (some of those changes may be here)");
	}
	return 0;
}
