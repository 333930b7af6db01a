/*
 * Measures the throughput and latency of file operations on a mount.
 *
 *    bench_mount [-b] [-t SECONDS] [-p PID] [-j N,N...] [-o NAME,NAME...]
 *                DISK MOUNT
 *
 *    DISK   a directory on the disk that holds the daemon's data
 *    MOUNT  the directory to measure, on any file system
 *    -b     also measure each operation in DISK, without syncing, as a baseline
 *    -t     duration of each measurement
 *    -p     also report the CPU (100 % is one core) and memory of this daemon
 *    -j     thread counts
 *    -o     operations (see operations.h; default: all)
 *
 * Rates are also given as multiples of F, the rate of 4 KiB writes with
 * fdatasync() in DISK. F is the mean of one measurement before and one after.
 *
 * Thread: main.
 */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/bench/daemon_use.h"
#include "tests/bench/measurement.h"
#include "tests/tools/tool.h"

enum { THREAD_COUNTS_MAX = 8, SECONDS_MAX = 3600 };

struct row {
	struct measurement result;
	double baseline_per_second; /* The rate in DISK. */
	double cpu_percent;
	double memory_mib;
};

struct bench {
	const char *disk;
	const char *mount;
	uint64_t duration_ns;
	pid_t pid; /* 0 without -p. */
	unsigned thread_counts[THREAD_COUNTS_MAX];
	size_t thread_counts_len;
	struct bench_dir mounted;
	struct bench_dir local; /* In DISK, with -b. */
	bool baseline;
	bool wanted[OPERATIONS];
	struct row rows[OPERATIONS * THREAD_COUNTS_MAX];
	size_t rows_len;
};

static void run_row(struct bench *b, enum operation operation, unsigned threads)
{
	struct row *row = &b->rows[b->rows_len++];
	struct daemon_use before = {0};
	struct daemon_use after = {0};
	uint64_t begin_ns;

	row->result.operation = operation;
	row->result.threads = threads;
	if (b->baseline) {
		measurement_run(&row->result, &b->local, b->duration_ns);
		row->baseline_per_second = row->result.per_second;
	}
	if (b->pid != 0) {
		daemon_use_get(b->pid, &before);
	}
	begin_ns = tool_now_ns();
	measurement_run(&row->result, &b->mounted, b->duration_ns);
	if (b->pid != 0) {
		daemon_use_get(b->pid, &after);
	}
	row->cpu_percent = (after.cpu_seconds - before.cpu_seconds) * 100e9 /
			   (double)(tool_now_ns() - begin_ns);
	row->memory_mib = after.memory_mib;
}

static void run_rows(struct bench *b)
{
	unsigned most = 0;

	for (size_t i = 0; i < b->thread_counts_len; i++) {
		most = b->thread_counts[i] > most ? b->thread_counts[i] : most;
	}
	bench_dir_open(&b->mounted, b->mount, most);
	if (b->baseline) {
		bench_dir_open(&b->local, b->disk, most);
	}
	for (unsigned o = 0; o < OPERATIONS; o++) {
		for (size_t i = 0; i < b->thread_counts_len && b->wanted[o];
		     i++) {
			run_row(b, (enum operation)o, b->thread_counts[i]);
		}
	}
	bench_dir_close(&b->mounted);
	if (b->baseline) {
		bench_dir_close(&b->local);
	}
}

