/*
 * Measures set and get through the library on a three-node cluster.
 *
 *    bench_library [-t SECONDS] DIRECTORY PORT PORT PORT
 *
 * DIRECTORY is on the disk to be measured. Each node runs in its own process,
 * and this process hosts the leader. Values of VALUE_LEN bytes are set and
 * read, first with one request in flight and then with OUTSTANDING.
 *
 * Thread: main. Callbacks run on the node's threads.
 */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cluster/huffleraft.h"
#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum {
	NODES = 3,
	OUTSTANDING = 64,
	VALUE_LEN = 128,
	READY_MS = 20000,
	SECONDS_MAX = 3600,
};

struct slot;

/* A library call to measure. */
struct call {
	const char *name;
	void (*begin)(struct slot *slot); /* Completes in done(). */
};

struct load {
	struct huffle_node *node;
	const struct call *call;
	uint64_t end_ns;
	pthread_mutex_t lock;
	pthread_cond_t over;
	unsigned active; /* `lock` protects this and the fields below. */
	int error;
	struct samples samples;
};

/* One request in flight. */
struct slot {
	struct load *load;
	char key[16];
	uint64_t began_ns;
};

static struct huffle_node *open_node(const char *directory, unsigned number,
				     const char *port)
{
	char error[HUFFLE_ERROR_MAX] = "";
	char data_dir[PATH_MAX];
	char listen[32];
	char name[16];
	struct huffle_config config = {
		.data_dir = data_dir,
		.name = name,
		.listen = listen,
		.bootstrap = number == 0,
	};
	struct huffle_node *node;

	(void)snprintf(data_dir, sizeof(data_dir), "%s/node%u", directory,
		       number);
	(void)snprintf(listen, sizeof(listen), "127.0.0.1:%.5s", port);
	(void)snprintf(name, sizeof(name), "n%u", number);
	if (huffle_open(&node, &config, error) != 0) {
		tool_die(0, "%s", error);
	}
	return node;
}

/* Runs a node in a child process until SIGTERM or the parent's exit. */
static void run_follower(const char *directory, unsigned number,
			 const char *port)
{
	struct huffle_node *node;
	sigset_t set;
	int caught;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGTERM);
	(void)sigprocmask(SIG_BLOCK, &set, NULL);
	(void)prctl(PR_SET_PDEATHSIG, SIGTERM);
	node = open_node(directory, number, port);
	(void)sigwait(&set, &caught); /* Cannot fail with a valid set. */
	huffle_close(node);
	_exit(0);
}

static void end(struct load *load, int error)
{
	pthread_mutex_lock(&load->lock);
	load->error = error != 0 ? error : load->error;
	load->active--;
	pthread_cond_signal(&load->over);
	pthread_mutex_unlock(&load->lock);
}

/* Records the latency and starts the next request, unless time is up. */
static void done(struct slot *slot, int status)
{
	struct load *load = slot->load;
	uint64_t now_ns = tool_now_ns();

	if (status != 0) {
		end(load, status);
		return;
	}
	pthread_mutex_lock(&load->lock);
	samples_add(&load->samples, now_ns - slot->began_ns);
	pthread_mutex_unlock(&load->lock);
	if (now_ns < load->end_ns) {
		slot->began_ns = now_ns;
		load->call->begin(slot);
	} else {
		end(load, 0);
	}
}

static void set_cb(void *ctx, int status)
{
	done(ctx, status);
}

static void set(struct slot *slot)
{
	char value[VALUE_LEN];
	int rv;

	memset(value, 'v', sizeof(value));
	rv = huffle_set_async(slot->load->node, slot->key, value, sizeof(value),
			      set_cb, slot);
	if (rv != 0) {
		end(slot->load, rv);
	}
}

static void get_cb(void *ctx, int status, const void *value, size_t len)
{
	(void)value;
	done(ctx, status == 0 && len != VALUE_LEN ? -EIO : status);
}

