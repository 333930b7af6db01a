/*
 * huffctl: what an administrator does from outside a node.
 *
 * A table of subcommands, one function each. Those that there are look at the
 * files of a node that does not run, and change nothing.
 *
 * It links neither libuv nor libraft: it must work where a node cannot.
 *
 * Failure modes: each ends with the status that enum err_exit has for it, and a
 * line on stderr.
 * Thread: main.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "store/base/check.h"
#include "store/fsck/fsck.h"
#include "store/fsck/verify.h"
#include "store/store.h"

enum { PIECE_BYTES = 64 * 1024 * 1024 };

struct arguments {
	const char *data_dir; /* NULL: was not given. */
};

struct subcommand {
	const char *name;
	const char *what;
	int (*run)(const struct arguments *arguments); /* Exit status. */
};

static int run_check(const struct arguments *arguments);
static int run_dump(const struct arguments *arguments);
static int run_verify(const struct arguments *arguments);

static const struct subcommand subcommands[] = {
	{"check", "whether the records of its database fit together",
	 run_check},
	{"dump", "all records of its database, as text", run_dump},
	{"verify", "whether its files hold what was written to them",
	 run_verify},
};

/* The database of a node that is stopped. */
struct stopped {
	struct datadir datadir;
	struct store *store;
};

static int fail(const struct err *err)
{
	(void)fprintf(stderr, "huffctl: %s\n", err->text);
	return (int)err->exit_status;
}

/* ---- A node that is stopped ------------------------------------------ */

static void stopped_close(struct stopped *s)
{
	store_close(s->store);
	datadir_close(&s->datadir);
}

/* 0, or the exit status. */
static int look(struct datadir *datadir, const struct arguments *arguments)
{
	struct err err = {.text = ""};

	if (arguments->data_dir == NULL) {
		err_set(&err, ERR_EXIT_USAGE, "--data-dir is missing");
		return fail(&err);
	}
	return datadir_look(datadir, arguments->data_dir, &err) == 0
		       ? 0
		       : fail(&err);
}

/* 0, or the exit status. */
static int stopped_open(struct stopped *s, const struct arguments *arguments)
{
	const struct store_config config = {
		.dir = s->datadir.db,
		.read_only = true,
	};
	struct err err = {.text = ""};
	int status = look(&s->datadir, arguments);

	s->store = NULL;
	if (status != 0) {
		return status;
	}
	if (store_open(&s->store, &config, &err) != 0) {
		datadir_close(&s->datadir);
		return fail(&err);
	}
	return 0;
}

/* What the store says of a call of it that failed. */
static int fail_of_store(const struct stopped *s)
{
	struct err err;

	store_fault(s->store, &err);
	return fail(&err);
}

/* Nobody may take half of a text for all of it. */
static int end_output(int status)
{
	struct err err;

	if (fflush(stdout) == 0 && !ferror(stdout)) {
		return status;
	}
	err_set(&err, ERR_EXIT_FAILURE, "standard output: %s", strerror(errno));
	return fail(&err);
}

/* ---- Subcommands ----------------------------------------------------- */

/* A check_found_cb. */
static void print_finding(void *ctx, const char *record, const char *problem)
{
	(void)ctx;
	(void)printf("%s: %s\n", record, problem);
}

static int run_check(const struct arguments *arguments)
{
	struct check_counts counts;
	struct stopped s;
	int status = stopped_open(&s, arguments);

	if (status != 0) {
		return status;
	}
	if (check_run(s.store, print_finding, NULL, &counts) != 0) {
		status = end_output(fail_of_store(&s));
	} else {
		(void)printf(
			"%s: entry %" PRIu64 ", %" PRIu64 " inodes, %" PRIu64
			" names, %" PRIu64 " blocks, %" PRIu64
			" bytes: %" PRIu64 " findings\n",
			s.datadir.db, counts.index, counts.inodes, counts.names,
			counts.blocks, counts.bytes, counts.findings);
		status =
			end_output(counts.findings == 0 ? 0 : ERR_EXIT_CORRUPT);
	}
	stopped_close(&s);
	return status;
}

static int run_dump(const struct arguments *arguments)
{
	struct err err;
	struct stopped s;
	int status = stopped_open(&s, arguments);

	if (status != 0) {
		return status;
	}
	if (store_dump(s.store, STDOUT_FILENO) != 0) {
		store_fault(s.store, &err);
		if (err.text[0] == '\0') {
			err_set(&err, ERR_EXIT_FAILURE,
				"standard output: not all could be written");
		}
		status = fail(&err);
	}
	stopped_close(&s);
	return status;
}

static int verify_vote(const struct datadir *datadir,
		       struct datadir_state *state)
{
	struct err err = {.text = ""};
	struct vote *vote;
	bool torn;

