/*
 * Makes the data directory look like that of a node that has just installed a
 * snapshot in which it is the only voter. The daemon thus needs no special
 * case: it aligns the empty Raft log with that snapshot, and replaces the
 * placeholder address as after any change of its address.
 */
#include "fs/huffctl/offline/new_cluster.h"

#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "fs/huffctl/progress.h"
#include "store/backup/detach.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/file.h"
#include "store/base/random.h"

/* libraft's encoding of a configuration, which is padded to 8 bytes. */
enum { MEMBERS_ENCODING = 1, MEMBERS_VOTER = 1, MEMBERS_LEN = 32 };

int new_cluster_act_as_owner(const char *path, struct err *err)
{
	char identity[DATADIR_PATH_MAX];
	const struct passwd *user;
	struct stat st;
	int rv;

	(void)umask(077);
	(void)snprintf(identity, sizeof(identity), "%s/identity", path);
	if (geteuid() != 0 ||
	    (lstat(identity, &st) != 0 && stat(path, &st) != 0) ||
	    st.st_uid == 0) {
		return 0;
	}
	user = getpwuid(st.st_uid);
	rv = user == NULL ? setgroups(0, NULL)
			  : initgroups(user->pw_name, user->pw_gid);
	if (rv != 0 || setgid(user == NULL ? st.st_gid : user->pw_gid) != 0 ||
	    setuid(st.st_uid) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_FAILURE,
			"%s: cannot become its owner: %s", path, strerror(-rv));
	}
	return rv;
}

static int detach(const struct datadir *datadir, uint64_t node_id,
		  struct store_detached *out, struct err *err)
{
	uint8_t members[MEMBERS_LEN] = {0};
	struct bytes_writer w = bytes_writer_init(members, sizeof(members));

	bytes_put_u8(&w, MEMBERS_ENCODING);
	bytes_put_u64(&w, 1);
	bytes_put_u64(&w, node_id);
	bytes_put(&w, DATADIR_NO_ADDRESS, sizeof(DATADIR_NO_ADDRESS));
	bytes_put_u8(&w, MEMBERS_VOTER);
	CHECK(!w.failed && w.left < 8);
	return store_detach(datadir->db, members, sizeof(members), out, err);
}

static int create_vote_and_log(const struct datadir *datadir, uint64_t term,
			       struct err *err)
{
	const struct log_config config = {.dir = datadir->log,
					  .synced = datadir->synced};
	int rv = vote_create(datadir->vote, term);

	return rv == 0 ? log_create(&config, err)
		       : file_error(err, datadir->vote, rv);
}

int new_cluster_create(struct datadir *datadir, enum datadir_origin command,
		       struct err *err)
{
	const uint64_t node_id = random_id();
	struct store_detached base;
	int rv = progress_report("checking the tree", -1, err);

	if (rv == 0) {
		rv = detach(datadir, node_id, &base, err);
	}
	if (rv == 0) {
		rv = progress_report("creating the cluster", -1, err);
	}
	if (rv == 0) {
		datadir->cluster_version =
			MAX(datadir->cluster_version, base.cluster_version);
		rv = datadir_reset(datadir, command, base.index, base.term,
				   err);
	}
	if (rv == 0) {
		rv = create_vote_and_log(datadir, base.term, err);
	}
	if (rv == 0) {
		rv = datadir_finish(datadir, node_id, random_id(), err);
	}
	progress_erase();
	return rv;
}

void new_cluster_print(const struct datadir *datadir)
{
	(void)printf(
		"Created cluster %016" PRIx64
		", which continues at index %" PRIu64 ".\n"
		"Do this on no other machine. Stop the old members, "
		"start this node, then add the others with empty "
		"data directories.\n"
		"If this machine has no configuration, huffctl init with the same --data-dir starts the node.\n",
		datadir->cluster_id, datadir->base_index);
}
