/* No cell is empty, and only the last has spaces, so awk can split the rows. */
#include "cluster/huffctl/online/table.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/huffctl/online/diagnose.h"
#include "store/base/text.h"

enum { NAME, ADDRESS, ID, ROLE, LAG, VERSION, HEALTH, COLUMNS };

struct row {
	char cells[COLUMNS][REPORT_ADDRESS_MAX];
};

static void set_cell(struct row *row, int column, const char *text)
{
	(void)snprintf(row->cells[column], sizeof(row->cells[column]), "%s",
		       text[0] == '\0' ? "-" : text);
}

static void set_lag(struct row *row, int64_t lag)
{
	if (lag == REPORT_UNKNOWN) {
		set_cell(row, LAG, "");
		return;
	}
	(void)snprintf(row->cells[LAG], sizeof(row->cells[LAG]), "%" PRId64,
		       lag);
}

static void set_health(struct row *row, const struct report *report,
		       const struct report_member *member)
{
	char *cell = row->cells[HEALTH];
	const size_t size = sizeof(row->cells[HEALTH]);

	if (member->is_self && report->health_n > 0) {
		(void)snprintf(cell, size, "%.*s",
			       (int)strcspn(report->health[0], ":"),
			       report->health[0]);
		/* It may end inside a character. */
		text_escape_in_place(cell, size);
	} else if (!member->online && member->error[0] != '\0') {
		(void)snprintf(cell, size, "unreachable (%s)", member->error);
	} else if (!member->online) {
		set_cell(row, HEALTH, "unreachable");
	} else if (member->disk_full) {
		set_cell(row, HEALTH, "disk-full");
	} else if (strcmp(member->role, "standby") == 0) {
		set_cell(row, HEALTH, "catching-up");
	} else if (report_lag(report, member) >= REPORT_LAG_BEHIND) {
		set_cell(row, HEALTH, "behind");
	} else {
		set_cell(row, HEALTH, "ok");
	}
}

static void fill_row(struct row *row, const struct report *report,
		     const struct report_member *member)
{
	const struct report_member *leader = report_leader(report);

	set_cell(row, NAME, member->name);
	set_cell(row, ADDRESS, member->address);
	set_cell(row, ID, member->id);
	set_cell(row, ROLE, member == leader ? "leader" : report_role(member));
	set_lag(row, report_lag(report, member));
	set_cell(row, VERSION, member->version);
	set_health(row, report, member);
}

void table_print_members(FILE *f, const struct report *report)
{
	struct row rows[1 + REPORT_MEMBERS_MAX] = {
		{{"NAME", "ADDRESS", "ID", "ROLE", "LAG", "VERSION", "HEALTH"}},
	};
	const unsigned rows_n = 1 + report->members_n;
	int widths[COLUMNS] = {0};

	for (unsigned i = 0; i < report->members_n; i++) {
		fill_row(&rows[1 + i], report, &report->members[i]);
	}
	for (unsigned i = 0; i < rows_n; i++) {
		for (int c = 0; c < COLUMNS; c++) {
			widths[c] =
				MAX(widths[c], (int)strlen(rows[i].cells[c]));
		}
	}
	for (unsigned i = 0; i < rows_n; i++) {
		for (int c = 0; c < HEALTH; c++) {
			(void)fprintf(f, "%-*s  ", widths[c], rows[i].cells[c]);
		}
		(void)fprintf(f, "%s\n", rows[i].cells[HEALTH]);
	}
}

static void print_cluster(FILE *f, const struct report *report)
{
	const struct report_member *leader = report_leader(report);

	(void)fprintf(f, "Cluster: %s", report->cluster);
	if (report->cluster_version > 0) {
		(void)fprintf(f, ", cluster version %" PRId64,
			      report->cluster_version);
	}
	if (leader != NULL) {
		(void)fprintf(f, "\nLeader:  %s%s, term %" PRId64 "\n",
			      report_label(leader),
			      leader->is_witness ? " (witness)" : "",
			      report->term);
	} else {
		(void)fputs("\nLeader:  none\n", f);
	}
	(void)fprintf(
		f, "Quorum:  %s, %" PRId64 " of %" PRId64 " voters reachable\n",
		report->has_quorum ? "yes" : "no", report->voters_reachable,
		report->voters);
}

void table_print_status(FILE *f, const struct report *report)
{
	/* A removed node's list of members is outdated. */
	const bool has_cluster =
		report->members_n > 0 && strcmp(report->state, "removed") != 0;
	struct finding upgrade;

	(void)fprintf(f, "Node:    %s at %s, %s\n", report->name,
		      report->address, report->state);
	if (has_cluster) {
		print_cluster(f, report);
	}
	if (report->health_n == 0) {
		(void)fputs("Health:  ok\n", f);
	}
	for (unsigned i = 0; i < report->health_n; i++) {
		(void)fprintf(f, "Health:  %s\n", report->health[i]);
	}
	if (has_cluster) {
		(void)fputc('\n', f);
		table_print_members(f, report);
	}
	if (diagnose_upgrade(report, &upgrade)) {
		(void)fprintf(f, "\nUpgrade: %s\n         %s\n", upgrade.text,
			      upgrade.remedy);
	}
}
