/*
 * Implements known.h. Revisions show whether the kernel may have cached the
 * name that an event gave to an inode. Creating, linking or renaming an inode
 * raises its revision, so the name can be cached only if a reply has shown the
 * inode with at least the event's revision.
 */
#include "fs/inotify/known.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

void known_init(struct known *known, struct files *files)
{
	known->files = files;
	files->counts_all = true;
	cond_init(&known->getattr_ended);
}

void known_fini(struct known *known)
{
	cond_fini(&known->getattr_ended);
}

static struct known_inode *find(struct known *known, uint64_t ino)
	REQUIRES(known->files->lock)
{
	struct inode_ref *ref = refs_find(known->files, ino);

	return ref == NULL || ref->known.type == 0 ? NULL : &ref->known;
}

bool known_is_recent(const struct known *known, const struct inode *inode)
{
	return inode->revision > atomic_load(&known->replayed);
}

static void add(struct known *known, const struct inode *inode,
		struct known_use use) REQUIRES(known->files->lock)
{
	struct inode_ref *ref = refs_find(known->files, inode->ino);
	struct known_inode *record;

	/* The record exists: the kernel cannot forget this reference yet. */
	CHECK(ref != NULL);
	record = &ref->known;
	if (record->type == 0) {
		record->type = inode->mode & S_IFMT;
		record->first = inode->revision;
	} else if (S_ISDIR(inode->mode) && record->parent != inode->parent) {
		known->moved = MAX(known->moved, inode->revision);
	}
	record->parent = inode->parent;
	if (!use.by_number) {
		record->last = MAX(record->last, inode->revision);
	}
	if (use.held) {
		record->held = record->last;
	}
	if (use.parent != 0 && !use.by_helper) {
		record->looked_up_ms = clock_ms();
	}
	if (use.held || use.parent != 0) {
		record->nlink = inode->nlink;
	}
	refs_record(known->files, ref);
}

bool known_add(struct known *known, const struct inode *inode,
	       struct known_use use)
{
	bool repeats;

	mutex_lock(&known->files->lock);
	/*
	 * Refuse a LOOKUP of the hidden name, so that the kernel repeats it.
	 * Refuse the same thread only once, in case the helper has died.
	 */
	repeats = use.tid != known->hidden.repeated_tid &&
		  use.parent == known->hidden.parent &&
		  inode->ino == known->hidden.ino;
	if (repeats) {
		known->hidden.repeated_tid = use.tid;
	} else {
		add(known, inode, use);
	}
	mutex_unlock(&known->files->lock);
	return !repeats;
}

void known_hold(struct known *known, const struct inode *inode)
{
	struct known_inode *record;

	mutex_lock(&known->files->lock);
	record = find(known, inode->ino);
	if (record != NULL) {
		record->last = MAX(record->last, inode->revision);
		record->held = record->last;
		refs_record(known->files,
			    CONTAINER_OF(record, struct inode_ref, known));
	}
	mutex_unlock(&known->files->lock);
}

void known_note_getattr(struct known *known, uint64_t ino, bool is_answered)
{
	struct known_inode *record;

	mutex_lock(&known->files->lock);
	record = find(known, ino);
	if (record != NULL && S_ISREG(record->type)) {
		record->getattr_ms = is_answered ? 0 : clock_ms();
		record->getattrs += is_answered ? 1 : 0;
		cond_signal(&known->getattr_ended);
	}
	mutex_unlock(&known->files->lock);
}

void known_await_getattr(struct known *known, uint64_t ino)
{
	const struct known_inode *record;

	mutex_lock(&known->files->lock);
	record = find(known, ino);
	if (record != NULL && record->getattr_ms != 0) {
		const uint64_t until_ms = record->getattr_ms + KNOWN_GETATTR_MS;
		const unsigned getattrs = record->getattrs;

		while (record != NULL && record->getattrs == getattrs &&
		       cond_wait_until(&known->getattr_ended,
				       &known->files->lock, until_ms) == 0) {
			record = find(known, ino);
		}
	}
	mutex_unlock(&known->files->lock);
}

void known_note_watch(struct known *known, uint64_t ino)
{
	struct inode_ref *ref;

	mutex_lock(&known->files->lock);
	ref = refs_find(known->files, ino);
	if (ref != NULL) {
		ref->known.is_watched = true;
		refs_record(known->files, ref);
	}
	mutex_unlock(&known->files->lock);
}

