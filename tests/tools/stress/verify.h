/* Whether a directory is what the journal of a load says it may be. */
#pragma once

/*
 * Prints what is wrong, at most VERIFY_COMPLAINTS_MAX lines of it, and a
 * summary. Returns 0 if all is right, else 1; it is not if nothing was done.
 */
enum { VERIFY_COMPLAINTS_MAX = 20 };

int verify_run(const char *dir, const char *journal);
