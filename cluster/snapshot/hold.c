/*
 * What of the log is kept for a member that gets a checkpoint.
 *
 *   in the loop   hold_log()   compaction asks it before it forgets
 *
 * What is written meanwhile the member has to get from the log: else it would
 * need another checkpoint, and if the database is large one after the other for
 * ever. And the core must not compact what the member has not got: it asks for
 * the newest entry that was compacted, and as long as that is missing it takes
 * the checkpoint for not installed.
 *
 * A checkpoint is sent faster than anything is written, so a log as large as
 * what is sent is enough. Nobody is waited for with a larger one.
 *
 * Thread: loop.
 */
#include "cluster/node/node_i.h"

/*
 * Who was sent a checkpoint needs the log until it has said that it goes on
 * from there, and has come to where the log is kept for everybody.
 */
static void look_after_follower(struct node *node) ON_LOOP;

static void look_after_follower(struct node *node)
{
	struct snapshot_sender *t = &node->sender;
	struct consensus_view view;
	bool lacks = false;
	unsigned i;

	consensus_view(node->consensus, &view);
	for (i = 0; i < view.n_members; i++) {
		if (view.members[i].id == t->follower) {
			snapshot_sender_follower_matched(t,
							 view.members[i].match);
			lacks = view.role == CONSENSUS_LEADER &&
				t->follower_index + 1 >= log_first(node->log) &&
				(view.members[i].match < t->follower_index ||
				 t->follower_index <
					 node->compaction.flushed_index);
		}
	}
	if (!lacks) {
		snapshot_sender_release_follower(t);
	}
}

static uint64_t bytes_max(struct node *node) ON_LOOP;

static uint64_t bytes_max(struct node *node)
{
	struct store_usage usage;

	store_usage(node->store, &usage);
	return !node->compaction.full && usage.bytes > HOLD_BYTES ? usage.bytes
								  : HOLD_BYTES;
}

uint64_t hold_log(void *ctx)
{
	struct node *node = ctx;
	uint64_t index;

	assert_on_loop();
	if (node->sender.follower != 0 && node->consensus != NULL) {
		look_after_follower(node);
	}
	index = snapshot_sender_retained_index(&node->sender);
	return index != 0 && log_disk_bytes(node->log) < bytes_max(node) ? index
									 : 0;
}
