/*
 * Writes a plan's edits, in the order of write_edits(). That function reads
 * nothing from the mount, and tracks the bytes and inodes that the edits would
 * use. order_edits() can thus try each strategy, and take the first that stays
 * within the limits. plan.h explains donors, receivers and holding (rule 4).
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/huffctl/plan/admit.h"
#include "fs/huffctl/plan/planner.h"
#include "store/base/check.h"
#include "store/format/history.h"

/* When the removals happen. */
enum strategy {
	ALL_AT_ONCE, /* One transaction, so order is no concern. */
	REMOVE_LAST,
	REMOVE_UNNEEDED_FIRST, /* First the extra files that are not donors. */
	/* Also removes the extra directories and the replaced files first. */
	REMOVE_ALL_FIRST,
	COPY_NOTHING, /* REMOVE_ALL_FIRST after reuse_without_copies(). */
};

struct usage {
	uint64_t bytes;
	uint64_t inodes;
};

struct order {
	struct planner *planner;
	struct plan_totals *totals;
	enum strategy strategy;
	int error;  /* The first error; emit() then writes no more. */
	bool joins; /* The next edit shares a transaction with the last one. */
	bool uploads;     /* Some file is too large for a transaction. */
	uint64_t holding; /* The inode of the holding directory, or 0. */
	struct usage usage;
	struct usage checked; /* The usage at the last group boundary. */
	struct usage peak; /* The highest usage at a boundary after growth. */
};

/* ---- One edit --------------------------------------------------------- */

/*
 * Updates the peak usage. Only growth counts, because a tree that is above a
 * limit must still be able to shrink.
 */
static void note_peak(struct order *o)
{
	if (o->usage.bytes > o->checked.bytes) {
		o->peak.bytes = MAX(o->peak.bytes, o->usage.bytes);
	}
	if (o->usage.inodes > o->checked.inodes) {
		o->peak.inodes = MAX(o->peak.inodes, o->usage.inodes);
	}
	o->checked = o->usage;
}

/*
 * Begins a group of edits that must share a transaction. A transaction may end
 * between two groups.
 */
static void begin_group(struct order *o)
{
	o->joins = false;
	if (o->strategy != ALL_AT_ONCE) {
		note_peak(o);
	}
}

static void add_bytes(struct order *o, uint64_t bytes)
{
	o->usage.bytes += bytes;
	o->totals->added_bytes += bytes;
}

static void release_bytes(struct order *o, uint64_t bytes)
{
	o->usage.bytes -= MIN(bytes, o->usage.bytes);
	o->totals->history_bytes += bytes;
}

static void release_contents(struct order *o, const struct old_file *old,
			     const char *path)
{
	const struct planner *p = o->planner;

	release_bytes(o, old->size);
	if (S_ISREG(old->attr.mode) && old->size > p->limits.file_bytes) {
		plan_note_file(&o->totals->unrestorable, path);
	}
}

static uint64_t add_inode(struct order *o, struct plan_edit *edit)
{
	o->usage.inodes++;
	edit->new_inode = ++o->totals->new_inodes;
	return PLAN_NEW_INODE | edit->new_inode;
}

static int check_step(struct planner *p, const struct plan_edit *edit)
{
	struct transaction_step step = edit->step;
	char target[COMMAND_TARGET_MAX];
	int rv = 0;

	step.guard = (struct transaction_guard){0};
	if (edit->is_upload) {
		step.op = TRANSACTION_REMOVE; /* Checks only the path. */
	} else if ((S_ISLNK(step.mode) ||
		    transaction_has(&step, TRANSACTION_HAS_FROM)) &&
		   step.value_len <= sizeof(target)) {
		rv = spool_read(
			p->plan.values, target,
			(struct spool_range){edit->offset, step.value_len});
		step.value = (const uint8_t *)target;
	}
	if (rv != 0) {
		return spool_explain(rv, &p->err);
	}
	return transaction_check_step(&step, &p->err);
}

/* Returns an edit of `path`, with a guard that expects `parent` and `ino`. */
static struct plan_edit edit_of(enum transaction_op op, const char *path,
				uint64_t parent, uint64_t ino)
{
	return (struct plan_edit){
		.step.op = op,
		.step.path = path[0] != '\0' ? path : ".",
		.step.guard.at = {parent,
				  ino != 0 ? ino : TRANSACTION_NO_INODE},
	};
}

