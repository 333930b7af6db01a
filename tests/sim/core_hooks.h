/*
 * Direct access to a node's consensus core: reads its private state, and makes
 * calls that the node itself never would, to test the guards of
 * cluster/raft/consensus.h.
 *
 * One of them replays a message of an old connection. A node closes a
 * connection before it accepts the next one, so it never reads such a message
 * by itself. The replay uses the old epoch, as if the message had been waiting
 * in a queue.
 */
#pragma once

#include <stdint.h>

struct consensus;
struct entry;
struct wire_message;

/* Called when the current host sends a message to the node `id`. */
extern void (*core_send_cb)(uint64_t id, const struct wire_message *m,
			    struct entry *const *entries);

/*
 * A call for machine_call() that a guard must reject, because it triggers a bug
 * of libraft. `id` is the member concerned, if any.
 */
typedef int (*core_fn)(struct consensus *c, uint64_t id, uint64_t now_ms);

/* Reorders the members so that the leader swaps places: GUARD_SINGLE_CHANGE. */
int core_swap_first(struct consensus *c, uint64_t id, uint64_t now_ms);
/* Submits a barrier and a configuration in one batch: GUARD_CHANGE_ALONE. */
int core_submit_mixed_batch(struct consensus *c, uint64_t id, uint64_t now_ms);
/* Turns the member into a libraft spare: GUARD_NO_TIMER_SPIN. */
int core_make_spare(struct consensus *c, uint64_t id, uint64_t now_ms);
/* Removes the member: GUARD_CHANGE_AFTER_COMMIT, GUARD_NO_SELF_REMOVAL. */
int core_remove(struct consensus *c, uint64_t id, uint64_t now_ms);
/* Replays a random message of an old connection: GUARD_CONNECTION_EPOCH. */
int core_replay(struct consensus *c, uint64_t id, uint64_t now_ms);

/* A call that no guard rejects: appends an entry without any effect. */
int core_submit_no_op(struct consensus *c, uint64_t id, uint64_t now_ms);

/* Whether the core is in the leader state. Always sets `term` and `id`. */
bool core_leads(const struct consensus *c, uint64_t *term, uint64_t *id);

/* Returns the committed configuration, and sets `index` to its index. */
const struct raft_configuration *core_members(const struct consensus *c,
					      uint64_t *index);

/* Discards the recorded messages. */
void core_clear_recorded(void);
