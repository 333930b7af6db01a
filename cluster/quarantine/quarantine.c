/* Isolates a node that must not vote; see quarantine.h. */
#include "cluster/quarantine/quarantine.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/disk/file.h"

#define MARKER "/quarantine"
#define DUPLICATE_REASON                                                       \
	"duplicate-id: another running node has the id of this node, so this " \
	"data directory is a copy; stop this node, empty its data directory "  \
	"and add it as a new member"

enum { REASON_MAX = 256, MARKER_PATH_MAX = DATADIR_PATH_MAX + sizeof(MARKER) };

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
	[QUARANTINE_SUPERSEDED] =
		"superseded: huffctl recover has replaced this node's cluster "
		"with a new one; stop this node, move its data directory aside "
		"and start it again with --join to join the new cluster",
};

const char *quarantine_reason(const struct quarantine *q)
{
	return reasons[q->cause];
}

static void marker_path(const struct quarantine *q, char path[MARKER_PATH_MAX])
{
	(void)snprintf(path, MARKER_PATH_MAX, "%s" MARKER,
		       q->replica->datadir->path);
}

/* `cause` must be set. */
static ON_LOOP void isolate(struct quarantine *q, const char *evidence)
{
	q->active = true;
	logger_event(q->replica->logger, LOGGER_ERROR, "quarantined",
		     "evidence=\"%s\" reason=\"%s\"", evidence,
		     quarantine_reason(q));
	q->entered_cb(q->ctx);
	peers_isolate(q->replica->peers, q->cause == QUARANTINE_ROLLED_BACK
						 ? PEERS_ROLLED_BACK
						 : PEERS_QUARANTINED);
	replica_mark_changed(q->replica);
}

static int save_work(struct job *job)
{
	struct quarantine *q = CONTAINER_OF(job, struct quarantine, save_job);
	char path[MARKER_PATH_MAX];
	char text[REASON_MAX + 1];

	marker_path(q, path);
	(void)snprintf(text, sizeof(text), "%s\n", quarantine_reason(q));
	return file_replace(path, text, strlen(text));
}

/* Without the file, the next start depends on the other members' evidence. */
static void save_done(struct job *job, int rv)
{
	struct quarantine *q = CONTAINER_OF(job, struct quarantine, save_job);

	if (rv != 0) {
		logger_event(q->replica->logger, LOGGER_ERROR,
			     "quarantine-not-saved", "reason=\"%s\"",
			     strerror(-rv));
	}
}

void quarantine_enter(struct quarantine *q, enum quarantine_cause cause,
		      const char *evidence)
{
	if (q->active) {
		return;
	}
	q->cause = cause;
	isolate(q, evidence);
	if (cause != QUARANTINE_DUPLICATE && cause != QUARANTINE_DIVERGED) {
		job_start(&q->save_job, q->replica->loop, save_work, save_done);
	}
}

static void restore(void *arg)
{
	assert_on_loop();
	isolate(arg, "the data directory contains the file 'quarantine'");
}

static bool names_cause(const char *text, enum quarantine_cause cause)
{
	return strncmp(text, reasons[cause], strcspn(reasons[cause], " ")) == 0;
}

void quarantine_load(struct quarantine *q)
{
	char path[MARKER_PATH_MAX];
	char text[REASON_MAX + 1];
	int rv;

	marker_path(q, path);
	rv = file_read_text(path, text, sizeof(text));
	if (rv == -ENOENT) {
		return;
	}
	if (rv == 0 && names_cause(text, QUARANTINE_CLONE)) {
		q->cause = QUARANTINE_CLONE;
	} else if (rv == 0 && names_cause(text, QUARANTINE_SUPERSEDED)) {
		q->cause = QUARANTINE_SUPERSEDED;
	} else {
		q->cause = QUARANTINE_ROLLED_BACK;
	}
	loop_call(q->replica->loop, restore, q);
}
