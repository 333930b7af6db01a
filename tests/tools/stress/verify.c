/*
 * Whether a directory is what the journal of a load says it may be.
 *
 * For each key: the set of states that it may be in. An operation that returned
 * 0 leaves one; one that was refused, those of before; one whose outcome is
 * unknown adds its own. What a read saw must be in the set, then it is the set.
 * An operation whose outcome is unknown may have been done until the next one
 * on its key begins, not later: one thread owns the key and one session the
 * mount, so their order is that of the log. A renaming takes what its first key
 * may be to its second one; that what it was unknown about is the same for both
 * keys is not kept: the sets say more than may be, never less.
 *
 * For each file that is appended to: every line that was acknowledged is in it
 * once, none twice, none that was refused or never written, and those of one
 * thread in their order.
 *
 * Thread: main.
 */
#include "tests/tools/stress/verify.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "tests/tools/stress/journal.h"
#include "tests/tools/stress/load.h"
#include "tests/tools/stress/value.h"
#include "tests/tools/tool.h"

struct key {
	char name[JOURNAL_NAME_MAX];
	int64_t *states; /* It may be in. */
	size_t n;
	size_t size;
	bool is_pending; /* `pending` has no end yet. */
	struct record pending;
	UT_hash_handle hh;
};

struct line {
	uint64_t id;
	unsigned thread;
	enum outcome outcome;
	unsigned times; /* It was found. */
	UT_hash_handle hh;
};

struct appended {
	char name[JOURNAL_NAME_MAX];
	struct line *lines;
	UT_hash_handle hh;
};

/* Which key or line an operation is of, until its end is found. */
struct begun {
	uint64_t id;
	struct key *key;
	struct key *new_key; /* Of a RENAME. */
	struct line *line;
	UT_hash_handle hh;
};

struct verify {
	const char *dir;
	struct key *keys;
	struct appended *files;
	struct begun *begun;
	uint64_t operations;
	uint64_t made;
	uint64_t unknown;
	uint64_t lines;
	unsigned complaints;
};

__attribute__((format(printf, 2, 3))) static void
complain(struct verify *v, const char *format, ...)
{
	va_list args;

	if (v->complaints++ >= VERIFY_COMPLAINTS_MAX) {
		return;
	}
	va_start(args, format);
	(void)vprintf(format, args);
	va_end(args);
	(void)printf("\n");
}

static void *allocate(size_t size)
{
	void *memory = calloc(1, size);

	if (memory == NULL) {
		tool_die(ENOMEM, "verify");
	}
	return memory;
}

static bool may_be(const struct key *key, int64_t state)
{
	for (size_t i = 0; i < key->n; i++) {
		if (key->states[i] == state) {
			return true;
		}
	}
	return false;
}

static void add_state(struct key *key, int64_t state)
{
	if (may_be(key, state)) {
		return;
	}
	if (key->n == key->size) {
		key->size = key->size * 2 + 4;
		key->states = reallocarray(key->states, key->size,
					   sizeof(key->states[0]));
		if (key->states == NULL) {
			tool_die(ENOMEM, "verify");
		}
	}
	key->states[key->n++] = state;
}

static void set_state(struct key *key, int64_t state)
{
	key->n = 0;
	add_state(key, state);
}

static void remove_state(struct key *key, int64_t state)
{
	size_t kept = 0;

	for (size_t i = 0; i < key->n; i++) {
		if (key->states[i] != state) {
			key->states[kept++] = key->states[i];
		}
	}
	key->n = kept;
}

static void print_state(char *out, size_t size, int64_t state)
{
	static const char *const texts[] = {"", "absent", "empty", "damaged"};

	if (state < 0) {
		(void)snprintf(out, size, "%s", texts[-state]);
	} else {
		(void)snprintf(out, size, "value %" PRId64, state);
	}
}

/* It is in `state`, says operation `id`, or what is there now (id 0). */
static void observe(struct verify *v, struct key *key, int64_t state,
		    uint64_t id)
{
	char found[64];
	char expected[64] = "nothing";

	if (!may_be(key, state)) {
		print_state(found, sizeof(found), state);
		if (key->n > 0) {
			print_state(expected, sizeof(expected), key->states[0]);
		}
		complain(v, "%s: %s, expected %s%s (operation %" PRIu64 ")",
			 key->name, found, expected,
			 key->n > 1 ? " or another" : "", id);
	}
	set_state(key, state);
}

