/*
 * The table of options, and what goes by it.
 *
 * Thread: main, before there are others.
 */
#include "fs/config/definition.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/config/parse.h"
#include "store/base/check.h"

/* What a value of each kind is, for "is not ...". */
static const char *const kind_texts[] = {
	[KIND_SWITCH] = "true or false",
	[KIND_PATH] = "a path that can be used",
	[KIND_NAME] = "a name of letters, digits, '.', '_' and '-'",
	[KIND_ADDRESS] = "HOST:PORT, such as 10.0.0.5:8740 or [::1]:8740",
	[KIND_ADDRESSES] = "addresses such as 10.0.0.5:8740,10.0.0.6:8740",
	[KIND_TIMER] = "a duration such as 100ms or 1s",
	[KIND_DURATION] =
		"a duration with its unit, such as 100ms, 3s or 1m30s",
	[KIND_SIZE] = "a size such as 64MiB or 1.5G (MB and GB are ambiguous)",
	[KIND_COUNT] = "a number such as 50000, 64K or 1M",
	[KIND_LEVEL] = "one of error, warning, info and debug",
};

#define FIELD(name) offsetof(struct options, name)
#define KIB         (UINT64_C(1) << 10)
#define TIB         (UINT64_C(1) << 40)
#define COUNT_MAX   (UINT64_C(1) << 30)
#define SECONDS     UINT64_C(1000)

