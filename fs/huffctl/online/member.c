/*
 * The commands member add, remove and promote, leader and upgrade finish. Each
 * reads the node's report first, to resolve its operand and to refuse what the
 * daemon cannot explain, and then makes one call on a control file.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/net/address.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/online/control.h"
#include "fs/huffctl/output.h"

/*
 * The daemon ends a change that makes no progress. These limits are for a
 * daemon that still answers but whose event loop is blocked.
 */
enum {
	CHANGE_TIMEOUT_MS = 60 * 1000, /* Beyond its --request-timeout. */
	CATCH_UP_TIMEOUT_MS = 60 * 60 * 1000, /* A database may be copied. */
};

#define LEARNER_PREFIX "learner@"

/* Accepts only names that stay inside .join; the daemon checks the rest. */
static bool is_address(const char *text)
{
	return address_is_valid(text) && strpbrk(text, "\\@") == NULL;
}

/* These helpers print their error, and return 0 or the exit status. */

static int read_report(const struct arguments *args, struct report *out)
{
	struct err err = {.text = ""};

	if (control_report(args->mount, out, NULL, &err) != 0) {
		return output_error(&err);
	}
	return 0;
}

static int require_new_daemon(const struct report *report)
{
	if (report->cluster_version < 0) {
		return output_fail(ERR_EXIT_MISMATCH,
				   "this node runs %s, which cannot do that; "
				   "restart it with the new version",
				   report->version);
	}
	return 0;
}

/* Reads the report and finds the operand in it. Returns NULL on failure. */
static const struct report_member *
find_member(const struct arguments *args, struct report *report, int *status)
{
	const struct report_member *member = NULL;
	int rv;

	*status = read_report(args, report);
	if (*status != 0) {
		return NULL;
	}
	rv = report_find(report, args->operand, &member);
	if (rv == -ENOTUNIQ) {
		*status = output_fail(ERR_EXIT_FAILURE,
				      "several members are named \"%s\"; use "
				      "the address or ID",
				      args->operand);
	} else if (rv != 0) {
		*status = output_fail(ERR_EXIT_FAILURE,
				      "no member has the address, name or ID "
				      "\"%s\"; see huffctl member list",
				      args->operand);
	}
	return member;
}

/* change.timeout_ms is the time needed beyond that of every change. */
static int apply(const struct arguments *args, const struct report *report,
		 struct control_change change)
{
	struct err err = {.text = ""};

	change.timeout_ms +=
		MAX(report->request_timeout_ms, 0) + CHANGE_TIMEOUT_MS;
	if (control_apply(args->mount, &change, &err) == 0) {
		return 0;
	}
	/* The daemon's reason calls a new member "that node". */
	return change.action == CONTROL_MKDIR
		       ? output_fail(err.exit_status, "cannot add %s: %s",
				     args->operand, err.text)
		       : output_error(&err);
}

/* ---- Commands ---------------------------------------------------------- */

int member_add(const struct arguments *args)
{
	char entry[sizeof(LEARNER_PREFIX) + REPORT_ADDRESS_MAX];
	const struct report_member *member;
	char address[ADDRESS_MAX];
	struct report report;
	int status;

	if (address_complete(args->operand, ADDRESS_DEFAULT_PORT, address) !=
		    0 ||
	    !is_address(address)) {
		return output_fail(ERR_EXIT_USAGE, "\"%s\" is not HOST[:PORT]",
				   args->operand);
	}
	status = read_report(args, &report);
	if (status == 0 && args->learner) {
		status = require_new_daemon(&report);
	}
	if (status != 0) {
		return status;
	}
	if (report_find(&report, address, &member) == 0) {
		return output_fail(ERR_EXIT_FAILURE, "%s is already a %s",
				   address, member->role);
	}
	(void)snprintf(entry, sizeof(entry), "%s%s",
		       args->learner ? LEARNER_PREFIX : "", address);
	status = apply(args, &report,
		       (struct control_change){
			       .action = CONTROL_MKDIR,
			       .file = ".join",
			       .argument = entry,
			       .timeout_ms = CATCH_UP_TIMEOUT_MS,
		       });
	if (status == 0) {
		(void)printf("%s is now a %s\n", address,
			     args->learner ? "learner" : "voter");
	}
	return status;
}

int member_remove(const struct arguments *args)
{
	struct report report;
	int status;
	const struct report_member *member =
		find_member(args, &report, &status);

	if (member == NULL) {
		return status;
	}
	if (!is_address(member->address)) {
		return output_fail(ERR_EXIT_FAILURE, "\"%s\" is not HOST:PORT",
				   member->address);
	}
	status = apply(args, &report,
		       (struct control_change){
			       .action = CONTROL_RMDIR,
			       .file = ".join",
			       .argument = member->address,
		       });
	if (status == 0) {
		(void)printf("%s was removed\n", report_label(member));
	}
	return status;
}

int member_promote(const struct arguments *args)
{
	struct report report;
	int status;
	const struct report_member *member =
		find_member(args, &report, &status);

	if (member == NULL) {
		return status;
	}
	status = require_new_daemon(&report);
	if (status == 0) {
		status = apply(args, &report,
			       (struct control_change){
				       .action = CONTROL_WRITE,
				       .file = ".ctl/promote",
				       .argument = member->id,
				       .timeout_ms = CATCH_UP_TIMEOUT_MS,
			       });
	}
	if (status == 0) {
		(void)printf("%s is now a voter\n", report_label(member));
	}
	return status;
}

static int print_leader(const struct arguments *args)
{
	const struct report_member *leader;
	struct report report;
	int status = read_report(args, &report);

	if (status != 0) {
		return status;
	}
	leader = report_leader(&report);
	if (leader == NULL) {
		return output_fail(
			ERR_EXIT_UNAVAILABLE,
			"this node has no leader; see huffctl status");
	}
	(void)printf("%s %s\n", report_label(leader), leader->address);
	return 0;
}

int member_leader(const struct arguments *args)
{
	const struct report_member *member;
	struct report report;
	int status;

	if (args->operand == NULL) {
		return print_leader(args);
	}
	member = find_member(args, &report, &status);
	if (member == NULL) {
		return status;
	}
	if (strcmp(member->role, "voter") != 0) {
		return output_fail(ERR_EXIT_FAILURE,
				   "%s is a %s; only a voter can lead",
				   report_label(member), member->role);
	}
	status = apply(args, &report,
		       (struct control_change){
			       .action = CONTROL_WRITE,
			       .file = ".leader",
			       .argument = member->id,
		       });
	if (status == 0) {
		(void)printf("%s is now the leader\n", report_label(member));
	}
	return status;
}

int member_finish_upgrade(const struct arguments *args)
{
	struct report report;
	int status = read_report(args, &report);

	if (status == 0) {
		status = require_new_daemon(&report);
	}
	if (status == 0) {
		status = apply(args, &report,
			       (struct control_change){
				       .action = CONTROL_WRITE,
				       .file = ".ctl/upgrade",
				       .argument = "finish",
				       .subject = "the cluster",
			       });
	}
	if (status == 0) {
		status = read_report(args, &report);
	}
	if (status == 0) {
		(void)printf("the cluster is at version %" PRId64 "\n",
			     report.cluster_version);
	}
	return status;
}
