/*
 * Decides whether the store may be read without a read barrier; see
 * node_check_local_tree(). Thread: any but the loop.
 */
#include <errno.h>
#include <stdlib.h>

#include "cluster/node/node_i.h"
#include "cluster/raft/configuration.h"

/*
 * Checks that the store has applied the entry that added this node. Until then
 * its tree is older than the node, and may well be empty. That covers a new
 * node, one that has lost its database, and the placeholder of a repair.
 */
static int check_caught_up(struct node *node)
{
	struct raft_configuration members;
	uint64_t index;
	void *buf;
	size_t len;
	int rv = store_membership(node->replica.store, &index, &buf, &len);

	if (rv != 0) {
		return rv == -ENOENT ? -ENOMEDIUM : rv;
	}
	rv = configuration_decode(buf, len, true, &members);
	free(buf);
	if (rv != 0) {
		return rv;
	}
	if (configuration_find(&members, node->identity.node_id) == NULL) {
		rv = -ENOMEDIUM;
	}
	raft_configuration_close(&members);
	return rv;
}

int node_check_local_tree(struct node *node)
{
	const enum node_state state = node_state(node);
	int rv;

	if (state == NODE_FAILED) {
		return -EIO;
	}
	if (state == NODE_REMOVED || atomic_load(&node->is_second_cluster)) {
		return -ENOMEDIUM;
	}
	if (atomic_load(&node->has_caught_up)) {
		return 0;
	}
	rv = check_caught_up(node);
	if (rv == 0) {
		atomic_store(&node->has_caught_up, true);
	}
	return rv;
}
