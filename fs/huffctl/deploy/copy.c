/*
 * The command deploy copy. It reads the registrations once, shows them, and
 * passes each to deploy add in a child process, which any error may end.
 */
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/config/parse.h"
#include "fs/huffctl/deploy/reports.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/setup/deploy_unit.h"
#include "store/base/check.h"
#include "store/format/value.h"

enum copy_state { COPY_DUE, COPY_DONE, COPY_FAILED };

/* One deployment to copy. */
struct copy {
	struct deploy_unit unit;
	/* NULL if it is from this machine's file. */
	const struct reports_row *row;
	enum copy_state state;
};

struct plan {
	const struct arguments *args;
	struct reports reports;
	bool is_self; /* NODE is this machine. */
	size_t n;
	struct copy copies[REPORTS_ROWS_MAX];
};

/* The steps share it. */
static struct plan *plan;

/* ---- Choosing ---------------------------------------------------------- */

static bool is_chosen(const char *directory)
{
	for (size_t i = 0; i < plan->n; i++) {
		if (parse_path_is_same(plan->copies[i].unit.directory,
				       directory)) {
			return true;
		}
	}
	return false;
}

/* The first deployment of each wanted directory wins. */
static void choose(const struct deploy_unit *unit, void *row)
{
	const char *const *dir = plan->args->operands + 1;
	bool is_wanted = *dir == NULL;

	for (; *dir != NULL; dir++) {
		is_wanted |= parse_path_is_same(*dir, unit->directory);
	}
	if (!is_wanted || is_chosen(unit->directory)) {
		return;
	}
	step_must_errno(plan->n == REPORTS_ROWS_MAX ? -E2BIG : 0, "list",
			"the deployments");
	plan->copies[plan->n++] = (struct copy){
		{check_strdup(unit->source), check_strdup(unit->directory),
		 check_strdup(unit->check), check_strdup(unit->reload),
		 check_strdup(unit->service), unit->timeout_ms,
		 unit->takes_turns},
		row,
		COPY_DUE};
}

static void choose_registered(struct reports_row *row)
{
	const struct registration *r = &row->registration;
	char source[2 * PATH_MAX];

	(void)snprintf(source, sizeof(source), "%s/%s", row->source.mount,
		       row->source.relative);
	choose(&(struct deploy_unit){source, row->directory, r->check,
				     r->reload, r->service, r->timeout_ms,
				     r->takes_turns},
	       row);
}

static int compare_newest_first(const void *left, const void *right)
{
	const uint64_t a =
		((const struct reports_row *)left)->registration.revision;
	const uint64_t b =
		((const struct reports_row *)right)->registration.revision;

	return (a < b) - (a > b);
}

/* A name also stands for the former members that had it. */
static void choose_all(const char *name)
{
	struct reports *r = &plan->reports;
	const struct report_member *member;
	const char *id =
		report_find(&r->node, name, &member) == 0 ? member->id : name;
	struct err err;

	plan->is_self =
		strcmp(id, r->node.id) == 0 || strcmp(name, r->node.name) == 0;
	if (plan->is_self) {
		output_check(deploy_unit_each(r->mount, choose, NULL, &err),
			     &err);
	}
	qsort(r->rows, r->n, sizeof(r->rows[0]), compare_newest_first);
	for (struct reports_row *row = r->rows; row < r->rows + r->n; row++) {
		if (strcmp(row->registration.id, id) == 0 ||
		    (name[0] != '\0' &&
		     strcmp(row->registration.name, name) == 0)) {
			choose_registered(row);
		}
	}
	for (const char *const *dir = plan->args->operands + 1; *dir != NULL;
	     dir++) {
		if (!is_chosen(*dir)) {
			output_die(ERR_EXIT_USAGE, "%s has no deployment in %s",
				   name, *dir);
		}
	}
	if (plan->n == 0) {
		output_die(ERR_EXIT_FAILURE,
			   "no present or former member %s has a deployment",
			   name);
	}
}

/* ---- Examining --------------------------------------------------------- */

