/* Derives the remaining values, and checks the options against each other. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cluster/net/address.h"
#include "fs/config/options_i.h"
#include "fs/config/parse.h"

/* The units in packaging/systemd have the same default. */
#define SERVICE_MOUNTPOINT "/mnt/kv"

static int finish_names(struct parser *p)
{
	struct options *o = &p->options;
	char host[HOST_NAME_MAX + 1] = "";

	if (o->name[0] == '\0' &&
	    (gethostname(host, sizeof(host) - 1) != 0 ||
	     parse_name(host, o->name, sizeof(o->name)) != 0) &&
	    parse_name(p->last_name, o->name, sizeof(o->name)) != 0) {
		return fail(p,
			    "--name: required, because the host name '%s' has "
			    "characters other than letters, digits, '.', '_' "
			    "and '-', or an unusable length",
			    host);
	}
	(void)snprintf(o->source, sizeof(o->source), "%s",
		       p->is_helper ? p->helper.source : o->name);
	if (parse_address(o->advertise[0] == '\0' ? o->listen : o->advertise,
			  strrchr(o->listen, ':') + 1, o->advertise,
			  sizeof(o->advertise)) != 0) {
		return fail(p, "--advertise: the value is too long");
	}
	/*
	 * Allow a wildcard with --join: the node then finds its own address in
	 * that option's list.
	 */
	if (address_is_wildcard(o->advertise) && o->join[0] == '\0') {
		return fail(p,
			    "--advertise: '%s' is a wildcard address; give an "
			    "address at which other nodes can reach this one",
			    o->advertise);
	}
	return 0;
}

/*
 * Requires credentials or --insecure beyond loopback: without them, any host
 * that reaches the port has full access.
 */
static int check_network(struct parser *p)
{
	const struct options *o = &p->options;

	if (o->token_file[0] == '\0' && o->cert_file[0] == '\0' &&
	    !o->insecure && !address_is_loopback(o->listen)) {
		return fail(p,
			    "--listen: '%s' is reachable from other machines; "
			    "use --cluster-token-file, --cert-file or "
			    "--insecure",
			    o->listen);
	}
	if (o->learner && (o->bootstrap || o->join[0] == '\0')) {
		return fail(
			p,
			"--learner: needs --join, and cannot be combined with --bootstrap");
	}
	return 0;
}

static int check_timeouts(struct parser *p)
{
	const struct options *o = &p->options;

	if (o->election_timeout_ms < 3 * o->heartbeat_interval_ms) {
		return fail(p,
			    "--election-timeout: %ums is less than three times "
			    "the --heartbeat-interval of %ums",
			    o->election_timeout_ms, o->heartbeat_interval_ms);
	}
	if (o->request_timeout_ms < o->election_timeout_ms) {
		return fail(p,
			    "--request-timeout: %ums is less than the "
			    "--election-timeout of %ums",
			    o->request_timeout_ms, o->election_timeout_ms);
	}
	return 0;
}

/* Refuses credentials inside the mount, where its users could replace them. */
static int check_reread_paths(struct parser *p)
{
	char resolved[OPTIONS_PATH_MAX];

	for (size_t i = 0; i < OPTION_TABLE_LEN; i++) {
		const struct option_spec *spec = &option_table[i];

		if (spec->is_reread &&
		    parse_path((const char *)&p->options + spec->offset,
			       resolved, sizeof(resolved)) == 0 &&
		    parse_path_is_within(resolved, p->options.mountpoint)) {
			return fail(p,
				    "--%s: must not be inside the mount point",
				    spec->name);
		}
	}
	return 0;
}

/*
 * Checks that the paths are not nested. A daemon that accessed its own mount in
 * order to serve it would deadlock.
 */
static int check_paths(struct parser *p)
{
	const struct options *o = &p->options;

	if (parse_path_is_within(o->data_dir, o->mountpoint)) {
		return fail(p,
			    "--data-dir: must not be inside the mount point");
	}
	if (parse_path_is_within(o->mountpoint, o->data_dir)) {
		return fail(p, "--data-dir: must not contain the mount point");
	}
	if (o->log_file[0] != '\0' &&
	    (parse_path_is_within(o->log_file, o->mountpoint) ||
	     parse_path_is_within(o->log_file, o->data_dir))) {
		return fail(p, "--log-file: must not be inside the mount point "
			       "or the data directory");
	}
	return check_reread_paths(p);
}

