/*
 * The commands of huffctl and their options. These tables drive the parser and
 * the help, and through the help the bash completion.
 */
#pragma once

#include <stddef.h>

#include "fs/huffctl/commands.h"

/* The type of an option's field in struct arguments. */
enum kind {
	VALUE_FLAG,     /* bool */
	VALUE_DIR,      /* const char * */
	VALUE_FILE,     /* const char * */
	VALUE_ADDRESS,  /* const char * */
	VALUE_NAME,     /* const char * */
	VALUE_COMMAND,  /* const char * */
	VALUE_UNIT,     /* const char * */
	VALUE_TIME,     /* const char *, for parse_ttl() or parse_timeout() */
	VALUE_WHEN,     /* const char *, for past_parse() */
	VALUE_REVISION, /* int64_t */
	VALUE_COUNT,    /* int64_t, at least 1 */
	VALUE_STATUS,   /* int64_t, at most 255 */
};

/* The short options. "-" lets them follow words even under POSIXLY_CORRECT. */
#define LETTERS "-:E:hn:pqrVw:"

enum { COMMAND_OPTIONS_MAX = 64 };

struct command_option {
	const char *name;
	char letter; /* Or 0. A letter must also be in LETTERS. */
	enum kind kind;
	size_t offset;
};

/* How main.c finds what a command works on. */
enum locate {
	/*
	 * The command accepts --mount or --data-dir, which defaults to this
	 * machine's node. If it accepts both or neither, nothing is looked up.
	 */
	LOCATE_BY_OPTION,
	/* The first operand is a PATH; it selects the mount. */
	LOCATE_BY_OPERAND,
	LOCATE_BY_SECOND_OPERAND,
	LOCATE_IN_COMMAND,     /* The function gets --mount as given. */
	LOCATE_NAMED_DATA_DIR, /* No default: the command alters the data. */
};

struct subcommand {
	const char *heading; /* Begins a group in the list of commands. */
	const char *name;    /* One or two words. */
	const char *operand; /* "FILE", "[MEMBER]", "FILE [PATH]" or NULL. */
	int (*run)(const struct arguments *args); /* Returns the exit status. */
	const char *page; /* Its man page is huffctl-PAGE(1). */
	enum locate locate;
	bool has_command; /* The words after "--" are a program. */
	bool needs_command;
	bool has_subcommands; /* Its name is also the first word of others. */
	const char *excess_error; /* Replaces "too many arguments", or NULL. */
	/* Appended to "--data-dir is missing" if no node is configured. */
	const char *no_node_hint;
	/*
	 * Shown in the list of commands. Of several commands with the same
	 * first word, only the first has a summary.
	 */
	const char *summary;
	const char *help; /* A few lines, an empty one, and an example. */
	/* A line "NAME: TEXT" for each option. TEXT has up to 55 columns. */
	const char *options;
};

/* Each table ends with a row whose name is NULL. */
extern const struct command_option command_options[COMMAND_OPTIONS_MAX];
extern const struct subcommand subcommands[];

/* Returns the row of the option whose name is the first `len` bytes. */
const struct command_option *command_find_option(const char *name, size_t len);

bool command_accepts(const struct subcommand *c, const char *option);

/* Returns whether a command that accepts the option must be given it. */
bool command_requires(const struct subcommand *c, const char *option);

/* Returns whether `word` is the first word of the command's name. */
bool command_begins_with(const struct subcommand *c, const char *word);
