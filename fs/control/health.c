/*
 * Diagnoses a node's problems for the .health control file. It uses only the
 * status that the node last published, so reading .health never blocks, even
 * when the node's event loop does.
 */
#include "fs/control/health.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/control/status.h"

static double seconds(uint64_t ms)
{
	return (double)ms / 1000.0;
}

/* Ends a line with `prefix` and `text`. The text may contain any bytes. */
static void put_detail(FILE *f, const char *prefix, const char *text)
{
	char clean[NODE_ADMISSION_MAX];

	(void)snprintf(clean, sizeof(clean), "%s", text);
	status_sanitise(clean);
	(void)fprintf(f, "%s%s\n", prefix, clean);
}

/*
 * Reports a state in which the node cannot serve even if the cluster has a
 * leader. Returns true if the node is in such a state.
 */
static bool put_state(FILE *f, const struct node_status *s)
{
	switch (s->state) {
	case NODE_FAILED:
		put_detail(f, s->corrupt ? "damaged: " : "failed: ", s->reason);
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
		(void)fputs(
			"upgrade-required: the log has an entry that only a "
			"newer version can apply; upgrade this node\n",
			f);
		return true;
	case NODE_REPAIRING:
		put_detail(f, "repairing: ", s->reason);
		return true;
	case NODE_QUARANTINED: /* The text starts with its own keyword. */
		(void)fprintf(f, "%s\n", s->reason);
		return true;
	case NODE_STARTING:
		(void)fputs("starting: this node is reading its log\n", f);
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
		(void)fprintf(f,
			      "no-leader: no contact with a leader for %.1fs",
			      seconds(s->no_quorum_ms));
	} else {
		(void)fprintf(
			f, "no-quorum: the leader has had no quorum for %.1fs",
			seconds(s->no_quorum_ms));
	}
	(void)fprintf(f, "; %u of %u voters reachable\n", s->voters_reachable,
		      s->voters);
}

/*
 * Reports why requests are delayed although there is a quorum. Each condition
 * can cause those after it, so only the first one that holds is reported.
 */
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
			      "stalled: the leader's disk has completed no log "
			      "write for %.1fs\n",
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

/* Reports the problems of a running member that involve the cluster. */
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
		(void)fputs("cluster-full: the leader or a majority of the "
			    "voters is out of disk space\n",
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
		(void)fprintf(f,
			      "disk-full: this node's disk has only %" PRIu64
			      " bytes free; remove files or add space\n",
			      s->disk_free_bytes);
	}
	if (!s->disk_full && s->log_stall_ms >= HEALTH_SLOW_DISK_MS) {
		(void)fprintf(
			f,
			"slow-disk: a log write has been waiting for this "
			"node's disk for %.1fs\n",
			seconds(s->log_stall_ms));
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

int health_keywords(const struct node_status *s, char out[HEALTH_KEYWORDS_MAX])
{
	char *text = health_text(s);
	const char *previous = "ok";
	char *rest = NULL;

	out[0] = '\0';
	if (text == NULL) {
		return -ENOMEM;
	}
	for (char *line = strtok_r(text, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest)) {
		const size_t used = strlen(out);

		line[strcspn(line, ":")] = '\0';
		/* Lines with the same keyword are adjacent. */
		if (strcmp(line, previous) != 0) {
			(void)snprintf(out + used, HEALTH_KEYWORDS_MAX - used,
				       "%s\n", line);
		}
		previous = line;
	}
	free(text);
	return 0;
}

const char *health_restart_reason(const struct node_status *s)
{
	if (s->state == NODE_FAILED) {
		return s->corrupt ? "damaged\n" : "failed\n";
	}
	if (s->loop_idle_ms >= HEALTH_STUCK_MS && !s->saving_vote) {
		return "blocked\n";
	}
	return NULL;
}
