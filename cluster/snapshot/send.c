/*
 * The side that sends; see transfer.h. It gives the pool one piece of work at a
 * time, and goes on in the callback; given up while the pool works, it is
 * cleaned up when that is done.
 *
 * Thread: loop, but for the functions *_work().
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/snapshot/transfer_i.h"
#include "store/base/check.h"

enum { TICK_MS = 1000 };

static uint64_t now_ms(const struct transfer *t)
{
	return uv_now(&t->config.loop->uv);
}

void transfer_queue_work(struct transfer *t, uv_work_t *work,
			 uv_work_cb work_cb, uv_after_work_cb done_cb)
{
	work->data = t;
	CHECK(uv_queue_work(&t->config.loop->uv, work, work_cb, done_cb) == 0);
}

/* ---- The pool --------------------------------------------------------- */

static int add_file(struct sending *s, const char *name)
{
	struct stat st;

	if (strlen(name) >= sizeof(s->files[0].name) ||
	    s->n_files == TRANSFER_FILES_MAX) {
		return -EOVERFLOW;
	}
	if (fstatat(s->dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
		return -errno;
	}
	s->files =
		check_realloc(s->files, (s->n_files + 1) * sizeof(s->files[0]));
	(void)snprintf(s->files[s->n_files].name, sizeof(s->files[0].name),
		       "%s", name);
	s->files[s->n_files++].size = (uint64_t)st.st_size;
	return 0;
}

static int list_files(struct sending *s)
{
	int fd = openat(s->dir_fd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *entry;
	int rv = 0;

	if (dir == NULL) {
		rv = -errno;
		if (fd >= 0) {
			(void)close(fd);
		}
		return rv;
	}
	do {
		errno = 0;
		entry = readdir(dir);
		if (entry == NULL) {
			rv = -errno; /* 0: that was all. */
		} else if (entry->d_name[0] != '.') {
			rv = add_file(s, entry->d_name);
		}
	} while (rv == 0 && entry != NULL);
	(void)closedir(dir);
	return rv;
}

static void copy_work(uv_work_t *work)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;

	s->rv = store_checkpoint(t->config.store, &s->dir_fd, &s->index);
	if (s->rv == 0) {
		s->rv = list_files(s);
	}
}

/* The next bytes of the file, or of the next one. */
static void read_work(uv_work_t *work)
{
	struct sending *s = &((struct transfer *)work->data)->sending;
	ssize_t n;

	s->chunk_len = 0;
	s->rv = 0;
	if (s->fd < 0) {
		s->fd = openat(s->dir_fd, s->files[s->next_file].name,
			       O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
		if (s->fd < 0) {
			s->rv = -errno;
			return;
		}
	}
	if (s->left == 0) {
		return;
	}
	n = read(s->fd, s->chunk,
		 s->left < WIRE_CHUNK_MAX ? (size_t)s->left : WIRE_CHUNK_MAX);
	if (n <= 0) {
		s->rv = n < 0 ? -errno : -EBADMSG;
		return;
	}
	s->chunk_len = (size_t)n;
}

static void clean_work(uv_work_t *work)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;

	if (s->fd >= 0) {
		(void)close(s->fd);
	}
	if (s->dir_fd >= 0) {
		(void)close(s->dir_fd);
	}
	store_checkpoint_end(t->config.store);
}

/* ---- The loop --------------------------------------------------------- */

static void send_more(struct transfer *t) ON_LOOP;

static void clean_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;

	assert_on_loop();
	(void)status; /* Never cancelled. */
	free(s->files);
	free(s->chunk);
	s->files = NULL;
	s->chunk = NULL;
	s->n_files = 0;
	s->working = false;
	s->phase = SENDING_IDLE;
	s->peer = 0;
}

/* Of the last stream on this connection, or NULL. */
static const struct pause *find_pause(const struct transfer *t, uint64_t peer,
				      uint64_t epoch)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(t->pauses); i++) {
		if (t->pauses[i].peer == peer && t->pauses[i].epoch == epoch) {
			return &t->pauses[i];
		}
	}
	return NULL;
}

static void begin_pause(struct transfer *t) ON_LOOP;

