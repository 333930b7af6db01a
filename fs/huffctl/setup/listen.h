/* Chooses and checks the addresses on which a new node listens. */
#pragma once

#include "fs/huffctl/setup/invitation.h"

/*
 * Takes `given`, the value of --listen, unless it is NULL. Otherwise takes the
 * address from which this machine reaches the members in `invitation`, or its
 * only address if that is NULL too. Checks that the port is free.
 * Errors, with `err` filled: -ENOTUNIQ, -EADDRINUSE, -EADDRNOTAVAIL, -EINVAL.
 */
int listen_choose(const char *given, const struct invitation *invitation,
		  char out[ADDRESS_MAX], struct err *err);

/* Chooses a free loopback port for HTTP, the usual one if possible. */
int listen_choose_http(char out[ADDRESS_MAX], struct err *err);

/*
 * Returns a socket of `type` that `attach`, which is bind() or connect(), has
 * attached to `address`; or a negative errno, -ENXIO for an unknown name.
 */
int listen_socket(const char *address, int type,
		  int (*attach)(int, const struct sockaddr *, socklen_t));
