/* Keeps the refusals in a ring, in order of time; see refusals.h. */
#include "fs/lock/refusals.h"

void refusals_init(struct refusals *refusals)
{
	mutex_init(&refusals->lock);
}

void refusals_fini(struct refusals *refusals)
{
	mutex_fini(&refusals->lock);
}

void refusals_add(struct refusals *refusals, const struct request *r,
		  uint64_t ino)
{
	mutex_lock(&refusals->lock);
	refusals->ring[refusals->added++ % REFUSALS_MAX] =
		(struct refused_removal){ino, clock_ms() + REFUSAL_MS, r->tid,
					 r->uid};
	mutex_unlock(&refusals->lock);
}

bool refusals_take(struct refusals *refusals, const struct request *r,
		   uint64_t ino)
{
	const uint64_t now_ms = clock_ms();
	bool found = false;

	mutex_lock(&refusals->lock);
	for (size_t i = 1; i <= REFUSALS_MAX; i++) {
		struct refused_removal *at =
			&refusals->ring[(refusals->added - i) % REFUSALS_MAX];

		if (at->until_ms <= now_ms) {
			break;
		}
		if (at->ino == ino && at->tid == r->tid && at->uid == r->uid) {
			at->ino = 0;
			found = true;
		}
	}
	mutex_unlock(&refusals->lock);
	return found;
}