/* The second key may be what the first one may be, but for absent. */
static void add_states(struct key *to, const struct key *from)
{
	for (size_t i = 0; i < from->n; i++) {
		if (from->states[i] != SEEN_ABSENT) {
			add_state(to, from->states[i]);
		}
	}
}

static void made_rename(struct verify *v, struct key *from, struct key *to)
{
	remove_state(from, SEEN_ABSENT);
	if (from->n == 0) {
		complain(v, "%s: renamed, but absent", from->name);
	}
	to->n = 0;
	add_states(to, from);
	set_state(from, SEEN_ABSENT);
}

static void unknown_rename(struct key *from, struct key *to)
{
	add_states(to, from);
	if (from->n > 1 || from->states[0] != SEEN_ABSENT) {
		add_state(from, SEEN_ABSENT);
	}
}

static void made(struct verify *v, struct key *key, const struct record *start,
		 int64_t seen)
{
	switch (start->operation) {
	case OPERATION_WRITE:
		set_state(key, (int64_t)start->id);
		break;
	case OPERATION_CREATE:
		observe(v, key, SEEN_ABSENT, start->id);
		set_state(key, SEEN_EMPTY);
		break;
	case OPERATION_UNLINK:
		remove_state(key, SEEN_ABSENT);
		if (key->n == 0) {
			complain(v, "%s: removed, but absent (%" PRIu64 ")",
				 key->name, start->id);
		}
		set_state(key, SEEN_ABSENT);
		break;
	case OPERATION_READ:
		observe(v, key, seen, start->id);
		break;
	case OPERATION_APPEND:
	case OPERATION_RENAME:
	case OPERATION_N:
		tool_die(0, "%s is no key", key->name);
	}
}

static void refused(struct verify *v, struct key *key,
		    const struct record *start, int error)
{
	if (start->operation == OPERATION_CREATE && error == EEXIST) {
		remove_state(key, SEEN_ABSENT);
		if (key->n == 0) {
			complain(v, "%s: exists, but absent (%" PRIu64 ")",
				 key->name, start->id);
			set_state(key, SEEN_EMPTY);
		}
	} else if (error == ENOENT) {
		observe(v, key, SEEN_ABSENT, start->id);
	}
}

/*
 * A truncation that waits for its write is made after 100 ms without one, so
 * an interrupted replacement can leave the empty value too.
 */
static void unknown(struct key *key, const struct record *start)
{
	switch (start->operation) {
	case OPERATION_WRITE:
		add_state(key, (int64_t)start->id);
		add_state(key, SEEN_EMPTY);
		break;
	case OPERATION_CREATE:
		if (may_be(key, SEEN_ABSENT)) {
			add_state(key, SEEN_EMPTY);
		}
		break;
	case OPERATION_UNLINK:
		add_state(key, SEEN_ABSENT);
		break;
	case OPERATION_READ:
	case OPERATION_APPEND:
	case OPERATION_RENAME:
	case OPERATION_N:
		break;
	}
}

/* The other key of a renaming that is pending. */
static struct key *other_key(struct verify *v, const struct key *key)
{
	const struct record *pending = &key->pending;
	const char *name = strcmp(pending->name, key->name) == 0
				   ? pending->new_name
				   : pending->name;
	struct key *other;

	HASH_FIND_STR(v->keys, name, other);
	if (other == NULL || !other->is_pending ||
	    other->pending.id != pending->id) {
		tool_die(0, "%s: the other half of %" PRIu64 " is missing",
			 key->name, pending->id);
	}
	return other;
}

/* What is pending has no end, and never will. */
static void settle(struct verify *v, struct key *key)
{
	struct key *other;

	if (!key->is_pending) {
		return;
	}
	if (key->pending.operation != OPERATION_RENAME) {
		unknown(key, &key->pending);
	} else {
		other = other_key(v, key);
		other->is_pending = false;
		if (strcmp(key->pending.name, key->name) == 0) {
			unknown_rename(key, other);
		} else {
			unknown_rename(other, key);
		}
	}
	key->is_pending = false;
}

static struct key *begin_name(struct verify *v, const struct record *record,
			      const char *name)
{
	struct key *key;

	HASH_FIND_STR(v->keys, name, key);
	if (key == NULL) {
		key = allocate(sizeof(*key));
		(void)snprintf(key->name, sizeof(key->name), "%s", name);
		set_state(key, SEEN_ABSENT);
		HASH_ADD_STR(v->keys, name, key);
	}
	settle(v, key);
	key->pending = *record;
	return key;
}