const struct definition definitions[] = {
	{.name = "data-dir",
	 .kind = KIND_PATH,
	 .argument = "DIR",
	 .field = FIELD(data_dir),
	 .initial = "/var/lib/huffleraft/default",
	 .help = "where this node keeps its data"},
	{.name = "bootstrap",
	 .kind = KIND_SWITCH,
	 .field = FIELD(bootstrap),
	 .help = "make a cluster of one if DIR is of none yet"},
	{.name = "name",
	 .kind = KIND_NAME,
	 .argument = "NAME",
	 .field = FIELD(name),
	 .help = "what people call it (default: the host name)"},
	{.name = "listen",
	 .kind = KIND_ADDRESS,
	 .argument = "HOST:PORT",
	 .field = FIELD(listen),
	 .initial = "127.0.0.1:8740",
	 .help = "where this node listens for the others"},
	{.name = "advertise",
	 .kind = KIND_ADDRESS,
	 .argument = "HOST:PORT",
	 .field = FIELD(advertise),
	 .help = "the same, if others see it under another one\n"
		 "(default: that of --listen)"},
	{.name = "join",
	 .kind = KIND_ADDRESSES,
	 .argument = "ADDR[,ADDR]",
	 .field = FIELD(join),
	 .help = "members of the cluster to join; a member asks\n"
		 "them when it finds nobody else"},
	{.name = "exit-on-remove",
	 .kind = KIND_SWITCH,
	 .field = FIELD(exit_on_remove),
	 .help = "exit with status 3 when the cluster removes it\n"
		 "(default: stay, and refuse changes)"},
	{.name = "cluster-token-file",
	 .kind = KIND_PATH,
	 .argument = "FILE",
	 .field = FIELD(token_file),
	 .help = "a secret that all members have"},
	{.name = "insecure",
	 .kind = KIND_SWITCH,
	 .field = FIELD(insecure),
	 .help = "listen beyond loopback without a secret"},
	{.name = "request-timeout",
	 .kind = KIND_DURATION,
	 .argument = "TIME",
	 .field = FIELD(request_timeout_ms),
	 .initial = "10s",
	 .min = 100,
	 .max = 600 * SECONDS,
	 .range = "100ms to 10m",
	 .help = "the longest time that a call may take"},
	{.name = "election-timeout",
	 .kind = KIND_TIMER,
	 .argument = "TIME",
	 .field = FIELD(election_timeout_ms),
	 .initial = "1000ms",
	 .min = 30,
	 .max = 60 * SECONDS,
	 .range = "30ms to 60s",
	 .help = "silence of the leader after which another is\n"
		 "chosen"},
	{.name = "heartbeat-interval",
	 .kind = KIND_TIMER,
	 .argument = "TIME",
	 .field = FIELD(heartbeat_interval_ms),
	 .initial = "100ms",
	 .min = 10,
	 .max = 20 * SECONDS,
	 .range = "10ms to 20s",
	 .help = "how often the leader says that it is there"},
	{.name = "session-timeout",
	 .kind = KIND_DURATION,
	 .argument = "TIME",
	 .field = FIELD(session_timeout_ms),
	 .initial = "10s",
	 .min = SECONDS,
	 .max = 3600 * SECONDS,
	 .range = "1s to 1h",
	 .help = "silence after which a node is given up, with\n"
		 "its locks"},
	{.name = "max-value-bytes",
	 .kind = KIND_SIZE,
	 .argument = "SIZE",
	 .field = FIELD(value_max_bytes),
	 .initial = "1GiB",
	 .min = 1,
	 .max = TIB,
	 .range = "1 to 1TiB",
	 .help = "larger files are refused (EFBIG)"},
	{.name = "quota-bytes",
	 .kind = KIND_SIZE,
	 .argument = "SIZE",
	 .field = FIELD(quota_bytes),
	 .initial = "8GiB",
	 .min = 0,
	 .max = 1024 * TIB,
	 .range = "0 to 1024TiB",
	 .help = "all files together; more is refused (ENOSPC);\n"
		 "0: no limit"},
	{.name = "max-inodes",
	 .kind = KIND_COUNT,
	 .argument = "N",
	 .field = FIELD(inodes_max),
	 .initial = "1M",
	 .min = 0,
	 .max = COUNT_MAX,
	 .range = "0 to 1G",
	 .help = "files, directories and links; more are refused\n"
		 "(ENOSPC); 0: no limit"},
	{.name = "disk-reserve",
	 .kind = KIND_SIZE,
	 .argument = "SIZE",
	 .field = FIELD(disk_reserve_bytes),
	 .initial = "64MiB",
	 .min = 0,
	 .max = 1024 * TIB,
	 .range = "0 to 1024TiB",
	 .help = "with less free space than this, writes fail\n"
		 "(ENOSPC) and rm works"},
	{.name = "log-level",
	 .kind = KIND_LEVEL,
	 .argument = "LEVEL",
	 .field = FIELD(log_level),
	 .initial = "info",
	 .help = "error, warning, info or debug"},
	{.name = "log-file",
	 .kind = KIND_PATH,
	 .argument = "FILE",
	 .field = FIELD(log_file),
	 .help = "log to the end of FILE (default: stderr in the\n"
		 "foreground, else syslog)"},
	{.name = "config",
	 .kind = KIND_PATH,
	 .scope = SCOPE_NOT_FILE,
	 .argument = "FILE",
	 .field = FIELD(config),
	 .help = "read options from FILE (default, if it exists:\n" OPTIONS_CONFIG_DEFAULT
		 ")"},
	{.name = "options",
	 .letter = 'o',
	 .kind = KIND_MOUNT,
	 .argument = "OPT[,OPT]",
	 .help = "mount options: ro, cache=SECONDS...; and\n"
		 "options such as these, data-dir=DIR"},
	{.name = "foreground",
	 .letter = 'f',
	 .kind = KIND_SWITCH,
	 .field = FIELD(foreground),
	 .help = "stay in the foreground"},
	{.name = "debug",
	 .letter = 'd',
	 .kind = KIND_SWITCH,
	 .field = FIELD(debug),
	 .help = "stay in the foreground, log everything"},
	{.name = "version",
	 .letter = 'V',
	 .kind = KIND_SWITCH,
	 .scope = SCOPE_COMMAND_LINE,
	 .field = FIELD(show_version),
	 .help = "print the version and exit"},
	{.name = "help",
	 .letter = 'h',
	 .kind = KIND_SWITCH,
	 .scope = SCOPE_COMMAND_LINE,
	 .field = FIELD(show_help),
	 .help = "print this and exit"},
};

_Static_assert(ARRAY_SIZE(definitions) == DEFINITIONS_LEN, "says the header");

static bool is_spelling_of(const char *text, const char *name)
{
	while (*name != '\0' &&
	       (*text == '_' ? '-' : tolower((unsigned char)*text)) == *name) {
		text++;
		name++;
	}
	return *text == '\0' && *name == '\0';
}

