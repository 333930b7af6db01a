/* Checks the name index against the directory entries. */
#include <errno.h>
#include <inttypes.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { INO_LEN = 8 };

/* Checks that `name` is a directory entry of the inode. */
static int check_dentry(struct fsck *f, const struct walk *r, uint64_t ino,
			const struct record_name *name)
{
	struct record_dentry dentry = {0};
	struct db_value value;
	struct key key;
	int rv;

	key_dentry(&key, name->parent, name->bytes, name->len);
	rv = store_get(f->store, f->view, FAMILY_DENTRY, &key, &value);
	if (rv == 0) {
		if (record_dentry_decode(&dentry, value.bytes, value.len) !=
		    0) {
			dentry.ino = ino; /* fsck_dentries() has reported it. */
		}
		db_value_free(&value);
	} else if (rv != -ENOENT) {
		return rv;
	}
	if (dentry.ino != ino) {
		FSCK_REPORT(f, r, "the inode has no such directory entry");
	}
	return 0;
}

/* `primary` holds the last primary name, encoded as a further name's key. */
static int check_record(struct fsck *f, const struct walk *r,
			struct key *primary)
{
	const bool is_primary = r->key_len == INO_LEN;
	struct fsck_inode *inode;
	struct record_name name;
	uint64_t ino;
	int rv;

	if (r->key_len < INO_LEN || r->key_len != r->key.len) {
		FSCK_REPORT(f, r, "corrupt key");
		return 0;
	}
	ino = bytes_get_be64(r->key.bytes);
	inode = fsck_find_inode(f, ino);
	if (inode != NULL) {
		inode->seen_indexed++;
		inode->has_primary |= is_primary;
	}
	rv = is_primary ? record_name_decode(&name, r->value, r->len)
			: record_name_decode(&name, r->key.bytes + INO_LEN,
					     r->key.len - INO_LEN);
	if (rv != 0 || (!is_primary && r->len > 0)) {
		FSCK_REPORT(f, r, "corrupt");
		return 0;
	}
	if (is_primary) {
		key_further_name(primary, ino, &name);
	} else if (key_compare(primary, &r->key) == 0) {
		FSCK_REPORT(f, r, "repeats the primary name");
	}
	return check_dentry(f, r, ino, &name);
}

static void check_count(struct fsck *f, const struct fsck_inode *inode)
{
	struct key key;

	key_inode(&key, inode->ino);
	if (inode->seen_links > 0 && !inode->has_primary) {
		fsck_report(f, FAMILY_NAME, &key, "missing");
	} else if (inode->seen_indexed < inode->seen_links) {
		fsck_report(f, FAMILY_INODE, &key,
			    "%" PRIu32 " names, but %" PRIu32 " in the index",
			    inode->seen_links, inode->seen_indexed);
	}
}

int fsck_names(struct fsck *f)
{
	struct key primary = {.len = 0};
	struct walk walk;
	int rv;

	if (f->state.revision == 0) {
		return 0; /* There is no index yet. */
	}
	walk_begin(&walk, f->store, f->view, FAMILY_NAME, NULL);
	while ((rv = walk_next(&walk)) > 0) {
		rv = check_record(f, &walk, &primary);
		if (rv != 0) {
			break;
		}
	}
	walk_end(&walk);
	for (size_t i = 0; rv == 0 && i < f->inodes_n; i++) {
		check_count(f, &f->inodes[i]);
	}
	return rv;
}
