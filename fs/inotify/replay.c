/*
 * Turns changes into the inotify helper's calls; see replay.h. A watch on a
 * directory needs a call on the name in it, and a watch on a file needs a call
 * on that inode.
 */
#include "fs/inotify/replay.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include <utlist.h>

enum {
	BUSY_PAUSE_MS = 4,
	RESTART_PAUSE_MS = 50,
	/* The pauses between these failures double, and add up to 0.5 s. */
	FAILURES_MAX = 10,
};

int replay_init(struct replay *replay)
{
	mutex_init(&replay->lock);
	mutex_init(&replay->answers.lock);
	known_init(&replay->known, replay->answers.files);
	replay->answers.helper = &replay->helper;
	replay->answers.known = &replay->known;
	return helper_open(&replay->helper, CALLS_HELPER_NAME, replay->logger);
}

void replay_fini(struct replay *replay)
{
	known_fini(&replay->known);
	mutex_fini(&replay->answers.lock);
	mutex_fini(&replay->lock);
}

void replay_cancel(struct replay *replay)
{
	atomic_store(&replay->cancelled, true);
	helper_cancel(&replay->helper);
}

/* ---- Programs that are being executed --------------------------------- */

bool replay_delay_exec(struct replay *replay, struct request *r,
		       request_step step)
{
	bool delays;

	mutex_lock(&replay->lock);
	delays = replay->writing == r->ino;
	if (delays) {
		r->resume = step;
		LL_PREPEND(replay->delayed, &r->work);
	}
	mutex_unlock(&replay->lock);
	return delays;
}

/*
 * Sets the file that the helper opens for writing (0: none), and resumes the
 * OPENs that have waited.
 */
static void set_writing(struct replay *replay, uint64_t ino)
{
	struct work *delayed;
	struct work *work;
	struct work *tmp;

	mutex_lock(&replay->lock);
	replay->writing = ino;
	delayed = replay->delayed;
	replay->delayed = NULL;
	mutex_unlock(&replay->lock);
	LL_FOREACH_SAFE(delayed, work, tmp)
	{
		struct request *r = CONTAINER_OF(work, struct request, work);

		request_post(r, r->resume, 0);
	}
}

/* ---- One call --------------------------------------------------------- */

/* Returns true if a later change raises an event for the name instead. */
static bool is_obsolete(struct replay *replay, const struct change *change,
			enum call_action action)
{
	struct inode inode;
	int rv = answers_look_up(&replay->answers, change->parent, change->name,
				 &inode);

	if (rv == -ENOENT) {
		return !calls_adds_name(action) && !calls_removes_name(action);
	}
	return rv != 0 || inode.ino != change->ino ||
	       calls_removes_name(action);
}

/* Sets replay->path to a directory, or to a `name` in it. */
static int find_path(struct replay *replay, uint64_t dir, const char *name)
{
	char *path = replay->path;
	int rv = paths_find(replay->answers.files->store, dir, path + 1,
			    PATH_MAX - 1);
	size_t len;

	path[0] = '.';
	if (rv != 0 || name == NULL) {
		return rv;
	}
	len = strlen(path);
	return (size_t)snprintf(path + len, PATH_MAX - len, "/%s", name) <
			       PATH_MAX - len
		       ? 0
		       : -ENAMETOOLONG;
}

/*
 * Sets the call's target and its path, which stays empty for a target that is
 * reached by its number. Errors: -EALREADY if the call is obsolete.
 */
static int locate(struct replay *replay, const struct change *change,
		  struct call *call)
{
	int rv;

	replay->path[0] = '\0';
	if (change->parent != 0 && is_obsolete(replay, change, call->action)) {
		return -EALREADY;
	}
	if (calls_adds_name(call->action) || calls_removes_name(call->action)) {
		call->target = change->parent;
		call->target_type = S_IFDIR;
		call->name = change->name;
		rv = find_path(replay, change->parent, NULL);
		if (rv == -ENOENT) { /* The directory was deleted too. */
			replay->path[0] = '\0';
			return 0;
		}
		return rv;
	}
	if (change->parent != 0) {
		return find_path(replay, change->parent, change->name);
	}
	if (call->action == CALL_ATTRIB && S_ISDIR(change->type)) {
		rv = find_path(replay, change->ino, NULL);
		return rv == -ENOENT ? -EALREADY : rv;
	}
	return 0;
}

static int attempt(struct replay *replay, const struct change *change,
		   enum call_action action, bool insists)
{
	struct call call = {
		.action = action,
		.target = change->ino,
		.target_type = change->type,
		.path = replay->path,
		.name = "",
		.insists = insists,
		.needs_mount = atomic_load(&replay->needs_mount),
		.type = change->type,
		.ino = change->ino,
		.revision = change->revision,
	};
	int rv = locate(replay, change, &call);
	int refusal;

