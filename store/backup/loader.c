/* Writes the records of a backup to a new database; see loader.h. */
#include "store/backup/loader.h"

#include <stdlib.h>

#include "store/backup/meta_i.h"

enum {
	CACHE_BYTES = 1024 * 1024,
	BUFFER_BYTES = 8 * 1024 * 1024,
	BATCH_BYTES = 256 * 1024,
};

struct backup_loader {
	struct db *db;
	struct db_batch *batch;
	size_t batch_bytes;
};

int backup_loader_open(struct backup_loader **out, const char *dir,
		       struct err *err)
{
	const struct db_config config = {.dir = dir,
					 .mode = DB_READ_WRITE,
					 .cache_bytes = CACHE_BYTES,
					 .buffer_bytes = BUFFER_BYTES};
	struct db *db;
	int rv = db_open(&db, &config, err);

	if (rv != 0) {
		return rv;
	}
	/* The keys are sorted, so compaction only moves whole files. */
	db_set_auto_compaction(db, DB_AUTO_STRICT);
	*out = check_malloc(sizeof(**out));
	**out = (struct backup_loader){.db = db, .batch = db_batch_new()};
	return 0;
}

static int write_batch(struct backup_loader *loader, struct err *err)
{
	int rv = db_write(loader->db, loader->batch, err);

	db_batch_free(loader->batch);
	loader->batch = db_batch_new();
	loader->batch_bytes = 0;
	return rv;
}

int backup_loader_put(void *ctx, const struct backup_record *record,
		      struct err *err)
{
	struct backup_loader *loader = ctx;

	db_batch_put(loader->batch, record->key, record->key_len, record->value,
		     record->len);
	loader->batch_bytes += record->key_len + record->len;
	return loader->batch_bytes < BATCH_BYTES ? 0 : write_batch(loader, err);
}

int backup_loader_finish(struct backup_loader *loader,
			 const struct backup_header *header, struct err *err)
{
	/*
	 * Flush before adding the `meta` records, which sort first. A table
	 * with both the first and the last keys would overlap all others.
	 */
	int rv = write_batch(loader, err);

	if (rv == 0) {
		rv = db_flush(loader->db, err);
	}
	if (rv != 0) {
		return rv;
	}
	backup_meta_put(loader->batch, header);
	rv = write_batch(loader, err);
	return rv == 0 ? db_flush(loader->db, err) : rv;
}

void backup_loader_close(struct backup_loader *loader)
{
	db_batch_free(loader->batch);
	db_close(loader->db);
	free(loader);
}
