/*
 * Thread: loop, except for quarantine_load() and save_work().
 */
#include "cluster/quarantine/quarantine.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/disk/file.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"

#define MARKER "/quarantine"
#define DUPLICATE_REASON                                                       \
	"duplicate-id: another running node has the id of this node, so this " \
	"data directory is a copy; stop this node, empty its data directory "  \
	"and add it as a new member"

enum { REASON_MAX = sizeof(((struct node_status *)NULL)->reason) };

/* The first word of each is the reason in .health. */
static const char *const reasons[] = {
	[QUARANTINE_ROLLED_BACK] =
		"rolled-back: this data directory lacks entries that this node "
		"has acknowledged, so it is an old copy; remove this node "
		"(rmdir .join/ADDRESS on another member), empty its data "
		"directory and add it again",
	[QUARANTINE_CLONE] = DUPLICATE_REASON,
	[QUARANTINE_DUPLICATE] = DUPLICATE_REASON,
	[QUARANTINE_DIVERGED] =
		"diverged: the leader lacks committed entries that this node "
		"has, so another member was restored from an old copy; see "
		"\"Copied and restored data directories\" in operations.md",
};

static void marker_path(const struct node *node,
			char path[DATADIR_PATH_MAX + sizeof(MARKER)])
{
	(void)snprintf(path, DATADIR_PATH_MAX + sizeof(MARKER), "%s" MARKER,
		       node->datadir.path);
}

static void isolate(struct node *node, enum quarantine_cause cause,
		    const char *evidence) ON_LOOP;

static void isolate(struct node *node, enum quarantine_cause cause,
		    const char *evidence)
{
	node->quarantine.active = true;
	node->quarantine.cause = cause;
	logger_event(&node->logger, LOGGER_ERROR, "quarantined",
		     "evidence=\"%s\" reason=\"%s\"", evidence, reasons[cause]);
	/* A node under repair has no consensus core and does not publish. */
	mutex_lock(&node->lock);
	if (node->status.state != NODE_FAILED) {
		node->status.state = NODE_QUARANTINED;
		(void)snprintf(node->status.reason, REASON_MAX, "%s",
			       reasons[cause]);
	}
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
	peers_isolate(&node->peers, cause == QUARANTINE_ROLLED_BACK
					    ? PEERS_ROLLED_BACK
					    : PEERS_QUARANTINED);
	node->role_changed = true;
}

static void save_work(uv_work_t *work)
{
	struct node *node = CONTAINER_OF(work, struct node, quarantine.work);
	char path[DATADIR_PATH_MAX + sizeof(MARKER)];
	char text[REASON_MAX + 1];

	marker_path(node, path);
	(void)snprintf(text, sizeof(text), "%s\n",
		       reasons[node->quarantine.cause]);
	node->quarantine.rv = file_replace(path, text, strlen(text));
}

/* Without the file, the next start depends on the other members' evidence. */
static void save_done_cb(uv_work_t *work, int status)
{
	struct node *node = CONTAINER_OF(work, struct node, quarantine.work);
	int rv = status != 0 ? status : node->quarantine.rv;

	if (rv != 0) {
		logger_event(&node->logger, LOGGER_ERROR,
			     "quarantine-not-saved", "reason=\"%s\"",
			     strerror(-rv));
	}
}

void quarantine_enter(struct node *node, enum quarantine_cause cause,
		      const char *evidence)
{
	if (node->quarantine.active) {
		return;
	}
	isolate(node, cause, evidence);
	if (cause == QUARANTINE_ROLLED_BACK || cause == QUARANTINE_CLONE) {
		CHECK(uv_queue_work(&node->loop.uv, &node->quarantine.work,
				    save_work, save_done_cb) == 0);
	}
}

struct restore {
	struct node *node;
	enum quarantine_cause cause;
};

static void restore_on_loop(void *arg)
{
	const struct restore *restore = arg;

	assert_on_loop();
	isolate(restore->node, restore->cause,
		"the data directory contains the file 'quarantine'");
}

void quarantine_load(struct node *node)
{
	struct restore restore = {node, QUARANTINE_ROLLED_BACK};
	char path[DATADIR_PATH_MAX + sizeof(MARKER)];
	char text[REASON_MAX + 1];
	int rv;

	marker_path(node, path);
	rv = file_read_text(path, text, sizeof(text));
	if (rv == -ENOENT) {
		return;
	}
	if (rv == 0 && strncmp(text, DUPLICATE_REASON,
			       strcspn(DUPLICATE_REASON, " ")) == 0) {
		restore.cause = QUARANTINE_CLONE;
	}
	loop_call(&node->loop, restore_on_loop, &restore);
}
