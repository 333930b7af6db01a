/*
 * Lines to events; history.c has the format. Nothing is believed: each line is
 * checked, and a token may be written once only, because by it a read tells
 * whose value it saw.
 *
 * Thread: any one at a time.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum kind { KIND_NEW, KIND_FILE, KIND_LOCK };

/* A key or a token. */
struct name {
	UT_hash_handle hh;
	uint32_t number;
	enum kind kind;  /* Of a key. */
	bool is_written; /* A token. */
	char text[];
};

struct numbered {
	struct name *name;
};

/* Names by their text and, from 1 on, by their number. */
struct names {
	struct name *by_text;
	struct numbered *by_number;
	uint32_t n;
	uint32_t size;
};

struct history {
	struct names keys;
	struct names tokens;
	struct contents *contents;
	struct history_event *events;
	size_t n;
	size_t size;
	size_t lines;
};

static const char *const operations[HISTORY_OPERATION_N] = {
	"set",    "empty",  "touch", "append", "create", "read",
	"unlink", "rename", "lock",  "share",  "unlock",
};

static const char *const results[HISTORY_RESULT_N] = {
	"ok", "maybe", "none", "exists", "busy", "refused",
};

/* For each operation, a bit for each result that it can have. */
#define R(result) (1U << HISTORY_##result)
#define R_CHANGE  (R(OK) | R(MAYBE) | R(REFUSED))
static const unsigned results_of[HISTORY_OPERATION_N] = {
	[HISTORY_SET] = R_CHANGE,
	[HISTORY_EMPTY] = R_CHANGE,
	[HISTORY_TOUCH] = R_CHANGE,
	[HISTORY_APPEND] = R_CHANGE,
	[HISTORY_CREATE] = R_CHANGE | R(EXISTS),
	[HISTORY_READ] = R(OK) | R(NONE) | R(REFUSED),
	[HISTORY_UNLINK] = R_CHANGE | R(NONE),
	[HISTORY_RENAME] = R_CHANGE | R(NONE),
	[HISTORY_LOCK] = R_CHANGE | R(BUSY),
	[HISTORY_SHARE] = R_CHANGE | R(BUSY),
	[HISTORY_UNLOCK] = R_CHANGE,
};

struct history *history_new(void)
{
	struct history *history = calloc(1, sizeof(*history));

	if (history == NULL) {
		tool_die(ENOMEM, "history");
	}
	history->contents = contents_new();
	return history;
}

static void names_free(struct names *names)
{
	uint32_t i;

	HASH_CLEAR(hh, names->by_text);
	for (i = 0; i < names->n; i++) {
		free(names->by_number[i].name);
	}
	free(names->by_number);
}

void history_free(struct history *history)
{
	if (history == NULL) {
		return;
	}
	names_free(&history->keys);
	names_free(&history->tokens);
	contents_free(history->contents);
	free(history->events);
	free(history);
}

/* NULL if it is too long. */
static struct name *names_get(struct names *names, const char *text)
{
	size_t len = strlen(text);
	struct name *name;

	HASH_FIND(hh, names->by_text, text, len, name);
	if (name != NULL || len > HISTORY_NAME_MAX) {
		return name;
	}
	if (names->n == names->size) {
		names->size = 2 * names->size + 64;
		names->by_number =
			realloc(names->by_number,
				names->size * sizeof(names->by_number[0]));
	}
	name = calloc(1, sizeof(*name) + len + 1);
	if (name == NULL || names->by_number == NULL) {
		tool_die(ENOMEM, "history");
	}
	memcpy(name->text, text, len);
	names->by_number[names->n++].name = name;
	name->number = names->n;
	HASH_ADD(hh, names->by_text, text, len, name);
	return name;
}

static bool find_word(const char *word, const char *const *words, size_t n,
		      uint8_t *out)
{
	size_t i;

	for (i = 0; i < n; i++) {
		if (word != NULL && strcmp(word, words[i]) == 0) {
			*out = (uint8_t)i;
			return true;
		}
	}
	return false;
}

static char *next_word(char **rest)
{
	return strtok_r(NULL, " \t\n", rest);
}

static const char *add_key(struct history *history, const char *word,
			   const struct history_event *event, uint32_t *out)
{
	enum kind kind =
		event->operation >= HISTORY_LOCK ? KIND_LOCK : KIND_FILE;
	struct name *name;

	if (word == NULL) {
		return "there is no key";
	}
	name = names_get(&history->keys, word);
	if (name == NULL) {
		return "the key is too long";
	}
	if (name->kind != KIND_NEW && name->kind != kind) {
		return "the key is a lock and a file";
	}
	name->kind = kind;
	*out = name->number - 1;
	return NULL;
}

/* Of what writes, and of a read. */
static const char *add_tokens(struct history *history, char **rest,
			      struct history_event *event)
{
	bool is_read = event->operation == HISTORY_READ;
	char *word = next_word(rest);
	struct name *name;

	if (word == NULL && !is_read) {
		return "there is no token";
	}
	event->content = CONTENT_EMPTY;
	for (; word != NULL; word = next_word(rest)) {
		name = names_get(&history->tokens, word);
		if (name == NULL) {
			return "a token is too long";
		}
		if (is_read) {
			event->content =
				contents_with(history->contents, event->content,
					      name->number);
			continue;
		}
		if (name->is_written) {
			return "the token is written twice";
		}
		name->is_written = true;
		event->token = name->number;
		break;
	}
	return NULL;
}

/* What stands behind the result. */
static const char *add_arguments(struct history *history, char **rest,
				 struct history_event *event)
{
	const char *wrong =
		add_key(history, next_word(rest), event, &event->key);

