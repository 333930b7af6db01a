/*
 * Writes the edits. It reads nothing from the mount, so it can try several
 * orders, and takes the first that stays within the limits.
 *
 *   reverse_moves()   renames files back, for an undo
 *   hold_donors()     links the needed contents that are in the way
 *   remove_early()    removes what is in the way, or whose space is needed
 *   shrink()          frees more space, as a last resort
 *   update()          makes, renames and changes the files
 *   update_donors()   overwrites the files whose contents were needed
 *   update_link()     gives files their other names
 *   remove_late()     removes the rest
 *   finish_dir()      sets the times of directories
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/huffctl/import/planner.h"
#include "store/base/check.h"
#include "store/format/history.h"
#include "store/format/version.h"

/* When the removals happen. */
enum strategy {
	ALL_AT_ONCE, /* One transaction needs no precautions. */
	REMOVE_LAST,
	REMOVE_UNNEEDED_FIRST, /* The extra files that are not donors. */
	/* Also the directories, and the files that others replace. */
	REMOVE_ALL_FIRST,
	COPY_NOTHING, /* The same, after reuse_without_copies(). */
};

struct usage {
	uint64_t bytes;
	uint64_t inodes;
};

struct order {
	struct planner *planner;
	struct plan_totals *totals;
	enum strategy strategy;
	bool joins; /* The next edit belongs to the previous one. */
	bool uploads;
	uint64_t holding; /* The inode of the holding directory, or 0. */
	struct usage usage;
	struct usage checked; /* At the last point between transactions. */
	struct usage peak;    /* Of those points at which it has grown. */
};

/* ---- One edit --------------------------------------------------------- */

static void check_usage(struct order *o)
{
	if (o->usage.bytes > o->checked.bytes) {
		o->peak.bytes = MAX(o->peak.bytes, o->usage.bytes);
	}
	if (o->usage.inodes > o->checked.inodes) {
		o->peak.inodes = MAX(o->peak.inodes, o->usage.inodes);
	}
	o->checked = o->usage;
}

/* A transaction may end here. */
static void begin_group(struct order *o)
{
	o->joins = false;
	if (o->strategy != ALL_AT_ONCE) {
		check_usage(o);
	}
}

static void add_bytes(struct order *o, uint64_t bytes)
{
	o->usage.bytes += bytes;
	o->totals->added_bytes += bytes;
}

static void lose_bytes(struct order *o, uint64_t bytes)
{
	o->usage.bytes -= MIN(bytes, o->usage.bytes);
	o->totals->history_bytes += bytes;
}

