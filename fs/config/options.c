/*
 * Options, from four places; each beats the one before:
 *
 *   default         the table
 *   file            key = value
 *   environment     HUFFLERAFT_KEY=value
 *   command line    --key value, --key=value
 *
 * Where mount options are given, options of ours may stand among them, as
 * key=value: in fstab(5) there is no other place.
 *
 * What options there are is in definition.c.
 *
 * Thread: main, before there are others.
 */
#include "fs/config/options.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <getopt.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/net/address.h"
#include "fs/config/config_file.h"
#include "fs/config/definition.h"
#include "fs/config/mount_helper.h"
#include "fs/config/mount_options.h"
#include "fs/config/parse.h"
#include "store/base/check.h"

#define ENVIRONMENT_PREFIX "HUFFLERAFT_"

enum {
	ORIGIN_MAX = OPTIONS_PATH_MAX + 64,
	KEY_MAX = DEFINITION_NAME_MAX + sizeof(ENVIRONMENT_PREFIX)
};

struct parser {
	struct options options;
	struct err *err;
	struct mount_options mount;
	struct mount_helper helper;
	bool is_helper;
	const char *mountpoint; /* As given. */

	bool seen[DEFINITIONS_LEN]; /* In the configuration file. */
	bool reads_file;
	bool adds_up; /* Addresses were given among these mount options. */
};

typedef int (*visit_fn)(struct parser *p, const struct definition *d,
			const char *value, const char *origin);

static int refuse(struct parser *p, const char *origin, const char *why)
{
	err_set(p->err, ERR_EXIT_USAGE, "%s: %s", origin, why);
	return -EINVAL;
}

static bool is_config(const char *name)
{
	return strcmp(name, "config") == 0 || strcmp(name, "conf") == 0;
}

/* What makes no sense there, or was looked at before all others. */
static bool is_mount_word(const struct definition *d)
{
	return d != NULL && d->scope == SCOPE_ALL && d->kind != KIND_MOUNT &&
	       strcmp(d->name, "foreground") != 0 &&
	       strcmp(d->name, "debug") != 0;
}

/* A comma in a value needs quotes, so several values add up as well. */
static int add_addresses(struct parser *p, const struct definition *d,
			 const char *value, const char *origin)
{
	char sum[OPTIONS_PATH_MAX];
	const char *before = (const char *)&p->options + d->field;
	int n = 0;

	if (p->adds_up && before[0] != '\0') {
		n = snprintf(sum, sizeof(sum), "%s,%s", before, value);
		value = sum;
	}
	p->adds_up = true;
	if (n >= (int)sizeof(sum)) {
		return refuse(p, origin, "the value is too long");
	}
	return definition_set(d, value, origin, &p->options, p->err);
}

/*
 * struct mount_options's word_cb, before the file is known: only to find it.
 */
static int set_early_word(void *ctx, const char *name, const char *value,
			  const char *origin)
{
	struct parser *p = ctx;

	if (!is_config(name)) {
		return -ENOENT;
	}
	if (value == NULL) {
		return refuse(p, origin, "conf: the value is missing");
	}
	return definition_set(definition_find("config"), value, origin,
			      &p->options, p->err);
}

/* struct mount_options's word_cb. */
static int set_word(void *ctx, const char *name, const char *value,
		    const char *origin)
{
	const struct definition *d = definition_find(name);
	struct parser *p = ctx;
	char where[ORIGIN_MAX];

	if (is_config(name) && !p->reads_file) {
		return set_early_word(ctx, name, value, origin);
	}
	if (!is_mount_word(d)) {
		return -ENOENT;
	}
	(void)snprintf(where, sizeof(where), "%s: %s", origin, name);
	if (value == NULL && d->argument != NULL) {
		return refuse(p, where, "the value is missing");
	}
	if (value == NULL) {
		value = "true";
	}
	return d->kind == KIND_ADDRESSES
		       ? add_addresses(p, d, value, where)
		       : definition_set(d, value, where, &p->options, p->err);
}

/* A visit_fn. */
static int set_option(struct parser *p, const struct definition *d,
		      const char *value, const char *origin)
{
	if (d->kind == KIND_MOUNT) {
		p->adds_up = false;
		return mount_options_add(&p->mount, value, origin, p->err);
	}
	return definition_set(d, value, origin, &p->options, p->err);
}

