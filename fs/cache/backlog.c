/*
 * Implements backlog.h. Entries are appended in the order of their numbers,
 * revisions and times, so only the oldest entry, or the oldest unexpired one,
 * is ever examined.
 */
#include "fs/cache/backlog.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "store/base/check.h"

struct backlog_entry {
	struct backlog_entry *prev;
	struct backlog_entry *next;
	uint64_t number;
	uint64_t revision;
	uint64_t added_ms;
};

struct backlog_wait {
	struct backlog_wait *prev;
	struct backlog_wait *next;
	uint64_t id;
	uint64_t last; /* The number of the last entry that it waits for. */
	void *waiter;
};

void backlog_init(struct backlog *backlog)
{
	mutex_init(&backlog->lock);
}

void backlog_fini(struct backlog *backlog)
{
	mutex_fini(&backlog->lock);
}

/* ---- Requests ------------------------------------------------------- */

static void end_wait(struct backlog *backlog, struct backlog_wait *wait,
		     int status) REQUIRES(backlog->lock)
{
	DL_DELETE(backlog->waits, wait);
	backlog->wake_cb(wait->waiter, status);
	free(wait);
}

bool backlog_wait(struct backlog *backlog, uint64_t id, void *waiter)
{
	bool waits;

	mutex_lock(&backlog->lock);
	waits = backlog->entries != NULL;
	if (waits && backlog->closing) {
		backlog->wake_cb(waiter, -EINTR);
	} else if (waits) {
		struct backlog_wait *wait = check_malloc(sizeof(*wait));

		*wait = (struct backlog_wait){
			.id = id, .last = backlog->added, .waiter = waiter};
		DL_APPEND(backlog->waits, wait);
	}
	mutex_unlock(&backlog->lock);
	return waits;
}

void backlog_cancel(struct backlog *backlog, uint64_t id)
{
	struct backlog_wait *wait;

	mutex_lock(&backlog->lock);
	DL_SEARCH_SCALAR(backlog->waits, wait, id, id);
	if (wait != NULL) {
		end_wait(backlog, wait, -EINTR);
	}
	mutex_unlock(&backlog->lock);
}

void backlog_shutdown(struct backlog *backlog)
{
	mutex_lock(&backlog->lock);
	backlog->closing = true;
	while (backlog->waits != NULL) {
		end_wait(backlog, backlog->waits, -EINTR);
	}
	mutex_unlock(&backlog->lock);
}

/* ---- Events --------------------------------------------------------- */

static bool has_passed(const struct backlog *backlog, uint64_t revision)
	REQUIRES(backlog->lock)
{
	return backlog->first_unexpired == NULL ||
	       backlog->first_unexpired->revision >= revision;
}

static void report_if_ready(struct backlog *backlog) REQUIRES(backlog->lock)
{
	if (backlog->lowest_waiting_revision != 0 &&
	    has_passed(backlog, backlog->lowest_waiting_revision)) {
		backlog->lowest_waiting_revision = 0;
		backlog->ready_cb(backlog->ctx);
	}
}

bool backlog_poll(struct backlog *backlog, uint64_t revision)
{
	bool passed;

	mutex_lock(&backlog->lock);
	passed = has_passed(backlog, revision);
	if (!passed && (backlog->lowest_waiting_revision == 0 ||
			revision < backlog->lowest_waiting_revision)) {
		backlog->lowest_waiting_revision = revision;
	}
	mutex_unlock(&backlog->lock);
	return passed;
}

bool backlog_is_overdue(struct backlog *backlog)
{
	bool is_overdue;

	mutex_lock(&backlog->lock);
	is_overdue = backlog->entries != backlog->first_unexpired;
	mutex_unlock(&backlog->lock);
	return is_overdue;
}

void backlog_tick(struct backlog *backlog)
{
	const uint64_t now_ms = clock_ms();

	mutex_lock(&backlog->lock);
	while (backlog->first_unexpired != NULL &&
	       now_ms >= backlog->first_unexpired->added_ms +
				 backlog->timeout_ms) {
		backlog->first_unexpired = backlog->first_unexpired->next;
	}
	report_if_ready(backlog);
	mutex_unlock(&backlog->lock);
}

/* ---- Entries -------------------------------------------------------- */

struct backlog_entry *backlog_add(struct backlog *backlog, uint64_t revision)
{
	struct backlog_entry *entry = check_malloc(sizeof(*entry));

	mutex_lock(&backlog->lock);
	*entry = (struct backlog_entry){.number = ++backlog->added,
					.revision = revision,
					.added_ms = clock_ms()};
	DL_APPEND(backlog->entries, entry);
	if (backlog->first_unexpired == NULL) {
		backlog->first_unexpired = entry;
	}
	mutex_unlock(&backlog->lock);
	return entry;
}

void backlog_remove(struct backlog *backlog, struct backlog_entry *entry)
{
	if (entry == NULL) {
		return;
	}
	mutex_lock(&backlog->lock);
	if (backlog->first_unexpired == entry) {
		backlog->first_unexpired = entry->next;
	}
	DL_DELETE(backlog->entries, entry);
	while (backlog->waits != NULL &&
	       (backlog->entries == NULL ||
		backlog->entries->number > backlog->waits->last)) {
		end_wait(backlog, backlog->waits, 0);
	}
	report_if_ready(backlog);
	mutex_unlock(&backlog->lock);
	free(entry);
}
