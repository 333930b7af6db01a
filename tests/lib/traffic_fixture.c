/* cluster/traffic, without its surroundings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "store/base/check.h"
#include "tests/lib/traffic_fixture.h"

static struct traffic_fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_peers_start(struct peers *peers, const struct peers_config *config,
		       const struct sockaddr *address);
void __wrap_peers_stop(struct peers *peers);
struct peer *__wrap_peers_find(struct peers *peers, uint64_t id);
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries);
void __wrap_peers_refuse(struct peers *peers, uint64_t id, uint32_t error);
void __wrap_peers_adopted(struct peers *peers, int rv);
void __wrap_peers_answer_client(struct peers *peers, uint64_t client,
				uint64_t id, int error);
int __wrap_peers_ask(struct peers *peers, const char *address,
		     const struct wire_member *request, peers_asked_cb cb,
		     void *ctx);
void __wrap_peers_probe(struct peers *peers, const char *address);
void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out);
uint64_t __wrap_consensus_term(const struct consensus *c);
int __wrap_consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
			     const struct raft_message *m,
			     struct entry *const *entries, uint64_t now_ms);
int __wrap_consensus_fetched(struct consensus *c, uint64_t peer, uint64_t first,
			     struct entry *const *entries, size_t n);
void __wrap_consensus_connected(struct consensus *c, uint64_t peer,
				uint64_t epoch);
void __wrap_consensus_has_room(struct consensus *c, uint64_t peer);
bool __wrap_link_is_full(const struct link *link);
size_t __wrap_log_queued_bytes(const struct log *log);
size_t __wrap_applier_queued_bytes(const struct applier *applier);
int __wrap_propose_forwarded(struct propose *propose, uint64_t peer,
			     const uint8_t *batch, size_t len);
void __wrap_propose_refused(struct propose *propose, uint64_t session,
			    uint64_t seq, int error);
void __wrap_readindex_answered(struct readindex *r, uint64_t id,
			       uint64_t index);
uint64_t __wrap_readindex_ping_of(const struct readindex *r);
void __wrap_member_ask(struct member *member, struct member_asked *asked);
int __wrap_transfer_message(struct transfer *transfer, const struct peer *peer,
			    const struct wire_message *m);
int __wrap_log_read(struct log *log, uint64_t first, size_t n, size_t bytes_max,
		    struct entry **out, size_t *got);
int __wrap_datadir_set_cluster(struct datadir *datadir, uint64_t cluster_id,
			       struct err *err);
void __wrap_driver_publish(struct node *node);
bool __wrap_consensus_has_diverged(const struct consensus *c);
void __wrap_rollback_on_append(struct node *node, const struct peer *peer,
			       const struct wire_append *append);
void __wrap_rollback_update(struct node *node);

int __wrap_peers_start(struct peers *peers, const struct peers_config *config,
		       const struct sockaddr *address)
{
	(void)peers;
	(void)address;
	now->on = *config;
	return 0;
}

void __wrap_peers_stop(struct peers *peers)
{
	(void)peers;
}

struct peer *__wrap_peers_find(struct peers *peers, uint64_t id)
{
	(void)peers;
	return id == PEER ? &now->peer : NULL;
}

bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries)
{
	(void)peers;
	(void)entries;
	now->sent = *m;
	now->sent_to = id;
	now->sent_n++;
	return true;
}

void __wrap_peers_refuse(struct peers *peers, uint64_t id, uint32_t error)
{
	(void)peers;
	assert_int_equal(id, PEER);
	now->refused = error;
}

void __wrap_peers_adopted(struct peers *peers, int rv)
{
	(void)peers;
	now->adopted = rv;
	now->adoptions++;
}

void __wrap_peers_answer_client(struct peers *peers, uint64_t client,
				uint64_t id, int error)
{
	(void)peers;
	assert_int_equal(client, 4);
	assert_int_equal(id, 5);
	now->client_error = error;
}

int __wrap_peers_ask(struct peers *peers, const char *address,
		     const struct wire_member *request, peers_asked_cb cb,
		     void *ctx)
{
	(void)peers;
	now->joined_cb = cb;
	now->joined_ctx = ctx;
	assert_int_equal(request->op, WIRE_MEMBER_ADD);
	assert_string_equal(request->argument, "h1:1");
	(void)snprintf(now->join_address, sizeof(now->join_address), "%s",
		       address);
	return 0;
}

void __wrap_peers_probe(struct peers *peers, const char *address)
{
	(void)peers;
	(void)snprintf(now->probed, sizeof(now->probed), "%s", address);
}

void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out)
{
	(void)c;
	*out = now->view;
}

uint64_t __wrap_consensus_term(const struct consensus *c)
{
	(void)c;
	return TERM;
}

int __wrap_consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
			     const struct raft_message *m,
			     struct entry *const *entries, uint64_t now_ms)
{
	unsigned i;

	(void)c;
	(void)now_ms;
	assert_int_equal(peer, PEER);
	assert_int_equal(m->server_id, PEER);
	now->received = *m;
	now->received_epoch = epoch;
	now->received_n++;
	for (i = 0; entries != NULL && i < m->append_entries.n_entries; i++) {
		now->entries[i] = entry_ref(entries[i]);
	}
	return 0;
}

int __wrap_consensus_fetched(struct consensus *c, uint64_t peer, uint64_t first,
			     struct entry *const *entries, size_t n)
{
	(void)c;
	(void)entries;
	assert_int_equal(peer, PEER);
	assert_int_equal(first, 20);
	now->fetched_n = n;
	now->fetches++;
	return 0;
}

void __wrap_consensus_connected(struct consensus *c, uint64_t peer,
				uint64_t epoch)
{
	(void)c;
	assert_int_equal(peer, PEER);
	now->connected_epoch = epoch;
}

void __wrap_consensus_has_room(struct consensus *c, uint64_t peer)
{
	(void)c;
	assert_int_equal(peer, PEER);
	now->had_room++;
}

bool __wrap_link_is_full(const struct link *link)
{
	assert_ptr_equal(link, &now->link);
	return now->full;
}

size_t __wrap_log_queued_bytes(const struct log *log)
{
	(void)log;
	return now->log_queued;
}

size_t __wrap_applier_queued_bytes(const struct applier *applier)
{
	(void)applier;
	return now->applier_queued;
}

int __wrap_propose_forwarded(struct propose *propose, uint64_t peer,
			     const uint8_t *batch, size_t len)
{
	(void)propose;
	(void)batch;
	(void)len;
	assert_int_equal(peer, PEER);
	now->calls++;
	now->published_first = now->published;
	return now->forwarded_rv;
}

void __wrap_propose_refused(struct propose *propose, uint64_t session,
			    uint64_t seq, int error)
{
	(void)propose;
	assert_int_equal(session, 8);
	assert_int_equal(seq, 9);
	now->refused_error = error;
}

void __wrap_readindex_answered(struct readindex *r, uint64_t id, uint64_t index)
{
	(void)r;
	(void)id;
	(void)index;
	now->calls++;
}

uint64_t __wrap_readindex_ping_of(const struct readindex *r)
{
	(void)r;
	return now->ping;
}

void __wrap_member_ask(struct member *member, struct member_asked *asked)
{
	(void)member;
	now->asked = asked;
}

int __wrap_transfer_message(struct transfer *transfer, const struct peer *peer,
			    const struct wire_message *m)
{
	(void)transfer;
	(void)peer;
	(void)m;
	now->calls++;
	return now->transfer_rv;
}

/* log.h's parameters. NOLINTNEXTLINE(readability-function-size) */
int __wrap_log_read(struct log *log, uint64_t first, size_t n, size_t bytes_max,
		    struct entry **out, size_t *got)
{
	(void)log;
	(void)bytes_max;
	assert_int_equal(n, 3);
	out[0] = entry_new(ENTRY_BARRIER, 0);
	out[0]->index = first;
	*got = 1;
	if (now->read_rv != 0) {
		entry_unref(out[0]);
	}
	return now->read_rv;
}

