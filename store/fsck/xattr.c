/*
 * Checks extended attributes. An inode's attributes directly follow its totals
 * record in key order, so they are counted one inode at a time.
 */
#include <inttypes.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { TOTALS_KEY_LEN = 8 };

/* Compares the counted attributes of the current inode with its totals. */
static void end_inode(struct fsck *f)
{
	const struct fsck_xattrs *x = &f->xattrs;
	struct key key;

	f->counts.bytes += x->seen.bytes;
	if (x->ino == 0 || x->is_corrupt) {
		return; /* No inode yet, or already reported. */
	}
	key_xattr(&key, x->ino, NULL, 0);
	if (!x->has_totals) {
		fsck_report(f, FAMILY_XATTR, &key, "missing");
	} else if (x->totals.n != x->seen.n ||
		   x->totals.list_len != x->seen.list_len ||
		   x->totals.bytes != x->seen.bytes) {
		fsck_report(f, FAMILY_XATTR, &key,
			    "says %" PRIu32 " attributes, a list of %" PRIu32
			    " and %" PRIu64 " bytes; there are %" PRIu32
			    ", %" PRIu32 " and %" PRIu64,
			    x->totals.n, x->totals.list_len, x->totals.bytes,
			    x->seen.n, x->seen.list_len, x->seen.bytes);
	}
}

static void begin_inode(struct fsck *f, const struct walk *r, uint64_t ino)
{
	end_inode(f);
	f->xattrs = (struct fsck_xattrs){.ino = ino};
	if (fsck_find_inode(f, ino) == NULL) {
		FSCK_REPORT(f, r, "there is no inode %" PRIu64, ino);
	}
}

static void check_totals(struct fsck *f, const struct walk *r)
{
	struct fsck_xattrs *x = &f->xattrs;

	x->has_totals = true;
	if (record_xattrs_decode(&x->totals, r->value, r->len) != 0) {
		x->is_corrupt = true;
		FSCK_REPORT(f, r, "corrupt");
	}
}

static void check_attribute(struct fsck *f, const struct walk *r)
{
	const char *name = (const char *)r->key.bytes + TOTALS_KEY_LEN;
	size_t name_len = r->key.len - TOTALS_KEY_LEN;
	const struct fsck_inode *inode = fsck_find_inode(f, f->xattrs.ino);
	struct fsck_xattrs *x = &f->xattrs;

	x->seen.n++;
	x->seen.list_len += (uint32_t)name_len + 1;
	x->seen.bytes += name_len + r->len;
	if (r->key_len != r->key.len ||
	    store_xattr_check(name, name_len) != 0 ||
	    memchr(name, '\0', name_len) != NULL) {
		FSCK_REPORT(f, r, "corrupt key");
	} else if (r->len > COMMAND_XATTR_MAX) {
		FSCK_REPORT(f, r, "corrupt: %zu bytes", r->len);
	} else if (inode != NULL && inode->mode != 0 &&
		   !store_xattr_allowed(inode->mode, name, name_len)) {
		FSCK_REPORT(f, r,
			    "inode %" PRIu64 " cannot have this attribute",
			    x->ino);
	}
}

static void check_xattr(struct fsck *f, const struct walk *r)
{
	uint64_t ino;

	if (r->key_len < TOTALS_KEY_LEN) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	if (ino != f->xattrs.ino) {
		begin_inode(f, r, ino);
	}
	if (r->key_len == TOTALS_KEY_LEN) {
		check_totals(f, r);
	} else {
		check_attribute(f, r);
	}
}

int fsck_xattrs(struct fsck *f)
{
	int rv = fsck_scan(f, FAMILY_XATTR, NULL, check_xattr);

	if (rv == 0) {
		end_inode(f);
	}
	return rv;
}
