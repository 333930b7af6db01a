/*
 * Proposes the commands that open this node's session and reserve inode
 * numbers, one command at a time.
 *
 *    loop    propose_next()   proposes the command that is needed, if any
 *    apply   proposal_done()  records the result and wakes the loop
 *
 * No other command of this node is submitted until the session is open. A
 * failed command is retried after RETRY_MS, which is safe even if it was
 * applied: opening a session twice is harmless, and a repeated reservation only
 * wastes a block of 64-bit inode numbers.
 */
#include <string.h>

#include "cluster/client/session.h"
#include "store/base/check.h"

enum {
	INODE_BLOCK = 4096, /* Inode numbers reserved at a time. */
	RETRY_MS = 200,
};

/* Sets up the next command. Returns false if none is needed or allowed now. */
static bool choose_command(struct session *session, struct command *command)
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
		command->count = INODE_BLOCK;
		chosen = true;
	}
	session->busy = chosen;
	mutex_unlock(&session->lock);
	return chosen;
}

static void propose_next(struct session *session) ON_LOOP
{
	struct proposal *p = &session->proposal;

	if (!session->closing && choose_command(session, &p->command)) {
		/*
		 * Bind a reservation to this session. If it stayed queued after
		 * the session ended, it would block the next SESSION_OPEN.
		 */
		p->fence = p->command.type == COMMAND_INO_RESERVE
				   ? atomic_load(&session->propose->session)
				   : 0;
		propose_add(session->propose, p, uv_now(&session->loop->uv));
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct session *session = timer->data;

	assert_on_loop();
	mutex_lock(&session->lock);
	session->failed = false;
	mutex_unlock(&session->lock);
	propose_next(session);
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
	if (!failed) {
		propose_next(session);
	} else if (!uv_is_active((uv_handle_t *)&session->timer)) {
		CHECK(uv_timer_start(&session->timer, timer_cb, RETRY_MS, 0) ==
		      0);
	}
}

/*
 * Records a successful command. Returns true if the session has just received
 * its first inode numbers.
 */
static bool record_success(struct session *session,
			   const struct command_result *result)
	REQUIRES(session->lock)
{
	const struct command *command = &session->proposal.command;
	bool first;

	if (command->type == COMMAND_SESSION_OPEN) {
		session->open = true;
		return false;
	}
	CHECK(command->type == COMMAND_INO_RESERVE);
	first = session->inos.end == 0;
	session->spare.next = result->value;
	session->spare.end = result->value + command->count;
	if (first) {
		session->inos = session->spare;
		session->spare = (struct session_range){0};
	}
	return first;
}

static void proposal_done(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct session *session = CONTAINER_OF(p, struct session, proposal);
	bool opened = false;
	bool more;

	if (status == 0 && result->code != 0) {
		logger_event(session->logger, LOGGER_WARNING,
			     "session-command-refused", "type=%d verdict=%d",
			     p->command.type, result->code);
		status = result->code;
	}
	mutex_lock(&session->lock);
	session->busy = false;
	session->failed = status != 0;
	if (status == 0) {
		opened = record_success(session, result);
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

/*
 * Continues the previous process's session without a SESSION_OPEN. If the
 * session has ended and its tombstone is gone, opening it would revive it
 * without its locks, and their holders would not be fenced.
 */
static void inherit(struct session *session, const struct session_state *state)
{
	atomic_store(&session->propose->session, state->id);
	session->propose->next_seq = state->next_seq;
	session->propose->session_open = true;
	mutex_lock(&session->lock);
	session->open = true;
	session->inos = state->inos;
	session->spare = state->spare;
	mutex_unlock(&session->lock);
	session->open_cb(session->ctx);
}

struct session_state session_get_state(struct session *session)
{
	struct session_state state;

	mutex_lock(&session->lock);
	state = (struct session_state){
		.id = session->open ? session->propose->session : 0,
		.next_seq = session->propose->next_seq,
		.inos = session->inos,
		.spare = session->spare,
	};
	mutex_unlock(&session->lock);
	return state;
}

void session_init(struct session *session, const struct session_config *config)
{
	memset(session, 0, sizeof(*session));
	session->loop = config->loop;
	session->propose = config->propose;
	session->logger = config->logger;
	session->open_cb = config->open_cb;
	session->ctx = config->ctx;
	session->proposal.cb = proposal_done;
	session->proposal.command.node_id = config->node_id;
	mutex_init(&session->lock);
	CHECK(uv_timer_init(&session->loop->uv, &session->timer) == 0);
	session->timer.data = session;
	if (config->inherited.id != 0) {
		inherit(session, &config->inherited);
	}
}

void session_start(struct session *session)
{
	propose_next(session);
}

void session_restart(struct session *session)
{
	mutex_lock(&session->lock);
	session->open = false;
	session->failed = false; /* The failure was in the old session. */
	session->inos = (struct session_range){0};
	session->spare = (struct session_range){0};
	mutex_unlock(&session->lock);
	session->propose->session_open = false;
	propose_next(session);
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
	if (session->inos.next == session->inos.end) {
		session->inos = session->spare;
		session->spare = (struct session_range){0};
		low = true;
	}
	if (session->inos.next < session->inos.end) {
		ino = session->inos.next++;
	}
	low = low && session->open && !session->busy;
	mutex_unlock(&session->lock);
	if (low) {
		loop_post(session->loop, &session->wake, wake_cb);
	}
	return ino;
}
