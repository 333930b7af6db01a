/* Resolves and checks the address of --listen; see listen_address.h. */
#include "cluster/net/listen_address.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

#include "cluster/net/address.h"

static int try_bind(const struct sockaddr *address)
{
	const socklen_t len = address->sa_family == AF_INET
				      ? sizeof(struct sockaddr_in)
				      : sizeof(struct sockaddr_in6);
	const int fd =
		socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_storage no_port = {0};
	const int on = 1;
	int rv = 0;

	if (fd < 0) {
		return errno == EAFNOSUPPORT ? -EADDRNOTAVAIL : -errno;
	}
	memcpy(&no_port, address, len);
	if (address->sa_family == AF_INET) {
		((struct sockaddr_in *)&no_port)->sin_port = 0;
	} else {
		((struct sockaddr_in6 *)&no_port)->sin6_port = 0;
	}
	(void)setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on,
			 sizeof(on));
	if (bind(fd, (struct sockaddr *)&no_port, len) != 0) {
		rv = errno == EINVAL || errno == ENODEV ? -EADDRNOTAVAIL
							: -errno;
	}
	(void)close(fd);
	return rv;
}

/* Detects ip_nonlocal_bind by binding an address that no machine has. */
static bool binds_any(sa_family_t family)
{
	struct sockaddr_storage unused;

	return address_parse(family == AF_INET ? "192.0.2.0:1"
					       : "[2001:db8::]:1",
			     &unused) &&
	       try_bind((struct sockaddr *)&unused) != -EADDRNOTAVAIL;
}

static bool is_same_host(const struct sockaddr *a, const struct sockaddr *b)
{
	const struct sockaddr_in *a4 = (const void *)a;
	const struct sockaddr_in *b4 = (const void *)b;
	const struct sockaddr_in6 *a6 = (const void *)a;
	const struct sockaddr_in6 *b6 = (const void *)b;

	if (a->sa_family != b->sa_family) {
		return false;
	}
	return a->sa_family == AF_INET
		       ? a4->sin_addr.s_addr == b4->sin_addr.s_addr
		       : IN6_ARE_ADDR_EQUAL(&a6->sin6_addr, &b6->sin6_addr);
}

bool listen_address_is_listed(const struct sockaddr *address,
			      const struct ifaddrs *own)
{
	for (; own != NULL; own = own->ifa_next) {
		if (own->ifa_addr != NULL &&
		    is_same_host(address, own->ifa_addr)) {
			return true;
		}
	}
	return address_resolved_is_loopback(address);
}

/*
 * Tries to bind first, and reads the list of interfaces only if that proves
 * nothing. The list is slow to get, and includes unusable addresses.
 */
int listen_address_check(const struct sockaddr *address)
{
	struct ifaddrs *own;
	int rv = try_bind(address);

	if (rv == -EADDRNOTAVAIL || address_resolved_is_wildcard(address) ||
	    (rv == 0 && !binds_any(address->sa_family))) {
		return rv;
	}
	/* Any address can be bound, or a policy forbids the trial. */
	if (getifaddrs(&own) != 0) {
		return -errno;
	}
	rv = listen_address_is_listed(address, own) ? 0 : -EADDRNOTAVAIL;
	freeifaddrs(own);
	return rv;
}

bool listen_address_can_bind(const struct sockaddr *address)
{
	return try_bind(address) != -EADDRNOTAVAIL;
}

void listen_address_choose(const struct addrinfo *found,
			   struct sockaddr_storage *out)
{
	while (found->ai_next != NULL &&
	       listen_address_check(found->ai_addr) == -EADDRNOTAVAIL) {
		found = found->ai_next;
	}
	memcpy(out, found->ai_addr, found->ai_addrlen);
}

int listen_address_resolve(const char *listen, struct sockaddr_storage *out,
			   struct err *err)
{
	const struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICSERV | AI_PASSIVE,
	};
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
	listen_address_choose(found, out);
	freeaddrinfo(found);
	return 0;
}

void listen_address_allow_missing(int fd)
{
	const int on = 1;

	/* If this fails, bind(2) reports the missing address. */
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