static struct plan_edit edit_at(enum transaction_op op,
				const struct source_name *name)
{
	return edit_of(op, name->path,
		       name->parent != NULL ? name->parent->ino : 0, name->ino);
}

static void set_attributes(struct plan_edit *edit,
			   struct source_attributes attr)
{
	edit->step.mode = attr.mode;
	edit->step.uid = attr.uid;
	edit->step.gid = attr.gid;
	edit->step.mtime_ns = attr.mtime_ns;
}

static void set_value(struct plan_edit *edit, struct spool_range value)
{
	edit->offset = value.offset;
	edit->step.value_len = value.len;
}

/* Makes the edit fail while the file is locked, or if it has changed. */
static void guard_file(struct order *o, struct plan_edit *edit,
		       struct old_file *old)
{
	/*
	 * Only the first edit of a file compares its revision, because any edit
	 * changes the revision.
	 */
	if (old->revision != 0 && !old->is_touched &&
	    edit->step.guard.at.ino == old->ino) {
		edit->step.revision = old->revision;
	}
	old->is_touched = old->is_rechecked = true;
	edit->step.guard.is_unlocked = !o->planner->args->force;
}

static void emit(struct order *o, struct plan_edit *edit)
{
	struct planner *p = o->planner;
	struct transaction_step *step = &edit->step;
	const char *name = step->name != NULL ? step->name : "";

	step->path_len = strlen(step->path);
	step->name_len = strlen(name);
	edit->is_joined = o->joins;
	if (o->error == 0) {
		o->error = check_step(p, edit);
	}
	if (o->error != 0) {
		return;
	}
	o->joins = true;
	o->totals->edits++;
	o->totals->edit_bytes += transaction_step_size(step);
	o->totals->history_bytes += HISTORY_CHANGE_BYTES + step->path_len;
	if (fwrite(edit, offsetof(struct plan_edit, text), 1, p->plan.edits) !=
		    1 ||
	    fprintf(p->plan.edits, "%s%s", step->path, name) < 0) {
		o->error = spool_explain(-errno, &p->err);
	}
}

/* Emits a link or a move of `from`, whose guard expects `parent` and `ino`. */
static void emit_from(struct order *o, struct plan_edit *edit, const char *from,
		      uint64_t parent, uint64_t ino)
{
	struct planner *p = o->planner;
	struct spool_range value = {0};
	int rv = spool_append(&p->source.spool, from, strlen(from), &value);

	if (rv != 0 && o->error == 0) {
		o->error = spool_explain(rv, &p->err);
	}
	set_value(edit, value);
	edit->step.guard.from = (struct transaction_place){parent, ino};
	emit(o, edit);
}

static void reverse_moves(struct order *o)
{
	for (const struct move *m = o->planner->moves; m != NULL; m = m->next) {
		struct plan_edit edit =
			edit_of(TRANSACTION_MOVE, m->to, m->to_parent, 0);

		begin_group(o);
		guard_file(o, &edit, m->old);
		emit_from(o, &edit, m->from, m->from_parent, m->old->ino);
	}
}

/* ---- Removing --------------------------------------------------------- */

/* Checks rules 2 and 3 in plan.h when an edit removes or overwrites `old`. */
static void note_destruction(struct order *o, const struct plan_edit *edit,
			     const struct old_file *old)
{
	struct planner *p = o->planner;
	const char *path = edit->step.path;

	PLAN_ASSERT(p, path_is_within(path, p->source.dir) ||
			       plan_is_temporary(path));
	PLAN_ASSERT(p, edit->step.guard.at.ino == old->ino);
	o->totals->destroys = true;
}

/* Returns whether a receiver has yet to get the contents (plan.h, rule 4). */
static bool is_awaited(const struct old_file *old)
{
	return old->receiver != NULL && !old->receiver->is_written;
}

/* Accounts for an edit that takes a name from `old`. */
static void unlink_old(struct order *o, struct plan_edit *edit,
		       struct old_file *old)
{
	guard_file(o, edit, old);
	note_destruction(o, edit, old);
	if (--old->links_left == 0) {
		PLAN_ASSERT(o->planner, !is_awaited(old));
		o->usage.inodes--;
		release_bytes(o, old->xattr_bytes);
		release_contents(o, old, old->path);
	}
}

static void remove_old(struct order *o, struct old_file *old, const char *path,
		       uint64_t parent)
{
	struct plan_edit edit =
		edit_of(TRANSACTION_REMOVE, path, parent, old->ino);

	unlink_old(o, &edit, old);
	emit(o, &edit);
}

