/*
 * Opening and closing a node of the library: what is not given is filled in,
 * what is not safe is refused, as the daemon does with its options.
 *
 * Failure modes: those of node_open().
 * Thread: any.
 */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/api/library_i.h"
#include "cluster/net/address.h"
#include "store/base/check.h"

enum {
	DEFAULT_REQUEST_MS = 10000,
	DEFAULT_ELECTION_MS = 1000,
	DEFAULT_HEARTBEAT_MS = 100,
	SESSION_MS = 10000,
	HEARTBEATS_MIN = 3, /* In an election timeout. */
	WAIT_POLL_MS = 5,
};

#define VALUE_LIMIT          (UINT64_C(1) << 40)
#define DEFAULT_VALUE_MAX    (UINT64_C(1) << 30)
#define DEFAULT_DISK_RESERVE (UINT64_C(64) << 20)

static unsigned or_default(unsigned value, unsigned initial)
{
	return value != 0 ? value : initial;
}

static struct node_config config_of(const struct huffle_config *config,
				    const struct logger *logger)
{
	return (struct node_config){
		.data_dir = config->data_dir,
		.name = config->name != NULL ? config->name : "node",
		.advertise = config->advertise != NULL ? config->advertise
						       : config->listen,
		.listen = config->listen,
		.join = config->join,
		.token = config->token,
		.token_len = config->token == NULL ? 0 : config->token_len,
		.bootstrap = config->bootstrap != 0,
		.request_timeout_ms = or_default(config->request_timeout_ms,
						 DEFAULT_REQUEST_MS),
		.election_timeout_ms = or_default(config->election_timeout_ms,
						  DEFAULT_ELECTION_MS),
		.heartbeat_ms =
			or_default(config->heartbeat_ms, DEFAULT_HEARTBEAT_MS),
		.session_timeout_ms = SESSION_MS,
		.quota_bytes = config->quota_bytes,
		.inodes_max = config->max_inodes,
		.value_max_bytes = config->value_max_bytes != 0
					   ? config->value_max_bytes
					   : DEFAULT_VALUE_MAX,
		.disk_reserve_bytes = config->disk_reserve_bytes != 0
					      ? config->disk_reserve_bytes
					      : DEFAULT_DISK_RESERVE,
		.logger = logger,
	};
}

/* Each returns what is wrong, or NULL. */

static const char *check_name(const struct node_config *c)
{
	if (!address_is_plain(c->name)) {
		return "a name is of printable characters, without blanks";
	}
	if (c->name[0] == '\0' || strlen(c->name) >= NODE_NAME_MAX) {
		return "a name has 1 to 63 bytes";
	}
	return NULL;
}

static const char *check_addresses(const struct node_config *c)
{
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];

	if (address_split(c->listen, host, port) != 0) {
		return "listen is not HOST:PORT";
	}
	if (address_split(c->advertise, host, port) != 0) {
		return "advertise is not HOST:PORT";
	}
	if (address_is_wildcard(c->advertise)) {
		return "advertise is needed: no other machine could reach this "
		       "one at a wildcard";
	}
	return NULL;
}

/* Addresses with commas between, or nothing. */
static const char *check_join(const struct node_config *c)
{
	char one[ADDRESS_MAX + 1]; /* One that is cut off is too long. */
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	const char *at = c->join != NULL ? c->join : "";
	bool more = at[0] != '\0';
	size_t len;

	while (more) {
		len = strcspn(at, ",");
		(void)snprintf(one, sizeof(one), "%.*s", (int)len, at);
		if (address_split(one, host, port) != 0) {
			return "join is not HOST:PORT, or several of them with "
			       "commas between";
		}
		more = at[len] == ',';
		at += len + 1;
	}
	return NULL;
}

/* Whoever reaches the port is let in, if there is no secret. */
static const char *check_access(const struct node_config *c, bool insecure)
{
	if (c->token != NULL &&
	    (c->token_len < NODE_TOKEN_MIN || c->token_len > NODE_TOKEN_MAX)) {
		return "a token has 16 to 4096 bytes";
	}
	if (c->token == NULL && !insecure && !address_is_loopback(c->listen)) {
		return "listen is reached from other machines: give a token, "
		       "or set insecure";
	}
	return NULL;
}

