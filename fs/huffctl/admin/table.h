/* Formats the text of huffctl status, member list, doctor and locks. */
#pragma once

#include "fs/huffctl/admin/columns.h"
#include "fs/huffctl/client/report.h"

/* Prints a heading and one row for each member. */
void table_print_members(const struct page *page, const struct report *report);

/* Prints a summary, the members, and a reminder of an unfinished upgrade. */
void table_print_status(const struct page *page, const struct report *report);

/* Prints the findings in a result of diagnose(), each with its remedy. */
void table_print_findings(const struct page *page, const json_t *diagnosis);

/* Counts those findings by topic and level, for Prometheus. */
void table_print_metrics(FILE *f, const json_t *diagnosis);

/*
 * Prints a heading and the locks in the contents of .locks, sorted by path. The
 * holders and waiters of one file keep their order.
 */
void table_print_locks(const struct page *page, const json_t *contents);
