/*
 * An undo is a revert whose plan is limited to chosen paths.
 *
 *   undo.c         the command
 *   undo_marks.c   marks the paths that the history names
 *   undo_choice.c  decides what happens to each of them
 *
 * The last two run in the planner's child process (import/planner.h).
 */
#pragma once

#include "fs/huffctl/history/changes.h"
#include "fs/huffctl/import/planner.h"

/* It selects the changes of PATH in the range that have this author. */
struct undo_request {
	struct plan_request plan; /* Its tree is the one before the range. */
	uint64_t first;
	uint64_t last;
	int64_t uid;                  /* Or -1 for any. */
	char node[LOG_LINE_NODE_MAX]; /* Or "" for any. */
};

/* The changes that are not selected. */
struct others {
	uint64_t during; /* The newest within the range, or 0. */
	bool after;
};

enum verdict {
	VERDICT_STAYS, /* It is not selected, or it expires. */
	VERDICT_DONE,  /* It is as it was before. */
	VERDICT_RESTORE,
	VERDICT_LEAVE,
	VERDICT_MOVE, /* It is either end of a rename that is reversed. */
};

struct mark {
	UT_hash_handle hh;
	struct mark *parent;
	struct mark *group;   /* Towards the mark that stands for its group. */
	bool is_above_path;   /* It is a parent of PATH. */
	bool leads_to_path;   /* It is that, or PATH itself. */
	bool is_outside_path; /* It is not above, at or below PATH. */
	bool is_held;         /* It is within planner.holding_path. */
	uint64_t selected_n;  /* The selected changes at and below it. */
	/* The trees around its selected changes; all 0 if it has none. */
	uint64_t before;
	uint64_t before_last;
	uint64_t last;
	bool was_removed;      /* By the last of them. */
	bool had_creation;     /* Here, or at a former name. */
	bool had_file_renamed; /* To it or from it, and no directory. */
	bool had_dir_renamed;
	bool is_journal;     /* It is in the group of its database. */
	bool has_long_paths; /* A change below it has no path. */
	/* The linked file that they changed; UINT64_MAX for several. */
	uint64_t linked_ino;
	bool knows_links; /* Of the file that the next older change finds. */
	struct others of_path;
	struct others of_subtree; /* Renames and removals of a directory. */
	/* The newest rename from here that is not selected. */
	struct mark *moved_to;
	uint64_t moved_revision;
	/* For undo_choice.c. */
	bool is_loaded;
	struct old_file *now;       /* Or NULL. */
	struct source_file *wanted; /* Or NULL. */
	enum verdict verdict;
	const char *reason; /* For VERDICT_LEAVE. */
	bool is_group_left;
	bool is_settled; /* It is left, and its copies are protected. */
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
	/* A file may have changed in the range without an event at its path. */
	bool has_unlisted;
	void *left_names;     /* Of the files that are left, for tsearch(3). */
	bool keeps_new_files; /* The range has removed or shortened one. */
};

/* Reads the history from the start of the range on. */
int undo_read_marks(struct undo *u);

/* Marks each entry of a renamed directory as renamed. */
int undo_mark_entries(struct undo *u, const struct rename *rename);

/* The names of a renamed file form a group, which is undone whole or not. */
struct mark *undo_group_of(struct mark *mark);

/* For plan_request.choose. */
int undo_choose(struct planner *p);
