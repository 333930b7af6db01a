/*
 * Recovers a cluster from one node's data directory:
 *
 *    1. verify the database, clone it to the next db-N, apply the log to that;
 *       of a damaged database, copy only the present state if that is intact
 *    2. detach the clone from the former cluster, and check its tree
 *    3. mark the identity as unfinished; the mark names the clone
 *    4. replace all other files
 *    5. write the new identity
 *
 * Before step 3 the directory is still the old member's, and the daemon removes
 * the clone as a leftover. From then on no daemon accepts the directory, and
 * another run continues at step 2.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/offline/new_cluster.h"
#include "fs/huffctl/offline/replay.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/progress.h"
#include "store/backup/salvage.h"
#include "store/base/file.h"
#include "store/fsck/verify.h"

enum { VERIFY_STEP_BYTES = 16 * 1024 * 1024 };

static void confirm(const struct datadir *datadir, bool yes)
{
	(void)fprintf(
		stderr,
		"This node will leave cluster %016" PRIx64
		" and become a new cluster of one node.\n"
		"- Recent writes that did not reach this node will be missing.\n"
		"- Uncommitted entries in its log will become committed, even "
		"if their writes\n  were reported as failed.\n"
		"- No earlier change can be undone afterwards. Only the named "
		"points stay,\n  unless the history is damaged.\n"
		"- The old members must stay down until their data directories "
		"are emptied.\n",
		datadir->cluster_id);
	output_ask(yes);
}

static int reject_unjoined(const struct datadir *datadir, struct err *err)
{
	return FAIL_WITH(
		-ENODATA, err, ERR_EXIT_USAGE,
		"%s: this node has not joined a cluster, and has no data",
		datadir->path);
}

/* Verifies every block: a new member would reject a corrupt snapshot. */
static int verify_database(const struct datadir *datadir, struct err *err)
{
	struct store_verify *verify = NULL;
	int rv;

	if (access(datadir->db, F_OK) != 0) {
		return 0; /* Go on: the Raft log may still begin at entry 1. */
	}
	rv = store_verify_open(&verify, datadir->db, err);
	while (rv == 0 &&
	       (rv = store_verify_step(verify, VERIFY_STEP_BYTES, err)) > 0) {
		rv = progress_report("verifying the database", -1, err);
	}
	store_verify_close(verify);
	return rv;
}

/*
 * Flushes the store. If the history was lost in a salvage, first drops the
 * named points that the replayed Raft log has added. One of them may originally
 * have been refused, because a point that is now lost had its name.
 */
static int save(struct store *store, bool is_salvaged, uint64_t *index,
		struct err *err)
{
	int rv = is_salvaged ? store_salvage_drop_points(store) : 0;

	if (rv == 0) {
		rv = store_flush(store, index);
	}
	if (rv != 0) {
		store_fault(store, err);
	}
	return rv;
}

static int build_database(const struct datadir *datadir, const char *dir,
			  struct err *err)
{
	struct store *store = NULL;
	uint64_t index = 0;
	int rv = verify_database(datadir, err);
	const bool is_damaged = rv == -EBADMSG;

	if (is_damaged) {
		rv = replay_open_salvaged(&store, datadir, dir, err);
	} else if (rv == 0) {
		rv = replay_open_clone(&store, datadir, dir,
				       STORE_CLONE_LASTING, err);
	}
	if (rv == 0) {
		rv = replay_log(store, datadir, err);
	}
	if (rv == 0) {
		rv = save(store, is_damaged, &index, err);
	}
	store_close(store);
	if (rv != 0 || index == 0) {
		return rv != 0 ? rv : reject_unjoined(datadir, err);
	}
	progress_erase();
	if (is_damaged) {
		(void)fputs("The database is damaged, but the present tree is "
			    "intact.\nThe history and all named points are "
			    "lost.\n",
			    stderr);
	}
	(void)printf("This node has the entries up to %" PRIu64 ".\n", index);
	return 0;
}

static int recover(struct datadir *datadir, struct err *err)
{
	char clone[DATADIR_PATH_MAX];
	int rv;

	if (datadir->unfinished != DATADIR_ORIGIN_NONE) {
		return new_cluster_create(datadir, DATADIR_ORIGIN_RECOVER, err);
	}
	/*
	 * If the cluster of an earlier recovery never started, keep the ID of
	 * the cluster before it, which is the only one that the old members
	 * know.
	 */
	if (strcmp(datadir->address, DATADIR_NO_ADDRESS) == 0 &&
	    datadir->origin == DATADIR_ORIGIN_RECOVER) {
		datadir->cluster_id = datadir->former_cluster_id;
	}
	datadir_next_db(datadir, clone);
	(void)file_remove_tree(clone); /* It exists only after a crash. */
	rv = build_database(datadir, clone, err);
	if (rv == 0) {
		memcpy(datadir->db, clone, sizeof(clone));
		rv = new_cluster_create(datadir, DATADIR_ORIGIN_RECOVER, err);
	}
	if (rv != 0 && datadir->unfinished == DATADIR_ORIGIN_NONE) {
		/* If this fails, the next start removes it. */
		(void)file_remove_tree(clone);
	}
	return rv;
}

int recover_run(const struct arguments *args)
{
	struct datadir datadir = {.lock_fd = -1};
	struct err err = {.text = ""};
	int rv;

	output_check(new_cluster_act_as_owner(args->data_dir, &err), &err);
	rv = datadir_open_to_recover(&datadir, args->data_dir, &err);
	if (rv == 0 && datadir.cluster_id == 0) {
		rv = reject_unjoined(&datadir, &err);
	}
	if (rv == 0) {
		confirm(&datadir, args->yes);
		progress_begin();
		rv = recover(&datadir, &err);
		progress_erase();
	}
	datadir_close(&datadir);
	if (rv == -EBADMSG) {
		output_die(ERR_EXIT_CORRUPT,
			   "%s; recover another node, restore a backup, "
			   "or save the files with huffctl export",
			   err.text);
	}
	output_check(rv, &err);
	new_cluster_print(&datadir);
	return 0;
}
