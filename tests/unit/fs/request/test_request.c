/* fs/request: one request of the kernel's, from its arrival to its answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>

#include "fs/file/deferred.h"
#include "fs/request/request.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/request_fixture.h"

enum { NOT_YET = 1 };

static int stepped; /* How the last step was called. */

static struct request *begin(struct request_fixture *f, unsigned i,
			     enum verb verb)
{
	struct request *r = request_new(
		&f->fs->requests, request_fixture_request(f, i), verb, 64);

	assert_non_null(r);
	r->ino = INO;
	stepped = NOT_YET;
	return r;
}

static void step(struct request *r, int status)
{
	assert_int_equal(stepped, NOT_YET); /* Once. */
	stepped = status;
	request_reply(r, status);
}

/* ---- What it holds ---------------------------------------------------- */

static void it_knows_who_asks(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_READ);

	assert_int_equal(r->tid, TID);
	assert_int_equal(r->uid, UID);
	assert_int_equal(r->gid, UID + 1);
	assert_int_equal(atomic_load(&f->fs->requests.in_flight), 1);
	request_reply(r, 0);
	assert_int_equal(f->req[0].error, 0);
	assert_int_equal(atomic_load(&f->fs->requests.in_flight), 0);
}

static void names_and_data_are_copied(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_MKDIR);
	const struct command *c = &r->proposal.command;
	char name[] = "name";
	char data[] = "data";
	const char *copy;

	request_set_name(r, 7, name);
	copy = request_copy(r, data, 4);
	(void)request_copy(r, NULL, 0);
	memset(name, 'x', 4);
	memset(data, 'x', 4);
	assert_int_equal(c->parent, 7);
	assert_int_equal(c->name_len, 4);
	assert_string_equal(c->name, "name");
	assert_memory_equal(copy, "data", 4);
	assert_int_equal(r->used, 9);
	request_reply(r, 0);
}

/* ---- The gate --------------------------------------------------------- */

static void an_open_gate_is_passed_at_once(void **state)
{
	struct request_fixture *f = *state;

	f->barrier_passes = true;
	request_read_barrier(begin(f, 0, VERB_READ), step);
	assert_int_equal(stepped, 0);
	assert_int_equal(f->req[0].error, 0);
	assert_null(f->req[0].interrupt);
}

/* Not by the thread that opens it, which must not read the database. */
static void behind_the_gate_a_helper_goes_on(void **state)
{
	struct request_fixture *f = *state;

	request_read_barrier(begin(f, 0, VERB_READ), step);
	assert_non_null(f->barrier);
	assert_non_null(f->req[0].interrupt);
	request_fixture_end_barrier(f, 0);
	assert_int_equal(stepped, NOT_YET);
	request_fixture_run_queue(f);
	assert_int_equal(stepped, 0);
	assert_int_equal(f->req[0].error, 0);
}

static void a_gate_that_stays_shut_is_an_error(void **state)
{
	struct request_fixture *f = *state;

	request_read_barrier(begin(f, 0, VERB_READ), step);
	request_fixture_end_barrier(f, -ETIMEDOUT);
	request_fixture_run_queue(f);
	assert_int_equal(stepped, -ETIMEDOUT);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
}

static void the_root_of_an_unjoined_node_does_not_wait(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_STAT);

	r->ino = STORE_ROOT_INO;
	f->state = NODE_UNJOINED;
	request_read_barrier(r, step);
	assert_int_equal(f->cancelled_n, 1);
	assert_int_equal(f->cancelled[0], f->barrier->request_id);
	assert_true(f->abandoned[0]);
	assert_int_equal(request_read_status(r, -EINTR), 0);
	request_fixture_end_barrier(f, -EINTR);
	request_fixture_run_queue(f);
	assert_int_equal(stepped, -EINTR);
}

