/* The command undo; see undo_i.h. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <pwd.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/admin/columns.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/history/author.h"
#include "fs/huffctl/history/log.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/plan/advice.h"
#include "fs/huffctl/undo/restore.h"
#include "fs/huffctl/undo/undo_i.h"
#include "store/base/check.h"
#include "store/base/text.h"

enum { BURSTS_SHOWN = 5 };

/* ---- The command line ------------------------------------------------- */

/* Returns the number at *text and moves past it, or returns 0. */
static uint64_t take_number(const char **text)
{
	char *end;
	const uint64_t number = strtoull(*text, &end, 10);

	if (!isdigit((unsigned char)**text) || number > INT64_MAX) {
		return 0;
	}
	*text = end;
	return number;
}

/* Parses RANGE into the request. Exits unless the history has that range. */
static void parse_range(struct undo_request *r, const struct report *report)
{
	const struct arguments *args = r->plan.args;
	const char *text = args->second_operand;
	const uint64_t first = take_number(&text);
	struct err err;
	int64_t rv;

	r->first = r->last = first;
	if (strncmp(text, "..", 2) == 0) {
		text += 2;
		r->last = take_number(&text);
	}
	if (first == 0 || r->last == 0 || text[0] != '\0') {
		output_die(ERR_EXIT_USAGE,
			   "\"%.100s\" is not a revision or a range such as "
			   "1041..2643; without one, undo lists some",
			   args->second_operand);
	}
	if (first > r->last) {
		output_die(ERR_EXIT_USAGE,
			   "the range is reversed; write %" PRIu64 "..%" PRIu64,
			   r->last, first);
	}
	/* Revision 1 is the empty tree of a new cluster. */
	rv = past_resolve(args->mount, (struct past){.value = (int64_t)r->last},
			  &err);
	if (rv >= 0) {
		rv = past_resolve(
			args->mount,
			(struct past){.value = MAX((int64_t)first - 1, 1)},
			&err);
	}
	/*
	 * Refuse a range that starts before the listed changes, even if a named
	 * point has kept the tree before it.
	 */
	if (rv >= 0 && rv < report->history.horizon) {
		rv = FAIL_WITH(-ENODATA, &err, ERR_EXIT_FAILURE,
			       "not kept; this node lists the changes after "
			       "revision %" PRId64,
			       report->history.horizon);
	}
	if (rv < 0) {
		output_die(err.exit_status, "%.100s: %s; nothing was changed",
			   args->second_operand, err.text);
	}
	r->plan.tree = (uint64_t)rv;
}

static void parse_user(struct undo_request *r, const char *name)
{
	const struct passwd *user = getpwnam(name);
	const char *end = name;

	r->uid = (int64_t)take_number(&end);
	if (end != name && end[0] == '\0') {
		return;
	}
	if (user == NULL) {
		output_die(ERR_EXIT_USAGE,
			   "--user: this machine has no user \"%.100s\"", name);
	}
	r->uid = user->pw_uid;
}

/* Also accepts an unknown ID: the history names a former member by its ID. */
static void parse_node(struct undo_request *r, const struct report *report,
		       const char *name)
{
	const struct report_member *member;

	if (report_find(report, name, &member) == 0) {
		name = member->id;
	}
	if (strlen(name) != sizeof(r->node) - 1 ||
	    name[strspn(name, "0123456789abcdef")] != '\0') {
		output_die(ERR_EXIT_USAGE,
			   "--node: \"%.100s\" does not name one member; see "
			   "huffctl member list",
			   name);
	}
	memcpy(r->node, name, sizeof(r->node));
}

/* ---- Without a range -------------------------------------------------- */

/*
 * Prints a command, after a `label` that is empty or makes it a comment. On a
 * terminal, a long line breaks after the label, or else after `head` bytes.
 */
static void print_command(const char *label, const char *command, int head)
{
	const size_t room = isatty(STDOUT_FILENO)
				    ? COLUMNS_LINE_WIDTH - strlen("    ")
				    : SIZE_MAX;

	if (strlen(label) + strlen(command) <= room) {
		(void)printf("    %s%s\n", label, command);
	} else if (label[0] != '\0') {
		(void)printf("    %s\n    # %s\n", label, command);
	} else {
		(void)printf("    %.*s \\\n       %s\n", head, command,
			     command + head);
	}
}