/* Refuses what main.c would refuse, or what a typed path cannot mean. */
static void check_registration(const struct copy *c)
{
	const struct registration *r = &c->row->registration;

	if (!r->has_arguments || r->revision == 0) {
		step_fail(
			ERR_EXIT_FAILURE,
			"%s; restart its unit if that member still runs, or else read it in %s/" DEPLOY_REPORTS_DIR
			"/%s-*, and use huffctl deploy add",
			r->has_arguments
				? "another user may have changed its registration"
				: "its registration lacks the arguments",
			plan->reports.mount, r->id);
	}
	if (c->unit.directory[0] != '/' || path_is_ambiguous(c->unit.source)) {
		step_fail(ERR_EXIT_FAILURE,
			  "its registration has an invalid path");
	}
}

/*
 * Returns true if it is registered here, its unit runs, and its service has
 * accepted files of this cluster. Call it in the work directory.
 */
static bool is_set_up(const struct deployment *d, const char *relative)
{
	const struct reports *r = &plan->reports;
	bool is_registered = false;

	for (const struct reports_row *row = r->rows; row < r->rows + r->n;
	     row++) {
		is_registered |=
			strcmp(row->registration.id, r->node.id) == 0 &&
			strcmp(row->directory, d->directory) == 0;
	}
	return is_registered && !deploy_unit_is_off(d->directory) &&
	       access(d->directory, F_OK) == 0 && !work_has(WORK_EDIT) &&
	       !work_has(WORK_RELOAD) &&
	       list_load(WORK_BASE).origin == stage_origin(&r->node, relative);
}

/* A step that fails unless the copy may be added, or needs no change. */
static void examine(void *copy)
{
	static struct deployment d;
	struct copy *c = copy;
	const char *tail = c->unit.source + strlen(plan->reports.mount);
	char stored[PATH_MAX] = "";
	struct deploy_unit unit = c->unit;
	bool is_same;
	bool has_moved;

	if (c->row != NULL) {
		check_registration(c);
	}
	place_find(&d, c->unit.directory);
	unit.directory = d.directory;
	if (!deploy_unit_exists(d.directory)) {
		return;
	}
	(void)deploy_unit_source(d.directory, stored);
	is_same = strcmp(stored, c->unit.source) == 0;
	/* This machine's own source can be below an earlier mount point. */
	has_moved = plan->is_self && strlen(stored) > strlen(tail) &&
		    strcmp(stored + strlen(stored) - strlen(tail), tail) == 0;
	if (!(is_same || has_moved) || deploy_unit_differs(&unit)) {
		step_fail(
			ERR_EXIT_FAILURE,
			"it is deployed here with other arguments, and stays so; to replace those, run huffctl deploy remove on it first");
	}
	if (!is_same || chdir(d.work) != 0) {
		return;
	}
	tail += strspn(tail, "/");
	/* Until it ends, an attempt looks like one that has failed. */
	if (!is_set_up(&d, tail)) {
		place_enter(&d);
		place_lock(&d, LOCK_ATTEMPT);
	}
	if (is_set_up(&d, tail)) {
		c->state = COPY_DONE;
	}
}

/* Returns the number of copies that are due. */
static size_t examine_all(void)
{
	size_t due_n = 0;

	for (struct copy *c = plan->copies; c < plan->copies + plan->n; c++) {
		struct err err;

		if (step_run(examine, c, NULL, &err) != 0) {
			(void)output_fail(ERR_EXIT_FAILURE, "%s: %s",
					  c->unit.directory, err.text);
			c->state = COPY_FAILED;
		} else if (c->state == COPY_DONE) {
			output_note("%s is already deployed.",
				    c->unit.directory);
		}
		due_n += c->state == COPY_DUE;
	}
	return due_n;
}

/* ---- Showing ----------------------------------------------------------- */

/*
 * Prints all but ASCII's visible characters and single spaces in octal. Others
 * could look like a space to the user but not to the shell, or hide some text.
 */
