/*
 * Names the holders of locks on the files that a plan touches. A lock that is
 * taken later, or that .locks has no room for, meets the guard of the edit.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/huffctl/import/planner_i.h"
#include "cluster/huffctl/online/control.h"
#include "store/base/check.h"
#include "store/format/version.h"

static const char *text_of(const json_t *lock, const char *key)
{
	const char *text = json_string_value(json_object_get(lock, key));

	return text != NULL ? text : "unknown";
}

static int64_t number_of(const json_t *lock, const char *key)
{
	const json_t *value = json_object_get(lock, key);

	return json_is_integer(value) ? json_integer_value(value) : -1;
}

/* SQLite's lock on a database also stands for its journals. */
static bool touches_journal(struct planner *p, const char *database)
{
	static const char *const suffixes[] = {"-journal", "-wal"};
	static char path[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(suffixes); i++) {
		const struct source_name *name;
		struct old_file *old;

		(void)snprintf(path, sizeof(path), "%s%s", database,
			       suffixes[i]);
		name = source_find(&p->source, path);
		if ((name != NULL && name->action != ACTION_NONE) ||
		    (present_find(p, path, &old) == 0 && old != NULL &&
		     old->is_touched)) {
			return true;
		}
	}
	return false;
}

static bool note_obstacle(struct planner *p, const json_t *lock)
{
	const struct old_file *old =
		present_known(p, (uint64_t)number_of(lock, "inode"));
	const char *path = text_of(lock, "path");
	char holder[2 * REPORT_WORD_MAX];

	path += path[0] == '/' ? 1 : 0;
	if (json_is_true(json_object_get(lock, "waiting"))) {
		return false;
	}
	if (old != NULL && old->is_touched) {
		path = old->path;
	} else if (strcmp(text_of(lock, "kind"), "fcntl") != 0 ||
		   !touches_journal(p, path)) {
		return false;
	}
	(void)snprintf(holder, sizeof(holder),
		       " by process %" PRId64 " of user %" PRId64 " on %.64s",
		       number_of(lock, "pid"), number_of(lock, "uid"),
		       text_of(lock, "node"));
	plan_note(p, "locked", path, holder);
	return true;
}

int locks_check(struct planner *p)
{
	const json_t *locks;
	bool is_locked = false;
	json_t *json;
	int rv;

	if (p->args->force || p->plan.totals.edits == 0 ||
	    p->plan.cluster_version < CLUSTER_VERSION_EDITS) {
		return 0;
	}
	rv = control_locks(p->args->mount, &json, &p->err);
	if (rv != 0) {
		return rv;
	}
	locks = json_object_get(json, "locks");
	for (size_t i = 0; i < json_array_size(locks); i++) {
		is_locked |= note_obstacle(p, json_array_get(locks, i));
	}
	json_decref(json);
	if (!is_locked) {
		return 0;
	}
	err_set(&p->err, ERR_EXIT_UNAVAILABLE,
		"not applied: files are locked; stop their holders, or use "
		"--force, which can damage a database");
	return -EBUSY;
}
