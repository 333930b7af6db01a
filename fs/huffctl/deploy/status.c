/*
 * The command deploy status, and what doctor and join say about deployments.
 * Reports are judged by rule 13 in deployment.h.
 */
#include "fs/huffctl/deploy/status.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "fs/huffctl/admin/columns.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/deploy/reports.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/setup/deploy_unit.h"
#include "store/base/text.h"
#include "store/base/thread.h"
#include "store/format/value.h"

enum { WAIT_MS = 12 * 1000, POLL_MS = 200 };

struct survey {
	struct reports reports;
	uint64_t revision; /* The cluster's revision when the command began. */
	json_t *digests;   /* Each source's digest at that revision, by path. */
	/* The argument and the result of digest_source(). */
	const struct path *source;
	uint64_t digest;
	bool is_blind; /* No source can be opened, and `err` says why. */
	struct err err;
};

static void digest_source(void *survey)
{
	struct survey *s = survey;
	struct reader reader;
	struct list tree;

	s->is_blind = true;
	reader = reader_open(s->source, s->revision);
	s->is_blind = false;
	if (reader_select(&reader, TREE_TOP_ONLY, ".") != 0) {
		reader.revision = 0; /* It was pruned, or the history is off. */
	}
	tree = reader_list(&reader);
	s->digest = list_digest(&tree);
}

/*
 * Returns whether the row's report is about the current source, and caches the
 * source's digest. A source that is missing or cannot be listed has the digest
 * 0, both here and in a report.
 */
static bool check_up_to_date(struct survey *s, const struct reports_row *row)
{
	const char *path = row->source.relative;

	if (!row->has_report || row->outcome.seen >= s->revision) {
		return row->has_report;
	}
	if (json_object_get(s->digests, path) == NULL) {
		s->source = &row->source;
		s->digest = 0;
		if (step_run(digest_source, s, s->reports.mount, &s->err) ==
		    -ESTALE) {
			(void)step_run(digest_source, s, s->reports.mount,
				       &s->err);
		}
		(void)json_object_set_new(s->digests, path,
					  json_integer((json_int_t)s->digest));
	}
	return row->outcome.digest ==
	       (uint64_t)json_integer_value(json_object_get(s->digests, path));
}

/* Returns true for a row that only this machine's stored arguments give. */
static bool is_unregistered(const struct reports_row *row)
{
	return !row->has_report && row->source.mount[0] == '\0';
}

static const char *determine_state(struct survey *s,
				   const struct reports_row *row)
{
	if (!row->member->online) {
		return "unknown: the member is offline";
	}
	if (is_unregistered(row)) {
		return "no report: the cluster does not know it, as after huffctl leave";
	}
	if (!row->has_report) {
		return "no report: its huffleraft-deploy@ unit is stopped, or cannot write";
	}
	if (row->outcome.problem[0] != '\0') {
		return row->outcome.problem;
	}
	if (notes_have_failure(row->outcome.notes)) {
		return "service failed";
	}
	return check_up_to_date(s, row) ? "ok" : "behind";
}

static int compare_rows(const void *left, const void *right)
{
	const struct reports_row *a = left;
	const struct reports_row *b = right;
	const int order = strcmp(a->directory, b->directory);

	return order != 0 ? order : (int)(a->member - b->member);
}

/* Finds or adds this machine's row. Returns NULL if there is no room. */
static struct reports_row *find_or_add_own_row(struct reports *r,
					       const char *directory)
{
	struct reports_row *row = r->rows;

	for (; row < r->rows + r->n; row++) {
		if (row->member->is_self &&
		    strcmp(row->directory, directory) == 0) {
			return row;
		}
	}
	if (r->n == REPORTS_ROWS_MAX) {
		return NULL;
	}
	*row = (struct reports_row){0};
	(void)text_escape(row->directory, PATH_MAX, directory,
			  strlen(directory), TEXT_MESSAGE);
	r->n += report_find(&r->node, r->node.id, &row->member) == 0;
	return row;
}

/*
 * Adds what only this machine knows: the local edits of the last minute, and a
 * stopped deployment whose registration was deleted.
 */
