/*
 * Opening and closing a node.
 *
 * Opening: data directory, ballast, vote, log, database; then the loop, and on
 * it the port and everything else that lives there; then the consensus core
 * with what was found, which applies the log's rest. A node that was told to
 * bootstrap writes the first entry of a new cluster into its empty log before
 * that. One whose database is damaged gets that from others first; see
 * repair.c.
 *
 * Thread: any but the loop, except where a function says otherwise.
 */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/net/address.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "store/base/random.h"

/* ---- Opening -------------------------------------------------------- */

int open_store(struct node *node, const char *dir, struct err *err)
{
	const struct store_config config = {
		.dir = dir,
		.rewrite_tables = true,
		.logger = &node->logger,
		.changed_cb = node->config.changed_cb,
		.is_open_cb = node->config.is_open_cb,
		.ctx = node->config.ctx,
	};

	return store_open(&node->store, &config, err);
}

static int open_log(struct node *node, struct err *err)
{
	const struct log_config config = {
		.dir = node->datadir.log,
		.must_exist = datadir_had_log(&node->datadir),
		.synced = node->datadir.synced,
		.logger = &node->logger,
		.ctx = node,
		.durable_cb = driver_log_durable,
		.after_durable_cb = driver_log_told,
		.full_cb = driver_log_full,
		.fault_cb = driver_log_fault,
	};

	return log_open(&node->log, &config, err);
}

int open_applier(struct node *node)
{
	const struct applier_config config = {
		.store = node->store,
		.ctx = node,
		.applied_cb = driver_applied,
		.fault_cb = driver_apply_fault,
	};

	return applier_open(&node->applier, &config);
}

/* Before the log is opened, which may say at once that there is no room. */
static void init_space(void *arg)
{
	struct node *node = arg;
	const struct space_config config = {
		.loop = &node->loop,
		.path = node->datadir.path,
		.reserve_bytes = node->config.disk_reserve_bytes,
		.ballast = &node->ballast,
		.checked_cb = driver_space_looked,
		.ctx = node,
	};

	assert_on_loop();
	space_init(&node->space, &config);
}

static void init_compaction(struct node *node) ON_LOOP;

static void init_compaction(struct node *node)
{
	const struct compaction_config config = {
		.loop = &node->loop,
		.store = node->store,
		.log = node->log,
		.consensus = &node->consensus,
		.logger = &node->logger,
		.fault_cb = driver_flush_fault,
		.retain_cb = hold_log,
		.ctx = node,
		.interval_bytes = node->config.checkpoint_bytes,
	};

	compaction_init(&node->compaction, &config);
}

/* What has to do with the other members. */
static void init_membership(struct node *node) ON_LOOP;

static void init_membership(struct node *node)
{
	const struct session_config session = {
		.loop = &node->loop,
		.propose = &node->propose,
		.logger = &node->logger,
		.node_id = node->datadir.node_id,
		.open_cb = driver_session_opened,
		.ctx = node,
	};
	const struct session_expiry_config liveness = {
		.loop = &node->loop,
		.store = node->store,
		.peers = &node->peers,
		.propose = &node->propose,
		.logger = &node->logger,
		.node_id = node->datadir.node_id,
		.session_timeout_ms = node->config.session_timeout_ms,
	};
	const struct membership_config member = {
		.loop = &node->loop,
		.consensus = &node->consensus,
		.peers = &node->peers,
		.logger = &node->logger,
		.node_id = node->datadir.node_id,
		.request_timeout_ms = node->config.request_timeout_ms,
		.election_timeout_ms = node->config.election_timeout_ms,
		.ctx = node,
		.snapshot_progress_cb = driver_streamed,
		.fault_cb = driver_flush_fault,
	};
	const struct snapshot_sender_config sender = {
		.loop = &node->loop,
		.store = node->store,
		.peers = &node->peers,
		.logger = &node->logger,
		.ctx = node,
		.corrupt_cb = driver_flush_fault,
	};
	const struct snapshot_receiver_config receiver = {
		.loop = &node->loop,
		.datadir = &node->datadir,
		.peers = &node->peers,
		.logger = &node->logger,
		.ctx = node,
		.wanted_cb = install_wanted,
		.received_cb = install_arrived,
	};

	session_init(&node->session, &session);
	session_expiry_init(&node->liveness, &liveness);
	membership_init(&node->membership, &member);
	snapshot_sender_init(&node->sender, &sender);
	snapshot_receiver_init(&node->receiver, &receiver);
}

