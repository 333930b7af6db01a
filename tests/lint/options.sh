#!/bin/sh
#
# Checks that the man page and --help list the same options, and that the man
# page describes each command in --help.
#
# Usage: options.sh HUFFLERAFT MAN

set -eu

huffleraft=$1
manual=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Option lines begin "  -f, --foreground" or "      --name".
"$huffleraft" --help | grep -oE '^  (-.,|   ) --[a-z-]+' |
	grep -oE -- '--[a-z-]+' | sort >"$work/help"
grep '^\.It Fl ' "$manual" | grep -oE ' -[a-z][a-z-]*' |
	sed 's/ /-/' | sort >"$work/manual"

[ -s "$work/help" ] || {
	echo "$0: --help shows no options" >&2
	exit 1
}
diff "$work/help" "$work/manual" || {
	echo "$0: < only in --help, > only in $manual" >&2
	exit 1
}

# Command lines begin "  member add [--learner] HOST:PORT".
"$huffleraft" --help | sed -n '/^Commands/,/^$/p' |
	grep -oE '^  [a-z]+( [a-z]+)?' | while read -r command; do
	grep -qE "^\.It Cm $command( |\$)" "$manual" || {
		echo "$0: $manual lacks the command $command" >&2
		exit 1
	}
done
