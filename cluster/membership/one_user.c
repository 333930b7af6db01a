/* Checks that all members run as one user on this machine; see one_user.h. */
#include "cluster/membership/one_user.h"

#include <errno.h>
#include <stdio.h>

#include "cluster/disk/dir_lock.h"
#include "cluster/disk/repair_hints.h"
#include "cluster/log/log.h"
#include "cluster/net/address.h"
#include "cluster/net/listen_address.h"
#include "cluster/net/tcp.h"
#include "cluster/raft/configuration.h"

#define REMEDY "without a token, each member then needs the setting insecure"

/* Returns the newest CHANGE, or NULL. Owns: the caller, one reference. */
static OFF_LOOP struct entry *read_last_change(struct log *log)
{
	struct entry *entry = NULL;
	enum entry_type type;
	uint64_t term;
	size_t n;

	for (uint64_t i = log_last(log);
	     log_entry_info(log, i, &term, &type) == 0; i--) {
		if (type == ENTRY_CHANGE) {
			return log_read(log, i, 1, 0, &entry, &n) == 0 ? entry
								       : NULL;
		}
	}
	return NULL;
}

static OFF_LOOP void load_members(const struct datadir *datadir,
				  struct repair_hints_members *out)
{
	const struct log_config config = {.dir = datadir->log,
					  .synced = datadir->synced};
	struct raft_configuration members;
	struct entry *entry;
	struct err ignored;
	struct log *log;

	/* The daemon's writes can look like corruption at the log's end. */
	(void)log_open_read_only(&log, &config, &ignored);
	entry = log == NULL ? NULL : read_last_change(log);
	log_close(log);
	if (entry != NULL && configuration_decode(entry->data, entry->len,
						  false, &members) == 0) {
		for (out->n = 0; out->n < members.n; out->n++) {
			(void)snprintf(out->members[out->n].address,
				       DATADIR_ADDRESS_MAX, "%s",
				       configuration_address(
					       &members.servers[out->n]));
		}
		raft_configuration_close(&members);
	} else if (repair_hints_load_members(datadir, out) != 0) {
		out->n = 0;
	}
	entry_unref(entry);
}

int one_user_check(const char *data_dir, struct err *err)
{
	const char *first = NULL; /* The first member that listens here. */
	struct repair_hints_members known = {.n = 0};
	uid_t first_uid = 0;
	struct datadir datadir;

	if (datadir_peek(&datadir, data_dir, NULL) == 0 &&
	    datadir.cluster_id != 0) {
		load_members(&datadir, &known);
	}
	if (known.n < 2) {
		return 0;
	}
	for (unsigned i = 0; i < known.n; i++) {
		const char *address = known.members[i].address;
		struct sockaddr_storage at;
		uid_t uid;
		int rv;

		if (listen_address_resolve(address, &at, NULL) != 0) {
			continue;
		}
		rv = tcp_find_owner(&at, NULL, &uid);
		if (rv == -EOVERFLOW) {
			return FAIL_WITH(
				-EKEYREJECTED, err, ERR_EXIT_USAGE,
				"this user namespace cannot tell the user of member %.200s from other accounts; " REMEDY,
				address);
		}
		if (rv != 0) {
			if (address_resolved_is_loopback((void *)&at)) {
				continue;
			}
			return FAIL_WITH(
				-EKEYREJECTED, err, ERR_EXIT_USAGE,
				"member %.200s is not on this machine; " REMEDY,
				address);
		}
		if (first == NULL) {
			first = address;
			first_uid = uid;
		} else if (uid != first_uid) {
			return FAIL_WITH(
				-EKEYREJECTED, err, ERR_EXIT_USAGE,
				"members %.100s and %.100s run as different users; remove any that you do not know; " REMEDY,
				first, address);
		}
	}
	/* A node that runs has a listener, so the kernel has failed to tell. */
	if (first == NULL && dir_lock_holder(data_dir) != 0) {
		return FAIL_WITH(
			-EKEYREJECTED, err, ERR_EXIT_USAGE,
			"sock_diag(7) does not show the members' users; " REMEDY);
	}
	return 0;
}
