/*
 * What a machine needs in order to join a cluster: addresses of members, and
 * the token. Its text is one word that no shell interprets:
 *
 *	"huffleraft1." BASE64URL(ADDRESS[,ADDRESS...] LF TOKEN CHECKSUM)
 *
 * CHECKSUM is the XXH32 of the bytes before it, in big-endian order. It tells a
 * badly copied invitation from a wrong token.
 */
#pragma once

#include "cluster/net/address.h"
#include "cluster/net/token.h"

enum {
	INVITATION_ADDRESSES_MAX = 5,
	INVITATION_LIST_MAX = INVITATION_ADDRESSES_MAX * ADDRESS_MAX,
	INVITATION_TEXT_MAX = 8192, /* Bytes, including the NUL. */
};

struct invitation {
	char addresses[INVITATION_ADDRESSES_MAX][ADDRESS_MAX];
	unsigned addresses_n; /* At least 1. */
	struct token token;
};

/* Writes the addresses, separated by commas as in the setting `join`. */
void invitation_list(const struct invitation *invitation,
		     char out[INVITATION_LIST_MAX]);

void invitation_format(const struct invitation *invitation,
		       char out[INVITATION_TEXT_MAX]);

/*
 * Parses the first invitation in `text`, which may be the whole pasted command.
 * Errors, with `err` filled (ERR_EXIT_USAGE): -EINVAL. The message never quotes
 * the text.
 */
int invitation_parse(const char *text, struct invitation *out, struct err *err);

/* Prints the join command on stdout, and its explanation on stderr. */
void invitation_print(const struct invitation *invitation);
