/* Announces and saves a member's new address; see address_change.h. */
#include "cluster/membership/address_change.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/net/address.h"

enum { RETRY_MS = 1000 };

int address_change_check(const struct datadir *datadir, const char *address,
			 struct err *err)
{
	struct sockaddr_storage numeric;

	/* A wildcard that is already saved causes only a warning. */
	if (strcmp(datadir->address, address) != 0 &&
	    address_parse(address, &numeric) &&
	    address_resolved_is_wildcard((struct sockaddr *)&numeric)) {
		err_set(err, ERR_EXIT_USAGE,
			"--advertise: '%s' is a wildcard, at which no other "
			"machine can reach this one",
			address);
		return -EINVAL;
	}
	return 0;
}

int address_change_detect(struct address_change *c, struct err *err)
{
	const char *address = c->replica->config.address;
	struct datadir *d = c->replica->datadir;
	int rv = address_change_check(d, address, err);

	if (rv != 0 || strcmp(d->address, address) == 0) {
		c->is_unchanged = d->cluster_id != 0;
		return rv;
	}
	c->pending = d->address[0] != '\0' && d->cluster_id != 0;
	return c->pending ? 0 : datadir_set_address(d, address, err);
}

void address_change_start(struct address_change *c)
{
	CHECK(uv_timer_init(&c->replica->loop->uv, &c->retry_timer) == 0);
}

void address_change_stop(struct address_change *c)
{
	uv_close((uv_handle_t *)&c->retry_timer, NULL);
}

/* Causes a reconcile(), which calls address_change_update(). */
static void retry_cb(uv_timer_t *timer)
{
	replica_mark_changed(
		CONTAINER_OF(timer, struct address_change, retry_timer)
			->replica);
}

static void answer_cb(struct membership_request *request, int status)
{
	struct address_change *c =
		CONTAINER_OF(request, struct address_change, request);
	struct replica *r = c->replica;

	c->in_flight = false;
	/* Other errors are transient: no leader, or a change in progress. */
	if ((status == -EEXIST || status == -EINVAL) && status != c->error) {
		logger_event(r->logger, LOGGER_WARNING, "address-not-taken",
			     "address=%s reason=\"%s\"", r->config.address,
			     strerror(-status));
	}
	c->error = status;
	replica_mark_changed(r); /* The change may be committed already. */
	if (r->phase != REPLICA_CLOSING) {
		CHECK(uv_timer_start(&c->retry_timer, retry_cb, RETRY_MS, 0) ==
		      0);
	}
}

static ON_LOOP void send_request(struct address_change *c)
{
	struct wire_member *message = &c->request.message;

	c->request = (struct membership_request){.cb = answer_cb};
	message->op = WIRE_MEMBER_MOVE;
	(void)snprintf(message->argument, sizeof(message->argument), "%s",
		       c->replica->config.address);
	c->in_flight = true;
	membership_submit(c->membership, &c->request);
}

static int save_work(struct job *job)
{
	struct address_change *c =
		CONTAINER_OF(job, struct address_change, save_job);
	struct err err;

	return datadir_set_address(&c->datadir, c->replica->config.address,
				   &err);
}

static void save_done(struct job *job, int rv)
{
	struct address_change *c =
		CONTAINER_OF(job, struct address_change, save_job);

	if (rv != 0) {
		logger_event(c->replica->logger, LOGGER_WARNING,
			     "address-not-saved", "reason=\"%s\"",
			     strerror(-rv));
	}
}

static ON_LOOP void save(struct address_change *c)
{
	const struct replica *r = c->replica;

	logger_event(r->logger, LOGGER_INFO, "address-changed", "from=%s to=%s",
		     r->datadir->address, r->config.address);
	c->pending = false;
	c->datadir = *r->datadir;
	job_start(&c->save_job, r->loop, save_work, save_done);
}

void address_change_update(struct address_change *c,
			   const struct consensus_view *view)
{
	const struct replica *r = c->replica;

	if (!c->pending || c->in_flight || r->removed) {
		return;
	}
	for (unsigned i = 0; i < view->n_members; i++) {
		if (view->members[i].id != r->datadir->node_id) {
			continue;
		}
		if (strcmp(view->members[i].address, r->config.address) == 0) {
			if (!view->changing) {
				save(c);
			}
		} else if (!uv_is_active((uv_handle_t *)&c->retry_timer)) {
			send_request(c);
		}
		return;
	}
}
