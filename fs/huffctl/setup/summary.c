/* Describes the voters, reads without a quorum, and backups; see summary.h. */
#include "fs/huffctl/setup/summary.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#include "fs/huffctl/output.h"
#include "fs/huffctl/setup/timer.h"

enum { POLL_MS = 50, CONNECT_MS = 3000 };

static bool is_connecting(const struct report *r)
{
	for (unsigned i = 0; i < r->members_n; i++) {
		if (!r->members[i].online && r->members[i].error[0] == '\0') {
			return true;
		}
	}
	return false;
}

/*
 * Waits briefly until the node has tried to reach all members. It can catch up
 * before it has tried the other followers.
 */
static void await_connections(struct arrival *a)
{
	struct err ignored;

	for (int ms = 0; ms < CONNECT_MS && is_connecting(&a->report) &&
			 arrival_report(a->layout, &a->report, &ignored) == 0;
	     ms += POLL_MS) {
		(void)poll(NULL, 0, POLL_MS);
	}
}

static void describe_voters(const struct report *r)
{
	const int64_t tolerated = (r->voters - 1) / 2;

	if (r->voters == 1) {
		output_note("The cluster has one voter and tolerates no "
			    "failure. Three tolerate one.");
	} else if (r->voters == 2) {
		output_note("The cluster has two voters and tolerates no "
			    "failure: it needs both.");
		output_note("  Add a third. A small machine will do, with "
			    "huffctl join --witness.");
	} else {
		output_note("The cluster has %" PRId64
			    " voters and tolerates the failure of %" PRId64 ".",
			    r->voters, tolerated);
	}
}

static void describe_absent(const struct arrival *a)
{
	bool has_absent = false;

	for (unsigned i = 0; i < a->report.members_n; i++) {
		const struct report_member *m = &a->report.members[i];

		if (!m->online) {
			has_absent = true;
			output_note("The %s %s is unreachable, but is still a "
				    "member.",
				    report_role(m), report_label(m));
			output_note("  If it is gone for good, run: huffctl "
				    "member remove %s",
				    m->id);
		}
	}
	if (has_absent && a->replaces) {
		output_note("--replace removes no member with another address "
			    "than %s.",
			    a->layout->advertise);
	}
}

static void describe_reads(const struct report *r)
{
	if (strcmp(r->without_quorum, "read-only") == 0) {
		output_note("Without a quorum, changes fail, and reads come "
			    "from this node's copy.");
		return;
	}
	output_note("Without a quorum, reads and changes fail.");
	output_note("  To keep reading, run: huffctl config set without-quorum "
		    "read-only");
}

void summary_print(const struct service *service, struct arrival *arrival)
{
	await_connections(arrival);
	describe_voters(&arrival->report);
	describe_absent(arrival);
	if (arrival->layout->mount[0] != '\0') {
		describe_reads(&arrival->report);
		timer_explain(service);
	}
}
