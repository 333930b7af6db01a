#!/bin/sh
#
# Prints the long parts for one night, as a JSON array: the two that search for new
# bugs, and every seventh of all. A week thus covers tests/run.sh --long --list.
#
# Usage: parts.sh WEEKDAY      0 to 6, as from date +%w

set -eu

list=$("$(dirname "$0")/../tests/run.sh" --long --list)
echo "$list" | awk -v day="${1:?a weekday}" '
	NR > 1 && (NR % 7 == day || $1 == "seeds" || $1 == "fuzzing") {
		parts = parts (parts ? ", " : "") "\"" $1 "\""
	}
	END { print "[" parts "]" }'
