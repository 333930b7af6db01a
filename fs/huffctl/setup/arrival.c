/* Polls a new node's status; see arrival.h. */
#include "fs/huffctl/setup/arrival.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/disk/dir_lock.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/progress.h"
#include "store/base/thread.h"

enum {
	POLL_MS = 50,
	STALL_MS = 60 * 1000,
	ELECTION_MS = 3000, /* How long a member may be without a leader. */
	ATTEMPT_MS = 6000,  /* The daemon's wait for one silent member. */
	REPLACE_MS = 12000, /* A member without a quorum answers after 10 s. */
	MIB = 1024 * 1024,
};

int arrival_report(const struct layout *l, struct report *out, struct err *err)
{
	char url[sizeof(CONTROL_URL) + ADDRESS_MAX];

	(void)snprintf(url, sizeof(url), CONTROL_URL "%s", l->http);
	return control_settled_report(l->mount[0] != '\0' ? l->mount : url, out,
				      err);
}

/* ---- Judging the status ------------------------------------------------ */

/*
 * Waits for a report, because the daemon of an earlier, killed command may
 * still be starting.
 */
static int await_report(struct arrival *a, struct err *err)
{
	const uint64_t deadline_ms = clock_ms() + STALL_MS;
	const struct layout *l = a->layout;

	for (;; (void)poll(NULL, 0, POLL_MS)) {
		int rv = arrival_report(l, &a->report, err);

		if (rv == 0 || dir_lock_holder(l->data_dir) == 0 ||
		    clock_ms() >= deadline_ms) {
			return rv;
		}
		rv = progress_report("Waiting for the daemon", -1, err);
		if (rv != 0) {
			return rv;
		}
	}
}

/* Looks up a name. Any answer, even ENOENT, follows a read barrier. */
static int64_t look_up(struct mount_call *call)
{
	return control_open(call->mount, call->file, O_PATH);
}

/*
 * Returns true if a read barrier succeeds, which shows that a learner has
 * caught up. Its role does not show that, because it has the role from the
 * start.
 */
bool arrival_can_read(const char *mount)
{
	struct mount_call call = {.mount = mount,
				  .file = "huffctl-join",
				  .run = look_up,
				  .timeout_ms = ATTEMPT_MS};
	struct err err;

	return mount_call(&call, &err) == 0 &&
	       (call.result >= 0 || call.result == -ENOENT ||
		call.result == -EACCES);
}

static bool has_arrived(const struct layout *layout, const struct report *r)
{
	return (strcmp(r->role, "voter") == 0 ||
		strcmp(r->role, "learner") == 0) &&
	       (strcmp(r->state, "follower") == 0 ||
		strcmp(r->state, "leader") == 0) &&
	       r->has_quorum && r->lag < REPORT_LAG_BEHIND &&
	       (layout->mount[0] == '\0' || arrival_can_read(layout->mount));
}

/*
 * Returns how long to wait without progress, by the "outlook" of the node's
 * problem; see join_explain() in cluster/membership/join.h.
 */
static uint64_t stall_limit_ms(const struct arrival *a)
{
	const char *state = a->report.state;
	const char *outlook = "";

	(void)json_unpack(a->report.json, "{s:{s:[{s:s}]}}", "status",
			  "problems", "outlook", &outlook);
	if (strcmp(state, "removed") == 0 ||
	    strcmp(state, "quarantined") == 0 ||
	    strcmp(outlook, "permanent") == 0) {
		return 0;
	}
	if (strcmp(state, "unjoined") != 0 || strcmp(outlook, "pending") == 0 ||
	    strcmp(a->report.version, HUFFLERAFT_VERSION) != 0) {
		return STALL_MS;
	}
	return ELECTION_MS + (MAX(a->addresses_n, 1) - 1) *
				     (a->replaces ? REPLACE_MS : ATTEMPT_MS);
}

/* ---- Progress ---------------------------------------------------------- */

static int64_t walked_bytes; /* nftw() passes no context. */

static int add_size(const char *, const struct stat *st, int type, struct FTW *)
{
	walked_bytes += type == FTW_F ? st->st_size : 0;
	return 0;
}

/* Sums the data directory's size, the only sign of an arriving snapshot. */
static int64_t measure(const char *data_dir)
{
	walked_bytes = 0;
	(void)nftw(data_dir, add_size, 8, FTW_PHYS);
	return walked_bytes;
}

static int show(const struct arrival *a, int64_t bytes, struct err *err)
{
	char activity[64] = "Asking the cluster to add this node";

	if (layout_has_cluster(a->layout)) {
		(void)snprintf(activity, sizeof(activity),
			       "Catching up: %lld MiB stored",
			       (long long)(bytes / MIB));
	}
	return progress_report(activity, -1, err);
}

static int give_up(const struct report *r, struct err *err)
{
	if (r->problems_n > 0) {
		err_set(err, ERR_EXIT_FAILURE, "%s. %s", r->problems[0].text,
			r->problems[0].remedy);
	} else {
		err_set(err, ERR_EXIT_UNAVAILABLE,
			"this node has made no progress for %d s; run huffctl "
			"doctor on a member",
			STALL_MS / 1000);
	}
	return -ETIMEDOUT;
}

int arrival_await(struct arrival *a, struct err *err)
{
	const struct layout *l = a->layout;
	const int64_t empty_bytes = measure(l->data_dir);
	uint64_t limit_ms = STALL_MS;
	uint64_t since_ms = clock_ms();
	int64_t most_bytes = empty_bytes;
	int64_t applied = 0;
	const struct report *r = &a->report;
	int rv;

	for (;; (void)poll(NULL, 0, POLL_MS)) {
		const int64_t bytes = measure(l->data_dir);
		const uint64_t previous_limit_ms = limit_ms;

		rv = await_report(a, err);
		if (rv != 0 || has_arrived(l, r)) {
			break;
		}
		limit_ms = stall_limit_ms(a);
		/* Progress and a new failure each restart the time. */
		if (bytes > most_bytes || r->applied > applied ||
		    limit_ms < previous_limit_ms) {
			since_ms = clock_ms();
		}
		most_bytes = MAX(most_bytes, bytes);
		applied = MAX(applied, r->applied);
		rv = clock_ms() - since_ms >= limit_ms
			     ? give_up(r, err)
			     : show(a, most_bytes - empty_bytes, err);
		if (rv != 0) {
			break;
		}
	}
	progress_erase();
	/* Read the report again: the last may predate the read barrier. */
	return rv != 0 ? rv : await_report(a, err);
}
