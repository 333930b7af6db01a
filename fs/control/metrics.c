/*
 * Formats the metrics. Where etcd measures the same thing, the metric has
 * etcd's name with another prefix. Each metric is declared even if it has no
 * sample, so that a test can compare the list with the manual.
 *
 * Source: Prometheus, "Exposition formats", text format 0.0.4.
 */
#include "fs/control/metrics.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/node/metrics.h"
#include "store/base/text.h"
#include "store/format/version.h"

#define PREFIX "huffleraft_"

enum { SLOW_APPLY_US = 100 * 1000, US_PER_S = 1000 * 1000, LABELS_MAX = 3 };

/* ---- The text format --------------------------------------------------- */

struct output {
	FILE *file;
	const char *metric; /* The name that was declared last. */
};

/* The labels of one sample. Unused ones have no name. */
struct labels {
	struct {
		const char *name;
		const char *value; /* Valid UTF-8. */
	} at[LABELS_MAX];
};

static const struct labels no_labels;

static struct labels label(const char *name, const char *value)
{
	return (struct labels){{{name, value}}};
}

static void declare(struct output *out, const char *metric, const char *type,
		    const char *help)
{
	out->metric = metric;
	(void)fprintf(out->file,
		      "# HELP " PREFIX "%s %s\n# TYPE " PREFIX "%s %s\n",
		      metric, help, metric, type);
}

static void put_escaped(FILE *file, const char *value)
{
	for (; *value != '\0'; value++) {
		if (strchr("\"\\\n", *value) != NULL) {
			(void)fputc('\\', file);
		}
		(void)fputc(*value == '\n' ? 'n' : *value, file);
	}
}

/* Writes a sample of the declared metric up to its value. */
static void begin_sample(struct output *out, const char *suffix,
			 struct labels labels)
{
	bool any = false;

	(void)fprintf(out->file, PREFIX "%s%s", out->metric, suffix);
	for (unsigned i = 0; i < LABELS_MAX; i++) {
		if (labels.at[i].name != NULL) {
			(void)fprintf(out->file, "%c%s=\"", any ? ',' : '{',
				      labels.at[i].name);
			put_escaped(out->file, labels.at[i].value);
			(void)fputc('"', out->file);
			any = true;
		}
	}
	(void)fputs(any ? "} " : " ", out->file);
}

static void put_sample(struct output *out, const char *suffix,
		       struct labels labels, uint64_t value)
{
	begin_sample(out, suffix, labels);
	(void)fprintf(out->file, "%" PRIu64 "\n", value);
}

static void put_seconds(struct output *out, const char *suffix,
			struct labels labels, uint64_t us)
{
	begin_sample(out, suffix, labels);
	(void)fprintf(out->file, "%" PRIu64 ".%06" PRIu64 "\n", us / US_PER_S,
		      us % US_PER_S);
}

/* `labels` must leave the last label unused. */
static void put_buckets(struct output *out, struct labels labels,
			const struct histogram_totals *totals)
{
	struct labels bucket = labels;
	char bound[32];

	bucket.at[LABELS_MAX - 1].name = "le";
	bucket.at[LABELS_MAX - 1].value = bound;
	for (unsigned i = 0; i < HISTOGRAM_BOUNDS; i++) {
		(void)snprintf(bound, sizeof(bound), "%g",
			       (double)histogram_bounds_us[i] /
				       (double)US_PER_S);
		put_sample(out, "_bucket", bucket, totals->up_to[i]);
	}
	bucket.at[LABELS_MAX - 1].value = "+Inf";
	put_sample(out, "_bucket", bucket, totals->count);
	put_seconds(out, "_sum", labels, totals->sum_us);
	put_sample(out, "_count", labels, totals->count);
}

static void put_gauge(struct output *out, const char *metric, uint64_t value,
		      const char *help)
{
	declare(out, metric, "gauge", help);
	put_sample(out, "", no_labels, value);
}

static void put_counter(struct output *out, const char *metric, uint64_t value,
			const char *help)
{
	declare(out, metric, "counter", help);
	put_sample(out, "", no_labels, value);
}

static void put_histogram(struct output *out, const char *metric,
			  const struct histogram_totals *totals,
			  const char *help)
{
	declare(out, metric, "histogram", help);
	put_buckets(out, no_labels, totals);
}