static void begin_pause(struct transfer *t)
{
	const struct sending *s = &t->sending;
	const struct pause *last = find_pause(t, s->peer, s->epoch);
	size_t at = last == NULL ? 0 : (size_t)(last - t->pauses);
	uint64_t refused_at = s->refused_at;
	size_t i;

	if (last != NULL && last->refused_at > refused_at) {
		refused_at = last->refused_at;
	}
	/* In the place of the one that ends first. */
	for (i = 1; last == NULL && i < ARRAY_SIZE(t->pauses); i++) {
		if (t->pauses[i].until_ms < t->pauses[at].until_ms) {
			at = i;
		}
	}
	t->pauses[at] = (struct pause){
		.peer = s->peer,
		.epoch = s->epoch,
		.until_ms = now_ms(t) + TRANSFER_PAUSE_MS,
		.refused_at = refused_at,
	};
}

/* Ends it, for this reason (0: it is done). */
static void end_sending(struct transfer *t, int rv) ON_LOOP;

static void end_sending(struct transfer *t, int rv)
{
	struct sending *s = &t->sending;

	if (s->phase == SENDING_IDLE || s->phase == SENDING_CLEANING) {
		return;
	}
	if (s->working) {
		s->doomed = true;
		return;
	}
	logger_event(t->config.logger, rv == 0 ? LOGGER_INFO : LOGGER_WARNING,
		     "checkpoint-sent",
		     "peer=%016llx index=%llu bytes=%llu ms=%llu result=\"%s\"",
		     (unsigned long long)s->peer, (unsigned long long)s->index,
		     (unsigned long long)s->sent,
		     (unsigned long long)(now_ms(t) - s->began_ms),
		     rv == 0 ? "done" : strerror(-rv));
	if (!t->closing) {
		(void)uv_timer_stop(&s->timer);
	}
	begin_pause(t);
	s->phase = SENDING_CLEANING;
	s->working = true;
	transfer_queue_work(t, &s->work, clean_work, clean_done_cb);
}

/* False: the connection is another one, or none. */
static bool send_frame(struct transfer *t,
		       const struct wire_message *m) ON_LOOP;

static bool send_frame(struct transfer *t, const struct wire_message *m)
{
	struct sending *s = &t->sending;
	const struct peer *peer = peers_find(t->config.peers, s->peer);

	return peer != NULL && peer->epoch == s->epoch &&
	       peers_send(t->config.peers, s->peer, m, NULL);
}

static bool send_header(struct transfer *t, enum wire_type type,
			const char *name, uint64_t size) ON_LOOP;

static bool send_header(struct transfer *t, enum wire_type type,
			const char *name, uint64_t size)
{
	struct wire_message m = {.type = type};

	m.checkpoint.stream = t->sending.stream;
	m.checkpoint.index = t->sending.index;
	m.checkpoint.size = size;
	(void)snprintf(m.checkpoint.name, sizeof(m.checkpoint.name), "%s",
		       name);
	return send_frame(t, &m);
}

static void read_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;
	struct wire_message m = {.type = WIRE_CHECKPOINT_CHUNK,
				 .data = s->chunk,
				 .data_len = s->chunk_len};

	assert_on_loop();
	(void)status;
	s->working = false;
	if (s->doomed || t->closing || s->rv != 0) {
		end_sending(t, s->rv != 0 ? s->rv : -ECONNRESET);
		return;
	}
	if (s->chunk_len > 0 && !send_frame(t, &m)) {
		end_sending(t, -ECONNRESET);
		return;
	}
	s->sent += s->chunk_len;
	s->left -= s->chunk_len;
	if (s->left == 0) {
		(void)close(s->fd);
		s->fd = -1;
		s->next_file++;
	}
	send_more(t);
}

/* Milliseconds until the rate allows more. */
static uint64_t too_fast_ms(const struct transfer *t)
{
	const struct sending *s = &t->sending;
	uint64_t due_ms = s->sent * 1000 / TRANSFER_RATE;
	uint64_t taken_ms = now_ms(t) - s->began_ms;

	return due_ms > taken_ms ? due_ms - taken_ms : 0;
}

