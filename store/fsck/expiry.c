/* Checks the records of expiring files against their inodes and sessions. */
#include <inttypes.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

static void check_owners(struct fsck *f, const struct walk *r,
			 const struct record_expiry *expiry)
{
	const struct fsck_inode *inode =
		fsck_find_inode(f, bytes_get_be64(r->key.bytes));

	if (inode == NULL) {
		FSCK_REPORT(f, r, "there is no such inode");
	} else if (inode->mode != 0 &&
		   (!S_ISREG(inode->mode) || inode->nlink != 1)) {
		FSCK_REPORT(f, r, "not a regular file with one link");
	}
	/*
	 * A restored tree has files of unknown sessions until its first session
	 * opens.
	 */
	if (expiry->session != 0 && f->sessions.n > 0 &&
	    !id_list_has(&f->sessions, expiry->session)) {
		FSCK_REPORT(f, r, "there is no session %016" PRIx64,
			    expiry->session);
	}
}

static void check_expiry(struct fsck *f, const struct walk *r)
{
	struct record_expiry expiry;

	if (r->key_len != sizeof(uint64_t)) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	if (record_expiry_decode(&expiry, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
		return;
	}
	if (f->has_state && expiry.renewed > f->state.index) {
		FSCK_REPORT(f, r,
			    "renewed by entry %" PRIu64
			    ", which was not applied",
			    expiry.renewed);
	}
	check_owners(f, r, &expiry);
}

int fsck_expiry(struct fsck *f)
{
	return fsck_scan(f, FAMILY_EXPIRY, NULL, check_expiry);
}
