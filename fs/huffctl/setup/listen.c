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

/* Include this after <netinet/in.h>, which lacks IPV6_PREFER_SRC_PUBLIC. */
#include <linux/in6.h>

#include "cluster/net/listen_address.h"
#include "fs/huffctl/output.h"

/* Distinct hosts. */
struct candidates {
	char list[ERR_TEXT_MAX / 2]; /* Each host follows a space. */
	unsigned n;
};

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

/*
 * Adds the local address from which this machine reaches `member`. Connecting a
 * datagram socket consults the routes, and sends nothing.
 */
static void add_source(struct candidates *c, const char *member)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM};
	/* Avoid the default, a temporary IPv6 address that expires in days. */
	const int lasting = IPV6_PREFER_SRC_PUBLIC;
	struct sockaddr_storage source;
	socklen_t len = sizeof(source);
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct addrinfo *found;
	int fd;

	if (address_split(member, host, port) != 0 ||
	    getaddrinfo(host, port, &hints, &found) != 0) {
		return;
	}
	fd = socket(found->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	(void)setsockopt(fd, IPPROTO_IPV6, IPV6_ADDR_PREFERENCES, &lasting,
			 sizeof(lasting));
	if (connect(fd, found->ai_addr, found->ai_addrlen) == 0 &&
	    getsockname(fd, (struct sockaddr *)&source, &len) == 0) {
		add_candidate(c, (struct sockaddr *)&source);
	}
	(void)close(fd);
	freeaddrinfo(found);
}

static const char *find_host(const struct invitation *invitation,
			     struct candidates *c)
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
		output_die(
			ERR_EXIT_USAGE,
			"this machine has several addresses; choose a permanent one "
			"that the other machines reach with --listen:%s",
			c->list);
	}
	if (c->n == 0 && invitation == NULL) {
		output_die(ERR_EXIT_USAGE,
			   "this machine has no network address; to try "
			   "huffleraft on it alone, give --listen 127.0.0.1");
	}
	if (c->n == 0) {
		output_die(
			ERR_EXIT_FAILURE,
			"this machine has no route to the member %s, or cannot "
			"look up its name",
			invitation->addresses[0]);
	}
	return c->list + 1;
}

/* Returns 0 if the port is free, or a negative errno: -ENXIO for a bad name. */
static int try_port(const char *address, struct sockaddr_storage *resolved)
{
	const int fd = listen_address_resolve(address, resolved, NULL) == 0
			       ? listen_address_bind(resolved)
			       : -ENXIO;

	return fd < 0 ? fd : close(fd);
}

[[noreturn]] static void reject_address(const char *option, const char *given)
{
	output_die(ERR_EXIT_USAGE,
		   "%s: '%s' is not an address that other machines "
		   "can dial, such as 10.0.0.5 or 10.0.0.5:8740",
		   option, given);
}

/* Does not resolve the address, which only the other machines need to reach. */
static void set_advertise(const char *given, struct layout *l)
{
	const char *port = strrchr(l->listen, ':') + 1;

	if (given == NULL) {
		memcpy(l->advertise, l->listen, ADDRESS_MAX);
	} else if (address_complete(given, port, l->advertise) != 0 ||
		   address_is_wildcard(l->advertise) ||
		   strpbrk(given, ",#;$\"'") != NULL) {
		reject_address("--advertise", given);
	}
}

void listen_choose(const struct arguments *args,
		   const struct invitation *invitation, struct layout *layout)
{
	char *out = layout->listen;
	struct sockaddr_storage storage = {0};
	const struct sockaddr *resolved = (struct sockaddr *)&storage;
	struct candidates c = {.n = 0};
	const char *host =
		args->listen != NULL ? args->listen : find_host(invitation, &c);
	const bool is_valid =
		address_complete(host, ADDRESS_DEFAULT_PORT, out) == 0;
	const int rv = is_valid ? try_port(out, &storage) : 0;

	if (!is_valid || (args->advertise == NULL && rv != -ENXIO &&
			  address_resolved_is_wildcard(resolved))) {
		reject_address("--listen", host);
	}
	set_advertise(args->advertise, layout);
	if (rv != 0) {
		output_die(rv == -EADDRINUSE ? ERR_EXIT_IN_USE : ERR_EXIT_USAGE,
			   "cannot listen on %s: %s; choose another address or "
			   "port with --listen",
			   out, rv == -ENXIO ? "unknown name" : strerror(-rv));
	}
	/*
	 * Refuse a name that means loopback, as a Debian machine's own name
	 * does with 127.0.1.1.
	 */
	if (address_resolved_is_loopback(resolved) &&
	    !address_is_loopback(out)) {
		output_die(
			ERR_EXIT_USAGE,
			"--listen: '%s' means a loopback address here, which other machines cannot reach; "
			"omit --listen, give an IP address, or correct /etc/hosts",
			host);
	}
}

void listen_choose_http(char out[ADDRESS_MAX])
{
	enum { USUAL = 8742, TRIES = 100 };
	struct sockaddr_storage resolved = {0};

	for (int port = USUAL; port < USUAL + TRIES; port++) {
		(void)snprintf(out, ADDRESS_MAX, "127.0.0.1:%d", port);
		if (try_port(out, &resolved) == 0) {
			return;
		}
	}
	output_die(ERR_EXIT_IN_USE,
		   "no port from %d to %d is free on 127.0.0.1", USUAL,
		   USUAL + TRIES - 1);
}
