/*
 * Allocates the slots of a ledger. Records never move. The free slots of each
 * size form a list, whose links are in their bodies.
 */
#include "fs/saved/ledger.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/base/check.h"
#include "store/base/thread.h"

enum {
	FIRST_BYTES = 4096,
	SIZES = 16, /* Larger slots are not reused. */
	LINK_AT = 16,
};

struct ledger {
	int fd; /* Constant. */

	struct mutex lock;
	uint8_t *map GUARDED_BY(lock);
	size_t mapped GUARDED_BY(lock);
	size_t used GUARDED_BY(lock);
	size_t free[SIZES] GUARDED_BY(lock); /* By size / SAVED_ALIGNMENT. */
};

static int read_at(struct ledger *l, size_t slot, struct saved *out)
	REQUIRES(l->lock)
{
	int rv = saved_decode(out, l->map + slot, l->mapped - slot);

	out->slot = slot;
	return rv;
}

static void free_slot(struct ledger *l, size_t slot, size_t size)
	REQUIRES(l->lock)
{
	const size_t i = size / SAVED_ALIGNMENT;

	saved_erase(l->map + slot);
	if (i < SIZES) {
		memcpy(l->map + slot + LINK_AT, &l->free[i], sizeof(slot));
		l->free[i] = slot;
	}
}

static size_t take_slot(struct ledger *l, size_t size) REQUIRES(l->lock)
{
	const size_t i = size / SAVED_ALIGNMENT;
	size_t slot = i < SIZES ? l->free[i] : 0;

	if (slot != 0) {
		memcpy(&l->free[i], l->map + slot + LINK_AT, sizeof(slot));
		return slot;
	}
	while (l->mapped - l->used < size) {
		CHECK(ftruncate(l->fd, (off_t)(2 * l->mapped)) == 0);
		l->map = mremap(l->map, l->mapped, 2 * l->mapped,
				MREMAP_MAYMOVE);
		CHECK(l->map != MAP_FAILED);
		l->mapped *= 2;
	}
	slot = l->used;
	l->used += size;
	return slot;
}

/*
 * Checks the records, and builds the free lists. Records of unknown kinds are
 * freed, because this version could not keep them up to date.
 */
static int scan(struct ledger *l) REQUIRES(l->lock)
{
	struct saved record = {.kind = SAVED_HEADER,
			       .header = {SAVED_MAGIC, SAVED_VERSION}};
	struct saved first;
	int rv = read_at(l, 0, &first);

	if (rv > 0 &&
	    (first.kind != SAVED_HEADER || first.header.magic != SAVED_MAGIC)) {
		return -EBADMSG;
	}
	if (rv > 0 && first.header.version > SAVED_VERSION) {
		return -EOPNOTSUPP;
	}
	if (rv == 0) {
		saved_encode(&record, l->map);
	}
	while ((rv = read_at(l, l->used, &record)) > 0) {
		if (record.kind == SAVED_FREE || record.kind >= SAVED_KINDS) {
			free_slot(l, record.slot, record.size);
		}
		l->used += record.size;
	}
	if (rv == 0) {
		/* Erase the record that a killed daemon may have begun. */
		memset(l->map + l->used, 0,
		       MIN(l->mapped - l->used, (size_t)FIRST_BYTES));
	}
	return rv;
}

int ledger_open(struct ledger **out, int fd)
{
	struct ledger *l;
	struct stat st;
	void *map;
	int rv;

	if (fstat(fd, &st) != 0) {
		return -errno;
	}
	st.st_size = MAX(st.st_size, FIRST_BYTES);
	map = ftruncate(fd, st.st_size) != 0
		      ? MAP_FAILED
		      : mmap(NULL, (size_t)st.st_size, PROT_READ | PROT_WRITE,
			     MAP_SHARED, fd, 0);
	if (map == MAP_FAILED) {
		return -errno;
	}
	l = check_calloc(1, sizeof(*l));
	l->fd = fd;
	mutex_init(&l->lock);
	mutex_lock(&l->lock);
	l->map = map;
	l->mapped = (size_t)st.st_size;
	rv = scan(l);
	mutex_unlock(&l->lock);
	if (rv != 0) {
		ledger_close(l);
		return rv;
	}
	*out = l;
	return 0;
}

void ledger_close(struct ledger *ledger)
{
	if (ledger != NULL) {
		mutex_lock(&ledger->lock);
		(void)munmap(ledger->map, ledger->mapped);
		mutex_unlock(&ledger->lock);
		mutex_fini(&ledger->lock);
		free(ledger);
	}
}

static size_t size_at(struct ledger *l, size_t slot) REQUIRES(l->lock)
{
	struct saved record;

	CHECK(read_at(l, slot, &record) > 0);
	return record.size;
}

void ledger_put(struct ledger *ledger, size_t *slot, const struct saved *record)
{
	size_t size;

	if (ledger == NULL) {
		return;
	}
	size = saved_size(record);
	mutex_lock(&ledger->lock);
	/* Another version may have written the record with another size. */
	if (*slot != 0 && size_at(ledger, *slot) != size) {
		free_slot(ledger, *slot, size_at(ledger, *slot));
		*slot = 0;
	}
	if (*slot == 0) {
		*slot = take_slot(ledger, size);
	}
	saved_encode(record, ledger->map + *slot);
	mutex_unlock(&ledger->lock);
}

void ledger_add(struct ledger *ledger, const struct saved *record)
{
	size_t slot = 0;

	ledger_put(ledger, &slot, record);
}

void ledger_drop(struct ledger *ledger, size_t *slot)
{
	if (ledger != NULL && *slot != 0) {
		mutex_lock(&ledger->lock);
		free_slot(ledger, *slot, size_at(ledger, *slot));
		mutex_unlock(&ledger->lock);
		*slot = 0;
	}
}

bool ledger_next(struct ledger *ledger, struct saved *record)
{
	int rv;

	if (ledger == NULL) {
		return false;
	}
	mutex_lock(&ledger->lock);
	do {
		rv = read_at(ledger, record->slot + record->size, record);
	} while (rv > 0 && record->kind <= SAVED_HEADER);
	mutex_unlock(&ledger->lock);
	return rv > 0;
}
