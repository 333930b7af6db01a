/*
 * Verifies checksums by iterating over a database opened as DB_VERIFY. That
 * mode also reads overwritten and deleted records, so no block is skipped.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/fsck/verify.h"
#include "store/state/store_i.h"

enum {
	CACHE_BYTES = 4 * 1024 * 1024, /* For indexes and filters. */
	STEP_BYTES = 64 * 1024 * 1024,
};

struct store_verify {
	struct db *db;
	struct db_iter *iter;
};

int store_verify_open(struct store_verify **out, const char *dir,
		      struct err *err)
{
	const struct db_config config = {
		.dir = dir,
		.mode = DB_VERIFY,
		.cache_bytes = CACHE_BYTES,
	};
	struct store_verify *verify;
	struct db *db;
	int rv = db_open(&db, &config, err);

	if (rv != 0) {
		return rv;
	}
	verify = check_malloc(sizeof(*verify));
	verify->db = db;
	verify->iter = db_iter_open(db, NULL, NULL, 0);
	*out = verify;
	return 0;
}

int store_verify_step(struct store_verify *verify, size_t bytes,
		      struct err *err)
{
	struct db_record record;
	int rv = 1;

	while (bytes > 0 &&
	       (rv = db_iter_next(verify->iter, &record, err)) > 0) {
		bytes -= MIN(bytes, record.key_len + record.len);
	}
	return rv;
}

void store_verify_close(struct store_verify *verify)
{
	if (verify == NULL) {
		return;
	}
	db_iter_close(verify->iter);
	db_close(verify->db);
	free(verify);
}

/*
 * Removes the checkpoint's subdirectory from the paths in an error text. The
 * checkpoint's files are hard links to the database's own.
 */
static void strip_checkpoint_dir(char text[ERR_TEXT_MAX])
{
	static const char copy[] = "/" CHECKPOINT_DIR;
	char *at = text;

	while ((at = strstr(at, copy)) != NULL) {
		const char *rest = at + strlen(copy);

		if (*rest == '/' || *rest == ':') {
			memmove(at, rest, strlen(rest) + 1);
		} else {
			at++;
		}
	}
}

static bool is_replaced(struct store *store, const struct database *database)
{
	bool replaced;

	mutex_lock(&store->database_lock);
	replaced = store->database != database;
	mutex_unlock(&store->database_lock);
	return replaced;
}

int store_verify_checkpoint(struct store *store)
{
	struct store_verify *verify = NULL;
	char path[STORE_PATH_MAX];
	struct err err;
	int rv;

	CHECK(store->checkpoint_source != NULL);
	checkpoint_path(store->checkpoint_source->dir, path);
	rv = store_verify_open(&verify, path, &err);
	if (rv == 0) {
		do {
			rv = store_verify_step(verify, STEP_BYTES, &err);
		} while (rv > 0);
	}
	if (rv == -EBADMSG && is_replaced(store, store->checkpoint_source)) {
		rv = -ESTALE;
	} else if (rv == -EBADMSG) {
		strip_checkpoint_dir(err.text);
		store_set_fault(store, &err);
	}
	store_verify_close(verify);
	return rv;
}
