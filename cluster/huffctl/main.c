/*
 * huffctl, the administration tool. Its subcommands inspect the data directory
 * of a stopped node and never modify it.
 *
 * It links neither libuv nor libraft, because it must work where a node cannot
 * run. An error prints one line on stderr and exits with a status from enum
 * err_exit.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "store/base/check.h"
#include "store/fsck/fsck.h"
#include "store/fsck/verify.h"
#include "store/store.h"

enum { VERIFY_STEP_BYTES = 64 * 1024 * 1024 };

static int fail(const struct err *err)
{
	(void)fprintf(stderr, "huffctl: %s\n", err->text);
	return (int)err->exit_status;
}

static int usage(const char *format, const char *arg)
{
	struct err err;

	err_set(&err, ERR_EXIT_USAGE, format, arg);
	return fail(&err);
}

static int open_store(struct store **out, const struct datadir *datadir,
		      struct err *err)
{
	const struct store_config config = {
		.dir = datadir->db,
		.read_only = true,
	};

	return store_open(out, &config, err);
}

/* Returns `status`, or a failure if the output is incomplete. */
static int flush_output(int status)
{
	struct err err;

	if (fflush(stdout) == 0 && !ferror(stdout)) {
		return status;
	}
	err_set(&err, ERR_EXIT_FAILURE, "standard output: %s", strerror(errno));
	return fail(&err);
}

/* ---- Subcommands, which return the exit status ------------------------ */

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
		return fail(&err);
	}
	if (fsck_run(store, print_finding, NULL, &counts) != 0) {
		store_fault(store, &err);
		status = fail(&err);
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
		return fail(&err);
	}
	if (store_dump(store, STDOUT_FILENO) != 0) {
		store_fault(store, &err);
		if (err.text[0] == '\0') {
			err_set(&err, ERR_EXIT_FAILURE,
				"standard output: write failed");
		}
		status = fail(&err);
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
		return fail(&err);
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
		return fail(&err);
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
		return fail(&err);
	}
	do {
		rv = store_verify_step(verify, VERIFY_STEP_BYTES, &err);
	} while (rv > 0);
	store_verify_close(verify);
	if (rv == 0) {
		rv = read_applied_index(datadir, &state->applied_index, &err);
	}
	if (rv != 0) {
		return fail(&err);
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
		status = fail(&err);
	}
	return status;
}

/* ---- Command line ---------------------------------------------------- */

static const struct subcommand {
	const char *name;
	const char *summary;
	int (*run)(const struct datadir *datadir);
} subcommands[] = {
	{"check", "check that the database records are consistent", run_check},
	{"dump", "print all database records as text", run_dump},
	{"verify", "verify the checksums of the vote, log and database",
	 run_verify},
};

static int print_help(void)
{
	(void)printf("Usage: huffctl COMMAND --data-dir DIR\n"
		     "\n"
		     "Inspects the data directory of a stopped node.\n"
		     "\n"
		     "Commands:\n");
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		(void)printf("  %-6s  %s\n", subcommands[i].name,
			     subcommands[i].summary);
	}
	(void)printf(
		"\n"
		"Options:\n"
		"      --data-dir DIR  the node's data directory\n"
		"  -h, --help          show this help\n"
		"  -V, --version       show the version\n"
		"\n"
		"Exit status: 0 no problem found, 1 failure, 2 usage error, "
		"4 corrupt data,\n"
		"5 data from a newer version, 6 the node is running.\n");
	return flush_output(0);
}

static int run_subcommand(const struct subcommand *subcommand, const char *path)
{
	struct err err = {.text = ""};
	struct datadir datadir;
	int status;

	if (path == NULL) {
		return usage("%s is missing", "--data-dir");
	}
	if (datadir_open_read_only(&datadir, path, &err) != 0) {
		return fail(&err);
	}
	status = subcommand->run(&datadir);
	datadir_close(&datadir);
	return flush_output(status);
}

static int run(const char *name, const char *path)
{
	for (size_t i = 0; i < ARRAY_SIZE(subcommands); i++) {
		if (strcmp(subcommands[i].name, name) == 0) {
			return run_subcommand(&subcommands[i], path);
		}
	}
	return usage("unknown command \"%s\"; see huffctl --help", name);
}

int main(int argc, char **argv)
{
	static const struct option options[] = {
		{"data-dir", required_argument, NULL, 'd'},
		{"help", no_argument, NULL, 'h'},
		{"version", no_argument, NULL, 'V'},
		{NULL, 0, NULL, 0},
	};
	const char *path = NULL;
	int option;

	opterr = 0;
	while ((option = getopt_long(argc, argv, ":hV", options, NULL)) != -1) {
		switch (option) {
		case 'd':
			path = optarg;
			break;
		case 'h':
			return print_help();
		case 'V':
			(void)printf("huffctl %s\n", HUFFLERAFT_VERSION);
			return flush_output(0);
		case ':':
			return usage("%s needs a value", argv[optind - 1]);
		default:
			return usage("unknown option %s", argv[optind - 1]);
		}
	}
	if (argc - optind != 1) {
		return usage("%s; see huffctl --help",
			     argc == optind ? "no command"
					    : "too many arguments");
	}
	return run(argv[optind], path);
}
