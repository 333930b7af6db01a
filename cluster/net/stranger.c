/*
 * Strangers: see stranger.h.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "cluster/net/stranger.h"
#include "store/base/check.h"

struct stranger *stranger_find(struct peers *peers, const struct link *link)
{
	struct stranger *stranger;

	DL_FOREACH (peers->strangers, stranger) {
		if (stranger->link == link) {
			return stranger;
		}
	}
	return NULL;
}

void stranger_remove(struct peers *peers, struct stranger *stranger)
{
	DL_DELETE(peers->strangers, stranger);
	peers->strangers_n--;
	free(stranger);
}

void stranger_turn_away(struct peers *peers, const char *why)
{
	peers->turned_away++;
	peers->turned_away_why = why;
	stranger_log_refused(peers);
}

void stranger_log_refused(struct peers *peers)
{
	uint64_t now_ms = uv_now(peers->config.uv);

	if (peers->turned_away == 0 ||
	    now_ms - peers->turned_away_ms < PEERS_TURNED_AWAY_MS) {
		return;
	}
	logger_event(peers->config.logger, LOGGER_WARNING, "connection-refused",
		     "address=unknown connections=%u reason=\"%s\"",
		     peers->turned_away, peers->turned_away_why);
	peers->turned_away = 0;
	peers->turned_away_ms = now_ms;
}

/* The oldest one has to go; of those who are not proved, if there are any. */
static void make_room(struct peers *peers) ON_LOOP;

static void make_room(struct peers *peers)
{
	struct stranger *stranger;

	DL_FOREACH (peers->strangers, stranger) {
		if (!stranger->link->is_up) {
			break;
		}
	}
	stranger = stranger == NULL ? peers->strangers : stranger;
	link_close(stranger->link, 0);
	stranger_remove(peers, stranger);
	stranger_turn_away(peers, "too many strangers");
}

void stranger_accept_cb(uv_stream_t *listener, int status)
{
	struct peers *peers = listener->data;
	struct stranger *stranger;
	struct link *link;

	assert_on_loop();
	if (status != 0 || peers->closing) {
		return;
	}
	link = link_accept(&peers->link_config, listener);
	if (link == NULL) {
		return;
	}
	if (peers->strangers_n >= PEERS_STRANGERS_MAX) {
		make_room(peers);
	}
	stranger = check_calloc(1, sizeof(*stranger));
	stranger->link = link;
	DL_APPEND(peers->strangers, stranger);
	peers->strangers_n++;
}

void stranger_ask(struct peers *peers, struct stranger *stranger,
		  const struct wire_member *request)
{
	if (stranger->asking || link_has_unsent(stranger->link)) {
		link_refuse(stranger->link, EPROTO,
			    "it asked before it had read its answer");
		return;
	}
	stranger->asking = true;
	peers->config.client_cb(peers->config.ctx, stranger->client, request);
}

void peers_answer_client(struct peers *peers, uint64_t client, uint64_t id,
			 int error)
{
	struct wire_message m = {.type = WIRE_MEMBER_ANSWER};
	struct stranger *stranger;

	m.member.id = id;
	m.member.error = (uint32_t)-error;
	DL_FOREACH (peers->strangers, stranger) {
		if (stranger->client == client) {
			stranger->asking = false;
			link_send(stranger->link, &m, NULL);
			return;
		}
	}
}
