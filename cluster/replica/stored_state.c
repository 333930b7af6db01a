/* Loads the state that a consensus core starts from; see stored_state.h. */
#include "cluster/replica/stored_state.h"

#include <errno.h>
#include <stdlib.h>

#include "store/base/check.h"

/*
 * The core needs only the term and type of an applied entry, and the contents
 * of a configuration. Commands are not read, which saves memory.
 */
static int load_applied(struct log *log, uint64_t index, struct entry **out)
{
	enum entry_type type;
	uint64_t term;
	size_t n;
	int rv = log_entry_info(log, index, &term, &type);

	if (rv != 0) {
		return rv;
	}
	if (type == ENTRY_CHANGE) {
		return log_read(log, index, 1, 1, out, &n);
	}
	*out = entry_new(type, 0);
	(*out)->index = index;
	(*out)->term = term;
	return 0;
}

int stored_state_load(struct consensus_start *out, const struct vote *vote,
		      struct log *log, struct store *store)
{
	const uint64_t first = log_first(log);
	const size_t n = (size_t)(log_last(log) + 1 - first);
	struct entry **entries = check_calloc(n, sizeof(struct entry *));
	void *members = NULL;
	size_t got = 1;
	int rv;

	*out = (struct consensus_start){
		.term = vote_term(vote),
		.voted_for = vote_voted_for(vote),
		.log_first = first,
		.log = entries,
		.log_n = n,
		.applied_index = store_applied_index(store),
		.applied_term = store_applied_term(store),
	};
	rv = store_membership(store, &out->members_index, &members,
			      &out->members_len);
	out->members = members;
	if (rv == -ENOENT) {
		rv = 0;
	}
	for (size_t i = 0; rv == 0 && i < n; i += got) {
		if (first + i <= out->applied_index) {
			rv = load_applied(log, first + i, &entries[i]);
		} else {
			rv = log_read(log, first + i, n - i,
				      CONSENSUS_MESSAGE_BYTES, &entries[i],
				      &got);
		}
	}
	return rv;
}

void stored_state_free(struct consensus_start *stored)
{
	for (size_t i = 0; i < stored->log_n; i++) {
		entry_unref(stored->log[i]);
	}
	free((void *)stored->log);
	free((void *)stored->members);
}
