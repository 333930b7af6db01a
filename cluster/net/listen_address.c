/* Resolves and checks the address of --listen; see listen_address.h. */
#include "cluster/net/listen_address.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

#include "cluster/net/address.h"

bool listen_address_is_local(const struct sockaddr *address)
{
	const socklen_t len = address->sa_family == AF_INET
				      ? sizeof(struct sockaddr_in)
				      : sizeof(struct sockaddr_in6);
	const int fd =
		socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_storage no_port = {0};
	const int on = 1;
	bool local;

	if (fd < 0) {
		/* A lack of descriptors says nothing about the address. */
		return errno == EMFILE || errno == ENFILE;
	}
	memcpy(&no_port, address, len);
	if (address->sa_family == AF_INET) {
		((struct sockaddr_in *)&no_port)->sin_port = 0;
	} else {
		((struct sockaddr_in6 *)&no_port)->sin6_port = 0;
	}
	(void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on,
			 sizeof(on));
	local = bind(fd, (struct sockaddr *)&no_port, len) == 0;
	(void)close(fd);
	return local;
}

int listen_address_resolve(const char *listen, struct sockaddr_storage *out,
			   struct err *err)
{
	const struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICSERV | AI_PASSIVE,
	};
	const struct addrinfo *chosen;
	struct addrinfo *found;
	char host[ADDRESS_MAX];
	char port[ADDRESS_PORT_MAX];
	int rv;

	if (address_split(listen, host, port) != 0) {
		return FAIL_WITH(-EINVAL, err, ERR_EXIT_USAGE,
				 "%s: is not HOST:PORT", listen);
	}
	rv = getaddrinfo(host, port, &hints, &found);
	if (rv != 0) {
		/* EAI_AGAIN is no usage error: the network may not be up. */
		err_set(err,
			rv == EAI_AGAIN ? ERR_EXIT_FAILURE : ERR_EXIT_USAGE,
			"%s: %s", listen, gai_strerror(rv));
		return rv == EAI_AGAIN ? -EAGAIN : -EINVAL;
	}
	/* If none is local, the last one is reported as missing. */
	chosen = found;
	while (chosen->ai_next != NULL &&
	       !listen_address_is_local(chosen->ai_addr)) {
		chosen = chosen->ai_next;
	}
	memcpy(out, chosen->ai_addr, chosen->ai_addrlen);
	freeaddrinfo(found);
	return 0;
}

void listen_address_allow_missing(int fd)
{
	const int on = 1;

	/* After a failure, bind(2) reports the missing address. */
	(void)setsockopt(fd, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on));
}

static int open_listener(const struct sockaddr_storage *address,
			 bool may_be_missing)
{
	const int on = 1;
	const int fd = socket(address->ss_family,
			      SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	if (may_be_missing) {
		listen_address_allow_missing(fd);
	}
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
	    bind(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 ||
	    listen(fd, SOMAXCONN) != 0) {
		rv = -errno;
		(void)close(fd);
		return rv;
	}
	return fd;
}

int listen_address_bind(const struct sockaddr_storage *address)
{
	return open_listener(address, false);
}

int listen_address_bind_early(const struct sockaddr_storage *address)
{
	return open_listener(address, true);
}

void listen_address_warn(const char *listen, const char *advertise,
			 const struct sockaddr *resolved,
			 const struct logger *logger)
{
	if (address_resolved_is_loopback(resolved) &&
	    !address_is_loopback(listen)) {
		logger_event(
			logger, LOGGER_WARNING, "address-unreachable",
			"address=%s reason=\"it resolves to a loopback "
			"address, which other machines cannot reach; "
			"check /etc/hosts or give --listen an IP address\"",
			listen);
	} else if (address_resolved_is_wildcard(resolved) &&
		   strcmp(listen, advertise) == 0) {
		logger_event(logger, LOGGER_WARNING, "address-unreachable",
			     "address=%s reason=\"it resolves to a wildcard, "
			     "which other machines cannot reach; give "
			     "--advertise\"",
			     listen);
	}
}