	event->other = event->key;
	if (wrong == NULL && event->operation == HISTORY_RENAME) {
		wrong = add_key(history, next_word(rest), event, &event->other);
		if (wrong == NULL && event->other == event->key) {
			wrong = "a key is renamed to itself";
		}
	}
	if (wrong == NULL && (event->operation == HISTORY_SET ||
			      event->operation == HISTORY_APPEND ||
			      (event->operation == HISTORY_READ &&
			       event->result == HISTORY_OK))) {
		wrong = add_tokens(history, rest, event);
	}
	if (wrong == NULL && next_word(rest) != NULL) {
		wrong = "there are words too many";
	}
	return wrong;
}

static const char *parse_times(const char *begin, const char *end,
			       struct history_event *event)
{
	if (begin == NULL || !tool_parse(begin, &event->begin_ns) ||
	    event->begin_ns == HISTORY_NEVER) {
		return "the begin is no time";
	}
	if (end != NULL && strcmp(end, "-") == 0) {
		event->end_ns = HISTORY_NEVER;
		return NULL;
	}
	if (end == NULL || !tool_parse(end, &event->end_ns) ||
	    event->end_ns < event->begin_ns || event->end_ns == HISTORY_NEVER) {
		return "the end is no time after the begin";
	}
	return NULL;
}

const char *history_add(struct history *history, char *line)
{
	struct history_event event = {.line = ++history->lines};
	char *rest = NULL;
	char *word = strtok_r(line, " \t\n", &rest);
	const char *wrong;
	uint64_t client;

	if (word == NULL || word[0] == '#') {
		return NULL;
	}
	wrong = parse_times(word, next_word(&rest), &event);
	if (wrong != NULL) {
		return wrong;
	}
	word = next_word(&rest);
	if (word == NULL || !tool_parse(word, &client) || client > UINT32_MAX) {
		return "the client is no number";
	}
	event.client = (uint32_t)client;
	if (!find_word(next_word(&rest), results, HISTORY_RESULT_N,
		       &event.result) ||
	    !find_word(next_word(&rest), operations, HISTORY_OPERATION_N,
		       &event.operation) ||
	    (results_of[event.operation] >> event.result & 1) == 0) {
		return "there is no such operation with this result";
	}
	if (event.end_ns == HISTORY_NEVER && event.result != HISTORY_MAYBE &&
	    event.result != HISTORY_REFUSED) {
		return "what has a result has an end";
	}
	wrong = add_arguments(history, &rest, &event);
	if (wrong != NULL) {
		return wrong;
	}
	if (history->n == HISTORY_EVENTS_MAX) {
		return "there are too many events";
	}
	if (history->n == history->size) {
		history->size = 2 * history->size + 256;
		history->events =
			realloc(history->events,
				history->size * sizeof(history->events[0]));
		if (history->events == NULL) {
			tool_die(ENOMEM, "history");
		}
	}
	history->events[history->n++] = event;
	return NULL;
}

const struct history_event *history_events(const struct history *history,
					   size_t *n)
{
	*n = history->n;
	return history->events;
}

size_t history_keys(const struct history *history)
{
	return history->keys.n;
}

size_t history_tokens(const struct history *history)
{
	return history->tokens.n;
}

struct contents *history_contents(struct history *history)
{
	return history->contents;
}

/* ---- And back ---------------------------------------------------------- */

/* The event of that line, with the numbers of the whole history. */
static const struct history_event *of_line(const struct history *history,
					   size_t line)
{
	size_t low = 0;
	size_t high = history->n;

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		if (history->events[middle].line <= line) {
			low = middle;
		} else {
			high = middle;
		}
	}
	return &history->events[low];
}

static const char *token_text(const struct history *history, uint32_t token)
{
	return history->tokens.by_number[token - 1].name->text;
}

static void print_content(const struct history *history, uint32_t content,
			  FILE *out)
{
	uint32_t *tokens;
	uint32_t rest;
	size_t n = 0;

	for (rest = content; rest > CONTENT_EMPTY;
	     rest = contents_parent(history->contents, rest)) {
		n++;
	}
	tokens = calloc(n + 1, sizeof(tokens[0]));
	if (tokens == NULL) {
		tool_die(ENOMEM, "history");
	}
	for (n = 0, rest = content; rest > CONTENT_EMPTY;
	     rest = contents_parent(history->contents, rest)) {
		tokens[n++] = contents_token(history->contents, rest);
	}
	while (n > 0) {
		(void)fprintf(out, " %s", token_text(history, tokens[--n]));
	}
	free(tokens);
}

void history_print(const struct history *history,
		   const struct history_event *event, FILE *out)
{
	const struct history_event *original = of_line(history, event->line);

	(void)fprintf(out, "%6zu: %" PRIu64, event->line, event->begin_ns);
	if (event->end_ns == HISTORY_NEVER) {
		(void)fprintf(out, " -");
	} else {
		(void)fprintf(out, " %" PRIu64, event->end_ns);
	}
	(void)fprintf(out, " %" PRIu32 " %s %s %s", original->client,
		      results[event->result], operations[event->operation],
		      history->keys.by_number[original->key].name->text);
	if (event->operation == HISTORY_RENAME) {
		(void)fprintf(
			out, " %s",
			history->keys.by_number[original->other].name->text);
	}
	if (event->token != 0) {
		(void)fprintf(out, " %s", token_text(history, event->token));
	}
	print_content(history, event->content, out);
	(void)fprintf(out, "\n");
}
