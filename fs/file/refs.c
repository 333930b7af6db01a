/* The table of the kernel's references; see refs.h. */
#include "fs/file/refs.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct inode_ref *refs_find(struct files *files, uint64_t ino)
{
	struct inode_ref *ref;

	HASH_FIND(hh, files->refs, &ino, sizeof(ino), ref);
	return ref;
}

static bool is_wal_index_name(const char *name)
{
	const char *suffix = name == NULL ? NULL : strrchr(name, '-');

	return suffix != NULL && strcmp(suffix, "-shm") == 0;
}

static bool is_needed(const struct files *files, const struct inode_ref *ref)
	REQUIRES(files->lock)
{
	return files->counts_all || ref->keeps_file || ref->keeps_open ||
	       ref->is_wal_index;
}

void refs_record(struct files *files, struct inode_ref *ref)
{
	const struct saved record = {
		.kind = SAVED_REF,
		.ref = {ref->ino, ref->lookups, ref->keeps_file,
			ref->keeps_open, ref->is_wal_index, ref->known.type,
			ref->known.last, ref->known.is_watched,
			(uint64_t)ref->known.listings},
	};

	ledger_put(files->ledger, &ref->slot, &record);
}

void refs_restore(struct files *files, const struct saved *record)
{
	const struct saved_ref *saved = &record->ref;
	struct inode_ref *ref = check_malloc(sizeof(*ref));

	*ref = (struct inode_ref){
		.ino = saved->ino,
		.lookups = saved->lookups,
		.keeps_file = saved->keeps_file != 0,
		.keeps_open = saved->keeps_open != 0,
		.is_wal_index = saved->is_wal_index != 0,
		/* Assume that any name given to the kernel is in use. */
		.known = {.last = saved->last,
			  .held = saved->last,
			  .type = (uint32_t)saved->type,
			  .listings = (int)saved->listings,
			  .is_watched = saved->is_watched != 0},
		.slot = record->slot,
	};
	mutex_lock(&files->lock);
	if (ref->keeps_file) {
		(void)file_get(files, ref->ino);
	}
	files->kept_open_n += ref->keeps_open;
	files->wal_indexes_n += ref->is_wal_index;
	files->wal_indexes_overflowed =
		files->wal_indexes_n >= REFS_WAL_INDEXES_MAX;
	HASH_ADD(hh, files->refs, ino, sizeof(ref->ino), ref);
	mutex_unlock(&files->lock);
}

void refs_add(struct files *files, const struct inode *inode, const char *name)
{
	struct inode_ref first = {.ino = inode->ino};
	struct inode_ref *ref;
	struct file *file;

	mutex_lock(&files->lock);
	ref = refs_find(files, inode->ino);
	if (ref == NULL) {
		ref = &first;
	}
	ref->lookups++;
	if (!ref->is_wal_index && is_wal_index_name(name)) {
		if (files->wal_indexes_n < REFS_WAL_INDEXES_MAX) {
			ref->is_wal_index = true;
			files->wal_indexes_n++;
		} else {
			files->wal_indexes_overflowed = true;
		}
	}
	file = ref->keeps_file ? NULL : file_find(files, inode->ino);
	if (file != NULL && (file->provisional || file->real != NULL)) {
		ref->keeps_file = true;
		file->refs++;
	}
	if ((S_ISFIFO(inode->mode) || S_ISSOCK(inode->mode)) &&
	    !ref->keeps_open && files->kept_open_n < REFS_KEPT_OPEN_MAX) {
		ref->keeps_open = true;
		files->kept_open_n++;
	}
	if (ref == &first && is_needed(files, ref)) {
		ref = check_malloc(sizeof(*ref));
		*ref = first;
		HASH_ADD(hh, files->refs, ino, sizeof(ref->ino), ref);
	}
	if (ref != &first) {
		refs_record(files, ref);
	}
	mutex_unlock(&files->lock);
}

static void discard(struct files *files, struct inode_ref *ref)
	REQUIRES(files->lock)
{
	if (ref->keeps_file) {
		file_put(files, file_find(files, ref->ino));
	}
	if (ref->keeps_open) {
		files->kept_open_n--;
	}
	if (ref->is_wal_index) {
		files->wal_indexes_n--;
	}
	ledger_drop(files->ledger, &ref->slot);
	/* NOLINTNEXTLINE(*-analyzer-*): it misreads uthash's links. */
	HASH_DELETE(hh, files->refs, ref);
	free(ref);
}

void refs_forget(struct files *files, uint64_t ino, uint64_t lookups)
{
	struct inode_ref *ref;

	mutex_lock(&files->lock);
	ref = refs_find(files, ino);
	if (ref != NULL && ref->lookups > lookups) {
		ref->lookups -= lookups;
		refs_record(files, ref);
	} else if (ref != NULL) {
		discard(files, ref);
	}
	mutex_unlock(&files->lock);
}

void refs_forget_all(struct files *files)
{
	mutex_lock(&files->lock);
	while (files->refs != NULL) {
		/* NOLINTNEXTLINE(*-analyzer-*): the head has advanced. */
		discard(files, files->refs);
	}
	mutex_unlock(&files->lock);
}

bool refs_is_wal_index(struct files *files, uint64_t ino)
{
	const struct inode_ref *ref;
	bool is_index;

	mutex_lock(&files->lock);
	ref = refs_find(files, ino);
	is_index = files->wal_indexes_overflowed ||
		   (ref != NULL && ref->is_wal_index);
	mutex_unlock(&files->lock);
	return is_index;
}

void refs_release_file(struct files *files, struct file *file)
{
	struct inode_ref *ref = refs_find(files, file->ino);

	if (ref == NULL || !ref->keeps_file) {
		return;
	}
	ref->keeps_file = false;
	file_put(files, file);
	if (is_needed(files, ref)) {
		refs_record(files, ref);
	} else {
		discard(files, ref);
	}
}
