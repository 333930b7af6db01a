/*
 * Checks whether a history of file and lock operations is linearizable.
 *
 *    history [-n STEPS] [-m MEBIBYTES] FILE        (FILE "-" is standard input)
 *
 * -n and -m limit the steps and the memory of the search in each partition (a
 * set of keys connected by renames). A partition that exceeds a limit is
 * reported as undecided. history.h defines the terms.
 *
 * The input has one operation per line, in any order:
 *
 *    INVOKE RESPONSE CLIENT RESULT OPERATION KEY [ARGUMENT...]
 *
 * INVOKE and RESPONSE are times in nanoseconds on one clock. RESPONSE is "-" if
 * the operation never returned. CLIENT is a number, and KEY names a file or a
 * lock. Empty lines and lines starting with # are ignored. Initially no file
 * exists and no lock is held.
 *
 *    OPERATION          RESULT besides ok  Meaning
 *    set KEY TOKEN                         replace the contents with TOKEN
 *    empty KEY                             replace the contents with nothing
 *    touch KEY                             create the file if it is missing
 *    append KEY TOKEN                      append TOKEN, creating the file
 *    create KEY         exists             create an empty file exclusively
 *    read KEY TOKEN...  none               the read returned these tokens
 *    unlink KEY         none               remove the file
 *    rename KEY KEY2    none               rename, replacing KEY2
 *    lock KEY           busy               take an exclusive lock
 *    share KEY          busy               take a shared lock
 *    unlock KEY                            release the lock
 *
 * "none" means that the file did not exist. Any operation may be "refused": it
 * had no effect and observed nothing. Any operation except read may be "maybe",
 * for example after a timeout or when its caller was killed: it took effect
 * between INVOKE and RESPONSE (at any time after INVOKE if RESPONSE is "-"), or
 * not at all.
 *
 * Each token may be written by only one line. A lock that its client may have
 * lost is recorded as a "maybe unlock" by that client.
 *
 * Exit status: 0 linearizable, 1 not linearizable, 2 error, 3 undecided.
 * Thread: main.
 */
#include "tests/tools/linearizability/history.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/tool.h"

enum {
	STEPS_DEFAULT = 20000000,
	MEMO_DEFAULT_MIB = 512,
	MEMO_MAX_MIB = 1 << 16,
};

static void read_history(struct history *history, const char *path)
{
	FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
	char *line = NULL;
	size_t size = 0;
	size_t number = 0;
	const char *error;
	ssize_t len;

	if (file == NULL) {
		tool_die(errno, "%s", path);
	}
	for (;;) {
		errno = 0;
		len = getline(&line, &size, file);
		if (len < 0) {
			break;
		}
		number++;
		error = len > HISTORY_LINE_BYTES_MAX
				? "the line is too long"
				: history_add(history, line);
		if (error != NULL) {
			tool_die(0, "%s: line %zu: %s", path, number, error);
		}
	}
	if (errno != 0) {
		tool_die(errno, "%s", path);
	}
	free(line);
	if (file != stdin) {
		(void)fclose(file); /* Only read. */
	}
}

int main(int argc, char **argv)
{
	static const char *const outcome_names[] = {
		[HISTORY_LINEARIZABLE] = "linearizable",
		[HISTORY_VIOLATION] = "not linearizable",
		[HISTORY_UNDECIDED] = "undecided",
	};
	static const int statuses[] = {
		[HISTORY_LINEARIZABLE] = 0,
		[HISTORY_VIOLATION] = 1,
		[HISTORY_UNDECIDED] = 3,
	};
	struct history_limits limits = {
		.steps = STEPS_DEFAULT,
		.memo_bytes = (size_t)MEMO_DEFAULT_MIB << 20,
	};
	struct history *history = history_new();
	struct history_summary summary;
	enum history_outcome outcome;
	int option;

	while ((option = getopt(argc, argv, "n:m:")) != -1) {
		if (option == 'n') {
			limits.steps = tool_number(optarg, 1, UINT64_MAX - 1);
		} else if (option == 'm') {
			limits.memo_bytes =
				(size_t)tool_number(optarg, 1, MEMO_MAX_MIB)
				<< 20;
		} else {
			optind = argc;
		}
	}
	if (argc - optind != 1) {
		tool_die(0, "usage: history [-n STEPS] [-m MEBIBYTES] FILE");
	}
	read_history(history, argv[optind]);
	outcome = history_check(history, &limits, stdout, &summary);
	(void)printf("%zu operations, %zu partitions (largest %zu), %zu "
		     "violations, %zu undecided, %" PRIu64 " steps: %s\n",
		     summary.ops, summary.partitions, summary.partition_max,
		     summary.violations, summary.undecided, summary.steps,
		     outcome_names[outcome]);
	history_free(history);
	return statuses[outcome];
}
