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

/*
 * huffctl becomes the victim only above this size. With a smaller result, it
 * should not die for a shortage that another program has caused.
 */
enum { OOM_VICTIM_BYTES = 16 * 1024 * 1024 };

/* Call it in huffctl, before the child starts. */
void oom_victim_prepare(void);

/* Call it in the child, before the spool grows to `bytes`. */
void oom_victim_note_size(uint64_t bytes);
