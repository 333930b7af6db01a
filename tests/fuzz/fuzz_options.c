/*
 * Fuzzes options_parse() with a configuration file, a command line, or the
 * arguments of mount(8). Accepted values must lie in the ranges of the option
 * table, and rejected input must produce a message.
 *
 * Input (offset, size):
 *   0  1  0: configuration file; 1: command line; 2: mount(8) arguments
 *   1     the file, or NUL-terminated arguments
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/config/option_table.h"
#include "fs/config/options.h"
#include "fs/config/parse.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"

enum { WORDS_MAX = 16, SOURCES = 3 };

static void check_range(const struct option_spec *spec, const struct options *o)
{
	const char *field = (const char *)o + spec->offset;
	uint64_t value = 0;
	unsigned small = 0;

	switch (spec->kind) {
	case KIND_TIMER:
	case KIND_DURATION:
		memcpy(&small, field, sizeof(small));
		CHECK(small >= spec->min && small <= spec->max);
		break;
	case KIND_SIZE:
	case KIND_COUNT:
		memcpy(&value, field, sizeof(value));
		CHECK((value >= spec->min && value <= spec->max) ||
		      (value == 0 &&
		       strcmp(spec->default_value, OPTION_AUTO) == 0));
		break;
	default:
		break;
	}
}

static void check_accepted(const struct options *o)
{
	char out[NODE_ADDRESS_MAX];
	size_t i;

	for (i = 0; i < OPTION_TABLE_LEN; i++) {
		check_range(&option_table[i], o);
	}
	CHECK(o->mountpoint[0] == '/' && o->data_dir[0] == '/');
	CHECK(parse_name(o->name, out, sizeof(out)) == 0);
	CHECK(parse_address(o->listen, NULL, out, sizeof(out)) == 0);
	CHECK(parse_address(o->advertise, NULL, out, sizeof(out)) == 0);
	CHECK(strlen(o->mount_options) < sizeof(o->mount_options));
	fuzz_accept();
}

static void parse(int argc, char **argv)
{
	static struct options options;
	struct err err = {0};
	int rv = options_parse(&options, argc, argv, "", &err);

	CHECK(rv == 0 || rv == -EINVAL);
	if (rv == 0 && !options.show_help && !options.show_version) {
		check_accepted(&options);
	} else if (rv != 0) {
		CHECK(err.text[0] != '\0');
		CHECK(err.exit_status == ERR_EXIT_USAGE);
	}
}

static void parse_file(const uint8_t *data, size_t size)
{
	char *argv[] = {(char *)"huffleraft", (char *)"--config",
			(char *)"file", (char *)"m", NULL};

	fuzz_write("file", data, size);
	parse(4, argv);
}

static void parse_arguments(const char *program, struct fuzz_input *in)
{
	char *argv[WORDS_MAX + 2] = {(char *)program};
	char *words[WORDS_MAX]; /* argv is reordered. */
	int n = 0;

	while (n < WORDS_MAX && in->left > 0) {
		words[n] = fuzz_text(in);
		argv[n + 1] = words[n];
		n++;
	}
	parse(n + 1, argv);
	while (n > 0) {
		free(words[--n]);
	}
}

/* Keeps relative paths in the scratch directory, and avoids reading /etc. */
static void enter_dir(void)
{
	static bool entered;

	if (!entered) {
		entered = true;
		CHECK(chdir(fuzz_dir()) == 0);
		CHECK(mkdir("m", 0700) == 0);
		CHECK(setenv("HUFFLERAFT_CONFIG", "/dev/null", 1) == 0);
		CHECK(setenv("HUFFLERAFT_NAME", "n1", 1) == 0);
	}
}

void fuzz_one(const uint8_t *data, size_t size)
{
	struct fuzz_input in = {data, size};

	enter_dir();
	switch (fuzz_u8(&in) % SOURCES) {
	case 0:
		parse_file(in.at, in.left);
		break;
	case 1:
		parse_arguments("huffleraft", &in);
		break;
	default:
		parse_arguments("mount.huffleraft", &in);
		break;
	}
}

void fuzz_make_seeds(void)
{
	static const char file[] =
		"\0# A comment\nname = n1\nlisten = 127.0.0.1:8741\n"
		"data-dir = d\njoin = 127.0.0.1:8740,[::1]:8741\n"
		"request-timeout = 5s\nmax-value-bytes = 64K\nbootstrap = no\n"
		"log-level = debug\noptions = ro,cache=5\nquota-bytes = 1G\n"
		"max-inodes = 1000\n";
	static const char words[] =
		"\1--name=n2\0-fd\0-o\0ro,allow_other\0--data-dir\0d\0"
		"--election-timeout\0"
		"500\0--advertise=127.0.0.1:8742\0m";
	static const char mount[] =
		"\2source\0m\0-o\0rw,name=n3,listen=127.0.0.1:8743,_netdev\0"
		"-s\0-t\0huffleraft";

	fuzz_seed("words", words, sizeof(words) - 1);
	fuzz_seed("mount", mount, sizeof(mount) - 1);
	fuzz_seed("file", file, sizeof(file) - 1);
}
