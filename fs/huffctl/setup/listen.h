/* Chooses and checks the addresses on which a new node listens. */
#pragma once

#include "fs/huffctl/setup/layout.h"

/*
 * Sets layout->listen and layout->advertise. Without --listen, takes the
 * address from which this machine reaches the members in `invitation`, or its
 * only address if that is NULL. Checks that the port is free.
 * Exits if there is no such address.
 */
void listen_choose(const struct arguments *args,
		   const struct invitation *invitation, struct layout *layout);

/* Chooses a free loopback port for HTTP, preferably the usual one, or exits. */
void listen_choose_http(char out[ADDRESS_MAX]);
