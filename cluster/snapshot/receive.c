/*
 * Writes a received snapshot to disk and verifies it.
 *
 *   enqueue() -> write_work() ... -> verify_work() ... -> received_cb
 *
 * Frames are queued on the loop and written in batches by a worker thread, one
 * job at a time. A transfer that is aborted during a job is cleaned up when the
 * job returns.
 *
 * Thread: loop, except for the *_work() functions.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include <utlist.h>

#include "cluster/snapshot/receive.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/file.h"

enum {
	QUEUE_BYTES_MAX = 4 * WIRE_SNAPSHOT_WINDOW_BYTES,
	/* Bytes verified per job. The sender gets an ACK after each job. */
	VERIFY_BYTES = 32 * 1024 * 1024,
	LOG_BYTES = 96 * 1024 * 1024, /* What a log usually occupies. */
};

/* A queued BEGIN, FILE, CHUNK or END. */
struct snapshot_frame {
	struct snapshot_frame *prev;
	struct snapshot_frame *next;
	enum wire_type type;
	char name[WIRE_SNAPSHOT_NAME_MAX];
	size_t len;
	uint8_t bytes[] __attribute__((counted_by(len)));
};

static struct snapshot_receiver *receiver_of(struct job *job)
{
	return CONTAINER_OF(job, struct snapshot_receiver, job);
}

/* ---- Worker thread ---------------------------------------------------- */

static int close_file(struct snapshot_receiver *r)
{
	int rv = 0;

	if (r->fd >= 0) {
		rv = fsync(r->fd) == 0 ? 0 : -errno;
		(void)close(r->fd);
		r->fd = -1;
	}
	return rv;
}

static int begin_dir(struct snapshot_receiver *r)
{
	int rv = close_file(r);

	if (rv == 0) {
		rv = file_remove_tree(r->dir);
	}
	if (rv == -ENOENT) {
		rv = 0;
	}
	if (rv == 0 && mkdir(r->dir, 0700) != 0) {
		rv = -errno;
	}
	r->written = 0;
	return rv == 0 ? file_sync_parent(r->dir) : rv;
}

/* Accepts only names like RocksDB's: no path and no leading dot. */
static bool is_file_name(const char *name)
{
	size_t len = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				  "abcdefghijklmnopqrstuvwxyz0123456789-_.");

	return name[len] == '\0' && len > 0 && len < WIRE_SNAPSHOT_NAME_MAX &&
	       name[0] != '.';
}

static int begin_file(struct snapshot_receiver *r, const char *name)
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

static int write_chunk(struct snapshot_receiver *r,
		       const struct snapshot_frame *frame)
{
	int rv = r->fd < 0 ? -EPROTO
			   : file_write(r->fd, frame->bytes, frame->len,
					r->offset);

	if (rv == 0) {
		r->offset += frame->len;
		r->written += frame->len;
	}
	return rv;
}

