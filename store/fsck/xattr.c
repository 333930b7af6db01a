/*
 * The check of extended attributes. Those of an inode follow each other, after
 * the record of their totals: so one inode at a time is counted.
 *
 * Thread: any but the loop.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { TOTALS_KEY_LEN = 8 };

/* All records of the inode were seen. */
static void end_inode(struct check *c)
{
	const struct check_xattrs *x = &c->xattrs;
	struct key key;

	c->counts.bytes += x->seen.bytes;
	if (x->ino == 0 || x->is_damaged) {
		return; /* There was none; or that was told. */
	}
	key_xattr(&key, x->ino, NULL, 0);
	if (!x->has_totals) {
		check_found(c, FAMILY_XATTR, &key, "missing");
	} else if (x->totals.n != x->seen.n ||
		   x->totals.list_len != x->seen.list_len ||
		   x->totals.bytes != x->seen.bytes) {
		check_found(c, FAMILY_XATTR, &key,
			    "says %" PRIu32 " attributes, a list of %" PRIu32
			    " and %" PRIu64 " bytes; there are %" PRIu32
			    ", %" PRIu32 " and %" PRIu64,
			    x->totals.n, x->totals.list_len, x->totals.bytes,
			    x->seen.n, x->seen.list_len, x->seen.bytes);
	}
}

static void begin_inode(struct check *c, const struct check_record *r,
			uint64_t ino)
{
	end_inode(c);
	c->xattrs = (struct check_xattrs){.ino = ino};
	if (check_find_inode(c, ino) == NULL) {
		check_found(c, r->family, &r->key, "there is no inode %" PRIu64,
			    ino);
	}
}

static void check_totals(struct check *c, const struct check_record *r)
{
	struct check_xattrs *x = &c->xattrs;

	x->has_totals = true;
	if (record_xattrs_decode(&x->totals, r->value, r->len) != 0) {
		x->is_damaged = true;
		check_found(c, r->family, &r->key, "damaged");
	}
}

static void check_attribute(struct check *c, const struct check_record *r)
{
	const char *name = (const char *)r->key.bytes + TOTALS_KEY_LEN;
	size_t name_len = r->key.len - TOTALS_KEY_LEN;
	const struct check_inode *inode = check_find_inode(c, c->xattrs.ino);
	struct check_xattrs *x = &c->xattrs;

	x->seen.n++;
	x->seen.list_len += (uint32_t)name_len + 1;
	x->seen.bytes += name_len + r->len;
	if (r->key_len != r->key.len ||
	    store_xattr_check(name, name_len) != 0 ||
	    memchr(name, '\0', name_len) != NULL) {
		check_found(c, r->family, &r->key, "damaged key");
	} else if (r->len > COMMAND_XATTR_MAX) {
		check_found(c, r->family, &r->key, "damaged: %zu bytes",
			    r->len);
	} else if (inode != NULL && inode->mode != 0 &&
		   !store_xattr_fits(inode->mode, name, name_len)) {
		check_found(c, r->family, &r->key,
			    "inode %" PRIu64 " can have none", x->ino);
	}
}

static void check_xattr(struct check *c, const struct check_record *r)
{
	uint64_t ino;

	if (r->key_len < TOTALS_KEY_LEN) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	if (ino != c->xattrs.ino) {
		begin_inode(c, r, ino);
	}
	if (r->key_len == TOTALS_KEY_LEN) {
		check_totals(c, r);
	} else {
		check_attribute(c, r);
	}
}

int check_xattrs(struct check *c)
{
	int rv = check_walk(c, FAMILY_XATTR, NULL, check_xattr);

	if (rv == 0) {
		end_inode(c);
	}
	return rv;
}
