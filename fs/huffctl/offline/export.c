/*
 * Exports a data directory without modifying it. The Raft log is applied to a
 * clone of the database in a private temporary directory.
 *
 * The purpose is to get the files out, so corruption is reported but does not
 * end the export.
 */
#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/offline/replay.h"
#include "fs/huffctl/offline/scratch.h"
#include "fs/huffctl/offline/tar.h"
#include "fs/huffctl/output.h"
#include "fs/huffctl/progress.h"
#include "store/base/file.h"

static int export_store(struct store *store, const struct datadir *datadir)
{
	struct err err = {.text = ""};
	int rv = replay_log(store, datadir, &err);
	const uint64_t index = store_applied_index(store);
	int status = 0;

	progress_erase();
	if (rv == -EINTR || (rv != 0 && index == 0)) {
		return output_error(&err);
	}
	if (index == 0) {
		return output_fail(ERR_EXIT_USAGE, "%s: this node has no data",
				   datadir->path);
	}
	if (rv != 0) {
		status = output_fail(err.exit_status,
				     "%s; the archive lacks the changes after "
				     "entry %" PRIu64,
				     err.text, index);
	}
	rv = tar_write(store, ".", STDOUT_FILENO, &err);
	progress_erase();
	return rv == 0 ? status : output_error(&err);
}

static int export_clone(void *ctx, const char *clone)
{
	const struct datadir *datadir = ctx;
	struct err err = {.text = ""};
	struct store *store;
	int status;
	int rv = replay_open_clone(&store, datadir, clone,
				   STORE_CLONE_TEMPORARY, &err);

	/*
	 * Opening the clone reads part of the history. If it finds corruption,
	 * try again with a copy that lacks the history.
	 */
	if (rv == -EBADMSG && file_remove_tree(clone) == 0) {
		rv = replay_open_salvaged(&store, datadir, clone, &err);
	}
	if (rv != 0) {
		progress_erase();
		return output_fail(err.exit_status, "%s: cannot be read: %s",
				   datadir->db, err.text);
	}
	status = export_store(store, datadir);
	store_close(store);
	return status;
}

int export_run(const struct arguments *args)
{
	struct err err = {.text = ""};
	struct datadir datadir;

	output_check(tar_check_stdout(&err), &err);
	output_make_private();
	output_check(datadir_open_read_only(&datadir, args->data_dir, &err),
		     &err);
	progress_begin();
	return scratch_run(export_clone, &datadir);
}
