/* Prints the tables of command_table.c; see help.h. */
#include "fs/huffctl/help.h"

#include <string.h>

#include "fs/config/option_table.h"
#include "fs/huffctl/output.h"
#include "store/base/check.h"

enum { NAME_WIDTH = 10, OPTION_WIDTH = 19 };

/* How the help shows the value. */
static const char *const value_names[] = {
	[VALUE_FLAG] = "",
	[VALUE_DIR] = " DIR",
	[VALUE_TIME] = " TIME",
	[VALUE_WHEN] = " WHEN",
	[VALUE_REVISION] = " REVISION",
	[VALUE_COUNT] = " N",
	[VALUE_NAME] = " NAME",
	[VALUE_COMMAND] = " COMMAND",
	[VALUE_UNIT] = " UNIT",
	[VALUE_STATUS] = " N",
	[VALUE_FILE] = " FILE",
	[VALUE_ADDRESS] = " ADDRESS",
};

void help_list_commands(FILE *out)
{
	(void)fputs(
		"Usage: huffctl COMMAND [OPTION...]\n"
		"\"huffctl help COMMAND\" and huffctl(1) say more; --version shows the version.\n",
		out);
	for (const struct subcommand *c = subcommands; c->name != NULL; c++) {
		if (c->heading != NULL) {
			(void)fprintf(out, "\n%s\n", c->heading);
		}
		if (c->summary != NULL) {
			(void)fprintf(out, "  %-*.*s%s\n", NAME_WIDTH,
				      (int)strcspn(c->name, " "), c->name,
				      c->summary);
		}
	}
}

static void print_usage(const struct subcommand *c)
{
	(void)printf("Usage: huffctl %s", c->name);
	for (const struct command_option *o = command_options; o->name != NULL;
	     o++) {
		if (command_requires(c, o->name)) {
			(void)printf(" --%s%s", o->name, value_names[o->kind]);
		}
	}
	if (c->options[0] != '\0') {
		(void)printf(" [OPTION...]");
	}
	if (c->operand != NULL) {
		(void)printf(" %s", c->operand);
	}
	if (c->has_command) {
		(void)printf(c->run == lock_run ? " -- COMMAND..."
						: " [-- COMMAND...]");
	}
}

void help_explain(const struct subcommand *c)
{
	print_usage(c);
	(void)printf("\n\n%s%s", c->help,
		     c->options[0] != '\0' ? "\nOptions:\n" : "");
	for (const char *at = c->options; *at != '\0';
	     at = strchr(at, '\n') + 1) {
		const size_t len = strcspn(at, ":");
		const struct command_option *o = command_find_option(at, len);
		const char letter[] = {'-', o->letter, ',', '\0'};
		const char *text = at + len + strlen(": ");

		(void)printf("  %3s --%s%-*s%.*s\n",
			     o->letter != 0 ? letter : "", o->name,
			     OPTION_WIDTH - (int)len, value_names[o->kind],
			     (int)strcspn(text, "\n"), text);
	}
	(void)printf("\nSee huffctl-%s(1).\n", c->page);
}

void help_explain_group(const char *word)
{
	const char *separator = "";

	for (const struct subcommand *c = subcommands; c->name != NULL; c++) {
		if (command_begins_with(c, word)) {
			(void)fputs(separator, stdout);
			help_explain(c);
			separator = "\n";
		}
	}
}

/* Exits with a hint if `word` is another program's name for a command. */
static void refuse_synonym(const char *word)
{
	static const char *const hints[][2] = {
		{"backup", "\"snapshot save FILE\" writes one, "
			   "and \"snapshot rotate DIR\" keeps a series"},
		{"restore",
		 "\"undo PATH\" brings files back, "
		 "\"snapshot export FILE\" takes them from a backup, and "
		 "\"init --restore FILE\" creates a cluster from one"},
		{"set", "\"put PATH VALUE\" sets a key, and "
			"\"config set NAME VALUE\" a setting of the cluster"},
		{"rm", "\"delete PATH\" removes a key"},
		{"del", "\"delete PATH\" removes a key"},
		{"ls",
		 "\"get -r DIRECTORY\" prints a directory's keys, and ls(1) their names"},
	};

	for (size_t i = 0; i < ARRAY_SIZE(hints); i++) {
		if (strcmp(word, hints[i][0]) == 0) {
			output_die(ERR_EXIT_USAGE, "unknown command \"%s\"; %s",
				   word, hints[i][1]);
		}
	}
}

void help_suggest(const char *word, const char *second)
{
	const char *nearest = NULL;
	size_t best = strlen(word) > 4 ? 3 : 2;
	char both[64];

	refuse_synonym(word);
	(void)snprintf(both, sizeof(both), "%s %s", word,
		       second != NULL ? second : "list");
	for (const struct subcommand *c = subcommands; c->name != NULL; c++) {
		const char *space = strchr(c->name, ' ');
		size_t distance = option_table_distance(
			space != NULL ? both : word, c->name);

		if (space != NULL && strcmp(space + 1, word) == 0) {
			distance = 1; /* The user omitted the first word. */
		}
		if (distance > 0 && distance < best) {
			best = distance;
			nearest = c->name;
		}
	}
	if (nearest != NULL) {
		output_die(ERR_EXIT_USAGE,
			   "unknown command \"%s\"; did you mean \"%s\"?",
			   second != NULL && strchr(nearest, ' ') != NULL
				   ? both
				   : word,
			   nearest);
	}
}