static void set_defaults(struct parser *p)
{
	size_t i;

	for (i = 0; i < DEFINITIONS_LEN; i++) {
		if (definitions[i].initial != NULL) {
			CHECK(set_option(p, &definitions[i],
					 definitions[i].initial,
					 definitions[i].name) == 0);
		}
	}
	/* What a daemon of the system mounts is for all of its users. */
	if (geteuid() == 0) {
		p->mount.flags |= MOUNT_ALLOW_OTHER;
	}
	p->mount.word_cb = set_word;
	p->mount.ctx = p;
}

/*
 * Command line
 */

enum { LONG_OPTION = 256 }; /* + index: what getopt_long() returns. */

static const struct definition *by_code(int code)
{
	size_t i;

	if (code >= LONG_OPTION) {
		return &definitions[code - LONG_OPTION];
	}
	for (i = 0; i < DEFINITIONS_LEN; i++) {
		if (code != 0 && definitions[i].letter == code) {
			return &definitions[i];
		}
	}
	return NULL;
}

static void describe_to_getopt(struct option *long_options, char *letters)
{
	size_t i;

	*letters++ = ':'; /* Tell a missing value from an unknown option. */
	for (i = 0; i < DEFINITIONS_LEN; i++) {
		const struct definition *d = &definitions[i];
		int has_arg = d->argument != NULL ? required_argument
						  : optional_argument;

		if (d->scope == SCOPE_COMMAND_LINE) {
			has_arg = no_argument;
		}
		long_options[i] = (struct option){
			.name = d->name,
			.has_arg = has_arg,
			.val = LONG_OPTION + (int)i,
		};
		if (d->letter != '\0') {
			*letters++ = d->letter;
			if (has_arg == required_argument) {
				*letters++ = ':';
			}
		}
	}
	long_options[i] = (struct option){0};
	*letters = '\0';
}

/* getopt_long() answered '?' or ':'. */
static int refuse_argument(struct parser *p, int answer, const char *argument)
{
	const struct definition *d = by_code(optopt);

	if (d != NULL) {
		err_set(p->err, ERR_EXIT_USAGE, "--%s: %s", d->name,
			answer == ':' ? "the value is missing"
				      : "takes no value");
	} else if (optopt != 0) {
		err_set(p->err, ERR_EXIT_USAGE, "unknown option '-%c'", optopt);
	} else {
		err_set(p->err, ERR_EXIT_USAGE,
			"unknown or ambiguous option '%s'", argument);
	}
	return -EINVAL;
}

/* Calls visit() for each option that argv has. */
static int read_arguments(struct parser *p, int argc, char **argv,
			  visit_fn visit)
{
	struct option long_options[DEFINITIONS_LEN + 1];
	char letters[2 * DEFINITIONS_LEN + 2];
	char origin[KEY_MAX];
	int code;
	int rv;

	describe_to_getopt(long_options, letters);
	opterr = 0;
	optind = 0; /* Start afresh: argv is read twice. */
	while ((code = getopt_long(argc, argv, letters, long_options, NULL)) !=
	       -1) {
		const struct definition *d = by_code(code);

		if (code == '?' || code == ':') {
			return refuse_argument(p, code, argv[optind - 1]);
		}
		CHECK(d != NULL);
		(void)snprintf(origin, sizeof(origin), "--%s", d->name);
		rv = visit(p, d, optarg == NULL ? "true" : optarg, origin);
		if (rv != 0) {
			return rv;
		}
	}
	return 0;
}

/*
 * A visit_fn: only what decides where to look for the others. Its result for
 * --help stays, whatever is wrong elsewhere.
 */
static int set_early_option(struct parser *p, const struct definition *d,
			    const char *value, const char *origin)
{
	struct mount_options early = {
		.word_cb = set_early_word,
		.ctx = p,
		.is_sloppy = true,
	};

	if (d->kind == KIND_MOUNT) {
		return mount_options_add(&early, value, origin, p->err);
	}
	return d->scope == SCOPE_ALL ? 0 : set_option(p, d, value, origin);
}

