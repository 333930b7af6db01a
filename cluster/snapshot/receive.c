/*
 * The side that receives a checkpoint; see transfer.h. What arrives is given to
 * the pool as one piece of work at a time; given up while the pool works, it is
 * cleaned up when that is done.
 *
 * Thread: loop, but for the functions *_work().
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/file.h"
#include "cluster/snapshot/transfer_i.h"
#include "store/base/check.h"

enum {
	QUEUE_BYTES_MAX = 4 * TRANSFER_WINDOW_BYTES,
	/* Read at a time, of what is verified; then the sender hears of it. */
	VERIFY_BYTES = 32 * 1024 * 1024,
};

/* ---- The pool --------------------------------------------------------- */

static int close_file(struct receiving *r)
{
	int rv = 0;

	if (r->fd >= 0) {
		rv = fsync(r->fd) == 0 ? 0 : -errno;
		(void)close(r->fd);
		r->fd = -1;
	}
	return rv;
}

static int begin_dir(struct receiving *r)
{
	int rv = close_file(r);

	if (rv == 0) {
		rv = datadir_remove_db(r->dir);
	}
	rv = rv == -ENOENT ? 0 : rv;
	if (rv == 0 && mkdir(r->dir, 0700) != 0) {
		rv = -errno;
	}
	r->written = 0;
	return rv == 0 ? file_sync_parent(r->dir) : rv;
}

/* A file of RocksDB's, and nothing else: no path, no dot in front. */
static bool is_file_name(const char *name)
{
	size_t i;

	for (i = 0; name[i] != '\0'; i++) {
		if (strchr("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxy"
			   "z0123456789-_.",
			   name[i]) == NULL) {
			return false;
		}
	}
	return i > 0 && name[0] != '.' &&
	       i < sizeof(((struct arriving *)0)->name);
}

static int begin_file(struct receiving *r, const char *name)
{
	char path[DATADIR_PATH_MAX + 80];
	int rv = close_file(r);

	if (rv != 0) {
		return rv;
	}
	(void)snprintf(path, sizeof(path), "%s/%s", r->dir, name);
	r->offset = 0;
	r->fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC,
		     0600);
	return r->fd < 0 ? -errno : 0;
}

static int write_chunk(struct receiving *r, const struct arriving *a)
{
	int rv = r->fd < 0 ? -EPROTO
			   : file_write(r->fd, a->bytes, a->len, r->offset);

	if (rv == 0) {
		r->offset += a->len;
		r->written += a->len;
	}
	return rv;
}

static int finish_dir(struct receiving *r)
{
	char inside[DATADIR_PATH_MAX + 8];
	int rv = close_file(r);

	(void)snprintf(inside, sizeof(inside), "%s/x", r->dir);
	if (rv == 0) {
		rv = file_sync_parent(inside);
	}
	if (rv == 0) {
		rv = file_sync_parent(r->dir);
	}
	r->complete = rv == 0;
	return rv;
}

static int do_arriving(struct receiving *r, const struct arriving *a)
{
	switch (a->type) {
	case WIRE_CHECKPOINT_BEGIN:
		return begin_dir(r);
	case WIRE_CHECKPOINT_FILE:
		return begin_file(r, a->name);
	case WIRE_CHECKPOINT_CHUNK:
		return write_chunk(r, a);
	default:
		return finish_dir(r);
	}
}

static void write_work(uv_work_t *work)
{
	struct receiving *r = &((struct transfer *)work->data)->receiving;
	struct arriving *a;

	while ((a = r->taken) != NULL) {
		r->taken = a->next;
		if (r->rv == 0) {
			r->rv = do_arriving(r, a);
		}
		free(a);
	}
}

/* What the sender had may have rotted on its disk, or just now on this one. */
static void verify_work(uv_work_t *work)
{
	struct receiving *r = &((struct transfer *)work->data)->receiving;
	int rv = 0;

	if (r->verify == NULL) {
		rv = store_verify_open(&r->verify, r->dir, &r->err);
	}
	if (rv == 0) {
		rv = store_verify_step(r->verify, VERIFY_BYTES, &r->err);
		r->verified = rv == 0;
	}
	if (rv <= 0) {
		store_verify_close(r->verify);
		r->verify = NULL;
	}
	r->rv = rv < 0 ? rv : 0;
}

