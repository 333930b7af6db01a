/*
 * TCP without a network, behind libuv's calls.
 *
 *   uv_write()  -> chunks of a pipe, one pipe each way of a connection
 *   arrived()      the first chunk is due: read_cb at the other end
 *
 * Chunks come in order or not at all. A pipe over a link that is cut holds its
 * chunks; when nothing was acknowledged for UNACKNOWLEDGED_US its writer is
 * told that the connection timed out, and the other end hears nothing of it. An
 * end whose machine crashed is gone: the other one hears of it at once or, if
 * the power went, when it sends again and the machine is back.
 *
 * Thread: see sim.c.
 */
#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "cluster/net/tcp.h"
#include "store/base/check.h"
#include "tests/sim/sim_uv.h"

enum {
	WINDOW_BYTES = 1024 * 1024, /* Written, and not arrived. */
	UNACKNOWLEDGED_US = 10 * 1000 * 1000,
	LATENCY_MIN_US = 20,
	LATENCY_MAX_US = 200,
	SYN_RETRY_US = 1000 * 1000,
	READ_MAX = 64 * 1024,
};

struct sim_net sim_net;

struct chunk {
	struct chunk *next;
	uint64_t due_us;
	size_t len;
	size_t read;
	int end; /* Not bytes, but the end: UV_EOF or a UV error. */
	uint8_t bytes[];
};

/* One direction of a connection. */
struct pipe {
	struct connection *connection;
	unsigned to; /* Which end. */
	struct chunk *head;
	struct chunk *tail;
	size_t bytes;
	uint64_t held_since_us; /* By a cut; 0: it is not. */
	struct sim_event event;
};

struct connection {
	struct connection *next; /* Of all there are. */
	struct connection *prev;
	struct sim_tcp *ends[2]; /* NULL: closed, or crashed. */
	bool vanished[2];        /* Crashed without a word. */
	bool pending;            /* The acceptor has not seen it yet. */
	struct sim_event accept_event;
	struct sim_host *hosts[2];
	struct pipe pipes[2]; /* pipes[i] goes to end i. */
};

struct waiting_write {
	struct waiting_write *next;
	uv_write_t *request;
	const uint8_t *base;
	size_t len;
	int status;
};

struct sim_tcp {
	struct sim_tcp *next; /* Of the host's. */
	uv_tcp_t *handle;
	struct sim_host *host;
	bool listening;
	bool closing;
	bool gone; /* Its machine crashed. */
	uint16_t port;
	uv_connection_cb connection_cb;
	struct connection *accepted; /* To be taken by uv_accept(). */
	struct connection *connection;
	unsigned side;
	uv_alloc_cb alloc_cb;
	uv_read_cb read_cb;
	bool ended; /* read_cb was told of the end. */

	uv_connect_t *connecting;
	uint64_t connecting_since_us;
	struct sockaddr_in peer;
	struct sim_event connect_event;

	struct waiting_write *waiting; /* The window is full. */
	struct waiting_write **waiting_end;
	size_t waiting_bytes;
	struct waiting_write *written; /* Their callbacks are to come. */
	struct waiting_write **written_end;
	struct sim_event written_event;
	struct sim_event close_event;
};

static struct connection *connections;
static unsigned connections_n;

static void arrived(struct sim_event *event);
static void take_waiting(struct sim_tcp *tcp);

static struct sim_tcp *tcp_of(const uv_handle_t *handle)
{
	return handle->u.reserved[0];
}

void sim_net_init(void)
{
	unsigned i;
	unsigned j;

	memset(&sim_net, 0, sizeof(sim_net));
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		for (j = 0; j < SIM_HOSTS_MAX; j++) {
			sim_net.delay_max_us[i][j] = LATENCY_MAX_US;
		}
	}
	connections = NULL;
	connections_n = 0;
}

static uint64_t latency_us(const struct sim_host *from,
			   const struct sim_host *to)
{
	return LATENCY_MIN_US +
	       sim_below(sim_net.delay_max_us[from->number][to->number]);
}

static bool is_cut(const struct sim_host *from, const struct sim_host *to)
{
	return sim_net.cut[from->number][to->number];
}

/* ---- Pipes -------------------------------------------------------------- */

/* The machine at the end gets it, when it is its turn. */
static void plan_arrival(struct pipe *pipe)
{
	struct connection *c = pipe->connection;
	struct sim_tcp *to = c->ends[pipe->to];
	uint64_t due_us = pipe->head->due_us;

	sim_plan(&pipe->event, due_us > sim.now_us ? due_us - sim.now_us : 0,
		 arrived, to == NULL ? NULL : to->host);
}

