/*
 * The check of inodes, names and contents. Thread: any but the loop.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/fsck/fsck_i.h"

enum { INODE_KEY_LEN = 8, BLOCK_KEY_LEN = 12, PERMISSION_BITS = 07777 };

/* ---- The table of inodes --------------------------------------------- */

static int compare_inodes(const void *a, const void *b)
{
	uint64_t x = ((const struct check_inode *)a)->ino;
	uint64_t y = ((const struct check_inode *)b)->ino;

	return x < y ? -1 : x > y;
}

struct check_inode *check_find_inode(struct check *c, uint64_t ino)
{
	const struct check_inode wanted = {.ino = ino};

	if (c->inodes_n == 0) {
		return NULL;
	}
	return bsearch(&wanted, c->inodes, c->inodes_n, sizeof(wanted),
		       compare_inodes);
}

static void found_inode(struct check *c, uint64_t ino, const char *problem)
{
	struct key key;

	key_inode(&key, ino);
	check_found(c, FAMILY_INODE, &key, "%s", problem);
}

/* A file may have a reserved number only after it was marked. */
static int check_mark(struct check *c, uint64_t ino)
{
	const struct check_range *range = check_find_range(c, ino);
	struct db_value marks;
	bool marked = false;
	struct key key;
	uint64_t nth;
	int rv;

	if (range == NULL) {
		return 0;
	}
	nth = ino - range->first;
	key_numbers(&key, range->first, nth);
	rv = store_get(c->store, c->view, FAMILY_SESSION, &key, &marks);
	if (rv == 0) {
		nth %= NUMBERS_PER_RECORD;
		/* That the marks are damaged is told of their record. */
		marked = marks.len != RECORD_NUMBERS_LEN ||
			 (marks.bytes[nth / 8] >> (nth % 8) & 1) != 0;
		db_value_free(&marks);
	} else if (rv != -ENOENT) {
		return rv;
	}
	if (!marked) {
		found_inode(c, ino,
			    "its number was reserved, and is not marked");
	}
	return 0;
}

/* What an inode says of itself. */
static void check_attributes(struct check *c, const struct inode *attr)
{
	struct key key;

	key_inode(&key, attr->ino);
	if ((attr->mode & ~(uint32_t)(S_IFMT | PERMISSION_BITS)) != 0) {
		check_found(c, FAMILY_INODE, &key, "mode %" PRIo32, attr->mode);
	}
	if (S_ISDIR(attr->mode) && attr->size != 0) {
		check_found(c, FAMILY_INODE, &key,
			    "a directory of %" PRIu64 " bytes", attr->size);
	}
	if (attr->size > STORE_VALUE_BYTES_LIMIT) {
		check_found(c, FAMILY_INODE, &key, "%" PRIu64 " bytes",
			    attr->size);
	}
	if (attr->ino == 0 ||
	    (c->has_state && attr->ino >= c->state.next_ino)) {
		check_found(c, FAMILY_INODE, &key,
			    "the next number is %" PRIu64, c->state.next_ino);
	}
	if (c->has_state && attr->change > c->state.index) {
		check_found(c, FAMILY_INODE, &key,
			    "changed by entry %" PRIu64
			    ", which was not applied",
			    attr->change);
	}
}

static void add_inode(struct check *c, const struct check_record *r)
{
	struct check_inode *inode;
	struct record_inode record;
	uint64_t ino;

	if (r->key_len != INODE_KEY_LEN) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	ino = bytes_get_be64(r->key.bytes);
	check_grow((void **)&c->inodes, c->inodes_n, &c->inodes_size,
		   sizeof(*inode));
	inode = &c->inodes[c->inodes_n++];
	*inode = (struct check_inode){.ino = ino};
	c->counts.inodes++;
	if (record_inode_decode(&record, ino, r->value, r->len) != 0) {
		check_found(c, r->family, &r->key, "damaged");
		return;
	}
	inode->mode = record.attr.mode;
	inode->nlink = record.attr.nlink;
	inode->parent = record.attr.parent;
	inode->size = record.attr.size;
	inode->names = record.names;
	c->counts.bytes += inode->size;
	check_attributes(c, &record.attr);
}

