/* The judgement of huffctl doctor. It depends only on its arguments. */
#pragma once

#include "fs/huffctl/backup/jobs.h"
#include "fs/huffctl/client/report.h"

enum finding_level {
	FINDING_OK,
	FINDING_NOTE,    /* A limitation that may be intended. */
	FINDING_WARNING, /* The cluster works, but is at risk. */
	FINDING_ERROR,   /* Calls fail or wait. */
};

struct finding {
	char text[REPORT_LINE_MAX];
	const char *remedy; /* Static. */
};

/* What doctor.c has found without the daemon. */
struct machine_finding {
	enum finding_level level;
	const char *topic;
	char text[REPORT_LINE_MAX];
	char remedy[REPORT_LINE_MAX];
};

/* The machine on which huffctl and the daemon run. */
struct machine {
	int64_t now_s;      /* Since the epoch. */
	const char *kernel; /* As from `uname -r`. */
	const struct backup_job *backup_jobs;
	unsigned backup_jobs_n;
	const struct machine_finding *findings;
	unsigned findings_n;
};

/*
 * Returns the highest level, and in *out what doctor --json prints. Its texts
 * are safe for a terminal. Owns: the caller releases *out.
 * `report` is NULL if the node does not answer.
 */
enum finding_level diagnose(const struct report *report,
			    const struct machine *machine, json_t **out);

/* Returns true, and describes the next step, if an upgrade is unfinished. */
bool diagnose_upgrade(const struct report *report, struct finding *out);

/* Says how far back undo reaches. Returns false without a history. */
bool diagnose_undo(const struct report *report, char out[REPORT_LINE_MAX]);
