/* Checks the configuration against this machine; see check_config.h. */
#include "fs/daemon/check_config.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/datadir.h"
#include "cluster/membership/one_user.h"
#include "cluster/net/address.h"
#include "cluster/net/listen_address.h"

/*
 * Returns true if the data directory is a member's, and has the address of
 * --advertise saved, whose host is also that of `address`.
 */
static bool is_saved_host(const struct options *o, const char *address)
{
	const size_t len = (size_t)(strrchr(address, ':') - address) + 1;
	struct datadir datadir;
	struct err ignored; /* node_check() reports it. */

	return datadir_peek(&datadir, o->data_dir, &ignored) == 0 &&
	       datadir.cluster_id != 0 &&
	       strcmp(datadir.address, o->advertise) == 0 &&
	       strncmp(datadir.address, address, len) == 0;
}

static int check_address(const struct options *o, const char *address,
			 struct sockaddr_storage *out, struct err *err)
{
	int rv = listen_address_resolve(address, out, err);

	if (rv == 0 && !listen_address_can_bind((struct sockaddr *)out) &&
	    !is_saved_host(o, address)) {
		err_set(err, ERR_EXIT_USAGE,
			"cannot listen on %s: not an address of this machine",
			address);
		return -EADDRNOTAVAIL;
	}
	return rv;
}

static int check_addresses(const struct options *o, struct err *err)
{
	struct sockaddr_storage metrics = {0};
	struct sockaddr_storage listen = {0};
	int rv = check_address(o, o->listen, &listen, err);

	if (rv != 0 || o->metrics_listen[0] == '\0') {
		return rv;
	}
	rv = check_address(o, o->metrics_listen, &metrics, err);
	if (rv == 0 &&
	    strcmp(strrchr(o->listen, ':'), strrchr(o->metrics_listen, ':')) ==
		    0 &&
	    (memcmp(&listen, &metrics, sizeof(listen)) == 0 ||
	     address_is_wildcard(o->listen) ||
	     address_is_wildcard(o->metrics_listen))) {
		err_set(err, ERR_EXIT_USAGE,
			"--metrics-listen: needs another port than --listen");
		return -EADDRINUSE;
	}
	return rv;
}

/*
 * Returns 0 if the path is writable, or can be created with at most `missing`
 * of its components, itself included. Otherwise returns a negative errno.
 */
static int check_writable(const char *path, unsigned missing)
{
	char copy[OPTIONS_PATH_MAX];
	char *at = copy;
	struct stat st;

	(void)snprintf(copy, sizeof(copy), "%s", path);
	while (faccessat(AT_FDCWD, at, W_OK, AT_EACCESS) != 0) {
		if (errno != ENOENT || missing-- == 0) {
			return -errno;
		}
		if (lstat(at, &st) == 0) {
			return -ENOENT; /* A dangling link is in the way. */
		}
		at = dirname(at);
	}
	return 0;
}

/*
 * Accepts a missing mount point if the systemd units could create it. They run
 * as root, so -EACCES is no error.
 */
static int check_mountpoint(const char *path, struct err *err)
{
	/* Unlike access(2), this does not wait for a running node. */
	const int fd = open(path, O_PATH | O_CLOEXEC);
	int rv = 0;

	if (fd >= 0) {
		(void)close(fd);
	} else if (errno == ENOENT) {
		rv = check_writable(path, OPTIONS_PATH_MAX);
	}
	if (rv == 0 || rv == -EACCES) {
		return 0;
	}
	err_set(err, ERR_EXIT_USAGE, "mount point '%s': cannot be created: %s",
		path, strerror(-rv));
	return rv;
}

static int check_files(const struct options *o, struct err *err)
{
	int rv = check_writable(o->data_dir, OPTIONS_PATH_MAX);
	struct stat st;

	if (rv != 0) {
		err_set(err, ERR_EXIT_USAGE, "--data-dir: '%s': %s",
			o->data_dir, strerror(-rv));
		return rv;
	}
	if (o->log_file[0] == '\0') {
		return 0;
	}
	rv = stat(o->log_file, &st) == 0 && S_ISDIR(st.st_mode)
		     ? -EISDIR
		     : check_writable(o->log_file, 1);
	if (rv != 0) {
		err_set(err, ERR_EXIT_USAGE, "--log-file: '%s': %s",
			o->log_file, strerror(-rv));
	}
	return rv;
}

int check_config(const struct options *o, const struct node_config *node,
		 struct err *err)
{
	int rv = node_check(node, err);

	if (rv == 0 && o->token_file[0] == '\0' && o->cert_file[0] == '\0' &&
	    !o->insecure) {
		rv = one_user_check(o->data_dir, err);
	}
	if (rv == 0) {
		rv = check_addresses(o, err);
	}
	if (rv == 0 && !o->witness) {
		rv = check_mountpoint(o->mountpoint, err);
	}
	return rv == 0 ? check_files(o, err) : rv;
}
