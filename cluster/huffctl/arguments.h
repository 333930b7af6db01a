/* The parsed command line, which main.c passes to the function of a command. */
#pragma once

#include <stdbool.h>

struct arguments {
	const char *operand;  /* NULL if there is none. */
	const char *data_dir; /* Set if the command accepts --data-dir. */
	/* If the command accepts --mount: the root of a mount that answers. */
	const char *mount;
	bool yes;
	bool json;
	bool watch;
	bool learner;
};
