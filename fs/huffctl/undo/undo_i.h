/*
 * An undo is a revert (plan/plan.h) that is limited to chosen paths. It
 * selects the changes of PATH in a range, by one author or by all, and compares
 * three states of each path that they touch:
 *
 *   ---- wanted ---[ the selected changes ]--- after ---- others ---- now
 *
 * `wanted` is the path's state before the selected changes, and `after` its
 * state right after them. "Others" are all changes that are not selected. A
 * path is "left" if the undo does not restore it, and lists it for the user.
 *
 * 1. A rename is reversed if no other selected change involves its paths, so a
 *    directory keeps what has happened in it since. Any other rename counts as
 *    a change of each path that moved.
 * 2. A path is done if `now` equals `wanted`. So an undo can be repeated.
 * 3. A path is restored if `now` equals `after`, and nobody else changed it in
 *    the range after its first selected change. Any other path is left alone,
 *    and listed. So is a path whose old contents are not kept.
 * 4. A path is also left if restoring it alone could do harm:
 *    a. another path of its group is left. The names of a renamed file form a
 *       group, and so do an SQLite database and its journals;
 *    b. a hard link would keep the change, or a journal has other changes;
 *    c. its directory is gone, or it is a directory with entries that stay;
 *    d. it may have the only copy of a file that is left, as log.gz for log.
 *    Leaving a path can affect others, so this repeats until nothing changes.
 * 5. Files that expire, and the swap file of a save in vim, are skipped.
 * 6. A write to a file after its verdict fails the edit (rule 3 in plan.h).
 * 7. --removed selects only the last removal of each path, so `wanted` has the
 *    writes before it. An SQLite database and its journal return from one tree,
 *    unless the journal's transaction has committed (commit.h).
 *
 * Rule 4d treats these as possible copies: files that have the left file's name
 * with a suffix, new files of the same name, and all new files if the range
 * removed or shortened the left file. Rule 1 also needs the old name to be
 * free. Rule 4b also lists a changed file outside PATH that has several links.
 *
 * undo.c is the command. In the planner's child process, marks.c records the
 * history of each path in a "mark" (struct mark). choice.c then gives each mark
 * a verdict, which says what happens to its path.
 */
#pragma once

#include "fs/huffctl/history/changes.h"
#include "fs/huffctl/plan/planner.h"

/* Selects the changes of PATH from `first` to `last` by `uid` on `node`. */
struct undo_request {
	struct plan_request plan; /* Its tree is the one before the range. */
	uint64_t first;
	uint64_t last;
	int64_t uid;                  /* Or -1 for any. */
	char node[LOG_LINE_NODE_MAX]; /* Or "" for any. */
};

/* The changes that are not selected. */
struct others {
	uint64_t during; /* The newest one's revision in the range, or 0. */
	bool after;      /* There is one after the range. */
};

enum verdict {
	VERDICT_NONE, /* Not yet judged, not selected, or skipped (rule 5). */
	VERDICT_DONE, /* The path is as wanted already (rule 2). */
	VERDICT_RESTORE,
	VERDICT_LEAVE,
	VERDICT_MOVE, /* The path is one end of a rename to reverse. */
};

/* Where a path lies, relative to PATH. */
enum place { ABOVE_PATH, AT_PATH, BELOW_PATH, OUTSIDE_PATH };

struct mark {
	UT_hash_handle hh;
	struct mark *parent;
	struct mark *group; /* Leads to the root of its group (rule 4a). */
	enum place place;
	bool is_in_holding;   /* In the holding directory (plan.h, rule 4). */
	uint64_t selected_n;  /* The selected changes at and below it. */
	bool is_selected;     /* The path itself has selected changes. */
	uint64_t before;      /* The tree before the first selected change. */
	uint64_t before_last; /* The trees before and after the last one. */
	uint64_t last;
	/* The tree from which a database or its journal returns, or 0. */
	uint64_t sqlite_tree;
	/* For a removed path, the newest earlier change that is no write. */
	uint64_t last_non_write;
	bool was_removed; /* The last selected change removed the path. */
	/* A selected change created the file, here or under a former name. */
	bool had_creation;
	bool had_file_renamed; /* A file was renamed to or from the path. */
	bool had_dir_renamed;
	bool is_journal; /* The path is a journal, in its database's group. */
	/* The path is a journal whose commit may or may not be complete. */
	bool may_be_commit;
	/* The path is a database whose commit seems complete. */
	bool skips_journal;
	bool has_long_paths; /* A change below it had too long a path. */
	/*
	 * The inode of a file with hard links that the selected changes have
	 * changed in place, or 0.
	 */
	uint64_t linked_ino;
	bool has_several_linked;
	bool knows_links; /* find_linked() can skip the next older change. */
	struct others of_path;
	struct others of_subtree; /* Renames and removals of a directory. */
	/* The destination and revision of the newest unselected rename. */
	struct mark *moved_to;
	uint64_t moved_revision;
	/* For choice.c. */
	bool is_loaded;
	struct old_file *now;       /* Or NULL. */
	struct source_file *wanted; /* Or NULL. */
	enum verdict verdict;
	const char *reason; /* For VERDICT_LEAVE. */
	bool is_group_left; /* Valid only in the root of the group. */
	bool is_settled;    /* The path is left, and rule 4d has noted that. */
	char path[];
};

struct rename {
	struct rename *next;
	struct mark *from;
	struct mark *to;
	uint64_t before;
	uint64_t revision;
	bool is_dir;
};

struct undo {
	struct planner *planner;
	const struct undo_request *request;
	struct mark *marks;     /* By path, with all parents. */
	struct rename *renames; /* The selected ones, oldest first. */
	/*
	 * The history may not list every change of a path: it has a gap, or a
	 * file was written through another hard link.
	 */
	bool has_unlisted_changes;
	bool has_warned_of_writes;
	/* For rule 4d. */
	void *left_names;     /* The left files' base names, for tsearch(3). */
	bool keeps_new_files; /* The range removed or shortened a left file. */
};

/* Creates the marks from all changes since the start of the range. */
int undo_read_marks(struct undo *u);

/* Marks each entry of a renamed directory as renamed. */
int undo_mark_entries(struct undo *u, const struct rename *rename);

/* Returns the root of the mark's group, which stands for it in rule 4a. */
struct mark *undo_group_of(struct mark *mark);

/* For plan_request.choose. */
int undo_choose(struct planner *p);
