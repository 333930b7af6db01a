#!/usr/bin/env bash
#
# Copies the output of ninja or meson test. On descriptor 3, it says every 20 s how far
# they are, and names a failed test at once.

trap '' INT TERM HUP # An interrupted meson still writes while it stops its tests.
counter='^[[ ]*([0-9]+)/([0-9]+)\]? '
failure=' ([^ ]+) +(FAIL|ERROR|TIMEOUT) +[0-9.]+s'
next=0

while IFS= read -r line || [ -n "$line" ]; do
	printf '%s\n' "$line"
	[[ $line =~ $counter ]] || continue
	count=${BASH_REMATCH[1]} total=${BASH_REMATCH[2]}
	if [[ $line =~ $failure ]]; then
		# meson repeats the failures at the end.
		[ "$count" -le "${last_failure:-0}" ] && continue
		last_failure=$count
		echo "  $count of $total: ${BASH_REMATCH[1]} FAILED" >&3
	elif [ "$SECONDS" -ge "$next" ]; then
		next=$((SECONDS + 20))
		echo "  $count of $total" >&3
	fi
done
