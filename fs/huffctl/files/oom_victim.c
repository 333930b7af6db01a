/* Raises oom_score_adj; see oom_victim.h. */
#include "fs/huffctl/files/oom_victim.h"

#include <fcntl.h>
#include <unistd.h>

#include "fs/huffctl/client/deadline.h"

#define SCORE_PATH "/proc/self/oom_score_adj"

/* huffctl's own oom_score_adj, which the child inherits; -1 once written. */
static int parent_fd = -1;

void oom_victim_prepare(void)
{
	const int fd = open(SCORE_PATH, O_WRONLY | O_CLOEXEC);

	if (fd >= 0) {
		parent_fd = deadline_keep_fd(fd);
	}
}

static void raise_and_close(int fd)
{
	static const char highest[] = "1000";

	if (fd >= 0) {
		(void)!write(fd, highest, sizeof(highest) - 1);
		(void)close(fd);
	}
}

void oom_victim_note_size(uint64_t bytes)
{
	if (bytes > OOM_VICTIM_BYTES && parent_fd >= 0) {
		raise_and_close(parent_fd);
		raise_and_close(open(SCORE_PATH, O_WRONLY | O_CLOEXEC));
		parent_fd = -1;
	}
}
