/*
 * What the three processes of `huffctl lock` share, and why two commands under
 * one path never overlap.
 *
 *   huffctl           lock.c, group.c  passes on signals and the terminal
 *   |- huffle-lock    holder.c         holds the lock, and confirms that
 *   `- huffle-guard   group.c          adopts the command's orphans
 *      `- the command, in a process group of its own
 *
 * The holder "confirms" the lock by a read that needs a quorum, and by checking
 * that the path still names the file. It does so every LOCK_PROBE_MS. The
 * "successor" is the next holder, on any machine.
 *
 * 1. A confirmation that began at time T proves that, at T or later, the lock
 *    was held and the path named the locked file. So a successor completes its
 *    first confirmation after T, whether it locks this file or a replacement.
 * 2. The command and its descendants get SIGKILL by T + LOCK_KILL_MS, for the
 *    last such T. If the command succeeds by itself, descendants outside its
 *    process group may keep running.
 * 3. The successor starts LOCK_HANDOVER_MS after its first confirmation, unless
 *    a record proves that all earlier commands have ended (record.h).
 * 4. The holder checks the path at shorter intervals than that delay, even
 *    while it waits for the lock. So a replacement of the file that comes and
 *    goes unnoticed lasts too briefly to start a command. The delay is repeated
 *    if the path may have changed during a stall.
 *
 * The deadlines are durations on each machine's CLOCK_BOOTTIME. It does not
 * matter how early the cluster frees the lock.
 *
 * Any call on the mount can hang beyond SIGKILL, even close() and exit, so only
 * the holder makes them. If the holder hangs, stops or dies, T no longer
 * advances. huffctl and the guard can each enforce rule 2 without the other.
 * Both are subreapers, so no descendant gets out of their sight. They are in
 * different process groups, and do not even print while the command runs. If
 * both die, the kernel kills only the command's group.
 */
#pragma once

#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>

#include "store/base/err.h"

/* Other machines rely on these times, whichever release they run. */
enum {
	LOCK_PROBE_MS = 250,
	/*
	 * The command gets SIGTERM this long after T. That lets it survive a
	 * pause of the cluster of 4 s, even one that begins just before a
	 * confirmation.
	 */
	LOCK_TERM_MS = 5000,
	LOCK_KILL_MS = 7000,
	LOCK_HANDOVER_MS = 8000,
};

enum lock_phase {
	LOCK_WAITING,
	LOCK_DELAYED,  /* Locked, but an earlier command may still run. */
	LOCK_READY,    /* The command may run. */
	LOCK_FINISHED, /* The command has ended, as in rule 2. */
};

enum lock_loss {
	LOSS_NONE,
	LOSS_UNCONFIRMED,
	LOSS_RELEASED,
	LOSS_REPLACED,
	LOSS_KILLED,
};

/* Shared by the processes. It has no mutex, because any may stop or die. */
struct lock_state {
	_Atomic enum lock_phase phase;
	_Atomic enum lock_loss loss;
	_Atomic uint64_t confirmed_ms; /* T of rule 1, or 0. */
	/* When SIGKILL is due; 0 until the group gets SIGTERM. */
	_Atomic uint64_t kill_ms;
	uint64_t fence; /* Valid from LOCK_READY. */
	struct err err; /* Why the holder has exited before LOCK_READY. */
	/* The holder exited because another program has the lock. */
	bool is_busy;

	/* From huffctl to the guard: which signals were passed on. */
	_Atomic bool is_stopping;    /* SIGTERM. */
	_Atomic bool is_interrupted; /* SIGTERM, SIGINT or SIGQUIT. */

	/* From the guard and the command to huffctl. */
	/* The signal that stopped the command, until huffctl has handled it. */
	_Atomic int stop_signal;
	int status; /* From wait(2), or -1. */
	int exec_errno;
	bool has_descendants;
};

/* Records that the lock is lost. That is final, and keeps its first cause. */
static inline void lock_lose(struct lock_state *state, enum lock_loss cause)
{
	enum lock_loss none = LOSS_NONE;

	(void)atomic_compare_exchange_strong(&state->loss, &none, cause);
}

/* Sleeps for less than a second, or until SIGCHLD, which must be blocked. */
static inline void lock_await_child(uint64_t ms)
{
	const struct timespec timeout = {.tv_nsec = (long)ms * 1000000};
	sigset_t set;

	(void)sigemptyset(&set);
	(void)sigaddset(&set, SIGCHLD);
	(void)sigtimedwait(&set, NULL, &timeout);
}