static void init_loop_side(void *arg)
{
	struct starting *starting = arg;
	struct node *node = starting->node;

	assert_on_loop();
	CHECK(uv_timer_init(&node->loop.uv, &node->raft_timer) == 0);
	CHECK(uv_timer_init(&node->loop.uv, &node->expire_timer) == 0);
	CHECK(uv_timer_init(&node->loop.uv, &node->soon_timer) == 0);
	node->raft_timer.data = node;
	node->expire_timer.data = node;
	init_membership(node);
	moved_init(node);
	init_compaction(node);
	starting->rv = traffic_start(node, starting->address);
}

static void append_bootstrap(void *arg)
{
	struct node *node = arg;
	struct entry *entry =
		consensus_bootstrap_entry(node->datadir.node_id, node->address);

	assert_on_loop();
	(void)log_append(node->log, &entry, 1);
	entry_unref(entry);
}

/* The log's first entry makes this node the only voter of a new cluster. */
static int bootstrap_cluster(struct node *node, struct err *err)
{
	uint64_t deadline_ms = clock_ms() + node->config.request_timeout_ms;
	bool done;
	int rv = 0;

	loop_call(&node->loop, append_bootstrap, node);
	mutex_lock(&node->lock);
	while (rv == 0 && node->news.index < 1 &&
	       !atomic_load(&node->faulted)) {
		rv = cond_wait_until(&node->serving_cond, &node->lock,
				     deadline_ms);
	}
	done = node->news.index >= 1;
	mutex_unlock(&node->lock);
	if (!done) {
		err_set(err, ERR_EXIT_FAILURE,
			"%s: the first entry could not be written",
			node->datadir.log);
	}
	return done ? 0 : -EIO;
}

static void take_cluster_id(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	node->identity.cluster_id = node->datadir.cluster_id;
}

/*
 * After the first entry, so that one who was invited and has none yet is not
 * taken for a founder: the members who invited it wait for its answer.
 */
static int name_cluster(struct node *node, struct err *err)
{
	int rv = datadir_set_cluster(&node->datadir, random_id(), err);

	if (rv == 0) {
		loop_call(&node->loop, take_cluster_id, node);
	}
	return rv;
}

/*
 * An entry that was applied before: the core wants to know its term and type,
 * and the members in it; nobody will read its commands.
 */
static int load_old(struct node *node, uint64_t index, struct entry **out)
{
	enum entry_type type;
	uint64_t term;
	size_t n;
	int rv;

	rv = log_entry_info(node->log, index, &term, &type);
	if (rv != 0) {
		return rv;
	}
	if (type == ENTRY_CHANGE) {
		return log_read(node->log, index, 1, 1, out, &n);
	}
	*out = entry_new(type, 0);
	(*out)->index = index;
	(*out)->term = term;
	return 0;
}

static int load_log(struct node *node, struct entry **entries, size_t n)
{
	uint64_t first = log_first(node->log);
	uint64_t applied_index = store_applied_index(node->store);
	size_t got;
	size_t i = 0;
	int rv;

	while (i < n) {
		if (first + i <= applied_index) {
			rv = load_old(node, first + i, &entries[i]);
			got = 1;
		} else {
			rv = log_read(node->log, first + i, n - i,
				      CONSENSUS_MESSAGE_BYTES, &entries[i],
				      &got);
		}
		if (rv != 0) {
			return rv;
		}
		i += got;
	}
	return 0;
}

void start_consensus(struct node *node, struct starting *starting)
{
	struct consensus_config config = {
		.id = node->datadir.node_id,
		.address = node->address,
		.seed = (unsigned)random_id(),
		/* It waits for one to two times this. */
		.election_timeout_ms =
			(node->config.election_timeout_ms + 1) / 2,
		.heartbeat_ms = node->config.heartbeat_ms,
		.logger = &node->logger,
		.io = driver_io_template,
		.guards_off = node->config.guards_off,
	};

	config.io.ctx = node;
	uv_update_time(&node->loop.uv);
	starting->rv = consensus_new(&node->consensus, &config,
				     &starting->start, uv_now(&node->loop.uv));
	if (starting->rv == 0) {
		traffic_reconnect(node);
		joining_now(node); /* Without the core it had to wait. */
		driver_publish(node);
	}
}

