#!/bin/sh
#
# Tests the bash completion: it must offer what --help lists, in the right
# places, and must not run anything that a member's name contains.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
COMPLETION=$(cd "$(dirname "$0")/../../.." && pwd)/examples/completion.bash

# offers PROGRAM WORD...: prints the completions of the last word, sorted and on
# one line. A request that readline complete paths appears as "<dirnames>" or
# "<default>".
offers() {
	in_shell bash 'source "$1" || exit
		shift
		compopt() { COMPREPLY+=("<$2>"); }
		COMP_WORDS=("$@")
		COMP_CWORD=$(($# - 1))
		read -r _ _ function _ < <(complete -p "${1##*/}")
		"$function" "$1" "${COMP_WORDS[-1]}"
		printf "%s\n" "${COMPREPLY[@]}" | sort -u | paste -sd " "' \
		"$COMPLETION" "$@"
}

# listed PROGRAM PATTERN: prints the matches in the program's help likewise.
listed() {
	"$1" --help | grep -oP -- "$2" | sort -u | paste -sd ' ' | grep .
}

offers_as_listed() {
	wanted=$(listed "$1" "$2") && is "$wanted" offers "$1" "$3"
}

OPTION='^  (-., |    )\K--[a-z-]+'
check "all options of huffleraft" offers_as_listed "$HUFFLERAFT" "$OPTION" --
check "the options of huffctl without a command" is "--help --version" offers "$HUFFCTL" --
check "all commands, and help" offers_as_listed "$HUFFCTL" '^(  |"huffctl )\K[a-z]+' ""

check "the start of an option" is --data-dir offers "$HUFFLERAFT" --data
check "a directory" is "<dirnames>" offers "$HUFFLERAFT" --data-dir ""
check "a file, after =" is "<default>" offers "$HUFFLERAFT" --config = /e
check "no path for other values" is "" offers "$HUFFLERAFT" -o ""
check "the mount point" is "<dirnames>" offers "$HUFFLERAFT" -f ""

check "the start of a command" is "delete deploy doctor dump" offers "$HUFFCTL" d
check "a second word" is "add list promote remove" offers "$HUFFCTL" member ""
check "the command of help" is "member" offers "$HUFFCTL" help m
check "help completes a command's second word" is "promote" offers "$HUFFCTL" help member p
check "options may precede it" is "finish" \
	offers "$HUFFCTL" --mount /mnt upgrade ""
check "only the command's options" is "--help --learner --mount" \
	offers "$HUFFCTL" member add -
check "those of a stopped node" is "--data-dir --help" offers "$HUFFCTL" dump -
check "those of two commands with one name" \
	is "--cluster --data-dir --help --mount" offers "$HUFFCTL" check -
check "the value of --mount" is "<dirnames>" offers "$HUFFCTL" status --mount ""
check "options with values" is "--from --help --json --mount --wait" \
	offers "$HUFFCTL" watch -
check "a path after them" is "<default>" offers "$HUFFCTL" watch --from 7 ""
check "no path is offered as an option's value" is "" offers "$HUFFCTL" put --ttl ""
check "a source" is "<default>" offers "$HUFFCTL" import --delete ""
check "import completes a directory after its source" is "<dirnames>" offers "$HUFFCTL" import /etc ""
check "no options in a COMMAND" is "<default>" offers "$HUFFCTL" watch -- ls -
check "the options of lock" is "--busy-status --help --mount --no-wait --timeout" offers "$HUFFCTL" lock -
check "its file" is "<default>" offers "$HUFFCTL" lock ""
check "nothing after a complete command" is "" offers "$HUFFCTL" status ""

must "a node starts" start_node
check "its name" is n1 offers "$HUFFCTL" --mount "$MNT" leader ""
check "the value of --node" is n1 offers "$HUFFCTL" --mount "$MNT" undo --node ""
SETTINGS=$(ctl_here config | awk 'NR > 1 && /^[a-z]/ { print $1 }' | sort | xargs)
check "config set offers every setting" is_same "$SETTINGS" offers "$HUFFCTL" config set ""
check "config unset offers a setting" is read-mode offers "$HUFFCTL" config unset r
check "no setting is offered as a value" is "" offers "$HUFFCTL" config set read-mode ""
if [ "$PPID" = 1 ]; then
	must "the test has its own /etc" eval 'mkdir "$WORK/etc" "$WORK/etc/huffleraft-deploy" &&
		cp -a /etc/alternatives /etc/ld.so.cache /etc/passwd "$WORK/etc" && mount --bind "$WORK/etc" /etc'
	must "a directory is deployed" eval 'limit mkdir "$MNT/app" && ctl deploy add --yes "$MNT/app" "$WORK/my app"'
	check "deploy remove offers the deployments" is "$WORK/my\\ app <dirnames>" offers "$HUFFCTL" deploy remove ""
else
	skip "deploy remove offers the deployments" "it changes /etc, so it needs isolated.sh"
fi
check "a name is quoted, not expanded" is '\$\(date\)' in_shell bash \
	'source "$1" && _huffleraft_offer "" "$2" && echo "${COMPREPLY[@]}"' \
	"$COMPLETION" '$(date)'

finish
