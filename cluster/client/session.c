/*
 * This node's session: one command of our own at a time, the most urgent one.
 *
 *   in the loop    tick()      what is to be said? propose it
 *   apply thread   answered()  note what came of it, wake the loop
 *
 * Until the session is open nothing else that this node proposes is sent. A
 * command that failed is said again after SESSION_RETRY_MS: opening twice is
 * harmless, and a block of numbers that was reserved but not heard of is lost,
 * which 64 bits can bear.
 */
#include <string.h>

#include "cluster/client/session.h"
#include "store/base/check.h"

static void tick(struct session *session) ON_LOOP;
static bool choose(struct session *session, struct command *command) ON_LOOP;
static void answered(struct proposal *p, int status,
		     const struct command_result *result);

void session_init(struct session *session, const struct session_config *config)
{
	memset(session, 0, sizeof(*session));
	session->loop = config->loop;
	session->propose = config->propose;
	session->logger = config->logger;
	session->open_cb = config->open_cb;
	session->ctx = config->ctx;
	session->proposal.cb = answered;
	session->proposal.command.node_id = config->node_id;
	mutex_init(&session->lock);
	CHECK(uv_timer_init(&session->loop->uv, &session->timer) == 0);
	session->timer.data = session;
}

static void timer_cb(uv_timer_t *timer)
{
	struct session *session = timer->data;

	assert_on_loop();
	mutex_lock(&session->lock);
	session->failed = false;
	mutex_unlock(&session->lock);
	tick(session);
}

static void start_timer(struct session *session, uint64_t delay_ms)
{
	if (!uv_is_active((uv_handle_t *)&session->timer)) {
		CHECK(uv_timer_start(&session->timer, timer_cb, delay_ms, 0) ==
		      0);
	}
}

static void wake_cb(struct loop_task *task)
{
	struct session *session = CONTAINER_OF(task, struct session, wake);
	bool failed;

	assert_on_loop();
	mutex_lock(&session->lock);
	failed = session->failed;
	session->propose->session_open = session->open;
	mutex_unlock(&session->lock);
	if (session->closing) {
		return;
	}
	if (failed) {
		start_timer(session, SESSION_RETRY_MS);
	} else {
		tick(session);
	}
}

void session_start(struct session *session)
{
	tick(session);
}

void session_restart(struct session *session)
{
	mutex_lock(&session->lock);
	session->open = false;
	session->failed = false; /* That was in the old one. */
	session->stock = (struct session_range){0};
	session->spare = (struct session_range){0};
	mutex_unlock(&session->lock);
	session->propose->session_open = false;
	tick(session);
}

static void tick(struct session *session)
{
	struct proposal *p = &session->proposal;

	if (!session->closing && choose(session, &p->command)) {
		/* Waiting still, it would hold up the next session's OPEN. */
		p->fence = p->command.type == COMMAND_INO_RESERVE
				   ? atomic_load(&session->propose->session)
				   : 0;
		propose_add(session->propose, p, uv_now(&session->loop->uv));
	}
}

/* What to say now; false if nothing, or something is under way. */
static bool choose(struct session *session, struct command *command)
{
	bool chosen = false;

	mutex_lock(&session->lock);
	if (session->busy || session->failed) {
		mutex_unlock(&session->lock);
		return false;
	}
	if (!session->open) {
		command->type = COMMAND_SESSION_OPEN;
		chosen = true;
	} else if (session->spare.next == session->spare.end) {
		command->type = COMMAND_INO_RESERVE;
		command->count = SESSION_STOCK;
		chosen = true;
	}
	session->busy = chosen;
	mutex_unlock(&session->lock);
	return chosen;
}

/* The command had its effect. Returns true if the session is open now. */
static bool note_success(struct session *session,
			 const struct command_result *result)
{
	const struct command *command = &session->proposal.command;
	bool first;

	if (command->type == COMMAND_SESSION_OPEN) {
		session->open = true;
		return false;
	}
	CHECK(command->type == COMMAND_INO_RESERVE);
	first = session->stock.end == 0;
	session->spare.next = result->value;
	session->spare.end = result->value + command->count;
	if (first) {
		session->stock = session->spare;
		session->spare = (struct session_range){0};
	}
	return first;
}

static void answered(struct proposal *p, int status,
		     const struct command_result *result)
{
	struct session *session = CONTAINER_OF(p, struct session, proposal);
	bool opened = false;
	bool more;

	if (status == 0 && result->verdict != 0) {
		logger_event(session->logger, LOGGER_WARNING,
			     "session-command-refused", "type=%d verdict=%d",
			     p->command.type, result->verdict);
		status = result->verdict;
	}
	mutex_lock(&session->lock);
	session->busy = false;
	session->failed = status != 0;
	if (status == 0) {
		opened = note_success(session, result);
	}
	more = session->failed || session->spare.next == session->spare.end;
	mutex_unlock(&session->lock);
	if (opened) {
		session->open_cb(session->ctx);
	}
	if (more) {
		loop_post(session->loop, &session->wake, wake_cb);
	}
}

void session_stop(struct session *session)
{
	session->closing = true;
	uv_close((uv_handle_t *)&session->timer, NULL);
}

void session_fini(struct session *session)
{
	mutex_fini(&session->lock);
}

uint64_t session_take_ino(struct session *session)
{
	uint64_t ino = 0;
	bool low = false;

	mutex_lock(&session->lock);
	if (session->stock.next == session->stock.end) {
		session->stock = session->spare;
		session->spare = (struct session_range){0};
		low = true;
	}
	if (session->stock.next < session->stock.end) {
		ino = session->stock.next++;
	}
	low = low && session->open && !session->busy;
	mutex_unlock(&session->lock);
	if (low) {
		loop_post(session->loop, &session->wake, wake_cb);
	}
	return ino;
}
