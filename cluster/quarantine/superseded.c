/* Detects that this node's cluster was replaced; see superseded.h. */
#include "cluster/quarantine/superseded.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ROUND_MS = 500, EVIDENCE_MAX = WIRE_TEXT + 64 };

static void format_id(uint64_t id, char out[WIRE_TEXT])
{
	(void)snprintf(out, WIRE_TEXT, "%016" PRIx64, id);
}

int superseded_answer(const struct superseded *s, const char *cluster)
{
	const struct replica *r = s->quarantine->replica;
	char former[WIRE_TEXT];

	format_id(r->datadir->former_cluster_id, former);
	if (r->datadir->origin != DATADIR_ORIGIN_RECOVER ||
	    strcmp(cluster, former) != 0) {
		return -ENOENT;
	}
	logger_event(r->logger, LOGGER_WARNING, "former-member-stopped",
		     "cluster=%s", former);
	return 0;
}

static int screen_cb(struct inquiry *inquiry)
{
	const uint64_t own =
		inquiry->replica->peers->config.identity->cluster_id;
	const uint64_t other = inquiry->hello.cluster_id;

	return other == 0 || other == own ? -ENOENT : 0;
}

static void done_cb(struct inquiry *inquiry, int answer)
{
	char evidence[EVIDENCE_MAX];

	assert_on_loop();
	if (answer == 0) {
		(void)snprintf(evidence, sizeof(evidence),
			       "%s was recovered as cluster %016" PRIx64,
			       inquiry->hello.address,
			       inquiry->hello.cluster_id);
		quarantine_enter(inquiry->ctx, QUARANTINE_SUPERSEDED, evidence);
	}
}

static ON_LOOP void ask(struct superseded *s, struct inquiry *inquiry,
			const char *address)
{
	const struct replica *r = s->quarantine->replica;

	*inquiry = (struct inquiry){
		.replica = r,
		.request = {.id = 1, .op = WIRE_MEMBER_SUPERSEDED},
		.screen_cb = screen_cb,
		.done_cb = done_cb,
		.ctx = s->quarantine,
	};
	format_id(r->peers->config.identity->cluster_id,
		  inquiry->request.argument);
	inquiry_start(inquiry, address);
}

void superseded_update(struct superseded *s)
{
	const struct replica *r = s->quarantine->replica;
	const uint64_t now_ms = uv_now(&r->loop->uv);
	const bool is_first = s->asked_ms == 0;

	if (r->peers->isolated != 0 || r->phase == REPLICA_STARTING ||
	    r->phase == REPLICA_CLOSING ||
	    (!is_first && now_ms - s->asked_ms < ROUND_MS)) {
		return;
	}
	s->asked_ms = now_ms;
	for (size_t i = 0; i < PEERS_MAX; i++) {
		const struct peer *peer = &r->peers->slots[i];

		inquiry_expire(&s->inquiries[i]);
		if (peer->is_member && peer->connection == NULL &&
		    (is_first || peer->error == -ENOTEMPTY) &&
		    s->inquiries[i].connection == NULL) {
			ask(s, &s->inquiries[i], peer->address);
		}
	}
}

void superseded_stop(struct superseded *s)
{
	for (size_t i = 0; i < PEERS_MAX; i++) {
		inquiry_cancel(&s->inquiries[i]);
	}
}
