/* Chooses and checks the addresses on which a new node listens. */
#pragma once

#include "fs/huffctl/setup/invitation.h"

/*
 * Takes `given`, the value of --listen, unless it is NULL. Otherwise takes the
 * address from which this machine reaches the members in `invitation`, or its
 * only address if that is NULL too. Checks that the port is free.
 * Exits if there is no such address.
 */
void listen_choose(const char *given, const struct invitation *invitation,
		   char out[ADDRESS_MAX]);

/* Chooses a free loopback port for HTTP, preferably the usual one, or exits. */
void listen_choose_http(char out[ADDRESS_MAX]);
