/* The judgement of huffctl doctor. It depends only on its arguments. */
#pragma once

#include <stdio.h>

#include "cluster/huffctl/online/report.h"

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

/* The machine on which huffctl and the daemon run. */
struct machine {
	int64_t now_s;      /* Since the epoch. */
	const char *kernel; /* As from `uname -r`. */
};

/*
 * Prints a line "LEVEL TOPIC TEXT" for each finding and, unless the level is
 * "ok", an indented line with the remedy. Returns the highest level.
 */
enum finding_level diagnose(FILE *f, const struct report *report,
			    const struct machine *machine);

/* Returns true, and describes the next step, if an upgrade is unfinished. */
bool diagnose_upgrade(const struct report *report, struct finding *out);
