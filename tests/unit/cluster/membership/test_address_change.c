/*
 * cluster/moved: a node that comes back at another address; the members and the
 * disk answer as the test says.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

enum { SELF = 5, CLUSTER = 77, OTHER = 6 };

struct fixture {
	struct node node;
	struct consensus_view view;
	int log_fds[2];
	struct err err;

	/* What is asked, and answered. */
	struct membership_request *asked;
	unsigned asked_n;
	char saved[DATADIR_ADDRESS_MAX];
	unsigned saves;
	int save_rv;
};

static struct fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_membership_submit(struct membership *member,
			      struct membership_request *asked);
int __wrap_datadir_set_address(struct datadir *datadir, const char *address,
			       struct err *err);

void __wrap_membership_submit(struct membership *member,
			      struct membership_request *asked)
{
	assert_ptr_equal(member, &now->node.membership);
	assert_int_equal(asked->message.op, WIRE_MEMBER_MOVE);
	assert_null(now->asked); /* One at a time. */
	now->asked = asked;
	now->asked_n++;
}

int __wrap_datadir_set_address(struct datadir *datadir, const char *address,
			       struct err *err)
{
	(void)err;
	now->saves++;
	(void)snprintf(now->saved, sizeof(now->saved), "%s", address);
	if (now->save_rv == 0) {
		(void)snprintf(datadir->address, sizeof(datadir->address), "%s",
			       address);
	}
	return now->save_rv;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A member of three that was h1:1 and is h9:9. */
static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct node *node = &f->node;

	now = f;
	assert_int_equal(pipe(f->log_fds), 0);
	node->logger =
		(struct logger){.fd = f->log_fds[1], .level = LOGGER_INFO};
	node->datadir.node_id = SELF;
	node->datadir.cluster_id = CLUSTER;
	(void)snprintf(node->datadir.address, sizeof(node->datadir.address),
		       "h1:1");
	(void)snprintf(node->address, sizeof(node->address), "h9:9");
	(void)snprintf(node->identity.address, sizeof(node->identity.address),
		       "h9:9");
	f->view.n_members = 2;
	f->view.members[0].id = OTHER;
	(void)snprintf(f->view.members[0].address,
		       sizeof(f->view.members[0].address), "h2:1");
	f->view.members[1].id = SELF;
	(void)snprintf(f->view.members[1].address,
		       sizeof(f->view.members[1].address), "h1:1");
	assert_int_equal(uv_loop_init(&node->loop.uv), 0);
	thread_become_loop();
	moved_init(node);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	moved_stop(&f->node);
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->node.loop.uv), 0);
	(void)close(f->log_fds[0]);
	(void)close(f->log_fds[1]);
	free(f);
	return 0;
}

static int begin(struct fixture *f)
{
	return moved_begin(&f->node, &f->err);
}

static void look(struct fixture *f) ON_LOOP;

static void look(struct fixture *f)
{
	moved_look(&f->node, &f->view);
}

/* The members answer what was asked last. */
static void answer(struct fixture *f, int status)
{
	struct membership_request *asked = f->asked;

	assert_non_null(asked);
	f->asked = NULL;
	asked->cb(asked, status);
}

/* Until the retry is due, which makes the loop look again. */
static void await_retry(struct fixture *f)
{
	f->node.role_changed = false;
	assert_true(uv_is_active((uv_handle_t *)&f->node.moved.timer));
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
	assert_true(f->node.role_changed);
}

static void list_has(struct fixture *f, const char *address)
{
	(void)snprintf(f->view.members[1].address,
		       sizeof(f->view.members[1].address), "%s", address);
}

/* How many lines of the log have it, of those since the last time. */
static unsigned logged(struct fixture *f, const char *text)
{
	char bytes[4096];
	unsigned n = 0;
	const char *at = bytes;
	ssize_t len;

	logger_event(&f->node.logger, LOGGER_INFO, "end", "%s", "");
	len = read(f->log_fds[0], bytes, sizeof(bytes) - 1);
	assert_true(len > 0);
	bytes[len] = '\0';
	while ((at = strstr(at, text)) != NULL) {
		n++;
		at++;
	}
	return n;
}

/* ---- Before there is a loop ------------------------------------------- */

static void at_the_same_address_there_is_nothing_to_do(void **state)
{
	struct fixture *f = *state;

	(void)snprintf(f->node.address, sizeof(f->node.address), "h1:1");
	assert_int_equal(begin(f), 0);
	thread_become_loop();
	look(f);
	assert_int_equal(f->asked_n, 0);
	assert_int_equal(f->saves, 0);
}