static void abandon_work(uv_work_t *work)
{
	struct receiving *r = &((struct transfer *)work->data)->receiving;

	store_verify_close(r->verify);
	r->verify = NULL;
	(void)close_file(r);
	(void)datadir_remove_db(r->dir); /* Else the next start will. */
}

/* ---- The loop --------------------------------------------------------- */

static void start_writing(struct transfer *t) ON_LOOP;

static void free_queue(struct receiving *r)
{
	struct arriving *a;

	while ((a = r->queue) != NULL) {
		r->queue = a->next;
		free(a);
	}
	r->queue_end = &r->queue;
	r->queue_bytes = 0;
}

static void ack(struct transfer *t, uint64_t peer, uint64_t stream,
		uint64_t size) ON_LOOP;

static void ack(struct transfer *t, uint64_t peer, uint64_t stream,
		uint64_t size)
{
	struct wire_message m = {.type = WIRE_CHECKPOINT_ACK};

	m.checkpoint.stream = stream;
	m.checkpoint.size = size;
	(void)peers_send(t->config.peers, peer, &m, NULL);
}

static void send_ack(struct transfer *t, uint64_t size) ON_LOOP;

static void send_ack(struct transfer *t, uint64_t size)
{
	const struct receiving *r = &t->receiving;
	const struct peer *peer = peers_find(t->config.peers, r->peer);

	if (peer != NULL && peer->epoch == r->epoch) {
		ack(t, r->peer, r->stream, size);
	}
}

static void abandon_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;

	assert_on_loop();
	(void)status;
	t->receiving.working = false;
	t->receiving.active = false;
}

static void abandon(struct transfer *t, int rv) ON_LOOP;

static void abandon(struct transfer *t, int rv)
{
	struct receiving *r = &t->receiving;

	free_queue(r);
	r->doomed = true;
	if (r->working) {
		return;
	}
	logger_event(t->config.logger, LOGGER_WARNING, "checkpoint-abandoned",
		     "peer=%016llx reason=\"%s\"", (unsigned long long)r->peer,
		     strerror(-rv));
	r->working = true;
	transfer_queue_work(t, &r->work, abandon_work, abandon_done_cb);
}

static void verify_done_cb(uv_work_t *work, int status) ON_LOOP;

static void start_verifying(struct transfer *t) ON_LOOP;

static void start_verifying(struct transfer *t)
{
	t->receiving.working = true;
	transfer_queue_work(t, &t->receiving.work, verify_work, verify_done_cb);
}

static void give_up(struct transfer *t, uint64_t why) ON_LOOP;

static void give_up(struct transfer *t, uint64_t why)
{
	struct receiving *r = &t->receiving;

	send_ack(t, why);
	abandon(t, r->rv != 0 ? r->rv : -ECONNRESET);
}

static void verify_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct receiving *r = &t->receiving;

	assert_on_loop();
	(void)status;
	r->working = false;
	if (r->rv == -EBADMSG || r->rv == -EOPNOTSUPP) {
		logger_event(t->config.logger, LOGGER_ERROR,
			     r->rv == -EBADMSG ? "checkpoint-damaged"
					       : "checkpoint-unsupported",
			     "peer=%016llx reason=\"%s\"",
			     (unsigned long long)r->peer, r->err.text);
		give_up(t, WIRE_ACK_DAMAGED);
	} else if (r->doomed || t->closing || r->rv != 0) {
		give_up(t, WIRE_ACK_END);
	} else if (!r->verified) {
		send_ack(t, r->written); /* It gets on. */
		start_verifying(t);
	} else {
		r->given = true;
		r->working = true; /* Until transfer_installed(). */
		t->config.arrived_cb(t->config.ctx);
	}
}

static void write_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct receiving *r = &t->receiving;

	assert_on_loop();
	(void)status;
	r->working = false;
	if (r->doomed || t->closing || r->rv != 0) {
		give_up(t, WIRE_ACK_END);
	} else if (r->complete) {
		start_verifying(t);
	} else {
		send_ack(t, r->written);
		start_writing(t);
	}
}