/* ---- The metrics ------------------------------------------------------- */

static void put_identity(struct output *out, const struct node_status *s)
{
	char id[17];
	char cluster[17];

	(void)snprintf(id, sizeof(id), "%016" PRIx64, s->id);
	(void)snprintf(cluster, sizeof(cluster), "%016" PRIx64, s->cluster_id);
	declare(out, "build_info", "gauge", "The version of the program.");
	put_sample(out, "", label("version", HUFFLERAFT_VERSION), 1);
	declare(out, "server_info", "gauge", "The identity of this node.");
	put_sample(out, "",
		   (struct labels){{{"id", id},
				    {"name", s->name},
				    {"cluster_id", cluster}}},
		   1);
	put_gauge(out, "cluster_version", s->cluster_version,
		  "The cluster version in effect.");
	put_gauge(out, "newest_version", CLUSTER_VERSION_NEWEST,
		  "The highest cluster version that this program supports.");
}

static void put_health(struct output *out, const struct node_status *s,
		       const struct health_mount *mount)
{
	const char *keywords[HEALTH_PROBLEMS_MAX];
	struct health health;
	unsigned n;

	health_examine(s, mount, &health);
	n = health_keywords(&health, PROBLEM_REPORTED, keywords);
	put_gauge(out, "server_healthy", n == 0,
		  "Whether this node has no problem.");
	declare(out, "server_problem", "gauge",
		"The problems that .health reports.");
	for (unsigned i = 0; i < n; i++) {
		put_sample(out, "", label("problem", keywords[i]), 1);
	}
}

static void put_consensus(struct output *out, const struct node_status *s,
			  const struct node_metrics *m)
{
	put_gauge(out, "server_has_leader", s->has_quorum,
		  "Whether this node leads a quorum or reaches a leader.");
	put_gauge(out, "server_is_leader", s->state == NODE_LEADER,
		  "Whether this node is the leader.");
	put_gauge(out, "server_is_learner", s->is_learner,
		  "Whether this node is a learner.");
	put_gauge(out, "server_voters", s->voters, "The number of voters.");
	put_gauge(out, "server_voters_reachable", s->voters_reachable,
		  "The voters that this node reaches, including itself.");
	put_counter(out, "server_leader_changes_seen_total", m->leader_changes,
		    "The elected leaders that this node has seen.");
	put_counter(out, "server_proposals_committed_total", s->commit,
		    "The index of the last committed log entry.");
	put_counter(out, "server_proposals_applied_total", s->applied,
		    "The index of the last applied log entry.");
	put_gauge(out, "server_proposals_pending", s->pending,
		  "This node's changes that are in flight.");
	put_counter(out, "server_proposals_failed_total", m->proposals_failed,
		    "This node's changes that timed out or were not accepted.");
	put_counter(out, "server_read_indexes_total", m->read_barriers,
		    "This node's reads that waited for a quorum.");
	put_counter(out, "server_read_indexes_failed_total",
		    m->read_barriers_failed,
		    "This node's reads that no quorum confirmed.");
	put_gauge(out, "server_has_read_lease", s->holds_lease,
		  "Whether this node holds a read lease.");
	put_counter(out, "server_lease_reads_total", m->lease_reads,
		    "This node's reads that a lease made local.");
	put_gauge(out, "server_stale_reads_since_seconds",
		  (uint64_t)s->stale_since_ns / 1000000000,
		  "The Unix time since which reads may be stale, or 0.");
	put_gauge(out, "locks_held", m->locks_held,
		  "The file locks that are held in the cluster.");
	put_counter(out, "lock_leases_lost_total", m->sessions_lost,
		    "Expiries of this node's session, which end its locks.");
	put_gauge(out, "watchers", m->watchers, "This node's open watchers.");
	put_counter(out, "watch_gaps_total", m->watch_gaps,
		    "Gaps that this node has reported to its watchers.");
}

static uint64_t count_slow(const struct histogram_totals *applies)
{
	unsigned i = 0;

	while (histogram_bounds_us[i] < SLOW_APPLY_US) {
		i++;
	}
	return applies->count - applies->up_to[i];
}

