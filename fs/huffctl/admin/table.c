/* No cell is empty, and only the last has spaces, so awk can split the rows. */
#include "fs/huffctl/admin/table.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "fs/huffctl/admin/diagnose.h"
#include "store/base/check.h"
#include "store/base/text.h"

enum { LABEL_WIDTH = 9, LEVEL_WIDTH = 9, TOPIC_WIDTH = 13 };

static const char *or_dash(const char *text)
{
	return text == NULL || text[0] == '\0' ? "-" : text;
}

static const char *text_of(const json_t *json, const char *key)
{
	return json_string_value(json_object_get(json, key));
}

/* Returns -1 for null. */
static json_int_t number_of(const json_t *json, const char *key)
{
	const json_t *value = json_object_get(json, key);

	return json_is_integer(value) ? json_integer_value(value) : -1;
}

static json_t *number_cell(json_int_t number)
{
	return number < 0 ? json_string("-") : json_sprintf("%lld", number);
}

/* ---- Members ----------------------------------------------------------- */

static json_t *health_cell(const struct report *report,
			   const struct report_member *member)
{
	if (member->is_self && report->health_n > 0) {
		return json_stringn(report->health[0],
				    strcspn(report->health[0], ":"));
	}
	if (!member->online) {
		return json_string("unreachable");
	}
	if (member->disk_full) {
		return json_string("disk-full");
	}
	if (strcmp(member->role, "standby") == 0) {
		return json_string("catching-up");
	}
	/* Flag every member: this node cannot tell which side is wrong. */
	if (report_has_problem(report, PROBLEM_MEMBER_DIFFERS)) {
		return json_string("member-differs");
	}
	return json_string(report_lag(report, member) >= REPORT_LAG_BEHIND
				   ? "behind"
				   : "ok");
}

static json_t *member_row(const struct report *report,
			  const struct report_member *member, bool with_reason)
{
	const char *role = member == report_leader(report)
				   ? "leader"
				   : report_role(member);
	const bool has_error = !member->online && member->error[0] != '\0';

	return json_pack("[s, s, s, s, o, s, o, s*]", or_dash(member->name),
			 or_dash(member->address), or_dash(member->id),
			 or_dash(role), number_cell(report_lag(report, member)),
			 or_dash(member->version), health_cell(report, member),
			 with_reason && has_error ? member->error : NULL);
}

static void print_members(const struct page *page, const struct report *report,
			  bool with_reasons)
{
	static const struct column columns[] = {
		{"NAME", 0}, {"ADDRESS", 5}, {"ID", 6},     {"ROLE", 1},
		{"LAG", 3},  {"VERSION", 4}, {"HEALTH", 2}, {NULL, 0},
	};
	json_t *rows = json_array();

	for (unsigned i = 0; i < report->members_n; i++) {
		CHECK(json_array_append_new(
			      rows, member_row(report, &report->members[i],
					       with_reasons)) == 0);
	}
	columns_print(page, columns, rows);
	json_decref(rows);
}

void table_print_members(const struct page *page, const struct report *report)
{
	/* Only a terminal gets reasons, which a script would read as rows. */
	print_members(page, report, page->must_fit);
}

/* ---- Status ------------------------------------------------------------ */

__attribute__((format(printf, 3, 4))) static void
print_field(const struct page *page, const char *label, const char *format, ...)
{
	char text[REPORT_LINE_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof(text), format, ap);
	va_end(ap);
	(void)fprintf(page->f, "%-*s", LABEL_WIDTH, label);
	columns_wrap(page, LABEL_WIDTH, text);
}

static void print_cluster(const struct page *page, const struct report *report)
{
	const struct report_member *leader = report_leader(report);

	if (report->cluster_version > 0) {
		print_field(page, "Cluster:", "%s, cluster version %" PRId64,
			    report->cluster, report->cluster_version);
	} else {
		print_field(page, "Cluster:", "%s", report->cluster);
	}
	if (leader != NULL) {
		print_field(page, "Leader:", "%s%s, term %" PRId64,
			    report_label(leader),
			    leader->is_witness ? " (witness)" : "",
			    report->term);
	} else {
		print_field(page, "Leader:", "none");
	}
	print_field(page, "Quorum:",
		    "%s, %" PRId64 " of %" PRId64 " voters reachable%s",
		    report->has_quorum ? "yes" : "no", report->voters_reachable,
		    report->voters,
		    !report->has_quorum && report->voters_reachable >
						   report->voters / 2
			    ? ", but no leader"
			    : "");
	print_field(page,
		    "Raft:", "commit index %" PRId64 ", applied index %" PRId64,
		    report->commit, report->applied);
}

void table_print_status(const struct page *page, const struct report *report)
{
	/* A removed node's list of members is outdated. */
	const bool has_cluster =
		report->members_n > 0 && strcmp(report->state, "removed") != 0;
	char reach[REPORT_LINE_MAX];
	struct finding upgrade;

	print_field(page, "Node:", "%s at %s, %s", report->name,
		    report->address, report->state);
	if (has_cluster) {
		print_cluster(page, report);
	}
	if (has_cluster && diagnose_undo(report, reach)) {
		print_field(page, "Undo:", "%s", reach);
	}
	if (report->health_n == 0) {
		print_field(page, "Health:", "ok");
	}
	for (unsigned i = 0; i < report->health_n; i++) {
		print_field(page, "Health:", "%s", report->health[i]);
	}
	if (has_cluster) {
		(void)fputc('\n', page->f);
		print_members(page, report, true);
	}
	if (diagnose_upgrade(report, &upgrade)) {
		(void)fputc('\n', page->f);
		print_field(page, "Upgrade:", "%s", upgrade.text);
		print_field(page, "", "%s", upgrade.remedy);
	}
}

