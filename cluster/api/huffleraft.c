/*
 * Opens and closes the nodes of the public library, cluster/huffleraft.h, and
 * reports their status. The other files of this folder translate its calls into
 * file system commands and reads: a key is a path, and its value is the content
 * of that file. call.h shows the steps that they share.
 *
 * Thread: any.
 */
#include "cluster/huffleraft.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/api/call.h"
#include "cluster/api/config.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/sized.h"
#include "store/base/check.h"
#include "store/base/text.h"
#include "store/format/version.h"

enum { WAIT_POLL_MS = 5 };

void handle_release(struct huffle_node *h)
{
	if (atomic_fetch_sub(&h->references, 1) == 1) {
		mutex_fini(&h->watchers_lock);
		cond_fini(&h->cond);
		mutex_fini(&h->lock);
		free(h);
	}
}

/* Starts the node and the worker. On failure nothing is left running. */
static int start_node(struct huffle_node *h, const struct node_config *config,
		      struct err *err)
{
	int rv = node_open(&h->node, config, err);

	if (rv != 0) {
		return rv;
	}
	h->store = node_store(h->node);
	rv = call_start_worker(h);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE, "cannot start a thread: %s",
			strerror(-rv));
		node_close(h->node);
	}
	return rv;
}

int huffle_open_sized(size_t config_size, struct huffle_node **out,
		      const struct huffle_config *config, char *error)
{
	struct huffle_node *h = check_calloc(1, sizeof(*h));
	struct config full;
	struct err err = {.text = ""};
	int rv = config_translate(config, config_size, &full, &err);

	mutex_init(&h->lock);
	cond_init(&h->cond);
	mutex_init(&h->watchers_lock);
	atomic_init(&h->references, 1);
	if (rv == 0) {
		h->keys = full.keys;
		rv = start_node(h, &full.node, &err);
	}
	if (rv != 0) {
		(void)snprintf(error, HUFFLE_ERROR_MAX, "%.*s",
			       HUFFLE_ERROR_MAX - 1, err.text);
		handle_release(h);
		return rv;
	}
	*out = h;
	return 0;
}

/* The parentheses keep the macro of the same name from expanding. */
int(huffle_open)(struct huffle_node **out, const struct huffle_config *config,
		 char *error)
{
	return huffle_open_sized(CONFIG_FIRST_SIZE, out, config, error);
}

int huffle_wait(struct huffle_node *node, unsigned timeout_ms)
{
	uint64_t now_ms = clock_ms();
	uint64_t deadline_ms = now_ms + timeout_ms;
	struct node_status status;
	int rv;

	do {
		/* This returns at once for an unjoined node, so poll. */
		rv = node_wait_serving(node->node,
				       (unsigned)(deadline_ms - now_ms));
		node_status(node->node, &status);
		if (rv != 0 ||
		    (status.has_quorum && node_state_may_serve(status.state))) {
			return rv;
		}
		(void)poll(NULL, 0, WAIT_POLL_MS);
		now_ms = clock_ms();
	} while (now_ms < deadline_ms);
	return -ETIMEDOUT;
}

static void explain_no_quorum(struct node *node, struct err *err)
{
	struct node_member members[NODE_MEMBERS_MAX];
	const unsigned n = node_members(node, members);

	err_set(err, ERR_EXIT_UNAVAILABLE,
		"this node reaches no leader that has a quorum");
	for (unsigned i = 0; i < n; i++) {
		if (!members[i].reachable) {
			err_append(
				err, "; %s %s", members[i].address,
				members[i].error == -EKEYREJECTED
					? "has another token, or a certificate was rejected"
					: "is unreachable");
		}
	}
}

void huffle_explain(struct huffle_node *node, char *reason)
{
	struct node_status status;
	struct err err = {.text = ""};

	node_status(node->node, &status);
	if (status.state == NODE_FAILED) {
		err_set(&err, ERR_EXIT_FAILURE,
			"this node has failed; see its log");
	} else if (status.missing_address.kind == PROBLEM_ADDRESS_MISSING) {
		err_set(&err, ERR_EXIT_UNAVAILABLE,
			"this machine lacks the node's address %s, and may be a clone",
			status.address);
	} else if (!node_state_may_serve(status.state) &&
		   status.membership.kind != PROBLEM_NONE) {
		err_set(&err, ERR_EXIT_UNAVAILABLE, "%s",
			status.membership.detail);
	} else if (!status.has_quorum || !node_state_may_serve(status.state)) {
		explain_no_quorum(node->node, &err);
	}
	(void)text_escape(reason, HUFFLE_ERROR_MAX, err.text, strlen(err.text),
			  TEXT_MESSAGE);
}

void huffle_close(struct huffle_node *node)
{
	if (node == NULL) {
		return;
	}
	mutex_lock(&node->lock);
	node->closing = true;
	/* Only membership changes need this: other calls time out. */
	handle_cancel_changes(node);
	mutex_unlock(&node->lock);
	call_stop_worker(node);
	handle_stop_watchers(node);
	node_close(node->node);
	handle_release(node);
}

void huffle_status_sized(size_t out_size, struct huffle_node *node,
			 struct huffle_status *out)
{
	struct huffle_status full;
	struct node_status status;

	node_status(node->node, &status);
	/* A later version may put a field where this one has padding. */
	memset(&full, 0, sizeof(full));
	full.id = status.id;
	full.leader_id = status.leader_id;
	(void)snprintf(full.state, sizeof(full.state), "%s",
		       node_state_name(status.state));
	(void)snprintf(full.leader_address, sizeof(full.leader_address), "%s",
		       status.leader_address);
	full.term = status.term;
	full.commit = status.commit;
	full.applied = status.applied;
	full.voters = status.voters;
	full.voters_reachable = status.voters_reachable;
	full.has_quorum = status.has_quorum;
	full.cluster_version = status.cluster_version;
	full.newest_version = CLUSTER_VERSION_NEWEST;
	full.holds_lease = status.holds_lease;
	full.is_learner = status.is_learner;
	(void)sized_copy(out, out_size, &full, sizeof(full));
}

/* Fills the fields of version 0.1.0. */
void(huffle_status)(struct huffle_node *node, struct huffle_status *out)
{
	huffle_status_sized(offsetof(struct huffle_status, cluster_version),
			    node, out);
}
