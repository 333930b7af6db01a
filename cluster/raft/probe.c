/*
 * A program that Meson runs to tell libraft's release 0.22.1 from later code,
 * which reports the same version. It exits with 0 if libraft hands a submitted
 * entry back instead of a copy, as consensus.c requires.
 */
#include <stdlib.h>

#include <raft.h>

int main(void)
{
	static struct raft raft;
	struct raft_snapshot_metadata metadata = {
		.index = 1, .term = 1, .configuration_index = 1};
	struct raft_event start = {.type = RAFT_START};
	struct raft_event submit = {.type = RAFT_SUBMIT};
	struct raft_entry entry = {.term = 1, .type = RAFT_COMMAND};
	struct raft_update update = {0};

	/* The only voter leads at once. */
	raft_configuration_init(&metadata.configuration);
	start.start.term = 1;
	start.start.metadata = &metadata;
	start.start.start_index = 2;
	if (raft_configuration_add(&metadata.configuration, 1, "a",
				   RAFT_VOTER) != 0 ||
	    raft_init(&raft, NULL, NULL, 1, "a") != 0 ||
	    raft_step(&raft, &start, &update) != 0) {
		return 1;
	}
	entry.buf.len = 8;
	entry.buf.base = raft_calloc(1, entry.buf.len);
	entry.batch = entry.buf.base;
	submit.submit.entries = &entry;
	submit.submit.n = 1;
	if (raft_step(&raft, &submit, &update) != 0) {
		return 1;
	}
	/* Use _Exit(): exit() would run a sanitizer's leak check, and fail. */
	_Exit(update.entries.batch == &entry ? 0 : 1);
}
