/*
 * The leader's periodic check for files whose TTL has run out. One batch is in
 * flight at a time. Its files stay due until it is applied, so a failed
 * proposal is repeated at the next tick.
 *
 * Thread: loop, except proposal_done().
 */
#include "cluster/client/file_expiry.h"

#include <endian.h>

#include "store/base/check.h"

static void next_batch_cb(struct loop_task *task)
{
	assert_on_loop();
	file_expiry_check(CONTAINER_OF(task, struct file_expiry, next_batch));
}

static void proposal_done(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct file_expiry *expiry =
		CONTAINER_OF(p, struct file_expiry, proposal);

	atomic_store(&expiry->busy, false);
	if (status == 0 && result->code == 0) {
		loop_post(expiry->loop, &expiry->next_batch, next_batch_cb);
	}
}

void file_expiry_check(struct file_expiry *expiry)
{
	struct proposal *p = &expiry->proposal;
	uint64_t index;
	size_t n;

	if (!expiry->leading || atomic_load(&expiry->busy)) {
		return;
	}
	n = store_expiry_due(expiry->store, *expiry->served_ms, expiry->inos,
			     &index);
	if (n == 0) {
		return;
	}
	for (size_t i = 0; i < n; i++) {
		expiry->inos[i] = htole64(expiry->inos[i]);
	}
	p->command = (struct command){
		.type = COMMAND_EXPIRE,
		.target = index,
		.data = (const uint8_t *)expiry->inos,
		.data_len = (uint32_t)(n * sizeof(expiry->inos[0])),
	};
	p->cb = proposal_done;
	atomic_store(&expiry->busy, true);
	propose_add(expiry->propose, p, uv_now(&expiry->loop->uv));
}

void file_expiry_set_leading(struct file_expiry *expiry, bool leading)
{
	expiry->leading = leading;
}

void file_expiry_init(struct file_expiry *expiry, struct loop *loop,
		      struct store *store, struct propose *propose,
		      const uint64_t *served_ms)
{
	*expiry = (struct file_expiry){
		.loop = loop,
		.store = store,
		.propose = propose,
		.served_ms = served_ms,
	};
}