static void only_an_uninitialised_node_shows_its_empty_tree(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_LIST);

	r->ino = STORE_ROOT_INO;
	f->state = NODE_UNJOINED;
	request_read_barrier(r, step);
	assert_int_equal(f->cancelled_n, 0);
	assert_int_equal(request_read_status(r, -ETIMEDOUT), -ETIMEDOUT);
	f->uninitialised = true;
	assert_int_equal(request_read_status(r, -ETIMEDOUT), 0);
	request_fixture_end_barrier(f, -ETIMEDOUT);
	request_fixture_run_queue(f);
}

/* Of a look-up before a change all that can be said is: not applied. */
static void a_shut_gate_keeps_changes_out(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_LOOKUP);

	assert_int_equal(request_read_status(r, -ETIMEDOUT), -ETIMEDOUT);
	f->wants_change = true;
	assert_int_equal(request_read_status(r, -ETIMEDOUT), -EROFS);
	assert_int_equal(request_read_status(r, -EINTR), -EINTR);
	assert_int_equal(request_read_status(r, 0), 0);
	request_reply(r, 0);
}

/* ---- Proposals -------------------------------------------------------- */

static bool told;

static void ended(struct request *r)
{
	assert_int_equal(stepped, NOT_YET); /* Before the step. */
	assert_int_equal(r->value, 5);
	told = true;
}

static void step_of_applied(struct request *r, int status)
{
	assert_int_equal(r->value, 5);
	assert_int_equal(r->inode.ino, INO);
	step(r, status);
}

static void a_proposal_ends_with_its_result(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_MKDIR);

	told = false;
	r->result_cb = ended;
	request_propose(r, step_of_applied);
	request_fixture_apply(f, 0, 5);
	assert_true(told);
	assert_int_equal(stepped, 0);
	assert_int_equal(f->req[0].error, 0);
}

static void a_refusal_is_its_status(void **state)
{
	struct request_fixture *f = *state;

	request_propose(begin(f, 0, VERB_MKDIR), step);
	request_fixture_apply(f, -EEXIST, 0);
	assert_int_equal(f->req[0].error, EEXIST);
	request_propose(begin(f, 0, VERB_MKDIR), step);
	request_fixture_end(f, -ETIMEDOUT);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
}

/* Nobody is told of what nobody waits for. */
static void one_of_our_own_has_no_answer(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = request_new(&f->fs->requests, NULL, VERB_LOCK, 0);

	stepped = NOT_YET;
	request_propose(r, step);
	request_fixture_apply(f, -ENOENT, 0);
	assert_int_equal(stepped, -ENOENT);
	assert_int_equal(f->req[0].error, NOT_ANSWERED);
}

static void a_change_of_members_ends_on_a_helper(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_JOIN);

	request_change_members(r, NODE_ADD, "h2:1", step);
	assert_int_equal(f->change.op, NODE_ADD);
	assert_string_equal(f->change.argument, "h2:1");
	assert_int_equal(f->change.request_id, r->id);
	f->change.cb(f->change.ctx, -EEXIST);
	assert_int_equal(stepped, NOT_YET);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[0].error, EEXIST);
}

/* ---- Interrupts ------------------------------------------------------- */

static void who_dies_is_withdrawn_at_once(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_MKDIR);

	request_propose(r, step);
	f->dying = true;
	request_fixture_interrupt(f, 0);
	assert_int_equal(f->cancelled_n, 1);
	assert_int_equal(f->cancelled[0], r->id);
	assert_true(f->abandoned[0]);
	request_fixture_end(f, -EINTR);
	assert_int_equal(f->req[0].error, EINTR);
}

/* What the node does not have yet it could not give back. */
static void who_dies_before_it_is_handed_in_is_withdrawn_too(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_MKDIR);

	f->dying = true;
	f->req[0].interrupted = true;
	request_propose(r, step);
	assert_int_equal(f->cancelled_n, 1);
	assert_int_equal(f->cancelled[0], r->id);
	assert_int_equal(f->proposed_at_cancel, 1);
	request_fixture_end(f, -EINTR);
	assert_int_equal(f->req[0].error, EINTR);
}

