/* Requests of the kernel, without one and without a node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <errno.h>

#include "store/base/check.h"
#include "tests/lib/request_fixture.h"

static struct request_fixture *now;

/* ---- libfuse, defined in the place of the library's ------------------ */

int fuse_reply_err(fuse_req_t req, int err)
{
	assert_int_equal(req->error, NOT_ANSWERED); /* Once. */
	req->error = err;
	req->interrupt = NULL;
	return 0;
}

void *fuse_req_userdata(fuse_req_t req)
{
	return req->fs;
}

const struct fuse_ctx *fuse_req_ctx(fuse_req_t req)
{
	return &req->ctx;
}

void fuse_req_interrupt_func(fuse_req_t req, fuse_interrupt_func_t func,
			     void *data)
{
	assert_int_equal(req->error, NOT_ANSWERED);
	req->interrupt = func;
	req->interrupt_data = data;
	if (req->interrupted) {
		func(req, data);
	}
}

/* ---- The node and the store ------------------------------------------ */

void node_propose(struct node *node, struct proposal *p)
{
	(void)node;
	assert_true(now->proposed_n < PROPOSED_MAX);
	p->command.session = SESSION;
	p->command.seq = ++now->last_ticket;
	now->proposed[now->proposed_n++] = p;
}

void node_status(struct node *node, struct node_status *out)
{
	(void)node;
	*out = (struct node_status){
		.state = now->state,
		.id = 1,
		.uninitialised = now->uninitialised,
	};
}

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_clock_ms(void);
bool __wrap_process_is_dying(pid_t tid);
bool __wrap_process_wants_change(pid_t tid);
bool __wrap_node_gate(struct node *node, struct gate *gate);
uint64_t __wrap_node_ticket(struct node *node);
void __wrap_node_withdraw(struct node *node, uint64_t ticket, bool abandon);
void __wrap_node_change(struct node *node, const struct node_change *change);
void __wrap_node_damaged(struct node *node);
int __wrap_store_session(struct store *store, uint64_t session,
			 uint64_t *last_seq);
uint64_t __wrap_store_installs(const struct store *store);
int __wrap_store_lock_waits(struct store *store, uint64_t ino, uint64_t session,
			    uint64_t seq);
void __wrap_sweep_post(struct sweep *sweep, struct work *work);

uint64_t __wrap_clock_ms(void)
{
	return now->clock_ms;
}

bool __wrap_process_is_dying(pid_t tid)
{
	assert_int_equal(tid, TID);
	now->looked_n++;
	return now->dying;
}

bool __wrap_process_wants_change(pid_t tid)
{
	assert_int_equal(tid, TID);
	return now->wants_change;
}

bool __wrap_node_gate(struct node *node, struct gate *gate)
{
	(void)node;
	if (!now->gate_opens) {
		now->gate = gate;
	}
	return now->gate_opens;
}

uint64_t __wrap_node_ticket(struct node *node)
{
	(void)node;
	return ++now->last_ticket;
}

void __wrap_node_withdraw(struct node *node, uint64_t ticket, bool abandon)
{
	(void)node;
	assert_true(now->withdrawn_n < WITHDRAWN_MAX);
	now->handed_in_n = now->proposed_n;
	now->abandoned[now->withdrawn_n] = abandon;
	now->withdrawn[now->withdrawn_n++] = ticket;
}

void __wrap_node_change(struct node *node, const struct node_change *change)
{
	(void)node;
	now->change = *change;
}

void __wrap_node_damaged(struct node *node)
{
	(void)node;
	now->damaged++;
}

int __wrap_store_session(struct store *store, uint64_t session,
			 uint64_t *last_seq)
{
	(void)store;
	*last_seq = 0;
	return session == SESSION ? now->session_rv : -ENOENT;
}

uint64_t __wrap_store_installs(const struct store *store)
{
	(void)store;
	return now->installs;
}

int __wrap_store_lock_waits(struct store *store, uint64_t ino, uint64_t session,
			    uint64_t seq)
{
	(void)store;
	(void)seq;
	assert_int_equal(ino, INO);
	assert_int_equal(session, SESSION);
	return now->waits_rv;
}

void __wrap_sweep_post(struct sweep *sweep, struct work *work)
{
	assert_ptr_equal(sweep, &now->fs->sweep);
	work->next = now->posted;
	now->posted = work;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Fixture ---------------------------------------------------------- */

int request_fixture_set_up(void **state)
{
	struct request_fixture *f = check_calloc(1, sizeof(*f));
	unsigned i;

	now = f;
	f->logger.fd = -1;
	f->clock_ms = BEGIN_MS;
	f->state = NODE_LEADER;
	f->fs = fs_new(&f->options, &f->logger);
	/* Never followed: the node is in this file. */
	f->fs->node = (struct node *)(void *)f;
	for (i = 0; i < REQUESTS; i++) {
		f->req[i].error = NOT_ANSWERED;
	}
	*state = f;
	return 0;
}

int request_fixture_tear_down(void **state)
{
	struct request_fixture *f = *state;

	assert_null(f->posted);
	assert_int_equal(f->proposed_n, 0);
	assert_int_equal(atomic_load(&f->fs->requests_n), 0);
	files_end(f->fs);
	fs_free(f->fs);
	free(f);
	return 0;
}

fuse_req_t request_fixture_ask(struct request_fixture *f, unsigned i)
{
	f->req[i] = (struct fuse_req){
		.ctx = {.pid = TID, .uid = UID, .gid = UID + 1},
		.fs = f->fs,
		.error = NOT_ANSWERED,
	};
	return &f->req[i];
}

void request_fixture_interrupt(struct request_fixture *f, unsigned i)
{
	struct fuse_req *req = &f->req[i];

	assert_non_null(req->interrupt);
	req->interrupt(req, req->interrupt_data);
}

void request_fixture_help(struct request_fixture *f)
{
	struct work *work;

	while ((work = f->posted) != NULL) {
		f->posted = work->next;
		work->run(work);
	}
}

void request_fixture_gate(struct request_fixture *f, int status)
{
	struct gate *gate = f->gate;

	f->gate = NULL;
	if (gate == NULL) {
		fail_msg("%s", "nobody waits at the gate");
		return; /* It does not come to that. */
	}
	gate->cb(gate, status);
}

static struct proposal *take(struct request_fixture *f)
{
	struct proposal *p = f->proposed[0];
	unsigned i;

	assert_true(f->proposed_n > 0);
	f->proposed_n--;
	for (i = 0; i < f->proposed_n; i++) {
		f->proposed[i] = f->proposed[i + 1];
	}
	return p;
}

void request_fixture_end(struct request_fixture *f, int status)
{
	struct proposal *p = take(f);

	p->cb(p, status, NULL);
}

void request_fixture_apply(struct request_fixture *f, int verdict,
			   uint64_t value)
{
	const struct command_result result = {
		.verdict = verdict,
		.value = value,
		.inode = {.ino = INO},
	};
	struct proposal *p = take(f);

	p->cb(p, 0, &result);
}