static void begin_key(struct verify *v, const struct record *record,
		      struct begun *begun)
{
	begun->key = begin_name(v, record, record->name);
	if (record->operation == OPERATION_RENAME) {
		begun->new_key = begin_name(v, record, record->new_name);
		begun->new_key->is_pending = true;
	}
	begun->key->is_pending = true;
}

static void begin_line(struct verify *v, const struct record *record,
		       struct begun *begun)
{
	struct appended *file;
	struct line *line = allocate(sizeof(*line));

	if (record->thread >= LOAD_THREADS_MAX) {
		tool_die(0, "thread %u: too many", record->thread);
	}
	HASH_FIND_STR(v->files, record->name, file);
	if (file == NULL) {
		file = allocate(sizeof(*file));
		memcpy(file->name, record->name, sizeof(file->name));
		HASH_ADD_STR(v->files, name, file);
	}
	line->id = record->id;
	line->thread = record->thread;
	line->outcome = OUTCOME_UNKNOWN;
	HASH_ADD(hh, file->lines, id, sizeof(line->id), line);
	begun->line = line;
}

static void end_rename(struct verify *v, const struct begun *begun,
		       const struct record *record)
{
	switch (load_outcome(record->error)) {
	case OUTCOME_MADE:
		made_rename(v, begun->key, begun->new_key);
		break;
	case OUTCOME_REFUSED:
		refused(v, begun->key, &begun->key->pending, record->error);
		break;
	case OUTCOME_UNKNOWN:
		unknown_rename(begun->key, begun->new_key);
		break;
	}
	begun->new_key->is_pending = false;
}

static void end_key(struct verify *v, const struct begun *begun,
		    const struct record *record)
{
	struct key *key = begun->key;

	if (!key->is_pending || key->pending.id != record->id) {
		tool_die(0, "operation %" PRIu64 " ends after the next began",
			 record->id);
	}
	if (begun->new_key != NULL) {
		end_rename(v, begun, record);
	} else {
		switch (load_outcome(record->error)) {
		case OUTCOME_MADE:
			made(v, key, &key->pending, record->seen);
			break;
		case OUTCOME_REFUSED:
			refused(v, key, &key->pending, record->error);
			break;
		case OUTCOME_UNKNOWN:
			unknown(key, &key->pending);
			break;
		}
	}
	key->is_pending = false;
}

static void end(struct verify *v, const struct record *record)
{
	enum outcome outcome = load_outcome(record->error);
	struct begun *begun;

	HASH_FIND(hh, v->begun, &record->id, sizeof(record->id), begun);
	if (begun == NULL) {
		tool_die(0, "operation %" PRIu64 " ends but never began",
			 record->id);
	}
	v->made += outcome == OUTCOME_MADE;
	v->unknown += outcome == OUTCOME_UNKNOWN;
	if (begun->line != NULL) {
		begun->line->outcome = outcome;
	} else {
		end_key(v, begun, record);
	}
	HASH_DEL(v->begun, begun);
	free(begun);
}

static void record_cb(void *ctx, const struct record *record)
{
	struct verify *v = ctx;
	struct begun *begun;

	if (!record->is_start) {
		end(v, record);
		return;
	}
	v->operations++;
	begun = allocate(sizeof(*begun));
	begun->id = record->id;
	if (record->operation == OPERATION_APPEND) {
		begin_line(v, record, begun);
	} else {
		begin_key(v, record, begun);
	}
	HASH_ADD(hh, v->begun, id, sizeof(begun->id), begun);
}

static void check_keys(struct verify *v)
{
	char path[PATH_MAX];
	struct key *key;
	int64_t seen;
	int rv;

	for (key = v->keys; key != NULL; key = key->hh.next) {
		settle(v, key);
		(void)snprintf(path, sizeof(path), "%s/%s", v->dir, key->name);
		rv = value_read(path, key->name, &seen);
		if (rv != 0) {
			complain(v, "%s: %s", key->name, strerror(-rv));
			continue;
		}
		observe(v, key, seen, 0);
	}
}

static void check_line(struct verify *v, struct appended *file,
		       const char *text, uint64_t *last_ids)
{
	uint64_t id = 0;
	struct line *line;
	char *end_of_id;

	id = strtoull(text, &end_of_id, 10);
	HASH_FIND(hh, file->lines, &id, sizeof(id), line);
	if (*end_of_id != '\n' || end_of_id == text || line == NULL) {
		complain(v, "%s: a line that was never written: %.40s",
			 file->name, text);
		return;
	}
	v->lines++;
	line->times++;
	if (id < last_ids[line->thread]) {
		complain(v, "%s: line %" PRIu64 " is behind %" PRIu64,
			 file->name, id, last_ids[line->thread]);
	}
	last_ids[line->thread] = id;
}

