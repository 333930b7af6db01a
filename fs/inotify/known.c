/*
 * The table of known inodes. Creating, linking or renaming an inode raises its
 * revision, so a reply with a revision at least that of the event is one that
 * may have cached the new name.
 */
#include "fs/inotify/known.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <uthash.h>

#include "store/base/check.h"

struct known_inode {
	UT_hash_handle hh;
	uint64_t ino;
	uint64_t lookups;
	uint64_t parent; /* Of a directory, in the last reply. */
	/* Its revisions in the first reply, the last, and the last held one. */
	uint64_t first;
	uint64_t last;
	uint64_t held;
	uint64_t looked_up_ms; /* By a program. */
	uint64_t getattr_ms;   /* The arrival of an unanswered one, or 0. */
	unsigned getattrs;     /* Counts the answered ones. */
	uint32_t type;
};

void known_init(struct known *known)
{
	mutex_init(&known->lock);
	cond_init(&known->getattr_ended);
}

static struct known_inode *find(struct known *known, uint64_t ino)
	REQUIRES(known->lock)
{
	struct known_inode *record;

	HASH_FIND(hh, known->by_ino, &ino, sizeof(ino), record);
	return record;
}

static void discard(struct known *known, struct known_inode *record)
	REQUIRES(known->lock)
{
	/* NOLINTNEXTLINE(*-analyzer-*): it misreads uthash's links. */
	HASH_DELETE(hh, known->by_ino, record);
	free(record);
}

void known_fini(struct known *known)
{
	mutex_lock(&known->lock);
	while (known->by_ino != NULL) {
		/* NOLINTNEXTLINE(*-analyzer-*): the head has advanced. */
		discard(known, known->by_ino);
	}
	mutex_unlock(&known->lock);
	cond_fini(&known->getattr_ended);
	mutex_fini(&known->lock);
}

bool known_is_recent(const struct known *known, const struct inode *inode)
{
	return inode->revision > atomic_load(&known->replayed);
}

static void add(struct known *known, const struct inode *inode,
		struct known_use use) REQUIRES(known->lock)
{
	struct known_inode *record = find(known, inode->ino);

	if (record == NULL) {
		record = check_calloc(1, sizeof(*record));
		record->ino = inode->ino;
		record->type = inode->mode & S_IFMT;
		record->first = inode->revision;
		HASH_ADD(hh, known->by_ino, ino, sizeof(record->ino), record);
	} else if (S_ISDIR(inode->mode) && record->parent != inode->parent) {
		known->moved = MAX(known->moved, inode->revision);
	}
	record->lookups++;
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
}

bool known_add(struct known *known, const struct inode *inode,
	       struct known_use use)
{
	bool repeats;

	mutex_lock(&known->lock);
	/* Only once, in case the helper has died. */
	repeats = use.tid != known->hidden.repeated_tid &&
		  use.parent == known->hidden.parent &&
		  inode->ino == known->hidden.ino;
	if (repeats) {
		known->hidden.repeated_tid = use.tid;
	} else {
		add(known, inode, use);
	}
	mutex_unlock(&known->lock);
	return !repeats;
}

void known_forget(struct known *known, uint64_t ino, uint64_t lookups)
{
	struct known_inode *record;

	mutex_lock(&known->lock);
	record = find(known, ino);
	if (record != NULL && record->lookups > lookups) {
		record->lookups -= lookups;
	} else if (record != NULL) {
		discard(known, record);
	}
	mutex_unlock(&known->lock);
}

void known_hold(struct known *known, const struct inode *inode)
{
	struct known_inode *record;

	mutex_lock(&known->lock);
	record = find(known, inode->ino);
	if (record != NULL) {
		record->last = MAX(record->last, inode->revision);
		record->held = record->last;
	}
	mutex_unlock(&known->lock);
}

void known_note_getattr(struct known *known, uint64_t ino, bool is_answered)
{
	struct known_inode *record;

	mutex_lock(&known->lock);
	record = find(known, ino);
	if (record != NULL && S_ISREG(record->type)) {
		record->getattr_ms = is_answered ? 0 : clock_ms();
		record->getattrs += is_answered ? 1 : 0;
		cond_signal(&known->getattr_ended);
	}
	mutex_unlock(&known->lock);
}

void known_await_getattr(struct known *known, uint64_t ino)
{
	const struct known_inode *record;

	mutex_lock(&known->lock);
	record = find(known, ino);
	if (record != NULL && record->getattr_ms != 0) {
		const uint64_t until_ms = record->getattr_ms + KNOWN_GETATTR_MS;
		const unsigned getattrs = record->getattrs;

		while (record != NULL && record->getattrs == getattrs &&
		       cond_wait_until(&known->getattr_ended, &known->lock,
				       until_ms) == 0) {
			record = find(known, ino);
		}
	}
	mutex_unlock(&known->lock);
}

uint32_t known_type(struct known *known, uint64_t ino)
{
	const struct known_inode *record;
	uint32_t type;

	mutex_lock(&known->lock);
	record = find(known, ino);
	type = record == NULL ? 0 : record->type;
	mutex_unlock(&known->lock);
	return ino == STORE_ROOT_INO ? S_IFDIR : type;
}

size_t known_list(struct known *known, uint64_t **out)
{
	size_t n = 0;

	mutex_lock(&known->lock);
	*out = check_calloc(HASH_COUNT(known->by_ino) + 1, sizeof(**out));
	(*out)[n++] = STORE_ROOT_INO;
	for (const struct known_inode *record = known->by_ino; record != NULL;
	     record = record->hh.next) {
		(*out)[n++] = record->ino;
	}
	mutex_unlock(&known->lock);
	return n;
}

/*
 * A cached directory keeps its mounts and working directories when it moves. So
 * it may be in use if it had another name before, or if another has moved in.
 */
static bool is_held(const struct known *known, const struct known_inode *record,
		    uint64_t revision) REQUIRES(known->lock)
{
	return record->held >= revision ||
	       (S_ISDIR(record->type) &&
		(record->first < revision || known->moved >= revision));
}

/* A program opens the target of a symbolic link, not the link. */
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

	mutex_lock(&known->lock);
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
	mutex_unlock(&known->lock);
	return rv;
}

void known_unhide(struct known *known)
{
	mutex_lock(&known->lock);
	known->hidden.ino = 0;
	mutex_unlock(&known->lock);
}
