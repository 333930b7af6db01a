/* Lets other commands, such as undo, print what the command log prints. */
#pragma once

#include "fs/huffctl/commands.h"
#include "fs/huffctl/history/bursts.h"

/* Prints more lines about a burst. It runs in a child process. */
typedef void log_burst_cb(const struct arguments *args,
			  const struct report *report,
			  const struct burst *burst);

/* Lists the history. `burst_cb` may be NULL; if not, an unknown path fails. */
int log_list(const struct arguments *args, log_burst_cb *burst_cb);
