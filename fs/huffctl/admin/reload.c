/*
 * huffctl reload. It only connects to the keeper's socket and sends no signal,
 * because SIGHUP would stop a daemon that has no keeper.
 */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/disk/dir_lock.h"
#include "fs/huffctl/client/control.h"
#include "fs/huffctl/client/local.h"
#include "fs/huffctl/client/mount.h"
#include "fs/huffctl/commands.h"
#include "fs/huffctl/output.h"
#include "fs/ipc/reload_socket.h"

/* This exceeds a check plus a reload, with the default request timeout. */
enum { RELOAD_TIMEOUT_S = 120 };

#define RESTART "restart it, for example with systemctl restart huffleraft"

/*
 * Returns the process ID of a witness's keeper. That is the daemon's process
 * group, which the keeper leads unless a script runs it with -f.
 */
static pid_t find_witness_keeper(const struct local_node *node)
{
	const char *data_dir = node->options.data_dir;
	const pid_t daemon = dir_lock_holder(data_dir);

	if (!local_node_names_data(node)) {
		output_die(ERR_EXIT_USAGE,
			   "%s names no data directory; add data-dir to it",
			   node->options.config);
	}
	if (access(data_dir, R_OK) != 0 && errno == EACCES) {
		output_die(ERR_EXIT_DENIED,
			   "only root and the daemon's user may reload it");
	}
	if (daemon == 0) {
		output_die(ERR_EXIT_FAILURE,
			   "the witness is not running; see huffctl doctor");
	}
	return getpgid(daemon);
}

static pid_t find_keeper(const struct arguments *args)
{
	char text[REPORT_FILE_MAX] = "";
	char mount[PATH_MAX];
	struct err err;
	pid_t keeper;
	struct local_node node;
	int rv = local_find_mount(args, mount, &node, &err);

	if (rv == -ENOMEDIUM) {
		return find_witness_keeper(&node);
	}
	output_check(rv, &err);
	output_check(control_text(mount, ".ctl/keeper", text, &err), &err);
	keeper = (pid_t)strtol(text, NULL, 10);
	if (keeper == 0) {
		output_die(
			ERR_EXIT_MISMATCH,
			"the daemon of %s runs without --keep-mount; " RESTART,
			mount);
	}
	return keeper;
}

static pid_t parse_pid(const struct arguments *args)
{
	char *end;
	const long pid = strtol(args->operand, &end, 10);

	if (args->mount != NULL || args->config != NULL || *end != '\0' ||
	    pid <= 0 || pid > INT_MAX) {
		output_die(ERR_EXIT_USAGE,
			   "give either a process ID or --mount");
	}
	return (pid_t)pid;
}

/* Returns true if the process `keeper` itself has got the request. */
static bool ask(int fd, pid_t keeper)
{
	const struct timeval timeout = {.tv_sec = RELOAD_TIMEOUT_S};
	struct sockaddr_un address;
	const socklen_t address_len = reload_socket_address(keeper, &address);
	struct ucred peer = {0};
	socklen_t len = sizeof(peer);

	(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout,
			 sizeof(timeout));
	(void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout,
			 sizeof(timeout));
	return connect(fd, (struct sockaddr *)&address, address_len) == 0 &&
	       getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &len) == 0 &&
	       peer.pid == keeper;
}

static void await_answer(int fd)
{
	char answer[1 + ERR_TEXT_MAX] = "";
	ssize_t n;

	do {
		n = recv(fd, answer, sizeof(answer) - 1, 0);
	} while (n < 0 && errno == EINTR);
	if (n < 0 && errno == EAGAIN) {
		output_die(ERR_EXIT_UNKNOWN,
			   "the reload is not done after %d s",
			   RELOAD_TIMEOUT_S);
	}
	if (n <= 0) {
		output_die(ERR_EXIT_FAILURE, "the node has exited");
	}
	if (answer[0] == 0) {
		return;
	}
	if (answer[1] == RELOAD_MARK_REPLACED) {
		output_die(ERR_EXIT_FAILURE, "%s", answer + 2);
	}
	output_die((enum err_exit)answer[0], "%s: %s",
		   answer[0] == ERR_EXIT_FAILURE ? "the reload failed"
						 : "not reloaded",
		   answer[1] != '\0' ? answer + 1 : "the node has stopped");
}

int reload_run(const struct arguments *args)
{
	const pid_t keeper =
		args->operand != NULL ? parse_pid(args) : find_keeper(args);
	const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

	if (fd < 0) {
		output_die(ERR_EXIT_FAILURE, "socket: %s", strerror(errno));
	}
	if (!ask(fd, keeper)) {
		output_die(
			ERR_EXIT_MISMATCH,
			"process %ld is not a node with --keep-mount, or is in "
			"another container; " RESTART,
			(long)keeper);
	}
	await_answer(fd);
	return 0;
}
