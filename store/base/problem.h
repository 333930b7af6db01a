/*
 * A problem of a running node. The module that detects one describes it in a
 * struct problem, and cluster/node/health.c collects them in the one list that
 * .health, the probes, the metrics and huffctl doctor print.
 *
 * Thread: any.
 */
#pragma once

/* problem.c has the keyword, the impact and the usual remedy of each. */
enum problem_kind {
	PROBLEM_NONE,
	PROBLEM_STARTING,
	PROBLEM_UNJOINED,
	PROBLEM_REMOVED,
	PROBLEM_UPGRADE_REQUIRED,
	PROBLEM_REPAIRING,
	PROBLEM_FAILED,
	PROBLEM_DAMAGED,
	PROBLEM_ROLLED_BACK,
	PROBLEM_DUPLICATE_ID,
	PROBLEM_DIVERGED,
	PROBLEM_SUPERSEDED,
	PROBLEM_DATA_MISSING,
	PROBLEM_OTHER_CLUSTER,      /* This node is probably the stray one. */
	PROBLEM_OTHER_CLUSTER_SEEN, /* This node goes on serving. */
	PROBLEM_NO_LEADER,
	PROBLEM_NO_QUORUM,
	PROBLEM_STALE_READS,
	PROBLEM_CATCHING_UP,
	PROBLEM_SNAPSHOT_REJECTED,
	PROBLEM_STALLED,
	PROBLEM_NO_SESSION,
	PROBLEM_CLUSTER_FULL,
	PROBLEM_QUOTA,
	PROBLEM_DISK_FULL,
	PROBLEM_SLOW_DISK,
	PROBLEM_BLOCKED,
	PROBLEM_STUCK, /* Blocked for long, and not by the disk. */
	PROBLEM_UNMOUNTED,
	PROBLEM_CACHE_STALE,
	PROBLEM_CREDENTIALS_KEPT,
	PROBLEM_CERTIFICATE_INVALID,
	PROBLEM_HISTORY_FULL,
	PROBLEM_HISTORY_INCONSISTENT,
	PROBLEM_MEMBER_DIFFERS,
	PROBLEM_OUTVOTED, /* Most voters agree on another tree. */
	PROBLEM_CHECK_FAILED,
	PROBLEM_ADDRESS_MISSING,
	PROBLEM_ADDRESS_MISSING_ALONE, /* The only member goes on serving. */
	PROBLEM_KINDS,
};

/* Each impact includes the ones before it. */
enum problem_impact {
	PROBLEM_REPORTED, /* Another node would serve no better. */
	PROBLEM_UNREADY,  /* /readyz fails: use another node. */
	PROBLEM_RESTART,  /* /livez fails: a restart would help. */
};

/* Whether waiting helps. Only the problems of a joining node set it. */
enum problem_outlook { PROBLEM_UNCERTAIN, PROBLEM_PENDING, PROBLEM_PERMANENT };

enum { PROBLEM_DETAIL_MAX = 640, PROBLEM_ADVICE_MAX = 384 };

/* The texts are phrases in lower case, and may contain any bytes. */
struct problem {
	enum problem_kind kind;
	char detail[PROBLEM_DETAIL_MAX]; /* One cause. */
	char advice[PROBLEM_ADVICE_MAX]; /* "": the kind's usual remedy. */
	enum problem_outlook outlook;
};

/* Fills `p`, without advice. Long texts are truncated. */
void problem_set(struct problem *p, enum problem_kind kind, const char *format,
		 ...) __attribute__((format(printf, 3, 4)));

/* Appends to the detail. */
void problem_append(struct problem *p, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

void problem_advise(struct problem *p, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Programs rely on the keywords, so they stay the same between releases. */
const char *problem_keyword(enum problem_kind kind);

enum problem_impact problem_impact(enum problem_kind kind);

/* Returns the problem's advice, or else the usual remedy of its kind. */
const char *problem_remedy(const struct problem *p);

/* Returns the kind that a line of .health begins with, or PROBLEM_NONE. */
enum problem_kind problem_kind_of(const char *line);

/* .health does not report a loss of history, which outlasts its cause. */
enum { PROBLEM_LOSSES = 6 }; /* The values of enum history_loss. */
extern const struct problem_loss {
	const char *keyword; /* Stable, like those of problems. */
	const char *reason;
	const char *remedy; /* A sentence. */
} problem_losses[PROBLEM_LOSSES];
