/* The help of huffctl. examples/completion.bash parses it. */
#pragma once

#include <stdio.h>

#include "fs/huffctl/command_table.h"

void help_list_commands(FILE *out);

/* Prints the command's usage, description, example and options. */
void help_explain(const struct subcommand *c);

/* Calls help_explain() for each command that begins with `word`. */
void help_explain_group(const char *word);

/* Exits with a suggestion if a command is similar. `second` may be NULL. */
void help_suggest(const char *word, const char *second);