void known_note_listing(struct known *known, uint64_t ino, bool is_open)
{
	struct inode_ref *ref;

	mutex_lock(&known->files->lock);
	ref = refs_find(known->files, ino);
	if (ref != NULL && atomic_load(&known->tracks_watches)) {
		ref->known.listings += is_open ? 1 : -1;
		refs_record(known->files, ref);
	}
	mutex_unlock(&known->files->lock);
}

bool known_may_be_watched(struct known *known, uint64_t ino)
{
	const struct inode_ref *ref;
	bool is_watched;

	mutex_lock(&known->files->lock);
	ref = refs_find(known->files, ino);
	is_watched = ref != NULL &&
		     (ref->known.is_watched || ref->known.listings != 0 ||
		      S_ISLNK(ref->known.type));
	mutex_unlock(&known->files->lock);
	return is_watched || !atomic_load(&known->tracks_watches);
}

uint32_t known_type(struct known *known, uint64_t ino)
{
	const struct known_inode *record;
	uint32_t type;

	mutex_lock(&known->files->lock);
	record = find(known, ino);
	type = record == NULL ? 0 : record->type;
	mutex_unlock(&known->files->lock);
	return ino == STORE_ROOT_INO ? S_IFDIR : type;
}

uint32_t known_nlink(struct known *known, const struct inode *inode)
{
	const struct known_inode *record;
	uint32_t nlink = inode->nlink;

	mutex_lock(&known->files->lock);
	record = find(known, inode->ino);
	if (record != NULL && nlink > 0 && !S_ISDIR(inode->mode)) {
		nlink = MAX(nlink, record->nlink);
	}
	mutex_unlock(&known->files->lock);
	return nlink;
}

size_t known_list(struct known *known, uint64_t **out)
{
	size_t n = 0;

	mutex_lock(&known->files->lock);
	*out = check_calloc(HASH_COUNT(known->files->refs) + 1, sizeof(**out));
	(*out)[n++] = STORE_ROOT_INO;
	for (const struct inode_ref *ref = known->files->refs; ref != NULL;
	     ref = ref->hh.next) {
		if (ref->known.type != 0) {
			(*out)[n++] = ref->ino;
		}
	}
	mutex_unlock(&known->files->lock);
	return n;
}

/*
 * Returns true if the name that the inode got at `revision` may be in use.
 * Mounts and working directories move along with a cached directory. A
 * directory therefore also counts as in use if it had another name before, or
 * if another directory may have moved into it.
 */
static bool is_held(const struct known *known, const struct known_inode *record,
		    uint64_t revision) REQUIRES(known->files->lock)
{
	return record->held >= revision ||
	       (S_ISDIR(record->type) &&
		(record->first < revision || known->moved >= revision));
}

/*
 * Returns true if a program has the file open, or may be about to open it. A
 * symbolic link is never busy, because programs open its target instead.
 */
static bool is_busy(const struct known_inode *record, bool is_open,
		    bool insists)
{
	const uint64_t quiet_ms = clock_ms() - record->looked_up_ms;

	if (S_ISLNK(record->type) || (insists && quiet_ms < KNOWN_POLLED_MS)) {
		return false;
	}
	return is_open || quiet_ms < KNOWN_QUIET_MS;
}

int known_hide(struct known *known, uint64_t parent, uint64_t ino,
	       uint64_t revision, bool is_open, bool insists)
{
	const struct known_inode *record;
	int rv = 0;

	mutex_lock(&known->files->lock);
	record = find(known, ino);
	if (record != NULL && record->last >= revision) {
		if (is_held(known, record, revision)) {
			rv = -EEXIST;
		} else if (is_busy(record, is_open, insists)) {
			rv = -EBUSY;
		} else {
			known->hidden.parent = parent;
			known->hidden.ino = ino;
			known->hidden.repeated_tid = -1;
		}
	}
	mutex_unlock(&known->files->lock);
	return rv;
}

void known_unhide(struct known *known)
{
	mutex_lock(&known->files->lock);
	known->hidden.ino = 0;
	mutex_unlock(&known->files->lock);
}
