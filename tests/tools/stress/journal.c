/*
 * Writes and parses the loadcheck journal. journal.h describes the format.
 *
 * Thread: any. Each record is one write(2) with O_APPEND, so records from
 * different threads do not interleave.
 */
#include "tests/tools/stress/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/tools/tool.h"

enum { LINE_LEN_MAX = 256 };

static const char *const operation_names[OPERATION_N] = {
	[OPERATION_WRITE] = "write",   [OPERATION_APPEND] = "append",
	[OPERATION_CREATE] = "create", [OPERATION_UNLINK] = "unlink",
	[OPERATION_READ] = "read",     [OPERATION_RENAME] = "rename",
};

const char *operation_name(enum operation operation)
{
	return operation_names[operation];
}

void journal_open(struct journal *journal, const char *path, bool sync)
{
	journal->sync = sync;
	journal->fd =
		open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (journal->fd < 0) {
		tool_die(errno, "%s", path);
	}
}

void journal_close(struct journal *journal)
{
	if (fsync(journal->fd) != 0 || close(journal->fd) != 0) {
		tool_die(errno, "journal");
	}
}

static void format_seen(char *out, size_t size, int64_t seen)
{
	switch (seen) {
	case SEEN_NOTHING:
		(void)snprintf(out, size, "-");
		break;
	case SEEN_ABSENT:
		(void)snprintf(out, size, "absent");
		break;
	case SEEN_EMPTY:
		(void)snprintf(out, size, "empty");
		break;
	case SEEN_BAD:
		(void)snprintf(out, size, "bad");
		break;
	default:
		(void)snprintf(out, size, "%" PRId64, seen);
	}
}

void journal_write(const struct journal *journal, const struct record *record)
{
	char line[LINE_LEN_MAX];
	char seen[32];
	int len;

	if (record->is_start) {
		len = snprintf(line, sizeof(line),
			       "start %" PRIu64 " %u %s %s %zu%s%s\n",
			       record->id, record->thread,
			       operation_name(record->operation), record->name,
			       record->body_len,
			       record->new_name[0] == '\0' ? "" : " ",
			       record->new_name);
	} else {
		format_seen(seen, sizeof(seen), record->seen);
		len = snprintf(line, sizeof(line), "done %" PRIu64 " %d %s\n",
			       record->id, record->error, seen);
	}
	if (write(journal->fd, line, (size_t)len) != len ||
	    (journal->sync && fdatasync(journal->fd) != 0)) {
		tool_die(errno, "journal");
	}
}

static bool parse_seen(const char *text, int64_t *out)
{
	char *end;

	if (strcmp(text, "-") == 0) {
		*out = SEEN_NOTHING;
	} else if (strcmp(text, "absent") == 0) {
		*out = SEEN_ABSENT;
	} else if (strcmp(text, "empty") == 0) {
		*out = SEEN_EMPTY;
	} else if (strcmp(text, "bad") == 0) {
		*out = SEEN_BAD;
	} else {
		*out = strtoll(text, &end, 10);
		return *out > 0 && *end == '\0';
	}
	return true;
}

static bool parse_operation(const char *text, enum operation *out)
{
	for (unsigned i = 0; i < OPERATION_N; i++) {
		if (strcmp(text, operation_names[i]) == 0) {
			*out = (enum operation)i;
			return true;
		}
	}
	return false;
}

/* words[6] is the new name of a rename, and NULL for other operations. */
static bool parse_start(char **words, struct record *out)
{
	uint64_t thread;
	uint64_t body_len;

	if (!tool_parse(words[1], &out->id) || out->id == 0 ||
	    !tool_parse(words[2], &thread) || thread > UINT_MAX ||
	    !parse_operation(words[3], &out->operation) ||
	    strlen(words[4]) >= sizeof(out->name) ||
	    !tool_parse(words[5], &body_len) ||
	    (out->operation == OPERATION_RENAME) != (words[6] != NULL) ||
	    (words[6] != NULL && strlen(words[6]) >= sizeof(out->new_name))) {
		return false;
	}
	out->is_start = true;
	out->thread = (unsigned)thread;
	(void)snprintf(out->name, sizeof(out->name), "%s", words[4]);
	if (words[6] != NULL) {
		(void)snprintf(out->new_name, sizeof(out->new_name), "%s",
			       words[6]);
	}
	out->body_len = body_len;
	return true;
}

static bool parse_line(char *line, struct record *out)
{
	char *words[8] = {0}; /* One spare, to detect extra words. */
	size_t n = tool_split(line, words, 8);
	uint64_t error;

	memset(out, 0, sizeof(*out));
	if ((n == 6 || n == 7) && strcmp(words[0], "start") == 0) {
		return parse_start(words, out);
	}
	if (n != 4 || strcmp(words[0], "done") != 0 ||
	    !tool_parse(words[1], &out->id) || !tool_parse(words[2], &error) ||
	    error > INT_MAX) {
		return false;
	}
	out->error = (int)error;
	return parse_seen(words[3], &out->seen);
}

void journal_read(const char *path,
		  void (*record_cb)(void *ctx, const struct record *record),
		  void *ctx)
{
	FILE *file = fopen(path, "re");
	struct record record;
	size_t number = 0;
	size_t size = 0;
	char *line = NULL;
	ssize_t len;

	if (file == NULL) {
		tool_die(errno, "%s", path);
	}
	while ((len = getline(&line, &size, file)) > 0) {
		number++;
		if (line[len - 1] != '\n') {
			break;
		}
		if (!parse_line(line, &record)) {
			tool_die(0, "%s:%zu: not a record", path, number);
		}
		record_cb(ctx, &record);
	}
	if (ferror(file)) {
		tool_die(errno, "%s", path);
	}
	free(line);
	(void)fclose(file); /* Only read. */
}
