/* Applies a stopped node's log to a clone of its database; see replay.h. */
#include "fs/huffctl/offline/replay.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/log/log.h"
#include "fs/huffctl/progress.h"
#include "store/backup/salvage.h"
#include "store/base/check.h"
#include "store/base/file.h"

static int open_copy(struct store **out, const char *dir, struct err *err)
{
	const struct store_config config = {.dir = dir};
	const int rv = store_open(out, &config, err);

	if (rv == 0) {
		/* Fail on a full disk, instead of waiting for space. */
		store_stop_waiting(*out);
	}
	return rv;
}

int replay_open_clone(struct store **out, const struct datadir *datadir,
		      const char *dir, enum store_clone how, struct err *err)
{
	const int rv = store_clone(datadir->db, dir, how, err);

	return rv != 0 ? rv : open_copy(out, dir, err);
}

static int report_salvage(struct err *err)
{
	return progress_report("copying the present tree", -1, err);
}

int replay_open_salvaged(struct store **out, const struct datadir *datadir,
			 const char *dir, struct err *err)
{
	const int rv = store_salvage(datadir->db, dir, report_salvage, err);

	return rv != 0 ? rv : open_copy(out, dir, err);
}

static void explain(struct store *store, const struct datadir *datadir,
		    const struct entry *entry, int rv, struct err *err)
{
	struct err fault;

	store_fault(store, &fault);
	if (rv == -EOPNOTSUPP) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: entry %" PRIu64 " needs a newer huffleraft",
			datadir->log, entry->index);
	} else if (rv == -ECANCELED) {
		err_set(err, ERR_EXIT_FAILURE,
			"no space left for a copy of the database");
	} else {
		err_set(err,
			rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
			"%s: entry %" PRIu64 " cannot be applied: %s",
			datadir->log, entry->index,
			fault.text[0] == '\0' ? "corrupt" : fault.text);
	}
}

static int apply_entries(struct store *store, const struct datadir *datadir,
			 struct log *log, struct err *err)
{
	const uint64_t first = store_applied_index(store) + 1;
	const uint64_t last = log_last(log);
	struct command_result *results =
		check_calloc(COMMAND_BATCH_MAX, sizeof(*results));
	struct entry *entry;
	uint32_t n_results;
	size_t n;
	int rv = 0;

	thread_become_apply();
	for (uint64_t i = first; rv == 0 && i <= last; i++) {
		rv = log_read(log, i, 1, 0, &entry, &n);
		if (rv != 0) {
			(void)file_error(err, datadir->log, rv);
			break;
		}
		rv = store_apply(store, entry, results, &n_results);
		if (rv != 0) {
			explain(store, datadir, entry, rv, err);
		} else {
			rv = progress_report("applying the log",
					     (double)(i - first) /
						     (double)(last + 1 - first),
					     err);
		}
		entry_unref(entry);
	}
	free(results);
	return rv;
}

static int apply_log(struct store *store, const struct datadir *datadir,
		     struct log *log, struct err *err)
{
	const struct datadir_state state = {
		.vote_term = UINT64_MAX, /* The vote does not matter. */
		.log = {.first = log_first(log), .last = log_last(log)},
		.applied_index = store_applied_index(store),
	};
	enum entry_type type;
	uint64_t term;
	int rv = datadir_check_state(datadir, &state, err);

	if (rv != 0) {
		return rv;
	}
	if (state.applied_index < datadir->base_index) {
		return file_error(err, datadir->db, -EBADMSG);
	}
	if (log_entry_info(log, state.applied_index, &term, &type) != 0 ||
	    term == store_applied_term(store)) {
		return apply_entries(store, datadir, log, err);
	}
	/*
	 * The terms differ. That is no error if a snapshot has replaced this
	 * Raft log; see install_recover().
	 */
	return datadir->base_index != 0 && !datadir->log_aligned
		       ? 0
		       : file_error(err, datadir->log, -EBADMSG);
}

int replay_log(struct store *store, const struct datadir *datadir,
	       struct err *err)
{
	const struct log_config config = {.dir = datadir->log,
					  .synced = datadir->synced};
	struct err damage;
	struct log *log;
	const int opened = log_open_read_only(&log, &config, &damage);
	int rv = log == NULL ? opened : apply_log(store, datadir, log, err);

	log_close(log);
	if (opened != 0 && rv != -EINTR) {
		*err = damage;
		return opened;
	}
	return rv;
}