/* A program with a function for the signal, which does not expect EINTR. */
static void who_lives_has_patience(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_MKDIR);

	request_propose(r, step);
	requests_tick(&f->fs->requests);
	assert_int_equal(f->inspected_n, 0); /* Nobody was interrupted. */
	request_fixture_interrupt(f, 0);
	f->clock_ms += INTERRUPT_GRACE_MS - 1;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 0);
	f->clock_ms += 1;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 1);
	assert_int_equal(f->cancelled[0], r->id);
	assert_false(f->abandoned[0]); /* If it is in no entry yet. */
	request_fixture_apply(f, 0, 0);
	assert_int_equal(f->req[0].error, 0);
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 1);
}

/* The kernel tells of the first signal only; the second one kills. */
static void the_tick_sees_who_came_to_die(void **state)
{
	struct request_fixture *f = *state;

	request_propose(begin(f, 0, VERB_MKDIR), step);
	request_fixture_interrupt(f, 0);
	f->dying = true;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 1);
	assert_true(f->abandoned[0]);
	request_fixture_end(f, -EINTR);
}

/* Many that live may have been interrupted before. */
static void the_tick_sees_all_of_them(void **state)
{
	struct request_fixture *f = *state;
	unsigned i;

	for (i = 0; i < REQUESTS; i++) {
		request_propose(begin(f, i, VERB_MKDIR), step);
		request_fixture_interrupt(f, i);
	}
	f->dying = true;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, REQUESTS);
	for (i = 0; i < REQUESTS; i++) {
		stepped = NOT_YET;
		request_fixture_end(f, -EINTR);
	}
}

static void patience_has_an_end(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_CLOSE);

	r->deadline_ms = f->clock_ms + 50;
	request_propose(r, step);
	f->clock_ms += 49;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 0);
	f->clock_ms += 1;
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 1);
	assert_true(f->abandoned[0]);
	request_fixture_end(f, -ETIMEDOUT);
}

/* All others have a time limit. */
static void who_waits_for_a_member_is_sent_away_at_the_end(void **state)
{
	struct request_fixture *f = *state;

	request_propose(begin(f, 0, VERB_MKDIR), step);
	request_propose(begin(f, 1, VERB_JOIN), step);
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 0);
	requests_shutdown(&f->fs->requests);
	requests_tick(&f->fs->requests);
	assert_int_equal(f->cancelled_n, 1);
	assert_true(f->abandoned[0]);
	request_fixture_apply(f, 0, 0);
	stepped = NOT_YET;
	request_fixture_end(f, -EINTR);
	assert_int_equal(stepped, -EINTR);
}

/* Behind what another one publishes, which may take the request timeout. */
static void who_waits_for_a_fold_is_withdrawn_too(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = handle_open(&f->fs->files, INO, TID);
	unsigned i;

	handle_truncate(&f->fs->files, handle, 0, false);
	deferred_commit(&f->fs->files, handle);
	for (i = 0; i < 3; i++) {
		assert_true(deferred_commit_wait(&f->fs->files, handle,
						 begin(f, i, VERB_WRITE),
						 request_reply));
	}
	f->dying = true;
	request_fixture_interrupt(f, 1);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[1].error, EINTR);
	f->dying = false;
	request_fixture_interrupt(f, 2);
	f->clock_ms += INTERRUPT_GRACE_MS;
	requests_tick(&f->fs->requests);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[2].error, EINTR);
	assert_int_equal(f->cancelled_n, 0); /* The node had none of them. */
	assert_int_equal(f->req[0].error, NOT_ANSWERED);
	request_fixture_apply(f, 0, 0);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[0].error, 0);
	release_handle(f->fs, handle);
}

static void write_ended(struct request *r, int status);

static void write_begins(struct request *r, int status)
{
	if (status != 0) {
		request_reply(r, status);
	} else if (deferred_write_begin(&fs_of(r)->files, io_request_of(r),
					write_begins)) {
		request_propose(r, write_ended);
	}
}

static void write_ended(struct request *r, int status)
{
	if (deferred_write_end(&fs_of(r)->files, io_request_of(r), status,
			       write_begins)) {
		request_reply(r, status);
	}
}