/* Frees the name for a new inode. */
static void vacate(struct order *o, struct source_name *name)
{
	if (name->ino != 0) {
		name->ino = 0;
		remove_old(o, name->old, name->path, name->parent->ino);
	}
}

enum removal { EARLY, LATE, BY_RENAME };

static enum removal removal_of(const struct order *o, const struct extra *extra)
{
	const struct old_file *old = extra->old;
	const bool keeps_donor = old->receiver != NULL && !old->is_held &&
				 old->path == extra->path;

	if (keeps_donor) {
		return old->moves ? BY_RENAME : LATE;
	}
	if (o->strategy == ALL_AT_ONCE || extra->stay == STAY_IN_WAY) {
		return EARLY;
	}
	/* Remove a directory late if it may still contain donors. */
	if (S_ISDIR(old->attr.mode) &&
	    (o->strategy < REMOVE_ALL_FIRST || extra->stay == STAY_HELD)) {
		return LATE;
	}
	return o->strategy == REMOVE_LAST ? LATE : EARLY;
}

static void remove_extras(struct order *o, enum removal when)
{
	struct planner *p = o->planner;
	const struct extra *extra;

	DL_FOREACH (p->extras, extra) {
		PLAN_ASSERT(p, p->source.deletes ||
				       plan_is_temporary(extra->path));
		begin_group(o);
		if (removal_of(o, extra) == when) {
			remove_old(o, extra->old, extra->path, extra->parent);
		}
	}
}

/* ---- Holding ---------------------------------------------------------- */

enum { HELD_PATH_MAX = 64 };

static void locate_held(const struct order *o, const struct old_file *old,
			char out[HELD_PATH_MAX])
{
	(void)snprintf(out, HELD_PATH_MAX, "%s/%" PRIu64,
		       o->planner->holding_path, old->ino);
}

/* Creates the holding directory with mode 0700, as donors may be private. */
static void make_holding(struct order *o)
{
	struct planner *p = o->planner;
	struct plan_edit edit =
		edit_of(TRANSACTION_MAKE, p->holding_path, STORE_ROOT_INO, 0);

	set_attributes(&edit, p->implied);
	edit.step.mode = S_IFDIR | 0700;
	o->holding = add_inode(o, &edit);
	emit(o, &edit);
}

/*
 * Links a donor into the holding directory if it would otherwise lose all its
 * names before its receiver is written.
 */
static void hold_donor(struct order *o, struct old_file *old)
{
	const bool goes_early =
		old->stay == STAY_IN_WAY ||
		(old->stay == STAY_EXTRA && o->strategy >= REMOVE_ALL_FIRST);
	char path[HELD_PATH_MAX];
	struct plan_edit edit;

	old->is_held = old->receiver != NULL && goes_early;
	if (!old->is_held) {
		return;
	}
	begin_group(o);
	if (o->holding == 0) {
		make_holding(o);
	}
	locate_held(o, old, path);
	edit = edit_of(TRANSACTION_LINK, path, o->holding, 0);
	guard_file(o, &edit, old);
	old->links_left++;
	emit_from(o, &edit, old->path, old->parent, old->ino);
}

/* Removes a donor from the holding directory once it has been copied. */
static void release_donor(struct order *o, struct old_file *old)
{
	char path[HELD_PATH_MAX];

	if (old->is_held && !old->moves) {
		begin_group(o);
		locate_held(o, old, path);
		remove_old(o, old, path, o->holding);
	}
}

/*
 * Removes the holding directory if this plan creates it. A leftover of an
 * earlier command is removed with the other extra names.
 */
static void remove_holding(struct order *o)
{
	struct plan_edit edit =
		edit_of(TRANSACTION_REMOVE, o->planner->holding_path,
			STORE_ROOT_INO, o->holding);

	if (o->holding != 0 && o->planner->holding == NULL) {
		begin_group(o);
		o->usage.inodes--;
		emit(o, &edit);
	}
}

/* ---- Making and changing ---------------------------------------------- */

bool order_fits(const struct source_name *name)
{
	struct plan_edit edit = edit_of(TRANSACTION_REMOVE, name->path, 0, 0);
	size_t size;

	/* Leave room for a removal of the old file before the edit. */
	edit.step.path_len = strlen(name->path);
	size = transaction_step_size(&edit.step);
	edit.step.op = TRANSACTION_MAKE;
	edit.step.value_len = name->file->value.len;
	return size + transaction_step_size(&edit.step) <= COMMAND_DATA_MAX;
}

