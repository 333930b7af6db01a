/* Sends one request for /readyz; see http_probe.h. */
#include "fs/daemon/http_probe.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "cluster/net/listen_address.h"

#define REQUEST "GET /readyz HTTP/1.0\r\n\r\n"
#define READY   "HTTP/1.1 200 "

enum { TIMEOUT_S = 5, ANSWER_MAX = 4096 };

/* Reads until the server closes the connection. `answer` must be zeroed. */
static int exchange(const struct sockaddr_storage *to, char answer[ANSWER_MAX])
{
	const struct timeval limit = {.tv_sec = TIMEOUT_S};
	const int fd = socket(to->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int rv = 0;

	if (fd < 0) {
		return -errno;
	}
	if (setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) !=
		    0 ||
	    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) !=
		    0 ||
	    connect(fd, (const struct sockaddr *)to, sizeof(*to)) != 0 ||
	    send(fd, REQUEST, strlen(REQUEST), MSG_NOSIGNAL) < 0 ||
	    recv(fd, answer, ANSWER_MAX - 1, MSG_WAITALL) < 0) {
		rv = errno == EAGAIN || errno == EINPROGRESS ? -ETIMEDOUT
							     : -errno;
	}
	(void)close(fd);
	return rv;
}

int http_probe_ready(const char *address, struct err *err)
{
	struct sockaddr_storage to = {0};
	char answer[ANSWER_MAX] = "";
	const char *reason;
	int rv;

	if (address[0] == '\0') {
		err_set(err, ERR_EXIT_USAGE,
			"--check-ready: needs --metrics-listen");
		return -EINVAL;
	}
	/* Linux takes a wildcard address for the loopback address. */
	rv = listen_address_resolve(address, &to, err);
	if (rv != 0) {
		return rv;
	}
	rv = exchange(&to, answer);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE, "no answer from %s: %s", address,
			strerror(-rv));
		return rv;
	}
	if (strncmp(answer, READY, strlen(READY)) == 0) {
		return 0;
	}
	reason = strstr(answer, "\r\n\r\n");
	reason =
		reason == NULL ? "invalid answer" : reason + strlen("\r\n\r\n");
	err_set(err, ERR_EXIT_FAILURE, "not ready: %.*s",
		(int)strcspn(reason, "\r\n"), reason);
	return -EAGAIN;
}
