/*
 * Verifies a directory against the journal of the workload that wrote it.
 */
#pragma once

/*
 * Prints up to VERIFY_ERRORS_MAX discrepancies and a summary. Returns 1 if
 * there was a discrepancy or no operation succeeded, otherwise 0.
 */
enum { VERIFY_ERRORS_MAX = 20 };

int verify_run(const char *dir, const char *journal);