	if (rv != 0) {
		return rv;
	}
	/*
	 * An OPEN for execve(2) marks its handle and then checks `writing`.
	 * This function sets `writing` and then checks the handles, so at least
	 * one of the two sees the other.
	 */
	set_writing(replay, action == CALL_MODIFY ? call.target : 0);
	answers_begin(&replay->answers, &call);
	rv = action == CALL_MODIFY && files_have_handle(replay->answers.files,
							call.target, true)
		     ? -EBUSY
		     : calls_make(&replay->helper, replay->mountpoint,
				  replay->device, &call);
	refusal = answers_end(&replay->answers);
	set_writing(replay, 0);
	return rv == -EEXIST && refusal == -EBUSY ? -EBUSY : rv;
}

/* Returns true if a retry may help, because the path may have been outdated. */
static bool is_transient(enum call_action action, int error)
{
	if (calls_removes_name(action) && error == -EPERM) {
		/* Another user's file is still cached in a sticky directory. */
		return true;
	}
	return error == -EAGAIN || error == -ESTALE || error == -ENOENT ||
	       error == -ENOTDIR || error == -EISDIR || error == -ELOOP ||
	       error == -ENOMEM;
}

/* Returns true for the new name of a renamed file, link, FIFO or socket. */
static bool moves_file(const struct change *change)
{
	return change->op == EVENT_MOVED_TO && !S_ISDIR(change->type);
}

/* Returns false if the event is due but could not be raised. */
static bool raise_event(struct replay *replay, const struct change *change,
			enum call_action action)
{
	struct pollfd cancel = {.fd = replay->helper.cancel_fd,
				.events = POLLIN};
	const bool may_insist = moves_file(change) && calls_adds_name(action);
	unsigned busy_ms = 0;
	unsigned failures = 0;
	int rv = 0;

	while (!atomic_load(&replay->cancelled)) {
		const bool insists = may_insist && busy_ms >= KNOWN_POLLED_MS;

		rv = attempt(replay, change, action, insists);
		if (rv == -EBUSY &&
		    ((may_insist && !insists) ||
		     clock_ms() < change->read_ms + REPLAY_BUSY_MS)) {
			(void)poll(&cancel, 1, BUSY_PAUSE_MS);
			busy_ms += BUSY_PAUSE_MS;
		} else if (rv == -EPIPE) {
			/* Retry without limit: all events need the helper. */
			(void)poll(&cancel, 1, RESTART_PAUSE_MS);
		} else if (is_transient(action, rv) &&
			   failures < FAILURES_MAX) {
			(void)poll(&cancel, 1, (1 << failures++) / 2);
		} else {
			break;
		}
	}
	if (rv == 0 || rv == -EALREADY || rv == -EXDEV ||
	    atomic_load(&replay->cancelled)) {
		return true;
	}
	/*
	 * Log the loss only for the last resorts. After the other actions, the
	 * callers fall back on CALL_ATTRIB.
	 */
	if (action == CALL_ATTRIB || action == CALL_DELETE_SELF) {
		logger_event(replay->logger, LOGGER_WARNING, "inotify-lost",
			     "reason=\"%s\" inode=%" PRIu64,
			     rv == -ENODEV ? "the mount was moved or covered"
					   : strerror(-rv),
			     change->ino);
	}
	return false;
}

/* ---- Changes ---------------------------------------------------------- */

/*
 * Returns true if the kernel knows the inode. With -o cache, also invalidates
 * its attributes, so that they are current at the event. That never blocks.
 */
static bool refresh_if_known(struct replay *replay, uint64_t ino)
{
	if (known_type(&replay->known, ino) == 0) {
		return false;
	}
	if (replay->caches) {
		(void)fuse_lowlevel_notify_inval_inode(replay->session, ino, -1,
						       0);
	}
	return true;
}

void replay_unlinked(struct replay *replay, uint64_t ino)
{
	struct files *files = replay->answers.files;
	const struct change change = {.ino = ino,
				      .type = known_type(&replay->known, ino)};
	struct inode inode;
	int rv;

	if (change.type == 0 || files_get_provisional(files, ino, &inode)) {
		return;
	}
	rv = store_getattr(files->store, NULL, ino, &inode);
	if (rv == 0 && inode.nlink > 0) {
		(void)raise_event(replay, &change, CALL_ATTRIB);
	} else if (rv == 0 ||
		   (rv == -ENOENT && !files_have_handle(files, ino, false))) {
		(void)raise_event(replay, &change, CALL_DELETE_SELF);
	}
}

static void replay_written(struct replay *replay, const struct change *change)
{
	if (!S_ISREG(change->type) ||
	    !raise_event(replay, change, CALL_MODIFY)) {
		(void)raise_event(replay, change, CALL_ATTRIB);
	}
}

