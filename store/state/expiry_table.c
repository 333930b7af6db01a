/* A hash table and a binary heap of the expiring files; see expiry_table.h. */
#include "store/state/expiry_table.h"

#include <stdlib.h>

#include "store/base/check.h"

/* ---- The heap ------------------------------------------------------- */

static void place(struct expiry_table *table, struct expiring_file *file,
		  size_t position)
{
	table->heap[position] = file;
	file->position = position;
}

static void sift_up(struct expiry_table *table, struct expiring_file *file)
{
	size_t at = file->position;

	while (at > 0 && table->heap[(at - 1) / 2]->due_ms > file->due_ms) {
		place(table, table->heap[(at - 1) / 2], at);
		at = (at - 1) / 2;
	}
	place(table, file, at);
}

static void sift_down(struct expiry_table *table, struct expiring_file *file)
{
	struct expiring_file **heap = table->heap;
	size_t at = file->position;

	for (size_t child = 2 * at + 1; child < table->n; child = 2 * at + 1) {
		if (child + 1 < table->n &&
		    heap[child + 1]->due_ms < heap[child]->due_ms) {
			child++;
		}
		if (heap[child]->due_ms >= file->due_ms) {
			break;
		}
		place(table, heap[child], at);
		at = child;
	}
	place(table, file, at);
}

/* The clock is rounded down, so add 1 ms, or a TTL could end early. */
static uint64_t duration_ms(const struct expiring_file *file)
{
	return file->record.ttl_ms + 1;
}

/* The order may change, so each file is sifted up to rebuild the heap. */
void expiry_table_postpone(struct expiry_table *table, struct expiry_gap gap)
{
	mutex_lock(&table->lock);
	for (size_t i = 0; i < table->n; i++) {
		struct expiring_file *file = table->heap[i];

		if (file->record.ttl_ms != 0) {
			file->due_ms += expiry_gap_since(
				gap, file->due_ms - duration_ms(file));
		}
		sift_up(table, file);
	}
	mutex_unlock(&table->lock);
}

size_t expiry_table_due(struct expiry_table *table, uint64_t now_ms,
			uint64_t inos[EXPIRY_BATCH_MAX])
{
	/* The root, and the children of each due file, breadth first. */
	size_t queue[1 + 2 * EXPIRY_BATCH_MAX];
	size_t queued = 1;
	size_t n = 0;

	queue[0] = 0;
	mutex_lock(&table->lock);
	for (size_t i = 0; i < queued && n < EXPIRY_BATCH_MAX; i++) {
		const size_t at = queue[i];

		if (at < table->n && table->heap[at]->due_ms <= now_ms) {
			inos[n++] = table->heap[at]->ino;
			queue[queued++] = 2 * at + 1;
			queue[queued++] = 2 * at + 2;
		}
	}
	mutex_unlock(&table->lock);
	return n;
}

/* ---- The counts ----------------------------------------------------- */

static struct expiry_user *find_user(const struct expiry_table *table,
				     uint32_t uid)
{
	struct expiry_user *user = NULL;

	HASH_FIND(hh, table->users, &uid, sizeof(uid), user);
	return user;
}

struct expiry_count expiry_table_count(const struct expiry_table *table,
				       uint32_t uid)
{
	const struct expiry_user *user = find_user(table, uid);

	return user != NULL ? user->count : (struct expiry_count){0};
}

static void count(struct expiry_table *table,
		  const struct record_expiry *record)
{
	struct expiry_user *user = find_user(table, record->uid);

	if (user == NULL) {
		user = check_calloc(1, sizeof(*user));
		user->uid = record->uid;
		HASH_ADD(hh, table->users, uid, sizeof(user->uid), user);
	}
	table->n_ephemeral += record->session != 0 ? 1 : 0;
	user->count.ephemeral += record->session != 0 ? 1 : 0;
	user->count.files++;
}

static void uncount(struct expiry_table *table,
		    const struct record_expiry *record)
{
	struct expiry_user *user = find_user(table, record->uid);

	CHECK(user != NULL && table->users != NULL);
	table->n_ephemeral -= record->session != 0 ? 1 : 0;
	user->count.ephemeral -= record->session != 0 ? 1 : 0;
	if (--user->count.files == 0) {
		HASH_DEL(table->users, user);
		free(user);
	}
}

/* ---- The records ---------------------------------------------------- */

static struct expiring_file *find(const struct expiry_table *table,
				  uint64_t ino)
{
	struct expiring_file *file = NULL;

	HASH_FIND(hh, table->files, &ino, sizeof(ino), file);
	return file;
}

struct record_expiry expiry_table_get(const struct expiry_table *table,
				      uint64_t ino)
{
	const struct expiring_file *file = find(table, ino);

	return file != NULL ? file->record : (struct record_expiry){0};
}

void expiry_table_put(struct expiry_table *table, uint64_t ino,
		      const struct record_expiry *record, uint64_t now_ms)
{
	struct expiring_file *file = find(table, ino);

	count(table, record);
	mutex_lock(&table->lock);
	if (file == NULL) {
		file = check_calloc(1, sizeof(*file));
		file->ino = ino;
		HASH_ADD(hh, table->files, ino, sizeof(file->ino), file);
		check_grow((void **)&table->heap, table->n, &table->size,
			   sizeof(struct expiring_file *));
		place(table, file, table->n++);
	} else {
		uncount(table, &file->record);
	}
	file->record = *record;
	file->due_ms =
		record->ttl_ms == 0 ? UINT64_MAX : now_ms + duration_ms(file);
	sift_up(table, file);
	sift_down(table, file);
	mutex_unlock(&table->lock);
}

bool expiry_table_remove(struct expiry_table *table, uint64_t ino)
{
	struct expiring_file *file = find(table, ino);
	struct expiring_file *last;

	if (file == NULL) {
		return false;
	}
	mutex_lock(&table->lock);
	last = table->heap[--table->n];
	if (last != file) {
		place(table, last, file->position);
		sift_up(table, last);
		sift_down(table, last);
	}
	mutex_unlock(&table->lock);
	uncount(table, &file->record);
	HASH_DEL(table->files, file);
	free(file);
	return true;
}

/* ---- The table as a whole ------------------------------------------- */

void expiry_table_init(struct expiry_table *table)
{
	*table = (struct expiry_table){.files = NULL};
	mutex_init(&table->lock);
}

void expiry_table_fini(struct expiry_table *table)
{
	HASH_CLEAR(hh, table->files);
	for (size_t i = 0; i < table->n; i++) {
		uncount(table, &table->heap[i]->record);
		free(table->heap[i]);
	}
	free(table->heap);
	mutex_fini(&table->lock);
}

static void copy_contents(struct expiry_table *to,
			  const struct expiry_table *from)
{
	to->files = from->files;
	to->users = from->users;
	to->n_ephemeral = from->n_ephemeral;
	to->heap = from->heap;
	to->n = from->n;
	to->size = from->size;
}

void expiry_table_swap(struct expiry_table *table, struct expiry_table *other)
{
	struct expiry_table old;

	mutex_lock(&table->lock);
	copy_contents(&old, table);
	copy_contents(table, other);
	mutex_unlock(&table->lock);
	copy_contents(other, &old);
}
