/*
 * Interns file contents, which are sequences of tokens, as integer IDs.
 *
 * Equal sequences get equal IDs, so the search compares and stores a file's
 * contents as one word. The sequences form a trie: each entry holds its last
 * token and the ID of the prefix before it.
 *
 * Thread: any, one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

struct content {
	uint32_t parent;
	uint32_t token;
	uint32_t visit;
};

struct contents {
	struct content *all;
	uint32_t n;
	uint32_t size;
	uint32_t *table; /* Hash table of IDs; 0 marks a free slot. */
	uint32_t table_size;
	uint32_t visit;
};

enum { CONTENTS_INITIAL = 1024 }; /* A power of two. */

static uint32_t *new_table(uint32_t size)
{
	uint32_t *table = calloc(size, sizeof(table[0]));

	if (table == NULL) {
		tool_die(ENOMEM, "contents");
	}
	return table;
}

static void resize(struct contents *contents, uint32_t size)
{
	contents->all = realloc(contents->all, size * sizeof(contents->all[0]));
	if (contents->all == NULL) {
		tool_die(ENOMEM, "contents");
	}
	contents->size = size;
}

struct contents *contents_new(void)
{
	struct contents *contents = calloc(1, sizeof(*contents));

	if (contents == NULL) {
		tool_die(ENOMEM, "contents");
	}
	resize(contents, CONTENTS_INITIAL);
	memset(contents->all, 0, 2 * sizeof(contents->all[0]));
	contents->n = 2; /* CONTENT_ABSENT and CONTENT_EMPTY. */
	contents->visit = 1;
	contents->table_size = 2 * CONTENTS_INITIAL;
	contents->table = new_table(contents->table_size);
	return contents;
}

void contents_free(struct contents *contents)
{
	if (contents == NULL) {
		return;
	}
	free(contents->all);
	free(contents->table);
	free(contents);
}

/* Returns the entry's slot in the table, or the free slot to insert it in. */
static uint32_t *find_slot(struct contents *contents, uint32_t parent,
			   uint32_t token)
{
	uint64_t hash = ((uint64_t)parent << 32 | token) * 0x9E3779B97F4A7C15U;
	uint32_t mask = contents->table_size - 1;
	uint32_t i;

	for (i = (uint32_t)(hash >> 32) & mask; contents->table[i] != 0;
	     i = (i + 1) & mask) {
		const struct content *found =
			&contents->all[contents->table[i]];

		if (found->parent == parent && found->token == token) {
			break;
		}
	}
	return &contents->table[i];
}

static void grow(struct contents *contents)
{
	uint32_t i;

	if (contents->n >= HISTORY_CONTENTS_MAX) {
		tool_die(0, "more than %d contents", HISTORY_CONTENTS_MAX);
	}
	resize(contents, 2 * contents->size);
	free(contents->table);
	contents->table_size *= 2;
	contents->table = new_table(contents->table_size);
	for (i = 2; i < contents->n; i++) {
		*find_slot(contents, contents->all[i].parent,
			   contents->all[i].token) = i;
	}
}

uint32_t contents_append(struct contents *contents, uint32_t parent,
			 uint32_t token)
{
	uint32_t *found = find_slot(contents, parent, token);

	if (*found != 0) {
		return *found;
	}
	if (contents->n == contents->size) {
		grow(contents);
		found = find_slot(contents, parent, token);
	}
	contents->all[contents->n] = (struct content){
		.parent = parent,
		.token = token,
	};
	*found = contents->n;
	return contents->n++;
}

uint32_t contents_token(const struct contents *contents, uint32_t content)
{
	return contents->all[content].token;
}

uint32_t contents_parent(const struct contents *contents, uint32_t content)
{
	return contents->all[content].parent;
}

uint32_t contents_without(struct contents *contents, uint32_t content,
			  uint32_t token)
{
	uint32_t *tokens = NULL; /* The remaining tokens, last first. */
	uint32_t without;
	size_t n = 0;
	size_t size = 0;

	for (; content > CONTENT_EMPTY;
	     content = contents_parent(contents, content)) {
		if (contents_token(contents, content) == token) {
			continue;
		}
		if (n == size) {
			size = 2 * size + 64;
			tokens = realloc(tokens, size * sizeof(tokens[0]));
			if (tokens == NULL) {
				tool_die(ENOMEM, "contents");
			}
		}
		tokens[n++] = contents_token(contents, content);
	}
	without = content;
	while (n > 0) {
		without = contents_append(contents, without, tokens[--n]);
	}
	free(tokens);
	return without;
}

bool contents_visit(struct contents *contents, uint32_t content)
{
	if (contents->all[content].visit == contents->visit) {
		return false;
	}
	contents->all[content].visit = contents->visit;
	return true;
}

void contents_reset_visits(struct contents *contents)
{
	contents->visit++;
}
