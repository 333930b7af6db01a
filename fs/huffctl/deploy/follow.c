/* Decides when a deployment makes an attempt, and when it reports. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/client/stream.h"
#include "fs/huffctl/deploy/edit.h"
#include "fs/huffctl/deploy/reports.h"
#include "fs/huffctl/output.h"
#include "store/base/thread.h"

enum {
	QUIET_MS = 1000,
	BURST_MAX_MS = 10 * 1000,
	RETRY_MS = 60 * 1000,
	UNAVAILABLE_RETRY_MS = 5000,
	WITHDRAW_S = 3,
};

/*
 * The wait before each retry of a blamed edit (deployment.h, rule 18). A
 * restart of huffctl begins the wait anew.
 */
static const uint64_t blame_waits_ms[RETRIES_MAX] = {60 * 1000UL,
						     3600 * 1000UL};

struct following {
	struct deployment *d;
	struct stream stream;
	bool is_watching;
	uint64_t attempt_ms;
	uint64_t burst_end_ms; /* UINT64_MAX outside a burst of changes. */
	uint64_t report_ms;    /* UINT64_MAX if the report is in place. */
	struct edit blamed;    /* The edit record after the last attempt. */
	uint64_t retry_ms;     /* UINT64_MAX if no retry is left. */
	bool has_outcome;
	bool report_fails;
};

/* Prints an error, with a prefix that sets its priority in the journal. */
static void log_error(const struct deployment *d, const char *text)
{
	const bool is_journal =
		getenv("JOURNAL_STREAM") != NULL && !isatty(STDERR_FILENO);

	output_note("%s%s: %s", is_journal ? "<3>" : "", d->directory, text);
}

static struct {
	pid_t parent;
	pid_t child;
	int channel; /* When it closes, the child withdraws the report. */
} withdrawal;

/*
 * Handles SIGTERM by waiting until the child has withdrawn the report. systemd
 * would complain of a child that outlasts the unit.
 */
static void await_withdrawal(int signal_number)
{
	if (getpid() == withdrawal.parent) {
		(void)shutdown(withdrawal.channel, SHUT_RDWR);
		(void)waitpid(withdrawal.child, NULL, 0);
	}
	(void)signal(signal_number, SIG_DFL);
	(void)raise(signal_number);
}

/*
 * Forks a child that removes the report however this process ends. The report
 * is an ephemeral file, but that alone would keep it until the node's session
 * ends.
 */
static void withdraw_at_exit(struct deployment *d)
{
	int alive[2];
	char byte;

	step_must_syscall(
		socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, alive),
		"create", "a socket");
	withdrawal.parent = getpid();
	withdrawal.channel = alive[1];
	withdrawal.child = step_must_syscall(fork(), "start", "a process");
	if (withdrawal.child != 0) {
		(void)close(alive[0]);
		(void)signal(SIGTERM, await_withdrawal);
		return;
	}
	(void)setsid();
	(void)signal(SIGTERM, SIG_IGN);
	(void)close(alive[1]);
	if (read(alive[0], &byte, 1) == 0 && d->source.mount[0] != '\0') {
		(void)alarm(WITHDRAW_S);
		(void)step_run(reports_withdraw, d, d->source.mount, NULL);
	}
	_exit(0);
}

/* Compares two errors without their digits: a check may print a time or PID. */
static bool is_same_problem(const char *a, const char *b)
{
	for (;; a++, b++) {
		a += strspn(a, "0123456789");
		b += strspn(b, "0123456789");
		if (*a != *b || *a == '\0') {
			return *a == *b;
		}
	}
}

/* Reads the edit record anew: deploy add or run --once may have changed it. */
static void schedule_retry(struct following *f)
{
	const struct edit edit = edit_load();

	if (!edit_is_blamed(&edit) || edit.retries >= RETRIES_MAX) {
		f->retry_ms = UINT64_MAX;
	} else if (f->retry_ms == UINT64_MAX ||
		   edit.contents != f->blamed.contents ||
		   edit.retries != f->blamed.retries) {
		f->retry_ms = clock_ms() + blame_waits_ms[edit.retries];
	}
	f->blamed = edit;
}

