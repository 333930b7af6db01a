/*
 * Forms a cluster from the nodes in --join; see formation.h. One round:
 *
 *   timer_cb() asks all nodes -> answer_cb() -> end_round() after the last
 */
#include "cluster/membership/formation.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <xxhash.h>

enum { ROUND_MS = 500 };

/* ---- The list ---------------------------------------------------------- */

int formation_check_list(const char *list, unsigned expected, const char *own,
			 struct err *err)
{
	char address[WIRE_TEXT];
	unsigned n = 0;

	for (const char *rest = list; *rest != '\0'; n++) {
		rest = join_split(rest, address);
		if (join_has(rest, address)) {
			err_set(err, ERR_EXIT_USAGE,
				"--bootstrap-expect: --join lists %s twice",
				address);
			return -EINVAL;
		}
	}
	if (expected > CONSENSUS_VOTERS_MAX) {
		err_set(err, ERR_EXIT_USAGE,
			"--bootstrap-expect: a cluster has at most %d voters",
			CONSENSUS_VOTERS_MAX);
	} else if (n != expected) {
		err_set(err, ERR_EXIT_USAGE,
			"--bootstrap-expect: --join must list exactly %u "
			"addresses, but lists %u; leave the option out on a "
			"node that joins an existing cluster",
			expected, n);
	} else if (!join_has(list, own)) {
		err_set(err, ERR_EXIT_USAGE,
			"--bootstrap-expect: --join does not list this node's "
			"address, %s; leave the option out on a node that "
			"joins an existing cluster",
			own);
	} else {
		return 0;
	}
	return -EINVAL;
}

static void read_list(struct formation *f)
{
	const char *own = f->join->identity->address;
	const char *rest = f->join->addresses;
	uint64_t digest = XXH3_64bits(own, strlen(own));

	/* Limit the count: a member's list has not been checked. */
	while (rest != NULL && *rest != '\0' &&
	       f->n_others < ARRAY_SIZE(f->others)) {
		struct formation_node *other = &f->others[f->n_others++];

		rest = join_split(rest, other->address);
		other->answer = -EINPROGRESS;
		digest += XXH3_64bits(other->address, strlen(other->address));
	}
	(void)snprintf(f->digest, sizeof(f->digest), "%016" PRIx64, digest);
}

/* ---- Rounds ------------------------------------------------------------ */

int formation_answer(const struct formation *f, const char *digest)
{
	const struct join *join = f->join;

	if (join->identity->cluster_id != 0 || join->adopt_job.running) {
		return -ENOTEMPTY;
	}
	if (f->expected == 0 || strcmp(digest, f->digest) != 0) {
		return -EXDEV;
	}
	if (join_is_dialled_by_other_cluster(join)) {
		return -EEXIST;
	}
	return join->replica->phase == REPLICA_RUNNING &&
			       !replica_is_halted(join->replica) &&
			       join_has_waited_for_dial(join)
		       ? 0
		       : -EAGAIN;
}

static bool is_in_round(const struct formation *f)
{
	for (unsigned i = 0; i < f->n_others; i++) {
		if (f->others[i].inquiry.connection != NULL) {
			return true;
		}
	}
	return false;
}

/* Returns why others[i] is not ready, or 0. */
static int obstacle(const struct formation *f, unsigned i)
{
	for (unsigned j = 0; f->others[i].answer == 0 && j < i; j++) {
		if (f->others[j].answer == 0 &&
		    f->others[j].inquiry.hello.node_id ==
			    f->others[i].inquiry.hello.node_id) {
			return -ENOTUNIQ;
		}
	}
	return f->others[i].answer;
}

/* Returns the address of the node that creates the cluster. */
static const char *creator(const struct formation *f)
{
	const char *lowest = f->join->identity->address;

	for (unsigned i = 0; i < f->n_others; i++) {
		if (strcmp(f->others[i].address, lowest) < 0) {
			lowest = f->others[i].address;
		}
	}
	return lowest;
}