static void add_local(const struct deploy_unit *unit, void *reports)
{
	struct deployment *d = step_share(sizeof(*d));
	struct reports *r = reports;
	struct reports_row *row = find_or_add_own_row(r, unit->directory);

	place_find(d, unit->directory);
	d->service = unit->service;
	(void)snprintf(d->source.mount, PATH_MAX, "%s", r->mount);
	/*
	 * Take repeats_reload from the report, because the work directory looks
	 * the same for a failed reload and a running one.
	 */
	d->repeats_reload =
		row != NULL && notes_have_repeated_reload(row->outcome.notes);
	if (row != NULL && step_run(notes_collect, d, NULL, NULL) == 0) {
		memcpy(row->outcome.notes, d->outcome.notes, NOTES_MAX);
	}
}

static void add_all_local(struct reports *r)
{
	struct reports_row *row = NULL;
	struct err err;

	if (deploy_unit_each(r->mount, add_local, r, &err) != 0) {
		row = find_or_add_own_row(r, "?");
	}
	if (row != NULL) {
		row->has_report = true;
		(void)text_escape(row->outcome.problem, ERR_TEXT_MAX, err.text,
				  strlen(err.text), TEXT_MESSAGE);
	}
}

/*
 * Waits for current reports from all online members. With `extends`, each new
 * report restarts the wait, because members may take turns. Returns NULL after
 * an error. Owns: the caller releases the result's `digests`.
 */
static struct survey *gather(const char *mount, uint64_t wait_ms, bool extends,
			     struct err *err)
{
	const int64_t revision = control_catch_up(mount, err);
	uint64_t deadline_ms = clock_ms() + wait_ms;
	size_t fewest_n = SIZE_MAX;
	struct survey *s = step_share(sizeof(*s));
	struct reports *r = &s->reports;

	r->mount = mount;
	s->revision = (uint64_t)revision;
	s->digests = json_object();
	while (revision >= 0 && step_run(reports_read, r, mount, err) == 0) {
		const bool timed_out = clock_ms() >= deadline_ms;
		size_t awaited_n = 0;

		for (size_t i = 0; i < r->n; i++) {
			awaited_n += r->rows[i].member->online &&
				     !check_up_to_date(s, &r->rows[i]);
		}
		if (s->is_blind) {
			*err = s->err;
			break;
		}
		if (extends && awaited_n > 0 && awaited_n < fewest_n) {
			fewest_n = awaited_n;
			deadline_ms = clock_ms() + wait_ms;
		} else if (awaited_n == 0 || timed_out) {
			add_all_local(r);
			qsort(r->rows, r->n, sizeof(r->rows[0]), compare_rows);
			return s;
		}
		(void)poll(NULL, 0, POLL_MS);
	}
	json_decref(s->digests);
	return NULL;
}

static void print_notes(struct reports_row *row)
{
	for (char *rest = row->outcome.notes; rest != NULL && *rest != '\0';) {
		const char *line = strsep(&rest, "\n");
		char text[NOTES_MAX];

		(void)text_escape(text, sizeof(text), line, strlen(line),
				  TEXT_MESSAGE);
		(void)printf("%s: %s\n", report_label(row->member), text);
	}
}

static void print_remedy(const struct deploy_unit *unit, void *reports)
{
	struct reports *r = reports;
	const struct reports_row *row = find_or_add_own_row(r, unit->directory);
	const char *name = r->node.name;

	if (row == NULL || !is_unregistered(row)) {
		return;
	}
	(void)printf("%s: set %s up again, or remove it:\n", name,
		     row->directory);
	(void)printf("    huffctl deploy copy %s", output_word(name));
	(void)printf(" %s", output_word(unit->directory));
	(void)printf(" --mount %s\n", output_word(r->mount));
	(void)printf("    huffctl deploy remove %s\n",
		     output_word(unit->directory));
}

int deploy_status(const struct arguments *args)
{
	static const struct column columns[] = {{"DIRECTORY", 0},
						{"NODE", 1},
						{"REVISION", 2},
						{"STATE", 3},
						{0}};
	uint64_t wait_ms = WAIT_MS;
	bool is_ok = true;
	struct survey *s;
	struct reports *r;
	struct err err;
	json_t *table;

	if (args->timeout != NULL) {
		(void)parse_timeout(args->timeout, &wait_ms);
	}
	s = gather(args->mount, wait_ms, args->timeout == NULL, &err);
	if (s == NULL) {
		return output_error(&err);
	}
	r = &s->reports;
	table = json_array();
	for (struct reports_row *row = r->rows; row < r->rows + r->n; row++) {
		const uint64_t revision = row->outcome.deployed;

		is_ok &= strcmp(determine_state(s, row), "ok") == 0;
		(void)json_array_append_new(
			table,
			json_pack("[s, s, o, s]", row->directory,
				  report_label(row->member),
				  revision == 0
					  ? json_string("-")
					  : json_sprintf("%" PRIu64, revision),
				  determine_state(s, row)));
	}
	if (r->n == 0) {
		output_note("No member has a deployment.");
	} else {
		columns_print(&(struct page){stdout, false}, columns, table);
	}
	for (size_t i = 0; i < r->n; i++) {
		print_notes(&r->rows[i]);
	}
	(void)deploy_unit_each(r->mount, print_remedy, r, NULL);
	json_decref(table);
	json_decref(s->digests);
	return is_ok ? 0 : ERR_EXIT_FAILURE;
}