static void append(struct pipe *pipe, struct chunk *chunk)
{
	struct connection *c = pipe->connection;
	uint64_t due_us = sim.now_us + latency_us(c->hosts[1 - pipe->to],
						  c->hosts[pipe->to]);

	if (pipe->head == NULL) {
		pipe->head = chunk;
	} else {
		pipe->tail->next = chunk;
		due_us = due_us < pipe->tail->due_us ? pipe->tail->due_us
						     : due_us;
	}
	pipe->tail = chunk;
	pipe->bytes += chunk->len;
	chunk->due_us = due_us;
	if (pipe->head == chunk) {
		plan_arrival(pipe);
	}
}

static void append_bytes(struct pipe *pipe, const uint8_t *bytes, size_t len)
{
	struct chunk *chunk = check_malloc(sizeof(*chunk) + len);

	*chunk = (struct chunk){.len = len};
	memcpy(chunk->bytes, bytes, len);
	append(pipe, chunk);
}

static void append_end(struct pipe *pipe, int end)
{
	struct chunk *chunk = check_calloc(1, sizeof(*chunk));

	chunk->end = end;
	append(pipe, chunk);
}

static void drop_head(struct pipe *pipe)
{
	struct chunk *chunk = pipe->head;

	pipe->head = chunk->next;
	pipe->bytes -= chunk->len;
	free(chunk);
}

static void empty(struct pipe *pipe)
{
	sim_cancel(&pipe->event);
	pipe->held_since_us = 0;
	while (pipe->head != NULL) {
		drop_head(pipe);
	}
}

/* Nobody is at either end any more. */
static void connection_free_if_done(struct connection *c)
{
	unsigned i;

	if (c->ends[0] != NULL || c->ends[1] != NULL) {
		return;
	}
	for (i = 0; i < 2; i++) {
		empty(&c->pipes[i]);
	}
	sim_cancel(&c->accept_event);
	if (c->prev != NULL) {
		c->prev->next = c->next;
	} else {
		connections = c->next;
	}
	if (c->next != NULL) {
		c->next->prev = c->prev;
	}
	connections_n--;
	free(c);
}

static struct connection *connection_new(struct sim_host *dialler,
					 struct sim_host *acceptor)
{
	struct connection *c = check_calloc(1, sizeof(*c));
	unsigned i;

	c->hosts[0] = dialler;
	c->hosts[1] = acceptor;
	for (i = 0; i < 2; i++) {
		c->pipes[i].connection = c;
		c->pipes[i].to = i;
	}
	c->next = connections;
	if (connections != NULL) {
		connections->prev = c;
	}
	connections = c;
	connections_n++;
	return c;
}

/* The end hears that it is over. */
static void tell_end(struct sim_tcp *tcp, int status)
{
	if (tcp->ended || tcp->closing || tcp->read_cb == NULL) {
		return;
	}
	tcp->ended = true;
	tcp->read_cb((uv_stream_t *)tcp->handle, status, NULL);
}

static void deliver(struct sim_tcp *tcp, struct chunk *chunk)
{
	uv_buf_t buf = {0};
	size_t n = chunk->len - chunk->read;

	tcp->alloc_cb((uv_handle_t *)tcp->handle, READ_MAX, &buf);
	n = n < buf.len ? n : buf.len;
	memcpy(buf.base, chunk->bytes + chunk->read, n);
	chunk->read += n;
	tcp->read_cb((uv_stream_t *)tcp->handle, (ssize_t)n, &buf);
}

/* The link is cut: the chunk waits, and so does its writer, not for ever. */
static void hold(struct pipe *pipe)
{
	struct connection *c = pipe->connection;
	struct sim_tcp *writer = c->ends[1 - pipe->to];

	if (pipe->held_since_us == 0) {
		pipe->held_since_us = sim.now_us;
		sim_plan(&pipe->event, UNACKNOWLEDGED_US, arrived,
			 writer == NULL ? NULL : writer->host);
	} else if (sim.now_us - pipe->held_since_us >= UNACKNOWLEDGED_US) {
		empty(pipe);
		if (writer != NULL) {
			tell_end(writer, UV_ETIMEDOUT);
		}
	}
}