static ON_LOOP void end_round(struct formation *f)
{
	bool all_ready = formation_answer(f, f->digest) == 0;
	bool found_cluster = f->join->identity->cluster_id != 0;

	for (unsigned i = 0; i < f->n_others; i++) {
		all_ready = all_ready && obstacle(f, i) == 0;
		found_cluster = found_cluster || obstacle(f, i) == -ENOTEMPTY;
	}
	f->join->paused = !found_cluster;
	if (all_ready && creator(f) == f->join->identity->address) {
		logger_event(f->join->replica->logger, LOGGER_INFO,
			     "bootstrapping", "nodes=%u", f->expected);
		CHECK(uv_timer_stop(&f->timer) == 0);
		f->join->paused = false;
		f->create_cb(f->ctx);
	}
}

static int screen_cb(struct inquiry *inquiry)
{
	const struct formation_node *other =
		CONTAINER_OF(inquiry, struct formation_node, inquiry);

	if (inquiry->hello.cluster_id != 0) {
		return -ENOTEMPTY;
	}
	return strcmp(inquiry->hello.address, other->address) == 0 ? 0
								   : -EREMCHG;
}

static void answer_cb(struct inquiry *inquiry, int answer)
{
	struct formation *f = inquiry->ctx;
	struct formation_node *other =
		CONTAINER_OF(inquiry, struct formation_node, inquiry);

	assert_on_loop();
	/* A node refuses a caller that has its own id with EINVAL. */
	other->answer = answer == -EINVAL ? -ENOTUNIQ : answer;
	if (answer == -ENOTEMPTY) {
		/* Join now, without waiting for the rest of the round. */
		join_resume_at(f->join, other->address);
	}
	replica_mark_changed(f->join->replica);
	if (!is_in_round(f)) {
		end_round(f);
	}
}

static void prepare_inquiry(struct formation *f, struct formation_node *other)
{
	other->inquiry = (struct inquiry){
		.replica = f->join->replica,
		.request = {.id = 1, .op = WIRE_MEMBER_EXPECT},
		.screen_cb = screen_cb,
		.done_cb = answer_cb,
		.ctx = f,
	};
	memcpy(other->inquiry.request.argument, f->digest, sizeof(f->digest));
}

static void timer_cb(uv_timer_t *timer)
{
	struct formation *f = CONTAINER_OF(timer, struct formation, timer);

	assert_on_loop();
	if (f->join->identity->cluster_id != 0) {
		f->join->paused = false;
	}
	if (is_in_round(f)) {
		for (unsigned i = 0; i < f->n_others; i++) {
			inquiry_expire(&f->others[i].inquiry);
		}
	} else if (f->join->identity->cluster_id != 0) {
		CHECK(uv_timer_stop(timer) == 0);
	} else if (f->n_others == 0) {
		end_round(f);
	} else {
		for (unsigned i = 0; i < f->n_others; i++) {
			inquiry_start(&f->others[i].inquiry,
				      f->others[i].address);
		}
	}
}

void formation_start(struct formation *f)
{
	const struct replica *r = f->join->replica;

	CHECK(uv_timer_init(&r->loop->uv, &f->timer) == 0);
	f->complete = f->expected == 0;
	if (f->complete) {
		return;
	}
	read_list(f);
	for (unsigned i = 0; i < f->n_others; i++) {
		prepare_inquiry(f, &f->others[i]);
	}
	f->join->paused = f->join->identity->cluster_id == 0;
	CHECK(uv_timer_start(&f->timer, timer_cb, 0, ROUND_MS) == 0);
}

void formation_stop(struct formation *f)
{
	for (unsigned i = 0; i < f->n_others; i++) {
		inquiry_cancel(&f->others[i].inquiry);
	}
	uv_close((uv_handle_t *)&f->timer, NULL);
}

/* ---- From the first entry until all nodes vote ------------------------- */

/*
 * Whether the Raft log shows that the cluster has served requests. Until then a
 * term has at most one command entry, in which the leader raises the cluster
 * version. Opening a session takes two more.
 */
static bool has_served(struct log *log)
{
	uint64_t command_term = 0;
	enum entry_type type;
	uint64_t term;

	if (log_first(log) > 1) {
		return true;
	}
	for (uint64_t i = 1; log_entry_info(log, i, &term, &type) == 0; i++) {
		if (type != ENTRY_COMMAND) {
			continue;
		}
		if (term == command_term) {
			return true;
		}
		command_term = term;
	}
	return false;
}