static const char *check_limits(const struct node_config *c)
{
	if (c->election_timeout_ms < HEARTBEATS_MIN * c->heartbeat_ms) {
		return "election_timeout_ms is less than three times "
		       "heartbeat_ms";
	}
	if (c->request_timeout_ms < c->election_timeout_ms) {
		return "request_timeout_ms is less than election_timeout_ms";
	}
	if (c->value_max_bytes > VALUE_LIMIT) {
		return "value_max_bytes is more than 1 TiB";
	}
	return NULL;
}

static int check_config(const struct huffle_config *config,
			const struct node_config *c, char *error)
{
	const char *what = NULL;

	if (c->data_dir == NULL || c->listen == NULL) {
		what = "data_dir and listen are needed";
	}
	what = what != NULL ? what : check_name(c);
	what = what != NULL ? what : check_addresses(c);
	what = what != NULL ? what : check_join(c);
	what = what != NULL ? what : check_access(c, config->insecure != 0);
	what = what != NULL ? what : check_limits(c);
	if (what != NULL) {
		(void)snprintf(error, HUFFLE_ERROR_MAX, "%s", what);
	}
	return what == NULL ? 0 : -EINVAL;
}

int huffle_open(struct huffle_node **out, const struct huffle_config *config,
		char *error)
{
	struct huffle_node *h = check_calloc(1, sizeof(*h));
	struct node_config node_config = config_of(config, &h->logger);
	struct err err = {.text = ""};
	int rv = check_config(config, &node_config, error);

	if (rv != 0) {
		free(h);
		return rv;
	}
	h->logger.fd = config->log_fd > 0 ? config->log_fd : -1;
	h->logger.level = LOGGER_INFO;
	mutex_init(&h->lock);
	cond_init(&h->cond);
	rv = node_open(&h->node, &node_config, &err);
	if (rv == 0) {
		h->store = node_store(h->node);
		rv = thread_start(&h->helper, "helper", library_help, h);
	}
	if (rv != 0) {
		(void)snprintf(error, HUFFLE_ERROR_MAX, "%.*s",
			       HUFFLE_ERROR_MAX - 1, err.text);
		node_close(h->node);
		cond_fini(&h->cond);
		mutex_fini(&h->lock);
		free(h);
		return rv;
	}
	*out = h;
	return 0;
}

int huffle_wait(struct huffle_node *node, unsigned timeout_ms)
{
	uint64_t now_ms = clock_ms();
	uint64_t deadline_ms = now_ms + timeout_ms;
	struct node_status status;
	int rv;

	do {
		/* At once for one that is no member yet: look again. */
		rv = node_wait_serving(node->node,
				       (unsigned)(deadline_ms - now_ms));
		node_status(node->node, &status);
		if (rv != 0 || (status.has_quorum &&
				status.state != NODE_UPGRADE_REQUIRED)) {
			return rv;
		}
		(void)poll(NULL, 0, WAIT_POLL_MS);
		now_ms = clock_ms();
	} while (now_ms < deadline_ms);
	return -ETIMEDOUT;
}

void huffle_close(struct huffle_node *node)
{
	if (node == NULL) {
		return;
	}
	library_refuse_calls(node);
	/* All else ends by itself: nothing waits for ever. */
	mutex_lock(&node->lock);
	while (node->under_way > 0) {
		cond_wait(&node->cond, &node->lock);
	}
	node->closing = true;
	cond_broadcast(&node->cond);
	mutex_unlock(&node->lock);
	CHECK(pthread_join(node->helper, NULL) == 0);
	node_close(node->node);
	cond_fini(&node->cond);
	mutex_fini(&node->lock);
	free(node);
}

void huffle_status(struct huffle_node *node, struct huffle_status *out)
{
	struct node_status status;

	node_status(node->node, &status);
	*out = (struct huffle_status){
		.id = status.id,
		.leader_id = status.leader_id,
		.term = status.term,
		.commit = status.commit,
		.applied = status.applied,
		.voters = status.voters,
		.voters_reachable = status.voters_reachable,
		.has_quorum = status.has_quorum,
	};
	(void)snprintf(out->state, sizeof(out->state), "%s",
		       node_state_name(status.state));
	(void)snprintf(out->leader_address, sizeof(out->leader_address), "%s",
		       status.leader_address);
}