/* Chooses the mount point: the argument, else the setting, else a default. */
static int choose_mountpoint(struct parser *p)
{
	struct option_origin *origin = origin_of(p, "mountpoint");
	struct options *o = &p->options;
	const char *path;

	if (p->mountpoint != NULL) {
		path = p->mountpoint;
		origin->source = SOURCE_ARGUMENT;
	} else if (o->mountpoint[0] != '\0') {
		return 0;
	} else if (o->default_mountpoint[0] != '\0') {
		path = o->default_mountpoint;
		*origin = *origin_of(p, "default-mountpoint");
	} else if (o->check_config) {
		path = SERVICE_MOUNTPOINT;
		origin->source = SOURCE_SERVICE;
	} else {
		return fail(p, "MOUNTPOINT is missing; give it as an argument "
			       "or set 'mountpoint'");
	}
	if (parse_path(path, o->mountpoint, sizeof(o->mountpoint)) != 0) {
		return fail(p, "mount point '%s': not a usable path", path);
	}
	return 0;
}

/*
 * Checks that the mount point exists. An O_PATH open sends no request to a file
 * system mounted there, so it works on a dead or hung mount. --check-config
 * accepts a missing directory that the units would create.
 */
static int check_mountpoint(struct parser *p)
{
	const struct options *o = &p->options;
	int fd = open(o->mountpoint, O_PATH | O_DIRECTORY | O_CLOEXEC);
	const bool may_be_missing = o->check_config && p->mountpoint == NULL;

	if (fd >= 0) {
		(void)close(fd);
	} else if (errno != ENOTCONN && !(errno == ENOENT && may_be_missing)) {
		return fail(p, "mount point '%s': %s",
			    p->mountpoint != NULL ? p->mountpoint
						  : o->mountpoint,
			    strerror(errno));
	}
	return 0;
}

/*
 * Checks the options of a witness. A mount point is refused, because the
 * witness would start and silently mount nothing.
 */
static int check_witness(struct parser *p)
{
	const struct options *o = &p->options;

	if (p->mountpoint != NULL || o->mountpoint[0] != '\0') {
		return fail(p,
			    "--witness: a witness mounts nothing; "
			    "omit the mount point '%s'",
			    p->mountpoint != NULL ? p->mountpoint
						  : o->mountpoint);
	}
	if (o->learner) {
		return fail(p, "--witness: cannot be combined with --learner");
	}
	if (o->log_file[0] != '\0' &&
	    parse_path_is_within(o->log_file, o->data_dir)) {
		return fail(
			p, "--log-file: must not be inside the data directory");
	}
	return 0;
}

int option_checks_finish(struct parser *p)
{
	struct options *o = &p->options;
	bool is_read_only;
	int rv;

	if (o->debug) {
		o->foreground = true;
		o->log_level = LOGGER_DEBUG;
	}
	if (p->is_helper) {
		/* mount(8) waits for the helper to exit. */
		o->foreground = false;
		o->fake = p->helper.is_fake;
		o->verbose = p->helper.is_verbose;
	}
	o->mount_flags = p->mount.flags;
	/*
	 * A remount through mount(8) changes every flag, because mount(8)
	 * passes all flags that the mount is to have.
	 */
	o->remount_mask = p->is_helper ? ~0U : p->mount.given;
	memcpy(o->mount_labels, p->mount.labels, sizeof(o->mount_labels));
	o->cache_s = p->mount.cache_s;
	mount_options_format(p->mount.flags, o->mount_options,
			     sizeof(o->mount_options));
	is_read_only = (o->mount_flags & MOUNT_READ_ONLY) != 0;
	if ((is_read_only || o->witness) && !options_is_set(o, "inotify")) {
		o->inotify = false;
	}
	if (o->inotify && is_read_only) {
		return fail(p, "--inotify: cannot be combined with -o ro");
	}
	/*
	 * The option -N of mount(8) moves this process into another mount
	 * namespace. The daemons that the keeper starts later would find
	 * neither that namespace nor the program.
	 */
	if (o->keep_mount && p->helper.namespace != NULL) {
		return fail(p, "--keep-mount: cannot be combined with -N");
	}
	rv = o->witness ? 0 : choose_mountpoint(p);
	if (rv == 0) {
		rv = finish_names(p);
	}
	if (rv == 0) {
		rv = check_timeouts(p);
	}
	if (rv == 0) {
		rv = check_network(p);
	}
	if (rv == 0 && o->witness) {
		return check_witness(p);
	}
	if (rv == 0) {
		rv = check_mountpoint(p);
	}
	if (rv == 0) {
		rv = check_paths(p);
	}
	return rv;
}

/* The units make the directory immutable, so refuse a mistake such as /var. */
int option_checks_finish_for_printing(struct parser *p)
{
	int rv;

	if (p->options.witness) {
		p->options.mountpoint[0] = '\0';
		return 0;
	}
	rv = choose_mountpoint(p);
	return rv == 0 ? check_paths(p) : rv;
}