static void emit_xattrs(struct order *o, const struct source_name *name)
{
	for (struct xattr_edit *x = name->xattr_edits; x != NULL; x = x->next) {
		struct plan_edit edit = edit_at(TRANSACTION_REMOVEXATTR, name);

		edit.step.name = x->name;
		release_bytes(o, x->old_bytes);
		if (x->wanted != NULL) {
			edit.step.op = TRANSACTION_SETXATTR;
			set_value(&edit, x->wanted->value);
			add_bytes(o, strlen(x->name) + x->wanted->value.len);
		}
		emit(o, &edit);
	}
}

static void emit_attributes(struct order *o, const struct source_name *name)
{
	struct plan_edit edit = edit_at(TRANSACTION_SETATTR, name);

	set_attributes(&edit, name->file->attr);
	emit(o, &edit);
}

static void add_contents(struct order *o, struct plan_edit *edit,
			 const struct source_name *name, uint64_t old_size)
{
	struct planner *p = o->planner;
	const struct source_file *file = name->file;

	PLAN_ASSERT(p, !file->is_missing);
	if (o->error == 0 && S_ISREG(file->attr.mode) &&
	    file->value.len > MAX(p->limits.file_bytes, old_size)) {
		o->error = admit_refuse_file(&p->source, name->path);
	}
	set_value(edit, file->value);
	add_bytes(o, file->value.len);
	o->totals->hole_bytes += file->hole_bytes;
	edit->tree = file->is_unread ? file->tree : 0;
	if (plan_copies_first(&p->plan, edit)) {
		edit->offset = o->totals->copied_bytes;
		o->totals->copied_bytes += file->value.len;
	}
}

/* Returns a move to the name, which replaces the file that is there. */
static struct plan_edit move_to(struct order *o, struct source_name *name)
{
	struct plan_edit edit;

	if (was_dir(name)) {
		vacate(o, name);
	}
	edit = edit_at(TRANSACTION_MOVE, name);
	if (name->ino != 0) {
		unlink_old(o, &edit, name->old);
	}
	return edit;
}

static void make_from_donor(struct order *o, struct source_name *name)
{
	struct old_file *donor = name->donor;
	char held[HELD_PATH_MAX];
	struct plan_edit edit;

	/* A rename between two links of one file would do nothing. */
	if (name->old == donor) {
		vacate(o, name);
	}
	edit = move_to(o, name);
	name->ino = donor->ino;
	o->totals->destroys = true;
	guard_file(o, &edit, donor);
	if (donor->is_held) {
		locate_held(o, donor, held);
		emit_from(o, &edit, held, o->holding, donor->ino);
	} else {
		emit_from(o, &edit, donor->path, donor->parent, donor->ino);
	}
	emit_attributes(o, name);
}

static void make_from_upload(struct order *o, struct source_name *name)
{
	const struct usage before = o->usage;
	struct plan_edit edit;

	/* For the peak, count the upload beside the file that it replaces. */
	o->usage.bytes += name->file->value.len;
	o->usage.inodes++;
	note_peak(o);
	o->usage = o->checked = before;

	edit = move_to(o, name);
	edit.is_upload = o->uploads = true;
	name->ino = add_inode(o, &edit);
	edit.step.guard.from =
		(struct transaction_place){STORE_ROOT_INO, name->ino};
	add_contents(o, &edit, name, 0);
	emit(o, &edit);
	emit_attributes(o, name);
}

static void make_in_transaction(struct order *o, struct source_name *name)
{
	struct plan_edit edit;

	vacate(o, name);
	edit = edit_at(TRANSACTION_MAKE, name);
	name->ino = add_inode(o, &edit);
	if (name->file != NULL) {
		set_attributes(&edit, name->file->attr);
		add_contents(o, &edit, name, 0);
	} else {
		set_attributes(&edit, o->planner->implied);
	}
	emit(o, &edit);
}

static void change_in_place(struct order *o, struct source_name *name)
{
	struct plan_edit edit = edit_at(TRANSACTION_SETATTR, name);
	struct old_file *old = name->old;

	set_attributes(&edit, name->file->attr);
	old->is_rechecked = true;
	if (!is_dir(name)) {
		guard_file(o, &edit, old);
	}
	if (name->action == ACTION_OVERWRITE) {
		edit.step.op = TRANSACTION_MAKE;
		note_destruction(o, &edit, old);
		release_contents(o, old, name->path);
		add_contents(o, &edit, name, old->size);
	}
	emit(o, &edit);
}

