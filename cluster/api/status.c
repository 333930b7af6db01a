/*
 * The library's calls that report on a node: its readiness, status and members.
 * They read what the node has published, and never wait for its threads.
 * huffle_close() does not wait for them, so each holds a reference.
 *
 * Thread: any.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/sized.h"
#include "cluster/node/health.h"
#include "store/base/check.h"
#include "store/base/text.h"
#include "store/format/version.h"

enum { WAIT_POLL_MS = 5 };

/* Calls `read` on the open node. Errors: its own; -ECHILD; -EROFS. */
static int with_node(struct huffle_node *h,
		     int (*read)(struct node *node, void *out), void *out)
{
	int rv = -EROFS;

	if (host_is_child()) {
		return -ECHILD;
	}
	(void)atomic_fetch_add(&h->references, 1);
	mutex_lock(&h->status_lock);
	if (h->node != NULL) {
		rv = read(h->node, out);
	}
	mutex_unlock(&h->status_lock);
	handle_release(h);
	return rv;
}

/* ---- Readiness --------------------------------------------------------- */

/* Unlike /readyz, this accepts a full disk, so that the program can delete. */
static bool makes_unready(const struct problem *p,
			  const struct node_status *status)
{
	if (p->kind == PROBLEM_DISK_FULL) {
		/* disk-full hides a stalled Raft log, so test that too. */
		return status->snapshot_unfit ||
		       status->log_stall_ms >= HEALTH_SLOW_DISK_MS;
	}
	return problem_impact(p->kind) >= PROBLEM_UNREADY;
}

static void name_unreachable(struct node *node, struct err *reason)
{
	struct node_member members[NODE_MEMBERS_MAX];
	const unsigned n = node_members(node, members);

	for (unsigned i = 0; i < n; i++) {
		if (!members[i].reachable) {
			err_append(
				reason, "; %s %s", members[i].address,
				members[i].error == -EKEYREJECTED
					? "has another token, or a certificate was rejected"
					: "is unreachable");
		}
	}
}

/*
 * Errors, with a reason added to the empty struct err `out`: -ETIMEDOUT, -EIO.
 */
static int check_ready(struct node *node, void *out)
{
	const int rv = node_wait_serving(node, 0);
	struct err *reason = out;
	struct node_status status;
	struct health health;

	node_status(node, &status);
	health_examine_node(&status, &health);
	for (unsigned i = 0; i < health.n; i++) {
		const struct problem *p = &health.problems[i];

		if (!makes_unready(p, &status)) {
			continue;
		}
		err_append(reason,
			   "%s%s: ", reason->text[0] == '\0' ? "" : "; ",
			   problem_keyword(p->kind));
		if (p->kind == PROBLEM_ADDRESS_MISSING) {
			/* The problem's detail is advice for a daemon. */
			err_append(
				reason,
				"this machine lacks the node's address %s, and may be a clone",
				status.address);
		} else {
			err_append(reason, "%s", p->detail);
		}
		if (p->kind == PROBLEM_NO_LEADER ||
		    p->kind == PROBLEM_NO_QUORUM) {
			name_unreachable(node, reason);
		} else if (p->kind == PROBLEM_OTHER_CLUSTER) {
			err_append(
				reason,
				", so bootstrap or a restore has created a second one; "
				"if that is intended, stop the old members and restart this node");
		}
	}
	if (reason->text[0] != '\0') {
		return status.state == NODE_FAILED ? -EIO : -ETIMEDOUT;
	}
	if (rv != 0) {
		err_append(reason,
			   "starting: this node is opening its session");
	}
	return rv;
}

int huffle_wait(struct huffle_node *node, unsigned timeout_ms)
{
	const uint64_t deadline_ms = clock_ms() + timeout_ms;
	int rv = host_check_wait(timeout_ms);

	if (rv != 0) {
		return rv;
	}
	(void)atomic_fetch_add(&node->references, 1);
	for (;; (void)poll(NULL, 0, WAIT_POLL_MS)) {
		struct err unused = {.text = ""};

		rv = with_node(node, check_ready, &unused);
		if (rv != -ETIMEDOUT || clock_ms() >= deadline_ms) {
			break;
		}
	}
	handle_release(node);
	return rv;
}

void huffle_explain(struct huffle_node *node, char *reason)
{
	struct err err = {.text = ""};
	const int rv = with_node(node, check_ready, &err);
	const char *text = err.text;

	if (rv == -ECHILD) {
		text = host_describe_error(rv);
	} else if (rv == -EROFS) {
		text = "the node is closed, or the process is exiting";
	}
	(void)text_escape(reason, HUFFLE_ERROR_MAX, text, strlen(text),
			  TEXT_MESSAGE);
}

/* ---- Status and members ------------------------------------------------ */

static int read_status(struct node *node, void *result)
{
	struct huffle_status *out = result;
	struct node_status status;

	node_status(node, &status);
	out->id = status.id;
	out->leader_id = status.leader_id;
	(void)snprintf(out->state, sizeof(out->state), "%s",
		       node_state_name(status.state));
	(void)snprintf(out->leader_address, sizeof(out->leader_address), "%s",
		       status.leader_address);
	out->term = status.term;
	out->commit = status.commit;
	out->applied = status.applied;
	out->voters = status.voters;
	out->voters_reachable = status.voters_reachable;
	out->has_quorum = status.has_quorum;
	out->cluster_version = status.cluster_version;
	out->newest_version = CLUSTER_VERSION_NEWEST;
	out->holds_lease = status.holds_lease;
	out->is_learner = status.is_learner;
	return 0;
}

void huffle_status_sized(size_t out_size, struct huffle_node *node,
			 struct huffle_status *out)
{
	struct huffle_status full;

	/* Zero the padding too: a later version may put a field there. */
	memset(&full, 0, sizeof(full));
	(void)snprintf(full.state, sizeof(full.state), "stopped");
	(void)with_node(node, read_status, &full);
	(void)sized_copy(out, out_size, &full, sizeof(full));
}

/* Fills the fields of version 0.1.0. */
void(huffle_status)(struct huffle_node *node, struct huffle_status *out)
{
	huffle_status_sized(offsetof(struct huffle_status, cluster_version),
			    node, out);
}

static int read_members(struct node *node, void *out)
{
	struct node_member members[NODE_MEMBERS_MAX];
	const unsigned n = node_members(node, members);
	struct huffle_member *list = NULL;

	static_assert(sizeof(list->address) == NODE_ADDRESS_MAX &&
			      sizeof(list->name) == NODE_NAME_MAX &&
			      sizeof(list->release) == NODE_RELEASE_MAX,
		      "the texts must fit");
	/* A removed node still has its last list, but reaches nobody. */
	if (n > 0 && node_state(node) != NODE_REMOVED) {
		list = check_calloc(n, sizeof(*list));
	}
	for (unsigned i = 0; list != NULL && i < n; i++) {
		const struct node_member *m = &members[i];

		list[i] = (struct huffle_member){
			.next = i + 1 < n ? &list[i + 1] : NULL,
			.id = m->id,
			.is_voter = m->voter,
			.is_learner = m->learner,
			.is_witness = m->witness,
			.is_reachable = m->reachable,
		};
		memcpy(list[i].address, m->address, sizeof(list->address));
		memcpy(list[i].name, m->name, sizeof(list->name));
		memcpy(list[i].release, m->release, sizeof(list->release));
	}
	*(struct huffle_member **)out = list;
	return 0;
}

int huffle_members(struct huffle_node *node, struct huffle_member **members)
{
	return with_node(node, read_members, (void *)members);
}
