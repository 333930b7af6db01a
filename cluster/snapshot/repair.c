/* Detects a corrupt database and requests its replacement; see repair.h. */
#include "cluster/snapshot/repair.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/raft/configuration.h"
#include "cluster/snapshot/install.h"

/* After this time without a leader, any member is asked for a snapshot. */
enum { REPAIR_LEADERLESS_MS = 3000 };

/* The empty database used during a repair. The next start removes it. */
#define PLACEHOLDER "stand-in.tmp"

/* ---- Opening ----------------------------------------------------------- */

static bool decode_members(const struct entry *change,
			   struct repair_hints_members *out)
{
	struct raft_configuration members;
	unsigned i;

	if (configuration_decode(change->data, change->len, true, &members) !=
	    0) {
		return false;
	}
	out->n = 0;
	for (i = 0; i < members.n && out->n < REPAIR_HINTS_MEMBERS_MAX; i++) {
		struct repair_hints_member *member = &out->members[out->n++];

		member->id = members.servers[i].id;
		(void)snprintf(member->address, sizeof(member->address), "%s",
			       configuration_address(&members.servers[i]));
	}
	raft_configuration_close(&members);
	return true;
}

/* Finds the newest configuration in the log. */
static OFF_LOOP bool find_members(struct log *log,
				  struct repair_hints_members *out)
{
	const uint64_t first = log_first(log);
	struct entry *entry;
	enum entry_type type;
	uint64_t term;
	size_t n;

	for (uint64_t index = log_last(log); index >= first; index--) {
		if (log_entry_info(log, index, &term, &type) == 0 &&
		    type == ENTRY_CHANGE &&
		    log_read(log, index, 1, 1, &entry, &n) == 0) {
			bool found = decode_members(entry, out);

			entry_unref(entry);
			return found;
		}
	}
	return false;
}

/*
 * Whether other members could send a snapshot. A configuration in the log is
 * never older than the saved members. Without either, --join has to name them.
 */
static OFF_LOOP bool has_other_members(struct repair *repair)
{
	const struct replica *r = repair->replica;
	struct repair_hints_members *known = &repair->known;

	if (r->datadir->cluster_id == 0) {
		return false;
	}
	if (!find_members(r->log, known) &&
	    repair_hints_load_members(r->datadir, known) != 0) {
		return repair->has_join_addresses;
	}
	for (unsigned i = 0; i < known->n; i++) {
		if (known->members[i].id != r->datadir->node_id) {
			return true;
		}
	}
	return false;
}

/* Detects an old copy of the database, or an empty one that RocksDB created. */
static bool ends_before_log(const struct replica *r, struct err *err)
{
	uint64_t applied_index = store_applied_index(r->store);
	uint64_t first = log_first(r->log);

	if (first <= applied_index + 1) {
		return false;
	}
	err_set(err, ERR_EXIT_CORRUPT,
		"%s: ends at entry %llu, but the log begins with %llu",
		r->datadir->db, (unsigned long long)applied_index,
		(unsigned long long)first);
	return true;
}

void repair_advise(const struct datadir *datadir, struct err *err)
{
	struct repair_hints_members members;

	if (repair_hints_load_members(datadir, &members) != 0 ||
	    members.n <= 1) {
		err_append(err, "; if only the history is damaged, huffctl "
				"recover keeps the present tree");
	}
}

/* Sets `needed` if the database is unusable and can be replaced. */
static OFF_LOOP int open_own_store(struct repair *repair, struct err *err)
{
	struct replica *r = repair->replica;
	int rv;

	repair->needed = repair_hints_is_corrupt(r->datadir, err) &&
			 has_other_members(repair);
	if (repair->needed) {
		return -EBADMSG;
	}
	/*
	 * Only warn: the Raft log or another member has the missing database's
	 * contents, or else the start fails later.
	 */
	if (r->datadir->cluster_id != 0 && access(r->datadir->db, F_OK) != 0) {
		logger_event(r->logger, LOGGER_WARNING, "database-missing",
			     "dir=%s", r->datadir->db);
	}
	rv = replica_open_store(r, r->datadir->db, err);
	if (rv == 0 && ends_before_log(r, err) && has_other_members(repair)) {
		replica_close_store(r);
		repair->needed = true;
		return -EBADMSG;
	}
	repair->needed = rv == -EBADMSG && has_other_members(repair);
	return rv;
}

/* Returns the term of the log's last entry, or 0 if the log is empty. */
static uint64_t last_term(const struct log *log)
{
	enum entry_type type;
	uint64_t term;

	return log_entry_info(log, log_last(log), &term, &type) == 0 ? term : 0;
}

static int check_state(const struct replica *r, struct err *err)
{
	const struct datadir_state state = {
		.vote_term = vote_term(r->vote),
		.log = {log_first(r->log), log_last(r->log), last_term(r->log)},
		.applied_index = store_applied_index(r->store),
	};

	return datadir_check_state(r->datadir, &state, err);
}

/*
 * Checks the vote and the Raft log before a repair. The core checks them only
 * against the new database, which is too late: by then the installation has
 * raised the term of a missing or old vote, and a missing log looks like one
 * that the snapshot has emptied.
 */
