/* Chooses a new node's addresses; see listen.h. */
#include "fs/huffctl/setup/listen.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Distinct hosts. */
struct candidates {
	char list[ERR_TEXT_MAX / 2]; /* Each follows a space. */
	unsigned n;
};

int listen_socket(const char *address, int type,
		  int (*attach)(int, const struct sockaddr *, socklen_t))
{
	const struct addrinfo hints = {.ai_socktype = type};
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct addrinfo *found;
	const int on = 1;
	int fd;
	int rv;

	if (address_split(address, host, port) != 0 ||
	    getaddrinfo(host, port, &hints, &found) != 0) {
		return -ENXIO;
	}
	fd = socket(found->ai_family, type | SOCK_CLOEXEC, 0);
	if (fd >= 0 &&
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
	    attach(fd, found->ai_addr, found->ai_addrlen) == 0) {
		rv = fd;
	} else {
		rv = -errno;
		(void)close(fd);
	}
	freeaddrinfo(found);
	return rv;
}

static void add_candidate(struct candidates *c, const struct sockaddr *address)
{
	const size_t len = strlen(c->list);
	char host[INET6_ADDRSTRLEN + IF_NAMESIZE];

	if (getnameinfo(address, sizeof(struct sockaddr_in6), host,
			sizeof(host), NULL, 0, NI_NUMERICHOST) == 0 &&
	    (c->n == 0 || strcmp(strrchr(c->list, ' ') + 1, host) != 0)) {
		(void)snprintf(c->list + len, sizeof(c->list) - len, " %s",
			       host);
		c->n++;
	}
}

static bool is_link_local(const struct sockaddr *address)
{
	const struct sockaddr_in *ipv4 = (const void *)address;
	const struct sockaddr_in6 *ipv6 = (const void *)address;

	return address->sa_family == AF_INET
		       ? ntohl(ipv4->sin_addr.s_addr) >> 16 == 0xa9fe
		       : IN6_IS_ADDR_LINKLOCAL(&ipv6->sin6_addr);
}

static void add_interfaces(struct candidates *c, int family)
{
	struct ifaddrs *all;

	if (getifaddrs(&all) != 0) {
		return;
	}
	for (const struct ifaddrs *at = all; at != NULL; at = at->ifa_next) {
		if (at->ifa_addr != NULL && at->ifa_addr->sa_family == family &&
		    (at->ifa_flags & (IFF_RUNNING | IFF_LOOPBACK)) ==
			    IFF_RUNNING &&
		    !is_link_local(at->ifa_addr)) {
			add_candidate(c, at->ifa_addr);
		}
	}
	freeifaddrs(all);
}

/* Connecting a datagram socket consults the routes, and sends nothing. */
static void add_source(struct candidates *c, const char *member)
{
	const int fd = listen_socket(member, SOCK_DGRAM, connect);
	struct sockaddr_storage source;
	socklen_t len = sizeof(source);

	if (fd < 0) {
		return;
	}
	if (getsockname(fd, (struct sockaddr *)&source, &len) == 0) {
		add_candidate(c, (struct sockaddr *)&source);
	}
	(void)close(fd);
}

static int find_host(const struct invitation *invitation, struct candidates *c,
		     struct err *err)
{
	if (invitation == NULL) {
		add_interfaces(c, AF_INET);
		if (c->n == 0) {
			add_interfaces(c, AF_INET6);
		}
	} else {
		for (unsigned i = 0; i < invitation->addresses_n; i++) {
			add_source(c, invitation->addresses[i]);
		}
	}
	if (c->n > 1) {
		return FAIL_WITH(
			-ENOTUNIQ, err, ERR_EXIT_USAGE,
			"this machine has several addresses; choose the one "
			"that the other machines reach with --listen:%s",
			c->list);
	}
	if (c->n == 0 && invitation == NULL) {
		err_set(err, ERR_EXIT_USAGE,
			"this machine has no network address; to try "
			"huffleraft on it alone, give --listen 127.0.0.1");
	} else if (c->n == 0) {
		err_set(err, ERR_EXIT_FAILURE,
			"this machine has no route to the member %s, or cannot "
			"look up its name",
			invitation->addresses[0]);
	}
	return c->n == 0 ? -EADDRNOTAVAIL : 0;
}

int listen_choose(const char *given, const struct invitation *invitation,
		  char out[ADDRESS_MAX], struct err *err)
{
	struct candidates c = {.n = 0};
	int rv;

	if (given == NULL) {
		rv = find_host(invitation, &c, err);
		if (rv != 0) {
			return rv;
		}
		given = c.list + 1;
	}
	if (address_complete(given, ADDRESS_DEFAULT_PORT, out) != 0 ||
	    address_is_wildcard(out)) {
		return FAIL_WITH(
			-EINVAL, err, ERR_EXIT_USAGE,
			"--listen: '%s' is not an address that other machines "
			"can dial, such as 10.0.0.5 or 10.0.0.5:8740",
			given);
	}
	rv = listen_socket(out, SOCK_STREAM, bind);
	if (rv < 0) {
		return FAIL_WITH(
			rv, err,
			rv == -EADDRINUSE ? ERR_EXIT_IN_USE : ERR_EXIT_USAGE,
			"cannot listen on %s: %s; choose another address or "
			"port with --listen",
			out, rv == -ENXIO ? "unknown name" : strerror(-rv));
	}
	(void)close(rv);
	return 0;
}

int listen_choose_http(char out[ADDRESS_MAX], struct err *err)
{
	enum { USUAL = 8742, TRIES = 100 };

	for (int port = USUAL; port < USUAL + TRIES; port++) {
		int fd;

		(void)snprintf(out, ADDRESS_MAX, "127.0.0.1:%d", port);
		fd = listen_socket(out, SOCK_STREAM, bind);
		if (fd >= 0) {
			(void)close(fd);
			return 0;
		}
	}
	return FAIL_WITH(-EADDRINUSE, err, ERR_EXIT_IN_USE,
			 "no port from %d to %d is free on 127.0.0.1", USUAL,
			 USUAL + TRIES - 1);
}
