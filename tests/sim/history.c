/*
 * Checks the simulated clients' reads against their writes (history.h).
 * Histories are short, so each read is compared with all writes.
 *
 * Source: Herlihy, Wing, "Linearizability: A Correctness Condition for
 * Concurrent Objects" (1990). When the order of a register's writes is known,
 * each read can be checked on its own.
 */
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "tests/sim/history.h"
#include "tests/sim/invariants.h"

struct write_record {
	unsigned variable;
	uint64_t begun;
	uint64_t position;
	int64_t value;
};

struct read_record {
	unsigned variable;
	uint64_t ended;
	uint64_t index;
	int64_t value;
};

static struct write_record *writes;
static size_t writes_n;
static size_t writes_size;
static struct read_record *reads;
static size_t reads_n;
static size_t reads_size;
static uint64_t moment;

uint64_t history_begin(void)
{
	return ++moment;
}

void history_write(unsigned variable, uint64_t begun, uint64_t position,
		   int64_t value)
{
	if (writes_n == writes_size) {
		writes_size = 2 * writes_size + 256;
		writes = check_realloc(writes, writes_size * sizeof(writes[0]));
	}
	writes[writes_n++] = (struct write_record){
		.variable = variable,
		.begun = begun,
		.position = position,
		.value = value,
	};
}

void history_read(unsigned variable, uint64_t index, int64_t value)
{
	if (reads_n == reads_size) {
		reads_size = 2 * reads_size + 256;
		reads = check_realloc(reads, reads_size * sizeof(reads[0]));
	}
	reads[reads_n++] = (struct read_record){
		.variable = variable,
		.ended = ++moment,
		.index = index,
		.value = value,
	};
}

static bool matches(const struct write_record *w, int64_t value)
{
	return w->value == value || w->value == HISTORY_UNKNOWN;
}

/*
 * Whether some write explains the read. The commands of one entry share a
 * position, so any of them may be the last. Sets *last to the position of the
 * write that the read should have seen.
 */
static bool is_explained(const struct read_record *r, uint64_t *last)
{
	bool explained = r->value == HISTORY_NOTHING;
	size_t i;

	*last = 0;
	for (i = 0; i < writes_n; i++) {
		const struct write_record *w = &writes[i];

		if (w->variable != r->variable || w->position == 0 ||
		    w->position > r->index || w->position < *last) {
			continue;
		}
		explained = (w->position == *last && explained) ||
			    matches(w, r->value);
		*last = w->position;
	}
	for (i = 0; i < writes_n && !explained; i++) {
		explained = writes[i].variable == r->variable &&
			    writes[i].position == 0 &&
			    writes[i].begun < r->ended &&
			    matches(&writes[i], r->value);
	}
	return explained;
}

void history_check(const char *const *names)
{
	uint64_t last;
	size_t i;

	for (i = 0; i < reads_n; i++) {
		if (!is_explained(&reads[i], &last)) {
			invariant_violated(
				"%s: %lld was read at index %llu, which is "
				"not the value written at %llu",
				names[reads[i].variable],
				(long long)reads[i].value,
				(unsigned long long)reads[i].index,
				(unsigned long long)last);
		}
	}
}

void history_clear(void)
{
	free(writes);
	free(reads);
	writes = NULL;
	reads = NULL;
	writes_n = 0;
	writes_size = 0;
	reads_n = 0;
	reads_size = 0;
	moment = 0;
}
