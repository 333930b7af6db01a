/*
 * Tests a member that restarts at a new address. The membership request and the
 * write to the data directory are fakes.
 */
#include "cluster/membership/address_change.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { SELF = 5, CLUSTER = 77, OTHER = 6 };

struct fixture {
	struct loop loop;
	struct datadir datadir;
	struct logger logger;
	struct replica replica;
	struct membership membership;
	struct address_change change;
	struct consensus_view view;
	int log_fds[2];
	struct err err;

	/* Calls and results of the fakes. */
	struct membership_request *request;
	unsigned requests;
	char saved[DATADIR_ADDRESS_MAX];
	unsigned saves;
	int save_rv;
};

static struct fixture *current;

/* Linked in place of the real functions with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_membership_submit(struct membership *member,
			      struct membership_request *request);
int __wrap_datadir_set_address(struct datadir *datadir, const char *address,
			       struct err *err);

void __wrap_membership_submit(struct membership *member,
			      struct membership_request *request)
{
	assert_ptr_equal(member, &current->membership);
	assert_int_equal(request->message.op, WIRE_MEMBER_MOVE);
	assert_null(current->request); /* One at a time. */
	current->request = request;
	current->requests++;
}

int __wrap_datadir_set_address(struct datadir *datadir, const char *address,
			       struct err *)
{
	current->saves++;
	(void)snprintf(current->saved, sizeof(current->saved), "%s", address);
	if (current->save_rv == 0) {
		(void)snprintf(datadir->address, sizeof(datadir->address), "%s",
			       address);
	}
	return current->save_rv;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A member that has moved from h1:1 to h9:9. */
static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	current = f;
	assert_int_equal(pipe(f->log_fds), 0);
	f->logger = (struct logger){.fd = f->log_fds[1], .level = LOGGER_INFO};
	f->datadir.node_id = SELF;
	f->datadir.cluster_id = CLUSTER;
	(void)snprintf(f->datadir.address, sizeof(f->datadir.address), "h1:1");
	f->replica.config.address = "h9:9";
	f->replica.loop = &f->loop;
	f->replica.datadir = &f->datadir;
	f->replica.logger = &f->logger;
	f->change.replica = &f->replica;
	f->change.membership = &f->membership;
	f->view.n_members = 2;
	f->view.members[0].id = OTHER;
	(void)snprintf(f->view.members[0].address,
		       sizeof(f->view.members[0].address), "h2:1");
	f->view.members[1].id = SELF;
	(void)snprintf(f->view.members[1].address,
		       sizeof(f->view.members[1].address), "h1:1");
	assert_int_equal(uv_loop_init(&f->loop.uv), 0);
	thread_become_loop();
	address_change_start(&f->change);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	address_change_stop(&f->change);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->loop.uv), 0);
	(void)close(f->log_fds[0]);
	(void)close(f->log_fds[1]);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int detect(struct fixture *f)
{
	return address_change_detect(&f->change, &f->err);
}

static ON_LOOP void update(struct fixture *f)
{
	address_change_update(&f->change, &f->view);
}

/* Completes the request in flight. */
static void answer(struct fixture *f, int status)
{
	struct membership_request *request = f->request;

	assert_non_null(request);
	f->request = NULL;
	request->cb(request, status);
}

/* Runs the loop until the retry timer has fired. */
static void await_retry(struct fixture *f)
{
	f->replica.changed = false;
	assert_true(uv_is_active((uv_handle_t *)&f->change.retry_timer));
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_true(f->replica.changed);
}

static void set_listed_address(struct fixture *f, const char *address)
{
	(void)snprintf(f->view.members[1].address,
		       sizeof(f->view.members[1].address), "%s", address);
}

/* Counts the log lines with this text since the last call. */
static unsigned logged(struct fixture *f, const char *text)
{
	char bytes[4096];
	unsigned n = 0;
	const char *at = bytes;
	ssize_t len;

	logger_event(&f->logger, LOGGER_INFO, "end", "%s", "");
	len = read(f->log_fds[0], bytes, sizeof(bytes) - 1);
	assert_true(len > 0);
	bytes[len] = '\0';
	while ((at = strstr(at, text)) != NULL) {
		n++;
		at++;
	}
	return n;
}

/* ---- Detection at the start ---------------------------------------------- */