static void attempt(struct following *f)
{
	struct outcome *now = &f->d->outcome;
	const struct outcome last = *now;
	struct err err;
	bool is_transient;
	int rv;

	f->d->retries_due =
		clock_ms() >= f->retry_ms ? f->blamed.retries + 1U : 0;
	rv = attempt_run(f->d, &err);
	is_transient = rv != 0 && err.exit_status == ERR_EXIT_UNAVAILABLE;
	schedule_retry(f);
	if (now->digest == last.digest &&
	    is_same_problem(now->problem, last.problem)) {
		now->seen = last.seen;
		memcpy(now->problem, last.problem, ERR_TEXT_MAX);
	} else if (rv != 0) {
		log_error(f->d, now->problem);
	} else {
		output_note("%s has revision %" PRIu64 ".", f->d->directory,
			    now->deployed);
	}
	if (strcmp(now->notes, last.notes) != 0) {
		(void)fputs(now->notes, stderr);
	}
	f->has_outcome = true;
	f->attempt_ms =
		clock_ms() + (is_transient ? UNAVAILABLE_RETRY_MS : RETRY_MS);
	f->burst_end_ms = UINT64_MAX;
	f->report_ms = 0;
}

static void report(struct following *f)
{
	const bool has_failed = f->report_fails;
	struct err err;

	f->report_ms = UINT64_MAX;
	if (!f->is_watching || !f->stream.is_online) {
		return; /* An attempt follows when the node serves. */
	}
	f->report_fails =
		step_run(f->has_outcome ? reports_publish : reports_register,
			 f->d, f->d->source.mount, &err) != 0;
	if (f->report_fails) {
		f->report_ms = clock_ms() + UNAVAILABLE_RETRY_MS;
	}
	if (f->report_fails && !has_failed) {
		log_error(f->d, err.text);
	}
}

static void note_change(struct following *f)
{
	f->burst_end_ms = MIN(f->burst_end_ms, clock_ms() + BURST_MAX_MS);
	f->attempt_ms = MIN(clock_ms() + QUIET_MS, f->burst_end_ms);
}

static void handle(struct following *f, const struct event *event)
{
	const char *source = f->d->source.relative;
	const bool may_restrict_parent =
		event->op == EVENT_ATTRIB &&
		event_is_above(event, source, strlen(source));
	const bool affects_reports = event_affects(event, DEPLOY_REPORTS_DIR,
						   strlen(DEPLOY_REPORTS_DIR));

	if (event->op == 0 || may_restrict_parent ||
	    (affects_reports && f->d->is_held_back) ||
	    event_affects(event, source, strlen(source))) {
		note_change(f);
	} else if (affects_reports) {
		f->report_ms = MIN(f->report_ms, clock_ms() + QUIET_MS);
	}
}

static void watch(struct following *f)
{
	const uint64_t now_ms = clock_ms();
	const uint64_t until_ms = MAX(now_ms, MIN(f->attempt_ms, f->report_ms));
	const struct stream_scope scope = {.mount = f->d->source.mount,
					   .path = f->d->source.relative,
					   .other_path = DEPLOY_REPORTS_DIR};
	struct event_line line;
	struct err err;
	int rv;

	if (!f->is_watching) {
		rv = attempt_resolve(f->d, &err);
		output_check(rv == -ESHUTDOWN ? rv : 0, &err);
		f->is_watching = rv == 0 &&
				 stream_open(&f->stream, scope, -1, &err) == 0;
		if (f->is_watching) {
			note_change(f);
		} else {
			(void)poll(NULL, 0, QUIET_MS);
		}
		return;
	}
	output_check(stream_wait(&f->stream, (int)(until_ms - now_ms), &err),
		     &err);
	while ((rv = stream_next(&f->stream, &line, &err)) > 0) {
		handle(f, &line.event);
	}
	output_check(rv, &err);
}

void follow_source(struct deployment *d)
{
	struct following f = {
		.d = d, .burst_end_ms = UINT64_MAX, .retry_ms = UINT64_MAX};
	struct err err;

	place_lock(d, LOCK_RUN);
	withdraw_at_exit(d);
	place_lock(d, LOCK_ATTEMPT);
	if (attempt_resume(d, &err) != 0) {
		log_error(d, err.text);
	}
	place_unlock(d);
	for (;;) {
		watch(&f);
		if (clock_ms() >= f.attempt_ms) {
			attempt(&f);
		}
		if (clock_ms() >= f.report_ms) {
			report(&f);
		}
	}
}