static void write_by(struct request_fixture *f, unsigned i,
		     struct handle *handle)
{
	struct request *r = request_new_embedded(
		&f->fs->requests, request_fixture_request(f, i), VERB_WRITE,
		sizeof(struct io_request), 0);

	r->handle = handle;
	io_request_of(r)->open_flags = O_APPEND;
	write_begins(r, 0);
}

/* `cat large >k` beside `echo line >>k`. */
static void what_is_refused_to_one_is_not_to_others(void **state)
{
	struct request_fixture *f = *state;
	struct handle *one = handle_open(&f->fs->files, INO, TID);
	struct handle *two = handle_open(&f->fs->files, INO, TID);

	handle_truncate(&f->fs->files, one, 0, false);
	write_by(f, 0, one);
	write_by(f, 1, two);
	assert_int_equal(f->proposed_n, 1);
	request_fixture_apply(f, -EFBIG, 0);
	assert_int_equal(f->req[0].error, EFBIG);
	request_fixture_run_queue(f);
	assert_int_equal(f->proposed_n, 1);
	request_fixture_apply(f, 0, 0);
	assert_int_equal(f->req[1].error, 0);
	release_handle(f->fs, one);
	release_handle(f->fs, two);
}

static void some_are_not_interrupted(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_CLOSE);

	r->uninterruptible = true;
	request_propose(r, step);
	assert_null(f->req[0].interrupt);
	request_fixture_apply(f, 0, 0);
	assert_int_equal(f->req[0].error, 0);
}

/* libfuse may call it while another thread answers. */
static void an_interrupt_that_is_late_finds_nothing(void **state)
{
	struct request_fixture *f = *state;
	fuse_interrupt_func_t interrupt;
	void *data;

	request_propose(begin(f, 0, VERB_MKDIR), step);
	interrupt = f->req[0].interrupt;
	data = f->req[0].interrupt_data;
	request_fixture_apply(f, 0, 0);
	f->dying = true;
	interrupt(&f->req[0], data);
	assert_int_equal(f->cancelled_n, 0);
	assert_int_equal(f->inspected_n, 0);
}

/* ---- Answers ---------------------------------------------------------- */

/* What this user is told has these words; NULL: it is nothing. */
static void assert_last_error(struct request_fixture *f, uid_t uid,
			      const char *words)
{
	char *text = last_error_text(&f->fs->last_errors, uid);

	if (words == NULL) {
		assert_string_equal(text, "");
	} else {
		assert_non_null(strstr(text, words));
	}
	free(text);
}

static void a_refusal_is_remembered_for_its_user(void **state)
{
	struct request_fixture *f = *state;

	request_reject(request_fixture_request(f, 0), VERB_MKDIR, 1, "a",
		       -EROFS);
	assert_int_equal(f->req[0].error, EROFS);
	assert_last_error(f, UID, " mkdir /a: ");
	assert_last_error(f, UID + 1, NULL);
}

/* The look-up before it failed; what the user did was more than that. */
static void a_refused_lookup_before_a_change_is_told_as_one(void **state)
{
	struct request_fixture *f = *state;
	struct request *r = begin(f, 0, VERB_LOOKUP);

	r->ino = 0;
	request_set_name(r, 1, "a");
	request_reply(r, -EROFS);
	assert_int_equal(f->req[0].error, EROFS);
	assert_last_error(f, UID, " change /a: ");
}

static void an_error_on_an_open_file_names_its_path(void **state)
{
	struct request_fixture *f = *state;
	struct handle *handle = handle_open(&f->fs->files, INO, TID);
	struct request *r = begin(f, 0, VERB_WRITE);

	last_error_note_name(&f->fs->last_errors, INO, 1, "open");
	r->handle = handle;
	request_reply(r, -EROFS);
	assert_last_error(f, UID, " write /open: ");
	release_handle(f->fs, handle);
}

