/*
 * A node that was started with another address than before: the members shall
 * know it by the new one.
 *
 *   opening   moved_begin()   `address` in the data directory names another one
 *   loop      moved_look()    it is a member by another one: MEMBER_REQUEST to
 *                             the leader, again and again, until the committed
 *                             list of members has the new one
 *   pool      save_work()     which is written to the data directory
 *
 * What the list says need not be what the node says of itself: it may have been
 * added by another name of the same machine. That stands until the node moves,
 * which is why it remembers what it said.
 *
 * Others find the node meanwhile by what it says when it connects.
 *
 * Failure modes: the address is another member's, who is not connected: it is
 * logged and tried again. What cannot be saved is asked for once more after the
 * next start.
 * Thread: loop, but for moved_begin() and save_work().
 */
#include <errno.h>
#include <string.h>

#include "cluster/net/address.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"

enum { MOVED_RETRY_MS = 1000 };

static void save_done_cb(uv_work_t *work, int status);

int moved_begin(struct node *node, struct err *err)
{
	struct datadir *d = &node->datadir;
	struct sockaddr_storage numeric;

	node->moved.pending = strcmp(d->address, node->address) != 0;
	/* A node that already runs under such an address only warns. */
	if (node->moved.pending && address_parse(node->address, &numeric) &&
	    address_resolved_is_wildcard((struct sockaddr *)&numeric)) {
		err_set(err, ERR_EXIT_USAGE,
			"--advertise: '%s' is a wildcard, at which no other "
			"machine can reach this one",
			node->address);
		return -EINVAL;
	}
	if (node->moved.pending &&
	    (d->address[0] == '\0' || d->cluster_id == 0)) {
		/* Nobody knows it by another one. */
		node->moved.pending = false;
		return datadir_set_address(d, node->address, err);
	}
	return 0;
}

static void retry_cb(uv_timer_t *timer)
{
	struct node *node = timer->data;

	assert_on_loop();
	node->role_changed = true;
}

void moved_init(struct node *node)
{
	CHECK(uv_timer_init(&node->loop.uv, &node->moved.timer) == 0);
	node->moved.timer.data = node;
}

/* membership_stop() has answered what was asked. */
void moved_stop(struct node *node)
{
	uv_close((uv_handle_t *)&node->moved.timer, NULL);
}

/* ---- Saying it -------------------------------------------------------- */

static void asked_cb(struct membership_request *asked, int status)
{
	struct node *node = CONTAINER_OF(asked, struct node, moved.asked);

	node->moved.asking = false;
	/* All else passes: no leader, another change under way. */
	if ((status == -EEXIST || status == -EINVAL) &&
	    status != node->moved.error) {
		logger_event(&node->logger, LOGGER_WARNING, "address-not-taken",
			     "address=%s reason=\"%s\"", node->address,
			     strerror(-status));
	}
	node->moved.error = status;
	node->role_changed = true; /* The list may have the address already. */
	if (!node->closing) {
		CHECK(uv_timer_start(&node->moved.timer, retry_cb,
				     MOVED_RETRY_MS, 0) == 0);
	}
}

static void ask(struct node *node) ON_LOOP;

static void ask(struct node *node)
{
	struct membership_request *asked = &node->moved.asked;

	memset(asked, 0, sizeof(*asked));
	asked->message.op = WIRE_MEMBER_MOVE;
	memcpy(asked->message.argument, node->identity.address, WIRE_TEXT);
	asked->cb = asked_cb;
	node->moved.asking = true;
	membership_submit(&node->membership, asked);
}

/* ---- Remembering it --------------------------------------------------- */

static void save_work(uv_work_t *work)
{
	struct node *node = CONTAINER_OF(work, struct node, moved.work);
	struct err err;

	node->moved.rv = datadir_set_address(&node->moved.datadir,
					     node->identity.address, &err);
}

static void save(struct node *node) ON_LOOP;

static void save(struct node *node)
{
	logger_event(&node->logger, LOGGER_INFO, "address-changed",
		     "from=%s to=%s", node->datadir.address, node->address);
	node->moved.pending = false;
	node->moved.datadir = node->datadir;
	CHECK(uv_queue_work(&node->loop.uv, &node->moved.work, save_work,
			    save_done_cb) == 0);
}

static void save_done_cb(uv_work_t *work, int status)
{
	struct node *node = CONTAINER_OF(work, struct node, moved.work);

	assert_on_loop();
	if (status != 0 || node->moved.rv != 0) {
		logger_event(&node->logger, LOGGER_WARNING, "address-not-saved",
			     "reason=\"%s\"", strerror(-node->moved.rv));
	}
}

/* ---- Looking ---------------------------------------------------------- */

void moved_look(struct node *node, const struct consensus_view *view)
{
	unsigned i;

	if (!node->moved.pending || node->moved.asking || node->removed) {
		return;
	}
	for (i = 0; i < view->n_members; i++) {
		if (view->members[i].id != node->datadir.node_id) {
			continue;
		}
		if (strcmp(view->members[i].address, node->address) == 0) {
			if (!view->changing) {
				save(node);
			}
		} else if (!uv_is_active((uv_handle_t *)&node->moved.timer)) {
			ask(node);
		}
		return;
	}
}