static void print_undo(const struct arguments *args,
		       const struct report *report, const struct burst *b,
		       const char *label, bool only_removals)
{
	struct text_stream stream;
	FILE *f = text_open(&stream);
	int head;

	(void)fputs("huffctl undo ", f);
	/*
	 * Never suggest a path above PATH: the listing says nothing of other
	 * changes there.
	 */
	advice_print_path(f, args->mount,
			  path_is_within(b->path, args->path) ? b->path
							      : args->path);
	head = (int)ftell(f);
	advice_print_range(f, b->first, b->last,
			   author_user(report, b->node, b->uid),
			   author_node(report, b->node));
	(void)fputs(only_removals ? " --removed" : "", f);
	CHECK(text_close(&stream) != NULL);
	print_command(label, stream.text, head);
	free(stream.text);
}

static void print_see(const struct arguments *args, const struct burst *b,
		      const char *label, const char *verb)
{
	struct text_stream stream;
	FILE *f = text_open(&stream);

	(void)fprintf(f, "huffctl %s ", verb);
	advice_print_path(f, args->mount, b->path);
	CHECK(text_close(&stream) != NULL);
	print_command(label, stream.text, 0);
	free(stream.text);
}

/*
 * Returns whether to suggest --removed first. That is so if the burst removed a
 * busy file (history/bursts.h), because a plain undo would drop what was
 * written to it during the burst. It is also so if the burst's other changes
 * are routine: writes to busy files, and the times of directories, which rsync
 * --delete sets.
 */
static bool prefers_removed(const struct burst *b)
{
	if (b->removes_busy) {
		return true;
	}
	return b->counts[BURST_CREATED] == 0 &&
	       b->counts[BURST_ATTRIB] == b->retimed_n &&
	       b->counts[BURST_RENAMED] == 0 &&
	       b->counts[BURST_MODIFIED] == b->busy_n;
}

static void print_commands(const struct arguments *args,
			   const struct report *report, const struct burst *b)
{
	const uint64_t deleted = b->counts[BURST_DELETED];

	if (b->uid < 0 || author_node(report, b->node) == NULL) {
		return; /* Files have expired, and undo selects no expiry. */
	}
	if (b->is_busy) {
		print_see(args, b,
			  "# busy; to choose a revision, see: ", "log");
	} else if (b->moves_parent) {
		print_see(args, b, "# a parent was renamed; see: ", "undo");
	} else if (deleted == 0 ||
		   (deleted == b->changes && !b->removes_busy)) {
		print_undo(args, report, b, "", false);
	} else if (prefers_removed(b)) {
		print_undo(args, report, b, "", true);
		print_undo(args, report, b,
			   "# all changes in the range: ", false);
	} else {
		print_undo(args, report, b, "", false);
		print_undo(args, report, b, "# only the removals: ", true);
	}
}

static int suggest(struct arguments args)
{
	/* Fail, so that a script that has lost its RANGE does not go on. */
	if (args.yes || args.user != NULL || args.node != NULL ||
	    args.removed) {
		output_die(ERR_EXIT_USAGE,
			   "--yes, --user, --node and --removed need a RANGE");
	}
	args.summary = true;
	if (args.count == 0) {
		args.count = args.when != NULL ? INT64_MAX : BURSTS_SHOWN;
	}
	restore_note_link(&args);
	return log_list(&args, print_commands);
}

int undo_run(const struct arguments *args)
{
	struct undo_request r = {.plan = {.args = args, .choose = undo_choose},
				 .uid = -1};
	const struct report *report;
	struct plan plan;
	char heading[64];

	if (args->second_operand == NULL) {
		return suggest(*args);
	}
	if (args->count != 0 || args->when != NULL) {
		output_die(ERR_EXIT_USAGE, "-n and --since exclude a RANGE");
	}
	restore_check_path(args);
	report = control_load(args->mount);
	if (args->user != NULL) {
		parse_user(&r, args->user);
	}
	if (args->node != NULL) {
		parse_node(&r, report, args->node);
	}
	parse_range(&r, report);
	restore_plan(&r.plan, &plan);
	(void)snprintf(heading, sizeof(heading), "Undoing %s",
		       args->second_operand);
	restore_show_totals(&r.plan, &plan, heading);
	restore_apply(&r.plan, &plan);
	if (plan.left_n == 0) {
		return 0;
	}
	if (plan.leaves_outside) {
		(void)fputs(
			"These changes reach outside PATH; see: huffctl undo ",
			stderr);
		advice_print_path(stderr, args->mount,
				  dirname(strdupa(args->path)));
		(void)fputc('\n', stderr);
	}
	return output_fail(ERR_EXIT_PARTIAL,
			   "%" PRIu64 " listed %s left alone; %s/.rev/%" PRIu64
			   " has the tree before the range",
			   plan.left_n,
			   plan.left_n == 1 ? "path is" : "paths are",
			   args->mount, r.plan.tree);
}
