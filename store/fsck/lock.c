/*
 * The check of locks: of the sets, the keys by which a session finds its own,
 * and the sum. Thread: any but the loop.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/format/lockset.h"
#include "store/fsck/fsck_i.h"

enum { LOCK_KEY_LEN = 8 };

static void add_locked(struct check *c, uint64_t session, uint64_t ino)
{
	check_grow((void **)&c->locked, c->locked_n, &c->locked_size,
		   sizeof(c->locked[0]));
	c->locked[c->locked_n++] =
		(struct check_locked){.session = session, .ino = ino};
}

static void add_set(struct check *c, const struct lockset *set, uint64_t ino)
{
	size_t i;

	for (i = 0; i < set->n_held; i++) {
		add_locked(c, set->held[i].session, ino);
	}
	for (i = 0; i < set->n_waiting; i++) {
		add_locked(c, set->waiting[i].lock.session, ino);
	}
	c->lock_weight += lockset_weight(set);
}

/* Nobody has what another one excludes, and nobody waits who need not. */
static void check_set(struct check *c, const struct check_record *r,
		      const struct lockset *set)
{
	bool fits = true;
	size_t i;

	for (i = 0; fits && i < set->n_held; i++) {
		fits = lockset_conflict(set, &set->held[i]) == NULL;
	}
	if (!fits) {
		check_found(c, r->family, &r->key,
			    "two are held that exclude each other");
	}
	fits = true;
	for (i = 0; fits && i < set->n_waiting; i++) {
		fits = lockset_must_wait(set, &set->waiting[i].lock, i);
	}
	if (!fits) {
		check_found(c, r->family, &r->key,
			    "one is waited for that is free");
	}
}

static void check_locks_of(struct check *c, const struct check_record *r)
{
	const struct check_inode *inode;
	struct lockset set;
	uint64_t ino;

	if (r->key_len != LOCK_KEY_LEN) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	inode = check_find_inode(c, ino);
	if (inode == NULL) { /* It may have lost its name. */
		if (ino == 0 || (c->has_state && ino >= c->state.next_ino)) {
			check_found(c, r->family, &r->key,
				    "there never was such an inode");
		}
	} else if (inode->mode != 0 && !S_ISREG(inode->mode)) {
		check_found(c, r->family, &r->key, "not of a file");
	}
	if (lockset_decode(&set, r->value, r->len) == 0) {
		check_set(c, r, &set);
		add_set(c, &set, ino);
	} else {
		check_found(c, r->family, &r->key, "damaged");
		c->has_lock_weight = false;
		add_locked(c, 0, ino); /* Of anybody. */
	}
	lockset_fini(&set);
}

static int compare_locked(const void *a, const void *b)
{
	const struct check_locked *x = a;
	const struct check_locked *y = b;

	if (x->ino != y->ino) {
		return x->ino < y->ino ? -1 : 1;
	}
	return x->session < y->session ? -1 : x->session > y->session;
}

static struct check_locked *find_locked(const struct check *c, uint64_t session,
					uint64_t ino)
{
	const struct check_locked wanted = {.session = session, .ino = ino};

	if (c->locked_n == 0) {
		return NULL;
	}
	return bsearch(&wanted, c->locked, c->locked_n, sizeof(wanted),
		       compare_locked);
}

/* Once for each session and file; they are in order then. */
static void sort_locked(struct check *c)
{
	size_t n = 0;
	size_t i;

	if (c->locked_n == 0) {
		return;
	}
	qsort(c->locked, c->locked_n, sizeof(c->locked[0]), compare_locked);
	for (i = 1; i < c->locked_n; i++) {
		if (compare_locked(&c->locked[n], &c->locked[i]) != 0) {
			c->locked[++n] = c->locked[i];
		}
	}
	c->locked_n = n + 1;
}

static void check_weight(struct check *c)
{
	struct key key;

	if (c->has_lock_weight && c->lock_weight != c->lock_total) {
		key_locks(&key);
		check_found(c, FAMILY_META, &key,
			    "says %" PRIu64 ", the locks count %" PRIu64,
			    c->lock_total, c->lock_weight);
	}
}

int check_locks(struct check *c)
{
	int rv = check_walk(c, FAMILY_LOCK, NULL, check_locks_of);

	sort_locked(c);
	if (rv == 0) {
		check_weight(c);
	}
	return rv;
}

void check_locked(struct check *c, const struct check_record *r)
{
	uint64_t session = bytes_get_be64(r->key.bytes + 1);
	uint64_t ino = bytes_get_be64(r->key.bytes + 9);
	struct check_locked *locked = find_locked(c, session, ino);

	if (r->len != 0) {
		check_found(c, r->family, &r->key, "damaged");
	}
	if (locked != NULL) {
		locked->is_seen = true;
	} else if (find_locked(c, 0, ino) == NULL) {
		check_found(c, r->family, &r->key,
			    "the session has no lock there");
	}
}

int check_locks_end(struct check *c)
{
	struct key key;
	size_t i;

	for (i = 0; i < c->locked_n; i++) {
		const struct check_locked *locked = &c->locked[i];

		if (locked->session == 0) {
			continue;
		}
		key_inode(&key, locked->ino);
		if (!check_has_session(c, locked->session)) {
			check_found(c, FAMILY_LOCK, &key,
				    "there is no session %016" PRIx64,
				    locked->session);
		}
		if (!locked->is_seen) {
			check_found(c, FAMILY_LOCK, &key,
				    "session %016" PRIx64
				    " could not find its locks",
				    locked->session);
		}
	}
	return 0;
}