static void put_durations(struct output *out, const struct node_metrics *m)
{
	put_histogram(out, "disk_wal_fsync_duration_seconds", &m->log_syncs,
		      "The time to sync the Raft log.");
	put_histogram(out, "disk_backend_commit_duration_seconds", &m->applies,
		      "The time to apply one log entry to the database.");
	put_counter(out, "server_slow_apply_total", count_slow(&m->applies),
		    "The log entries that took more than 0.1 s to apply.");
	put_histogram(out, "snapshot_send_duration_seconds", &m->snapshots_sent,
		      "The time to create and send a snapshot.");
	put_histogram(out, "snapshot_apply_duration_seconds",
		      &m->snapshots_installed,
		      "The time to install a received snapshot.");
}

static void put_space(struct output *out, const struct node_status *s)
{
	put_gauge(out, "db_total_size_in_use_in_bytes", s->quota.bytes,
		  "The size of all files, which counts against the quota.");
	put_gauge(out, "server_quota_bytes", s->quota.bytes_max,
		  "The limit on the size of all files, or 0.");
	put_gauge(out, "db_inodes", s->quota.inodes, "The number of inodes.");
	put_gauge(out, "server_quota_inodes", s->quota.inodes_max,
		  "The limit on the number of inodes, or 0.");
	put_gauge(out, "db_total_size_in_bytes", s->db_bytes,
		  "The disk space used by the database.");
	put_gauge(out, "disk_wal_size_bytes", s->log_bytes,
		  "The disk space used by the Raft log.");
	put_gauge(out, "disk_free_bytes", s->disk_free_bytes,
		  "The free space on the disk of the data directory.");
	put_gauge(out, "disk_reserve_bytes", s->disk_reserve_bytes,
		  "The free space below which writes fail.");
}

static void put_history(struct output *out, const struct node_status *s)
{
	const struct history_status *h = &s->history;
	const uint64_t second_ns = 1000000000;

	put_gauge(out, "history_size_bytes", s->history_bytes,
		  "The size of the history, before compression.");
	put_gauge(out, "history_limit_bytes", h->limit_bytes,
		  "The size at which the history is thinned.");
	put_gauge(out, "history_revision", h->horizon,
		  "The oldest revision besides the points, or 0.");
	put_gauge(out, "history_since_timestamp_seconds",
		  (uint64_t)h->horizon_ns / second_ns,
		  "The time of that revision, or 0.");
	put_gauge(out, "history_oldest_timestamp_seconds",
		  (uint64_t)h->oldest_ns / second_ns,
		  "The time of the oldest kept tree, or 0.");
	put_gauge(out, "history_points", h->named_points,
		  "The number of named points.");
	put_gauge(out, "history_whole_timestamp_seconds",
		  (uint64_t)h->whole_ns / second_ns,
		  "The time back to which undo reaches, or 0.");
	declare(out, "history_loss_timestamp_seconds", "gauge",
		"When history was last given up early, or 0.");
	for (unsigned i = HISTORY_LOSS_NONE + 1; i < PROBLEM_LOSSES; i++) {
		put_sample(out, "", label("kind", problem_losses[i].keyword),
			   i == h->loss ? (uint64_t)h->loss_ns / second_ns : 0);
	}
}

/*
 * Asks the kernel, which alone sees both RocksDB's and the Raft log's writes.
 */
static void put_bytes_written(struct output *out)
{
	static const char field[] = "write_bytes: ";
	FILE *io = fopen("/proc/self/io", "re");
	char line[64];

	declare(out, "disk_bytes_written_total", "counter",
		"The bytes that the daemon has written to disks.");
	if (io == NULL) {
		return;
	}
	while (fgets(line, sizeof(line), io) != NULL) {
		if (strncmp(line, field, strlen(field)) == 0) {
			put_sample(out, "", no_labels,
				   strtoull(line + strlen(field), NULL, 10));
		}
	}
	(void)fclose(io);
}

/* Copies the members other than this node, and returns their number. */
static unsigned list_peers(struct node *node, uint64_t self,
			   struct node_member peers[NODE_MEMBERS_MAX])
{
	const unsigned members_n = node_members(node, peers);
	unsigned n = 0;

	for (unsigned i = 0; i < members_n; i++) {
		if (peers[i].id != self) {
			peers[n++] = peers[i];
		}
	}
	return n;
}