/* What is sent to nobody is answered by a reset, if a kernel is there. */
static void bounce(struct pipe *pipe)
{
	struct connection *c = pipe->connection;
	unsigned to = pipe->to;
	bool answers = !c->vanished[to] || c->hosts[to]->loop != NULL;

	if (!answers) {
		hold(pipe);
		return;
	}
	empty(pipe);
	if (c->ends[1 - to] != NULL) {
		append_end(&c->pipes[1 - to], UV_ECONNRESET);
	}
}

static void arrived(struct sim_event *event)
{
	struct pipe *pipe = CONTAINER_OF(event, struct pipe, event);
	struct connection *c = pipe->connection;
	struct sim_tcp *tcp = c->ends[pipe->to];
	struct chunk *chunk = pipe->head;
	int end = chunk->end;

	if (is_cut(c->hosts[1 - pipe->to], c->hosts[pipe->to])) {
		hold(pipe);
		return;
	}
	if (c->pending && pipe->to == 1) {
		sim_plan(&pipe->event, LATENCY_MAX_US, arrived, NULL);
		return;
	}
	if (tcp == NULL) {
		bounce(pipe);
		return;
	}
	pipe->held_since_us = 0;
	if (event->host != tcp->host) {
		plan_arrival(pipe); /* On the loop of the one it is for. */
		return;
	}
	if (end != 0) {
		empty(pipe); /* Nothing follows an end. */
		tell_end(tcp, end);
		return;
	}
	deliver(tcp, chunk);
	if (tcp->connection != c) {
		return; /* The reader closed it: all is gone. */
	}
	if (chunk->read == chunk->len) {
		drop_head(pipe);
	}
	if (pipe->head != NULL) {
		plan_arrival(pipe);
	}
	if (c->ends[1 - pipe->to] != NULL) {
		take_waiting(c->ends[1 - pipe->to]);
	}
}

void sim_net_healed(void)
{
	struct connection *c;
	unsigned i;

	for (c = connections; c != NULL; c = c->next) {
		for (i = 0; i < 2; i++) {
			if (c->pipes[i].held_since_us != 0) {
				c->pipes[i].held_since_us = 0;
				plan_arrival(&c->pipes[i]);
			}
		}
	}
}

/* ---- Writing ------------------------------------------------------------ */

static void written(struct sim_event *event)
{
	struct sim_tcp *tcp =
		CONTAINER_OF(event, struct sim_tcp, written_event);
	struct waiting_write *all = tcp->written;
	struct waiting_write *write;

	tcp->written = NULL;
	tcp->written_end = &tcp->written;
	while ((write = all) != NULL) {
		uv_write_t *request = write->request;
		int status = write->status;

		all = write->next;
		free(write);
		request->cb(request, status);
	}
}

static void note_written(struct sim_tcp *tcp, struct waiting_write *write,
			 int status)
{
	write->next = NULL;
	write->status = status;
	*tcp->written_end = write;
	tcp->written_end = &write->next;
	if (tcp->written_event.place == 0) {
		sim_plan(&tcp->written_event, 1, written, tcp->host);
	}
}

static void take_waiting(struct sim_tcp *tcp)
{
	struct connection *c = tcp->connection;
	struct waiting_write *write;

	while (!tcp->closing && (write = tcp->waiting) != NULL &&
	       c->pipes[1 - tcp->side].bytes < WINDOW_BYTES) {
		tcp->waiting = write->next;
		if (tcp->waiting == NULL) {
			tcp->waiting_end = &tcp->waiting;
		}
		tcp->waiting_bytes -= write->len;
		append_bytes(&c->pipes[1 - tcp->side], write->base, write->len);
		note_written(tcp, write, 0);
	}
}

int uv_write(uv_write_t *request, uv_stream_t *stream, const uv_buf_t bufs[],
	     unsigned n, uv_write_cb cb)
{
	struct sim_tcp *tcp = tcp_of((uv_handle_t *)stream);
	struct waiting_write *write;

	CHECK(n == 1 && !tcp->closing);
	if (tcp->connection == NULL || tcp->host->dying) {
		return UV_EPIPE;
	}
	request->handle = stream;
	request->cb = cb;
	write = check_calloc(1, sizeof(*write));
	write->request = request;
	write->base = (const uint8_t *)bufs[0].base;
	write->len = bufs[0].len;
	*tcp->waiting_end = write;
	tcp->waiting_end = &write->next;
	tcp->waiting_bytes += write->len;
	take_waiting(tcp);
	return 0;
}

size_t uv_stream_get_write_queue_size(const uv_stream_t *stream)
{
	return tcp_of((const uv_handle_t *)stream)->waiting_bytes;
}

