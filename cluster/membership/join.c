/*
 * How a node comes into a cluster: a member invites it, or it asks to be let
 * in, at the addresses of --join.
 *
 * Thread: loop, but for adopt_work().
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

enum {
	JOIN_RETRY_MS = 1000,
	/* A running cluster dials each absent member within this time. */
	JOIN_DIAL_WAIT_MS = 2 * PEERS_RETRY_MAX_MS,
	/* After this silence, a foreign cluster has stopped dialling. */
	JOIN_FOREIGN_MS = 2 * CONNECTION_HANDSHAKE_MS,
};

/* ---- Being invited ---------------------------------------------------- */

struct adopt {
	uv_work_t work;
	struct node *node;
	struct datadir datadir; /* A copy: others read the node's. */
	uint64_t cluster_id;
	int rv;
};

static void adopt_work(uv_work_t *work)
{
	struct adopt *adopt = CONTAINER_OF(work, struct adopt, work);
	struct err err;

	adopt->rv =
		datadir_set_cluster(&adopt->datadir, adopt->cluster_id, &err);
}

static void adopt_done_cb(uv_work_t *work, int status)
{
	struct adopt *adopt = CONTAINER_OF(work, struct adopt, work);
	struct node *node = adopt->node;

	assert_on_loop();
	node->adopting = false;
	if (!node->closing) {
		if (status == 0 && adopt->rv == 0) {
			node->identity.cluster_id = adopt->cluster_id;
			mutex_lock(&node->lock);
			node->datadir.cluster_id = adopt->cluster_id;
			node->status.uninitialised = false;
			/* Reads may wait a whole timeout for the catch-up. */
			node->quorum_lost_ms = uv_now(&node->loop.uv);
			mutex_unlock(&node->lock);
			node->role_changed = true;
		}
		peers_adopted(&node->peers, status != 0 ? -EIO : adopt->rv);
	}
	free(adopt);
}

void joining_adopt(void *ctx, uint64_t cluster_id)
{
	struct node *node = ctx;
	struct adopt *adopt;

	if (node->identity.cluster_id == cluster_id) {
		peers_adopted(&node->peers, 0);
		return;
	}
	if (node->adopting) {
		return; /* Its end answers this one, too. */
	}
	node->adopting = true;
	adopt = check_calloc(1, sizeof(*adopt));
	adopt->node = node;
	adopt->datadir = node->datadir;
	adopt->cluster_id = cluster_id;
	CHECK(uv_queue_work(&node->loop.uv, &adopt->work, adopt_work,
			    adopt_done_cb) == 0);
}

/* ---- Asking to be let in ---------------------------------------------- */

/* A leader speaks to it: it is let in. */
static bool has_leader(struct node *node) ON_LOOP;

static bool has_leader(struct node *node)
{
	struct consensus_view view = {.leader = 0};

	if (node->consensus != NULL) {
		consensus_view(node->consensus, &view);
	}
	return view.leader != 0;
}

/* The error comes from the network, and is no answer of a member. */
static bool is_network_error(int error)
{
	return error == -ECONNREFUSED || error == -EHOSTUNREACH ||
	       error == -ENETUNREACH || error == -ETIMEDOUT ||
	       error == -ECONNRESET;
}

static const char *join_remedy(int error)
{
	switch (error) {
	case -EEXIST:
		return "another member has this address: remove that first, "
		       "with rmdir in .join on a member";
	case -EKEYREJECTED:
		return "the cluster token differs: give both nodes the same "
		       "--cluster-token-file";
	case -EROFS:
		return "that node has no leader or is in no cluster: see its "
		       ".health";
	case -ENOTEMPTY:
		return "this node's data is of another cluster: empty its data "
		       "directory, or correct --join";
	case -EMLINK:
		return "the cluster has the maximum number of members: remove "
		       "one first";
	case -EBUSY:
	case -EAGAIN:
		return "that node is starting, or another membership change is "
		       "in progress: the request is repeated";
	case -EPROTO:
		return "that address speaks another protocol: correct --join";
	default:
		return "no answer: check that the member is running, that "
		       "--join is right, and that the leader can reach this "
		       "node's advertised address";
	}
}

/*
 * The addresses of --join are tried in turn. The answer of one member is kept
 * while another is down, so that the reported reason does not alternate.
 */
static bool replaces_join_error(const struct node *node, int error)
{
	return node->join_error == 0 || error == 0 ||
	       strcmp(node->join_address, node->join_error_address) == 0 ||
	       (is_network_error(node->join_error) && !is_network_error(error));
}

static void asked_cb(void *ctx, int error)
{
	struct node *node = ctx;

	assert_on_loop();
	if (has_leader(node)) {
		return; /* With a large database nobody waits for the answer. */
	}
	if (error == node->join_error || !replaces_join_error(node, error)) {
		return;
	}
	node->join_error = error;
	memcpy(node->join_error_address, node->join_address,
	       sizeof(node->join_error_address));
	node->role_changed = true;
	if (error != 0) {
		logger_event(&node->logger, LOGGER_WARNING, "join-failed",
			     "reason=\"%s\" error=\"%s\" address=%s",
			     join_remedy(error), strerror(-error),
			     node->join_address);
	}
}

const char *joining_split(const char *list, char address[NODE_ADDRESS_MAX])
{
	size_t len = strcspn(list, ",");

	(void)snprintf(address, NODE_ADDRESS_MAX, "%.*s", (int)len, list);
	return list[len] == ',' ? list + len + 1 : list + len;
}