static int check_vote_and_log(const struct replica *r, struct err *err)
{
	const struct datadir *d = r->datadir;
	const uint64_t log_term = last_term(r->log);
	const uint64_t term = vote_term(r->vote);

	if (log_term == 0 &&
	    (d->base_index == 0 || log_first(r->log) != d->base_index + 1)) {
		return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
				 "%s: there are no entries", d->log);
	}
	/* Every member has seen a leader, so its term is at least 1. */
	if (term == 0 || term < log_term || term < d->base_term) {
		return FAIL_WITH(
			-EBADMSG, err, ERR_EXIT_CORRUPT,
			"%s: term %llu is older than the log or the database",
			d->vote, (unsigned long long)term);
	}
	return 0;
}

int repair_open_store(struct repair *repair, struct err *err)
{
	struct replica *r = repair->replica;
	char placeholder[DATADIR_PATH_MAX + sizeof(PLACEHOLDER)];
	int rv = open_own_store(repair, err);

	if (!repair->needed && rv == -EBADMSG) {
		repair_advise(r->datadir, err);
	}
	if (!repair->needed) {
		return rv == 0 ? check_state(r, err) : rv;
	}
	rv = check_vote_and_log(r, err);
	if (rv != 0) {
		return rv;
	}
	repair->reason = *err;
	logger_event(r->logger, LOGGER_ERROR, "database-damaged",
		     "reason=\"%s\"", err->text);
	(void)snprintf(placeholder, sizeof(placeholder), "%s/" PLACEHOLDER,
		       r->datadir->path);
	return replica_open_store(r, placeholder, err);
}

/* ---- Requesting a snapshot --------------------------------------------- */

void repair_begin(struct repair *repair)
{
	const struct repair_hints_members *known = &repair->known;
	struct peer_address members[REPAIR_HINTS_MEMBERS_MAX];
	struct replica *r = repair->replica;

	for (unsigned i = 0; i < known->n; i++) {
		members[i] = (struct peer_address){known->members[i].id,
						   known->members[i].address};
	}
	replica_begin_repair(r);
	peers_set_members(r->peers, members, known->n);
	repair->leader_seen_ms = uv_now(&r->loop->uv);
	logger_event(r->logger, LOGGER_WARNING, "repairing",
		     "members=%llu log=%llu-%llu", (unsigned long long)known->n,
		     (unsigned long long)log_first(r->log),
		     (unsigned long long)log_last(r->log));
}

/* Whether a transfer is alive. A sender may abandon one without saying so. */
static bool is_receiving(const struct repair *repair, uint64_t now_ms)
{
	const struct snapshot_receiver *r = repair->receiver;

	return r->active && (r->ended || now_ms - repair->received_ms <
						 WIRE_SNAPSHOT_TIMEOUT_MS);
}

void repair_on_status(struct repair *repair, const struct peer *peer,
		      const struct wire_status *status)
{
	struct replica *r = repair->replica;
	struct wire_message m = {.type = WIRE_SNAPSHOT_REQUEST};
	const uint64_t now_ms = uv_now(&r->loop->uv);

	if (r->phase != REPLICA_REPAIRING || r->removed) {
		return;
	}
	if (status->n_matches > 0) {
		/* Only a leader sends matches. */
		repair->leader_seen_ms = now_ms;
	} else if (now_ms - repair->leader_seen_ms < REPAIR_LEADERLESS_MS) {
		return;
	}
	if (!is_receiving(repair, now_ms)) {
		m.snapshot.index = install_repair_index(r);
		(void)peers_send(r->peers, peer->id, &m, NULL);
	}
}

bool repair_can_serve(const struct repair *repair, uint64_t index)
{
	return !replica_is_halted(repair->replica) &&
	       store_applied_index(repair->replica->store) >= index;
}

bool repair_accepts_removal(const struct repair *repair, uint64_t term)
{
	const struct replica *r = repair->replica;
	const uint64_t log_term = last_term(r->log);

	return term >= (log_term != 0 ? log_term : r->datadir->base_term);
}

/* ---- Saving the members ------------------------------------------------ */

static int save_work(struct job *job)
{
	struct repair *repair = CONTAINER_OF(job, struct repair, save_job);

	return repair_hints_save_members(repair->replica->datadir,
					 &repair->saved);
}

static void save_done(struct job *job, int rv)
{
	struct repair *repair = CONTAINER_OF(job, struct repair, save_job);

	if (rv != 0) {
		/* The next repair_save_members() then tries again. */
		memset(&repair->saved, 0, sizeof(repair->saved));
	}
	if (rv != 0 && rv != repair->save_error) {
		logger_event(repair->replica->logger, LOGGER_WARNING,
			     "members-not-saved", "reason=\"%s\"",
			     strerror(-rv));
	}
	repair->save_error = rv;
}

/* The node calls this every second, so a skipped change is saved later. */
void repair_save_members(struct repair *repair,
			 const struct consensus_view *view)
{
	struct repair_hints_members now = {.n = view->n_members};

	static_assert((int)CONSENSUS_MEMBERS_MAX <=
			      (int)REPAIR_HINTS_MEMBERS_MAX,
		      "all members fit");
	if (repair->save_job.running || view->changing ||
	    view->n_members == 0 || repair->replica->removed) {
		return;
	}
	for (unsigned i = 0; i < view->n_members; i++) {
		now.members[i].id = view->members[i].id;
		(void)snprintf(now.members[i].address,
			       sizeof(now.members[i].address), "%s",
			       view->members[i].address);
	}
	if (memcmp(&now, &repair->saved, sizeof(now)) != 0) {
		repair->saved = now;
		job_start(&repair->save_job, repair->replica->loop, save_work,
			  save_done);
	}
}
