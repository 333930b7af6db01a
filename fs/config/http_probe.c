/* Sends one HTTP request; see http_probe.h. */
#include "fs/config/http_probe.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "cluster/net/listen_address.h"

#define VERSION    "HTTP/1.1 "
#define BLANK_LINE "\r\n\r\n"

enum { TIMEOUT_S = 5, REQUEST_MAX = 128, ANSWER_MAX = 4096 };

/* Reads until the server closes the connection. `answer` must be zeroed. */
static int exchange(const struct sockaddr_storage *to, const char *request,
		    char *answer, size_t size)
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
	    send(fd, request, strlen(request), MSG_NOSIGNAL) < 0 ||
	    recv(fd, answer, size - 1, MSG_WAITALL) < 0) {
		rv = errno == EAGAIN || errno == EINPROGRESS ? -ETIMEDOUT
							     : -errno;
	}
	(void)close(fd);
	return rv;
}

int http_probe_get(const char *address, const char *path, char *body,
		   size_t size, struct err *err)
{
	struct sockaddr_storage to = {0};
	char request[REQUEST_MAX];
	const char *start;
	/* Linux takes a wildcard address for the loopback address. */
	int rv = listen_address_resolve(address, &to, err);

	if (rv != 0) {
		return rv;
	}
	(void)snprintf(request, sizeof(request), "GET %s HTTP/1.0" BLANK_LINE,
		       path);
	memset(body, 0, size);
	rv = exchange(&to, request, body, size);
	if (rv != 0) {
		return FAIL_WITH(rv, err, ERR_EXIT_FAILURE,
				 "no answer from %s: %s", address,
				 strerror(-rv));
	}
	start = strstr(body, BLANK_LINE);
	if (start == NULL || strncmp(body, VERSION, strlen(VERSION)) != 0) {
		return FAIL_WITH(-EPROTO, err, ERR_EXIT_FAILURE,
				 "not ready: invalid answer");
	}
	rv = (uint16_t)strtoul(body + strlen(VERSION), NULL, 10);
	start += strlen(BLANK_LINE);
	memmove(body, start, strlen(start) + 1);
	return rv;
}

int http_probe_ready(const char *address, struct err *err)
{
	char reason[ANSWER_MAX];
	int code;

	if (address[0] == '\0') {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "--check-ready: needs --metrics-listen");
	}
	code = http_probe_get(address, "/readyz", reason, sizeof(reason), err);
	if (code < 0 || code == HTTP_PROBE_OK) {
		return code < 0 ? code : 0;
	}
	return FAIL_WITH(-EAGAIN, err, ERR_EXIT_FAILURE, "not ready: %.*s",
			 (int)strcspn(reason, "\r\n"), reason);
}
