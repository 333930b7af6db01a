/* Splits the stream of .ctl/tree into its records; see tree.h. */
#include "fs/huffctl/client/tree.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "store/base/check.h"

int tree_open(struct tree_stream **out, const char *mount)
{
	const int fd = control_open(mount, TREE_FILE, O_RDONLY);

	if (fd < 0) {
		return fd;
	}
	*out = check_calloc(1, sizeof(**out));
	(*out)->fd = fd;
	(*out)->path[0] = '.';
	return 0;
}

void tree_close(struct tree_stream *stream)
{
	(void)close(stream->fd);
	free(stream);
}

int tree_request(struct tree_stream *stream, uint64_t revision,
		 int64_t value_max, const char *path)
{
	struct tree_query query = {.revision = revision,
				   .value_max = (uint64_t)MAX(value_max, 0),
				   .top_only = value_max == TREE_TOP_ONLY,
				   .skips_git = stream->skips_git};

	if (strlen(path) >= sizeof(query.path)) {
		return -ENAMETOOLONG;
	}
	(void)stpcpy(query.path, path);
	stream->value_left = stream->at = stream->len = 0;
	return ioctl(stream->fd, TREE_IOCTL, &query) < 0 ? -errno : 0;
}

/* Copies the next bytes to `to`, or skips them if that is NULL. */
static int take(struct tree_stream *s, char *to, uint64_t len)
{
	for (uint64_t done = 0; done < len;) {
		size_t n;

		if (s->at == s->len) {
			const ssize_t got =
				read(s->fd, s->buffer, sizeof(s->buffer));

			if (got <= 0) {
				return got < 0 ? -errno : -EBADMSG;
			}
			s->at = 0;
			s->len = (size_t)got;
		}
		n = MIN(s->len - s->at, len - done);
		if (to != NULL) {
			memcpy(to + done, s->buffer + s->at, n);
		}
		s->at += n;
		done += n;
	}
	return 0;
}

int tree_next(struct tree_stream *stream)
{
	struct tree_record *record = &stream->record;
	int rv = take(stream, NULL, stream->value_left);

	if (rv == 0) {
		rv = take(stream, (char *)record, sizeof(*record));
	}
	if (rv != 0 || record->mode == 0) {
		return rv;
	}
	if (record->path_len > PATH_MAX) {
		return -EBADMSG;
	}
	stream->value_left = record->value_len;
	stream->path[1 + record->path_len] = '\0';
	rv = take(stream, stream->path + 1, record->path_len);
	return rv == 0 ? 1 : rv;
}

int tree_read_value(struct tree_stream *stream, void *buf, size_t len)
{
	if (len > stream->value_left) {
		return -EBADMSG;
	}
	stream->value_left -= len;
	return take(stream, buf, len);
}