int check_inodes(struct check *c)
{
	int rv = check_walk(c, FAMILY_INODE, NULL, add_inode);
	size_t i;

	for (i = 0; rv == 0 && i < c->inodes_n; i++) {
		rv = check_mark(c, c->inodes[i].ino);
	}
	return rv;
}

/* ---- Names ----------------------------------------------------------- */

/* It leads from a directory to an inode; each is NULL if it does not exist. */
static void count_name(struct check *c, const struct check_record *r,
		       const struct record_dentry *dentry)
{
	uint64_t dir = bytes_get_be64(r->key.bytes);
	struct check_inode *parent = check_find_inode(c, dir);
	struct check_inode *child = check_find_inode(c, dentry->ino);

	if (parent == NULL) {
		check_found(c, r->family, &r->key,
			    "there is no inode %" PRIu64 " for the directory",
			    dir);
	} else if (parent->mode != 0 && !S_ISDIR(parent->mode)) {
		check_found(c, r->family, &r->key,
			    "inode %" PRIu64 " is not a directory", dir);
	} else {
		parent->seen_names++;
		parent->seen_dirs += dentry->type == S_IFDIR ? 1 : 0;
	}
	if (child == NULL) {
		check_found(c, r->family, &r->key, "there is no inode %" PRIu64,
			    dentry->ino);
		return;
	}
	child->seen_links++;
	if (child->mode == 0) {
		return;
	}
	if (dentry->type != (child->mode & S_IFMT)) {
		check_found(c, r->family, &r->key,
			    "type %" PRIo32 ", but inode %" PRIu64
			    " has type %" PRIo32,
			    dentry->type, dentry->ino, child->mode & S_IFMT);
	} else if (dentry->type == S_IFDIR && child->parent != dir) {
		check_found(c, r->family, &r->key,
			    "inode %" PRIu64 " has the parent %" PRIu64,
			    dentry->ino, child->parent);
	}
}

static void check_name(struct check *c, const struct check_record *r)
{
	struct record_dentry dentry;

	c->counts.names++;
	if (r->key_len != r->key.len || r->key.len < INODE_KEY_LEN ||
	    !command_is_name((const char *)r->key.bytes + INODE_KEY_LEN,
			     r->key.len - INODE_KEY_LEN)) {
		check_found(c, r->family, &r->key, "damaged key");
	} else if (record_dentry_decode(&dentry, r->value, r->len) != 0) {
		check_found(c, r->family, &r->key, "damaged");
	} else {
		count_name(c, r, &dentry);
	}
}

int check_names(struct check *c)
{
	return check_walk(c, FAMILY_DENTRY, NULL, check_name);
}

/* ---- Inodes without a name --------------------------------------------- */

static void check_one_nameless(struct check *c, const struct check_record *r)
{
	uint64_t ino = bytes_get_be64(r->key.bytes);
	struct record_inode inode;

	if (record_inode_decode(&inode, ino, r->value, r->len) != 0) {
		check_found(c, r->family, &r->key, "damaged");
	} else if (inode.attr.nlink != 0 || check_find_inode(c, ino) != NULL) {
		check_found(c, r->family, &r->key, "it has a name");
	}
}

int check_nameless(struct check *c)
{
	/* That all keys are of a number is known from the list. */
	return check_walk(c, FAMILY_NAMELESS, NULL, check_one_nameless);
}

/* ---- Contents -------------------------------------------------------- */

static void check_block(struct check *c, const struct check_record *r)
{
	const struct check_inode *inode;
	uint64_t offset;
	uint32_t block;
	uint64_t ino;

	c->counts.blocks++;
	if (r->key_len != BLOCK_KEY_LEN) {
		check_found(c, r->family, &r->key, "damaged key");
		return;
	}
	if (r->len == 0 || r->len > BLOCK_SIZE) {
		check_found(c, r->family, &r->key, "damaged: %zu bytes",
			    r->len);
	}
	ino = bytes_get_be64(r->key.bytes);
	memcpy(&block, r->key.bytes + INODE_KEY_LEN, sizeof(block));
	offset = (uint64_t)be32toh(block) * BLOCK_SIZE;
	inode = check_find_inode(c, ino);
	if (inode == NULL) {
		check_found(c, r->family, &r->key, "there is no inode %" PRIu64,
			    ino);
	} else if (inode->mode == 0) {
		return;
	} else if (!S_ISREG(inode->mode)) {
		check_found(c, r->family, &r->key,
			    "inode %" PRIu64 " is not a file", ino);
	} else if (inode->size <= INLINE_MAX) {
		check_found(c, r->family, &r->key,
			    "the inode holds all %" PRIu64 " bytes",
			    inode->size);
	} else if (offset + r->len > inode->size) {
		check_found(c, r->family, &r->key,
			    "ends at %" PRIu64 ", the file at %" PRIu64,
			    offset + r->len, inode->size);
	}
}