static void put_peers(struct output *out, struct node *node, uint64_t self)
{
	struct node_member peers[NODE_MEMBERS_MAX];
	const struct node_member *end = peers + list_peers(node, self, peers);
	const struct node_member *p;

	declare(out, "network_peer_up", "gauge",
		"Whether this node is connected to the member.");
	for (p = peers; p < end; p++) {
		put_sample(out, "", label("to", p->address), p->reachable);
	}
	declare(out, "network_peer_round_trip_time_seconds", "gauge",
		"The last measured round-trip time to the member.");
	for (p = peers; p < end; p++) {
		if (p->reachable && p->round_trip_us != 0) {
			put_seconds(out, "", label("to", p->address),
				    p->round_trip_us);
		}
	}
	declare(out, "network_peer_sent_bytes_total", "counter",
		"The bytes sent to the member.");
	for (p = peers; p < end; p++) {
		put_sample(out, "", label("to", p->address), p->sent_bytes);
	}
	declare(out, "network_peer_received_bytes_total", "counter",
		"The bytes received from the member.");
	for (p = peers; p < end; p++) {
		put_sample(out, "", label("from", p->address),
			   p->received_bytes);
	}
}

static void put_certificates(struct output *out, const struct node_status *s)
{
	declare(out, "peer_cert_expiry_seconds", "gauge",
		"When the certificate expires, in seconds since the epoch.");
	if (s->has_certificate) {
		put_sample(out, "", label("cert", "node"),
			   (uint64_t)MAX(s->cert_expiry_s, 0));
		put_sample(out, "", label("cert", "ca"),
			   (uint64_t)MAX(s->ca_expiry_s, 0));
	}
}

static void put_replies(struct output *out, const struct op_stats *ops,
			uint32_t opcode)
{
	for (int error = 0; error < OP_STATS_ERRNOS; error++) {
		const uint64_t n = atomic_load(&ops->replies[opcode][error]);
		const char *name = error == 0 ? "OK" : strerrorname_np(error);

		if (n != 0 && name != NULL) {
			put_sample(
				out, "",
				(struct labels){{{"op", op_stats_name(opcode)},
						 {"errno", name}}},
				n);
		}
	}
}

static void put_operations(struct output *out, const struct op_stats *ops)
{
	declare(out, "fuse_ops_total", "counter",
		"The replies to the kernel's requests.");
	for (uint32_t opcode = 0; opcode < OP_STATS_OPCODES; opcode++) {
		put_replies(out, ops, opcode);
	}
	declare(out, "fuse_op_duration_seconds", "histogram",
		"The time from a request of the kernel to its reply.");
	for (uint32_t opcode = 0; opcode < OP_STATS_OPCODES; opcode++) {
		const struct histogram_totals totals =
			histogram_read(&ops->durations[opcode]);

		if (totals.count != 0) {
			put_buckets(out, label("op", op_stats_name(opcode)),
				    &totals);
		}
	}
}

static void count_lock(void *ctx, uint64_t, struct store_lock)
{
	++*(uint64_t *)ctx;
}

static void put_lost_locks(struct output *out, struct node *node,
			   const struct control *control)
{
	uint64_t n = 0;

	if (control->list_lost_locks != NULL) {
		control->list_lost_locks(control->owners, node, count_lock, &n);
	}
	put_gauge(
		out, "locks_lost", n,
		"The lost locks that this node's programs have not released.");
}

char *metrics_text(struct node *node, const struct control *control)
{
	struct node_status status;
	struct node_metrics metrics;
	struct text_stream stream;
	struct output out = {.file = text_open(&stream)};

	node_status(node, &status);
	node_metrics(node, &metrics);
	put_identity(&out, &status);
	put_health(&out, &status, &control->mount);
	put_gauge(&out, "server_last_crash_timestamp_seconds",
		  (uint64_t)control->crash_s,
		  "When the keeper last replaced a crashed daemon, or 0.");
	put_consensus(&out, &status, &metrics);
	put_durations(&out, &metrics);
	put_space(&out, &status);
	put_history(&out, &status);
	put_bytes_written(&out);
	put_peers(&out, node, status.id);
	put_certificates(&out, &status);
	put_lost_locks(&out, node, control);
	put_operations(&out, &control->op_stats);
	return text_close(&stream);
}