/* For ESTALE the kernel looks for the name again, and repeats the call. */
static void what_is_repeated_was_not_refused(void **state)
{
	static const enum verb verbs[] = {VERB_LOOKUP, VERB_STAT, VERB_LIST,
					  VERB_SETATTR, VERB_MKDIR};
	struct request_fixture *f = *state;
	struct handle *handle = handle_open(&f->fs->files, INO, TID);
	struct request *r;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(verbs); i++) {
		request_reply(begin(f, 0, verbs[i]), -ESTALE);
		assert_int_equal(f->req[0].error, ESTALE);
	}
	request_reject(request_fixture_request(f, 0), VERB_CREATE, 1, "a",
		       -ESTALE);
	r = begin(f, 0, VERB_OPEN);
	r->handle = handle;
	request_reply(r, -ESTALE);
	assert_last_error(f, UID, NULL);
	/* Of an open file there is nothing to look for. */
	r = begin(f, 0, VERB_SETATTR);
	r->handle = handle;
	request_reply(r, -ESTALE);
	assert_last_error(f, UID, " set attributes of ");
	release_handle(f->fs, handle);
}

static void damage_is_an_io_error_and_ends_the_node(void **state)
{
	struct request_fixture *f = *state;

	request_reply(begin(f, 0, VERB_READ), -EBADMSG);
	assert_int_equal(f->req[0].error, EIO);
	assert_int_equal(f->damaged, 1);
}

/* Also before there is a request: of the directory a file is created in. */
static void so_it_is_to_a_call_that_is_refused_at_once(void **state)
{
	struct request_fixture *f = *state;
	fuse_req_t req = request_fixture_request(f, 0);

	request_reject(req, VERB_CREATE, 1, "a", -EBADMSG);
	assert_int_equal(f->req[0].error, EIO);
	assert_int_equal(f->damaged, 1);
}

static void what_is_posted_runs_on_a_helper(void **state)
{
	struct request_fixture *f = *state;

	request_post(begin(f, 0, VERB_READ), step, -EAGAIN);
	assert_int_equal(stepped, NOT_YET);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[0].error, EAGAIN);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		REQUEST_TEST(it_knows_who_asks),
		REQUEST_TEST(names_and_data_are_copied),
		REQUEST_TEST(an_open_gate_is_passed_at_once),
		REQUEST_TEST(behind_the_gate_a_helper_goes_on),
		REQUEST_TEST(a_gate_that_stays_shut_is_an_error),
		REQUEST_TEST(the_root_of_an_unjoined_node_does_not_wait),
		REQUEST_TEST(only_an_uninitialised_node_shows_its_empty_tree),
		REQUEST_TEST(a_shut_gate_keeps_changes_out),
		REQUEST_TEST(a_proposal_ends_with_its_result),
		REQUEST_TEST(a_refusal_is_its_status),
		REQUEST_TEST(one_of_our_own_has_no_answer),
		REQUEST_TEST(a_change_of_members_ends_on_a_helper),
		REQUEST_TEST(who_dies_is_withdrawn_at_once),
		REQUEST_TEST(who_dies_before_it_is_handed_in_is_withdrawn_too),
		REQUEST_TEST(who_lives_has_patience),
		REQUEST_TEST(the_tick_sees_who_came_to_die),
		REQUEST_TEST(the_tick_sees_all_of_them),
		REQUEST_TEST(patience_has_an_end),
		REQUEST_TEST(who_waits_for_a_member_is_sent_away_at_the_end),
		REQUEST_TEST(who_waits_for_a_fold_is_withdrawn_too),
		REQUEST_TEST(what_is_refused_to_one_is_not_to_others),
		REQUEST_TEST(some_are_not_interrupted),
		REQUEST_TEST(an_interrupt_that_is_late_finds_nothing),
		REQUEST_TEST(a_refusal_is_remembered_for_its_user),
		REQUEST_TEST(a_refused_lookup_before_a_change_is_told_as_one),
		REQUEST_TEST(an_error_on_an_open_file_names_its_path),
		REQUEST_TEST(what_is_repeated_was_not_refused),
		REQUEST_TEST(damage_is_an_io_error_and_ends_the_node),
		REQUEST_TEST(so_it_is_to_a_call_that_is_refused_at_once),
		REQUEST_TEST(what_is_posted_runs_on_a_helper),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