int check_blocks(struct check *c)
{
	return check_walk(c, FAMILY_DATA, NULL, check_block);
}

/* ---- What the inodes say of each other ------------------------------- */

static void check_dir(struct check *c, const struct check_inode *inode)
{
	bool is_root = inode->ino == STORE_ROOT_INO;
	struct key key;

	key_inode(&key, inode->ino);
	if (inode->names != inode->seen_names) {
		check_found(c, FAMILY_INODE, &key,
			    "says %" PRIu64 " names, has %" PRIu64,
			    inode->names, inode->seen_names);
	}
	if (inode->nlink != 2 + (uint64_t)inode->seen_dirs) {
		check_found(c, FAMILY_INODE, &key,
			    "%" PRIu32 " links, but %" PRIu32
			    " directories in it",
			    inode->nlink, inode->seen_dirs);
	}
	if (inode->seen_links != (is_root ? 0 : 1)) {
		check_found(c, FAMILY_INODE, &key,
			    "a directory with %" PRIu32 " names",
			    inode->seen_links);
	}
	if (is_root && inode->parent != STORE_ROOT_INO) {
		check_found(c, FAMILY_INODE, &key,
			    "the root has the parent %" PRIu64, inode->parent);
	}
}

static void check_file(struct check *c, const struct check_inode *inode)
{
	struct key key;

	key_inode(&key, inode->ino);
	if (inode->nlink != inode->seen_links) {
		check_found(c, FAMILY_INODE, &key,
			    "%" PRIu32 " links, but %" PRIu32 " names",
			    inode->nlink, inode->seen_links);
	} else if (inode->nlink == 0) {
		found_inode(c, inode->ino, "has no name");
	}
}

/*
 * Whether the directory hangs on the root: the parents are followed until
 * something is met of which that is known. That a parent is missing is told of
 * its name, or of its links.
 */
static void find_way(struct check *c, struct check_inode *start)
{
	struct check_inode *at = start;

	while (at != NULL && S_ISDIR(at->mode) && at->way == WAY_UNKNOWN &&
	       at->ino != STORE_ROOT_INO) {
		at->way = WAY_GOING;
		at = check_find_inode(c, at->parent);
	}
	if (at != NULL && at->way == WAY_GOING) {
		found_inode(c, at->ino, "is below itself");
	}
	for (at = start; at != NULL && at->way == WAY_GOING;
	     at = check_find_inode(c, at->parent)) {
		at->way = WAY_KNOWN;
	}
}

static void check_counters(struct check *c)
{
	struct key key;

	key_state(&key);
	if (!c->has_state) {
		if (!c->is_empty) {
			check_found(c, FAMILY_META, &key, "missing");
		}
		return;
	}
	if (c->state.bytes != c->counts.bytes) {
		check_found(c, FAMILY_META, &key,
			    "says %" PRIu64 " bytes, the files have %" PRIu64,
			    c->state.bytes, c->counts.bytes);
	}
	if (c->state.inodes != c->counts.inodes) {
		check_found(c, FAMILY_META, &key,
			    "says %" PRIu64 " inodes, there are %" PRIu64,
			    c->state.inodes, c->counts.inodes);
	}
}

int check_tree_end(struct check *c)
{
	struct check_inode *root = check_find_inode(c, STORE_ROOT_INO);
	size_t i;

	if (!c->is_empty &&
	    (root == NULL || (root->mode != 0 && !S_ISDIR(root->mode)))) {
		found_inode(c, STORE_ROOT_INO, "there is no root directory");
	}
	for (i = 0; i < c->inodes_n; i++) {
		struct check_inode *inode = &c->inodes[i];

		if (S_ISDIR(inode->mode)) {
			check_dir(c, inode);
			find_way(c, inode);
		} else if (inode->mode != 0) {
			check_file(c, inode);
		}
	}
	check_counters(c);
	return 0;
}
