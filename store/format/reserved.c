/* Lists the names that are reserved in the root. */
#include "store/format/reserved.h"

#include <string.h>

#include "store/base/check.h"

bool reserved_in_root(const char *name, size_t len)
{
	static const char *const names[] = {
		".ctl",    ".error",       ".health",   ".join",
		".leader", ".locks",       ".members",  ".metrics",
		".rev",    ".revision",    ".snapshot", ".stale",
		".status", ".status.json", ".txn",      ".watch",
	};

	if (len == 0 || name[0] != '.') {
		return false;
	}
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		if (strlen(names[i]) == len &&
		    memcmp(names[i], name, len) == 0) {
			return true;
		}
	}
	return false;
}
