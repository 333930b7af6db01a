/*
 * Measures the least time that a replicated, durable write can take: three bare
 * processes exchange and sync one record.
 *
 *    bench_floor LOG SOCKET                       a follower
 *    bench_floor LOG SOCKET SOCKET MILLISECONDS   the leader
 *
 * Each SOCKET is the descriptor of a connection between the leader and a
 * follower. The leader sends a record to both followers, syncs it to its own
 * log meanwhile, and waits for the first acknowledgement. It repeats that for
 * the given time and prints the median duration in milliseconds. Like the Raft
 * log, LOG is filled with zeros beforehand, so that a sync writes no metadata.
 *
 * Thread: main.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum {
	RECORD_LEN = 200, /* About the log entry of a 100-byte write. */
	BATCH_MAX = 64,   /* In records. */
	PAGE_LEN = 4096,
	LOG_LEN = 256 * PAGE_LEN,
	FOLLOWERS = 2,
	DURATION_MS_MAX = 3600000,
};

struct log {
	int fd;
	off_t offset;
};

static void write_all(int fd, const void *buf, size_t len)
{
	if (write(fd, buf, len) != (ssize_t)len) {
		tool_die(errno, "write");
	}
}

static void log_open(struct log *log, const char *path)
{
	static const char page[PAGE_LEN];

	log->offset = 0;
	log->fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (log->fd < 0) {
		tool_die(errno, "%s", path);
	}
	/*
	 * Larger writes would create large folios, which take longer to sync.
	 */
	for (unsigned i = 0; i < LOG_LEN / PAGE_LEN; i++) {
		write_all(log->fd, page, sizeof(page));
	}
	if (fsync(log->fd) != 0) {
		tool_die(errno, "%s", path);
	}
}

static void log_append(struct log *log, const void *buf, size_t len)
{
	if (log->offset + (off_t)len > LOG_LEN) {
		log->offset = 0;
	}
	if (pwrite(log->fd, buf, len, log->offset) != (ssize_t)len ||
	    fdatasync(log->fd) != 0) {
		tool_die(errno, "cannot append to the log");
	}
	log->offset += (off_t)len;
}

/* Syncs all that has arrived at once, and answers with a byte per record. */
static void follow(struct log *log, int leader)
{
	static char buf[BATCH_MAX * RECORD_LEN];
	size_t pending_len = 0;
	ssize_t len;

	while ((len = read(leader, buf, sizeof(buf))) > 0) {
		log_append(log, buf, (size_t)len);
		pending_len += (size_t)len;
		write_all(leader, buf, pending_len / RECORD_LEN);
		pending_len %= RECORD_LEN;
	}
}

/* Waits for acknowledgements, and adds their number to `acknowledged`. */
static void receive(struct pollfd *followers, size_t *acknowledged)
{
	char buf[BATCH_MAX];

	if (poll(followers, FOLLOWERS, -1) < 0) {
		tool_die(errno, "poll");
	}
	for (unsigned i = 0; i < FOLLOWERS; i++) {
		ssize_t len;

		if (followers[i].revents == 0) {
			continue;
		}
		len = read(followers[i].fd, buf, sizeof(buf));
		if (len <= 0) {
			tool_die(0, "a follower has exited");
		}
		acknowledged[i] += (size_t)len;
	}
}

static void lead(struct log *log, struct pollfd *followers,
		 uint64_t duration_ns)
{
	static const char record[RECORD_LEN] = "record";
	size_t acknowledged[FOLLOWERS] = {0};
	struct samples samples = {0};
	uint64_t now_ns = tool_now_ns();
	uint64_t end_ns = now_ns + duration_ns;

	while (now_ns < end_ns) {
		uint64_t before_ns = now_ns;

		for (unsigned i = 0; i < FOLLOWERS; i++) {
			write_all(followers[i].fd, record, sizeof(record));
		}
		log_append(log, record, sizeof(record));
		while (MAX(acknowledged[0], acknowledged[1]) <= samples.n) {
			receive(followers, acknowledged);
		}
		now_ns = tool_now_ns();
		samples_add(&samples, now_ns - before_ns);
	}
	/* The next leader on these connections must find them empty. */
	while (MIN(acknowledged[0], acknowledged[1]) < samples.n) {
		receive(followers, acknowledged);
	}
	printf("%.4f\n", samples_percentile_ms(&samples, 50));
	samples_fini(&samples);
}

int main(int argc, char **argv)
{
	struct pollfd followers[FOLLOWERS];
	struct log log;

	if (argc != 3 && argc != 5) {
		tool_die(0, "usage: bench_floor LOG SOCKET "
			    "[SOCKET MILLISECONDS]");
	}
	log_open(&log, argv[1]);
	if (argc == 3) {
		follow(&log, (int)tool_number(argv[2], 0, INT_MAX));
		return 0;
	}
	for (unsigned i = 0; i < FOLLOWERS; i++) {
		followers[i] = (struct pollfd){
			.fd = (int)tool_number(argv[2 + i], 0, INT_MAX),
			.events = POLLIN,
		};
	}
	lead(&log, followers,
	     tool_number(argv[4], 1, DURATION_MS_MAX) * 1000000);
	return 0;
}
