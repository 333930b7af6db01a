/* Maintains the applied file and replays the log; see applied_file.h. */
#include "cluster/node/applied_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <xxhash.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/file.h"

#define FILE_NAME "applied"

enum {
	CHECKSUM_AT = 32,
	RECORD_BYTES = 40,
	BATCH_ENTRIES = 256,
	BATCH_BYTES = 1024 * 1024,
	/*
	 * A replay needs room to flush the whole write buffer. If a flush
	 * failed, applying would wait for free space, and the node would not
	 * finish starting.
	 */
	FREE_BYTES_MIN = 48 * 1024 * 1024,
};

static const uint8_t magic[8] = {'H', 'U', 'F', 'F', 'A', 'P', 'P', '\n'};

void applied_file_open(struct applied_file *file, const struct datadir *datadir,
		       const struct logger *logger)
{
	char path[DATADIR_PATH_MAX + sizeof(FILE_NAME)];

	(void)snprintf(path, sizeof(path), "%s/" FILE_NAME, datadir->path);
	file->datadir = datadir;
	file->logger = logger;
	file->fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	file->is_open = file->fd >= 0;
	if (!file->is_open) {
		logger_event(logger, LOGGER_WARNING, "replay-unavailable",
			     "file=%s reason=\"%s\"", path, strerror(errno));
	}
}

void applied_file_close(struct applied_file *file)
{
	if (file->is_open) {
		(void)close(file->fd); /* Its contents are only a hint. */
		file->is_open = false;
	}
}

static void encode(const struct applied_file *file, uint64_t index,
		   uint64_t term, uint8_t out[RECORD_BYTES])
{
	struct bytes_writer w = bytes_writer_init(out, RECORD_BYTES);

	bytes_put(&w, magic, sizeof(magic));
	bytes_put_u64(&w, file->datadir->node_id);
	bytes_put_u64(&w, index);
	bytes_put_u64(&w, term);
	bytes_put_u64(&w, XXH3_64bits(out, CHECKSUM_AT));
}

void applied_file_write(struct applied_file *file, const struct entry *entry)
{
	uint8_t record[RECORD_BYTES];

	if (file->is_open) {
		encode(file, entry->index, entry->term, record);
		/* An error is harmless: it leaves an old or invalid file. */
		(void)file_write(file->fd, record, sizeof(record), 0);
		atomic_store(&file->is_synced, false);
		if (entry->type == ENTRY_CHANGE) {
			(void)fdatasync(file->fd);
		}
	}
}

static int sync_work(struct job *job)
{
	const struct applied_file *file =
		CONTAINER_OF(job, struct applied_file, sync_job);

	return fdatasync(file->fd) == 0 ? 0 : -errno;
}

static void sync_done_cb(struct job *, int rv)
{
	(void)rv; /* The next entry causes another sync. */
}

void applied_file_sync(struct applied_file *file, struct loop *loop)
{
	if (file->is_open && !file->sync_job.running &&
	    !atomic_exchange(&file->is_synced, true)) {
		job_start(&file->sync_job, loop, sync_work, sync_done_cb);
	}
}

/* Encoding the record again checks all of its fields and the checksum. */
uint64_t applied_file_index(const struct applied_file *file,
			    const struct log *log)
{
	uint8_t record[RECORD_BYTES] = {0};
	uint8_t expected[RECORD_BYTES];
	struct bytes_reader r = bytes_reader_init(record, sizeof(record));
	enum entry_type type;
	uint64_t index;
	uint64_t term;

	if (!file->is_open ||
	    file_read(file->fd, record, sizeof(record), 0) != 0) {
		return 0;
	}
	(void)bytes_get(&r, sizeof(magic) + sizeof(uint64_t));
	index = bytes_get_u64(&r);
	if (log_entry_info(log, index, &term, &type) != 0) {
		return 0;
	}
	encode(file, index, term, expected);
	return memcmp(record, expected, sizeof(record)) == 0 ? index : 0;
}

/*
 * Returns whether the Raft log continues where the database ends. If not, a
 * replay would overwrite the applied term, by which the consensus core detects
 * that the two do not belong together.
 */
static bool continues_store(const struct log *log, const struct store *store)
{
	const uint64_t index = store_applied_index(store);
	enum entry_type type;
	uint64_t term;

	if (log_entry_info(log, index, &term, &type) == 0) {
		return term == store_applied_term(store);
	}
	return log_entry_info(log, index + 1, &term, &type) == 0 &&
	       term >= store_applied_term(store);
}

static int check_space(const struct applied_file *file)
{
	uint64_t bytes;

	return disk_free_bytes(file->datadir->path, &bytes) == 0 &&
			       bytes < FREE_BYTES_MIN
		       ? -ENOSPC
		       : 0;
}

/* Applies the next entries, but none after `last`. */
static ON_APPLY OFF_LOOP int apply_batch(struct log *log, struct store *store,
					 uint64_t last)
{
	const uint64_t applied = store_applied_index(store);
	struct command_result *results =
		check_calloc(COMMAND_BATCH_MAX, sizeof(*results));
	struct entry *entries[BATCH_ENTRIES];
	uint32_t n_results;
	size_t n = 0;
	int rv = log_read(log, applied + 1, MIN(last - applied, BATCH_ENTRIES),
			  BATCH_BYTES, entries, &n);

	for (size_t i = 0; i < n; i++) {
		if (rv == 0) {
			rv = store_apply(store, entries[i], results,
					 &n_results);
		}
		entry_unref(entries[i]);
	}
	free(results);
	return rv;
}

bool applied_file_replay(const struct applied_file *file, struct log *log,
			 struct store *store)
{
	const struct thread_role *role = thread_role();
	const uint64_t last = applied_file_index(file, log);
	int rv = 0;

	if (!continues_store(log, store)) {
		return true;
	}
	thread_become_apply();
	while (rv == 0 && store_applied_index(store) < last) {
		rv = check_space(file);
		if (rv == 0) {
			rv = apply_batch(log, store, last);
		}
	}
	thread_set_role(role);
	if (rv != 0) {
		logger_event(file->logger, LOGGER_WARNING, "replay-incomplete",
			     "applied=%llu committed=%llu reason=\"%s\"",
			     (unsigned long long)store_applied_index(store),
			     (unsigned long long)last, strerror(-rv));
	}
	return rv == 0;
}
