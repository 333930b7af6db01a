/*
 * `loadcheck verify`: replays the journal and checks that the directory is in a
 * state that the journalled operations allow.
 *
 * For each key file, it tracks the set of possible states. A successful
 * operation leaves one state, a refused one leaves the set unchanged, and one
 * with an unknown outcome adds the state that it would produce. A read must
 * return a member of the set, which then becomes the only member.
 *
 * An operation with an unknown outcome cannot take effect after the next
 * operation on its key. One thread owns the key and one session serves the
 * mount, so their order is the order of the Raft log.
 *
 * A rename moves the source's possible states to the target. If its outcome is
 * unknown, the two keys are tracked independently, so the sets may be too large
 * but are never too small.
 *
 * In each append-only file, every acknowledged line must appear, and each
 * thread's lines must be in order. No line may be duplicated, refused or
 * missing from the journal.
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
	int64_t *states; /* The possible states. */
	size_t n;
	size_t size;
	bool is_pending; /* `pending` has no done record yet. */
	struct record pending;
	UT_hash_handle hh;
};

struct line {
	uint64_t id;
	unsigned thread;
	enum outcome outcome;
	unsigned count; /* Occurrences in the file. */
	UT_hash_handle hh;
};

struct appended {
	char name[JOURNAL_NAME_MAX];
	struct line *lines;
	UT_hash_handle hh;
};

/* Maps an operation to its key or line until its done record is read. */
struct in_flight {
	uint64_t id;
	struct key *key;
	struct key *new_key; /* The target of a rename. */
	struct line *line;
	UT_hash_handle hh;
};

struct verify {
	const char *dir;
	struct key *keys;
	struct appended *files;
	struct in_flight *in_flight;
	uint64_t operations;
	uint64_t applied;
	uint64_t unknown;
	uint64_t lines;
	unsigned errors;
};

__attribute__((format(printf, 2, 3))) static void
report(struct verify *v, const char *format, ...)
{
	va_list args;

	if (v->errors++ >= VERIFY_ERRORS_MAX) {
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
	static const char *const texts[] = {"", "absent", "empty", "corrupt"};

	if (state < 0) {
		(void)snprintf(out, size, "%s", texts[-state]);
	} else {
		(void)snprintf(out, size, "value %" PRId64, state);
	}
}

/*
 * Checks that `state` is possible and makes it the only possible state. `id` is
 * the operation that observed it, or 0 for the final check.
 */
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
		report(v, "%s: %s, expected %s%s (operation %" PRIu64 ")",
		       key->name, found, expected,
		       key->n > 1 ? " or another" : "", id);
	}
	set_state(key, state);
}

/* Adds the possible states of `from`, except absent, to `to`. */
static void add_states(struct key *to, const struct key *from)
{
	for (size_t i = 0; i < from->n; i++) {
		if (from->states[i] != SEEN_ABSENT) {
			add_state(to, from->states[i]);
		}
	}
}

static void replay_applied_rename(struct verify *v, struct key *from,
				  struct key *to)
{
	remove_state(from, SEEN_ABSENT);
	if (from->n == 0) {
		report(v, "%s: renamed, but absent", from->name);
	}
	to->n = 0;
	add_states(to, from);
	set_state(from, SEEN_ABSENT);
}

static void replay_unknown_rename(struct key *from, struct key *to)
{
	add_states(to, from);
	if (from->n > 1 || from->states[0] != SEEN_ABSENT) {
		add_state(from, SEEN_ABSENT);
	}
}

static void replay_applied(struct verify *v, struct key *key,
			   const struct record *start, int64_t seen)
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
			report(v, "%s: removed, but absent (%" PRIu64 ")",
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
		tool_die(0, "%s is not a key file", key->name);
	}
}

static void replay_refused(struct verify *v, struct key *key,
			   const struct record *start, int error)
{
	if (start->operation == OPERATION_CREATE && error == EEXIST) {
		remove_state(key, SEEN_ABSENT);
		if (key->n == 0) {
			report(v, "%s: exists, but absent (%" PRIu64 ")",
			       key->name, start->id);
			set_state(key, SEEN_EMPTY);
		}
	} else if (error == ENOENT) {
		observe(v, key, SEEN_ABSENT, start->id);
	}
}

/*
 * Adds the states that an operation with an unknown outcome may have left. A
 * deferred truncate is committed on its own after 100 ms without a write, so an
 * interrupted replacement can also leave the file empty.
 */
static void replay_unknown(struct key *key, const struct record *start)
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

/* Returns the other key of the rename that is pending on `key`. */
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

/*
 * Treats a pending operation that will never get a done record as having an
 * unknown outcome.
 */
