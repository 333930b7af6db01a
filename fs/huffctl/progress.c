/* The progress line and the signal handler; see progress.h. */
#include "fs/huffctl/progress.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "store/base/check.h"

#define ERASE_LINE "\r\033[K"

static atomic_bool interrupted;
static bool has_terminal;
static char shown[80]; /* The line on the terminal. */

static void signal_cb(int)
{
	interrupted = true;
}

void progress_begin(void)
{
	static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
	const struct sigaction action = {.sa_handler = signal_cb,
					 .sa_flags = (int)SA_RESETHAND};
	struct sigaction before;

	for (size_t i = 0; i < ARRAY_SIZE(signals); i++) {
		CHECK(sigaction(signals[i], NULL, &before) == 0);
		/* Leave an ignored signal ignored, as under nohup(1). */
		if (before.sa_handler != SIG_IGN) {
			CHECK(sigaction(signals[i], &action, NULL) == 0);
		}
	}
	(void)signal(SIGPIPE, SIG_IGN);
	(void)signal(SIGXFSZ, SIG_IGN);
	progress_enable();
}

void progress_enable(void)
{
	has_terminal = isatty(STDERR_FILENO);
}

int progress_report(const char *activity, double part, struct err *err)
{
	const int percent = (int)(MIN(part, 1) * 100);
	char line[sizeof(shown)];

	if (interrupted) {
		return FAIL_WITH(-EINTR, err, ERR_EXIT_FAILURE, "interrupted");
	}
	if (percent < 0) {
		(void)snprintf(line, sizeof(line), "%s...", activity);
	} else {
		(void)snprintf(line, sizeof(line), "%s: %d%%", activity,
			       percent);
	}
	if (has_terminal && strcmp(line, shown) != 0) {
		memcpy(shown, line, sizeof(shown));
		(void)fprintf(stderr, ERASE_LINE "%s", shown);
	}
	return 0;
}

void progress_erase(void)
{
	if (shown[0] != '\0') {
		(void)fputs(ERASE_LINE, stderr);
		shown[0] = '\0';
	}
}
