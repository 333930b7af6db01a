/*
 * Saves and restores the open files, their handles and lock owners.
 * Thread: one at a time, while no request is served.
 */
#pragma once

#include "fs/file/handle.h"

/* Saves for a reload, and releases the read views. Skips control files. */
void files_save(struct files *files, struct ledger *state);

/* Call these after refs_restore(), whose records keep the files alive. */
void files_restore_provisional(struct files *files, const struct saved *record);
void files_restore_alias(struct files *files, const struct saved_alias *alias);

void files_restore_handle(struct files *files, struct shares *shares,
			  const struct saved_handle *saved);
