/* The mark by which a daemon tells that its predecessor did not stop cleanly.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cluster/disk/datadir_i.h"

enum { RECENT_BOOT_S = 3600 };

void datadir_mark_running(const struct datadir *d, bool is_running)
{
	char path[DATADIR_PATH_MAX];

	datadir_join(path, d, RUNNING);
	if (is_running) {
		/* An empty file fits on a full disk. */
		(void)mknod(path, S_IFREG | 0600, 0);
		(void)utimensat(AT_FDCWD, path, NULL, AT_SYMLINK_NOFOLLOW);
	} else {
		(void)unlink(path);
	}
}

bool datadir_has_crashed(const struct datadir *d, int64_t uptime_s)
{
	char path[DATADIR_PATH_MAX];
	struct stat st;

	datadir_join(path, d, RUNNING);
	if (lstat(path, &st) != 0) {
		return false;
	}
	/*
	 * A mark from before the boot means a power cut. A mark also looks that
	 * old once the clock was set forward, so trust its time only early on.
	 */
	return uptime_s >= RECENT_BOOT_S ||
	       st.st_mtime >= time(NULL) - uptime_s;
}
