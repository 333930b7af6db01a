/*
 * Addresses as text: HOST:PORT, where HOST is a name, an IPv4 address, or an
 * IPv6 address in square brackets. Nothing is looked up.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <sys/socket.h>

enum {
	ADDRESS_MAX = 256, /* Bytes, with the NUL. */
	ADDRESS_PORT_MAX = 8,
};

/*
 * Splits it; the host is without the brackets of IPv6. Errors: -EINVAL.
 */
int address_split(const char *address, char host[ADDRESS_MAX],
		  char port[ADDRESS_PORT_MAX]);

/*
 * Of an address that address_split() takes: only this machine can reach it.
 * "localhost" is taken at its word, no other name is.
 */
bool address_is_loopback(const char *address);

/* It stands for all addresses of a machine: 0.0.0.0 or [::]. */
bool address_is_wildcard(const char *address);

/*
 * Converts a numeric address in any spelling that the resolver takes, such as
 * "0:8740" or "127.1:8740". Returns false for a name; *out is unchanged then.
 */
bool address_parse(const char *address, struct sockaddr_storage *out);

/* The checks above for a resolved address, including IPv4-mapped ones. */
bool address_resolved_is_loopback(const struct sockaddr *address);
bool address_resolved_is_wildcard(const struct sockaddr *address);

/* What the wire takes for an address or a name: printable, without blanks. */
bool address_is_plain(const char *text);
