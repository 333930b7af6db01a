/*
 * Measures the put and get throughput and latency of an etcd server, for
 * comparison with huffleraft.
 *
 *    bench_etcd [-t SECONDS] [-j CLIENTS] PORT
 *
 * Each client has its own connection to 127.0.0.1:PORT and its own key, and
 * keeps one request in flight. All clients first put VALUE_LEN bytes, then get
 * them. Requests use the JSON gateway of the v3 API, so the figures include its
 * overhead. Gets are linearizable, which is etcd's default.
 *
 * Thread: main, and one thread per client.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "tests/bench/samples.h"
#include "tests/tools/tool.h"

enum {
	CLIENTS_MAX = 256,
	SECONDS_MAX = 3600,
	RESPONSE_MAX = 4096,
	/* A multiple of three needs no base64 padding. Zeros encode as 'A'. */
	VALUE_LEN = 102,
	VALUE_BASE64 = VALUE_LEN / 3 * 4,
};

struct client {
	unsigned number;
	bool puts; /* False for gets. */
	uint16_t port;
	uint64_t end_ns;
	struct samples samples;
	pthread_t thread;
};

static int dial(uint16_t port)
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons(port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK),
	};
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int one = 1;

	if (fd < 0 ||
	    connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0 ||
	    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one)) != 0) {
		tool_die(errno, "127.0.0.1:%u", port);
	}
	return fd;
}

static size_t make_request(char *out, size_t size, const struct client *client)
{
	char body[VALUE_BASE64 + 128];
	char value[VALUE_BASE64 + 1];
	char key[5];

	memset(value, 'A', VALUE_BASE64);
	value[VALUE_BASE64] = '\0';
	(void)snprintf(key, sizeof(key), "k%03u", client->number % 1000);
	/* The four characters are valid base64 for a three-byte key. */
	if (client->puts) {
		(void)snprintf(body, sizeof(body),
			       "{\"key\":\"%s\",\"value\":\"%s\"}", key, value);
	} else {
		(void)snprintf(body, sizeof(body), "{\"key\":\"%s\"}", key);
	}
	return (size_t)snprintf(out, size,
				"POST /v3/kv/%s HTTP/1.1\r\nHost: localhost\r\n"
				"Content-Type: application/json\r\n"
				"Content-Length: %zu\r\n\r\n%s",
				client->puts ? "put" : "range", strlen(body),
				body);
}

/*
 * Returns true if `buf` holds a complete response. Exits unless its status is
 * 200.
 */
static bool is_complete(char *buf, size_t len)
{
	char *end;
	const char *length;

	buf[len] = '\0';
	end = strstr(buf, "\r\n\r\n");
	if (end == NULL) {
		return false;
	}
	length = strcasestr(buf, "\r\nContent-Length: ");
	if (strncmp(buf, "HTTP/1.1 200", 12) != 0 || length == NULL) {
		tool_die(0, "unexpected response from etcd: %s", buf);
	}
	return len >= (size_t)(end + 4 - buf) + strtoul(length + 18, NULL, 10);
}

static void round_trip(int fd, const char *request, size_t len)
{
	char response[RESPONSE_MAX + 1];
	size_t have = 0;
	ssize_t n;

	if (send(fd, request, len, MSG_NOSIGNAL) != (ssize_t)len) {
		tool_die(errno, "send");
	}
	do {
		n = recv(fd, response + have, RESPONSE_MAX - have, 0);
		if (n <= 0) {
			tool_die(n < 0 ? errno : ECONNRESET, "recv");
		}
		have += (size_t)n;
	} while (!is_complete(response, have));
}

static void *client_run(void *arg)
{
	struct client *client = arg;
	char request[VALUE_BASE64 + 512];
	size_t len = make_request(request, sizeof(request), client);
	int fd = dial(client->port);
	uint64_t before_ns = tool_now_ns();
	uint64_t now_ns = before_ns;

	while (now_ns < client->end_ns) {
		round_trip(fd, request, len);
		now_ns = tool_now_ns();
		samples_add(&client->samples, now_ns - before_ns);
		before_ns = now_ns;
	}
	(void)close(fd); /* No request is in flight. */
	return NULL;
}

static void run(uint16_t port, bool puts, unsigned n, uint64_t duration_ns)
{
	static struct client clients[CLIENTS_MAX];
	struct samples all = {0};
	uint64_t began_ns = tool_now_ns();
	int rv;

	for (unsigned i = 0; i < n; i++) {
		clients[i] = (struct client){
			.number = i,
			.puts = puts,
			.port = port,
			.end_ns = began_ns + duration_ns,
		};
		rv = pthread_create(&clients[i].thread, NULL, client_run,
				    &clients[i]);
		if (rv != 0) {
			tool_die(rv, "pthread_create");
		}
	}
	for (unsigned i = 0; i < n; i++) {
		(void)pthread_join(clients[i].thread, NULL);
		samples_move(&all, &clients[i].samples);
	}
	printf("%-24s %7u %10.0f %8s %9.3f %9.3f\n",
	       puts ? "etcd: put 102 B" : "etcd: get 102 B", n,
	       (double)all.n * 1e9 / (double)(tool_now_ns() - began_ns), "",
	       samples_percentile_ms(&all, 50),
	       samples_percentile_ms(&all, 99));
	samples_fini(&all);
}

int main(int argc, char **argv)
{
	uint64_t duration_ns = UINT64_C(3000000000);
	unsigned clients = 1;
	uint16_t port;
	int option;

	while ((option = getopt(argc, argv, "t:j:")) != -1) {
		switch (option) {
		case 't':
			duration_ns = tool_number(optarg, 1, SECONDS_MAX) *
				      1000000000;
			break;
		case 'j':
			clients = (unsigned)tool_number(optarg, 1, CLIENTS_MAX);
			break;
		default:
			return 2;
		}
	}
	if (argc - optind != 1) {
		tool_die(0, "usage: bench_etcd [-t SECONDS] [-j CLIENTS] PORT");
	}
	port = (uint16_t)tool_number(argv[optind], 1, UINT16_MAX);
	run(port, true, clients, duration_ns);
	run(port, false, clients, duration_ns);
	return 0;
}
