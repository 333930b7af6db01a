/*
 * A "ledger" is a file of records (record.h) in shared memory, which one daemon
 * leaves to the next. Each change is in the file at once and without a system
 * call, so it survives a crash of the daemon.
 *
 * A record's "slot" is its offset in the file. The module that owns the record
 * remembers the slot, or 0 while it has no record. If the file cannot grow, the
 * daemon aborts, as it does when other memory runs out.
 *
 * Thread: any, one at a time for each slot. The lock is a leaf.
 */
#pragma once

#include "fs/saved/record.h"

struct ledger;

/*
 * Maps the memfd `fd`, which is empty or was a ledger, and checks its records.
 * Errors: -EBADMSG; -EOPNOTSUPP its version is too new; those of mmap(2).
 * Owns: ledger_close(), which leaves `fd` open.
 */
int ledger_open(struct ledger **out, int fd);

/* These do nothing if `ledger` is NULL. */
void ledger_close(struct ledger *ledger);
/* Adds the record, or replaces the one in *slot. */
void ledger_put(struct ledger *ledger, size_t *slot,
		const struct saved *record);
/*
 * Adds a record that is never changed or dropped. It follows the earlier
 * records, unless it reuses the slot of a dropped one.
 */
void ledger_add(struct ledger *ledger, const struct saved *record);
void ledger_drop(struct ledger *ledger, size_t *slot);

/*
 * Advances *record, which starts zeroed, to the next one of a known kind.
 * Returns false at the end. Its bytes are valid until a record is added.
 */
bool ledger_next(struct ledger *ledger, struct saved *record);
