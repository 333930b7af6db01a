/*
 * Everything is in the status that the node has published last, so nothing is
 * asked for and nothing waits.
 *
 * Failure modes: no memory.
 * Thread: any.
 */
#include "fs/control/health.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/control/status.h"

static double seconds(uint64_t ms)
{
	return (double)ms / 1000.0;
}

/* Ends a line with a text that may contain any bytes. */
static void put_detail(FILE *f, const char *prefix, const char *text)
{
	char clean[NODE_ADMISSION_MAX];

	(void)snprintf(clean, sizeof(clean), "%s", text);
	status_clean(clean);
	(void)fprintf(f, "%s%s\n", prefix, clean);
}

/* What no leader can help against. True: it was told. */
static bool put_state(FILE *f, const struct node_status *s)
{
	switch (s->state) {
	case NODE_FAILED:
		put_detail(f, s->damaged ? "damaged: " : "failed: ", s->reason);
		return true;
	case NODE_UNJOINED:
		(void)fputs("unjoined: this node is not a member of a cluster "
			    "yet",
			    f);
		put_detail(f, s->admission[0] == '\0' ? "" : "; ",
			   s->admission);
		return true;
	case NODE_REMOVED:
		(void)fputs("removed: the cluster has removed this node\n", f);
		return true;
	case NODE_UPGRADE_REQUIRED:
		(void)fputs("upgrade-required: the log has a change that only "
			    "a newer program can make\n",
			    f);
		return true;
	case NODE_REPAIRING:
		put_detail(f, "repairing: ", s->reason);
		return true;
	case NODE_QUARANTINED: /* The text starts with its own keyword. */
		(void)fprintf(f, "%s\n", s->reason);
		return true;
	case NODE_STARTING:
		(void)fputs("starting: the log is being read\n", f);
		return true;
	case NODE_FOLLOWER:
	case NODE_CANDIDATE:
	case NODE_LEADER:
		break;
	}
	return false;
}

static void put_quorum(FILE *f, const struct node_status *s)
{
	if (s->leader_id == 0) {
		(void)fprintf(f, "no-leader: since %.1fs",
			      seconds(s->no_quorum_ms));
	} else {
		(void)fprintf(f, "no-quorum: the leader has none since %.1fs",
			      seconds(s->no_quorum_ms));
	}
	(void)fprintf(f, "; %u of %u voters reachable\n", s->voters_reachable,
		      s->voters);
}

/* The first of these conditions is the cause of the later ones. */
static void put_delay(FILE *f, const struct node_status *s)
{
	const struct node_delays *d = &s->delays;

	if (s->in_snapshot) {
		(void)fputs("catching-up: a snapshot from the leader is being "
			    "received or installed\n",
			    f);
	} else if (d->read_ms != 0) {
		(void)fprintf(f,
			      "stalled: this node is behind and has applied "
			      "nothing for %.1fs\n",
			      seconds(d->read_ms));
	} else if (d->leader_log_ms != 0) {
		(void)fprintf(f,
			      "stalled: the leader's disk has stored nothing "
			      "for %.1fs\n",
			      seconds(d->leader_log_ms));
	} else if (d->write_ms != 0) {
		(void)fprintf(f,
			      "stalled: no change has been committed for "
			      "%.1fs; check the disks of all members\n",
			      seconds(d->write_ms));
	} else if (d->lag_ms != 0) {
		(void)fprintf(f,
			      "catching-up: this node has been behind for "
			      "%.1fs, and has applied entry %" PRIu64 "\n",
			      seconds(d->lag_ms), s->applied);
	} else if (d->session_ms != 0) {
		(void)fprintf(f,
			      "no-session: changes have waited %.1fs for this "
			      "node's session to open\n",
			      seconds(d->session_ms));
	}
}

static void put_quota(FILE *f, const struct node_quota *q)
{
	if (q->bytes_exhausted) {
		(void)fprintf(f,
			      "quota: %" PRIu64 " of %" PRIu64 " bytes are "
			      "used; remove files or raise --quota-bytes\n",
			      q->bytes, q->bytes_max);
	}
	if (q->inodes_exhausted) {
		(void)fprintf(f,
			      "quota: %" PRIu64 " of %" PRIu64 " inodes are "
			      "used; remove files or raise --max-inodes\n",
			      q->inodes, q->inodes_max);
	}
}

/* The reasons of a running member that concern the cluster. */
static void put_member(FILE *f, const struct node_status *s)
{
	if (s->has_quorum) {
		put_delay(f, s);
	} else {
		put_quorum(f, s);
	}
	if (s->admission[0] != '\0') {
		put_detail(f, "other-cluster: ", s->admission);
	}
	if (s->cluster_full) {
		(void)fputs("cluster-full: the disk of the leader or of a "
			    "majority is full\n",
			    f);
	}
	put_quota(f, &s->quota);
}

char *health_text(const struct node_status *s)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	if (f == NULL) {
		return NULL;
	}
	if (!put_state(f, s)) {
		put_member(f, s);
	}
	if (s->disk_full) {
		(void)fprintf(f, "disk-full: %" PRIu64 " bytes are free\n",
			      s->disk_free_bytes);
	}
	if (!s->disk_full && s->log_waits_ms >= HEALTH_SLOW_DISK_MS) {
		(void)fprintf(f,
			      "slow-disk: the log waits for it since %.1fs\n",
			      seconds(s->log_waits_ms));
	}
	if (s->state != NODE_FAILED && s->loop_idle_ms >= HEALTH_BLOCKED_MS) {
		(void)fprintf(f,
			      "blocked: the event loop has not run for %.1fs; "
			      "check this node's disk\n",
			      seconds(s->loop_idle_ms));
	}
	if (ftell(f) == 0) {
		(void)fputs("ok\n", f);
	}
	if (fclose(f) != 0) {
		free(text);
		return NULL;
	}
	return text;
}