static void replay_created(struct replay *replay, const struct change *change)
{
	/*
	 * Do not hide the name that a local change gave to a known inode. It
	 * may be in use, and known.h does not track that for local changes.
	 */
	const bool may_hide = !change->is_local ||
			      known_type(&replay->known, change->ino) == 0;

	/*
	 * Raise IN_MOVED_TO first: a program that reacts to either event can
	 * prevent the other.
	 */
	if (may_hide && moves_file(change)) {
		(void)raise_event(replay, change, CALL_MOVE);
	}
	if (!may_hide || !raise_event(replay, change, CALL_CREATE) ||
	    S_ISREG(change->type)) {
		replay_written(replay, change);
	}
}

/*
 * If the inode has got its old name back, marks that name as in use, so that
 * replaying its later creation does not hide it. The kernel may have cached the
 * name all along, with mounts and open files.
 */
static void hold_if_back(struct replay *replay, const struct change *change)
{
	struct inode inode;

	if (answers_look_up(&replay->answers, change->parent, change->name,
			    &inode) == 0 &&
	    inode.ino == change->ino) {
		known_hold(&replay->known, &inode);
	}
}

static bool moves_directory(const struct change *change, enum event_op op)
{
	return change->op == op && S_ISDIR(change->type);
}

/*
 * Replays the loss of a name. For a renamed directory, the call on the inode
 * comes before the call on its old name. The kernel moves the directory when
 * the helper looks up its new name, and would otherwise drop it with the old
 * name.
 */
static void replay_deleted(struct replay *replay, const struct change *change,
			   bool in_parent)
{
	const bool moved = moves_directory(change, EVENT_MOVED_FROM);
	/*
	 * Report a renamed directory as deleted, because IN_MOVED_FROM would
	 * make programs drop their watches on it.
	 */
	const enum call_action action = change->op == EVENT_MOVED_FROM && !moved
						? CALL_MOVE_AWAY
						: CALL_DELETE;
	const struct change parent = {.ino = change->parent, .type = S_IFDIR};

	if (moved) {
		replay_unlinked(replay, change->ino);
	}
	if (in_parent && !raise_event(replay, change, action)) {
		(void)raise_event(replay, &parent, CALL_ATTRIB);
	}
	if (!moved) {
		replay_unlinked(replay, change->ino);
	}
	hold_if_back(replay, change);
}

/*
 * Returns true if the change must be replayed, which is mostly because of a
 * watch. But even without one, the kernel must learn that an inode which it
 * knows has lost a name. It then frees the inode, or moves a directory with its
 * mounts.
 */
static bool is_needed(struct known *known, const struct change *change)
{
	const bool loses_name = change->op == EVENT_DELETE ||
				change->op == EVENT_MOVED_FROM ||
				moves_directory(change, EVENT_MOVED_TO);

	return (loses_name && known_type(known, change->ino) != 0) ||
	       known_type(known, change->replaced) != 0 ||
	       known_may_be_watched(known, change->parent) ||
	       known_may_be_watched(known, change->ino);
}

static void replay_change(struct replay *replay, const struct change *change)
{
	const bool in_parent = refresh_if_known(replay, change->parent);
	const bool on_self = refresh_if_known(replay, change->ino);

	if (!is_needed(&replay->known, change)) {
		return;
	}
	switch (change->op) {
	case EVENT_CREATE:
	case EVENT_MOVED_TO:
		if (in_parent) {
			replay_created(replay, change);
		} else if (on_self && S_ISREG(change->type)) {
			replay_written(replay, change);
		}
		/*
		 * This comes last, when the kernel no longer has the replaced
		 * inode under the name.
		 */
		replay_unlinked(replay, change->replaced);
		break;
	case EVENT_DELETE:
	case EVENT_MOVED_FROM:
		replay_deleted(replay, change, in_parent);
		break;
	case EVENT_MODIFY:
		if (in_parent || on_self) {
			replay_written(replay, change);
		}
		break;
	default:
		if (in_parent || on_self) {
			(void)raise_event(replay, change, CALL_ATTRIB);
		}
	}
}

/*
 * Prepares for changes[i], which is replayed ahead of the earlier changes. If
 * one of those moved a directory away from the same name, this handles that
 * directory first. Otherwise the kernel would drop it with the name.
 */
static void vacate_name(struct replay *replay, const struct change *changes,
			size_t i)
{
	for (const struct change *c = changes; c < &changes[i]; c++) {
		if (moves_directory(c, EVENT_MOVED_FROM) &&
		    c->parent == changes[i].parent &&
		    strcmp(c->name, changes[i].name) == 0) {
			replay_unlinked(replay, c->ino);
			hold_if_back(replay, c);
		}
	}
}

void replay_directory_moves(struct replay *replay, const struct change *changes,
			    size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (moves_directory(&changes[i], EVENT_MOVED_TO)) {
			vacate_name(replay, changes, i);
			replay_change(replay, &changes[i]);
		}
	}
}

void replay_changes(struct replay *replay, const struct change *changes,
		    size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (!moves_directory(&changes[i], EVENT_MOVED_TO)) {
			replay_change(replay, &changes[i]);
		}
	}
}
