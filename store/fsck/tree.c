/*
 * Checks inodes, directory entries and data blocks against each other, using an
 * in-memory table of all inodes.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { INODE_KEY_LEN = 8, BLOCK_KEY_LEN = 12, PERMISSION_BITS = 07777 };

/* ---- The table of inodes --------------------------------------------- */

struct fsck_inode *fsck_find_inode(struct fsck *f, uint64_t ino)
{
	if (f->inodes_n == 0) {
		return NULL;
	}
	return bsearch(&ino, f->inodes, f->inodes_n, sizeof(f->inodes[0]),
		       compare_ids);
}

static void report_inode(struct fsck *f, uint64_t ino, const char *problem)
{
	struct key key;

	key_inode(&key, ino);
	fsck_report(f, FAMILY_INODE, &key, "%s", problem);
}

/* Checks that an inode number from a reserved range is marked as used. */
static int check_ino_bitmap(struct fsck *f, uint64_t ino)
{
	const struct fsck_range *range = fsck_find_range(f, ino);
	struct db_value bitmap;
	bool marked = false;
	struct key key;
	uint64_t nth;
	int rv;

	if (range == NULL) {
		return 0;
	}
	nth = ino - range->first;
	key_ino_bitmap(&key, range->first, nth);
	rv = store_get(f->store, f->view, FAMILY_SESSION, &key, &bitmap);
	if (rv == 0) {
		nth %= INOS_PER_BITMAP;
		/* A corrupt bitmap is reported under its own key. */
		marked = bitmap.len != RECORD_INO_BITMAP_LEN ||
			 (bitmap.bytes[nth / 8] >> (nth % 8) & 1) != 0;
		db_value_free(&bitmap);
	} else if (rv != -ENOENT) {
		return rv;
	}
	if (!marked) {
		report_inode(f, ino, "reserved, but not marked as used");
	}
	return 0;
}

/* Checks that an inode's attributes are in range. */
static void check_attributes(struct fsck *f, const struct walk *r,
			     const struct inode *attr)
{
	if ((attr->mode & ~(uint32_t)(S_IFMT | PERMISSION_BITS)) != 0) {
		FSCK_REPORT(f, r, "mode %" PRIo32, attr->mode);
	}
	if (S_ISDIR(attr->mode) && attr->size != 0) {
		FSCK_REPORT(f, r, "a directory of %" PRIu64 " bytes",
			    attr->size);
	}
	if (attr->size > STORE_VALUE_BYTES_LIMIT) {
		FSCK_REPORT(f, r, "%" PRIu64 " bytes", attr->size);
	}
	if (attr->ino == 0 ||
	    (f->has_state && attr->ino >= f->state.next_ino)) {
		FSCK_REPORT(f, r, "the next free inode number is %" PRIu64,
			    f->state.next_ino);
	}
	if (f->has_state && attr->change > f->state.index) {
		FSCK_REPORT(f, r,
			    "changed by entry %" PRIu64
			    ", which was not applied",
			    attr->change);
	}
}

static void check_revision(struct fsck *f, const struct walk *r,
			   const struct record_inode *inode)
{
	if (inode->attr.revision > MAX(f->state.revision, inode->attr.ino)) {
		FSCK_REPORT(f, r,
			    "revision %" PRIu64 ", but the tree has %" PRIu64,
			    inode->attr.revision, f->state.revision);
	}
	if (inode->fence > f->state.fence) {
		FSCK_REPORT(f, r,
			    "fence %" PRIu64 ", but the counter is %" PRIu64,
			    inode->fence, f->state.fence);
	}
}