static int read_mountpoint(struct parser *p, int argc, char **argv)
{
	if (optind >= argc) {
		err_set(p->err, ERR_EXIT_USAGE, "MOUNTPOINT is missing");
		return -EINVAL;
	}
	if (optind + 1 < argc) {
		err_set(p->err, ERR_EXIT_USAGE,
			"one MOUNTPOINT is expected: what is '%s'?",
			argv[optind + 1]);
		return -EINVAL;
	}
	p->mountpoint = argv[optind];
	return 0;
}

/*
 * Environment
 */

/* "data-dir" as the variable, "HUFFLERAFT_DATA_DIR". */
static void variable_name(const struct definition *d, char out[KEY_MAX])
{
	size_t i;
	int n;

	n = snprintf(out, KEY_MAX, "%s%s", ENVIRONMENT_PREFIX, d->name);
	CHECK(n > 0 && n < KEY_MAX);
	for (i = strlen(ENVIRONMENT_PREFIX); out[i] != '\0'; i++) {
		out[i] = (char)toupper((unsigned char)out[i]);
		if (out[i] == '-') {
			out[i] = '_';
		}
	}
}

static bool has(const char *name, size_t len, const char *part)
{
	return memmem(name, len, part, strlen(part)) != NULL;
}

/*
 * Whether it is of those that Kubernetes and Docker give to every container
 * beside a service that is called as we are: ..._SERVICE_HOST, _SERVICE_PORT,
 * _PORT_8740_TCP, and _PORT=tcp://...
 */
static bool is_of_service(const char *variable, size_t len)
{
	const char port[] = "_PORT";
	const char *at = memmem(variable, len, port, strlen(port));

	if (has(variable, len, "_SERVICE_HOST") ||
	    has(variable, len, "_SERVICE_PORT")) {
		return true;
	}
	if (at == NULL) {
		return false;
	}
	at += strlen(port);
	return (at[0] == '_' && isdigit((unsigned char)at[1])) ||
	       (at[0] == '=' && strstr(at, "://") != NULL);
}

static int read_variable(struct parser *p, const char *variable, visit_fn visit)
{
	size_t len = strcspn(variable, "=");
	char name[KEY_MAX];
	size_t i;

	for (i = 0; i < DEFINITIONS_LEN; i++) {
		variable_name(&definitions[i], name);
		if (definitions[i].scope != SCOPE_COMMAND_LINE &&
		    strlen(name) == len && memcmp(name, variable, len) == 0 &&
		    variable[len] == '=') {
			return visit(p, &definitions[i], variable + len + 1,
				     name);
		}
	}
	if (is_of_service(variable, len)) {
		return 0;
	}
	err_set(p->err, ERR_EXIT_USAGE, "unknown environment variable '%.*s'",
		(int)len, variable);
	return -EINVAL;
}

static int read_environment(struct parser *p, visit_fn visit)
{
	size_t i;
	int rv;

	for (i = 0; environ != NULL && environ[i] != NULL; i++) {
		if (strncmp(environ[i], ENVIRONMENT_PREFIX,
			    strlen(ENVIRONMENT_PREFIX)) != 0) {
			continue;
		}
		rv = read_variable(p, environ[i], visit);
		if (rv != 0) {
			return rv;
		}
	}
	return 0;
}

/*
 * Configuration file
 */

/* A config_file_cb. */
static int set_from_file(void *ctx, const char *key, const char *value,
			 const char *origin)
{
	const struct definition *d = definition_find(key);
	struct parser *p = ctx;

	if (d == NULL || d->scope != SCOPE_ALL) {
		return refuse(p, origin, "unknown key");
	}
	if (p->seen[d - definitions]) {
		return refuse(p, origin, "given twice");
	}
	p->seen[d - definitions] = true;
	return set_option(p, d, value, origin);
}

/* With no --config: the default one, if it is there. */
static int read_file(struct parser *p)
{
	bool must_exist = p->options.config[0] != '\0';
	FILE *file;
	int rv;

	if (!must_exist) {
		memcpy(p->options.config, OPTIONS_CONFIG_DEFAULT,
		       sizeof(OPTIONS_CONFIG_DEFAULT));
	}
	file = fopen(p->options.config, "re");
	if (file == NULL && errno == ENOENT && !must_exist) {
		p->options.config[0] = '\0';
		return 0;
	}
	if (file == NULL) {
		return refuse(p, p->options.config, strerror(errno));
	}
	p->reads_file = true;
	rv = config_file_read(file, p->options.config, set_from_file, p,
			      p->err);
	p->reads_file = false;
	(void)fclose(file);
	return rv;
}

