/*
 * Measures the delay of events, and the memory of idle watchers.
 *
 *    bench_watch watch|inotify ROUNDS WRITER_MOUNT WATCHER_MOUNT
 *    bench_watch idle WATCHERS MOUNT DAEMON_PID
 *
 * The first form overwrites files on one mount, and prints the median and the
 * 99th percentile of the milliseconds from the return of write(2) to the event
 * on the other. An event that arrives before the return counts as 0.
 *
 * The second form prints by how many KiB the daemon's resident memory grows
 * while that many threads are blocked in read(2) on a .watch of their own.
 *
 * Thread: main, which starts one thread for each watcher.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <time.h>
#include <unistd.h>

#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum {
	FILES = 10, /* Used in turn, so that an event identifies its write. */
	COUNT_MAX = 100000,
	PAUSE_US = 20000, /* Between two writes, so that they are no burst. */
	SETTLE_US = 500000,
	EVENT_TIMEOUT_S = 60,
	STACK_BYTES = 256 * 1024,
};

/* A thread posts `arrived` for the first event on the file `awaited`. */
struct watcher {
	int fd;
	bool is_inotify;
	_Atomic int awaited; /* The file's number, or -1. */
	uint64_t arrival_ns;
	sem_t arrived;
};

static int open_in(const char *mount, const char *name, int flags)
{
	char path[PATH_MAX];
	int fd;

	(void)snprintf(path, sizeof(path), "%s/%s", mount, name);
	fd = open(path, flags | O_CLOEXEC, 0644);
	if (fd < 0) {
		tool_die(errno, "%s", path);
	}
	return fd;
}

/* Returns the time at which write(2) has returned. */
static uint64_t overwrite(const char *mount, int file)
{
	static const char value[100];
	const char name[] = {(char)('0' + file), '\0'};
	int fd = open_in(mount, name, O_WRONLY | O_CREAT | O_TRUNC);
	ssize_t len = write(fd, value, sizeof(value));
	uint64_t now_ns = tool_now_ns();

	if (len != sizeof(value) || close(fd) != 0) {
		tool_die(errno, "%s/%s", mount, name);
	}
	return now_ns;
}

static void note_event(struct watcher *w, const char *name)
{
	if (name[0] - '0' == w->awaited && name[1] == '\0') {
		w->awaited = -1;
		w->arrival_ns = tool_now_ns();
		(void)sem_post(&w->arrived);
	}
}

static void read_lines(struct watcher *w)
{
	FILE *stream = fdopen(w->fd, "r");
	char line[PATH_MAX];
	char *words[3];

	while (stream != NULL && fgets(line, sizeof(line), stream) != NULL) {
		if (tool_split(line, words, 3) == 3) {
			note_event(w, words[2]);
		}
	}
}

static void read_inotify(struct watcher *w)
{
	alignas(struct inotify_event) char buf[4096];
	ssize_t len;

	while ((len = read(w->fd, buf, sizeof(buf))) > 0) {
		for (char *at = buf; at < buf + len;) {
			const struct inotify_event *event = (void *)at;

			if (event->len > 0) {
				note_event(w, event->name);
			}
			at += sizeof(*event) + event->len;
		}
	}
}

static void *watcher_run(void *arg)
{
	struct watcher *w = arg;

	if (w->is_inotify) {
		read_inotify(w);
	} else {
		read_lines(w);
	}
	tool_die(errno, "the events have ended");
}

/* The watcher runs until the process exits. */
static void start_watcher(struct watcher *w, const char *mount, bool is_inotify)
{
	pthread_attr_t attr;
	pthread_t thread;
	int rv;

	w->is_inotify = is_inotify;
	w->awaited = -1;
	w->fd = is_inotify ? inotify_init1(IN_CLOEXEC)
			   : open_in(mount, ".watch", O_RDONLY);
	if (is_inotify && inotify_add_watch(w->fd, mount, IN_CLOSE_WRITE) < 0) {
		tool_die(errno, "inotify: %s", mount);
	}
	(void)sem_init(&w->arrived, 0, 0);
	(void)pthread_attr_init(&attr);
	(void)pthread_attr_setstacksize(&attr, STACK_BYTES);
	rv = pthread_create(&thread, &attr, watcher_run, w);
	if (rv != 0) {
		tool_die(rv, "pthread_create");
	}
	(void)pthread_attr_destroy(&attr);
}

static void wait_for_event(struct watcher *w)
{
	struct timespec deadline = {.tv_sec = time(NULL) + EVENT_TIMEOUT_S};

	if (sem_timedwait(&w->arrived, &deadline) != 0) {
		tool_die(errno, "no event has arrived");
	}
}

static void measure_delay(bool is_inotify, size_t rounds,
			  const char *writer_mount, const char *watcher_mount)
{
	static struct watcher w;
	struct samples samples = {0};

	for (int file = 0; file < FILES; file++) {
		(void)overwrite(writer_mount, file);
	}
	(void)usleep(SETTLE_US);
	start_watcher(&w, watcher_mount, is_inotify);
	for (size_t i = 0; i < rounds; i++) {
		int file = (int)(i % FILES);
		uint64_t return_ns;

		(void)usleep(PAUSE_US);
		w.awaited = file;
		return_ns = overwrite(writer_mount, file);
		wait_for_event(&w);
		samples_add(&samples, w.arrival_ns > return_ns
					      ? w.arrival_ns - return_ns
					      : 0);
	}
	printf("%.3f %.3f\n", samples_percentile_ms(&samples, 50),
	       samples_percentile_ms(&samples, 99));
	samples_fini(&samples);
}

static long resident_kib(const char *pid)
{
	char text[4096] = "";
	char path[PATH_MAX];
	const char *field;

	(void)snprintf(path, sizeof(path), "/proc/%s/smaps_rollup", pid);
	(void)tool_read_file(path, text, sizeof(text) - 1);
	field = strstr(text, "\nRss:");
	if (field == NULL) {
		tool_die(0, "%s has no Rss", path);
	}
	return strtol(field + strlen("\nRss:"), NULL, 10);
}

/* Each watcher first receives an event, which shows that it works. */
static void measure_memory(size_t count, const char *mount, const char *pid)
{
	static struct watcher watchers[COUNT_MAX];
	long before_kib;

	(void)overwrite(mount, 0);
	before_kib = resident_kib(pid);
	for (size_t i = 0; i < count; i++) {
		start_watcher(&watchers[i], mount, false);
		watchers[i].awaited = 0;
	}
	(void)overwrite(mount, 0);
	for (size_t i = 0; i < count; i++) {
		wait_for_event(&watchers[i]);
	}
	(void)usleep(SETTLE_US);
	printf("%ld\n", resident_kib(pid) - before_kib);
}

int main(int argc, char **argv)
{
	const char *mode = argc == 5 ? argv[1] : "";
	bool is_inotify = strcmp(mode, "inotify") == 0;

	if (strcmp(mode, "idle") == 0) {
		measure_memory(tool_number(argv[2], 1, COUNT_MAX), argv[3],
			       argv[4]);
	} else if (is_inotify || strcmp(mode, "watch") == 0) {
		measure_delay(is_inotify, tool_number(argv[2], 1, COUNT_MAX),
			      argv[3], argv[4]);
	} else {
		tool_die(0, "usage: bench_watch watch|inotify ROUNDS WRITER "
			    "WATCHER, or bench_watch idle WATCHERS MOUNT PID");
	}
	return 0;
}