char *joining_others(const char *list, const char *own)
{
	size_t size = strlen(list) + 1;
	char *others = check_malloc(size);
	char address[NODE_ADDRESS_MAX];
	size_t len = 0;

	while (*list != '\0') {
		list = joining_split(list, address);
		if (strcmp(address, own) != 0) {
			len += (size_t)snprintf(others + len, size - len,
						"%s%s", len == 0 ? "" : ",",
						address);
		}
	}
	if (len == 0) {
		free(others);
		others = NULL;
	}
	return others;
}

static const char *next_join(struct node *node)
{
	const char *at = node->join_next;

	if (at == NULL || *at == '\0') {
		at = node->config.join;
	}
	node->join_next = joining_split(at, node->join_address);
	return node->join_address;
}

/* Each time at the next address, until this node is a member. */
static void join_cb(uv_timer_t *timer)
{
	struct node *node = timer->data;
	struct wire_member request = {.id = 1, .op = WIRE_MEMBER_ADD};
	struct consensus_view view;

	assert_on_loop();
	if (node->repair.begun && !node->removed) {
		peers_probe(&node->peers, next_join(node));
	}
	if (node->consensus == NULL) {
		return;
	}
	consensus_view(node->consensus, &view);
	if (node->removed || view.leader != 0) {
		return;
	}
	if (view.role != CONSENSUS_IDLE) {
		/* A member that knows nobody's address any more. */
		peers_probe(&node->peers, next_join(node));
		return;
	}
	if (node->peers.client != NULL) {
		return; /* join_address must name the member that answers. */
	}
	memcpy(request.argument, node->identity.address, WIRE_TEXT);
	(void)peers_request(&node->peers, next_join(node), &request, asked_cb,
			    node);
}

void joining_start(struct node *node)
{
	CHECK(uv_timer_init(&node->loop.uv, &node->join_timer) == 0);
	node->join_timer.data = node;
	node->listening_ms = uv_now(&node->loop.uv);
	joining_now(node);
}

void joining_now(struct node *node)
{
	if (node->config.join != NULL) {
		CHECK(uv_timer_start(&node->join_timer, join_cb, 0,
				     JOIN_RETRY_MS) == 0);
	}
}

void joining_stop(struct node *node)
{
	uv_close((uv_handle_t *)&node->join_timer, NULL);
}

/* ---- State before admission ------------------------------------------- */

bool joining_looks_new(const struct node *node)
{
	return node->identity.cluster_id == 0 && node->config.join == NULL &&
	       node->peers.foreign_ms == 0;
}

/*
 * A member that has lost its data directory looks like a new node. The only
 * difference is that its cluster dials it, so the node listens for a while
 * before it takes itself for new.
 */
bool joining_is_uninitialised(const struct node *node)
{
	return joining_looks_new(node) &&
	       uv_now(&node->loop.uv) - node->listening_ms >= JOIN_DIAL_WAIT_MS;
}

static bool is_listed_elsewhere(const struct node *node,
				const struct consensus_view *view) ON_LOOP;

static bool is_listed_elsewhere(const struct node *node,
				const struct consensus_view *view)
{
	return view->alone && node->peers.foreign_ms != 0 &&
	       uv_now(&node->loop.uv) - node->peers.foreign_ms <
		       JOIN_FOREIGN_MS;
}

/*
 * The dialling node is not authenticated, so it must not be able to stop a
 * stand-alone node. A node with --join is not meant to be one.
 */
bool joining_is_second_cluster(const struct node *node,
			       const struct consensus_view *view)
{
	return node->config.join != NULL && is_listed_elsewhere(node, view);
}

static void explain_unjoined(struct node *node,
			     const struct consensus_view *view,
			     char out[NODE_ADMISSION_MAX]) ON_LOOP;

static void explain_unjoined(struct node *node,
			     const struct consensus_view *view,
			     char out[NODE_ADMISSION_MAX])
{
	if (peers_is_up(&node->peers, view->leader)) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "it is catching up with the leader");
	} else if (node->join_error != 0) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "joining through %s failed (%s): %s",
			       node->join_error_address,
			       strerror(-node->join_error),
			       join_remedy(node->join_error));
	} else if (node->config.join != NULL) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "it is waiting for an answer from the members "
			       "in --join");
	} else if (node->identity.cluster_id != 0) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "a cluster has begun to add it: if that does "
			       "not finish, run mkdir .join/%s on a member",
			       node->address);
	} else if (node->peers.foreign_ms != 0) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "%s lists a member at this address, but this "
			       "node has no data: check that its disk is "
			       "mounted, or run rmdir and then mkdir .join/%s "
			       "on a member",
			       node->peers.foreign_address, node->address);
	}
}

void joining_explain(struct node *node, const struct consensus_view *view,
		     char out[NODE_ADMISSION_MAX])
{
	out[0] = '\0';
	if (view->role == CONSENSUS_IDLE) {
		explain_unjoined(node, view, out);
	} else if (is_listed_elsewhere(node, view)) {
		(void)snprintf(out, NODE_ADMISSION_MAX,
			       "%s lists this address as a member of another "
			       "cluster; if this node has lost its data, "
			       "--bootstrap has created a second cluster: stop "
			       "the node, move its data directory away and "
			       "start it with --join",
			       node->peers.foreign_address);
	}
}
