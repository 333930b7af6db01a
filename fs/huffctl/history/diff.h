/* Compares the two versions of a changed file, by running diff(1). */
#pragma once

#include "fs/huffctl/client/spool.h"
#include "fs/huffctl/history/changes.h"

/*
 * Writes a unified diff to an empty spool, or a line that says why there is
 * none. The text holds any bytes of the file. The call has no time limit.
 */
int diff_make(const char *mount, const struct change *change, struct spool *out,
	      struct err *err);
