#!/bin/sh
#
# Kills huffctl import and revert after each of their transactions; see import_kills.py.
#
# Usage: import_kills.sh ROUNDS [SEED]
#   ROUNDS  of random changes for each command and quota

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
ROUNDS=$1
SEED=${2:-$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')}
CALL_LIMIT=$((CALL_LIMIT * (3 + ROUNDS / 4))) # One call runs dozens of commands.

kills() {
	limit python3 -B "$(dirname "$0")/import_kills.py" "$MNT" "$@"
}

must "the node starts" start_node --quota-bytes 100M
check "a killed revert loses nothing, and can be repeated" kills revert roomy
check "a killed import under a tight quota can be repeated" kills import tight
check "a killed revert under a tight quota can be repeated" kills revert tight
check "a killed import with room can be repeated" kills import roomy
check "an undo of an import keeps a rename that came just before it" kills import roomy 6
check "an undo of an import restores the mode of a renamed hard link" kills import roomy 55963

echo "# seed $SEED"
for command in import revert; do
	for quota in roomy tight; do
		# shellcheck disable=SC2046 # A list of words.
		check "$command with a $quota quota after random changes" \
			kills "$command" "$quota" $(seq "$SEED" $((SEED + ROUNDS - 1)))
	done
done

finish
