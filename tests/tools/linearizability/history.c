/*
 * Whether a history of operations on files is linearizable: whether there is an
 * order of them, in which what had ended stands before what began after it,
 * that explains what each of them saw.
 *
 *   history [-n STEPS] [-m MEBIBYTES] FILE        FILE -: standard input
 *
 * -n, -m  what the search for the order of one group of keys may take: the
 *         number of its steps, and its memory. Beyond that it is undecided.
 *
 * A history is text, one operation a line, in any order:
 *
 *   BEGIN END CLIENT RESULT OPERATION KEY [ARGUMENT...]
 *
 * BEGIN and END are nanoseconds of one clock; END is - of what never ended.
 * CLIENT is a number. KEY is a file, or a lock. Empty lines and those that
 * begin with # are not looked at. At first there are no files, and no lock is
 * held.
 *
 *   OPERATION          RESULT besides ok    what it does
 *   set KEY TOKEN                           the value is TOKEN, nothing else
 *   empty KEY                               the value is empty
 *   touch KEY                               there is a file
 *   append KEY TOKEN                        TOKEN is behind the others; makes
 *                                           the file
 *   create KEY         exists               makes an empty file
 *   read KEY TOKEN...  none                 these are its tokens, in order
 *   unlink KEY         none
 *   rename KEY KEY2    none                 over what is there
 *   lock KEY           busy                 for this client alone
 *   share KEY          busy                 with others who share it
 *   unlock KEY
 *
 * A RESULT of all that change something is "maybe": it took effect between
 * BEGIN and END, or not at all; with END -, at any time after BEGIN, or never.
 * That is what is known of a call that timed out, and of one whose caller was
 * killed. "refused": it had no effect, and saw nothing.
 *
 * A token is written by one line only. A lock that its client may have lost is
 * unlocked by it, maybe.
 *
 * Exit status: 0 linearizable, 1 not, 2 could not be looked at, 3 undecided.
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
	const char *wrong;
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
		wrong = len > HISTORY_LINE_BYTES_MAX
				? "the line is too long"
				: history_add(history, line);
		if (wrong != NULL) {
			tool_die(0, "%s: line %zu: %s", path, number, wrong);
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
	static const char *const verdicts[] = {
		[HISTORY_RIGHT] = "linearizable",
		[HISTORY_WRONG] = "not linearizable",
		[HISTORY_UNDECIDED] = "undecided",
	};
	static const int statuses[] = {
		[HISTORY_RIGHT] = 0,
		[HISTORY_WRONG] = 1,
		[HISTORY_UNDECIDED] = 3,
	};
	struct history_limits limits = {
		.steps = STEPS_DEFAULT,
		.memo_bytes = (size_t)MEMO_DEFAULT_MIB << 20,
	};
	struct history *history = history_new();
	struct history_summary summary;
	enum history_verdict verdict;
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
	verdict = history_judge(history, &limits, stdout, &summary);
	(void)printf("%zu operations, %zu groups of keys, the largest %zu, %zu "
		     "wrong, %zu undecided, %" PRIu64 " steps: %s\n",
		     summary.events, summary.groups, summary.group_max,
		     summary.wrong, summary.undecided, summary.steps,
		     verdicts[verdict]);
	history_free(history);
	return statuses[verdict];
}