const struct definition *definition_find(const char *name)
{
	size_t i;

	if (strncmp(name, "--", 2) == 0) {
		name += 2;
	}
	for (i = 0; i < DEFINITIONS_LEN; i++) {
		if (is_spelling_of(name, definitions[i].name)) {
			return &definitions[i];
		}
	}
	return NULL;
}

static bool is_long(const struct definition *d)
{
	return d->kind == KIND_SIZE || d->kind == KIND_COUNT;
}

static int set_number(const struct definition *d, const char *value,
		      void *field)
{
	uint64_t number = 0;
	int rv;

	if (is_long(d)) {
		rv = value_size(value, &number);
	} else {
		rv = value_duration(value, d->kind == KIND_TIMER, &number);
	}
	if (rv != 0) {
		return rv;
	}
	if (number < d->min || number > d->max) {
		return -ERANGE;
	}
	if (is_long(d)) {
		*(uint64_t *)field = number;
	} else {
		*(unsigned *)field = (unsigned)number;
	}
	return 0;
}

static int set_field(const struct definition *d, const char *value, void *field)
{
	switch (d->kind) {
	case KIND_SWITCH:
		return value_switch(value, field);
	case KIND_PATH:
		return value_path(value, field, OPTIONS_PATH_MAX);
	case KIND_NAME:
		return value_name(value, field, NODE_NAME_MAX);
	case KIND_ADDRESS:
		return value_address(value, field, NODE_ADDRESS_MAX);
	case KIND_ADDRESSES:
		return value_addresses(value, field, OPTIONS_PATH_MAX);
	case KIND_TIMER:
	case KIND_DURATION:
	case KIND_SIZE:
	case KIND_COUNT:
		return set_number(d, value, field);
	case KIND_LEVEL:
		return value_level(value, field);
	case KIND_MOUNT:
		break;
	}
	UNREACHABLE("mount options have no field");
}

int definition_set(const struct definition *d, const char *value,
		   const char *origin, struct options *out, struct err *err)
{
	int rv;

	if (value[0] == '\0') {
		err_set(err, ERR_EXIT_USAGE, "%s: the value is empty", origin);
		return -EINVAL;
	}
	rv = set_field(d, value, (char *)out + d->field);
	if (rv == -ERANGE && d->range != NULL) {
		err_set(err, ERR_EXIT_USAGE, "%s: '%s' is out of range (%s)",
			origin, value, d->range);
	} else if (rv == -ERANGE) {
		err_set(err, ERR_EXIT_USAGE, "%s: the value is too long",
			origin);
	} else if (rv != 0) {
		err_set(err, ERR_EXIT_USAGE, "%s: '%s' is not %s", origin,
			value, kind_texts[d->kind]);
	}
	return rv == 0 ? 0 : -EINVAL;
}

/* "  -f, --foreground   help (default: ...)", further lines indented. */
void definition_print(const struct definition *d)
{
	enum { HELP_COLUMN = 33, WIDTH = 79 };
	const char *line = d->help;
	char left[2 * DEFINITION_NAME_MAX];
	char right[128] = "";
	size_t len;

	(void)snprintf(left, sizeof(left), "  %c%c%c --%s%s%s",
		       d->letter == '\0' ? ' ' : '-',
		       d->letter == '\0' ? ' ' : d->letter,
		       d->letter == '\0' ? ' ' : ',', d->name,
		       d->argument == NULL ? "" : " ",
		       d->argument == NULL ? "" : d->argument);
	if (d->initial != NULL) {
		(void)snprintf(right, sizeof(right), "(default: %s)",
			       d->initial);
	}
	for (;;) {
		len = strcspn(line, "\n");
		printf("%-*s%.*s", HELP_COLUMN, left, (int)len, line);
		if (line[len] == '\0') {
			break;
		}
		printf("\n");
		left[0] = '\0';
		line += len + 1;
	}
	if (right[0] == '\0') {
		printf("\n");
	} else if (HELP_COLUMN + len + 1 + strlen(right) > WIDTH) {
		printf("\n%-*s%s\n", HELP_COLUMN, "", right);
	} else {
		printf(" %s\n", right);
	}
}
