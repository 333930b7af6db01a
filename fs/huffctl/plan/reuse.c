/*
 * Finds files that the plan destroys (donors) whose contents another name needs
 * (receivers); see rule 4 in plan.h. It pairs them by inode in a revert, and
 * otherwise by size, hash and bytes. Each name has at most one donor, and each
 * donor one receiver.
 */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <xxhash.h>

#include "fs/huffctl/plan/planner.h"
#include "store/format/command.h"

/* The largest size of an edit without its path, name and value. */
enum { EDIT_BYTES = 64 };

/* An entry with this hash only records that some receiver has its size. */
enum { ANY_HASH = 0 };

/* The files that have equal contents. */
struct contents {
	uint64_t key[2];         /* The size and the hash. */
	struct old_file *donors; /* The donors that have no receiver yet. */
	bool has_donor;
	/* One receiver keeps the contents safe; more only save copying. */
	bool has_receiver;
	UT_hash_handle hh;
};

static struct contents *find(struct planner *p, uint64_t size, uint64_t hash,
			     bool adds)
{
	struct contents *contents;
	uint64_t key[2];

	memset(key, 0, sizeof(key)); /* uthash reads the key as bytes. */
	key[0] = size;
	key[1] = hash;
	HASH_FIND(hh, p->contents, key, sizeof(key), contents);
	if (contents == NULL && adds) {
		contents = source_allocate(&p->source, sizeof(*contents));
		memcpy(contents->key, key, sizeof(key));
		HASH_ADD(hh, p->contents, key, sizeof(key), contents);
	}
	return contents;
}

/*
 * Hashes the range, or what it can read of it; pair() compares all bytes
 * anyway. Never returns ANY_HASH.
 */
static uint64_t hash_of(const char *path, int fd, struct spool_range range)
{
	static char buf[COMMAND_DATA_MAX];
	uint64_t hash = 0;

	for (uint64_t at = 0; at < range.len; at += sizeof(buf)) {
		const uint64_t len = MIN(range.len - at, sizeof(buf));

		if (!present_read(
			    path, fd, buf,
			    (struct spool_range){range.offset + at, len})) {
			break;
		}
		hash = XXH3_64bits_withSeed(buf, len, hash);
	}
	return hash | 1;
}

static bool is_donor(const struct old_file *old)
{
	return S_ISREG(old->attr.mode) && old->size > 0 &&
	       old->receiver == NULL &&
	       (old->links_removed == old->links || old->rewriter != NULL);
}

static bool is_receiver(const struct source_name *name)
{
	return (name->action == ACTION_MAKE ||
		name->action == ACTION_OVERWRITE) &&
	       name->donor == NULL && name->file != NULL &&
	       S_ISREG(name->file->attr.mode) && name->file->value.len > 0;
}

/*
 * Returns whether `file` may take over the donor's inode. That is a risk,
 * because whoever has the donor open for writing could then change the new
 * file.
 */
static bool may_take(const struct source_file *file, const struct old_file *old)
{
	const struct source_attributes *attr = &file->attr;

	return file->past_ino == old->ino ||
	       (old->attr.uid == attr->uid &&
		((old->attr.mode & (S_IWGRP | S_IWOTH)) == 0 ||
		 (old->attr.mode == attr->mode && old->attr.gid == attr->gid)));
}

static int move_if_possible(struct planner *p, struct source_name *name)
{
	struct old_file *old = name->donor;

	old->moves = name->action == ACTION_MAKE && old->rewriter == NULL &&
		     may_take(name->file, old);
	return old->moves ? present_compare_xattrs(p, name, old->path) : 0;
}

static int pair(struct planner *p, struct source_name *name,
		struct old_file *old)
{
	int rv;

	/* Skip a donor that expires: it cannot be linked, and goes anyway. */
	if (source_expires(cursor_enter(&p->present, old->path))) {
		return 0;
	}
	rv = present_has_value(p, name, old, old->path);
	if (rv <= 0) {
		return rv;
	}
	name->donor = old;
	old->receiver = name;
	return move_if_possible(p, name);
}

/* In a revert, pairs a name with the file that had it and was only renamed. */
static int match_inode(struct planner *p, struct source_name *name)
{
	struct old_file *old;
	int rv = 0;

	if (!is_receiver(name)) {
		return 0;
	}
	old = present_known(p, name->file->past_ino);
	if (old != NULL && old != name->old && is_donor(old)) {
		rv = pair(p, name, old);
	}
	if (name->donor == NULL) {
		(void)find(p, name->file->value.len, ANY_HASH, true);
	}
	return rv;
}