/*
 * The whole
 */

static int finish_names(struct parser *p)
{
	struct options *o = &p->options;
	char host[HOST_NAME_MAX + 1] = "";

	if (o->name[0] == '\0' &&
	    (gethostname(host, sizeof(host) - 1) != 0 ||
	     value_name(host, o->name, sizeof(o->name)) != 0)) {
		err_set(p->err, ERR_EXIT_USAGE,
			"--name: needed, since the host name '%s' is not %s",
			host, "a name of letters, digits, '.', '_' and '-'");
		return -EINVAL;
	}
	(void)snprintf(o->source, sizeof(o->source), "%s",
		       p->is_helper ? p->helper.source : o->name);
	if (o->advertise[0] == '\0') {
		memcpy(o->advertise, o->listen, sizeof(o->advertise));
	}
	if (address_is_wildcard(o->advertise)) {
		err_set(p->err, ERR_EXIT_USAGE,
			"--advertise: '%s' is no address that another machine "
			"could reach this one at",
			o->advertise);
		return -EINVAL;
	}
	return 0;
}

/* Whoever reaches the port is let in, if there is no secret. */
static int check_network(struct parser *p)
{
	const struct options *o = &p->options;

	if (o->token_file[0] == '\0' && !o->insecure &&
	    !address_is_loopback(o->listen)) {
		err_set(p->err, ERR_EXIT_USAGE,
			"--listen: '%s' is reached from other machines: give "
			"--cluster-token-file, or --insecure",
			o->listen);
		return -EINVAL;
	}
	return 0;
}

static int check_times(struct parser *p)
{
	const struct options *o = &p->options;

	if (o->election_timeout_ms < 3 * o->heartbeat_interval_ms) {
		err_set(p->err, ERR_EXIT_USAGE,
			"--election-timeout: %ums is less than three times the "
			"--heartbeat-interval of %ums",
			o->election_timeout_ms, o->heartbeat_interval_ms);
		return -EINVAL;
	}
	if (o->request_timeout_ms < o->election_timeout_ms) {
		err_set(p->err, ERR_EXIT_USAGE,
			"--request-timeout: %ums is less than the "
			"--election-timeout of %ums",
			o->request_timeout_ms, o->election_timeout_ms);
		return -EINVAL;
	}
	return 0;
}

/* A daemon that has to read its own mount to serve it waits for ever. */
static int check_places(struct parser *p)
{
	const struct options *o = &p->options;
	const char *why = NULL;
	const char *option = "--data-dir";

	if (value_path_is_below(o->data_dir, o->mountpoint)) {
		why = "must not be in the mount point";
	} else if (value_path_is_below(o->mountpoint, o->data_dir)) {
		why = "must not have the mount point in it";
	} else if (o->log_file[0] != '\0' &&
		   (value_path_is_below(o->log_file, o->mountpoint) ||
		    value_path_is_below(o->log_file, o->data_dir))) {
		option = "--log-file";
		why = "must be neither in the mount point nor in the data "
		      "directory";
	}
	return why == NULL ? 0 : refuse(p, option, why);
}

/*
 * O_PATH asks the file system that may be mounted there for nothing, so that
 * neither a dead mount nor one that hangs is in the way. With a slash behind
 * the name it would.
 */
static int finish_mountpoint(struct parser *p)
{
	size_t len = strlen(p->mountpoint);
	struct options *o = &p->options;
	char path[OPTIONS_PATH_MAX];
	int rv = 0;
	int fd;

	while (len > 1 && p->mountpoint[len - 1] == '/') {
		len--;
	}
	if (len >= sizeof(path)) {
		len = sizeof(path) - 1; /* Too long for open() as well. */
	}
	memcpy(path, p->mountpoint, len);
	path[len] = '\0';
	fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 && errno != ENOTCONN) {
		rv = errno;
	} else if (value_path(path, o->mountpoint, sizeof(o->mountpoint)) !=
		   0) {
		rv = EINVAL;
	}
	if (fd >= 0) {
		(void)close(fd);
	}
	if (rv != 0) {
		err_set(p->err, ERR_EXIT_USAGE, "mount point '%s': %s",
			p->mountpoint, strerror(rv));
		return -EINVAL;
	}
	return 0;
}