int start_collect(struct node *node, struct starting *starting)
{
	struct consensus_start *start = &starting->start;
	size_t n = (size_t)(log_last(node->log) + 1 - log_first(node->log));
	struct entry **entries = check_calloc(n, sizeof(struct entry *));
	void *members = NULL;
	int rv;

	start->term = vote_term(node->vote);
	start->voted_for = vote_voted_for(node->vote);
	start->log_first = log_first(node->log);
	start->log = entries;
	start->log_n = n;
	start->applied_index = store_applied_index(node->store);
	start->applied_term = store_applied_term(node->store);
	rv = store_membership(node->store, &start->members_index, &members,
			      &start->members_len);
	start->members = members;
	if (rv == 0 || rv == -ENOENT) {
		rv = load_log(node, entries, n);
	}
	return rv;
}

void start_release(struct starting *starting)
{
	size_t i;

	for (i = 0; i < starting->start.log_n; i++) {
		entry_unref(starting->start.log[i]);
	}
	free((void *)starting->start.log);
	free((void *)starting->start.members);
}

static void start_on_loop(void *arg)
{
	struct starting *starting = arg;

	assert_on_loop();
	start_consensus(starting->node, starting);
	if (starting->rv == 0) {
		session_start(&starting->node->session);
	}
}

/* Why the node failed while it was opened: the log or the vote has said it. */
static void tell_fault(struct node *node, struct err *err)
{
	mutex_lock(&node->lock);
	if (node->status.reason[0] != '\0') {
		err_set(err,
			node->status.damaged ? ERR_EXIT_CORRUPT
					     : ERR_EXIT_FAILURE,
			"%s", node->status.reason);
	}
	mutex_unlock(&node->lock);
}

/* Reads what was on disk, and gives it to a new consensus core. */
static int start_core(struct node *node, struct err *err)
{
	struct starting starting = {.node = node};
	int rv;

	fit_at_start(node);
	rv = start_collect(node, &starting);
	if (rv == 0) {
		loop_call(&node->loop, start_on_loop, &starting);
		rv = starting.rv;
	}
	if (rv != 0 && atomic_load(&node->faulted)) {
		tell_fault(node, err);
	} else if (rv != 0) {
		err_set(err,
			rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
			"%s: log, vote and database do not belong together: %s",
			node->datadir.path, strerror(-rv));
	}
	start_release(&starting);
	return rv;
}

/* No member of any cluster, nor invited to one. */
static bool is_blank(const struct node *node)
{
	return node->datadir.cluster_id == 0 && vote_term(node->vote) == 0 &&
	       store_applied_index(node->store) == 0 &&
	       log_last(node->log) == 0;
}

static void set_identity(struct node *node)
{
	struct connection_identity *identity = &node->identity;

	identity->cluster_id = node->datadir.cluster_id;
	identity->node_id = node->datadir.node_id;
	(void)snprintf(identity->address, sizeof(identity->address), "%s",
		       node->address);
	(void)snprintf(identity->name, sizeof(identity->name), "%s",
		       node->name);
	identity->token_len = node->config.token_len;
	if (node->config.token_len > 0) {
		CHECK(node->config.token_len <= CONNECTION_TOKEN_MAX);
		memcpy(identity->token, node->config.token,
		       node->config.token_len);
	}
}

/* Whether this machine has this address; not whether the port is free. */
static bool is_local(const struct addrinfo *at)
{
	struct sockaddr_storage any_port = {0};
	struct sockaddr *address = (struct sockaddr *)&any_port;
	int fd = socket(at->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool local;

	if (fd < 0 || at->ai_addrlen > sizeof(any_port)) {
		local = false;
	} else {
		memcpy(&any_port, at->ai_addr, at->ai_addrlen);
		if (address->sa_family == AF_INET) {
			((struct sockaddr_in *)address)->sin_port = 0;
		} else if (address->sa_family == AF_INET6) {
			((struct sockaddr_in6 *)address)->sin6_port = 0;
		}
		local = bind(fd, address, at->ai_addrlen) == 0;
	}
	if (fd >= 0) {
		(void)close(fd);
	}
	return local;
}

/*
 * A name may stand for several addresses, and not all of them be there: those
 * of IPv6, say. Listening on the last one says what is wrong with all.
 */
static const struct addrinfo *choose_address(const struct addrinfo *found)
{
	while (found != NULL && found->ai_next != NULL && !is_local(found)) {
		found = found->ai_next;
	}
	return found;
}

/* Where to listen: *found is NULL when nobody shall reach this node. */
static int resolve_listen(struct node *node, struct addrinfo **found,
			  struct err *err)
{
	const struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICSERV | AI_PASSIVE,
	};
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	int rv;

	*found = NULL;
	if (node->config.listen == NULL) {
		return 0;
	}
	if (address_split(node->config.listen, host, port) != 0) {
		err_set(err, ERR_EXIT_USAGE, "%s: is not HOST:PORT",
			node->config.listen);
		return -EINVAL;
	}
	rv = getaddrinfo(host, port, &hints, found);
	if (rv != 0) {
		/* The network may not be up yet. */
		err_set(err,
			rv == EAI_AGAIN ? ERR_EXIT_FAILURE : ERR_EXIT_USAGE,
			"%s: %s", node->config.listen, gai_strerror(rv));
		return rv == EAI_AGAIN ? -EAGAIN : -EINVAL;
	}
	return 0;
}

