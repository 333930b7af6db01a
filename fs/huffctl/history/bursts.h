/*
 * Groups ("folds") changes into bursts, newest first. A burst is what one
 * author, that is, one user on one node, has changed without a pause of two
 * seconds. What others change meanwhile neither joins nor ends it.
 *
 * A file that its author changes again and again is "busy". Its changes form a
 * burst of their own, whatever else that author does meanwhile. A removal of
 * the file, or a new mode or owner, is seldom routine, and so joins the
 * author's ordinary burst. If the file's newest changes are one slow overwrite,
 * as from `dump >file`, they form a burst that is not busy.
 *
 * A busy file changes at least every ten minutes. Its removal or rename counts
 * as routine only if the file is removed that regularly too. If the file's last
 * change lies within an ordinary burst of its author, the file also counts in
 * that burst.
 *
 * A burst's range, author and path can be given to undo. They select the
 * burst's changes, with all steps of its renames and saves. They select no
 * other file, except a busy one that is changed again after the range.
 *
 * The calls have no time limit; see control_read().
 */
#pragma once

#include "fs/huffctl/history/changes.h"

/* What a burst has done to a path in the end. */
enum burst_effect {
	BURST_CREATED,
	BURST_MODIFIED,
	BURST_ATTRIB,
	BURST_RENAMED,
	BURST_DELETED,
	BURST_TEMPORARY, /* Created, and deleted again. */
	BURST_EFFECTS,
};

enum { BURST_NAMES = 4 };

struct burst {
	uint64_t first; /* Revisions, both included. */
	uint64_t last;
	int64_t time_ns; /* Of its newest change. */
	int64_t first_time_ns;
	char node[LOG_LINE_NODE_MAX];
	int64_t uid; /* Or -1. */
	uint64_t changes;
	uint64_t counts[BURST_EFFECTS]; /* Of paths; all 0 for a busy file. */
	uint64_t busy_n; /* Of the modified paths, those that are busy. */
	/*
	 * Counts the directories that have new attributes, but the same mode
	 * and owner. Counting stops once the burst has a creation, or any other
	 * change of attributes.
	 */
	uint64_t retimed_n;
	bool removes_busy; /* It removes a file that was busy until then. */
	bool is_busy;
	bool moves_parent; /* It renames a parent of the selected path. */
	char *path; /* All changes are at or below it. The root is ".". */
	/* The first entries of `path` with changes; the rest are NULL. */
	char *names[BURST_NAMES];
};

struct bursts;

/* Folds what `changes` selects. Owns: the caller calls bursts_close(). */
struct bursts *bursts_open(struct changes *changes);

/*
 * Returns 1 and the next burst, which is valid until the next call, or 0 at the
 * end. It reads far ahead: to the start of a busy file's changes, for example.
 * Errors: those of changes_next() and probe_error().
 */
int bursts_next(struct bursts *bursts, const struct burst **out);

void bursts_close(struct bursts *bursts);

/* Both print a burst as one line. On a terminal, the first wraps it. */
void burst_print(const struct report *report, const struct burst *burst);
void burst_print_json(const struct report *report, const struct burst *burst);