	if (vote_look(&vote, datadir->vote, &torn, &err) != 0) {
		return fail(&err);
	}
	(void)printf("%s: term %" PRIu64 ", vote for %016" PRIx64 "%s\n",
		     datadir->vote, vote_term(vote), vote_voted_for(vote),
		     torn ? "; the next start mends one of its two copies"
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

	if (log_verify(&config, &state->log, &err) != 0) {
		return fail(&err);
	}
	(void)printf("%s: entries %" PRIu64 " to %" PRIu64 "\n", datadir->log,
		     state->log.first, state->log.last);
	return 0;
}

static int read_applied_index(const char *dir, uint64_t *out, struct err *err)
{
	const struct store_config config = {.dir = dir, .read_only = true};
	struct store *store;
	int rv = store_open(&store, &config, err);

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
		rv = store_verify_some(verify, PIECE_BYTES, &err);
	} while (rv > 0);
	store_verify_close(verify);
	if (rv == 0) {
		rv = read_applied_index(datadir->db, &state->applied_index,
					&err);
	}
	if (rv != 0) {
		return fail(&err);
	}
	(void)printf("%s: all records were read\n", datadir->db);
	return 0;
}

/* Looks at all of them, whatever is wrong with one. */
static int run_verify(const struct arguments *arguments)
{
	static int (*const verify[])(const struct datadir *datadir,
				     struct datadir_state *state) = {
		verify_vote,
		verify_log,
		verify_database,
	};
	struct datadir datadir = {.lock_fd = -1};
	int status = look(&datadir, arguments);
	struct datadir_state state = {0};
	struct err err = {.text = ""};
	int next;
	size_t i;

	if (status != 0) {
		return status;
	}
	(void)printf("%s: node %016" PRIx64 " of cluster %016" PRIx64 "\n",
		     datadir.path, datadir.node_id, datadir.cluster_id);
	for (i = 0; i < ARRAY_SIZE(verify); i++) {
		next = verify[i](&datadir, &state);
		status = status == 0 ? next : status;
	}
	if (status == 0 && datadir_check_state(&datadir, &state, &err) != 0) {
		status = fail(&err);
	}
	datadir_close(&datadir);
	return end_output(status);
}

/* ---- Command line ---------------------------------------------------- */

static int print_help(void)
{
	size_t i;

	(void)printf("Usage: huffctl COMMAND --data-dir DIR\n"
		     "\n"
		     "Looks at the data directory of a node that does not run."
		     "\n"
		     "\n"
		     "Commands:\n");
	for (i = 0; i < ARRAY_SIZE(subcommands); i++) {
		(void)printf("  %-6s  %s\n", subcommands[i].name,
			     subcommands[i].what);
	}
	(void)printf("\n"
		     "Options:\n"
		     "      --data-dir DIR  where the node keeps its data\n"
		     "  -h, --help          show this\n"
		     "  -V, --version       show the version\n"
		     "\n"
		     "Exit status: 0 nothing is wrong, 1 failed, 2 usage, "
		     "4 damaged, 5 of a newer\n"
		     "version, 6 the node runs.\n");
	return end_output(0);
}

static int print_version(void)
{
	(void)printf("huffctl %s\n", HUFFLERAFT_VERSION);
	return end_output(0);
}

static int usage(const char *format, const char *what)
{
	struct err err;

	err_set(&err, ERR_EXIT_USAGE, format, what);
	return fail(&err);
}

static int run(const char *name, const struct arguments *arguments)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(subcommands); i++) {
		if (strcmp(subcommands[i].name, name) == 0) {
			return subcommands[i].run(arguments);
		}
	}
	return usage("there is no command \"%s\"; see huffctl --help", name);
}

int main(int argc, char **argv)
{
	static const struct option options[] = {
		{"data-dir", required_argument, NULL, 'd'},
		{"help", no_argument, NULL, 'h'},
		{"version", no_argument, NULL, 'V'},
		{NULL, 0, NULL, 0},
	};
	struct arguments arguments = {.data_dir = NULL};
	int option;

	opterr = 0;
	while ((option = getopt_long(argc, argv, ":hV", options, NULL)) != -1) {
		switch (option) {
		case 'd':
			arguments.data_dir = optarg;
			break;
		case 'h':
			return print_help();
		case 'V':
			return print_version();
		case ':':
			return usage("%s needs a value", argv[optind - 1]);
		default:
			return usage("unknown option %s", argv[optind - 1]);
		}
	}
	if (argc - optind != 1) {
		return usage("%s; see huffctl --help",
			     argc == optind ? "no command" : "too many words");
	}
	return run(argv[optind], &arguments);
}
