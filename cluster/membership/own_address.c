/* Finds this machine in the list of --join; see own_address.h. */
#include "cluster/membership/own_address.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/membership/join.h"
#include "cluster/net/address.h"
#include "cluster/net/listen_address.h"

enum location { LOCATION_UNKNOWN, LOCATION_HERE, LOCATION_ELSEWHERE };

static long port_of(const char *address)
{
	const char *colon = strrchr(address, ':');

	return colon == NULL ? 0 : strtol(colon + 1, NULL, 10);
}

static enum location locate(const char *address, const struct ifaddrs *own)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	enum location location = LOCATION_ELSEWHERE;
	char port[ADDRESS_PORT_MAX];
	char host[ADDRESS_MAX];
	struct addrinfo *found;

	if (address_split(address, host, port) != 0 ||
	    getaddrinfo(host, NULL, &hints, &found) != 0) {
		return LOCATION_UNKNOWN;
	}
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
		if (listen_address_is_listed(at->ai_addr, own)) {
			location = LOCATION_HERE;
		}
	}
	freeaddrinfo(found);
	return location;
}

static int search(const char *list, long port, const struct ifaddrs *own,
		  char out[WIRE_TEXT], struct err *err)
{
	char address[WIRE_TEXT];
	bool has_port = false;

	out[0] = '\0';
	while (*list != '\0') {
		list = join_split(list, address);
		if (port_of(address) != port || strcmp(address, out) == 0) {
			continue;
		}
		has_port = true;
		if (locate(address, own) != LOCATION_HERE) {
			continue;
		}
		if (out[0] != '\0') {
			err_set(err, ERR_EXIT_USAGE,
				"--join: both %s and %s are addresses of this "
				"machine; correct the list or give --advertise",
				out, address);
			return -EINVAL;
		}
		memcpy(out, address, WIRE_TEXT);
	}
	if (out[0] != '\0') {
		return 0;
	}
	err_set(err, has_port ? ERR_EXIT_FAILURE : ERR_EXIT_USAGE,
		"--join: no entry is an address of this machine with port "
		"%ld; %sadd this node to the list or give --advertise",
		port, has_port ? "check the network and the names, " : "");
	return has_port ? -EADDRNOTAVAIL : -EINVAL;
}

int own_address_find(const char *list, const char *wildcard, const char *saved,
		     bool is_member, char out[WIRE_TEXT], struct err *err)
{
	const long port = port_of(wildcard);
	const bool may_keep = port_of(saved) == port && join_has(list, saved);
	char found[WIRE_TEXT];
	struct ifaddrs *own;
	int rv = -EADDRNOTAVAIL;

	if (getifaddrs(&own) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_FAILURE,
			"cannot list the addresses of this machine: %s; give "
			"--advertise",
			strerror(-rv));
		return rv;
	}
	if (!may_keep ||
	    (!is_member && locate(saved, own) == LOCATION_ELSEWHERE)) {
		rv = search(list, port, own, found, err);
	}
	freeifaddrs(own);
	if (rv != 0 && !(may_keep && rv == -EADDRNOTAVAIL)) {
		return rv;
	}
	(void)snprintf(out, WIRE_TEXT, "%s", rv == 0 ? found : saved);
	return 0;
}