/* ---- Making connections ------------------------------------------------- */

int uv_tcp_init(uv_loop_t *loop, uv_tcp_t *handle)
{
	struct sim_host *host = sim_uv_host(loop);
	struct sim_tcp *tcp = check_calloc(1, sizeof(*tcp));

	handle->loop = loop;
	handle->type = UV_TCP;
	handle->u.reserved[0] = tcp;
	tcp->handle = handle;
	tcp->host = host;
	tcp->waiting_end = &tcp->waiting;
	tcp->written_end = &tcp->written;
	tcp->next = host->tcps;
	host->tcps = tcp;
	host->handles++;
	return 0;
}

int uv_tcp_bind(uv_tcp_t *handle, const struct sockaddr *address,
		unsigned flags)
{
	(void)flags;
	tcp_of((uv_handle_t *)handle)->port =
		((const struct sockaddr_in *)(const void *)address)->sin_port;
	return 0;
}

int uv_listen(uv_stream_t *stream, int backlog, uv_connection_cb cb)
{
	struct sim_tcp *tcp = tcp_of((uv_handle_t *)stream);

	(void)backlog;
	tcp->listening = true;
	tcp->connection_cb = cb;
	return 0;
}

int uv_tcp_nodelay(uv_tcp_t *handle, int enable)
{
	(void)handle;
	(void)enable;
	return 0;
}

int uv_fileno(const uv_handle_t *handle, uv_os_fd_t *fd)
{
	(void)handle;
	(void)fd;
	return UV_EBADF;
}

/* 10.0.0.N is host N - 1. */
static struct sim_host *host_at(const struct sockaddr_in *address)
{
	uint32_t ip = ntohl(address->sin_addr.s_addr);
	uint32_t number = (ip & 0xff) - 1;

	return ip >> 8 == 10 << 16 && number < SIM_HOSTS_MAX
		       ? &sim.hosts[number]
		       : NULL;
}

static struct sim_tcp *find_listener(struct sim_host *host, uint16_t port)
{
	struct sim_tcp *tcp;

	for (tcp = host->tcps; tcp != NULL; tcp = tcp->next) {
		if (tcp->listening && !tcp->closing && !tcp->gone &&
		    tcp->port == port) {
			return tcp;
		}
	}
	return NULL;
}

static void connect_ended(struct sim_tcp *tcp, int status)
{
	uv_connect_t *request = tcp->connecting;

	tcp->connecting = NULL;
	request->cb(request, status);
}

static void accept_step(struct sim_event *event)
{
	struct connection *c =
		CONTAINER_OF(event, struct connection, accept_event);
	struct sim_tcp *dialler = c->ends[0];
	struct sim_tcp *listener =
		find_listener(c->hosts[1], dialler->peer.sin_port);

	c->pending = false;
	if (listener != NULL) {
		listener->accepted = c;
		listener->connection_cb((uv_stream_t *)listener->handle, 0);
		listener->accepted = NULL;
	}
	if (c->ends[1] == NULL) {
		append_end(&c->pipes[0], UV_ECONNRESET);
	}
}

static void connect_step(struct sim_event *event)
{
	struct sim_tcp *tcp =
		CONTAINER_OF(event, struct sim_tcp, connect_event);
	struct sim_host *to = host_at(&tcp->peer);
	struct connection *c;

	if (to == NULL || is_cut(tcp->host, to) || is_cut(to, tcp->host) ||
	    to->loop == NULL || to->paused || to->dying) {
		/* Off, or asleep, or not to be reached: it tries again. */
		if (to != NULL && to->loop == NULL && sim_chance(500)) {
			connect_ended(tcp, UV_ECONNREFUSED);
		} else {
			sim_plan(event, SYN_RETRY_US, connect_step, tcp->host);
		}
		return;
	}
	if (find_listener(to, tcp->peer.sin_port) == NULL) {
		connect_ended(tcp, UV_ECONNREFUSED);
		return;
	}
	c = connection_new(tcp->host, to);
	tcp->connection = c;
	tcp->side = 0;
	c->ends[0] = tcp;
	c->pending = true;
	sim_plan(&c->accept_event, latency_us(tcp->host, to), accept_step, to);
	connect_ended(tcp, 0);
}

