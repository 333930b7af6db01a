/*
 * Parses the lines of a history into operations, and prints operations in the
 * same format, which main.c documents.
 *
 * Every line is validated. A token may be written only once, because the
 * checker uses it to identify the write that a read observed.
 *
 * Thread: any, one at a time.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum kind { KIND_NEW, KIND_FILE, KIND_LOCK };

/* An interned key or token. */
struct name {
	UT_hash_handle hh;
	uint32_t number;
	enum kind kind;  /* Keys only. */
	bool is_written; /* Tokens only. */
	char text[];
};

struct numbered {
	struct name *name;
};

/* A set of names, indexed by text and by number (from 1). */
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
	struct history_op *ops;
	size_t n;
	size_t size;
	size_t lines;
};

static const char *const type_names[HISTORY_OP_TYPE_N] = {
	"set",    "empty",  "touch", "append", "create", "read",
	"unlink", "rename", "lock",  "share",  "unlock",
};

static const char *const result_names[HISTORY_RESULT_N] = {
	"ok", "maybe", "none", "exists", "busy", "refused",
};

/* The valid results of each operation, as a bit mask. */
#define R(result) (1U << HISTORY_##result)
#define R_CHANGE  (R(OK) | R(MAYBE) | R(REFUSED))
static const unsigned valid_results[HISTORY_OP_TYPE_N] = {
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
	free(history->ops);
	free(history);
}

/* Interns `text`. Returns NULL if it is too long. */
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
			   const struct history_op *op, uint32_t *out)
{
	enum kind kind = op->type >= HISTORY_LOCK ? KIND_LOCK : KIND_FILE;
	struct name *name;

	if (word == NULL) {
		return "missing key";
	}
	name = names_get(&history->keys, word);
	if (name == NULL) {
		return "the key is too long";
	}
	if (name->kind != KIND_NEW && name->kind != kind) {
		return "the key is used as both a lock and a file";
	}
	name->kind = kind;
	*out = name->number - 1;
	return NULL;
}

/* Parses the token of a write, or the tokens that a read returned. */
static const char *add_tokens(struct history *history, char **rest,
			      struct history_op *op)
{
	bool is_read = op->type == HISTORY_READ;
	char *word = next_word(rest);
	struct name *name;

	if (word == NULL && !is_read) {
		return "missing token";
	}
	op->content = CONTENT_EMPTY;
	for (; word != NULL; word = next_word(rest)) {
		name = names_get(&history->tokens, word);
		if (name == NULL) {
			return "a token is too long";
		}
		if (is_read) {
			op->content = contents_append(
				history->contents, op->content, name->number);
			continue;
		}
		if (name->is_written) {
			return "the token is written twice";
		}
		name->is_written = true;
		op->token = name->number;
		break;
	}
	return NULL;
}

/* Parses the words after the operation name. */
static const char *add_arguments(struct history *history, char **rest,
				 struct history_op *op)
{
	const char *error = add_key(history, next_word(rest), op, &op->key);

	op->target = op->key;
	if (error == NULL && op->type == HISTORY_RENAME) {
		error = add_key(history, next_word(rest), op, &op->target);
		if (error == NULL && op->target == op->key) {
			error = "a key is renamed to itself";
		}
	}
	if (error == NULL &&
	    (op->type == HISTORY_SET || op->type == HISTORY_APPEND ||
	     (op->type == HISTORY_READ && op->result == HISTORY_OK))) {
		error = add_tokens(history, rest, op);
	}
	if (error == NULL && next_word(rest) != NULL) {
		error = "too many words";
	}
	return error;
}

static const char *parse_times(const char *invoke, const char *response,
			       struct history_op *op)
{
	if (invoke == NULL || !tool_parse(invoke, &op->invoke_ns) ||
	    op->invoke_ns == HISTORY_NEVER) {
		return "invalid invocation time";
	}
	if (response != NULL && strcmp(response, "-") == 0) {
		op->response_ns = HISTORY_NEVER;
		return NULL;
	}
	if (response == NULL || !tool_parse(response, &op->response_ns) ||
	    op->response_ns < op->invoke_ns ||
	    op->response_ns == HISTORY_NEVER) {
		return "invalid response time, or before the invocation";
	}
	return NULL;
}

const char *history_add(struct history *history, char *line)
{
	struct history_op op = {.line = ++history->lines};
	char *rest = NULL;
	char *word = strtok_r(line, " \t\n", &rest);
	const char *error;
	uint64_t client;

	if (word == NULL || word[0] == '#') {
		return NULL;
	}
	error = parse_times(word, next_word(&rest), &op);
	if (error != NULL) {
		return error;
	}
	word = next_word(&rest);
	if (word == NULL || !tool_parse(word, &client) || client > UINT32_MAX) {
		return "invalid client number";
	}
	op.client = (uint32_t)client;
	if (!find_word(next_word(&rest), result_names, HISTORY_RESULT_N,
		       &op.result) ||
	    !find_word(next_word(&rest), type_names, HISTORY_OP_TYPE_N,
		       &op.type) ||
	    (valid_results[op.type] >> op.result & 1) == 0) {
		return "invalid operation or result";
	}
	if (op.response_ns == HISTORY_NEVER && op.result != HISTORY_MAYBE &&
	    op.result != HISTORY_REFUSED) {
		return "this result requires a response time";
	}
	error = add_arguments(history, &rest, &op);
	if (error != NULL) {
		return error;
	}
	if (history->n == HISTORY_OPS_MAX) {
		return "too many operations";
	}
	if (history->n == history->size) {
		history->size = 2 * history->size + 256;
		history->ops = realloc(history->ops,
				       history->size * sizeof(history->ops[0]));
		if (history->ops == NULL) {
			tool_die(ENOMEM, "history");
		}
	}
	history->ops[history->n++] = op;
	return NULL;
}

const struct history_op *history_ops(const struct history *history, size_t *n)
{
	*n = history->n;
	return history->ops;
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

/* ---- Printing ---------------------------------------------------------- */

/* Returns the operation as parsed from `line`, before any renumbering. */
static const struct history_op *find_by_line(const struct history *history,
					     size_t line)
{
	size_t low = 0;
	size_t high = history->n;

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		if (history->ops[middle].line <= line) {
			low = middle;
		} else {
			high = middle;
		}
	}
	return &history->ops[low];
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

void history_print(const struct history *history, const struct history_op *op,
		   FILE *out)
{
	const struct history_op *original = find_by_line(history, op->line);

	(void)fprintf(out, "%6zu: %" PRIu64, op->line, op->invoke_ns);
	if (op->response_ns == HISTORY_NEVER) {
		(void)fprintf(out, " -");
	} else {
		(void)fprintf(out, " %" PRIu64, op->response_ns);
	}
	(void)fprintf(out, " %" PRIu32 " %s %s %s", original->client,
		      result_names[op->result], type_names[op->type],
		      history->keys.by_number[original->key].name->text);
	if (op->type == HISTORY_RENAME) {
		(void)fprintf(
			out, " %s",
			history->keys.by_number[original->target].name->text);
	}
	if (op->token != 0) {
		(void)fprintf(out, " %s", token_text(history, op->token));
	}
	print_content(history, op->content, out);
	(void)fprintf(out, "\n");
}
