/* Formats a report for huffctl status and huffctl member list. */
#pragma once

#include <stdio.h>

#include "cluster/huffctl/online/report.h"

/* Prints a heading and one row for each member. */
void table_print_members(FILE *f, const struct report *report);

/* Prints a summary, the members, and a reminder of an unfinished upgrade. */
void table_print_status(FILE *f, const struct report *report);
