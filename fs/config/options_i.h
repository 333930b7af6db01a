/* The state that options.c fills, and option_checks.c completes. */
#pragma once

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#include "fs/config/mount_helper.h"
#include "fs/config/mount_options.h"
#include "fs/config/option_table.h"
#include "fs/config/options.h"
#include "store/base/err.h"

struct parser {
	struct options options;
	struct err *err;
	struct mount_options mount;
	struct mount_helper helper;
	bool is_helper;
	/* Resolve relative paths from /, where the daemon will run. */
	bool starts_in_root;
	/* The first error that reading the file has skipped over. */
	struct err first_error;
	const char *last_name;
	const char *mountpoint; /* The command line's argument, or NULL. */

	bool seen[OPTION_TABLE_LEN]; /* Keys found in the configuration file. */
	struct option_origin origin; /* Where the current option is from. */
	bool append_addresses;       /* The current -o has already set join=. */
};

/* Reports a usage error. Returns -EINVAL. */
static inline int __attribute__((format(printf, 2, 3)))
fail(struct parser *p, const char *format, ...)
{
	char text[ERR_TEXT_MAX];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	return FAIL_WITH(-EINVAL, p->err, ERR_EXIT_USAGE, "%s", text);
}

static inline struct option_origin *origin_of(struct parser *p,
					      const char *name)
{
	return &p->options.origins[option_table_find(name) - option_table];
}

/*
 * Derives the values that no source has set, and checks the options against
 * each other. Errors: -EINVAL.
 */
int option_checks_finish(struct parser *p);

/* Chooses only the directory that --print-mountpoint prints. Errors: -EINVAL.
 */
int option_checks_finish_for_printing(struct parser *p);
