/*
 * The commands member add, remove and promote, leader and upgrade finish. Each
 * reads the node's report first, to resolve its operand and to refuse what the
 * daemon cannot explain, and then makes one call on a control file.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/net/address.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"

/* The time for a member to catch up, which may mean copying the database. */
enum { CATCH_UP_MS = 60 * 60 * 1000 };

#define LEARNER_PREFIX "learner@"

/* Accepts only names that stay inside .join; the daemon checks the rest. */
static bool is_address(const char *text)
{
	return address_is_valid(text) && strpbrk(text, "\\@") == NULL;
}

static const struct report_member *find_member(const struct report *report,
					       const char *text)
{
	const struct report_member *member;
	const int rv = report_find(report, text, &member);

	if (rv == -ENOTUNIQ) {
		output_die(
			ERR_EXIT_FAILURE,
			"several members are named \"%s\"; use the address or ID",
			text);
	}
	if (rv != 0) {
		output_die(
			ERR_EXIT_FAILURE,
			"no member has the address, name or ID \"%s\"; see huffctl member list",
			text);
	}
	return member;
}

int member_add(const struct arguments *args)
{
	char entry[sizeof(LEARNER_PREFIX) + REPORT_ADDRESS_MAX];
	const struct control_change change = {.action = CONTROL_MKDIR,
					      .file = ".join",
					      .argument = entry,
					      .extra_ms = CATCH_UP_MS};
	const struct report_member *member;
	const struct report *report;
	char address[ADDRESS_MAX];
	struct err err;

	if (address_complete(args->operand, ADDRESS_DEFAULT_PORT, address) !=
		    0 ||
	    !is_address(address)) {
		output_die(ERR_EXIT_USAGE, "\"%s\" is not HOST[:PORT]",
			   args->operand);
	}
	report = control_load(args->mount);
	if (report_find(report, address, &member) == 0) {
		output_die(ERR_EXIT_FAILURE, "%s is already a %s", address,
			   member->role);
	}
	(void)snprintf(entry, sizeof(entry), "%s%s",
		       args->learner ? LEARNER_PREFIX : "", address);
	/* Name the address: the daemon's reason only says "that node". */
	if (control_apply(args->mount, &change, &err) != 0) {
		output_die(err.exit_status, "cannot add %s: %s", args->operand,
			   err.text);
	}
	(void)printf("%s is now a %s\n", address,
		     args->learner ? "learner" : "voter");
	return 0;
}

static bool has_last_mount(const char *mount)
{
	static struct report report;
	struct err err;

	output_check(control_settled_report(mount, &report, &err), &err);
	for (unsigned i = 0; i < report.members_n; i++) {
		if (!report.members[i].is_self &&
		    !report.members[i].is_witness) {
			return false;
		}
	}
	/* The daemon itself refuses to remove the only member. */
	return report.members_n > 1;
}

int member_remove(const struct arguments *args)
{
	const struct report *report = control_load(args->mount);
	const struct report_member *member = find_member(report, args->operand);
	const struct control_change change = {.action = CONTROL_RMDIR,
					      .file = ".join",
					      .argument = member->address};

	if (member->is_self && has_last_mount(args->mount)) {
		output_die(
			ERR_EXIT_FAILURE,
			"%s is the last member with a mount; add another one first, or "
			"give up the cluster with huffctl leave --force",
			report_label(member));
	}
	if (!is_address(member->address)) {
		output_die(ERR_EXIT_FAILURE, "\"%s\" is not HOST:PORT",
			   member->address);
	}
	control_do(args->mount, &change);
	(void)printf("%s was removed\n", report_label(member));
	return 0;
}

int member_promote(const struct arguments *args)
{
	const struct report *report = control_load(args->mount);
	const struct report_member *member = find_member(report, args->operand);
	const struct control_change change = {.action = CONTROL_WRITE,
					      .file = ".ctl/promote",
					      .argument = member->id,
					      .extra_ms = CATCH_UP_MS};

	control_do(args->mount, &change);
	(void)printf("%s is now a voter\n", report_label(member));
	return 0;
}

static void transfer(const char *mount, const struct report_member *member)
{
	const struct control_change change = {.action = CONTROL_WRITE,
					      .file = ".leader",
					      .argument = member->id};

	if (strcmp(member->role, "voter") != 0) {
		output_die(ERR_EXIT_FAILURE,
			   "%s is a %s; only a voter can lead",
			   report_label(member), member->role);
	}
	control_do(mount, &change);
	(void)printf("%s is now the leader\n", report_label(member));
}

int member_leader(const struct arguments *args)
{
	const struct report *report = control_load(args->mount);
	const struct report_member *leader = report_leader(report);

	if (args->operand != NULL) {
		transfer(args->mount, find_member(report, args->operand));
	} else if (leader != NULL) {
		(void)printf("%s %s\n", report_label(leader), leader->address);
	} else {
		output_die(ERR_EXIT_UNAVAILABLE,
			   "this node has no leader; see huffctl status");
	}
	return 0;
}

int member_finish_upgrade(const struct arguments *args)
{
	const struct control_change change = {.action = CONTROL_WRITE,
					      .file = ".ctl/upgrade",
					      .argument = "finish",
					      .subject = "the cluster"};

	control_do(args->mount, &change);
	(void)printf("the cluster is at version %" PRId64 "\n",
		     control_load(args->mount)->cluster_version);
	return 0;
}