static void check_times(struct verify *v, const struct appended *file)
{
	const struct line *line;

	for (line = file->lines; line != NULL; line = line->hh.next) {
		if (line->times > 1) {
			complain(v, "%s: line %" PRIu64 " is there %u times",
				 file->name, line->id, line->times);
		} else if (line->outcome == OUTCOME_MADE && line->times == 0) {
			complain(v, "%s: line %" PRIu64 " is lost", file->name,
				 line->id);
		} else if (line->outcome == OUTCOME_REFUSED &&
			   line->times != 0) {
			complain(v, "%s: line %" PRIu64 " was refused",
				 file->name, line->id);
		}
	}
}

static void check_file(struct verify *v, struct appended *file)
{
	uint64_t last_ids[LOAD_THREADS_MAX] = {0};
	char path[PATH_MAX];
	char *text = NULL;
	size_t size = 0;
	FILE *stream;

	(void)snprintf(path, sizeof(path), "%s/%s", v->dir, file->name);
	stream = fopen(path, "re");
	if (stream == NULL && errno != ENOENT) {
		complain(v, "%s: %s", file->name, strerror(errno));
		return;
	}
	while (stream != NULL && getline(&text, &size, stream) > 0) {
		check_line(v, file, text, last_ids);
	}
	if (stream != NULL) {
		if (ferror(stream)) {
			complain(v, "%s: %s", file->name, strerror(errno));
		}
		(void)fclose(stream); /* Only read. */
	}
	free(text);
	check_times(v, file);
}

/* What is listed is what may be there: no name more, none twice. */
static void check_names(struct verify *v)
{
	DIR *dir = opendir(v->dir);
	struct dirent *entry;
	struct appended *file;
	struct key *key;

	if (dir == NULL) {
		tool_die(errno, "%s", v->dir);
	}
	while ((entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") == 0 ||
		    strcmp(entry->d_name, "..") == 0) {
			continue;
		}
		HASH_FIND_STR(v->keys, entry->d_name, key);
		HASH_FIND_STR(v->files, entry->d_name, file);
		if (key == NULL && file == NULL) {
			complain(v, "%s: nobody made it", entry->d_name);
		} else if (key != NULL && key->states[0] == SEEN_ABSENT) {
			complain(v, "%s: listed, but absent", entry->d_name);
		}
	}
	(void)closedir(dir);
}

/* Frees a whole list; the table's own memory goes first. */
#define FREE_LIST(head, item, after)                                           \
	do {                                                                   \
		(after) = (head);                                              \
		HASH_CLEAR(hh, head);                                          \
		while (((item) = (after)) != NULL) {                           \
			(after) = (item)->hh.next;                             \
			free(item);                                            \
		}                                                              \
	} while (0)

static void verify_fini(struct verify *v)
{
	struct begun *begun;
	struct begun *next_begun;
	struct appended *file;
	struct appended *next_file;
	struct line *line;
	struct line *next_line;
	struct key *key;
	struct key *next_key;

	FREE_LIST(v->begun, begun, next_begun);
	for (file = v->files; file != NULL; file = file->hh.next) {
		FREE_LIST(file->lines, line, next_line);
	}
	FREE_LIST(v->files, file, next_file);
	for (key = v->keys; key != NULL; key = key->hh.next) {
		free(key->states);
	}
	FREE_LIST(v->keys, key, next_key);
}

int verify_run(const char *dir, const char *journal)
{
	struct verify v = {.dir = dir};
	struct appended *file;

	journal_read(journal, record_cb, &v);
	check_keys(&v);
	for (file = v.files; file != NULL; file = file->hh.next) {
		check_file(&v, file);
	}
	check_names(&v);
	if (v.made == 0) {
		complain(&v, "%s: no operation succeeded", journal);
	}
	printf("operations=%" PRIu64 " made=%" PRIu64 " unknown=%" PRIu64
	       " unfinished=%u keys=%u lines=%" PRIu64 " wrong=%u\n",
	       v.operations, v.made, v.unknown, HASH_COUNT(v.begun),
	       HASH_COUNT(v.keys), v.lines, v.complaints);
	verify_fini(&v);
	return v.complaints == 0 ? 0 : 1;
}
