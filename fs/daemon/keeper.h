/*
 * --keep-mount: a parent process that holds the mount while no daemon runs. It
 * starts the daemon again after a crash, and passes on requests for a reload.
 *
 * A reload does not replace the keeper: it runs the program that it was started
 * with for as long as the mount lives. Whatever a later release may want to
 * change therefore belongs in the daemon (reload.h). The keeper never reads a
 * request or touches the mount, because no daemon may be there to answer.
 */
#pragma once

#include "fs/config/options.h"
#include "fs/daemon/daemonize.h"

/*
 * Runs daemons with the arguments `argv` until one stops or fails for good.
 * Returns that daemon's exit status, or 128 plus the signal that killed it.
 * Thread: main, after the fork.
 */
int keeper_run(const struct options *options, struct daemon *daemon,
	       char **argv);
