/* Parses and classifies HOST:PORT addresses; see address.h. */
#include "cluster/net/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int address_split(const char *address, char host[ADDRESS_MAX],
		  char port[ADDRESS_PORT_MAX])
{
	const char *colon = strrchr(address, ':');
	long number;
	size_t len;

	if (colon == NULL || colon == address ||
	    strlen(address) >= ADDRESS_MAX || strlen(colon + 1) == 0 ||
	    strlen(colon + 1) > 5) {
		return -EINVAL;
	}
	if (colon[1 + strspn(colon + 1, "0123456789")] != '\0') {
		return -EINVAL;
	}
	number = strtol(colon + 1, NULL, 10);
	if (number < 1 || number > UINT16_MAX) {
		return -EINVAL;
	}
	len = (size_t)(colon - address);
	if (address[0] == '[') {
		if (len < 3 || address[len - 1] != ']') {
			return -EINVAL;
		}
		address++;
		len -= 2;
	} else if (memchr(address, ':', len) != NULL) {
		return -EINVAL;
	}
	for (size_t i = 0; i < len; i++) {
		if (!isgraph((unsigned char)address[i]) ||
		    strchr("[]/", address[i]) != NULL) {
			return -EINVAL;
		}
	}
	memcpy(host, address, len);
	host[len] = '\0';
	memcpy(port, colon + 1, strlen(colon + 1) + 1);
	return 0;
}

bool address_is_valid(const char *address)
{
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];

	return address_split(address, host, port) == 0;
}

static bool is_number(const char *text)
{
	return text[strspn(text, "0123456789")] == '\0';
}

/*
 * Whether the text is an IPv6 address without brackets or a port. It is not if
 * its last group could be the port of a shorter address.
 */
static bool is_bare_ipv6(const char *text)
{
	const char *colon = strrchr(text, ':');
	char before[INET6_ADDRSTRLEN];
	struct in6_addr ipv6;

	if (colon == NULL || inet_pton(AF_INET6, text, &ipv6) != 1) {
		return false;
	}
	(void)snprintf(before, sizeof(before), "%.*s", (int)(colon - text),
		       text);
	return strlen(colon + 1) < 4 || !is_number(colon + 1) ||
	       inet_pton(AF_INET6, before, &ipv6) != 1;
}

int address_complete(const char *text, const char *default_port,
		     char out[ADDRESS_MAX])
{
	int len;

	if (address_is_valid(text)) {
		len = snprintf(out, ADDRESS_MAX, "%s", text);
	} else if (is_bare_ipv6(text)) {
		len = snprintf(out, ADDRESS_MAX, "[%s]:%s", text, default_port);
	} else {
		len = snprintf(out, ADDRESS_MAX, "%s:%s", text, default_port);
	}
	/* Reject a bare number, which the resolver would take for IPv4. */
	return len < ADDRESS_MAX && !is_number(text) && address_is_valid(out)
		       ? 0
		       : -EINVAL;
}

bool address_is_loopback(const char *address)
{
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct in6_addr ipv6;
	struct in_addr ipv4;

	if (address_split(address, host, port) != 0) {
		return false;
	}
	if (inet_pton(AF_INET6, host, &ipv6) == 1) {
		return IN6_IS_ADDR_LOOPBACK(&ipv6);
	}
	if (inet_pton(AF_INET, host, &ipv4) == 1) {
		return ntohl(ipv4.s_addr) >> 24 == IN_LOOPBACKNET;
	}
	return strcmp(host, "localhost") == 0;
}

bool address_is_wildcard(const char *address)
{
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct in6_addr ipv6;
	struct in_addr ipv4;

	if (address_split(address, host, port) != 0) {
		return false;
	}
	if (inet_pton(AF_INET6, host, &ipv6) == 1) {
		return IN6_IS_ADDR_UNSPECIFIED(&ipv6);
	}
	return inet_pton(AF_INET, host, &ipv4) == 1 &&
	       ipv4.s_addr == htonl(INADDR_ANY);
}

bool address_parse(const char *address, struct sockaddr_storage *out)
{
	const struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
	};
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct addrinfo *found;

	if (address_split(address, host, port) != 0 ||
	    getaddrinfo(host, port, &hints, &found) != 0) {
		return false;
	}
	memcpy(out, found->ai_addr, found->ai_addrlen);
	freeaddrinfo(found);
	return true;
}

static const struct in6_addr *ipv6_of(const struct sockaddr *address)
{
	return &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
}

/* Returns false for an IPv6 address that is not IPv4-mapped. */
static bool get_ipv4(const struct sockaddr *address, uint32_t *out)
{
	const struct sockaddr_in *ipv4 = (const void *)address;

	if (address->sa_family == AF_INET) {
		*out = ntohl(ipv4->sin_addr.s_addr);
		return true;
	}
	*out = ntohl(ipv6_of(address)->s6_addr32[3]);
	return IN6_IS_ADDR_V4MAPPED(ipv6_of(address));
}

bool address_resolved_is_loopback(const struct sockaddr *address)
{
	uint32_t ipv4;

	return get_ipv4(address, &ipv4)
		       ? ipv4 >> 24 == IN_LOOPBACKNET
		       : IN6_IS_ADDR_LOOPBACK(ipv6_of(address));
}

bool address_resolved_is_wildcard(const struct sockaddr *address)
{
	uint32_t ipv4;

	return get_ipv4(address, &ipv4)
		       ? ipv4 == INADDR_ANY
		       : IN6_IS_ADDR_UNSPECIFIED(ipv6_of(address));
}

bool address_is_plain(const char *text)
{
	for (; *text != '\0'; text++) {
		if (*text <= ' ' || *text >= 0x7f) {
			return false;
		}
	}
	return true;
}
