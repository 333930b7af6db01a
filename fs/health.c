/*
 * Everything is in the status that the node has published last, so nothing is
 * asked for and nothing waits.
 *
 * Failure modes: no memory.
 * Thread: any.
 */
#include "fs/health.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/status.h"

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

char *health_text(const struct node_status *s)
{
	char *text = NULL;
	size_t len = 0;
	FILE *f = open_memstream(&text, &len);

	if (f == NULL) {
		return NULL;
	}
	if (!put_state(f, s) && !s->has_quorum) {
		put_quorum(f, s);
	}
	if (s->state == NODE_LEADER && s->admission[0] != '\0') {
		put_detail(f, "other-cluster: ", s->admission);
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
	if (ftell(f) == 0) {
		(void)fputs("ok\n", f);
	}
	if (fclose(f) != 0) {
		free(text);
		return NULL;
	}
	return text;
}