static void set_true(const struct deploy_unit *, void *flag)
{
	*(bool *)flag = true;
}

/*
 * Looks only at this machine's files and at .stale: without deployments, doctor
 * must not wait for the cluster.
 */
static bool may_have_deployments(const char *mount)
{
	char unused[REPORT_FILE_MAX];
	bool has_own = false;

	(void)deploy_unit_each(mount, set_true, &has_own, NULL);
	return has_own || control_text(mount, ".stale/" DEPLOY_REPORTS_DIR,
				       unused, NULL) != -ENOENT;
}

bool deploy_diagnose(const char *mount, const struct report *node,
		     struct machine_finding *out)
{
	struct survey *s;
	struct err err;

	if (mount == NULL || node == NULL || !node->has_quorum ||
	    !may_have_deployments(mount)) {
		return false;
	}
	*out = (struct machine_finding){.level = FINDING_WARNING,
					.topic = "deploy"};
	(void)snprintf(out->remedy, sizeof(out->remedy),
		       "Run \"huffctl deploy status --mount %s\" as root.",
		       output_word(mount));
	s = gather(mount, WAIT_MS, true, &err);
	if (s == NULL) {
		if (err.exit_status == ERR_EXIT_DENIED) {
			out->level = FINDING_NOTE;
		}
		(void)snprintf(out->text, sizeof(out->text), "%s", err.text);
		return true;
	}
	for (size_t i = 0; i < s->reports.n && out->text[0] == '\0'; i++) {
		const struct reports_row *row = &s->reports.rows[i];

		if (strcmp(determine_state(s, row), "ok") != 0) {
			(void)snprintf(out->text, sizeof(out->text),
				       "%.200s on %.200s: %s", row->directory,
				       report_label(row->member),
				       determine_state(s, row));
		}
	}
	if (out->text[0] == '\0') {
		*out = (struct machine_finding){
			FINDING_OK, "deploy", "all deployments are up to date",
			""};
	}
	json_decref(s->digests);
	return s->reports.n > 0;
}

static int compare_places(const void *left, const void *right)
{
	const struct reports_row *a = left;
	const struct reports_row *b = right;
	const int order = strcmp(a->directory, b->directory);

	return order != 0 ? order
			  : strcmp(a->registration.name, b->registration.name);
}

/* Returns whether the row may be from the machine that this one replaces. */
static bool may_be_lost(const struct reports_row *row, bool replaces)
{
	return (row->member == NULL || (replaces && !row->member->online)) &&
	       row->source.relative[0] != '\0' &&
	       deploy_unit_name(row->directory) != NULL &&
	       !deploy_unit_exists(row->directory);
}

void deploy_name_lost(const char *mount, bool replaces)
{
	struct reports *r = step_share(sizeof(*r));
	const struct reports_row *last = NULL;
	struct err err;

	r->mount = mount;
	r->has_former = true;
	if (step_run(reports_read, r, mount, &err) != 0) {
		output_note("Cannot list the deployments of former members: %s",
			    err.text);
		return;
	}
	qsort(r->rows, r->n, sizeof(r->rows[0]), compare_places);
	for (struct reports_row *row = r->rows; row < r->rows + r->n; row++) {
		const struct registration *lost = &row->registration;
		char source[PATH_MAX];

		if (!may_be_lost(row, replaces) ||
		    (last != NULL && compare_places(last, row) == 0)) {
			continue;
		}
		if (last == NULL) {
			output_note(
				"A former member had deployments that this machine lacks.");
			output_note(
				"  To take its place, run huffctl deploy copy with its name:");
		}
		(void)text_escape(source, sizeof(source), row->source.relative,
				  strlen(row->source.relative), TEXT_MESSAGE);
		output_note(
			"    %s/%s %s, of %s", mount, source, row->directory,
			lost->has_arguments
				? lost->name
				: "an older release, so repeat its deploy add");
		last = row;
	}
}