static void start_writing(struct transfer *t)
{
	struct receiving *r = &t->receiving;

	if (r->working || r->queue == NULL) {
		return;
	}
	r->taken = r->queue;
	r->queue = NULL;
	r->queue_end = &r->queue;
	r->queue_bytes = 0;
	r->working = true;
	transfer_queue_work(t, &r->work, write_work, write_done_cb);
}

void transfer_installed(struct transfer *t, int rv)
{
	struct receiving *r = &t->receiving;

	send_ack(t, WIRE_ACK_END);
	r->working = false;
	if (rv != 0) {
		abandon(t, rv);
	} else {
		r->active = false;
	}
}

static void enqueue(struct transfer *t, const struct wire_message *m) ON_LOOP;

static void enqueue(struct transfer *t, const struct wire_message *m)
{
	struct receiving *r = &t->receiving;
	size_t len = m->type == WIRE_CHECKPOINT_CHUNK ? m->data_len : 0;
	struct arriving *a = check_calloc(1, sizeof(*a) + len);

	a->type = m->type;
	a->len = len;
	if (len > 0) {
		memcpy(a->bytes, m->data, len);
	} else if (m->type == WIRE_CHECKPOINT_FILE) {
		/* is_file_name() said that it is shorter. */
		memcpy(a->name, m->checkpoint.name, sizeof(a->name) - 1);
	}
	*r->queue_end = a;
	r->queue_end = &a->next;
	r->queue_bytes += sizeof(*a) + len;
	start_writing(t);
}

static void on_begin(struct transfer *t, const struct peer *peer,
		     const struct wire_message *m) ON_LOOP;

static void on_begin(struct transfer *t, const struct peer *peer,
		     const struct wire_message *m)
{
	struct receiving *r = &t->receiving;

	if (r->active) {
		/* It is asked for again when this one is out of the way. */
		ack(t, peer->id, m->checkpoint.stream, WIRE_ACK_END);
		if (!r->ended && !r->doomed) {
			abandon(t, -ECONNRESET);
		}
		return;
	}
	r->peer = peer->id;
	r->epoch = peer->epoch;
	r->stream = m->checkpoint.stream;
	if (!t->config.wanted_cb(t->config.ctx, m->checkpoint.index)) {
		send_ack(t, WIRE_ACK_END);
		return;
	}
	r->active = true;
	r->doomed = false;
	r->ended = false;
	r->given = false;
	r->complete = false;
	r->verified = false;
	r->rv = 0;
	r->fd = -1;
	r->written = 0;
	datadir_next_db(t->config.datadir, r->dir);
	logger_event(t->config.logger, LOGGER_INFO, "checkpoint-arrives",
		     "peer=%016llx index=%llu", (unsigned long long)peer->id,
		     (unsigned long long)m->checkpoint.index);
	enqueue(t, m);
}

int arrival_message(struct transfer *t, const struct peer *peer,
		    const struct wire_message *m)
{
	struct receiving *r = &t->receiving;

	if (m->type == WIRE_CHECKPOINT_BEGIN) {
		on_begin(t, peer, m);
		return 0;
	}
	if (!r->active || peer->id != r->peer || peer->epoch != r->epoch ||
	    r->doomed || r->ended) {
		return 0; /* Of one that was given up, or not begun. */
	}
	if (r->queue_bytes > QUEUE_BYTES_MAX ||
	    (m->type == WIRE_CHECKPOINT_FILE &&
	     !is_file_name(m->checkpoint.name))) {
		return -EPROTO;
	}
	r->ended = m->type == WIRE_CHECKPOINT_END;
	enqueue(t, m);
	return 0;
}

void arrival_lost(struct transfer *t, uint64_t peer)
{
	if (t->receiving.active && t->receiving.peer == peer &&
	    !t->receiving.ended) {
		abandon(t, -ECONNRESET);
	}
}

void arrival_init(struct transfer *t)
{
	t->receiving.queue_end = &t->receiving.queue;
	t->receiving.fd = -1;
}

void arrival_stop(struct transfer *t)
{
	if (t->receiving.active && !t->receiving.given) {
		abandon(t, -ECANCELED);
	}
}
