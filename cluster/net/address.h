/*
 * Parses and classifies network addresses of the form HOST:PORT. HOST is a
 * name, an IPv4 address, or an IPv6 address in square brackets. No function
 * here queries DNS.
 *
 * Thread: any.
 */
#pragma once

#include <sys/socket.h>

#define ADDRESS_DEFAULT_PORT "8740"

enum {
	ADDRESS_MAX = 256, /* Bytes, including the NUL. */
	ADDRESS_PORT_MAX = 8,
};

/* Splits an address, and strips IPv6 brackets. Errors: -EINVAL. */
int address_split(const char *address, char host[ADDRESS_MAX],
		  char port[ADDRESS_PORT_MAX]);

/*
 * Turns HOST or HOST:PORT, as a user may write it, into HOST:PORT. An IPv6
 * address without a port needs no brackets. `out` must not overlap `text`.
 *
 * Errors: -EINVAL, also for a bare number and for text such as ::1:8740, which
 * could be an address with or without a port. `out` is undefined then.
 */
int address_complete(const char *text, const char *default_port,
		     char out[ADDRESS_MAX]);

/* Returns whether address_split() would succeed. */
bool address_is_valid(const char *address);

/*
 * Returns whether the host is a numeric loopback address or "localhost".
 * Returns false for every other name and for a malformed address.
 */
bool address_is_loopback(const char *address);

/* Returns whether the host is 0.0.0.0 or [::]. */
bool address_is_wildcard(const char *address);

/*
 * Converts a numeric address in any spelling that the resolver takes, such as
 * "0:8740" or "127.1:8740". Returns false for a name; *out is unchanged then.
 */
bool address_parse(const char *address, struct sockaddr_storage *out);

/* The loopback and wildcard checks for a socket address, IPv4-mapped or not. */
bool address_resolved_is_loopback(const struct sockaddr *address);
bool address_resolved_is_wildcard(const struct sockaddr *address);

/*
 * Returns whether the text is printable ASCII without spaces, as the wire
 * protocol requires of addresses and node names.
 */
bool address_is_plain(const char *text);