static void get(struct slot *slot)
{
	int rv = huffle_get_async(slot->load->node, slot->key, get_cb, slot);

	if (rv != 0) {
		end(slot->load, rv);
	}
}

static const struct call calls[] = {
	{"library: set 128 B", set},
	{"library: get 128 B", get},
};

static void run_load(struct huffle_node *node, const struct call *call,
		     unsigned outstanding, uint64_t duration_ns)
{
	static struct slot slots[OUTSTANDING];
	uint64_t began_ns = tool_now_ns();
	struct load load = {
		.node = node,
		.call = call,
		.end_ns = began_ns + duration_ns,
		.lock = PTHREAD_MUTEX_INITIALIZER,
		.over = PTHREAD_COND_INITIALIZER,
		.active = outstanding,
	};
	double per_second;

	for (unsigned i = 0; i < outstanding; i++) {
		slots[i].load = &load;
		slots[i].began_ns = tool_now_ns();
		(void)snprintf(slots[i].key, sizeof(slots[i].key), "key-%u", i);
		call->begin(&slots[i]);
	}
	pthread_mutex_lock(&load.lock);
	while (load.active > 0) {
		pthread_cond_wait(&load.over, &load.lock);
	}
	pthread_mutex_unlock(&load.lock);
	if (load.error != 0) {
		tool_die(-load.error, "%s", call->name);
	}
	per_second = (double)load.samples.n * 1e9 /
		     (double)(tool_now_ns() - began_ns);
	printf("%-24s %7u %10.0f %9.3f %9.3f\n", call->name, outstanding,
	       per_second, samples_percentile_ms(&load.samples, 50),
	       samples_percentile_ms(&load.samples, 99));
	samples_fini(&load.samples);
}

static struct huffle_node *open_cluster(const char *directory, char **ports,
					pid_t others[NODES - 1])
{
	struct huffle_node *node;
	char address[32];
	int rv;

	for (unsigned i = 1; i < NODES; i++) {
		others[i - 1] = fork(); /* Before any thread exists. */
		if (others[i - 1] == 0) {
			run_follower(directory, i, ports[i]);
		}
	}
	node = open_node(directory, 0, ports[0]);
	rv = huffle_wait(node, READY_MS);
	for (unsigned i = 1; i < NODES && rv == 0; i++) {
		uint64_t end_ns = tool_now_ns() + (uint64_t)READY_MS * 1000000;

		(void)snprintf(address, sizeof(address), "127.0.0.1:%.5s",
			       ports[i]);
		do { /* The node may not be listening or ready yet. */
			rv = huffle_join(node, address);
		} while ((rv == -ECONNREFUSED || rv == -EAGAIN) &&
			 tool_now_ns() < end_ns);
	}
	if (rv != 0) {
		tool_die(-rv, "cannot form the cluster");
	}
	return node;
}

int main(int argc, char **argv)
{
	uint64_t duration_ns = UINT64_C(3000000000);
	pid_t others[NODES - 1];
	struct huffle_node *node;
	const char *directory;
	int option;

	while ((option = getopt(argc, argv, "t:")) != -1) {
		if (option != 't') {
			return 2;
		}
		duration_ns = tool_number(optarg, 1, SECONDS_MAX) * 1000000000;
	}
	if (argc - optind != 1 + NODES) {
		tool_die(0, "usage: bench_library [-t SECONDS] DIRECTORY "
			    "PORT PORT PORT");
	}
	directory = argv[optind];
	node = open_cluster(directory, argv + optind + 1, others);
	printf("%-24s %7s %10s %9s %9s\n", "operation", "clients", "ops/s",
	       "p50 ms", "p99 ms");
	for (unsigned i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
		run_load(node, &calls[i], 1, duration_ns);
		run_load(node, &calls[i], OUTSTANDING, duration_ns);
	}
	huffle_close(node);
	for (unsigned i = 0; i < NODES - 1; i++) {
		(void)kill(others[i], SIGTERM);
		(void)waitpid(others[i], NULL, 0);
	}
	return 0;
}