static int finish(struct parser *p)
{
	struct options *o = &p->options;
	int rv;

	if (o->debug) {
		o->foreground = true;
		o->log_level = LOGGER_DEBUG;
	}
	if (p->is_helper) {
		o->foreground = false; /* mount(8) waits for its end. */
		o->fake = p->helper.is_fake;
		o->verbose = p->helper.is_verbose;
	}
	o->mount_flags = p->mount.flags;
	/* mount(8) passes all flags that the mount is to have. */
	o->remount_mask = p->is_helper ? ~0U : p->mount.given;
	memcpy(o->mount_labels, p->mount.labels, sizeof(o->mount_labels));
	o->cache_s = p->mount.cache_s;
	mount_options_format(p->mount.flags, o->mount_options,
			     sizeof(o->mount_options));
	rv = finish_names(p);
	if (rv == 0) {
		rv = check_times(p);
	}
	if (rv == 0) {
		rv = check_network(p);
	}
	if (rv == 0) {
		rv = finish_mountpoint(p);
	}
	if (rv == 0) {
		rv = check_places(p);
	}
	return rv;
}

static int parse(struct parser *p, int argc, char **argv)
{
	int rv;

	rv = read_arguments(p, argc, argv, set_early_option);
	if (rv != 0 || p->options.show_help || p->options.show_version) {
		return rv;
	}
	rv = read_mountpoint(p, argc, argv);
	if (rv != 0) {
		return rv;
	}
	if (p->options.config[0] == '\0') {
		rv = read_environment(p, set_early_option);
		if (rv != 0) {
			return rv;
		}
	}
	rv = read_file(p);
	if (rv != 0) {
		return rv;
	}
	rv = read_environment(p, set_option);
	if (rv != 0) {
		return rv;
	}
	rv = read_arguments(p, argc, argv, set_option);
	if (rv != 0) {
		return rv;
	}
	return finish(p);
}

/* What mount(8) said, as the command line that it stands for. */
static int parse_helper(struct parser *p, int argc, char **argv)
{
	char *words[2 * MOUNT_HELPER_OPTIONS_MAX + 4];
	int n = 0;
	int rv = mount_helper_parse(&p->helper, argc, argv, p->err);

	if (rv == 0) {
		/* All paths, that of the file too, belong to that namespace. */
		rv = mount_helper_enter_namespace(&p->helper, p->err);
	}
	if (rv != 0) {
		return rv;
	}
	words[n++] = argv[0];
	for (unsigned i = 0; i < p->helper.options_n; i++) {
		words[n++] = (char *)"-o";
		words[n++] = (char *)p->helper.options[i];
	}
	words[n++] = (char *)"--";
	words[n++] = (char *)p->helper.directory;
	words[n] = NULL;
	p->mount.is_sloppy = p->helper.is_sloppy;
	return parse(p, n, words);
}

int options_parse(struct options *out, int argc, char **argv, struct err *err)
{
	struct parser *p = check_calloc(1, sizeof(*p));
	int rv;

	p->err = err;
	p->is_helper = mount_helper_is(argv[0]);
	set_defaults(p);
	rv = p->is_helper ? parse_helper(p, argc, argv) : parse(p, argc, argv);
	if (rv == 0) {
		*out = p->options;
	}
	free(p);
	return rv;
}

void options_print_help(void)
{
	size_t i;

	printf("Usage: huffleraft [options] MOUNTPOINT\n"
	       "       mount -t huffleraft [-o OPT[,OPT]] SOURCE MOUNTPOINT\n"
	       "\n"
	       "Mounts a directory whose files are durable, replicated keys; "
	       "returns when it\n"
	       "can be used.\n"
	       "\n");
	for (i = 0; i < DEFINITIONS_LEN; i++) {
		definition_print(&definitions[i]);
	}
	printf("\n"
	       "TIME is such as 100ms, 1.5s or 1m30s; SIZE is in bytes, or "
	       "with K, M, G, T.\n"
	       "Each option but the last two can also stand in the "
	       "environment\n"
	       "(HUFFLERAFT_DATA_DIR=...), all of those but --config in the "
	       "file\n"
	       "(data-dir = ...), and all but --options, --foreground and "
	       "--debug among\n"
	       "mount options (-o data-dir=...).\n"
	       "See huffleraft(8).\n");
}
