/*
 * The commands check, dump and verify. They read the data directory of a
 * stopped node and never modify it.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/fsck/fsck.h"
#include "store/fsck/verify.h"
#include "store/store.h"

enum { VERIFY_STEP_BYTES = 64 * 1024 * 1024 };

static int open_store(struct store **out, const struct datadir *datadir,
		      struct err *err)
{
	const struct store_config config = {
		.dir = datadir->db,
		.read_only = true,
	};

	return store_open(out, &config, err);
}

static void print_finding(void *, const char *record, const char *problem)
{
	(void)printf("%s: %s\n", record, problem);
}

/* Opens the store, or exits. The process's exit unlocks the directory. */
static struct store *load(const char *path, struct datadir *datadir)
{
	struct store *store;
	struct err err;

	output_check(datadir_open_read_only(datadir, path, &err), &err);
	output_check(open_store(&store, datadir, &err), &err);
	return store;
}

int inspect_check(const struct arguments *args)
{
	struct datadir datadir;
	struct store *store = load(args->data_dir, &datadir);
	struct err err = {.text = ""};
	struct fsck_counts counts;

	if (fsck_run(store, print_finding, NULL, &counts) != 0) {
		store_fault(store, &err);
		output_die(err.exit_status, "%s", err.text);
	}
	(void)printf("%s: entry %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64
		     " names, %" PRIu64 " blocks, %" PRIu64 " bytes: %" PRIu64
		     " findings\n",
		     datadir.db, counts.index, counts.inodes, counts.names,
		     counts.blocks, counts.bytes, counts.findings);
	store_close(store);
	return counts.findings == 0 ? 0 : ERR_EXIT_CORRUPT;
}

int inspect_dump(const struct arguments *args)
{
	struct datadir datadir;
	struct store *store = load(args->data_dir, &datadir);
	struct err err = {.text = ""};

	if (store_dump(store, STDOUT_FILENO) != 0) {
		store_fault(store, &err);
		if (err.text[0] != '\0') {
			output_die(err.exit_status, "%s", err.text);
		}
		output_die(ERR_EXIT_FAILURE, "standard output: write failed");
	}
	store_close(store);
	return 0;
}

/* What verify has read so far. */
struct parts {
	struct datadir datadir;
	struct datadir_state state;
	struct log *log;
	uint64_t applied_term;
};

static int verify_address(struct parts *parts, struct err *err)
{
	return datadir_read_address(&parts->datadir, err);
}

static int verify_vote(struct parts *parts, struct err *err)
{
	const char *path = parts->datadir.vote;
	struct vote *vote;
	bool torn;
	int rv = vote_open_read_only(&vote, path, &torn, err);

	if (rv != 0) {
		return rv;
	}
	(void)printf("%s: term %" PRIu64 ", vote for %016" PRIx64 "%s\n", path,
		     vote_term(vote), vote_voted_for(vote),
		     torn ? "; the next start repairs one of its two copies"
			  : "");
	parts->state.vote_term = vote_term(vote);
	vote_close(vote);
	return 0;
}

static int verify_log(struct parts *parts, struct err *err)
{
	const struct log_config config = {
		.dir = parts->datadir.log,
		.synced = parts->datadir.synced,
	};
	struct datadir_state *state = &parts->state;
	enum entry_type type;
	int rv = log_open_read_only(&parts->log, &config, err);

	if (rv != 0) {
		return rv;
	}
	state->log.first = log_first(parts->log);
	state->log.last = log_last(parts->log);
	(void)log_entry_info(parts->log, state->log.last, &state->log.last_term,
			     &type);
	(void)printf("%s: entries %" PRIu64 " to %" PRIu64 "\n", config.dir,
		     state->log.first, state->log.last);
	return 0;
}

static int read_applied(struct parts *parts, struct err *err)
{
	struct store *store;
	int rv = open_store(&store, &parts->datadir, err);

	if (rv != 0) {
		return rv;
	}
	rv = store_read_applied(store, &parts->state.applied_index,
				&parts->applied_term);
	if (rv != 0) {
		store_fault(store, err);
	}
	store_close(store);
	return rv;
}

static int verify_database(struct parts *parts, struct err *err)
{
	struct store_verify *verify;
	int rv = store_verify_open(&verify, parts->datadir.db, err);

	if (rv != 0) {
		return rv;
	}
	do {
		rv = store_verify_step(verify, VERIFY_STEP_BYTES, err);
	} while (rv > 0);
	store_verify_close(verify);
	if (rv == 0) {
		rv = read_applied(parts, err);
	}
	if (rv == 0) {
		(void)printf("%s: all records were read\n", parts->datadir.db);
	}
	return rv;
}

/*
 * Fails if the file `quarantine` exists. The daemon would start, whatever that
 * file holds, but would serve nothing.
 */
static int verify_not_quarantined(struct parts *parts, struct err *err)
{
	char path[DATADIR_MARKER_MAX];
	char text[ERR_TEXT_MAX];
	const char *reason;
	int rv;

	datadir_quarantine_marker(parts->datadir.path, path);
	rv = file_read_text(path, text, sizeof(text));
	if (rv == -ENOENT) {
		return 0;
	}
	reason = rv == 0 ? text : strerror(-rv);
	return FAIL_WITH(-EBADMSG, err, ERR_EXIT_CORRUPT,
			 "%s: this node will not serve: %.*s", path,
			 (int)strcspn(reason, "\n"), reason);
}

/* Checks the vote, the log and the database against each other. */
static int verify_together(const struct parts *parts, struct err *err)
{
	const struct datadir *d = &parts->datadir;
	const uint64_t index = parts->state.applied_index;
	enum entry_type type;
	uint64_t term;

	/*
	 * Skip a Raft log that does not yet continue from an installed
	 * snapshot, because the next start resets it.
	 */
	if ((d->base_index == 0 || d->log_aligned) &&
	    log_entry_info(parts->log, index, &term, &type) == 0 &&
	    term != parts->applied_term) {
		return FAIL_WITH(
			-EBADMSG, err, ERR_EXIT_CORRUPT,
			"%s: does not belong to %s: they differ in entry %" PRIu64,
			d->db, d->log, index);
	}
	return datadir_check_state(d, &parts->state, err);
}

/* Verifies each part with the daemon's reader, continuing after an error. */
int inspect_verify(const struct arguments *args)
{
	static int (*const verify[])(struct parts *parts, struct err *err) = {
		verify_address,
		verify_vote,
		verify_log,
		verify_database,
		verify_not_quarantined,
	};
	struct parts parts = {.log = NULL};
	struct datadir *datadir = &parts.datadir;
	struct err err = {.text = ""};
	int status = 0;

	output_check(datadir_open_read_only(datadir, args->data_dir, &err),
		     &err);
	(void)printf("%s: node %016" PRIx64 " of cluster %016" PRIx64 "\n",
		     datadir->path, datadir->node_id, datadir->cluster_id);
	for (size_t i = 0; i < ARRAY_SIZE(verify); i++) {
		int next =
			verify[i](&parts, &err) == 0 ? 0 : output_error(&err);

		if (status == 0) {
			status = next;
		}
	}
	if (status == 0 && verify_together(&parts, &err) != 0) {
		status = output_error(&err);
	}
	log_close(parts.log);
	return status;
}