static void emit_file(struct order *o, struct source_name *name)
{
	if (name->action != ACTION_MAKE) {
		change_in_place(o, name);
	} else if (name->donor != NULL && name->donor->moves) {
		make_from_donor(o, name);
	} else if (name->file != NULL && S_ISREG(name->file->attr.mode) &&
		   !order_fits(name)) {
		make_from_upload(o, name);
	} else {
		make_in_transaction(o, name);
	}
	emit_xattrs(o, name);
	name->is_written = true;
}

/* Returns whether the name's old file is a donor, and yet to be overwritten. */
static bool is_pending_donor(const struct source_name *name)
{
	return name->action == ACTION_OVERWRITE &&
	       name->old->receiver != NULL && !name->is_written;
}

/* Frees the space of a file that is replaced or gets shorter. */
static void shrink(struct order *o, struct source_name *name)
{
	if (name->old == NULL || name->old->size == 0 ||
	    is_pending_donor(name)) {
		return;
	}
	if (name->action == ACTION_MAKE || compare_needs_link(name)) {
		vacate(o, name);
	} else if (name->action == ACTION_OVERWRITE &&
		   name->file->value.len < name->old->size) {
		emit_file(o, name);
	}
}

/*
 * Takes away the permissions that a directory's users lose. finish_dir() adds
 * those that they gain (plan.h, rule 7).
 */
static void restrict_dir(struct order *o, struct source_name *name)
{
	const struct access old = ACCESS_OF(name->old->attr);
	const struct access next = ACCESS_OF(name->file->attr);
	const struct access during = access_during_change(old, next);
	const bool changes_now = !access_equals(during, old);
	struct plan_edit edit = edit_at(TRANSACTION_SETATTR, name);

	/*
	 * An undo sets the final mode at once. If it were interrupted and
	 * repeated, it would mistake an interim mode for someone else's change.
	 */
	if (access_equals(during, next) ||
	    (changes_now && is_undo(o->planner))) {
		emit_file(o, name);
	} else if (changes_now) {
		set_attributes(&edit, name->file->attr);
		edit.step.mode = during.mode;
		emit(o, &edit);
	}
}

static void finish_dir(struct order *o, struct source_name *name)
{
	if (name->action == ACTION_SETATTR && !name->is_written) {
		emit_file(o, name);
	}
}

static void update(struct order *o, struct source_name *name)
{
	if (name->action == ACTION_NONE || name->is_written) {
		return;
	}
	if (name->action == ACTION_SETATTR && is_dir(name) &&
	    o->strategy != ALL_AT_ONCE) {
		restrict_dir(o, name);
		return;
	}
	if (is_pending_donor(name)) {
		return; /* overwrite_donors() writes it after the receiver. */
	}
	emit_file(o, name);
}

/*
 * Overwrites a donor after its receiver has been written. A receiver may be a
 * donor too, as in log -> log.1 -> log.2, so this works backwards from the end
 * of the chain. A cycle forms one transaction.
 */
static void overwrite_donors(struct order *o, struct source_name *start)
{
	struct source_name *name = start;
	bool is_cycle;

	if (!is_pending_donor(start)) {
		return;
	}
	while (name->old->receiver != start &&
	       is_pending_donor(name->old->receiver)) {
		name = name->old->receiver;
	}
	is_cycle = name->old->receiver == start;
	for (;; name = name->donor->rewriter) {
		if (!is_cycle) {
			PLAN_ASSERT(o->planner, !is_awaited(name->old));
			begin_group(o);
		}
		emit_file(o, name);
		if (name == start) {
			break;
		}
	}
}

static void add_link(struct order *o, struct source_name *name)
{
	const struct source_name *first;
	struct plan_edit edit;

	if (!compare_needs_link(name)) {
		return;
	}
	first = name->file->first;
	name->parent->entries_change = true;
	vacate(o, name);
	edit = edit_at(TRANSACTION_LINK, name);
	emit_from(o, &edit, first->path, first->parent->ino, first->ino);
}

static void set_dir_time(struct order *o, struct source_name *name)
{
	const bool had_temporary =
		name->parent == NULL && (o->uploads || o->holding != 0);

	if (name->file != NULL && is_dir(name) &&
	    (name->entries_change || had_temporary)) {
		emit_attributes(o, name);
	}
}

