/*
 * Makes huffctl the first victim of the OOM killer while it holds a large
 * result in a spool. The kernel does not count a memfd towards the size of any
 * process, so it would kill other programs first.
 *
 * huffctl and its child (deadline.h) both keep the spool open, so both must be
 * victims. Without /proc, these functions do nothing.
 */
#pragma once

#include <stdint.h>

/* A smaller result is not worth being killed for another program's sake. */
enum { OOM_VICTIM_BYTES = 16 * 1024 * 1024 };

/* Call it in huffctl, before the child starts. */
void oom_victim_prepare(void);

/* Call it in the child, before the spool grows to that size. */
void oom_victim_note_size(uint64_t bytes);