/* Nobody knows it by another one: it is only remembered. */
static void a_new_node_has_not_moved(void **state)
{
	struct fixture *f = *state;

	f->node.datadir.address[0] = '\0';
	assert_int_equal(begin(f), 0);
	assert_int_equal(f->saves, 1);
	assert_string_equal(f->saved, "h9:9");
	assert_false(f->node.moved.pending);
	(void)snprintf(f->node.datadir.address, sizeof(f->node.datadir.address),
		       "h1:1");
	f->node.datadir.cluster_id = 0;
	f->save_rv = -ENOSPC;
	assert_int_equal(begin(f), -ENOSPC);
	assert_int_equal(f->saves, 2);
}

/* ---- Asking ----------------------------------------------------------- */

static void it_asks_until_the_list_has_it_and_saves_it(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(begin(f), 0);
	assert_int_equal(f->saves, 0); /* Not before it is so. */
	thread_become_loop();
	look(f);
	assert_int_equal(f->asked_n, 1);
	assert_string_equal(f->asked->message.argument, "h9:9");
	look(f); /* It is being asked. */
	assert_int_equal(f->asked_n, 1);
	answer(f, -EAGAIN);
	look(f); /* Not at once. */
	assert_int_equal(f->asked_n, 1);
	await_retry(f);
	look(f);
	assert_int_equal(f->asked_n, 2);
	answer(f, 0);
	await_retry(f);
	list_has(f, "h9:9");
	f->view.changing = true;
	look(f); /* It is not committed yet. */
	assert_int_equal(f->asked_n, 2);
	assert_true(f->node.moved.pending);
	f->view.changing = false;
	look(f);
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(f->saves, 1);
	assert_string_equal(f->saved, "h9:9");
	assert_int_equal(logged(f, " info address-changed from=h1:1 to=h9:9\n"),
			 1);
	look(f);
	assert_int_equal(f->asked_n, 2);
}

static void what_will_not_pass_is_told_once(void **state)
{
	struct fixture *f = *state;
	int i;

	assert_int_equal(begin(f), 0);
	thread_become_loop();
	look(f);
	answer(f, -EBUSY); /* That passes. */
	assert_int_equal(logged(f, "address-not-taken"), 0);
	for (i = 0; i < 2; i++) {
		(void)uv_timer_stop(&f->node.moved.timer);
		look(f);
		answer(f, -EEXIST);
	}
	assert_int_equal(logged(f, " warning address-not-taken address=h9:9 "
				   "reason=\"File exists\"\n"),
			 1);
	(void)uv_timer_stop(&f->node.moved.timer);
	look(f);
	answer(f, -EINVAL); /* Something else: it is told, too. */
	assert_int_equal(logged(f, "address-not-taken"), 1);
}

static void who_is_no_member_asks_nobody(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(begin(f), 0);
	thread_become_loop();
	f->view.n_members = 1;
	look(f);
	f->view.n_members = 2;
	f->node.removed = true;
	look(f);
	assert_int_equal(f->asked_n, 0);
}

static void a_node_that_ends_does_not_ask_again(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(begin(f), 0);
	thread_become_loop();
	look(f);
	f->node.closing = true;
	answer(f, -EROFS);
	assert_false(uv_is_active((uv_handle_t *)&f->node.moved.timer));
}

/* It is asked for once more after the next start. */
static void what_cannot_be_saved_is_told(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(begin(f), 0);
	thread_become_loop();
	list_has(f, "h9:9");
	f->save_rv = -ENOSPC;
	look(f);
	assert_int_equal(uv_run(&f->node.loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(logged(f, " warning address-not-saved "
				   "reason=\"No space left on device\"\n"),
			 1);
	assert_string_equal(f->node.datadir.address, "h1:1");
	look(f);
	assert_int_equal(f->saves, 1);
}

static void a_wildcard_is_refused_unless_it_is_in_use(void **state)
{
	struct fixture *f = *state;

	strcpy(f->node.address, "0:9");
	assert_int_equal(begin(f), -EINVAL);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_int_equal(f->saves, 0);
	strcpy(f->node.datadir.address, "0:9");
	assert_int_equal(begin(f), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(at_the_same_address_there_is_nothing_to_do),
		TEST(a_new_node_has_not_moved),
		TEST(a_wildcard_is_refused_unless_it_is_in_use),
		TEST(it_asks_until_the_list_has_it_and_saves_it),
		TEST(what_will_not_pass_is_told_once),
		TEST(who_is_no_member_asks_nobody),
		TEST(a_node_that_ends_does_not_ask_again),
		TEST(what_cannot_be_saved_is_told),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