static void add_inode(struct fsck *f, const struct walk *r)
{
	struct fsck_inode *inode;
	struct record_inode record;
	uint64_t ino;

	if (r->key_len != INODE_KEY_LEN) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	check_grow((void **)&f->inodes, f->inodes_n, &f->inodes_size,
		   sizeof(*inode));
	inode = &f->inodes[f->inodes_n++];
	*inode = (struct fsck_inode){.ino = ino};
	f->counts.inodes++;
	if (record_inode_decode(&record, ino, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
		return;
	}
	inode->mode = record.attr.mode;
	inode->nlink = record.attr.nlink;
	inode->parent = record.attr.parent;
	inode->size = record.attr.size;
	inode->names = record.names;
	f->counts.bytes += inode->size;
	check_attributes(f, r, &record.attr);
	if (f->has_state) {
		check_revision(f, r, &record);
	}
}

int fsck_inodes(struct fsck *f)
{
	int rv = fsck_scan(f, FAMILY_INODE, NULL, add_inode);

	for (size_t i = 0; rv == 0 && i < f->inodes_n; i++) {
		rv = check_ino_bitmap(f, f->inodes[i].ino);
	}
	return rv;
}

/* ---- Directory entries ----------------------------------------------- */

/* Checks an entry against its directory and inode, and counts it in both. */
static void count_dentry(struct fsck *f, const struct walk *r,
			 const struct record_dentry *dentry)
{
	uint64_t dir = bytes_get_be64(r->key.bytes);
	struct fsck_inode *parent = fsck_find_inode(f, dir);
	struct fsck_inode *child = fsck_find_inode(f, dentry->ino);

	if (parent == NULL) {
		FSCK_REPORT(f, r,
			    "there is no inode %" PRIu64 " for the directory",
			    dir);
	} else if (parent->mode != 0 && !S_ISDIR(parent->mode)) {
		FSCK_REPORT(f, r, "inode %" PRIu64 " is not a directory", dir);
	} else {
		parent->seen_names++;
		parent->seen_dirs += dentry->type == S_IFDIR ? 1 : 0;
	}
	if (child == NULL) {
		FSCK_REPORT(f, r, "there is no inode %" PRIu64, dentry->ino);
		return;
	}
	child->seen_links++;
	if (child->mode == 0) {
		return;
	}
	if (dentry->type != (child->mode & S_IFMT)) {
		FSCK_REPORT(f, r,
			    "type %" PRIo32 ", but inode %" PRIu64
			    " has type %" PRIo32,
			    dentry->type, dentry->ino, child->mode & S_IFMT);
	} else if (dentry->type == S_IFDIR && child->parent != dir) {
		FSCK_REPORT(f, r, "inode %" PRIu64 " has the parent %" PRIu64,
			    dentry->ino, child->parent);
	}
}

static void check_dentry(struct fsck *f, const struct walk *r)
{
	struct record_dentry dentry;

	f->counts.names++;
	if (r->key_len != r->key.len || r->key.len < INODE_KEY_LEN ||
	    !command_is_name((const char *)r->key.bytes + INODE_KEY_LEN,
			     r->key.len - INODE_KEY_LEN)) {
		FSCK_REPORT(f, r, "corrupt key");
	} else if (record_dentry_decode(&dentry, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
	} else {
		count_dentry(f, r, &dentry);
	}
}

int fsck_dentries(struct fsck *f)
{
	return fsck_scan(f, FAMILY_DENTRY, NULL, check_dentry);
}

/* ---- Orphan inodes --------------------------------------------------- */

static void check_orphan(struct fsck *f, const struct walk *r)
{
	uint64_t ino = bytes_get_be64(r->key.bytes);
	struct record_inode inode;

	if (record_inode_decode(&inode, ino, r->value, r->len) != 0) {
		FSCK_REPORT(f, r, "corrupt");
	} else if (inode.attr.nlink != 0 || fsck_find_inode(f, ino) != NULL) {
		FSCK_REPORT(f, r, "the inode still has links");
	}
}

int fsck_orphans(struct fsck *f)
{
	/* orphan_list_read() has checked the key lengths. */
	return fsck_scan(f, FAMILY_ORPHAN, NULL, check_orphan);
}

/* ---- Contents -------------------------------------------------------- */

static void check_block(struct fsck *f, const struct walk *r)
{
	const struct fsck_inode *inode;
	uint64_t offset;
	uint64_t ino;

	f->counts.blocks++;
	if (r->key_len != BLOCK_KEY_LEN) {
		FSCK_REPORT(f, r, "corrupt key");
		return;
	}
	if (r->len == 0 || r->len > BLOCK_SIZE) {
		FSCK_REPORT(f, r, "corrupt: %zu bytes", r->len);
	}
	ino = bytes_get_be64(r->key.bytes);
	offset = (uint64_t)bytes_get_be32(r->key.bytes + 8) * BLOCK_SIZE;
	inode = fsck_find_inode(f, ino);
	if (inode == NULL) {
		FSCK_REPORT(f, r, "there is no inode %" PRIu64, ino);
	} else if (inode->mode == 0) {
		return;
	} else if (!S_ISREG(inode->mode)) {
		FSCK_REPORT(f, r, "inode %" PRIu64 " is not a file", ino);
	} else if (inode->size <= INLINE_MAX) {
		FSCK_REPORT(f, r, "the inode holds all %" PRIu64 " bytes",
			    inode->size);
	} else if (offset + r->len > inode->size) {
		FSCK_REPORT(f, r, "ends at %" PRIu64 ", the file at %" PRIu64,
			    offset + r->len, inode->size);
	}
}

int fsck_blocks(struct fsck *f)
{
	return fsck_scan(f, FAMILY_DATA, NULL, check_block);
}

/* ---- Counts and cycles ----------------------------------------------- */

static void check_dir(struct fsck *f, const struct fsck_inode *inode)
{
	bool is_root = inode->ino == STORE_ROOT_INO;
	struct key key;

	key_inode(&key, inode->ino);
	if (inode->names != inode->seen_names) {
		fsck_report(f, FAMILY_INODE, &key,
			    "says %" PRIu64 " names, has %" PRIu64,
			    inode->names, inode->seen_names);
	}
	if (inode->nlink != 2 + (uint64_t)inode->seen_dirs) {
		fsck_report(f, FAMILY_INODE, &key,
			    "%" PRIu32 " links, but %" PRIu32
			    " directories in it",
			    inode->nlink, inode->seen_dirs);
	}
	if (inode->seen_links != (is_root ? 0 : 1)) {
		fsck_report(f, FAMILY_INODE, &key,
			    "a directory with %" PRIu32 " names",
			    inode->seen_links);
	}
	if (is_root && inode->parent != STORE_ROOT_INO) {
		fsck_report(f, FAMILY_INODE, &key,
			    "the root has the parent %" PRIu64, inode->parent);
	}
}

static void check_file(struct fsck *f, const struct fsck_inode *inode)
{
	struct key key;

	key_inode(&key, inode->ino);
	if (inode->nlink != inode->seen_links) {
		fsck_report(f, FAMILY_INODE, &key,
			    "%" PRIu32 " links, but %" PRIu32 " names",
			    inode->nlink, inode->seen_links);
	} else if (inode->nlink == 0) {
		report_inode(f, inode->ino, "has no name");
	}
}

/*
 * Follows a directory's parents up to the root or an already visited directory,
 * and reports a cycle. A missing parent is reported by the other checks.
 */
static void check_no_cycle(struct fsck *f, struct fsck_inode *start)
{
	struct fsck_inode *at = start;

	while (at != NULL && S_ISDIR(at->mode) && at->visit == VISIT_NONE &&
	       at->ino != STORE_ROOT_INO) {
		at->visit = VISIT_ACTIVE;
		at = fsck_find_inode(f, at->parent);
	}
	if (at != NULL && at->visit == VISIT_ACTIVE) {
		report_inode(f, at->ino, "is its own ancestor");
	}
	for (at = start; at != NULL && at->visit == VISIT_ACTIVE;
	     at = fsck_find_inode(f, at->parent)) {
		at->visit = VISIT_DONE;
	}
}

static void check_counters(struct fsck *f)
{
	struct key key;

	key_state(&key);
	if (!f->has_state) {
		if (!f->is_empty) {
			fsck_report(f, FAMILY_META, &key, "missing");
		}
		return;
	}
	if (f->state.bytes != f->counts.bytes) {
		fsck_report(f, FAMILY_META, &key,
			    "says %" PRIu64 " bytes, the files have %" PRIu64,
			    f->state.bytes, f->counts.bytes);
	}
	if (f->state.inodes != f->counts.inodes) {
		fsck_report(f, FAMILY_META, &key,
			    "says %" PRIu64 " inodes, there are %" PRIu64,
			    f->state.inodes, f->counts.inodes);
	}
}

int fsck_tree_end(struct fsck *f)
{
	struct fsck_inode *root = fsck_find_inode(f, STORE_ROOT_INO);

	if (!f->is_empty &&
	    (root == NULL || (root->mode != 0 && !S_ISDIR(root->mode)))) {
		report_inode(f, STORE_ROOT_INO, "there is no root directory");
	}
	for (size_t i = 0; i < f->inodes_n; i++) {
		struct fsck_inode *inode = &f->inodes[i];

		if (S_ISDIR(inode->mode)) {
			check_dir(f, inode);
			check_no_cycle(f, inode);
		} else if (inode->mode != 0) {
			check_file(f, inode);
		}
	}
	check_counters(f);
	return 0;
}
