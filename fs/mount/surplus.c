/*
 * Pauses surplus FUSE workers; see surplus.h. Races between workers can only
 * add or omit a pause, so the fields need no common lock.
 */
#include "fs/mount/surplus.h"

#include <time.h>

void surplus_pause(void)
{
	const struct timespec pause = {.tv_nsec = SURPLUS_PAUSE_MS * 1000000L};

	(void)nanosleep(&pause, NULL);
}

void surplus_receive_begin(struct surplus *surplus)
{
	if (surplus->run >= SURPLUS_RUN_MIN && surplus->receiving_n > 0) {
		surplus_pause();
	}
	surplus->receiving_n++;
}

void surplus_receive_end(struct surplus *surplus)
{
	surplus->receiving_n--;
}

void surplus_note_caller(struct surplus *surplus, pid_t tid)
{
	if (tid == 0) {
		if (surplus->run > 0) {
			surplus->run--;
		}
	} else if (surplus->caller != tid) {
		surplus->caller = tid;
		surplus->run = 1;
	} else if (surplus->run < SURPLUS_RUN_MAX) {
		surplus->run++;
	}
}