TEST(at_the_same_address_there_is_nothing_to_do, FIXTURE)
{
	f->replica.config.address = "h1:1";
	assert_int_equal(detect(f), 0);
	thread_become_loop();
	update(f);
	assert_int_equal(f->requests, 0);
	assert_int_equal(f->saves, 0);
}

/* No cluster knows its old address, so the new one is only saved. */
TEST(a_new_node_has_not_moved, FIXTURE)
{
	f->datadir.address[0] = '\0';
	assert_int_equal(detect(f), 0);
	assert_int_equal(f->saves, 1);
	assert_string_equal(f->saved, "h9:9");
	assert_false(f->change.pending);
	(void)snprintf(f->datadir.address, sizeof(f->datadir.address), "h1:1");
	f->datadir.cluster_id = 0;
	f->save_rv = -ENOSPC;
	assert_int_equal(detect(f), -ENOSPC);
	assert_int_equal(f->saves, 2);
}

/* ---- The request --------------------------------------------------------- */

TEST(the_address_is_saved_after_it_is_committed, FIXTURE)
{
	assert_int_equal(detect(f), 0);
	assert_int_equal(f->saves, 0); /* Not before the commit. */
	thread_become_loop();
	update(f);
	assert_int_equal(f->requests, 1);
	assert_string_equal(f->request->message.argument, "h9:9");
	update(f); /* A request is in flight. */
	assert_int_equal(f->requests, 1);
	answer(f, -EAGAIN);
	update(f); /* Not at once. */
	assert_int_equal(f->requests, 1);
	await_retry(f);
	update(f);
	assert_int_equal(f->requests, 2);
	answer(f, 0);
	await_retry(f);
	set_listed_address(f, "h9:9");
	f->view.changing = true;
	update(f); /* It is not committed yet. */
	assert_int_equal(f->requests, 2);
	assert_true(f->change.pending);
	f->view.changing = false;
	update(f);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->saves, 1);
	assert_string_equal(f->saved, "h9:9");
	assert_int_equal(logged(f, " info address-changed from=h1:1 to=h9:9\n"),
			 1);
	update(f);
	assert_int_equal(f->requests, 2);
}

TEST(a_permanent_error_is_logged_once, FIXTURE)
{
	int i;

	assert_int_equal(detect(f), 0);
	thread_become_loop();
	update(f);
	answer(f, -EBUSY); /* A transient error. */
	assert_int_equal(logged(f, "address-not-taken"), 0);
	for (i = 0; i < 2; i++) {
		(void)uv_timer_stop(&f->change.retry_timer);
		update(f);
		answer(f, -EEXIST);
	}
	assert_int_equal(logged(f, " warning address-not-taken address=h9:9 "
				   "reason=\"File exists\"\n"),
			 1);
	(void)uv_timer_stop(&f->change.retry_timer);
	update(f);
	answer(f, -EINVAL); /* A different error is logged again. */
	assert_int_equal(logged(f, "address-not-taken"), 1);
}

TEST(a_non_member_sends_no_request, FIXTURE)
{
	assert_int_equal(detect(f), 0);
	thread_become_loop();
	f->view.n_members = 1;
	update(f);
	f->view.n_members = 2;
	f->replica.removed = true;
	update(f);
	assert_int_equal(f->requests, 0);
}

TEST(a_closing_node_does_not_retry, FIXTURE)
{
	assert_int_equal(detect(f), 0);
	thread_become_loop();
	update(f);
	f->replica.phase = REPLICA_CLOSING;
	answer(f, -EROFS);
	assert_false(uv_is_active((uv_handle_t *)&f->change.retry_timer));
}

/* The next start repeats the request. */
TEST(a_failed_save_is_logged, FIXTURE)
{
	assert_int_equal(detect(f), 0);
	thread_become_loop();
	set_listed_address(f, "h9:9");
	f->save_rv = -ENOSPC;
	update(f);
	assert_int_equal(uv_run(&f->loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(logged(f, " warning address-not-saved "
				   "reason=\"No space left on device\"\n"),
			 1);
	assert_string_equal(f->datadir.address, "h1:1");
	update(f);
	assert_int_equal(f->saves, 1);
}

TEST(a_wildcard_is_refused_unless_it_is_in_use, FIXTURE)
{
	f->replica.config.address = "0:9";
	assert_int_equal(detect(f), -EINVAL);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_int_equal(f->saves, 0);
	strcpy(f->datadir.address, "0:9");
	assert_int_equal(detect(f), 0);
}
