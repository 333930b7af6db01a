/*
 * Runs a command, and lets a test act between its system calls.
 *
 * Usage: pause_calls SOCKET TEXT COMMAND...
 *
 * Before each call whose path or written data contains TEXT, sends a byte to
 * the descriptor SOCKET, and waits for one. An empty TEXT selects all calls.
 * Exits with the command's status.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "tests/tools/intercept.h"
#include "tests/tools/tool.h"

static int test_socket;
static const char *text;

static bool has_text(const struct seccomp_notif *call, int argument)
{
	char string[PATH_MAX] = "";
	const struct iovec to = {string, sizeof(string) - 1};
	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	const struct iovec from = {(void *)call->data.args[argument],
				   to.iov_len};

	/* This fails if the argument is no pointer. */
	(void)process_vm_readv((pid_t)call->pid, &to, 1, &from, 1, 0);
	return strstr(string, text) != NULL;
}

/* An unused argument or a buffer may match too, which only adds a pause. */
static bool is_selected(const struct seccomp_notif *call)
{
	if (call->data.nr == SYS_close || call->data.nr == SYS_read) {
		return text[0] == '\0';
	}
	return has_text(call, 0) || has_text(call, 1) || has_text(call, 3);
}

static int pause_if_selected(const struct intercepted *in)
{
	char byte = 0;

	if (is_selected(&in->call) && (write(test_socket, &byte, 1) != 1 ||
				       read(test_socket, &byte, 1) != 1)) {
		tool_die(errno, "the test does not answer");
	}
	return 0;
}

int main(int argc, char **argv)
{
	if (argc < 4) {
		tool_die(0, "usage: pause_calls SOCKET TEXT COMMAND...");
	}
	test_socket = (int)tool_number(argv[1], 0, INT_MAX);
	text = argv[2];
	(void)fcntl(test_socket, F_SETFD, FD_CLOEXEC);
	return intercept_run(argv + 3, pause_if_selected);
}
