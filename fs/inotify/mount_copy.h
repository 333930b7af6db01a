/*
 * Gives the inotify helper a private copy of the mount.
 *
 * A call on the mount itself makes umount(2) fail with EBUSY, and the kernel
 * does not tell the daemon of that attempt. A call on a copy raises the same
 * inotify events, and leaves the mount free.
 *
 * A copy keeps the file system alive after its unmount, and with it the daemon.
 * So a timer drops each copy after a tenth of a second.
 *
 * Thread: the helper's only one, which blocks all signals.
 */
#pragma once

/*
 * Returns a new descriptor for the root of a copy, or -1 if this process can
 * make none. Holds the timer back, whose signal would interrupt a FUSE request.
 */
int mount_copy_open(const char *mountpoint);

/* Lets the timer run again. */
void mount_copy_done(void);