/* ---- The order -------------------------------------------------------- */

static void each_name(struct order *o,
		      void (*pass)(struct order *, struct source_name *))
{
	for (struct source_name *name = o->planner->source.names; name != NULL;
	     name = name->hh.next) {
		begin_group(o);
		pass(o, name);
	}
}

static void each_old(struct order *o,
		     void (*pass)(struct order *, struct old_file *))
{
	for (struct old_file *old = o->planner->old_files; old != NULL;
	     old = old->hh.next) {
		pass(o, old);
	}
}

static void write_edits(struct order *o)
{
	reverse_moves(o);
	each_old(o, hold_donor);
	remove_extras(o, EARLY);
	if (o->strategy >= REMOVE_ALL_FIRST) {
		each_name(o, shrink);
	}
	each_name(o, update);
	each_name(o, overwrite_donors);
	each_name(o, add_link);
	each_old(o, release_donor);
	remove_extras(o, LATE);
	remove_holding(o);
	each_name(o, finish_dir);
	if (!o->planner->source.is_absent && !o->planner->args->touches) {
		each_name(o, set_dir_time);
	}
	note_peak(o);
}

/* Discards the edits of the previous strategy, and writes them anew. */
static int try_order(struct order *o, struct planner *p, enum strategy strategy)
{
	const struct usage used = {(uint64_t)MAX(p->report.used_bytes, 0),
				   (uint64_t)MAX(p->report.used_inodes, 0)};
	struct source_name *name;
	struct old_file *old;

	*o = (struct order){
		.planner = p,
		.totals = &p->plan.totals,
		.strategy = strategy,
		.holding = p->holding != NULL ? p->holding->ino : 0,
		.usage = used,
		.checked = used,
	};
	p->plan.totals = (struct plan_totals){0};
	for (old = p->old_files; old != NULL; old = old->hh.next) {
		old->is_touched = false;
		old->links_left = old->links;
	}
	for (name = p->source.names; name != NULL; name = name->hh.next) {
		name->ino = name->old != NULL ? name->old->ino : 0;
		name->is_written = false;
	}
	if (fseeko(p->plan.edits, 0, SEEK_SET) != 0) {
		return spool_explain(-errno, &p->err);
	}
	write_edits(o);
	return o->error;
}

static bool is_within_limits(const struct order *o)
{
	const struct limits *limits = &o->planner->limits;

	return o->peak.bytes <= limits->bytes &&
	       o->peak.inodes <= limits->inodes;
}

static int refuse(const struct order *o)
{
	struct planner *p = o->planner;
	const bool is_quota = o->peak.bytes > p->limits.bytes;

	err_set(&p->err, ERR_EXIT_FAILURE,
		"not applied: the tree would reach %" PRIu64 " %s is %" PRIu64
		"; remove files or raise it with huffctl config set",
		is_quota ? o->peak.bytes : o->peak.inodes,
		is_quota ? "bytes, and --quota-bytes"
			 : "files, and --max-inodes",
		is_quota ? p->limits.bytes : p->limits.inodes);
	return -ENOSPC;
}

/* Gathers what a strategy needs beyond the previous one. */
static int prepare(struct order *o, enum strategy strategy)
{
	switch (strategy) {
	case REMOVE_LAST:
		return reuse_contents(o->planner);
	case REMOVE_UNNEEDED_FIRST:
		return compare_find_uploads(o->planner);
	case COPY_NOTHING:
		return reuse_without_copies(o->planner);
	default:
		return 0;
	}
}

int order_edits(struct planner *p)
{
	/*
	 * An undo must not remove files before it replaces them: after an
	 * interruption, it would mistake the vacant name for a later change.
	 */
	const enum strategy last =
		is_undo(p) ? REMOVE_UNNEEDED_FIRST : COPY_NOTHING;
	struct order o = {.planner = p};

	for (enum strategy s = ALL_AT_ONCE; s <= last; s++) {
		int rv = prepare(&o, s);

		if (rv == 0) {
			rv = try_order(&o, p, s);
		}
		if (rv == 0 && s == ALL_AT_ONCE && !plan_is_atomic(&p->plan)) {
			continue;
		}
		if (rv != 0 || is_within_limits(&o)) {
			return rv;
		}
	}
	return refuse(&o);
}
