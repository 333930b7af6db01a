/*
 * The timer for new files that stay unwritten. The rules are in handle.h.
 */
#pragma once

struct fs;

/* Commits the new files that are due. Thread: the tick. */
void folds_tick(struct fs *fs);
