/* The parsed command line, which main.c passes to the function of a command. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct arguments {
	const char *operand;  /* NULL if there is none. */
	const char *data_dir; /* Set if the command accepts --data-dir. */
	/* If the command accepts --mount: the root of a mount that answers. */
	const char *mount;
	/* An operand PATH, relative to the root of `mount`. */
	const char *path;
	char *const *command; /* The words after "--", or NULL. */
	const char *ttl;      /* Valid, or NULL. */
	int64_t from;         /* Both revisions are -1 if they are not given. */
	int64_t if_rev;
	bool ephemeral;
	bool yes;
	bool json;
	bool wait;
	bool watch;
	bool learner;
};
