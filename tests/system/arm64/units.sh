#!/bin/sh
#
# Runs unit tests in the guest of run.sh, which has no meson.
#
# Usage: units.sh NAME...

. "$(dirname "$0")/../../integration/lib/lib.sh"

UNITS=$TOOLS/../unit
export HOST_PROGRAM="$UNITS/cluster/host_program"
export MOUNT_OBSTACLE="${0%/*}/../../lib/mount_obstacle.sh"

for name; do
	check "the unit test $name passes" "$UNITS/test_$name"
done
finish
