/* Turns the text of --listen into the socket address that a node binds. */
#pragma once

#include <ifaddrs.h>
#include <netdb.h>
#include <sys/socket.h>

#include "store/base/err.h"
#include "store/base/logger.h"
#include "store/base/thread.h"

/*
 * Resolves HOST:PORT. If HOST has several addresses, takes the first one that
 * this machine has.
 *
 * Errors, with `err` filled: -EINVAL malformed or unknown; -EAGAIN the resolver
 * is not available yet.
 */
int listen_address_resolve(const char *listen, struct sockaddr_storage *out,
			   struct err *err) OFF_LOOP;

/* Takes the first address that this machine has, or else the last one. */
void listen_address_choose(const struct addrinfo *found,
			   struct sockaddr_storage *out);

/*
 * Returns 0 if this machine has the host, and -EADDRNOTAVAIL if not. Any other
 * error, such as -EMFILE, means that the answer is unknown. The trial bind
 * occupies no port.
 */
int listen_address_check(const struct sockaddr *address);

/* Returns whether the host can be bound. With ip_nonlocal_bind, any can. */
bool listen_address_can_bind(const struct sockaddr *address);

/* Returns whether the host is loopback, or in the list of getifaddrs(3). */
bool listen_address_is_listed(const struct sockaddr *address,
			      const struct ifaddrs *own);

/* Returns a listening socket that does not block, or a negative errno. */
int listen_address_bind(const struct sockaddr_storage *address);

/* Like listen_address_bind(), but the machine may get the address later. */
int listen_address_bind_early(const struct sockaddr_storage *address);

/* Lets an IPv4 or IPv6 socket bind an address that the machine lacks. */
void listen_address_allow_missing(int fd);

/* Warns if `listen` resolved to an address that other machines cannot reach. */
void listen_address_warn(const char *listen, const char *advertise,
			 const struct sockaddr *resolved,
			 const struct logger *logger);
