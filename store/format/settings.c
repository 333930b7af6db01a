/* The names and ranges of the stored settings; see settings.h. */
#include "store/format/settings.h"

#include "store/format/version.h"

#define KIB     UINT64_C(1024)
#define GIB     (UINT64_C(1) << 30)
#define TIB     (UINT64_C(1) << 40)
#define HOUR_MS UINT64_C(3600000)

const struct setting_spec setting_specs[SETTING_COUNT] = {
	{"quota-bytes", "quota_bytes", 1, 1024 * TIB, true, {0}},
	{"max-inodes", "max_inodes", 1, GIB, true, {0}},
	{"max-value-bytes", "max_value_bytes", 1, TIB, false, {0}},
	{"history-retention",
	 "history_retention_ms",
	 1,
	 HOUR_MS * 24 * 366,
	 true,
	 {0}},
	{"history-bytes", "history_bytes", 64 * KIB, TIB, true, {0}},
	{"session-timeout", "session_timeout_ms", 1000, HOUR_MS, false, {0}},
	{"read-mode", "read_mode", 0, 1, true, {"quorum", "lease"}},
	{"without-quorum", "without_quorum", 0, 1, true, {"fail", "read-only"}},
};

unsigned settings_encoded_count(const struct settings *settings)
{
	unsigned n = 0;

	for (unsigned i = 0; i < SETTING_COUNT; i++) {
		if (settings_has(settings, i)) {
			n = i < SETTING_LIMITS ? SETTING_LIMITS : SETTING_COUNT;
		}
	}
	return n;
}

unsigned setting_version(unsigned which)
{
	return which < SETTING_LIMITS ? CLUSTER_VERSION_CONFIGURE
				      : CLUSTER_VERSION_MODES;
}

bool setting_is_valid(unsigned which, uint64_t value)
{
	const struct setting_spec *spec;

	if (which >= SETTING_COUNT) {
		return false;
	}
	spec = &setting_specs[which];
	return value == SETTING_UNSET || (value == 0 && spec->allows_zero) ||
	       (value >= spec->min && value <= spec->max);
}
