/* Asks another node one question; see inquiry.h. */
#include "cluster/membership/inquiry.h"

#include <errno.h>
#include <stdlib.h>

static ON_LOOP void finish(struct inquiry *inquiry, int answer)
{
	inquiry_cancel(inquiry);
	inquiry->done_cb(inquiry, answer);
}

static int hello_cb(void *, struct connection *)
{
	return 0;
}

static void up_cb(void *ctx, struct connection *c)
{
	struct inquiry *inquiry = ctx;
	const struct wire_message m = {.type = WIRE_MEMBER_REQUEST,
				       .member = inquiry->request};
	int rv;

	assert_on_loop();
	inquiry->hello = c->hello;
	rv = inquiry->screen_cb(inquiry);
	if (rv == 0) {
		connection_send(c, &m, NULL);
	} else {
		finish(inquiry, rv);
	}
}

static void message_cb(void *ctx, struct connection *, struct wire_message *m)
{
	assert_on_loop();
	if (m->type != WIRE_MEMBER_ANSWER || m->member.error > 0xfff) {
		finish(ctx, -EPROTO);
	} else {
		finish(ctx, -(int)m->member.error);
	}
}

static void drain_cb(void *, struct connection *)
{
}

static void ended_cb(void *ctx, struct connection *, int error)
{
	assert_on_loop();
	finish(ctx, error == 0 ? -ECONNRESET : -abs(error));
}

void inquiry_start(struct inquiry *inquiry, const char *address)
{
	const struct replica *r = inquiry->replica;
	const struct connection_config config = {
		.uv = &r->loop->uv,
		.logger = r->logger,
		.identity = r->peers->config.identity,
		.ctx = inquiry,
		.hello_cb = hello_cb,
		.up_cb = up_cb,
		.message_cb = message_cb,
		.drain_cb = drain_cb,
		.ended_cb = ended_cb,
	};

	CHECK(inquiry->connection == NULL);
	inquiry->connection = connection_dial(&config, address, WIRE_CLIENT);
}

/* A connection times out by itself only until it is up. */
void inquiry_expire(struct inquiry *inquiry)
{
	const struct connection *c = inquiry->connection;

	if (c != NULL && c->is_up &&
	    uv_now(&inquiry->replica->loop->uv) > c->deadline_ms) {
		finish(inquiry, -ETIMEDOUT);
	}
}

void inquiry_cancel(struct inquiry *inquiry)
{
	if (inquiry->connection != NULL) {
		connection_close(inquiry->connection, 0);
		inquiry->connection = NULL;
	}
}