/* Everything that lives on the loop; the port is open afterwards. */
static int start_loop_side(struct node *node, struct err *err)
{
	struct starting starting = {.node = node};
	const struct addrinfo *chosen;
	struct addrinfo *found;
	int rv = resolve_listen(node, &found, err);

	if (rv != 0) {
		return rv;
	}
	chosen = choose_address(found);
	starting.address = chosen == NULL ? NULL : chosen->ai_addr;
	loop_call(&node->loop, init_loop_side, &starting);
	node->loop_ready = true;
	if (starting.rv != 0) {
		err_set(err,
			starting.rv == -EADDRINUSE ? ERR_EXIT_IN_USE
						   : ERR_EXIT_FAILURE,
			"cannot listen on %s: %s", node->config.listen,
			strerror(-starting.rv));
	} else {
		node->traffic_ready = true;
	}
	if (found != NULL) {
		freeaddrinfo(found);
	}
	return starting.rv;
}

static int open_layers(struct node *node, struct err *err)
{
	struct propose_io propose_io = traffic_propose_io;
	struct read_index_io read_index_io = traffic_readindex_io;
	const struct command_limits limits = {
		.value_max = node->config.value_max_bytes,
		.bytes_max = node->config.quota_bytes,
		.inodes_max = node->config.inodes_max,
	};
	int rv;

	propose_io.ctx = node;
	read_index_io.ctx = node;

	rv = datadir_open(&node->datadir, node->config.data_dir, err);
	if (rv == 0) {
		rv = ballast_open(&node->ballast, &node->datadir,
				  node->config.disk_reserve_bytes, err);
	}
	if (rv == 0) {
		rv = moved_begin(node, err);
	}
	if (rv != 0) {
		return rv;
	}
	set_identity(node);
	propose_init(&node->propose, &propose_io, random_id(), &limits,
		     node->config.request_timeout_ms);
	read_index_init(&node->readindex, &read_index_io, node->datadir.node_id,
			node->config.request_timeout_ms);
	rv = vote_open(&node->vote, node->datadir.vote, err);
	if (rv == 0) {
		rv = loop_open(&node->loop, driver_idle, node);
		node->loop_open = rv == 0;
	}
	if (rv == 0) {
		loop_call(&node->loop, init_space, node);
		rv = open_log(node, err);
	}
	if (rv == 0) {
		rv = repair_open_store(node, err);
	}
	if (rv == 0) {
		rv = open_applier(node);
	}
	if (rv != 0) {
		return rv;
	}
	rv = start_loop_side(node, err);
	if (rv == 0) {
		quarantine_load(node);
		duplicate_check(node);
	}
	if (rv == 0 && node->repair.active) {
		loop_call(&node->loop, repair_begin, node);
		return 0;
	}
	if (rv == 0 && node->config.bootstrap && is_blank(node) &&
	    founder_is_first(node)) {
		rv = bootstrap_cluster(node, err);
	}
	if (rv == 0 && node->datadir.cluster_id == 0 &&
	    log_last(node->log) > 0) {
		rv = name_cluster(node, err);
	}
	return rv == 0 ? start_core(node, err) : rv;
}

static int check_advertise(const struct node_config *config, struct err *err)
{
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	int rv = address_split(config->advertise, host, port);

	if (rv != 0) {
		err_set(err, ERR_EXIT_USAGE, "%.200s: is not HOST:PORT",
			config->advertise);
	}
	return rv;
}

static void copy_config(struct node *node, const struct node_config *config)
{
	node->config = *config;
	node->logger = *config->logger;
	(void)snprintf(node->name, sizeof(node->name), "%s", config->name);
	(void)snprintf(node->address, sizeof(node->address), "%s",
		       config->advertise);
	node->config.logger = &node->logger;
	node->config.name = node->name;
	node->config.advertise = node->address;
	if (config->join != NULL) {
		node->join = joining_others(config->join, node->address);
	}
	node->config.join = node->join;
	node->quota.bytes_max = config->quota_bytes;
	node->quota.inodes_max = config->inodes_max;
}

