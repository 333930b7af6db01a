/* Formats the text of huffctl status, member list, doctor and locks. */
#pragma once

#include <stdio.h>

#include "cluster/huffctl/online/report.h"

/* Prints a heading and one row for each member. */
void table_print_members(FILE *f, const struct report *report);

/* Prints a summary, the members, and a reminder of an unfinished upgrade. */
void table_print_status(FILE *f, const struct report *report);

/* Prints the findings in a result of diagnose(), each with its remedy. */
void table_print_findings(FILE *f, const json_t *diagnosis);

/*
 * Prints a heading and the locks in the contents of .locks, sorted by path. The
 * holders and waiters of one file keep their order.
 */
void table_print_locks(FILE *f, const json_t *contents);