static void rate_cb(uv_timer_t *timer)
{
	struct transfer *t = timer->data;
	struct sending *s = &t->sending;

	assert_on_loop();
	if (now_ms(t) - s->heard_ms > TRANSFER_STALLED_MS) {
		end_sending(t, -ETIMEDOUT);
	} else if (s->phase == SENDING_ENDING) {
		CHECK(uv_timer_start(&s->timer, rate_cb, TICK_MS, 0) == 0);
	} else {
		send_more(t);
	}
}

static void send_more(struct transfer *t)
{
	struct sending *s = &t->sending;
	uint64_t wait_ms = too_fast_ms(t);

	if (s->phase != SENDING_FILES || s->working) {
		return;
	}
	CHECK(uv_timer_start(&s->timer, rate_cb,
			     wait_ms > 0 ? wait_ms : TICK_MS, 0) == 0);
	if (wait_ms > 0 || s->sent - s->acked >= TRANSFER_WINDOW_BYTES) {
		return;
	}
	if (s->next_file == s->n_files) {
		s->phase = SENDING_ENDING;
		if (!send_header(t, WIRE_CHECKPOINT_END, "", 0)) {
			end_sending(t, -ECONNRESET);
		}
		return;
	}
	if (s->fd < 0) {
		s->left = s->files[s->next_file].size;
		if (!send_header(t, WIRE_CHECKPOINT_FILE,
				 s->files[s->next_file].name, s->left)) {
			end_sending(t, -ECONNRESET);
			return;
		}
	}
	s->working = true;
	transfer_queue_work(t, &s->work, read_work, read_done_cb);
}

/* Removed meanwhile, it would not find itself in what was copied. */
static bool is_member(const struct transfer *t, uint64_t id) ON_LOOP;

static bool is_member(const struct transfer *t, uint64_t id)
{
	const struct peer *peer = peers_find(t->config.peers, id);

	return peer != NULL && peer->wanted;
}

static void copy_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;

	assert_on_loop();
	(void)status;
	s->working = false;
	if (s->doomed || t->closing || s->rv != 0 || !is_member(t, s->peer)) {
		end_sending(t, s->rv != 0 ? s->rv : -ECONNRESET);
		return;
	}
	s->phase = SENDING_FILES;
	s->began_ms = now_ms(t);
	s->heard_ms = now_ms(t);
	if (!send_header(t, WIRE_CHECKPOINT_BEGIN, "", 0)) {
		end_sending(t, -ECONNRESET);
		return;
	}
	send_more(t);
}

void transfer_send(struct transfer *t, uint64_t peer)
{
	struct sending *s = &t->sending;
	const struct peer *found = peers_find(t->config.peers, peer);
	const struct pause *pause;

	if (s->phase != SENDING_IDLE || t->closing || found == NULL ||
	    found->link == NULL) {
		return;
	}
	pause = find_pause(t, peer, found->epoch);
	if (pause != NULL && now_ms(t) < pause->until_ms) {
		return;
	}
	s->phase = SENDING_COPYING;
	s->peer = peer;
	s->epoch = found->epoch;
	s->stream = ++t->next_stream;
	s->begun_at = store_applied_index(t->config.store);
	s->index = 0;
	s->dir_fd = -1;
	s->fd = -1;
	s->next_file = 0;
	s->left = 0;
	s->sent = 0;
	s->acked = 0;
	s->acks = 0;
	s->refused_at = 0;
	s->doomed = false;
	s->began_ms = now_ms(t);
	s->chunk = check_malloc(WIRE_CHUNK_MAX);
	s->working = true;
	logger_event(t->config.logger, LOGGER_INFO, "checkpoint-begun",
		     "peer=%016llx", (unsigned long long)peer);
	transfer_queue_work(t, &s->work, copy_work, copy_done_cb);
}

static void check_work(uv_work_t *work)
{
	struct transfer *t = work->data;

	t->sending.rv = store_verify_checkpoint(t->config.store);
}

static void check_done_cb(uv_work_t *work, int status)
{
	struct transfer *t = work->data;
	struct sending *s = &t->sending;

	assert_on_loop();
	(void)status;
	s->working = false;
	logger_event(t->config.logger, LOGGER_WARNING, "checkpoint-checked",
		     "peer=%016llx here=\"%s\"", (unsigned long long)s->peer,
		     s->rv == 0 ? "undamaged" : strerror(-s->rv));
	if (s->rv == -EBADMSG) {
		t->config.damaged_cb(t->config.ctx, s->rv);
	}
	end_sending(t, -EBADMSG);
}