bool formation_is_incomplete(struct formation *f,
			     const struct consensus_view *view)
{
	unsigned voters = 0;

	if (f->complete || view->role == CONSENSUS_IDLE) {
		return false;
	}
	for (unsigned i = 0; i < view->n_members; i++) {
		voters += view->members[i].voter;
	}
	f->complete = has_served(f->join->replica->log);
	return !f->complete && voters < f->expected;
}

/* ---- The explanation in .health ---------------------------------------- */

struct obstacle_text {
	const char *cause;
	const char *remedy; /* "": the usual one of PROBLEM_UNJOINED. */
};

static struct obstacle_text describe(int error)
{
	static const struct {
		int error;
		struct obstacle_text text;
	} known[] = {
		{-EINPROGRESS, {"no answer yet", ""}},
		{-EAGAIN, {"it is starting", ""}},
		{-ENOTEMPTY, {"it has a cluster", ""}},
		{-EXDEV,
		 {"its --join or --bootstrap-expect differs",
		  "give all nodes the same values"}},
		{-EEXIST,
		 {"an existing cluster lists it as a member",
		  "add a member of that cluster to --join, and leave out "
		  "--bootstrap-expect"}},
		{-ENOTUNIQ,
		 {"it has the node ID of another entry",
		  "list each machine once, and copy no data directory"}},
		{-EREMCHG,
		 {"it advertises another address",
		  "make its --advertise and its entry in --join the same"}},
		{-EKEYREJECTED,
		 {"its token or certificate is not accepted",
		  JOIN_CREDENTIALS_REMEDY}},
		{-EPROTO, {"it speaks another protocol", "correct --join"}},
		{-CONNECTION_LOOKUP_FAILED,
		 {"the name lookup failed", "correct --join or the DNS"}},
		{-ECONNREFUSED, {"Connection refused", ""}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(known); i++) {
		if (known[i].error == error) {
			return known[i].text;
		}
	}
	return (struct obstacle_text){strerror(-error), JOIN_FIREWALL_REMEDY};
}

/* The remedy is that of the first obstacle that has one. */
static void append_obstacle(struct problem *out, const char *separator,
			    const char *node, int error)
{
	const struct obstacle_text text = describe(error);

	problem_append(out, "%s%s (%s)", separator, node, text.cause);
	if (out->advice[0] == '\0' && text.remedy[0] != '\0') {
		problem_advise(out, "for %s, %s", node, text.remedy);
	}
}

static ON_LOOP void explain_round(const struct formation *f,
				  struct problem *out)
{
	const int own = formation_answer(f, f->digest);
	const char *separator = "";

	problem_set(out, PROBLEM_UNJOINED,
		    "--bootstrap-expect %u is waiting for ", f->expected);
	for (unsigned i = 0; i < f->n_others; i++) {
		if (obstacle(f, i) != 0) {
			append_obstacle(out, separator, f->others[i].address,
					obstacle(f, i));
			separator = ", ";
		}
	}
	if (own != 0) {
		append_obstacle(out, separator, "this node", own);
	} else if (separator[0] == '\0') {
		problem_append(out, "%s to create the cluster", creator(f));
	}
}

static ON_LOOP bool is_connected_voter(const struct formation *f,
				       const struct consensus_view *view,
				       const char *address)
{
	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *member = &view->members[i];

		if (strcmp(member->address, address) == 0) {
			return member->voter &&
			       peers_is_up(f->join->replica->peers, member->id);
		}
	}
	return false;
}

bool formation_explain(struct formation *f, const struct consensus_view *view,
		       struct problem *out)
{
	const char *separator = "; it is waiting for ";

	if (f->join->paused) {
		explain_round(f, out);
		return true;
	}
	if (!formation_is_incomplete(f, view)) {
		return false;
	}
	problem_set(out, PROBLEM_UNJOINED,
		    "the new cluster serves once %u nodes vote", f->expected);
	for (unsigned i = 0; i < f->n_others; i++) {
		if (!is_connected_voter(f, view, f->others[i].address)) {
			problem_append(out, "%s%s", separator,
				       f->others[i].address);
			separator = ", ";
		}
	}
	return true;
}