int node_open(struct node **out, const struct node_config *config,
	      struct err *err)
{
	struct node *node;
	int rv = check_advertise(config, err);

	if (rv != 0) {
		return rv;
	}
	node = check_calloc(1, sizeof(*node));
	err_set(err, ERR_EXIT_FAILURE, "%s: cannot be opened",
		config->data_dir);
	copy_config(node, config);
	node->datadir.lock_fd = -1;
	mutex_init(&node->lock);
	cond_init(&node->serving_cond);
	rv = open_layers(node, err);
	node->config.data_dir = node->datadir.path;
	if (rv != 0) {
		node_close(node);
		return rv;
	}
	logger_event(&node->logger, LOGGER_INFO, "node-started",
		     "id=%016llx name=%s applied=%llu log=%llu-%llu",
		     (unsigned long long)node->datadir.node_id, node->name,
		     (unsigned long long)store_applied_index(node->store),
		     (unsigned long long)log_first(node->log),
		     (unsigned long long)log_last(node->log));
	*out = node;
	return 0;
}

/* ---- Closing -------------------------------------------------------- */

static void refuse_all(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	node->closing = true;
	session_stop(&node->session);
	compaction_stop(&node->compaction);
	session_expiry_stop(&node->liveness);
	membership_stop(&node->membership);
	moved_stop(node);
	snapshot_sender_stop(&node->sender);
	snapshot_receiver_stop(&node->receiver);
	if (node->traffic_ready) {
		traffic_stop(node);
	}
	propose_close(&node->propose);
	read_index_set_linearizable(&node->readindex, false);
	read_index_refuse(&node->readindex, -ETIMEDOUT);
	uv_close((uv_handle_t *)&node->raft_timer, NULL);
	uv_close((uv_handle_t *)&node->expire_timer, NULL);
	uv_close((uv_handle_t *)&node->soon_timer, NULL);
}

/* ---- Handing over ------------------------------------------------------ */

struct handing_over {
	struct node *node;
	int rv;
};

static void hand_over(void *arg)
{
	struct handing_over *handing_over = arg;
	struct node *node = handing_over->node;

	assert_on_loop();
	handing_over->rv = -EAGAIN;
	if (node->consensus != NULL) {
		handing_over->rv = consensus_transfer(node->consensus, 0,
						      uv_now(&node->loop.uv));
		driver_handle(node, handing_over->rv == -EIO ? -EIO : 0);
	}
}

void node_leave(struct node *node)
{
	struct handing_over handing_over = {.node = node};
	uint64_t began_ms = clock_ms();
	uint64_t deadline_ms =
		began_ms + 2 * (uint64_t)node->config.election_timeout_ms;
	int rv = 0;

	datadir_mark_stopping(&node->datadir);
	if (node->store != NULL) {
		store_stop_waiting(node->store);
	}
	loop_call(&node->loop, hand_over, &handing_over);
	if (handing_over.rv != 0) {
		return; /* It does not lead, or there is nobody. */
	}
	mutex_lock(&node->lock);
	while (rv == 0 && node->status.state == NODE_LEADER) {
		rv = cond_wait_until(&node->serving_cond, &node->lock,
				     deadline_ms);
	}
	mutex_unlock(&node->lock);
	logger_event(&node->logger, LOGGER_INFO, "handed-over",
		     "ms=%llu result=\"%s\"",
		     (unsigned long long)(clock_ms() - began_ms),
		     rv == 0 ? "done" : strerror(-rv));
}

static void stop_space(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	space_stop(&node->space);
}

static void free_core(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	consensus_free(node->consensus);
	node->consensus = NULL;
}

void node_close(struct node *node)
{

	if (node == NULL) {
		return;
	}
	if (node->loop_ready) {
		node_leave(node);
		loop_call(&node->loop, refuse_all, node);
	}
	if (node->loop_open) {
		loop_call(&node->loop, stop_space, node);
	}
	install_wait(node);
	traffic_wait(node);
	/* Both may still post to the loop, which drops what comes now. */
	log_close(node->log);
	applier_close(node->applier);
	if (node->loop_ready) {
		loop_call(&node->loop, free_core, node);
	}
	if (node->loop_open) {
		loop_close(&node->loop);
	}
	if (node->loop_ready) {
		session_fini(&node->session);
	}
	store_close(node->store);
	vote_close(node->vote);
	if (node->datadir.lock_fd >= 0) {
		propose_fini(&node->propose);
		datadir_close(&node->datadir);
	}
	logger_flush(&node->logger, true);
	cond_fini(&node->serving_cond);
	mutex_fini(&node->lock);
	free(node->join);
	free(node);
}