static void abandon_pending(struct verify *v, struct key *key)
{
	struct key *other;

	if (!key->is_pending) {
		return;
	}
	if (key->pending.operation != OPERATION_RENAME) {
		replay_unknown(key, &key->pending);
	} else {
		other = other_key(v, key);
		other->is_pending = false;
		if (strcmp(key->pending.name, key->name) == 0) {
			replay_unknown_rename(key, other);
		} else {
			replay_unknown_rename(other, key);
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
	abandon_pending(v, key);
	key->pending = *record;
	return key;
}

static void begin_key(struct verify *v, const struct record *record,
		      struct in_flight *in_flight)
{
	in_flight->key = begin_name(v, record, record->name);
	if (record->operation == OPERATION_RENAME) {
		in_flight->new_key = begin_name(v, record, record->new_name);
		in_flight->new_key->is_pending = true;
	}
	in_flight->key->is_pending = true;
}

static void begin_line(struct verify *v, const struct record *record,
		       struct in_flight *in_flight)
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
	in_flight->line = line;
}

static void end_rename(struct verify *v, const struct in_flight *in_flight,
		       const struct record *record)
{
	switch (load_outcome(record->error)) {
	case OUTCOME_APPLIED:
		replay_applied_rename(v, in_flight->key, in_flight->new_key);
		break;
	case OUTCOME_REFUSED:
		replay_refused(v, in_flight->key, &in_flight->key->pending,
			       record->error);
		break;
	case OUTCOME_UNKNOWN:
		replay_unknown_rename(in_flight->key, in_flight->new_key);
		break;
	}
	in_flight->new_key->is_pending = false;
}

static void end_key(struct verify *v, const struct in_flight *in_flight,
		    const struct record *record)
{
	struct key *key = in_flight->key;

	if (!key->is_pending || key->pending.id != record->id) {
		tool_die(0, "operation %" PRIu64 " ends after the next began",
			 record->id);
	}
	if (in_flight->new_key != NULL) {
		end_rename(v, in_flight, record);
	} else {
		switch (load_outcome(record->error)) {
		case OUTCOME_APPLIED:
			replay_applied(v, key, &key->pending, record->seen);
			break;
		case OUTCOME_REFUSED:
			replay_refused(v, key, &key->pending, record->error);
			break;
		case OUTCOME_UNKNOWN:
			replay_unknown(key, &key->pending);
			break;
		}
	}
	key->is_pending = false;
}

static void end(struct verify *v, const struct record *record)
{
	enum outcome outcome = load_outcome(record->error);
	struct in_flight *in_flight;

	HASH_FIND(hh, v->in_flight, &record->id, sizeof(record->id), in_flight);
	if (in_flight == NULL) {
		tool_die(0, "operation %" PRIu64 " ends but never began",
			 record->id);
	}
	v->applied += outcome == OUTCOME_APPLIED;
	v->unknown += outcome == OUTCOME_UNKNOWN;
	if (in_flight->line != NULL) {
		in_flight->line->outcome = outcome;
	} else {
		end_key(v, in_flight, record);
	}
	HASH_DEL(v->in_flight, in_flight);
	free(in_flight);
}

static void record_cb(void *ctx, const struct record *record)
{
	struct verify *v = ctx;
	struct in_flight *in_flight;

	if (!record->is_start) {
		end(v, record);
		return;
	}
	v->operations++;
	in_flight = allocate(sizeof(*in_flight));
	in_flight->id = record->id;
	if (record->operation == OPERATION_APPEND) {
		begin_line(v, record, in_flight);
	} else {
		begin_key(v, record, in_flight);
	}
	HASH_ADD(hh, v->in_flight, id, sizeof(in_flight->id), in_flight);
}

static void check_keys(struct verify *v)
{
	char path[PATH_MAX];
	struct key *key;
	int64_t seen;
	int rv;

	for (key = v->keys; key != NULL; key = key->hh.next) {
		abandon_pending(v, key);
		(void)snprintf(path, sizeof(path), "%s/%s", v->dir, key->name);
		rv = value_read(path, key->name, &seen);
		if (rv != 0) {
			report(v, "%s: %s", key->name, strerror(-rv));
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
		report(v, "%s: a line that was never written: %.40s",
		       file->name, text);
		return;
	}
	v->lines++;
	line->count++;
	if (id < last_ids[line->thread]) {
		report(v, "%s: line %" PRIu64 " comes after %" PRIu64,
		       file->name, id, last_ids[line->thread]);
	}
	last_ids[line->thread] = id;
}

static void check_line_counts(struct verify *v, const struct appended *file)
{
	const struct line *line;

	for (line = file->lines; line != NULL; line = line->hh.next) {
		if (line->count > 1) {
			report(v, "%s: line %" PRIu64 " is there %u times",
			       file->name, line->id, line->count);
		} else if (line->outcome == OUTCOME_APPLIED &&
			   line->count == 0) {
			report(v, "%s: line %" PRIu64 " is lost", file->name,
			       line->id);
		} else if (line->outcome == OUTCOME_REFUSED &&
			   line->count != 0) {
			report(v, "%s: line %" PRIu64 " was refused",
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
		report(v, "%s: %s", file->name, strerror(errno));
		return;
	}
	while (stream != NULL && getline(&text, &size, stream) > 0) {
		check_line(v, file, text, last_ids);
	}
	if (stream != NULL) {
		if (ferror(stream)) {
			report(v, "%s: %s", file->name, strerror(errno));
		}
		(void)fclose(stream); /* Only read. */
	}
	free(text);
	check_line_counts(v, file);
}

/* Checks that the directory lists no unknown name and no absent key. */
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
			report(v, "%s: not in the journal", entry->d_name);
		} else if (key != NULL && key->states[0] == SEEN_ABSENT) {
			report(v, "%s: listed, but absent", entry->d_name);
		}
	}
	(void)closedir(dir);
}

/* Frees a uthash table, then its items. */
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
	struct in_flight *in_flight;
	struct in_flight *next_in_flight;
	struct appended *file;
	struct appended *next_file;
	struct line *line;
	struct line *next_line;
	struct key *key;
	struct key *next_key;

	FREE_LIST(v->in_flight, in_flight, next_in_flight);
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
	if (v.applied == 0) {
		report(&v, "%s: no operation succeeded", journal);
	}
	printf("operations=%" PRIu64 " applied=%" PRIu64 " unknown=%" PRIu64
	       " unfinished=%u keys=%u lines=%" PRIu64 " errors=%u\n",
	       v.operations, v.applied, v.unknown, HASH_COUNT(v.in_flight),
	       HASH_COUNT(v.keys), v.lines, v.errors);
	verify_fini(&v);
	return v.errors == 0 ? 0 : 1;
}
