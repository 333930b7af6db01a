/*
 * Checks that acknowledged changes survive crashes. `load` runs a random
 * workload and journals it, and `verify` compares the directory with the
 * journal.
 *
 *    loadcheck load [-j THREADS] [-t MILLISECONDS] [-S SEED] [-s] [-w]
 *                   JOURNAL DIR...
 *    loadcheck verify DIR JOURNAL
 *
 *    DIR...  the same directory on one or more mounts
 *    -s      sync every journal record, for tests that cut the machine's power
 *    -w      wait for a mount whose daemon has died to return
 *
 * Each load appends to the journal, so repeated rounds of load, crash and
 * verify check everything since the first round. Keep the journal on another
 * file system.
 *
 * Exit status: 0 passed, 1 failed, 2 error.
 * Thread: main.
 */
#include <errno.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "tests/tools/stress/load.h"
#include "tests/tools/stress/verify.h"
#include "tests/tools/tool.h"

enum { DURATION_MS_MAX = 24 * 3600 * 1000 };

[[noreturn]] static void usage(void)
{
	tool_die(0, "usage: loadcheck load [-j THREADS] [-t MILLISECONDS] "
		    "[-S SEED] [-s] [-w] JOURNAL DIR...\n"
		    "       loadcheck verify DIR JOURNAL");
}

static int load_main(int argc, char **argv)
{
	struct load_config config = {
		.seed = 1,
		.threads = 8,
		.duration_ms = 2000,
	};
	int option;

	while ((option = getopt(argc, argv, "j:t:S:sw")) != -1) {
		switch (option) {
		case 'j':
			config.threads = (unsigned)tool_number(
				optarg, 1, LOAD_THREADS_MAX);
			break;
		case 't':
			config.duration_ms = (unsigned)tool_number(
				optarg, 1, DURATION_MS_MAX);
			break;
		case 'S':
			config.seed = tool_number(optarg, 1, UINT64_MAX);
			break;
		case 's':
			config.sync_journal = true;
			break;
		case 'w':
			config.wait = true;
			break;
		default:
			usage();
		}
	}
	if (argc - optind < 2 || argc - optind > 1 + LOAD_DIRS_MAX) {
		usage();
	}
	config.journal = argv[optind];
	config.dirs = argv + optind + 1;
	config.dirs_n = (unsigned)(argc - optind - 1);
	return load_run(&config);
}

int main(int argc, char **argv)
{
	if (argc > 1 && strcmp(argv[1], "load") == 0) {
		return load_main(argc - 1, argv + 1);
	}
	if (argc == 4 && strcmp(argv[1], "verify") == 0) {
		return verify_run(argv[2], argv[3]);
	}
	usage();
}
