/*
 * Reads a file in a loop and checks that it always holds one of the allowed
 * values. Tests use it to show that a replacement is atomic.
 *
 *    watch_value [-a] [-e] [-s] [-v] [-n READS] [-t SECONDS] FILE ALLOWED...
 *
 *    ALLOWED  files that each hold one allowed value
 *    -a       FILE may be absent
 *    -e       FILE may be empty
 *    -s       FILE must be seen empty at least once
 *    -v       every allowed value must be seen at least once
 *    -n       minimum number of reads (default: 1)
 *    -t       time limit (default: 60)
 *
 * Prints "watching" after the first read, and "enough" once -s, -v and -n are
 * satisfied. On SIGTERM, SIGINT or the time limit it reads once more, then
 * prints counts and a "wrong: ..." line for each kind of failure. "mixed" means
 * contents that match no allowed value.
 *
 * Exit status: 0 passed, 1 failed, 2 error.
 * Thread: main.
 */
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/tool.h"

enum { ALLOWED_MAX = 16, VALUE_MAX = 4 * 1024 * 1024, SHOWN_MAX = 32 };

struct allowed {
	char *bytes;
	size_t len;
	uint64_t times;
};

struct watch {
	const char *path;
	bool may_be_absent;
	bool may_be_empty;
	bool must_be_empty; /* At least once. */
	bool must_see_each;
	uint64_t reads_min;
	struct allowed allowed[ALLOWED_MAX];
	size_t n;
	char *buf; /* VALUE_MAX bytes. */
	uint64_t reads;
	uint64_t absent;
	uint64_t empty;
	uint64_t mixed;
	char first_mixed[SHOWN_MAX + 1];
	ssize_t first_mixed_len;
};

static volatile sig_atomic_t stop_requested;

static void stop_cb(int)
{
	stop_requested = 1;
}

static void read_once(struct watch *w)
{
	ssize_t len = tool_read_file(w->path, w->buf, VALUE_MAX);

	w->reads++;
	if (len == -ENOENT) {
		w->absent++;
		return;
	}
	if (len < 0) {
		tool_die((int)-len, "%s", w->path);
	}
	for (size_t i = 0; i < w->n; i++) {
		if (w->allowed[i].len == (size_t)len &&
		    memcmp(w->allowed[i].bytes, w->buf, (size_t)len) == 0) {
			w->allowed[i].times++;
			return;
		}
	}
	if (len == 0) {
		w->empty++;
	} else if (w->mixed++ == 0) {
		w->first_mixed_len = len;
		memcpy(w->first_mixed, w->buf,
		       len < SHOWN_MAX ? (size_t)len : SHOWN_MAX);
	}
}

/* Returns the first allowed value that was never read, or NULL. */
static const struct allowed *first_unseen(const struct watch *w)
{
	for (size_t i = 0; i < w->n; i++) {
		if (w->allowed[i].times == 0) {
			return &w->allowed[i];
		}
	}
	return NULL;
}

static bool has_seen_enough(const struct watch *w)
{
	return w->reads >= w->reads_min &&
	       (!w->must_be_empty || w->empty > 0) &&
	       (!w->must_see_each || first_unseen(w) == NULL);
}

/* Reports unmet -s, -v and -n requirements. Returns true if there are any. */
static bool report_unseen(const struct watch *w)
{
	const struct allowed *unseen =
		w->must_see_each ? first_unseen(w) : NULL;

	if (unseen != NULL) {
		printf("wrong: not seen: value%zu\n",
		       (size_t)(unseen - w->allowed) + 1);
	}
	if (w->must_be_empty && w->empty == 0) {
		printf("wrong: not seen: empty\n");
	}
	if (w->reads < w->reads_min) {
		printf("wrong: too few reads: %" PRIu64 " of %" PRIu64 "\n",
		       w->reads, w->reads_min);
	}
	return !has_seen_enough(w);
}

static int report(const struct watch *w)
{
	bool failed = report_unseen(w);

	printf("reads=%" PRIu64, w->reads);
	for (size_t i = 0; i < w->n; i++) {
		printf(" value%zu=%" PRIu64, i + 1, w->allowed[i].times);
	}
	printf(" absent=%" PRIu64 " empty=%" PRIu64 " mixed=%" PRIu64 "\n",
	       w->absent, w->empty, w->mixed);
	if (w->absent > 0 && !w->may_be_absent) {
		printf("wrong: absent\n");
		failed = true;
	}
	if (w->empty > 0 && !w->may_be_empty) {
		printf("wrong: empty\n");
		failed = true;
	}
	if (w->mixed > 0) {
		printf("wrong: mixed, %zd bytes: %s\n", w->first_mixed_len,
		       w->first_mixed);
		failed = true;
	}
	return failed ? 1 : 0;
}

static void load_allowed(struct watch *w, const char *path)
{
	struct allowed *allowed = &w->allowed[w->n];
	ssize_t len = tool_read_file(path, w->buf, VALUE_MAX);

	if (len < 0) {
		tool_die((int)-len, "%s", path);
	}
	allowed->bytes = malloc((size_t)len + 1);
	if (allowed->bytes == NULL) {
		tool_die(ENOMEM, "%s", path);
	}
	memcpy(allowed->bytes, w->buf, (size_t)len);
	allowed->len = (size_t)len;
	w->n++;
}

static uint64_t parse(struct watch *w, int argc, char **argv)
{
	uint64_t seconds = 60;
	int option;

	w->reads_min = 1;
	while ((option = getopt(argc, argv, "aesvn:t:")) != -1) {
		switch (option) {
		case 'a':
			w->may_be_absent = true;
			break;
		case 'e':
			w->may_be_empty = true;
			break;
		case 's':
			w->may_be_empty = true;
			w->must_be_empty = true;
			break;
		case 'v':
			w->must_see_each = true;
			break;
		case 'n':
			w->reads_min = tool_number(optarg, 1, UINT64_MAX);
			break;
		case 't':
			seconds = tool_number(optarg, 1, 3600);
			break;
		default:
			exit(2);
		}
	}
	if (argc - optind < 2 || argc - optind - 1 > ALLOWED_MAX) {
		tool_die(0, "usage: watch_value [-a] [-e] [-s] [-v] "
			    "[-n READS] [-t SECONDS] FILE ALLOWED...");
	}
	w->path = argv[optind];
	for (int i = optind + 1; i < argc; i++) {
		load_allowed(w, argv[i]);
	}
	return seconds;
}

int main(int argc, char **argv)
{
	static struct watch watch;
	struct sigaction action = {.sa_handler = stop_cb};
	bool enough = false;
	uint64_t end_ns;

	watch = (struct watch){.buf = malloc(VALUE_MAX)};
	if (watch.buf == NULL) {
		tool_die(ENOMEM, "watch");
	}
	end_ns = parse(&watch, argc, argv) * 1000000000 + tool_now_ns();
	if (sigaction(SIGTERM, &action, NULL) != 0 ||
	    sigaction(SIGINT, &action, NULL) != 0) {
		tool_die(errno, "sigaction");
	}
	read_once(&watch);
	printf("watching\n");
	(void)fflush(stdout);
	while (!stop_requested && tool_now_ns() < end_ns) {
		read_once(&watch);
		if (!enough && has_seen_enough(&watch)) {
			enough = true;
			printf("enough\n");
			(void)fflush(stdout);
		}
	}
	read_once(&watch);
	return report(&watch);
}
