/* Raises and saves the cluster version; see cluster_version.h. */
#include "cluster/replica/cluster_version.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "store/format/version.h"

void cluster_version_start(struct cluster_version *v)
{
	const struct replica *r = v->replica;

	v->identity->cluster_version = MAX(r->datadir->cluster_version,
					   store_cluster_version(r->store));
}

int cluster_version_bootstrap(struct cluster_version *v, struct err *err)
{
	const struct replica *r = v->replica;

	/* Only a cluster's creator has an entry without having saved a term. */
	if (log_last(r->log) != 1 || vote_term(r->vote) != 0) {
		return 0;
	}
	return datadir_set_cluster_version(r->datadir, CLUSTER_VERSION_NEWEST,
					   err);
}

int cluster_version_raise(struct cluster_version *v, unsigned version)
{
	const struct command command = {.type = COMMAND_RAISE_VERSION,
					.count = version};

	return replica_submit_command(v->replica, &command);
}

/* Makes cluster/net refuse older peers, even those that are connected. */
static ON_LOOP void enforce(struct cluster_version *v, unsigned version)
{
	struct replica *r = v->replica;

	if (version <= v->identity->cluster_version) {
		return;
	}
	v->identity->cluster_version = version;
	logger_event(r->logger, LOGGER_INFO, "cluster-version", "version=%u",
		     version);
	replica_mark_changed(r);
}

static int save_work(struct job *job)
{
	struct cluster_version *v =
		CONTAINER_OF(job, struct cluster_version, save_job);
	struct err err;

	return datadir_set_cluster_version(&v->datadir, v->saving, &err);
}

/* The version is enforced even if saving failed; the next update retries. */
static void save_done(struct job *job, int rv)
{
	struct cluster_version *v =
		CONTAINER_OF(job, struct cluster_version, save_job);
	struct replica *r = v->replica;

	assert_on_loop();
	if (rv == 0) {
		r->datadir->cluster_version = v->saving;
	} else if (rv != v->save_error) {
		logger_event(r->logger, LOGGER_WARNING,
			     "cluster-version-not-saved", "reason=\"%s\"",
			     strerror(-rv));
	}
	v->save_error = rv;
	if (r->phase != REPLICA_CLOSING) {
		enforce(v, v->saving);
	}
}

void cluster_version_update(struct cluster_version *v,
			    const struct consensus_view *view)
{
	struct replica *r = v->replica;
	const unsigned applied = store_cluster_version(r->store);
	const unsigned saved = r->datadir->cluster_version;
	const unsigned wanted = MAX(saved, CLUSTER_VERSION_OLDEST);

	enforce(v, saved);
	if (applied > saved && !v->save_job.running) {
		v->datadir = *r->datadir;
		v->saving = applied;
		job_start(&v->save_job, r->loop, save_work, save_done);
	}
	/* While the log is replayed, this may append a harmless duplicate. */
	if (wanted > applied && view->role == CONSENSUS_LEADER &&
	    v->raised_term != view->term &&
	    cluster_version_raise(v, wanted) == 0) {
		v->raised_term = view->term;
	}
}