static void show_text(const char *label, const char *text)
{
	if (text[0] == '\0') {
		return;
	}
	(void)printf("%s ", label);
	for (const char *c = text; *c != '\0'; c++) {
		const unsigned char byte = (unsigned char)*c;
		const bool is_plain =
			byte > ' ' ? byte < 0x7f : byte == ' ' && c[1] != ' ';

		(void)printf(is_plain ? "%c" : "\\%03o", byte);
	}
	(void)putchar('\n');
}

static void show(const struct copy *c)
{
	show_text("  deploy", c->unit.directory);
	show_text("    from", c->unit.source);
	show_text("    --check", c->unit.check);
	show_text("    --service", c->unit.service);
	show_text("    --reload", c->unit.reload);
	if (c->unit.timeout_ms != DEPLOY_TIMEOUT_MS) {
		(void)printf("    --timeout %" PRIu64 "ms\n",
			     c->unit.timeout_ms);
	}
	if (c->unit.takes_turns) {
		(void)puts("    --one-at-a-time");
	}
}

static void confirm(void)
{
	output_make_private();
	(void)puts(
		"This will run these commands as root, and save and replace local files that differ:");
	for (const struct copy *c = plan->copies; c < plan->copies + plan->n;
	     c++) {
		if (c->state == COPY_DUE) {
			show(c);
		}
	}
	if (output_flush(0) != 0) {
		_exit(ERR_EXIT_FAILURE);
	}
	output_ask(false);
}

/* ---- Adding ------------------------------------------------------------ */

[[noreturn]] static void run_add(const struct deploy_unit *unit)
{
	char timeout[sizeof("18446744073709551615ms")];
	uint64_t unused;

	(void)snprintf(timeout, sizeof(timeout), "%" PRIu64 "ms",
		       unit->timeout_ms);
	if (parse_timeout(timeout, &unused) != 0) {
		output_die(ERR_EXIT_USAGE, "--timeout is too long");
	}
	_exit(output_flush(deploy_add(&(struct arguments){
		.operand = unit->source,
		.second_operand = unit->directory,
		/* deploy add erases these two. */
		.check = check_strdup(unit->check),
		.reload = check_strdup(unit->reload),
		.service = unit->service,
		.timeout = timeout,
		.takes_turns = unit->takes_turns,
		.is_copy = true,
		.yes = true,
	})));
}

/* A copy stays due after a failure that has changed nothing. */
static void add(struct copy *c)
{
	int status = -1;
	pid_t pid;

	output_note("Deploying %s.", c->unit.directory);
	pid = step_must_syscall(fork(), "start", "a process");
	if (pid == 0) {
		run_add(&c->unit);
	}
	(void)waitpid(pid, &status, 0);
	if (status == 0) {
		c->state = COPY_DONE;
	} else if (deploy_unit_exists(c->unit.directory)) {
		c->state = COPY_FAILED;
	}
}

/*
 * One deployment's check may need another's files, such as a certificate. So
 * try a failed one again if another has succeeded since.
 */
static void add_all(void)
{
	for (size_t i = 0, left = plan->n; left > 0;
	     i = (i + 1) % plan->n, left--) {
		struct copy *c = &plan->copies[i];

		if (c->state == COPY_DUE) {
			add(c);
			left = c->state == COPY_DONE ? plan->n : left;
		}
	}
}

int deploy_copy(const struct arguments *args)
{
	static char mount[PATH_MAX];
	int status = 0;
	struct err err;

	deploy_require_root();
	(void)signal(SIGCHLD, SIG_DFL);
	plan = step_share(sizeof(*plan));
	plan->args = args;
	step_must_syscall(realpath(args->mount, mount) != NULL ? 0 : -1, "find",
			  args->mount);
	plan->reports.mount = mount;
	plan->reports.has_former = true;
	output_check(step_run(reports_read, &plan->reports, mount, &err), &err);
	choose_all(args->operand);
	if (examine_all() > 0 && !args->yes) {
		confirm();
	}
	add_all();
	for (const struct copy *c = plan->copies; c < plan->copies + plan->n;
	     c++) {
		if (c->state != COPY_DONE) {
			status = output_fail(ERR_EXIT_FAILURE,
					     "%s has failed; see above",
					     c->unit.directory);
		}
	}
	return status;
}
