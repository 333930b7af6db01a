/*
 * Tracks whether the quota is exhausted; see quota.h. Usage rarely reaches the
 * byte limit exactly, because a write that does not fit is refused whole. So
 * the quota also counts as exhausted from such a refusal until the usage
 * changes.
 */
#include <errno.h>
#include <sys/param.h>

#include "cluster/node/quota.h"

static bool is_reached(uint64_t used, uint64_t limit)
{
	return limit != 0 && used >= limit;
}

/* A refusal far below the limit only shows that the write was oversized. */
static bool is_nearly_reached(uint64_t bytes, uint64_t limit)
{
	return is_reached(bytes + MIN(limit / 2, (uint64_t)COMMAND_DATA_MAX),
			  limit);
}

static bool has_enospc(const struct command_result *results, uint32_t n)
{
	for (uint32_t i = 0; i < n; i++) {
		if (results[i].code == -ENOSPC && !results[i].duplicate) {
			return true;
		}
	}
	return false;
}

void quota_applied(struct quota *quota, const struct entry *entry,
		   const struct command_result *results, uint32_t n,
		   const struct store_usage *usage)
{
	struct command_reader reader;
	uint64_t bytes_max;
	uint64_t inodes_max;

	if (n == 0 ||
	    command_reader_init(&reader, entry->data, entry->len) != 0) {
		return;
	}
	bytes_max = settings_get(&usage->settings, SETTING_QUOTA_BYTES,
				 reader.limits.bytes_max);
	inodes_max = settings_get(&usage->settings, SETTING_MAX_INODES,
				  reader.limits.inodes_max);
	if (usage->bytes != atomic_load(&quota->refused_bytes) ||
	    bytes_max != atomic_load(&quota->bytes_max)) {
		atomic_store(&quota->refused_bytes, 0);
	}
	atomic_store(&quota->bytes_max, bytes_max);
	atomic_store(&quota->inodes_max, inodes_max);
	if (has_enospc(results, n) && !is_reached(usage->inodes, inodes_max) &&
	    is_nearly_reached(usage->bytes, bytes_max)) {
		atomic_store(&quota->refused_bytes, usage->bytes);
	}
}

void quota_set_leader(struct quota *quota, const struct wire_settings *settings)
{
	if (settings != NULL) {
		atomic_store(&quota->announced_bytes_max,
			     settings->quota_bytes);
		atomic_store(&quota->announced_inodes_max,
			     settings->inodes_max);
	}
	atomic_store(&quota->is_announced, settings != NULL);
}

struct node_quota quota_status(const struct quota *quota,
			       const struct store_usage *usage)
{
	const uint64_t refused_bytes = atomic_load(&quota->refused_bytes);
	const uint64_t refused_max = atomic_load(&quota->bytes_max);
	struct node_quota out = {
		.bytes = usage->bytes,
		.bytes_max = refused_max,
		.inodes = usage->inodes,
		.inodes_max = atomic_load(&quota->inodes_max),
	};

	if (atomic_load(&quota->is_announced)) {
		out.bytes_max = atomic_load(&quota->announced_bytes_max);
		out.inodes_max = atomic_load(&quota->announced_inodes_max);
	}
	out.bytes_max = settings_get(&usage->settings, SETTING_QUOTA_BYTES,
				     out.bytes_max);
	out.inodes_max = settings_get(&usage->settings, SETTING_MAX_INODES,
				      out.inodes_max);
	out.bytes_exhausted =
		is_reached(out.bytes, out.bytes_max) ||
		(refused_bytes != 0 && refused_bytes == out.bytes &&
		 refused_max == out.bytes_max);
	out.inodes_exhausted = is_reached(out.inodes, out.inodes_max);
	return out;
}