/* The receiver found damage: on its disk, or on ours. */
static void check(struct transfer *t) ON_LOOP;

static void check(struct transfer *t)
{
	struct sending *s = &t->sending;

	if (s->phase != SENDING_ENDING) {
		end_sending(t, -EPROTO); /* It did not have all of it. */
		return;
	}
	(void)uv_timer_stop(&s->timer);
	s->phase = SENDING_CHECKING;
	s->working = true;
	transfer_queue_work(t, &s->work, check_work, check_done_cb);
}

static void on_ack(struct transfer *t, const struct peer *peer,
		   const struct wire_checkpoint *m) ON_LOOP;

static void on_ack(struct transfer *t, const struct peer *peer,
		   const struct wire_checkpoint *m)
{
	struct sending *s = &t->sending;

	if (s->phase == SENDING_IDLE || s->phase == SENDING_CHECKING ||
	    s->phase == SENDING_CLEANING || peer->id != s->peer ||
	    peer->epoch != s->epoch || m->stream != s->stream) {
		return;
	}
	s->heard_ms = now_ms(t);
	s->acks++;
	if (m->size == WIRE_ACK_END) {
		if (s->phase == SENDING_ENDING) {
			t->follower = s->peer;
			t->follower_index = s->index;
		} else {
			s->refused_at = s->sent;
		}
		end_sending(t, 0);
	} else if (m->size == WIRE_ACK_DAMAGED) {
		check(t);
	} else if (m->size > s->acked && m->size <= s->sent) {
		s->acked = m->size;
		send_more(t);
	}
}

static uint64_t held_by_sending(const struct sending *s)
{
	switch (s->phase) {
	case SENDING_FILES:
	case SENDING_ENDING:
		return s->index;
	case SENDING_COPYING:
		return s->begun_at;
	case SENDING_IDLE:
	case SENDING_CHECKING:
	case SENDING_CLEANING:
		break;
	}
	return 0;
}

uint64_t transfer_holds(const struct transfer *t)
{
	uint64_t held = held_by_sending(&t->sending);

	if (t->follower == 0 || (held != 0 && held < t->follower_index)) {
		return held;
	}
	return t->follower_index;
}

void transfer_followed(struct transfer *t, uint64_t index)
{
	if (index > t->follower_index) {
		t->follower_index = index;
	}
}

void transfer_left(struct transfer *t)
{
	t->follower = 0;
}

uint64_t transfer_sent(const struct transfer *t)
{
	const struct sending *s = &t->sending;
	const struct pause *last = find_pause(t, s->peer, s->epoch);

	if (s->phase == SENDING_IDLE ||
	    (last != NULL && last->refused_at != 0 &&
	     s->sent <= last->refused_at)) {
		return 0;
	}
	return s->stream + s->sent + s->acks;
}

/* ---- Both sides ------------------------------------------------------- */

int transfer_message(struct transfer *t, const struct peer *peer,
		     const struct wire_message *m)
{
	if (t->closing) {
		return 0;
	}
	if (m->type == WIRE_CHECKPOINT_ACK) {
		on_ack(t, peer, &m->checkpoint);
		return 0;
	}
	return arrival_message(t, peer, m);
}

void transfer_lost(struct transfer *t, uint64_t peer)
{
	if (t->sending.peer == peer) {
		end_sending(t, -ECONNRESET);
	}
	if (t->follower == peer) {
		t->follower = 0;
	}
	arrival_lost(t, peer);
}

void transfer_init(struct transfer *t, const struct transfer_config *config)
{
	memset(t, 0, sizeof(*t));
	t->config = *config;
	arrival_init(t);
	CHECK(uv_timer_init(&config->loop->uv, &t->sending.timer) == 0);
	t->sending.timer.data = t;
}

void transfer_stop(struct transfer *t)
{
	t->closing = true;
	uv_close((uv_handle_t *)&t->sending.timer, NULL);
	end_sending(t, -ECANCELED);
	arrival_stop(t);
}