static void lose_contents(struct order *o, const struct old_file *old,
			  const char *path)
{
	const struct planner *p = o->planner;

	lose_bytes(o, old->size);
	if (S_ISREG(old->attr.mode) &&
	    (old->size > p->limits.file_bytes ||
	     (old->size > HISTORY_FILE_BYTES_MAX &&
	      p->plan.cluster_version < CLUSTER_VERSION_REMOVED_FILES))) {
		plan_note_file(&o->totals->unkept, path);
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
	rv = transaction_check_step(&step, &p->err);
	if (rv == 0 &&
	    transaction_step_version(&step) >
		    MAX(p->plan.cluster_version, CLUSTER_VERSION_EDITS)) {
		transaction_explain(
			&step,
			"more than 64 levels need cluster version 6; "
			"upgrade all members and run huffctl upgrade finish",
			&p->err);
		return -EOPNOTSUPP;
	}
	return rv;
}

/* Returns an edit of `path`, which must lead to `parent` and `ino`. */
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
static void touch(struct order *o, struct plan_edit *edit, struct old_file *old)
{
	/* Any edit of the file changes its revision. */
	if (old->revision != 0 && !old->is_touched &&
	    edit->step.guard.at.ino == old->ino) {
		edit->compares = true;
		edit->step.revision = old->revision;
	}
	old->is_touched = old->is_rechecked = true;
	edit->step.guard.is_unlocked = !o->planner->args->force;
}

static int emit(struct order *o, struct plan_edit *edit)
{
	struct planner *p = o->planner;
	struct transaction_step *step = &edit->step;
	const char *name = step->name != NULL ? step->name : "";
	int rv;

	step->path_len = strlen(step->path);
	step->name_len = strlen(name);
	edit->is_joined = o->joins;
	rv = check_step(p, edit);
	if (rv != 0) {
		return rv;
	}
	o->joins = true;
	o->totals->edits++;
	o->totals->edit_bytes += transaction_step_size(step);
	o->totals->history_bytes += HISTORY_CHANGE_BYTES + step->path_len;
	if (fwrite(edit, offsetof(struct plan_edit, text), 1, p->plan.edits) !=
		    1 ||
	    fprintf(p->plan.edits, "%s%s", step->path, name) < 0) {
		return spool_explain(-errno, &p->err);
	}
	return 0;
}

/* Emits a link or a move of the file at `from`. */
static int emit_from(struct order *o, struct plan_edit *edit, const char *from,
		     struct transaction_place place)
{
	struct spool_range value;
	int rv = spool_append(&o->planner->source.spool, from, strlen(from),
			      &value);

	if (rv != 0) {
		return spool_explain(rv, &o->planner->err);
	}
	set_value(edit, value);
	edit->step.guard.from = place;
	return emit(o, edit);
}

static int reverse_moves(struct order *o)
{
	int rv = 0;

	for (const struct move *m = o->planner->moves; rv == 0 && m != NULL;
	     m = m->next) {
		struct plan_edit edit =
			edit_of(TRANSACTION_MOVE, m->to, m->to_parent, 0);

		begin_group(o);
		touch(o, &edit, m->old);
		rv = emit_from(o, &edit, m->from,
			       (struct transaction_place){m->from_parent,
							  m->old->ino});
	}
	return rv;
}

/* ---- Removing --------------------------------------------------------- */

/* Accounts for an edit that takes a name from `old`. */
static void unlink_old(struct order *o, struct plan_edit *edit,
		       struct old_file *old)
{
	touch(o, edit, old);
	o->totals->destroys = true;
	if (--old->links_left == 0) {
		o->usage.inodes--;
		lose_bytes(o, old->xattr_bytes);
		lose_contents(o, old, old->path);
	}
}

static int remove_old(struct order *o, struct old_file *old, const char *path,
		      uint64_t parent)
{
	struct plan_edit edit =
		edit_of(TRANSACTION_REMOVE, path, parent, old->ino);

	unlink_old(o, &edit, old);
	return emit(o, &edit);
}

/* Frees the name for a new inode. */
static int vacate(struct order *o, struct source_name *name)
{
	if (name->ino == 0) {
		return 0;
	}
	name->ino = 0;
	return remove_old(o, name->old, name->path, name->parent->ino);
}

static bool has_needed_contents(const struct extra *extra)
{
	const struct old_file *old = extra->old;

	return old->receiver != NULL && !old->is_held &&
	       old->path == extra->path;
}

static bool goes_first(const struct order *o, const struct extra *extra)
{
	const struct old_file *old = extra->old;

	if (o->strategy == ALL_AT_ONCE || extra->stay == STAY_IN_WAY) {
		return true;
	}
	if (has_needed_contents(extra)) {
		return false;
	}
	if (S_ISDIR(old->attr.mode)) {
		return o->strategy >= REMOVE_ALL_FIRST &&
		       extra->stay != STAY_HELD;
	}
	return o->strategy != REMOVE_LAST;
}

static int remove_extras(struct order *o, bool is_first)
{
	const struct extra *extra;

	DL_FOREACH (o->planner->extras, extra) {
		struct old_file *old = extra->old;
		const bool is_moved = old->moves && has_needed_contents(extra);
		int rv = 0;

		begin_group(o);
		if (goes_first(o, extra) == is_first && !is_moved) {
			rv = remove_old(o, old, extra->path, extra->parent);
		}
		if (rv != 0) {
			return rv;
		}
	}
	return 0;
}

static int remove_early(struct order *o)
{
	return remove_extras(o, true);
}

static int remove_late(struct order *o)
{
	return remove_extras(o, false);
}

/* ---- Holding ---------------------------------------------------------- */

enum { HELD_PATH_MAX = 64 };

static void locate_held(const struct order *o, const struct old_file *old,
			char out[HELD_PATH_MAX])
{
	(void)snprintf(out, HELD_PATH_MAX, "%s/%" PRIu64,
		       o->planner->holding_path, old->ino);
}

/* Others may not enter it: the old path may have been closed to them. */
static int make_holding(struct order *o)
{
	struct planner *p = o->planner;
	struct plan_edit edit =
		edit_of(TRANSACTION_MAKE, p->holding_path, STORE_ROOT_INO, 0);

	set_attributes(&edit, p->implied);
	edit.step.mode = S_IFDIR | 0700;
	o->holding = add_inode(o, &edit);
	return emit(o, &edit);
}

static int hold(struct order *o, struct old_file *old)
{
	char path[HELD_PATH_MAX];
	struct plan_edit edit;
	int rv;

	begin_group(o);
	rv = o->holding == 0 ? make_holding(o) : 0;
	if (rv != 0) {
		return rv;
	}
	locate_held(o, old, path);
	edit = edit_of(TRANSACTION_LINK, path, o->holding, 0);
	touch(o, &edit, old);
	old->links_left++;
	return emit_from(o, &edit, old->path,
			 (struct transaction_place){old->parent, old->ino});
}

static int hold_donors(struct order *o)
{
	int rv = 0;

	for (struct old_file *old = o->planner->old_files;
	     rv == 0 && old != NULL; old = old->hh.next) {
		old->is_held = old->receiver != NULL &&
			       (old->stay == STAY_IN_WAY ||
				(old->stay == STAY_EXTRA &&
				 o->strategy >= REMOVE_ALL_FIRST));
		rv = old->is_held ? hold(o, old) : 0;
	}
	return rv;
}

/* Removes the donors that were held and copied. */
static int release_donors(struct order *o)
{
	char path[HELD_PATH_MAX];
	int rv = 0;

	for (struct old_file *old = o->planner->old_files;
	     rv == 0 && old != NULL; old = old->hh.next) {
		if (old->is_held && !old->moves) {
			begin_group(o);
			locate_held(o, old, path);
			rv = remove_old(o, old, path, o->holding);
		}
	}
	return rv;
}

/* One that existed before is among the extra names. */
static int remove_holding(struct order *o)
{
	struct plan_edit edit =
		edit_of(TRANSACTION_REMOVE, o->planner->holding_path,
			STORE_ROOT_INO, o->holding);

	if ((o->holding & PLAN_NEW_INODE) == 0) {
		return 0;
	}
	begin_group(o);
	o->usage.inodes--;
	return emit(o, &edit);
}

/* ---- Making and changing ---------------------------------------------- */

bool order_fits(const struct source_name *name)
{
	struct plan_edit edit = edit_of(TRANSACTION_REMOVE, name->path, 0, 0);
	size_t size;

	/* Leaves room for the removal that may precede it. */
	edit.step.path_len = strlen(name->path);
	size = transaction_step_size(&edit.step);
	edit.step.op = TRANSACTION_MAKE;
	edit.step.value_len = name->file->value.len;
	return size + transaction_step_size(&edit.step) <= COMMAND_DATA_MAX;
}

static int emit_xattrs(struct order *o, const struct source_name *name)
{
	int rv = 0;

	for (const struct xattr_edit *x = name->xattr_edits;
	     rv == 0 && x != NULL; x = x->next) {
		struct plan_edit edit =
			edit_at(x->wanted != NULL ? TRANSACTION_SETXATTR
						  : TRANSACTION_REMOVEXATTR,
				name);

		edit.step.name = x->name;
		lose_bytes(o, x->old_bytes);
		if (x->wanted != NULL) {
			set_value(&edit, x->wanted->value);
			add_bytes(o, strlen(x->name) + x->wanted->value.len);
		}
		rv = emit(o, &edit);
	}
	return rv;
}

static int emit_attributes(struct order *o, const struct source_name *name)
{
	struct plan_edit edit = edit_at(TRANSACTION_SETATTR, name);

	set_attributes(&edit, name->file->attr);
	return emit(o, &edit);
}

static int add_contents(struct order *o, struct plan_edit *edit,
			const struct source_name *name, uint64_t old_size)
{
	struct planner *p = o->planner;
	const struct source_file *file = name->file;

	if (S_ISREG(file->attr.mode) &&
	    file->value.len > MAX(p->limits.file_bytes, old_size)) {
		return source_fail(&p->source, name->path,
				   "the file is larger than --max-value-bytes; "
				   "raise it with huffctl config set");
	}
	set_value(edit, file->value);
	add_bytes(o, file->value.len);
	edit->tree = file->is_unread ? file->tree : 0;
	if (plan_copies_first(&p->plan, edit)) {
		edit->offset = o->totals->copied_bytes;
		o->totals->copied_bytes += file->value.len;
	}
	return 0;
}

/* Gives the name the inode of its donor, or of an upload. */
static int move_in(struct order *o, struct source_name *name)
{
	struct old_file *donor = name->donor;
	struct plan_edit edit;
	char held[HELD_PATH_MAX];
	const bool moves = donor != NULL && donor->moves;
	/* A rename between two links of one file would do nothing. */
	int rv = was_dir(name) || (moves && name->old == donor)
			 ? vacate(o, name)
			 : 0;
	const bool replaces = name->ino != 0;

	edit = edit_at(TRANSACTION_MOVE, name);
	edit.is_upload = !moves;
	if (rv == 0 && edit.is_upload) {
		name->ino = add_inode(o, &edit);
		edit.step.guard.from =
			(struct transaction_place){STORE_ROOT_INO, name->ino};
		rv = add_contents(o, &edit, name, 0);
	}
	if (rv != 0) {
		return rv;
	}
	if (replaces) {
		unlink_old(o, &edit, name->old);
	}
	if (!moves) {
		return emit(o, &edit);
	}
	name->ino = donor->ino;
	o->totals->destroys = true;
	touch(o, &edit, donor);
	locate_held(o, donor, held);
	return emit_from(o, &edit, donor->is_held ? held : donor->path,
			 (struct transaction_place){
				 donor->is_held ? o->holding : donor->parent,
				 donor->ino});
}

/* An upload takes its space while the file that it replaces still has its. */
static void count_upload(struct order *o, const struct source_name *name)
{
	const struct usage before = o->usage;

	o->uploads = true;
	o->usage.bytes += name->file->value.len;
	o->usage.inodes++;
	check_usage(o);
	o->usage = before;
	o->checked = before;
}

static int make(struct order *o, struct source_name *name)
{
	const struct source_file *file = name->file;
	const bool moves = name->donor != NULL && name->donor->moves;
	struct plan_edit edit;
	int rv;

	if (moves ||
	    (file != NULL && S_ISREG(file->attr.mode) && !order_fits(name))) {
		if (!moves) {
			count_upload(o, name);
		}
		rv = move_in(o, name);
		return rv != 0 ? rv : emit_attributes(o, name);
	}
	rv = vacate(o, name);
	edit = edit_at(TRANSACTION_MAKE, name);
	edit.compares = name->old == NULL;
	set_attributes(&edit, file != NULL ? file->attr : o->planner->implied);
	name->ino = add_inode(o, &edit);
	if (rv == 0 && file != NULL) {
		rv = add_contents(o, &edit, name, 0);
	}
	return rv != 0 ? rv : emit(o, &edit);
}

static int change(struct order *o, struct source_name *name)
{
	const bool overwrites = name->action == ACTION_OVERWRITE;
	struct plan_edit edit = edit_at(
		overwrites ? TRANSACTION_MAKE : TRANSACTION_SETATTR, name);
	struct old_file *old = name->old;
	int rv = 0;

	set_attributes(&edit, name->file->attr);
	old->is_rechecked = true;
	if (!is_dir(name)) {
		touch(o, &edit, old);
	}
	if (overwrites) {
		o->totals->destroys = true;
		lose_contents(o, old, name->path);
		rv = add_contents(o, &edit, name, old->size);
	}
	return rv != 0 ? rv : emit(o, &edit);
}

static int emit_file(struct order *o, struct source_name *name)
{
	int rv = name->action == ACTION_MAKE ? make(o, name) : change(o, name);

	name->is_visited = true;
	return rv != 0 ? rv : emit_xattrs(o, name);
}

static bool is_pending_donor(const struct source_name *name)
{
	return name->action == ACTION_OVERWRITE &&
	       name->old->receiver != NULL && !name->is_visited;
}

static int shrink(struct order *o, struct source_name *name)
{
	if (o->strategy < REMOVE_ALL_FIRST || name->old == NULL ||
	    name->old->size == 0) {
		return 0;
	}
	if (name->action == ACTION_MAKE || compare_needs_link(name)) {
		return vacate(o, name);
	}
	return name->action == ACTION_OVERWRITE && !is_pending_donor(name) &&
			       name->file->value.len < name->old->size
		       ? emit_file(o, name)
		       : 0;
}

static int update(struct order *o, struct source_name *name)
{
	return name->action == ACTION_NONE || name->is_visited ||
			       is_pending_donor(name)
		       ? 0
		       : emit_file(o, name);
}

/* Follows the receivers to the end of their chain, and works backwards. */
static int update_donors(struct order *o, struct source_name *start)
{
	struct source_name *name = start;
	bool is_cycle;
	int rv = 0;

	if (!is_pending_donor(start)) {
		return 0;
	}
	while (name->old->receiver != start &&
	       is_pending_donor(name->old->receiver)) {
		name = name->old->receiver;
	}
	is_cycle = name->old->receiver == start;
	for (; rv == 0 && !start->is_visited;
	     name = name->donor != NULL ? name->donor->rewriter : NULL) {
		if (!is_cycle) {
			begin_group(o);
		}
		rv = emit_file(o, name);
	}
	return rv;
}

static int update_link(struct order *o, struct source_name *name)
{
	const struct source_name *first;
	struct plan_edit edit;
	int rv;

	if (!compare_needs_link(name)) {
		return 0;
	}
	first = name->file->first;
	name->parent->is_touched = true;
	rv = vacate(o, name);
	edit = edit_at(TRANSACTION_LINK, name);
	return rv != 0 ? rv
		       : emit_from(o, &edit, first->path,
				   (struct transaction_place){
					   first->parent->ino, first->ino});
}

static int finish_dir(struct order *o, struct source_name *name)
{
	const struct planner *p = o->planner;
	const bool is_touched =
		name->is_touched ||
		(name->parent == NULL && (o->uploads || o->holding != 0));

	return is_touched && name->file != NULL && is_dir(name) &&
			       !p->source.is_absent && !p->args->touches
		       ? emit_attributes(o, name)
		       : 0;
}

/* ---- The order -------------------------------------------------------- */

static int run_pass(struct order *o,
		    int (*pass)(struct order *, struct source_name *))
{
	int rv = 0;

	for (struct source_name *name = o->planner->source.names;
	     rv == 0 && name != NULL; name = name->hh.next) {
		begin_group(o);
		rv = pass(o, name);
	}
	return rv;
}

static int reset(struct order *o, struct source_name *name)
{
	(void)o;
	name->ino = name->old != NULL ? name->old->ino : 0;
	name->is_visited = false;
	return 0;
}

static const struct {
	int (*once)(struct order *o);
	int (*for_each_name)(struct order *o, struct source_name *name);
} stages[] = {
	{.for_each_name = reset},
	{.once = reverse_moves},
	{.once = hold_donors},
	{.once = remove_early},
	{.for_each_name = shrink},
	{.for_each_name = update},
	{.for_each_name = update_donors},
	{.for_each_name = update_link},
	{.once = release_donors},
	{.once = remove_late},
	{.once = remove_holding},
	{.for_each_name = finish_dir},
};

static int try_order(struct order *o, struct planner *p, enum strategy strategy)
{
	const struct usage used = {(uint64_t)MAX(p->report.used_bytes, 0),
				   (uint64_t)MAX(p->report.used_inodes, 0)};
	int rv = 0;

	*o = (struct order){
		.planner = p,
		.totals = &p->plan.totals,
		.strategy = strategy,
		.holding = p->holding != NULL ? p->holding->ino : 0,
		.usage = used,
		.checked = used,
	};
	p->plan.totals = (struct plan_totals){0};
	for (struct old_file *old = p->old_files; old != NULL;
	     old = old->hh.next) {
		old->is_touched = false;
		old->links_left = old->links;
	}
	if (fseeko(p->plan.edits, 0, SEEK_SET) != 0) {
		return spool_explain(-errno, &p->err);
	}
	for (size_t i = 0; rv == 0 && i < ARRAY_SIZE(stages); i++) {
		rv = stages[i].once != NULL
			     ? stages[i].once(o)
			     : run_pass(o, stages[i].for_each_name);
	}
	check_usage(o);
	return rv;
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
	(void)run_pass(o, reset);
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
	/* A repeated undo would take a name that is vacant for changed. */
	const enum strategy last = p->request->choose != NULL
					   ? REMOVE_UNNEEDED_FIRST
					   : COPY_NOTHING;
	struct order o = {.planner = p};

	for (enum strategy s = ALL_AT_ONCE; s <= last; s++) {
		int rv = prepare(&o, s);

		rv = rv != 0 ? rv : try_order(&o, p, s);
		if (rv != 0 ||
		    (is_within_limits(&o) &&
		     (s != ALL_AT_ONCE || plan_is_atomic(&p->plan)))) {
			return rv;
		}
	}
	return refuse(&o);
}
