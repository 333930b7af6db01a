/*
 * The workarounds for libraft's bugs. All guards are always on, except in the
 * tests that show the bugs (docs/internals/libraft.md). consensus.h defines the
 * terms, and a sole voter is the only voter of its configuration.
 * check_change() in consensus.c refuses the CHANGEs that a guard forbids.
 */
#pragma once

enum consensus_guard {
	/*
	 * libraft lets a new leader append a CHANGE before it has committed
	 * anything in its term. An uncommitted CHANGE of the previous leader
	 * may still exist, with a quorum that does not overlap, and a committed
	 * entry can be lost. Diego Ongaro reported this flaw of single-server
	 * changes in 2015. begin_term() starts every term with a no-op, and a
	 * CHANGE is refused with EBUSY until that is committed.
	 */
	GUARD_CHANGE_AFTER_COMMIT = 1 << 0,

	/*
	 * libraft tracks members' progress by position, and keeps that table if
	 * their number stays the same. A member that takes another's place
	 * inherits its match index, so an entry can commit without a quorum. A
	 * CHANGE must keep the order, and add one member at the end, remove
	 * one, change one role, or change only addresses
	 * (configuration_is_single_step()).
	 */
	GUARD_SINGLE_CHANGE = 1 << 1,

	/*
	 * A follower records a CHANGE at the wrong index unless it is the first
	 * entry of its AppendEntries. The follower then considers the CHANGE
	 * uncommitted for ever, and as leader refuses every membership change.
	 * Both sides split messages before each CHANGE (part_length()).
	 */
	GUARD_CHANGE_FIRST = 1 << 2,

	/*
	 * A follower rejects an AppendEntries whose previous entry it has
	 * compacted. The leader steps back, and sends a needless snapshot or
	 * crashes on an index underflow. Applied entries match the log of any
	 * current leader, so skip_compacted_prefix() moves the start of the
	 * message to the applied index.
	 */
	GUARD_COMPACTED_PREFIX = 1 << 3,

	/*
	 * A delayed or repeated rejection makes the leader step back behind the
	 * follower's match index, and replication can stall for the rest of the
	 * term. Each connection has a number, its epoch, and
	 * consensus_receive() discards messages of earlier ones.
	 * is_stale_rejection() also drops the rejection of an acknowledged
	 * index, unless it carries a higher term; that check needs
	 * GUARD_COMPACTED_PREFIX too.
	 */
	GUARD_CONNECTION_EPOCH = 1 << 4,

	/*
	 * If libraft rejects a CHANGE in the middle of a batch, it still counts
	 * the earlier entries, which are never stored. A batch with a CHANGE
	 * and anything else is refused.
	 */
	GUARD_CHANGE_ALONE = 1 << 5,

	/*
	 * After a demotion to RAFT_SPARE, the leader's next timeout stays in
	 * the past, and the event loop spins. configuration_decode() refuses
	 * that role, and arm() sets the timer at least a millisecond ahead.
	 */
	GUARD_NO_TIMER_SPIN = 1 << 6,

	/*
	 * libraft makes a sole voter leader without a new term. If the leader
	 * of two voters removes itself, both can lead the same term. A CHANGE
	 * in which the leader is not a voter is refused, so leadership is
	 * transferred first. The two GUARD_NEW_TERM_* guards also prevent this,
	 * and the simulator's scenario turns them off.
	 */
	GUARD_NO_SELF_REMOVAL = 1 << 7,

	/*
	 * A sole voter that restarts leads its old term again. If it had sent a
	 * standby an entry that it never wrote itself, it creates a different
	 * one with the same index and term, and the logs differ undetected.
	 * load_state() saves the next term, with a vote for this node, before
	 * it starts libraft.
	 */
	GUARD_NEW_TERM_AT_START = 1 << 8,

	/*
	 * A standby refuses all votes and never forgets its leader. If it has
	 * not received the CHANGE that promotes it, candidates may need its
	 * vote, and no election succeeds. Growing from one voter to two runs
	 * this risk. receive_vote_request() makes a standby a voter for that
	 * one step, which is safe because a candidate counts only the voters of
	 * its own configuration. consensus_timeout() clears a non-voter's
	 * leader after an election timeout, which also lets a joining node ask
	 * again. Both parts are needed.
	 */
	GUARD_STANDBY_VOTES = 1 << 9,

	/*
	 * libraft remembers one uncommitted configuration. A second CHANGE
	 * overwrites the first at a follower that does not know yet that the
	 * first is committed. If the second is truncated, the follower goes
	 * back two configurations and uses the wrong members. A leader appends
	 * a CHANGE only after the previous one is committed, so
	 * commit_previous_change() checks with an empty AppendEntries that the
	 * logs match, and commits the first before it passes on the second. It
	 * skips a message of an older term, for which libraft compares no logs.
	 */
	GUARD_PREVIOUS_CHANGE = 1 << 10,

