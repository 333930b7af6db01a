/*
 * What options there are: one table, by which the command line, the
 * environment, the file and --help go, and so does the check of the manual
 * (tests/lint/options.sh).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/config/options.h"
#include "store/base/err.h"

#define OPTIONS_CONFIG_DEFAULT "/etc/huffleraft/huffleraft.conf"

enum kind {
	KIND_SWITCH, /* bool */
	KIND_PATH,   /* char[OPTIONS_PATH_MAX] */
	KIND_NAME,   /* char[NODE_NAME_MAX] */
	KIND_ADDRESS,
	KIND_ADDRESSES, /* char[NODE_ADDRESS_MAX] */
	KIND_TIMER,     /* unsigned; a number alone is in milliseconds. */
	KIND_DURATION,  /* unsigned */
	KIND_SIZE,      /* uint64_t */
	KIND_COUNT,     /* uint64_t */
	KIND_LEVEL,     /* enum logger_level */
	KIND_MOUNT,     /* The set of mount flags, elsewhere. */
};

/* Where an option may stand. */
enum scope {
	SCOPE_ALL,
	SCOPE_NOT_FILE,     /* --config: files do not name files. */
	SCOPE_COMMAND_LINE, /* --help, --version */
};

struct definition {
	const char *name;
	char letter;
	enum kind kind;
	enum scope scope;
	const char *argument; /* Its name in --help; NULL for a switch. */
	size_t field;         /* In struct options. */
	const char *initial;  /* The default; NULL: "", false. */
	uint64_t min;         /* In milliseconds or bytes, or a count. */
	uint64_t max;
	const char *range; /* The same, for people. */
	const char *help;
};

enum { DEFINITIONS_LEN = 25, DEFINITION_NAME_MAX = 32 };

extern const struct definition definitions[DEFINITIONS_LEN];

/*
 * The option of this name, or NULL. Case and a leading "--" do not matter, and
 * '_' stands for '-'.
 */
const struct definition *definition_find(const char *name);

/*
 * Checks `value` and puts it into the field; not for KIND_MOUNT.
 * Errors: -EINVAL, with a text that begins with `origin`.
 */
int definition_set(const struct definition *d, const char *value,
		   const char *origin, struct options *out, struct err *err);

/* Its line, or lines, of --help; on stdout. */
void definition_print(const struct definition *d);
