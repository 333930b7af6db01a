/* Log retention during a snapshot transfer; see retention.h. */
#include "cluster/snapshot/retention.h"

/*
 * The receiver of a snapshot needs the log until it has acknowledged the
 * snapshot's index and has reached the part that is retained for all members.
 */
static ON_LOOP void track_follower(const struct compaction *compaction,
				   struct snapshot_sender *sender)
{
	const uint64_t first = log_first(compaction->config.log);
	struct consensus_view view;
	bool needs_log = false;

	consensus_view(*compaction->config.consensus, &view);
	for (unsigned i = 0; i < view.n_members; i++) {
		const struct consensus_member *m = &view.members[i];

		if (m->id != sender->follower) {
			continue;
		}
		snapshot_sender_follower_matched(sender, m->match);
		needs_log =
			view.role == CONSENSUS_LEADER &&
			sender->follower_index + 1 >= first &&
			(m->match < sender->follower_index ||
			 sender->follower_index < compaction->flushed_index);
	}
	if (!needs_log) {
		snapshot_sender_release_follower(sender);
	}
}

static ON_LOOP uint64_t log_bytes_max(const struct compaction *compaction)
{
	struct store_usage usage;

	store_usage(compaction->config.store, &usage);
	return !compaction->full && usage.bytes > RETENTION_BYTES
		       ? usage.bytes
		       : RETENTION_BYTES;
}

uint64_t retention_index(const struct compaction *compaction,
			 struct snapshot_sender *sender)
{
	uint64_t index;

	if (sender->follower != 0 && *compaction->config.consensus != NULL) {
		track_follower(compaction, sender);
	}
	index = snapshot_sender_retained_index(sender);
	if (index == 0 || log_disk_bytes(compaction->config.log) >=
				  log_bytes_max(compaction)) {
		return 0;
	}
	return index;
}