/* ---- Findings ---------------------------------------------------------- */

static void print_finding(const struct page *page, const char *level,
			  const char *topic, const char *text)
{
	(void)fprintf(page->f, "%-*s%-*s", LEVEL_WIDTH, level, TOPIC_WIDTH,
		      topic);
	columns_wrap(page, LEVEL_WIDTH + TOPIC_WIDTH, text);
}

void table_print_findings(const struct page *page, const json_t *diagnosis)
{
	const json_t *findings = json_object_get(diagnosis, "findings");

	for (size_t i = 0; i < json_array_size(findings); i++) {
		const json_t *finding = json_array_get(findings, i);

		print_finding(page, text_of(finding, "level"),
			      text_of(finding, "topic"),
			      text_of(finding, "text"));
		if (text_of(finding, "remedy") != NULL) {
			print_finding(page, "", "", text_of(finding, "remedy"));
		}
	}
}

#define METRIC "huffleraft_doctor_findings"

void table_print_metrics(FILE *f, const json_t *diagnosis)
{
	const json_t *findings = json_object_get(diagnosis, "findings");
	json_t *counts = json_object(); /* The keys are the labels. */

	for (size_t i = 0; i < json_array_size(findings); i++) {
		const json_t *finding = json_array_get(findings, i);
		char labels[2 * REPORT_WORD_MAX];
		json_int_t n;

		(void)snprintf(
			labels, sizeof(labels), "topic=\"%s\",level=\"%s\"",
			text_of(finding, "topic"), text_of(finding, "level"));
		n = json_integer_value(json_object_get(counts, labels));
		CHECK(json_object_set_new(counts, labels,
					  json_integer(n + 1)) == 0);
	}
	(void)fputs("# HELP " METRIC " The findings of huffctl doctor.\n"
		    "# TYPE " METRIC " gauge\n",
		    f);
	for (void *at = json_object_iter(counts); at != NULL;
	     at = json_object_iter_next(counts, at)) {
		(void)fprintf(f, METRIC "{%s} %lld\n", json_object_iter_key(at),
			      json_integer_value(json_object_iter_value(at)));
	}
	json_decref(counts);
}

/* ---- Locks ------------------------------------------------------------- */

static json_t *text_cell(const char *text)
{
	char escaped[TEXT_ESCAPE_LEN * PATH_MAX];

	text = or_dash(text);
	/* A path that is not UTF-8 is escaped already. */
	(void)text_escape(escaped, sizeof(escaped), text, strlen(text),
			  TEXT_MESSAGE);
	return json_string(escaped);
}

/* Shows the path as other commands take it, without a leading slash. */
static json_t *file_cell(const json_t *lock)
{
	const char *path = text_of(lock, "path");

	return path != NULL
		       ? text_cell(path + strspn(path, "/"))
		       : json_sprintf("(inode %lld)", number_of(lock, "inode"));
}

static json_t *range_cell(json_int_t start, json_int_t end)
{
	if (end >= 0) {
		return json_sprintf("%lld-%lld", start, end);
	}
	return start > 0 ? json_sprintf("%lld-end", start) : json_string("all");
}

static json_t *lock_row(const json_t *lock, const char *state)
{
	return json_pack(
		"[s, o, o, o, o, o, o, o]", state,
		text_cell(text_of(lock, "type")),
		text_cell(text_of(lock, "kind")),
		range_cell(number_of(lock, "start"), number_of(lock, "end")),
		text_cell(text_of(lock, "node")),
		number_cell(number_of(lock, "pid")),
		number_cell(number_of(lock, "uid")), file_cell(lock));
}

struct listed {
	const char *path;
	size_t index; /* In .locks, which lists each file's locks together. */
};

static int compare_listed(const void *left, const void *right)
{
	const struct listed *a = left;
	const struct listed *b = right;
	const int order = strverscmp(a->path, b->path);

	return order != 0 ? order
			  : (a->index > b->index) - (a->index < b->index);
}

void table_print_locks(const struct page *page, const json_t *contents)
{
	static const struct column columns[] = {
		{"STATE", 0}, {"TYPE", 1}, {"KIND", 2},
		{"RANGE", 7}, {"NODE", 5}, {"PID", 3},
		{"UID", 4},   {"FILE", 6}, {NULL, 0},
	};
	const json_t *locks = json_object_get(contents, "locks");
	const json_t *lost = json_object_get(contents, "lost");
	const size_t n = json_array_size(locks);
	struct listed *sorted = check_calloc(n + 1, sizeof(*sorted));
	json_t *rows = json_array();

	for (size_t i = 0; i < n; i++) {
		const char *path = text_of(json_array_get(locks, i), "path");

		sorted[i] = (struct listed){path == NULL ? "" : path, i};
	}
	qsort(sorted, n, sizeof(*sorted), compare_listed);
	for (size_t i = 0; i < n; i++) {
		const json_t *lock = json_array_get(locks, sorted[i].index);
		const bool waits =
			json_is_true(json_object_get(lock, "waiting"));

		CHECK(json_array_append_new(
			      rows,
			      lock_row(lock, waits ? "waits" : "holds")) == 0);
	}
	for (size_t i = 0; i < json_array_size(lost); i++) {
		CHECK(json_array_append_new(
			      rows,
			      lock_row(json_array_get(lost, i), "lost")) == 0);
	}
	columns_print(page, columns, rows);
	if (json_is_true(json_object_get(contents, "truncated"))) {
		(void)fprintf(page->f,
			      "\nThe daemon lists only these %zu locks.\n", n);
	}
	json_decref(rows);
	free(sorted);
}
