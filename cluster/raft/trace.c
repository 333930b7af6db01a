/* Formats the log events that show Raft at work; see trace.h. */
#include "cluster/raft/trace.h"

#include <inttypes.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/text.h"
#include "store/format/event_line.h"

/* The logger cuts a line at this length anyway. */
enum { KEY_TEXT_MAX = 1024 };

struct name {
	char text[CONSENSUS_ADDRESS_MAX];
};

static bool is_off(const struct logger *logger)
{
	return logger->level < LOGGER_DEBUG;
}

/* Returns a member's name, or its id until the name is known. */
static struct name name_of(const struct consensus *c, uint64_t id)
{
	const struct consensus_io *io = &c->config.io;
	struct name name = {"none"};
	const char *known;

	if (id == 0) {
		return name;
	}
	known = io->name == NULL ? "" : io->name(io->ctx, id);
	if (known[0] == '\0') {
		(void)snprintf(name.text, sizeof(name.text), "%016" PRIx64, id);
	} else {
		(void)snprintf(name.text, sizeof(name.text), "%s", known);
	}
	return name;
}

/* ---- Elections --------------------------------------------------------- */

static const char *vote_kind(bool is_pre_vote)
{
	return is_pre_vote ? "pre-vote" : "vote";
}

static void log_role(struct consensus *c)
{
	static const char *const roles[] = {
		[RAFT_FOLLOWER] = "follower",
		[RAFT_CANDIDATE] = "candidate",
		[RAFT_LEADER] = "leader",
	};
	const uint64_t term = raft_current_term(&c->raft);
	/* libraft names no leader during a leadership transfer. */
	const uint64_t leader = c->raft.state == RAFT_LEADER
					? c->config.id
					: consensus_leader(c);
	struct trace *logged = &c->trace;

	if (logged->state == c->raft.state && logged->term == term &&
	    logged->leader == leader) {
		return;
	}
	logged->state = c->raft.state;
	logged->term = term;
	logged->leader = leader;
	logger_event(c->config.logger, LOGGER_DEBUG, "role-changed",
		     "role=%s term=%" PRIu64 " leader=%s", roles[c->raft.state],
		     term, name_of(c, leader).text);
}

void trace_message(const struct consensus *c, const struct raft_message *m)
{
	const struct raft_request_vote *request = &m->request_vote;
	const struct raft_request_vote_result *result = &m->request_vote_result;

	if (is_off(c->config.logger)) {
		return;
	}
	if (m->type == RAFT_REQUEST_VOTE) {
		logger_event(
			c->config.logger, LOGGER_DEBUG, "vote-requested",
			"kind=%s term=%llu voter=%s last_index=%llu last_term=%llu",
			vote_kind(request->pre_vote), request->term,
			name_of(c, m->server_id).text, request->last_log_index,
			request->last_log_term);
	} else if (m->type == RAFT_REQUEST_VOTE_RESULT) {
		logger_event(c->config.logger, LOGGER_DEBUG,
			     result->vote_granted ? "vote-granted"
						  : "vote-refused",
			     "kind=%s term=%llu candidate=%s",
			     vote_kind(result->pre_vote), result->term,
			     name_of(c, m->server_id).text);
	}
}

static void log_vote_result(const struct consensus *c,
			    const struct raft_message *m)
{
	const struct raft_request_vote_result *result = &m->request_vote_result;

	logger_event(c->config.logger, LOGGER_DEBUG, "vote-received",
		     "kind=%s term=%llu voter=%s granted=%s",
		     vote_kind(result->pre_vote), result->term,
		     name_of(c, m->server_id).text,
		     result->vote_granted ? "yes" : "no");
}

/* ---- Replication ------------------------------------------------------- */

void trace_append(const struct consensus *c, struct entry *const *entries,
		  size_t n)
{
	static const char *const types[] = {
		[ENTRY_COMMAND] = "command",
		[ENTRY_BARRIER] = "no-op",
		[ENTRY_CHANGE] = "configuration",
	};

	if (is_off(c->config.logger)) {
		return;
	}
	if (entries[0]->index <= entry_cache_last(&c->cache)) {
		logger_event(c->config.logger, LOGGER_DEBUG,
			     "entries-discarded",
			     "first=%" PRIu64 " last=%" PRIu64,
			     entries[0]->index, entry_cache_last(&c->cache));
	}
	for (size_t i = 0; i < n; i++) {
		logger_event(c->config.logger, LOGGER_DEBUG, "entry-appended",
			     "index=%" PRIu64 " term=%" PRIu64 " type=%s",
			     entries[i]->index, entries[i]->term,
			     types[entries[i]->type]);
	}
}

static void log_stored(const struct consensus *c, uint64_t id, uint64_t index)
{
	logger_event(c->config.logger, LOGGER_DEBUG, "entry-stored",
		     "index=%" PRIu64 " member=%s", index, name_of(c, id).text);
}

/* The answer to a heartbeat repeats the previous answer, and is left out. */
static void log_append_result(struct consensus *c, const struct raft_message *m)
{
	const struct raft_append_entries_result *result =
		&m->append_entries_result;
	struct consensus_peer *peer = send_find_peer(c, m->server_id);
	raft_index match;

	if (peer == NULL || raft_match_index(&c->raft, peer->id, &match) != 0) {
		return; /* This node does not lead that peer. */
	}
	if (result->rejected != 0 && result->rejected != peer->trace.rejected) {
		logger_event(c->config.logger, LOGGER_DEBUG, "append-rejected",
			     "index=%llu member=%s last_index=%llu",
			     result->rejected, name_of(c, peer->id).text,
			     result->last_log_index);
		peer->trace.rejected = result->rejected;
	} else if (result->rejected == 0 && match > 0 &&
		   match != peer->trace.match) {
		log_stored(c, peer->id, match);
		peer->trace.match = match;
	}
}

void trace_event(struct consensus *c, const struct raft_event *event)
{
	if (is_off(c->config.logger)) {
		return;
	}
	if (event->type == RAFT_PERSISTED_ENTRIES) {
		log_stored(c, c->config.id, event->persisted_entries.index);
	} else if (event->type == RAFT_RECEIVE) {
		const struct raft_message *m = event->receive.message;

		if (m->type == RAFT_REQUEST_VOTE_RESULT) {
			log_vote_result(c, m);
		} else if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
			log_append_result(c, m);
		}
	}
	log_role(c);
}

void trace_state(struct consensus *c)
{
	if (is_off(c->config.logger)) {
		return;
	}
	log_role(c);
	if (c->trace.commit != raft_commit_index(&c->raft)) {
		c->trace.commit = raft_commit_index(&c->raft);
		logger_event(c->config.logger, LOGGER_DEBUG, "entry-committed",
			     "index=%" PRIu64, c->trace.commit);
	}
}

/* The key comes last, because it may contain spaces and may be cut. */
void trace_change(const struct logger *logger, const struct store *store,
		  const struct event *event)
{
	char key[KEY_TEXT_MAX];

	if (is_off(logger) || event == NULL) {
		return;
	}
	(void)text_escape(key, sizeof(key), event->path, event->path_len,
			  TEXT_NAME);
	logger_event(logger, LOGGER_DEBUG, "change-applied",
		     "index=%" PRIu64 " revision=%" PRIu64 " op=%s key=%s",
		     store_applied_index(store), event->revision,
		     event_op_name(event->op), key);
}