int uv_tcp_connect(uv_connect_t *request, uv_tcp_t *handle,
		   const struct sockaddr *address, uv_connect_cb cb)
{
	struct sim_tcp *tcp = tcp_of((uv_handle_t *)handle);

	if (tcp->host->dying) {
		return UV_ENETDOWN;
	}
	request->handle = (uv_stream_t *)handle;
	request->cb = cb;
	tcp->connecting = request;
	memcpy(&tcp->peer, address, sizeof(tcp->peer));
	sim_plan(&tcp->connect_event,
		 LATENCY_MIN_US + sim_below(LATENCY_MAX_US), connect_step,
		 tcp->host);
	return 0;
}

int uv_accept(uv_stream_t *server, uv_stream_t *client)
{
	struct sim_tcp *listener = tcp_of((uv_handle_t *)server);
	struct sim_tcp *tcp = tcp_of((uv_handle_t *)client);
	struct connection *c = listener->accepted;

	if (c == NULL) {
		return UV_EAGAIN;
	}
	listener->accepted = NULL;
	c->ends[1] = tcp;
	tcp->connection = c;
	tcp->side = 1;
	return 0;
}

int uv_read_start(uv_stream_t *stream, uv_alloc_cb alloc_cb, uv_read_cb read_cb)
{
	struct sim_tcp *tcp = tcp_of((uv_handle_t *)stream);

	if (tcp->connection == NULL) {
		return UV_ENOTCONN;
	}
	tcp->alloc_cb = alloc_cb;
	tcp->read_cb = read_cb;
	return 0;
}

/* ---- Ends --------------------------------------------------------------- */

/* Lets go of the connection; the other end hears `word`, or nothing (0). */
static void leave(struct sim_tcp *tcp, int word, bool silently)
{
	struct connection *c = tcp->connection;

	if (c == NULL) {
		return;
	}
	tcp->connection = NULL;
	c->ends[tcp->side] = NULL;
	c->vanished[tcp->side] = silently;
	empty(&c->pipes[tcp->side]);
	/* What is on its way to nobody's loop is the network's own. */
	c->pipes[1 - tcp->side].held_since_us = 0;
	if (c->ends[1 - tcp->side] != NULL && word != 0) {
		append_end(&c->pipes[1 - tcp->side], word);
	}
	connection_free_if_done(c);
}

static void closed(struct sim_event *event)
{
	struct sim_tcp *tcp = CONTAINER_OF(event, struct sim_tcp, close_event);
	uv_handle_t *handle = (uv_handle_t *)tcp->handle;
	struct sim_tcp **at = &tcp->host->tcps;
	struct waiting_write *write;

	while ((write = tcp->waiting) != NULL) {
		tcp->waiting = write->next;
		note_written(tcp, write, UV_ECANCELED);
	}
	tcp->waiting_bytes = 0;
	written(&tcp->written_event);
	sim_cancel(&tcp->written_event);
	if (tcp->connecting != NULL) {
		sim_cancel(&tcp->connect_event);
		connect_ended(tcp, UV_ECANCELED);
	}
	while (*at != tcp) {
		at = &(*at)->next;
	}
	*at = tcp->next;
	tcp->host->handles--;
	if (handle->close_cb != NULL) {
		handle->close_cb(handle);
	}
	free(tcp);
}

bool sim_net_is_closing(const uv_handle_t *handle)
{
	return tcp_of(handle)->closing;
}

void sim_net_close(uv_handle_t *handle)
{
	struct sim_tcp *tcp = tcp_of(handle);

	tcp->closing = true;
	sim_cancel(&tcp->connect_event);
	leave(tcp, UV_EOF, false);
	sim_plan(&tcp->close_event, 1, closed, tcp->host);
}

void sim_net_crash(struct sim_host *host, bool silently)
{
	struct sim_tcp *tcp;

	for (tcp = host->tcps; tcp != NULL; tcp = tcp->next) {
		tcp->gone = true;
		leave(tcp, silently ? 0 : UV_ECONNRESET, silently);
	}
}

static void break_it(struct connection *c)
{
	unsigned i;

	for (i = 0; i < 2; i++) {
		empty(&c->pipes[i]);
		if (c->ends[i] != NULL) {
			append_end(&c->pipes[i], UV_ECONNRESET);
		}
	}
}

void sim_net_break_one(void)
{
	struct connection *c = connections;
	uint64_t n;

	if (c == NULL) {
		return;
	}
	for (n = sim_below(connections_n); n > 0; n--) {
		c = c->next;
	}
	break_it(c);
}

void sim_net_break_all_of(const struct sim_host *host)
{
	struct connection *c;

	for (c = connections; c != NULL; c = c->next) {
		if (c->hosts[0] == host || c->hosts[1] == host) {
			break_it(c);
		}
	}
}