static void print_table(const struct bench *b, double sync_rate)
{
	struct daemon_use use;

	printf("%-10s %7s %10s %8s %9s %9s %9s", "operation", "threads",
	       "ops/s", "x F", "p50 ms", "p99 ms", "max ms");
	if (b->pid != 0) {
		printf(" %6s %8s", "CPU %", "RSS MiB");
	}
	printf(b->baseline ? " %12s %8s\n" : "\n", "local ops/s", "ratio");
	for (size_t i = 0; i < b->rows_len; i++) {
		const struct row *row = &b->rows[i];
		const struct measurement *result = &row->result;

		printf("%-10s %7u %10.0f %8.2f %9.3f %9.3f %9.3f",
		       operation_name(result->operation), result->threads,
		       result->per_second, result->per_second / sync_rate,
		       result->p50_ms, result->p99_ms, result->max_ms);
		if (b->pid != 0) {
			printf(" %6.0f %8.1f", row->cpu_percent,
			       row->memory_mib);
		}
		if (b->baseline) {
			printf(" %12.0f %7.0f%%", row->baseline_per_second,
			       result->per_second * 100 /
				       row->baseline_per_second);
		}
		printf("\n");
	}
	if (b->pid != 0) {
		daemon_use_get(b->pid, &use);
		printf("\ndaemon: %.1f s of CPU, %.1f MiB, at most %.1f MiB\n",
		       use.cpu_seconds, use.memory_mib, use.memory_max_mib);
	}
}

static void parse_thread_counts(struct bench *b, char *list)
{
	char *rest = NULL;
	char *word;

	b->thread_counts_len = 0;
	for (word = strtok_r(list, ",", &rest); word != NULL;
	     word = strtok_r(NULL, ",", &rest)) {
		if (b->thread_counts_len == THREAD_COUNTS_MAX) {
			tool_die(0, "more than %d thread counts",
				 THREAD_COUNTS_MAX);
		}
		b->thread_counts[b->thread_counts_len++] =
			(unsigned)tool_number(word, 1, MEASUREMENT_THREADS_MAX);
	}
}

static void parse_operations(struct bench *b, char *list)
{
	char *rest = NULL;
	char *word;
	unsigned o;

	memset(b->wanted, 0, sizeof(b->wanted));
	for (word = strtok_r(list, ",", &rest); word != NULL;
	     word = strtok_r(NULL, ",", &rest)) {
		for (o = 0; o < OPERATIONS; o++) {
			if (strcmp(word, operation_name((enum operation)o)) ==
			    0) {
				break;
			}
		}
		if (o == OPERATIONS) {
			tool_die(0, "%s: no such operation", word);
		}
		b->wanted[o] = true;
	}
}

static void parse(struct bench *b, int argc, char **argv)
{
	int option;

	while ((option = getopt(argc, argv, "bt:p:j:o:")) != -1) {
		switch (option) {
		case 'b':
			b->baseline = true;
			break;
		case 't':
			b->duration_ns = tool_number(optarg, 1, SECONDS_MAX) *
					 1000000000;
			break;
		case 'p':
			b->pid = (pid_t)tool_number(optarg, 1, INT_MAX);
			break;
		case 'j':
			parse_thread_counts(b, optarg);
			break;
		case 'o':
			parse_operations(b, optarg);
			break;
		default:
			exit(2);
		}
	}
	if (argc - optind != 2 || b->thread_counts_len == 0) {
		tool_die(0, "usage: bench_mount [-b] [-t SECONDS] [-p PID] "
			    "[-j N,N...] [-o NAME,NAME...] DISK MOUNT");
	}
	b->disk = argv[optind];
	b->mount = argv[optind + 1];
}

int main(int argc, char **argv)
{
	static struct bench bench = {
		.duration_ns = UINT64_C(2500000000),
		.thread_counts = {1, 8, 64},
		.thread_counts_len = 3,
	};
	struct measurement before = {0};
	struct measurement after = {0};
	double sync_rate;

	memset(bench.wanted, true, sizeof(bench.wanted));
	parse(&bench, argc, argv);
	measurement_run_sync(&before, bench.disk, bench.duration_ns);
	run_rows(&bench);
	measurement_run_sync(&after, bench.disk, bench.duration_ns);
	sync_rate = (before.per_second + after.per_second) / 2;
	printf("fdatasync of 4 KiB: F = %.0f/s (%.0f before, %.0f after); "
	       "p50 %.3f ms, p99 %.3f ms\n\n",
	       sync_rate, before.per_second, after.per_second, after.p50_ms,
	       after.p99_ms);
	print_table(&bench, sync_rate);
	return 0;
}