	/*
	 * libraft refuses a pre-vote with the candidate's term, even if its own
	 * is higher. If one of two needed voters has the longer log and the
	 * other the higher term, they refuse each other for ever.
	 * fix_pre_vote_term() puts the voter's term into the refusal.
	 */
	GUARD_PRE_VOTE_TERM = 1 << 11,

	/*
	 * libraft rejects an AppendEntries of an older term by returning its
	 * previous index. If that is 0, the reply means success, and a sender
	 * that has been elected again may commit without a quorum.
	 * fix_old_term_reply() makes the reply a rejection, and sets
	 * last_log_index, which libraft leaves unset.
	 */
	GUARD_REJECT_OLD_TERM = 1 << 12,

	/*
	 * A follower takes the smaller of a higher commit index and the end of
	 * the message, so a message that ends below the follower's commit index
	 * lowers that index. step_append() replaces the commit index in such a
	 * message with the follower's.
	 */
	GUARD_COMMIT_MONOTONIC = 1 << 13,

	/*
	 * A sole voter that sees a higher term steps down, and at its next
	 * timeout leads that term without having voted in it. No loss of data
	 * is known. As a precaution, renew_sole_voter_term() first saves and
	 * enters the next term.
	 */
	GUARD_NEW_TERM_AT_TIMEOUT = 1 << 14,

	/*
	 * The target of a leadership transfer sets disrupt_leader, so that
	 * nodes vote although they have a leader. libraft keeps the flag while
	 * the node is a candidate. A target that is partitioned, removed and
	 * reconnected cannot win, but deposes the leader.
	 * fix_disrupt_leader() clears the flag after one election timeout.
	 */
	GUARD_TRANSFER_EXPIRES = 1 << 15,

	/*
	 * If the answer to a pre-vote arrives when the candidate is a follower
	 * again, libraft reads a candidate's field from the follower's state,
	 * and may enter the term that was asked for. The follower's next reply
	 * deposes a healthy leader. is_late_pre_vote() drops the answer unless
	 * the node is a candidate.
	 */
	GUARD_LATE_PRE_VOTE = 1 << 16,
};

/*
 * These precautions have no switch. A test without a path is in
 * tests/unit/cluster/raft/.
 *
 * - While installing a snapshot, a follower rejects entries that it has
 *   acknowledged. The wrapper drops incoming InstallSnapshot messages and turns
 *   outgoing ones into a callback. cluster/snapshot/ does the transfer, and
 *   libraft is started again on the result. Test: install_snapshot_is_dropped.
 * - With a capacity threshold, winning an election on full disks returns an
 *   error. The wrapper sets no threshold. cluster/disk/ checks free space.
 *   Test: libraft_has_no_capacity_threshold.
 * - A transfer sends TimeoutNow to a voter that lacks entries, and writes stall
 *   for an election timeout. The wrapper pauses writes until the voter has the
 *   whole log. Test: the_transferee_gets_all_entries_first.
 * - A transfer without a target may choose a voter that is down. The wrapper
 *   chooses among the connected voters. Test:
 *   leadership_goes_to_a_connected_voter.
 * - Followers learn of a commit only with the next entry or heartbeat. The
 *   wrapper sends an empty AppendEntries from consensus_flush(). Test:
 *   followers_learn_of_a_commit_at_once.
 * - A follower that misses one check of the quorum gets its next entries only
 *   with a heartbeat, however long it has been answering again. The wrapper
 *   sends them from consensus_flush(). Test:
 *   an_idle_follower_gets_entries_at_once.
 * - While an answer is late, each heartbeat repeats all unacknowledged entries,
 *   which swamps a slow link. The wrapper continues each message where the last
 *   one ended. After a rejection or on a new connection, it sends no entries
 *   until the follower accepts an empty message. Test:
 *   entries_on_their_way_are_not_repeated,
 *   rejected_entries_are_repeated_once_the_logs_match.
 * - A standby can get the only entry of a term. It then refuses every
 *   candidate, although one with an uncommitted promotion needs its vote. The
 *   wrapper sends non-voters only heartbeats until the leader has committed in
 *   its term. Test: tests/sim/test_members.c.
 * - With a snapshot at index 1, the leader tries to send that entry instead of
 *   the snapshot. The wrapper sends the snapshot. Test:
 *   tests/sim/test_members.c.
 * - Only a whole message counts as contact, so one large entry on a slow link
 *   causes an election. The wrapper counts the arriving parts too
 *   (consensus_message_arriving()). Test: tests/sim/test_quorum.c.
 * - A report that entries are durable is trusted even if they have been
 *   replaced since. The wrapper reports only the entries that are still in the
 *   log. Test: replaced_entries_are_not_reported_durable.
 * - The configuration decoder checks no bounds. The wrapper validates the bytes
 *   first. Test: truncated_input_is_refused, and
 *   tests/fuzz/fuzz_configuration.c.
 *
 * consensus_new() also turns on pre-vote, lifts the default limit of 32 entries
 * in flight, and shortens the snapshot timeout from 30 seconds to the election
 * timeout.
 */
