/* The leader's side of read leases; see lease_leader.h. */
#include "cluster/client/lease_leader.h"

#include <stddef.h>
#include <sys/param.h>

/* Rule 9 of lease.h. The wait also covers this node's own earlier grants. */
void lease_leader_begin(struct lease_leader *l, uint64_t term,
			bool may_have_holders, uint64_t now_ms)
{
	*l = (struct lease_leader){
		.term = term,
		.wait_until_ms = may_have_holders ? now_ms + LEASE_WAIT_MS : 0,
	};
}

static struct lease_record *find(struct lease_leader *l,
				 struct lease_owner owner)
{
	for (size_t i = 0; i < LEASE_RECORDS_MAX; i++) {
		if (lease_same_owner(l->records[i].owner, owner)) {
			return &l->records[i];
		}
	}
	return NULL;
}

void lease_leader_request(struct lease_leader *l, struct lease_owner owner,
			  uint64_t now_ms)
{
	struct lease_record *record = find(l, owner);

	for (size_t i = 0; record == NULL && i < LEASE_RECORDS_MAX; i++) {
		if (l->records[i].kept_until_ms <= now_ms) {
			record = &l->records[i];
			*record = (struct lease_record){.owner = owner};
		}
	}
	if (record != NULL) {
		record->kept_until_ms = now_ms + LEASE_WAIT_MS;
	}
}

void lease_leader_confirm(struct lease_leader *l, struct lease_owner owner,
			  uint64_t seen)
{
	struct lease_record *record = find(l, owner);

	if (record != NULL) {
		record->confirmed = MAX(record->confirmed, seen);
	}
}

/* Implements rule 2 of lease.h. */
bool lease_leader_grant(struct lease_leader *l, struct lease_owner owner,
			uint64_t commit, uint64_t now_ms)
{
	struct lease_record *record = find(l, owner);

	if (record == NULL || record->confirmed < commit) {
		return false;
	}
	record->expires_ms = now_ms + LEASE_WAIT_MS;
	record->kept_until_ms = record->expires_ms;
	return true;
}

/* Implements rule 4 of lease.h. */
uint64_t lease_leader_release(const struct lease_leader *l, uint64_t commit,
			      uint64_t now_ms)
{
	uint64_t index = now_ms < l->wait_until_ms ? 0 : commit;

	for (size_t i = 0; i < LEASE_RECORDS_MAX; i++) {
		if (now_ms < l->records[i].expires_ms) {
			index = MIN(index, l->records[i].confirmed);
		}
	}
	return index;
}

bool lease_leader_has_other(const struct lease_leader *l,
			    struct lease_owner owner, uint64_t now_ms)
{
	for (size_t i = 0; i < LEASE_RECORDS_MAX; i++) {
		if (now_ms < l->records[i].expires_ms &&
		    !lease_same_owner(l->records[i].owner, owner)) {
			return true;
		}
	}
	return now_ms < l->wait_until_ms;
}

uint64_t lease_leader_deadline_ms(const struct lease_leader *l, uint64_t now_ms)
{
	uint64_t at_ms = UINT64_MAX;

	if (now_ms < l->wait_until_ms) {
		return l->wait_until_ms;
	}
	for (size_t i = 0; i < LEASE_RECORDS_MAX; i++) {
		if (now_ms < l->records[i].expires_ms) {
			at_ms = MIN(at_ms, l->records[i].expires_ms);
		}
	}
	return at_ms == UINT64_MAX ? now_ms : at_ms;
}
