/*
 * Requests of the kernel, without one and without a node: the node, the store,
 * the time and /proc answer as the test says, and what was asked of them is
 * kept. Whatever is left to the helpers waits for request_fixture_help(). The
 * caller links with --wrap of what request_fixture.c answers. Any failure fails
 * the calling test.
 */
#pragma once

#include "fs/fs_i.h"

enum {
	REQUESTS = 80,
	PROPOSED_MAX = 80,
	WITHDRAWN_MAX = 80,
	NOT_ANSWERED = -1,
	TID = 4711, /* Of whoever asks, */
	UID = 1000, /* and who that is. */
	INO = 100,
	SESSION = 77,
	BEGIN_MS = 1000000,
};

/* What libfuse knows a request by. */
struct fuse_req {
	struct fuse_ctx ctx;
	struct fs *fs;
	int error;        /* A positive errno, 0, or NOT_ANSWERED. */
	bool interrupted; /* Before there was a function for it. */
	fuse_interrupt_func_t interrupt;
	void *interrupt_data;
};

struct request_fixture {
	struct fs *fs;
	struct options options;
	struct logger logger;
	struct fuse_req req[REQUESTS];
	uint64_t clock_ms;

	/* What is answered. */
	enum node_state state;
	bool uninitialised;
	bool gate_opens; /* At once. */
	int session_rv;
	uint64_t installs;
	int waits_rv;
	bool dying;
	bool wants_change;

	/* What was asked. */
	struct gate *gate; /* The last one that did not open. */
	struct proposal *proposed[PROPOSED_MAX];
	unsigned proposed_n;
	struct node_change change;
	uint64_t last_ticket;
	uint64_t withdrawn[WITHDRAWN_MAX];
	bool abandoned[WITHDRAWN_MAX];
	unsigned withdrawn_n;
	unsigned handed_in_n; /* Proposals, when one was withdrawn last. */
	unsigned damaged;
	unsigned looked_n; /* For those who die. */
	struct work *posted;
};

/* Of cmocka, *state is a struct request_fixture. */
int request_fixture_set_up(void **state);
int request_fixture_tear_down(void **state);

#define REQUEST_TEST(name)                                                     \
	cmocka_unit_test_setup_teardown(name, request_fixture_set_up,          \
					request_fixture_tear_down)

/* The kernel asks for something; i is below REQUESTS. */
fuse_req_t request_fixture_ask(struct request_fixture *f, unsigned i);

/* A signal comes for whoever waits for it. */
void request_fixture_interrupt(struct request_fixture *f, unsigned i);

/* Does what was left to the helpers, and what that leaves to them. */
void request_fixture_help(struct request_fixture *f);

/* The gate answers whoever came last. */
void request_fixture_gate(struct request_fixture *f, int status);

/* The oldest proposal ends so; a verdict and a value: it was applied. */
void request_fixture_end(struct request_fixture *f, int status);
void request_fixture_apply(struct request_fixture *f, int verdict,
			   uint64_t value);
