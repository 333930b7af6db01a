/*
 * fs/file/deferred: what a failed commit does in each state of a change.
 *
 * The states are set and read as at a reload, so they are spelled by the
 * released fields: t truncate, p pending, s skipped, u unreported_errno.
 */
#include <fcntl.h>
#include <sys/mman.h>

#include "fs/file/saved_files.h"
#include "tests/lib/fixtures/deferred_fixture.h"
#include "tests/lib/test.h"

enum { ID = 1000, RESULTS = 5, NO_COMMAND = 0 };
enum age { OLD_FILE, NEW_FILE };

/* The timeout comes from the node, and the others from the store. */
static const int results[RESULTS] = {0, -ETIMEDOUT, -ENOSPC, -ESTALE, -EFBIG};

struct row {
	const char *before;
	enum age age;
	int command;
	const char *after[RESULTS];
};

static struct deferred_fixture *fixture;

static struct handle *restore(const char *state, enum age age)
{
	struct files *files = &fixture->fs->files;
	const struct saved_handle saved = {
		.id = ID,
		.ino = INO,
		.due_ms = UINT64_MAX, /* The timer must not retry. */
		.seen_written = age == NEW_FILE ? 0 : SEEN,
		.truncate = strchr(state, 't') != NULL,
		.pending = strchr(state, 'p') != NULL,
		.skipped = strchr(state, 's') != NULL,
	};

	if (age == NEW_FILE) {
		deferred_suspend(files,
				 deferred_fixture_create(fixture, false));
	}
	files_restore_handle(files, &fixture->fs->shares, &saved);
	return handle_find(files, ID);
}

static void assert_saved(const char *state)
{
	const int fd = memfd_create("state", MFD_CLOEXEC);
	struct saved record = {0};
	const struct saved_handle *h = &record.handle;
	struct ledger *ledger;
	char found[8];

	assert_int_equal(ledger_open(&ledger, fd), 0);
	files_save(&fixture->fs->files, ledger);
	do {
		assert_true(ledger_next(ledger, &record));
	} while (record.kind != SAVED_HANDLE || h->id != ID);
	(void)snprintf(found, sizeof(found), "%s%s%s%s",
		       h->truncate != 0 ? "t" : "", h->pending != 0 ? "p" : "",
		       h->skipped != 0 ? "s" : "",
		       h->unreported_errno != 0 ? "u" : "");
	ledger_close(ledger);
	(void)close(fd);
	assert_string_equal(found, state);
}

static void check_row(const struct row *row, void (*act)(struct handle *h))
{
	for (unsigned i = 0; i < RESULTS; i++) {
		void *state;

		assert_int_equal(deferred_fixture_set_up(&state), 0);
		fixture = state;
		act(restore(row->before, row->age));
		if (row->command != NO_COMMAND) {
			assert_int_equal(
				deferred_fixture_proposed(fixture)->type,
				row->command);
			if (results[i] == -ETIMEDOUT) {
				deferred_fixture_fail(fixture, results[i]);
			} else {
				deferred_fixture_apply(fixture, results[i],
						       INO);
			}
			deferred_fixture_run_queue(fixture);
			assert_int_equal(fixture->last_status, results[i]);
		}
		assert_int_equal(fixture->proposed_n, 0);
		assert_saved(row->command == NO_COMMAND ? row->before
							: row->after[i]);
		assert_int_equal(deferred_fixture_tear_down(&state), 0);
	}
}

static void write_at_start(struct handle *h)
{
	deferred_fixture_write(fixture, h, 0, O_WRONLY);
}

TEST(a_failed_write_suspends_the_change)
{
	static const struct row rows[] = {
		{"", NEW_FILE, COMMAND_CREATE, {"", "", "", "", ""}},
		{"p", NEW_FILE, COMMAND_CREATE, {"", "", "", "", ""}},
		{"tp", NEW_FILE, COMMAND_CREATE, {"", "t", "t", "t", "t"}},
		{"t", NEW_FILE, COMMAND_CREATE, {"", "t", "t", "t", "t"}},
		{"", OLD_FILE, COMMAND_WRITE, {"", "", "", "", ""}},
		{"tp", OLD_FILE, COMMAND_WRITE, {"", "t", "t", "", "t"}},
		{"t", OLD_FILE, COMMAND_WRITE, {"", "t", "t", "", "t"}},
		{"s", OLD_FILE, COMMAND_WRITE, {"", "ts", "ts", "", "ts"}},
		{"tps", OLD_FILE, COMMAND_WRITE, {"", "ts", "ts", "", "ts"}},
		{"ts", OLD_FILE, COMMAND_WRITE, {"", "ts", "ts", "", "ts"}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		check_row(&rows[i], write_at_start);
	}
}

static void committed(struct request *r, int status)
{
	fixture->last_status = status;
	request_free(r);
}

static void commit_alone(struct handle *h)
{
	struct request *r = request_new_embedded(&fixture->fs->requests, NULL,
						 VERB_WRITE, sizeof(*r), 0);

	if (!deferred_commit_wait(&fixture->fs->files, h, r, committed)) {
		request_free(r);
	}
}

TEST(a_failed_commit_stays_pending_unless_a_retry_cannot_help)
{
	static const struct row rows[] = {
		{"", NEW_FILE, NO_COMMAND, {NULL}},
		{"p", NEW_FILE, COMMAND_CREATE, {"", "p", "p", "u", "u"}},
		{"tp", NEW_FILE, COMMAND_CREATE, {"", "tp", "tp", "tu", "tu"}},
		{"t", NEW_FILE, NO_COMMAND, {NULL}},
		{"", OLD_FILE, NO_COMMAND, {NULL}},
		{"tp", OLD_FILE, COMMAND_TRUNCATE, {"", "tp", "tp", "", "tu"}},
		{"t", OLD_FILE, NO_COMMAND, {NULL}},
		{"s", OLD_FILE, NO_COMMAND, {NULL}},
		{"tps",
		 OLD_FILE,
		 COMMAND_SETATTR,
		 {"", "tps", "tps", "", "tsu"}},
		{"ts", OLD_FILE, NO_COMMAND, {NULL}},
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		check_row(&rows[i], commit_alone);
	}
}
