/*
 * The settings that a cluster can store for all its members, from
 * CLUSTER_VERSION_CONFIGURE on. A stored limit wins over a node's own option. A
 * mode is 0 or 1, and 1 weakens a guarantee, so a node's own option wins over a
 * stored mode.
 *
 * A write to .ctl/config proposes COMMAND_CONFIGURE. The values are part of the
 * record `state`, so snapshots, backups and `huffctl recover` carry them, and
 * no change of the tree can touch them.
 *
 * Nothing is notified: a module calls store_setting() or store_mode() each time
 * it needs a value. A node that starts may lack the latest values, so it
 * neither prunes by a limit nor expires sessions until it has caught up.
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>

/* The values are part of the disk and wire formats. */
enum setting {
	SETTING_QUOTA_BYTES = 0,
	SETTING_MAX_INODES = 1,
	SETTING_MAX_VALUE_BYTES = 2,
	SETTING_HISTORY_RETENTION = 3,
	SETTING_HISTORY_BYTES = 4,
	SETTING_SESSION_TIMEOUT = 5,
	SETTING_READ_MODE = 6,
	SETTING_WITHOUT_QUORUM = 7,
	SETTING_COUNT,
};

/* The number of limits. The modes follow them. */
#define SETTING_LIMITS SETTING_READ_MODE

#define SETTING_UNSET  UINT64_MAX

/*
 * The state machine checks these ranges, so only a new cluster version may
 * change them.
 */
extern const struct setting_spec {
	const char *option;
	const char *key; /* In control files. */
	uint64_t min;
	uint64_t max;
	bool allows_zero;
	const char *words[2]; /* The values of a mode. */
} setting_specs[SETTING_COUNT];

/* A zeroed struct stores nothing. */
struct settings {
	uint64_t plus_one[SETTING_COUNT];
};

/* Returns the stored value, or else `own`. */
static inline uint64_t settings_get(const struct settings *settings,
				    enum setting which, uint64_t own)
{
	return settings->plus_one[which] != 0 ? settings->plus_one[which] - 1
					      : own;
}

static inline bool settings_has(const struct settings *settings,
				enum setting which)
{
	return settings->plus_one[which] != 0;
}

/* Returns how many values are encoded: none, the limits, or all. */
unsigned settings_encoded_count(const struct settings *settings);

/* Returns the cluster version from which the setting can be stored. */
unsigned setting_version(unsigned which);

/* Returns whether the setting exists, and `value` is in range or unset. */
bool setting_is_valid(unsigned which, uint64_t value);