static void index_donor(struct planner *p, struct old_file *old)
{
	struct contents *of_size = find(p, old->size, ANY_HASH, false);
	struct contents *contents;
	int fd;

	if (of_size == NULL) {
		return;
	}
	fd = present_open_file(p, old->path);
	contents =
		find(p, old->size,
		     hash_of(old->path, fd, (struct spool_range){0, old->size}),
		     true);
	(void)close(fd);
	/* An overwritten donor cannot be renamed, so it is a last resort. */
	if (old->rewriter == NULL || !contents->has_donor) {
		old->next_donor = contents->donors;
		contents->donors = old;
	}
	contents->has_donor = true;
	of_size->has_donor = true;
}

static int match_contents(struct planner *p, struct source_name *name)
{
	const struct source_file *file = name->file;
	struct contents *contents;
	struct old_file *old;
	int fd;
	int rv;

	if (!is_receiver(name) ||
	    !find(p, file->value.len, ANY_HASH, true)->has_donor) {
		return 0;
	}
	fd = source_open(&p->source, name->file, name->path);
	if (fd < 0) {
		return fd;
	}
	contents = find(p, file->value.len,
			hash_of(name->path, fd, file->value), false);
	(void)close(fd);
	if (contents == NULL || contents->donors == NULL ||
	    (contents->has_receiver && name->action != ACTION_MAKE)) {
		return 0;
	}
	old = contents->donors;
	contents->donors = old->next_donor;
	rv = pair(p, name, old);
	contents->has_receiver |= name->donor != NULL;
	return rv;
}

/* Replaces a file instead of overwriting it. `name` may be NULL. */
static int replace(struct planner *p, struct source_name *name)
{
	int rv;

	if (name == NULL || name->action != ACTION_OVERWRITE) {
		return 0;
	}
	name->action = ACTION_MAKE;
	name->is_modified = true;
	name->parent->entries_change = true;
	name->old->rewriter = NULL;
	rv = present_note_removal(p, name->old, name->path,
				  name->parent->old->ino, STAY_IN_WAY);
	return rv != 0 ? rv : present_compare_xattrs(p, name, NULL);
}

static int rename_donor(struct planner *p, struct source_name *name)
{
	int rv;

	if (name->donor == NULL) {
		return 0;
	}
	rv = replace(p, name);
	if (rv == 0) {
		rv = replace(p, name->donor->rewriter);
	}
	return rv != 0 ? rv : move_if_possible(p, name);
}

int reuse_without_copies(struct planner *p)
{
	return plan_each_name(p, rename_donor);
}

/*
 * Files that overwrite each other in a cycle must do so in one transaction. If
 * they do not fit, they are renamed instead.
 */
static int break_cycle(struct planner *p, struct source_name *start)
{
	struct source_name *name = start;
	uint64_t bytes = 0;
	uint64_t edits = 0;
	int rv;

	while (name != NULL && name->action == ACTION_OVERWRITE &&
	       !name->is_cycle_checked) {
		const size_t edit_bytes = EDIT_BYTES + strlen(name->path);

		name->is_cycle_checked = true;
		edits++;
		bytes += edit_bytes + name->file->value.len;
		for (const struct xattr_edit *x = name->xattr_edits; x != NULL;
		     x = x->next) {
			edits++;
			bytes += edit_bytes + strlen(x->name) +
				 (x->wanted != NULL ? x->wanted->value.len : 0);
		}
		name = name->old->receiver;
	}
	/* In a cluster without guards, half of the steps are comparisons. */
	if (name != start ||
	    (edits <= TRANSACTION_STEPS_MAX / 2 && bytes <= COMMAND_DATA_MAX)) {
		return 0;
	}
	do {
		rv = rename_donor(p, name);
		name = name->old->receiver;
	} while (rv == 0 && name != start);
	return rv;
}

static void index_donors(struct planner *p, bool overwritten)
{
	for (struct old_file *old = p->old_files; old != NULL;
	     old = old->hh.next) {
		if (is_donor(old) && (old->rewriter != NULL) == overwritten) {
			index_donor(p, old);
		}
	}
}

int reuse_contents(struct planner *p)
{
	int rv = plan_each_name(p, match_inode);

	if (rv == 0) {
		index_donors(p, false);
		index_donors(p, true);
		rv = plan_each_name(p, match_contents);
	}
	return rv != 0 ? rv : plan_each_name(p, break_cycle);
}
