/*
 * The commands check, dump and verify. They read the data directory of a
 * stopped node and never modify it.
 */
#include "cluster/huffctl/inspect.h"

#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/vote.h"
#include "cluster/huffctl/output.h"
#include "cluster/log/log.h"
#include "store/base/check.h"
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

static void print_finding(void *ctx, const char *record, const char *problem)
{
	(void)ctx;
	(void)printf("%s: %s\n", record, problem);
}

static int run_check(const struct datadir *datadir)
{
	struct err err = {.text = ""};
	struct fsck_counts counts;
	struct store *store;
	int status;

	if (open_store(&store, datadir, &err) != 0) {
		return output_error(&err);
	}
	if (fsck_run(store, print_finding, NULL, &counts) != 0) {
		store_fault(store, &err);
		status = output_error(&err);
	} else {
		(void)printf(
			"%s: entry %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64
			" names, %" PRIu64 " blocks, %" PRIu64
			" bytes: %" PRIu64 " findings\n",
			datadir->db, counts.index, counts.inodes, counts.names,
			counts.blocks, counts.bytes, counts.findings);
		status = counts.findings == 0 ? 0 : ERR_EXIT_CORRUPT;
	}
	store_close(store);
	return status;
}

static int run_dump(const struct datadir *datadir)
{
	struct err err = {.text = ""};
	struct store *store;
	int status = 0;

	if (open_store(&store, datadir, &err) != 0) {
		return output_error(&err);
	}
	if (store_dump(store, STDOUT_FILENO) != 0) {
		store_fault(store, &err);
		if (err.text[0] == '\0') {
			err_set(&err, ERR_EXIT_FAILURE,
				"standard output: write failed");
		}
		status = output_error(&err);
	}
	store_close(store);
	return status;
}

static int verify_vote(const struct datadir *datadir,
		       struct datadir_state *state)
{
	struct err err = {.text = ""};
	struct vote *vote;
	bool torn;

	if (vote_open_read_only(&vote, datadir->vote, &torn, &err) != 0) {
		return output_error(&err);
	}
	(void)printf("%s: term %" PRIu64 ", vote for %016" PRIx64 "%s\n",
		     datadir->vote, vote_term(vote), vote_voted_for(vote),
		     torn ? "; the next start repairs one of its two copies"
			  : "");
	state->vote_term = vote_term(vote);
	vote_close(vote);
	return 0;
}

static int verify_log(const struct datadir *datadir,
		      struct datadir_state *state)
{
	const struct log_config config = {
		.dir = datadir->log,
		.synced = datadir->synced,
	};
	struct err err = {.text = ""};
	struct log_range range;

	if (log_verify(&config, &range, &err) != 0) {
		return output_error(&err);
	}
	state->log.first = range.first;
	state->log.last = range.last;
	state->log.last_term = range.last_term;
	(void)printf("%s: entries %" PRIu64 " to %" PRIu64 "\n", datadir->log,
		     range.first, range.last);
	return 0;
}

static int read_applied_index(const struct datadir *datadir, uint64_t *out,
			      struct err *err)
{
	struct store *store;
	int rv = open_store(&store, datadir, err);

	if (rv != 0) {
		return rv;
	}
	rv = store_read_applied_index(store, out);
	if (rv != 0) {
		store_fault(store, err);
	}
	store_close(store);
	return rv;
}

static int verify_database(const struct datadir *datadir,
			   struct datadir_state *state)
{
	struct err err = {.text = ""};
	struct store_verify *verify;
	int rv = store_verify_open(&verify, datadir->db, &err);

	if (rv != 0) {
		return output_error(&err);
	}
	do {
		rv = store_verify_step(verify, VERIFY_STEP_BYTES, &err);
	} while (rv > 0);
	store_verify_close(verify);
	if (rv == 0) {
		rv = read_applied_index(datadir, &state->applied_index, &err);
	}
	if (rv != 0) {
		return output_error(&err);
	}
	(void)printf("%s: all records were read\n", datadir->db);
	return 0;
}

/* Verifies the vote, the log and the database, continuing after an error. */
static int run_verify(const struct datadir *datadir)
{
	static int (*const verify[])(const struct datadir *datadir,
				     struct datadir_state *state) = {
		verify_vote,
		verify_log,
		verify_database,
	};
	struct datadir_state state = {0};
	struct err err = {.text = ""};
	int status = 0;

	(void)printf("%s: node %016" PRIx64 " of cluster %016" PRIx64 "\n",
		     datadir->path, datadir->node_id, datadir->cluster_id);
	for (size_t i = 0; i < ARRAY_SIZE(verify); i++) {
		int next = verify[i](datadir, &state);

		status = status == 0 ? next : status;
	}
	if (status == 0 && datadir_check_state(datadir, &state, &err) != 0) {
		status = output_error(&err);
	}
	return status;
}

static int with_datadir(const char *path,
			int (*run)(const struct datadir *datadir))
{
	struct err err = {.text = ""};
	struct datadir datadir;
	int status;

	if (datadir_open_read_only(&datadir, path, &err) != 0) {
		return output_error(&err);
	}
	status = run(&datadir);
	datadir_close(&datadir);
	return status;
}

int inspect_check(const struct arguments *args)
{
	return with_datadir(args->data_dir, run_check);
}

int inspect_dump(const struct arguments *args)
{
	return with_datadir(args->data_dir, run_dump);
}

int inspect_verify(const struct arguments *args)
{
	return with_datadir(args->data_dir, run_verify);
}
