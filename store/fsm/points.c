/*
 * The replicated part of the history: named points, and the revision before
 * which all is forgotten. These rules only record both. Each node's pruning
 * then keeps what the points need, and deletes what is forgotten.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/format/version.h"
#include "store/fsm/rules.h"

static int add(struct delta *delta, struct history_points *points,
	       const struct command *cmd, struct command_result *out)
{
	struct history_point *point;

	if (!history_is_point_name(cmd->name, cmd->name_len)) {
		return refuse(out, -EINVAL);
	}
	if (history_points_find(points, cmd->name, cmd->name_len) != NULL) {
		return refuse(out, -EEXIST);
	}
	if (points->n == HISTORY_POINTS_MAX) {
		return refuse(out, -EMLINK);
	}
	point = &points->at[points->n++];
	*point = (struct history_point){delta->state.revision, delta->time_ns,
					""};
	memcpy(point->name, cmd->name, cmd->name_len);
	out->value = point->revision;
	return 0;
}

static int release(struct history_points *points, const struct command *cmd,
		   struct command_result *out)
{
	const struct history_point *point =
		history_points_find(points, cmd->name, cmd->name_len);
	size_t i;

	if (point == NULL) {
		return refuse(out, -ENOENT);
	}
	i = (size_t)(point - points->at);
	points->n--;
	memmove(points->at + i, point + 1, (points->n - i) * sizeof(*point));
	return 0;
}

static int forget(const struct delta *delta, struct history_points *points,
		  uint64_t revision, struct command_result *out)
{
	if (revision > delta->state.revision) {
		return refuse(out, -ERANGE);
	}
	if (points->n > 0 && points->at[0].revision < revision) {
		return refuse(out, -EBUSY);
	}
	if (revision > points->forgotten) {
		points->forgotten = revision;
	}
	return 0;
}

int points_apply(struct delta *delta, const struct command *cmd,
		 struct command_result *out)
{
	struct history_points *points = &delta->store->history.points;
	uint8_t *record;
	struct key key;
	size_t len;
	int rv;

	if (delta->cluster_version < CLUSTER_VERSION_HISTORY) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (cmd->type == COMMAND_ADD_POINT) {
		rv = add(delta, points, cmd, out);
	} else if (cmd->type == COMMAND_REMOVE_POINT) {
		rv = release(points, cmd, out);
	} else {
		rv = forget(delta, points, cmd->target, out);
	}
	if (rv == 0) {
		points->index = delta->index;
		key_points(&key);
		record = history_points_encode(points, &len);
		delta_put(delta, FAMILY_META, &key, record, len);
		free(record);
	}
	return rv;
}
