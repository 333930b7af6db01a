/* The names and ranges of the stored settings; see settings.h. */
#include "store/format/settings.h"

#include <string.h>

#define KIB     UINT64_C(1024)
#define GIB     (UINT64_C(1) << 30)
#define TIB     (UINT64_C(1) << 40)
#define HOUR_MS UINT64_C(3600000)

const struct setting_spec setting_specs[SETTING_COUNT] = {
	{"quota-bytes", "quota_bytes", 1, 1024 * TIB, true},
	{"max-inodes", "max_inodes", 1, GIB, true},
	{"max-value-bytes", "max_value_bytes", 1, TIB, false},
	{"history-retention", "history_retention_ms", 1, HOUR_MS * 24 * 366,
	 true},
	{"history-bytes", "history_bytes", 64 * KIB, TIB, true},
	{"session-timeout", "session_timeout_ms", 1000, HOUR_MS, false},
};

bool settings_are_empty(const struct settings *settings)
{
	static const struct settings none;

	return memcmp(settings, &none, sizeof(none)) == 0;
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