int __wrap_datadir_set_cluster(struct datadir *datadir, uint64_t cluster_id,
			       struct err *err)
{
	(void)err;
	assert_int_equal(datadir->cluster_id, 0);
	assert_int_equal(cluster_id, CLUSTER);
	return now->set_cluster_rv;
}

void __wrap_driver_publish(struct node *node)
{
	assert_ptr_equal(node, &now->node);
	now->published++;
}

/* The simulator tests rollback detection, which needs a real core and log. */
bool __wrap_consensus_has_diverged(const struct consensus *c)
{
	(void)c;
	return false;
}

void __wrap_rollback_on_append(struct node *node, const struct peer *peer,
			       const struct wire_append *append)
{
	(void)node;
	(void)peer;
	(void)append;
}

void __wrap_rollback_update(struct node *node)
{
	(void)node;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

int traffic_fixture_set_up(void **state)
{
	struct traffic_fixture *f = check_calloc(1, sizeof(*f));
	struct node *node = &f->node;

	now = f;
	node->logger.fd = -1;
	node->datadir.node_id = SELF;
	(void)snprintf(node->identity.address, sizeof(node->identity.address),
		       "h1:1");
	/* Never followed: the core is in this file. */
	node->consensus = (struct consensus *)(void *)f;
	mutex_init(&node->lock);
	f->peer = (struct peer){.id = PEER, .epoch = EPOCH, .link = &f->link};
	f->view.role = CONSENSUS_FOLLOWER;
	f->view.last_term = TERM;
	node->config.join = "h2:2,h3:3";
	assert_int_equal(uv_loop_init(&node->loop.uv), 0);
	thread_become_loop();
	assert_int_equal(traffic_start(node, NULL), 0);
	*state = f;
	return 0;
}

int traffic_fixture_tear_down(void **state)
{
	struct traffic_fixture *f = *state;
	size_t i;

	thread_become_loop();
	traffic_stop(&f->node);
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->node.loop.uv), 0);
	for (i = 0; i < ARRAY_SIZE(f->entries); i++) {
		entry_unref(f->entries[i]);
	}
	mutex_fini(&f->node.lock);
	free(f);
	return 0;
}

void traffic_fixture_hear(struct traffic_fixture *f, struct wire_message m)
{
	f->on.message_cb(&f->node, &f->peer, &m);
}

void traffic_fixture_work(struct traffic_fixture *f)
{
	uv_unref((uv_handle_t *)&f->node.join_timer);
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
}
