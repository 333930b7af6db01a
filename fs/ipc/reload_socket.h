/*
 * The socket on which a keeper takes requests for a reload. It has an abstract
 * name, made of the keeper's process ID, and the type SOCK_SEQPACKET.
 *
 * A connection is the request. The answer is one packet: a byte with the exit
 * status for huffctl, and then the reason if that is not 0. Anyone can connect
 * to such a name or take it, so both ends check SO_PEERCRED.
 *
 * huffctl and the keeper may be different releases, so none of this may change.
 */
#pragma once

#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>

/*
 * The keeper reports every error of a running daemon as a refusal of the
 * reload. If the reason begins with this byte, the reload has failed, but the
 * new daemon has replaced the old one all the same.
 */
enum { RELOAD_MARK_REPLACED = 1 };

/* Fills `out`, and returns its length. */
static inline socklen_t reload_socket_address(pid_t keeper,
					      struct sockaddr_un *out)
{
	*out = (struct sockaddr_un){.sun_family = AF_UNIX};
	return (socklen_t)offsetof(struct sockaddr_un, sun_path) + 1 +
	       (socklen_t)snprintf(out->sun_path + 1, sizeof(out->sun_path) - 1,
				   "huffleraft-keeper-%ld", (long)keeper);
}