static int finish_dir(struct snapshot_receiver *r)
{
	char inside[DATADIR_PATH_MAX + 8];
	int rv = close_file(r);

	/* Any path inside the directory makes file_sync_parent() sync it. */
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

static int write_frame(struct snapshot_receiver *r,
		       const struct snapshot_frame *frame)
{
	switch (frame->type) {
	case WIRE_SNAPSHOT_BEGIN:
		return begin_dir(r);
	case WIRE_SNAPSHOT_FILE:
		return begin_file(r, frame->name);
	case WIRE_SNAPSHOT_CHUNK:
		return write_chunk(r, frame);
	default:
		return finish_dir(r);
	}
}

static int write_work(struct job *job)
{
	struct snapshot_receiver *r = receiver_of(job);
	struct snapshot_frame *frame;
	int rv = 0;

	while ((frame = r->batch) != NULL) {
		r->batch = frame->next;
		if (rv == 0) {
			rv = write_frame(r, frame);
		}
		free(frame);
	}
	return rv;
}

/* Verifies the next VERIFY_BYTES of the received database. */
static int verify_work(struct job *job)
{
	struct snapshot_receiver *r = receiver_of(job);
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
	return rv < 0 ? rv : 0;
}

static int abandon_work(struct job *job)
{
	struct snapshot_receiver *r = receiver_of(job);

	store_verify_close(r->verify);
	r->verify = NULL;
	(void)close_file(r);
	return file_remove_tree(r->dir);
}

/* ---- Loop ------------------------------------------------------------- */

static void start_writing(struct snapshot_receiver *r) ON_LOOP;

static void free_queue(struct snapshot_receiver *r)
{
	struct snapshot_frame *frame;

	while ((frame = r->queue) != NULL) {
		r->queue = frame->next;
		free(frame);
	}
	r->queue_bytes = 0;
}

static void send_ack_to(struct snapshot_receiver *r, uint64_t peer,
			uint64_t stream, uint64_t size) ON_LOOP
{
	struct wire_message m = {.type = WIRE_SNAPSHOT_ACK};

	m.snapshot.stream = stream;
	m.snapshot.size = size;
	(void)peers_send(r->config.peers, peer, &m, NULL);
}

static void send_ack(struct snapshot_receiver *r, uint64_t size) ON_LOOP
{
	const struct peer *peer = peers_find(r->config.peers, r->peer);

	if (peer != NULL && peer->epoch == r->epoch) {
		send_ack_to(r, r->peer, r->stream, size);
	}
}

static void abandon_done_cb(struct job *job, int rv) ON_LOOP
{
	(void)rv; /* A leftover directory is removed at the next start. */
	receiver_of(job)->active = false;
}

static void abandon(struct snapshot_receiver *r, int rv) ON_LOOP
{
	free_queue(r);
	r->aborted = true;
	if (r->job.running || r->installing) {
		return; /* The files are in use. */
	}
	if (disk_is_full(rv)) {
		r->unfit_index = r->index;
		r->unfit_bytes = r->written;
	}
	logger_event(r->config.logger, LOGGER_WARNING, "checkpoint-abandoned",
		     "peer=%016llx reason=\"%s\"", (unsigned long long)r->peer,
		     strerror(-rv));
	job_start(&r->job, r->config.loop, abandon_work, abandon_done_cb);
}

static bool is_rejecting(const struct snapshot_receiver *r) ON_LOOP
{
	return r->rejections > 0 &&
	       r->config.wanted_cb(r->config.ctx, r->rejected_index);
}

/* Counts an error, unless it is transient or is reported as a full disk. */
static void note_rejection(struct snapshot_receiver *r, int rv,
			   const char *reason) ON_LOOP
{
	if (rv == 0 || rv == -ECANCELED || rv == -EAGAIN || rv == -EALREADY ||
	    disk_is_full(rv)) {
		return;
	}
	r->rejections = is_rejecting(r) ? r->rejections + 1 : 1;
	r->rejected_index = r->index;
	problem_set(&r->rejection, PROBLEM_SNAPSHOT_REJECTED,
		    "this node has rejected %u snapshots, the last from node "
		    "%016llx: %s",
		    r->rejections, (unsigned long long)r->peer, reason);
	if (rv == -EOPNOTSUPP) {
		problem_advise(&r->rejection,
			       "run the newest huffleraft on both nodes, and "
			       "restart the sender to convert its tables");
	} else if (rv == -EBADMSG) {
		problem_advise(&r->rejection,
			       "check this node's disk; or transfer leadership "
			       "with huffctl leader, and run huffctl verify on "
			       "the sender");
	} else {
		problem_advise(&r->rejection,
			       "check this node's disk and data directory");
	}
}

void snapshot_receiver_explain(const struct snapshot_receiver *r,
			       struct problem *out)
{
	out->kind = PROBLEM_NONE;
	if (r->rejections > 1 && is_rejecting(r)) {
		*out = r->rejection;
	}
}

static void fail_transfer(struct snapshot_receiver *r, uint64_t ack_size,
			  int rv) ON_LOOP
{
	send_ack(r, ack_size);
	abandon(r, rv != 0 ? rv : -ECONNRESET);
}

static void verify_done_cb(struct job *job, int rv) ON_LOOP
{
	struct snapshot_receiver *r = receiver_of(job);

	note_rejection(r, rv, r->err.text);
	if (rv == -EBADMSG || rv == -EOPNOTSUPP) {
		logger_event(r->config.logger, LOGGER_ERROR,
			     rv == -EBADMSG ? "checkpoint-damaged"
					    : "checkpoint-unsupported",
			     "peer=%016llx reason=\"%s\"",
			     (unsigned long long)r->peer, r->err.text);
		fail_transfer(r, WIRE_ACK_CORRUPT, rv);
	} else if (r->aborted || r->closing || rv != 0) {
		fail_transfer(r, WIRE_ACK_END, rv);
	} else if (!r->verified) {
		send_ack(r, r->written); /* Prevents the sender's timeout. */
		job_start(&r->job, r->config.loop, verify_work, verify_done_cb);
	} else {
		r->installing = true;
		r->config.received_cb(r->config.ctx);
	}
}

static void write_done_cb(struct job *job, int rv) ON_LOOP
{
	struct snapshot_receiver *r = receiver_of(job);

	note_rejection(r, rv, strerror(-rv));
	if (r->aborted || r->closing || rv != 0) {
		fail_transfer(r, WIRE_ACK_END, rv);
	} else if (r->complete) {
		job_start(&r->job, r->config.loop, verify_work, verify_done_cb);
	} else {
		if (r->written > r->unfit_bytes + WIRE_SNAPSHOT_WINDOW_BYTES) {
			r->unfit_index = 0; /* There is more space now. */
		}
		send_ack(r, r->written);
		start_writing(r);
	}
}

static void start_writing(struct snapshot_receiver *r)
{
	if (r->job.running || r->queue == NULL) {
		return;
	}
	r->batch = r->queue;
	r->queue = NULL;
	r->queue_bytes = 0;
	job_start(&r->job, r->config.loop, write_work, write_done_cb);
}

void snapshot_receiver_installed(struct snapshot_receiver *r, int rv)
{
	r->installing = false;
	note_rejection(r, rv, strerror(-rv));
	send_ack(r, WIRE_ACK_END);
	if (rv != 0) {
		abandon(r, rv);
	} else {
		r->active = false;
	}
}

static void enqueue(struct snapshot_receiver *r,
		    const struct wire_message *m) ON_LOOP
{
	size_t len = m->type == WIRE_SNAPSHOT_CHUNK ? m->data_len : 0;
	struct snapshot_frame *frame = check_calloc(1, sizeof(*frame) + len);

	frame->type = m->type;
	frame->len = len;
	if (len > 0) {
		memcpy(frame->bytes, m->data, len);
	} else if (m->type == WIRE_SNAPSHOT_FILE) {
		/* is_file_name() has checked that it fits. */
		memcpy(frame->name, m->snapshot.name, sizeof(frame->name) - 1);
	}
	DL_APPEND(r->queue, frame);
	r->queue_bytes += sizeof(*frame) + len;
	start_writing(r);
}

/*
 * Returns the free space. 0 may mean that it could not be measured, so it
 * counts as unlimited, and the transfer will show whether the snapshot fits.
 */
static uint64_t free_space(const struct snapshot_receiver *r)
{
	const uint64_t bytes = atomic_load(&r->config.space->free_bytes);

	return bytes != 0 ? bytes : INT64_MAX;
}

/* Returns the space that the log, the reserve and its ballast need. */
static uint64_t margin_bytes(const struct snapshot_receiver *r)
{
	return LOG_BYTES + 2 * r->config.space->config.reserve_bytes;
}

/*
 * Answers an OFFER with the size that would fit well: the free space less a
 * margin, and less a quarter for compactions and for the tree to grow.
 */
static void on_offer(struct snapshot_receiver *r, const struct peer *peer,
		     const struct wire_snapshot *offer) ON_LOOP
{
	const uint64_t free_bytes = free_space(r);
	const uint64_t rest = free_bytes - MIN(free_bytes, margin_bytes(r));

	send_ack_to(r, peer->id, offer->stream,
		    r->config.wanted_cb(r->config.ctx, offer->index)
			    ? rest - rest / 4
			    : WIRE_ACK_END);
}

/* Declines a snapshot that would not fit even if the ballast were freed. */
static bool declines_size(struct snapshot_receiver *r) ON_LOOP
{
	const uint64_t free_bytes = free_space(r);

	if (r->size <= free_bytes + r->config.space->config.reserve_bytes) {
		return false;
	}
	fail_transfer(r, WIRE_ACK_END, -ENOSPC);
	r->unfit_bytes = free_bytes;
	return true;
}

static void on_begin(struct snapshot_receiver *r, const struct peer *peer,
		     const struct wire_message *m) ON_LOOP
{
	if (r->active) {
		/* Busy: decline the new transfer. Its sender will retry. */
		send_ack_to(r, peer->id, m->snapshot.stream, WIRE_ACK_END);
		if (!r->ended && !r->aborted) {
			abandon(r, -ECONNRESET);
		}
		return;
	}
	r->peer = peer->id;
	r->epoch = peer->epoch;
	r->stream = m->snapshot.stream;
	if (!r->config.wanted_cb(r->config.ctx, m->snapshot.index)) {
		send_ack(r, WIRE_ACK_END);
		return;
	}
	r->index = m->snapshot.index;
	r->size = m->snapshot.size;
	r->active = true;
	r->aborted = false;
	r->ended = false;
	r->complete = false;
	r->verified = false;
	r->fd = -1;
	r->written = 0;
	datadir_next_db(r->config.datadir, r->dir);
	logger_event(r->config.logger, LOGGER_INFO, "checkpoint-arrives",
		     "peer=%016llx index=%llu name=%s",
		     (unsigned long long)peer->id,
		     (unsigned long long)m->snapshot.index, peer->name);
	if (!declines_size(r)) {
		enqueue(r, m);
	}
}

int snapshot_receiver_on_message(struct snapshot_receiver *r,
				 const struct peer *peer,
				 const struct wire_message *m)
{
	if (r->closing) {
		return 0;
	}
	if (m->type == WIRE_SNAPSHOT_OFFER) {
		on_offer(r, peer, &m->snapshot);
		return 0;
	}
	if (m->type == WIRE_SNAPSHOT_BEGIN) {
		on_begin(r, peer, m);
		return 0;
	}
	if (!r->active || peer->id != r->peer || peer->epoch != r->epoch ||
	    r->aborted || r->ended) {
		return 0; /* Belongs to an aborted or declined transfer. */
	}
	if (r->queue_bytes > QUEUE_BYTES_MAX ||
	    (m->type == WIRE_SNAPSHOT_FILE &&
	     !is_file_name(m->snapshot.name))) {
		return -EPROTO;
	}
	r->ended = m->type == WIRE_SNAPSHOT_END;
	enqueue(r, m);
	return 0;
}

void snapshot_receiver_peer_lost(struct snapshot_receiver *r, uint64_t peer)
{
	if (r->active && r->peer == peer && !r->ended) {
		abandon(r, -ECONNRESET);
	}
}

bool snapshot_receiver_lacks_space(const struct snapshot_receiver *r)
{
	return r->unfit_index != 0 &&
	       r->config.wanted_cb(r->config.ctx, r->unfit_index);
}

uint64_t snapshot_receiver_wanted_bytes(const struct snapshot_receiver *r)
{
	const uint64_t size = r->size != 0 ? r->size : 2 * r->unfit_bytes;

	if (r->active || !snapshot_receiver_lacks_space(r)) {
		return 0;
	}
	return MIN(size, (uint64_t)INT64_MAX) + margin_bytes(r);
}

void snapshot_receiver_init(struct snapshot_receiver *r,
			    const struct snapshot_receiver_config *config)
{
	memset(r, 0, sizeof(*r));
	r->config = *config;
	r->fd = -1;
}

void snapshot_receiver_stop(struct snapshot_receiver *r)
{
	r->closing = true;
	if (r->active) {
		abandon(r, -ECANCELED);
	}
}
