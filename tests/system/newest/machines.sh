#!/bin/sh
#
# Runs the README's transcript for three machines, each with its own systemd. It is
# the first "text" block that has prompts such as "one#". Where it shows a command's
# output, that must match except for times and spacing.
#
# Usage: machines.sh DIR      DIR: programs that the commands and the units find first

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"

PROGRAMS=${1:?a directory of programs}

# set_up I NAME
set_up() {
	create_machine "$1" system && on "$1" sh -ec 'hostname "$1"
		cp -r /opt/staged/usr/local /usr
		ln -s "$2"/* /usr/local/bin
		systemctl daemon-reload' sh "$2" "$PROGRAMS"
}

normalise() {
	sed -E 's/[0-9-]{10}T[0-9:]{8}/TIME/' "$1" | tr -d '\r' | tr -s ' '
}

# run_step FILE: runs its line on a terminal, and answers a question with "y".
run_step() {
	read -r prompt command <"$1"
	case $prompt in
	one#) machine=1 ;;
	two#) machine=2 ;;
	*) machine=3 ;;
	esac
	command=$(echo "$command" | sed "s|INVITATION|${INVITATION:-}|")
	echo y | on "$machine" script --quiet --return --echo never --command "$command" \
		/dev/null >"$WORK/printed" || ! cat "$WORK/printed" || return 1
	: "${INVITATION:=$(sed -n 's/.*echo \(.*\) | huffctl join.*/\1/p' "$WORK/printed")}"
	[ ! -e "$1.out" ] || is "$(normalise "$1.out")" normalise "$WORK/printed"
}

awk -v prefix="$WORK/step" '
	/^(one|two|three)# / { file = sprintf("%s%02d", prefix, ++n); print >file; next }
	n && /^```/ { exit }
	n && NF { print >(file ".out") }' "$SOURCE/README.md"

must "three machines boot" eval 'set_up 1 one && set_up 2 two && set_up 3 three'
for step in "$WORK"/step??; do
	check "$(sed 's/# */: /; s/ *#.*//' "$step")" run_step "$step"
done
check "the removed file is back on the third machine" is hello on 3 cat /mnt/kv/greeting
finish
