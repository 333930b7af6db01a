/*
 * The library's call that takes a backup. The caller's thread copies it, so
 * that the worker stays free. The call keeps the node open meanwhile.
 *
 * Thread: any, but not from a callback.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/waiter.h"
#include "store/backup/writer.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum { CHUNK_BYTES = 64 * 1024 };

static bool is_closing(struct huffle_node *h)
{
	bool closing;

	mutex_lock(&h->lock);
	closing = h->closing;
	mutex_unlock(&h->lock);
	return closing;
}

/* A write error goes to *file_rv, so that it cannot fail the node. */
static int copy(struct huffle_node *h, int fd, int *file_rv)
{
	struct backup_writer *writer;
	struct node_status status;
	ssize_t n = CHUNK_BYTES;
	char *chunk;
	int rv;

	node_status(h->node, &status);
	rv = backup_writer_open(&writer, h->store, status.cluster_id);
	if (rv != 0) {
		return rv;
	}
	chunk = check_malloc(CHUNK_BYTES);
	for (uint64_t at = 0; n == CHUNK_BYTES && *file_rv == 0;
	     at += CHUNK_BYTES) {
		if (is_closing(h)) {
			n = -EINTR;
			break;
		}
		n = backup_writer_read(writer, chunk, CHUNK_BYTES);
		if (n > 0) {
			*file_rv = file_write(fd, chunk, (size_t)n, at);
		}
	}
	free(chunk);
	backup_writer_close(writer);
	return n < 0 ? (int)n : 0;
}

static void wake_caller(struct call *call, int status)
{
	waiter_wake(call->ctx, status);
}

/*
 * Only an empty regular file is accepted: a pipe could block huffle_close(),
 * and old contents would spoil the backup.
 */
static bool is_empty_file(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_size == 0;
}

int huffle_backup(struct huffle_node *node, int fd)
{
	struct call *call;
	struct waiter w;
	int file_rv = 0;
	int rv = host_check_blocking();

	if (rv != 0) {
		return rv;
	}
	call = check_malloc(sizeof(*call));
	*call = (struct call){.run = wake_caller, .ctx = &w};
	rv = call_begin(node, call);
	if (rv != 0) {
		return rv;
	}
	rv = -EINVAL;
	if (is_empty_file(fd)) {
		waiter_init(&w);
		call_barrier(call);
		rv = waiter_wait(&w, 0);
	}
	if (rv == 0) {
		rv = call_read_error(call, copy(node, fd, &file_rv));
	} else if (is_closing(node)) {
		rv = -EINTR;
	}
	call_sent(node);
	call_end(call);
	if (file_rv != 0) {
		errno = -file_rv;
		return -EBADFD;
	}
	if (rv == 0 && fsync(fd) != 0) {
		return -EBADFD;
	}
	return rv;
}
