/* Makes the node keep one earlier tree while huffctl needs it (.ctl/hold). */
#pragma once

#include <stdint.h>

/*
 * Holds the tree until huffctl exits. Returns false if the node cannot do that.
 * Call it once.
 */
bool hold_begin(const char *mount, uint64_t revision);

/* Ends the hold early, as a process that leaves by _exit() must. */
void hold_end(void);

/* Lets the hold outlast huffctl by some minutes, so a repeat finds the tree. */
void hold_leave(void);
