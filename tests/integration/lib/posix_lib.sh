# shellcheck shell=sh
# The checks of tests/tools/posix.py as tests; to be sourced after lib.sh.

POSIX=$(dirname "$0")/../../tools/posix.py

# What a check said, which is what it came to.
posix_said() {
	cat "$WORK/posix_said"
	[ "$1" = ok ]
}

# check_posix GROUP DIR...: all checks of the group, in these directories.
check_posix() {
	group=$1
	timeout -k 1 "$STORY_LIMIT" python3 "$POSIX" "$@" >"$WORK/posix" 2>&1
	: >"$WORK/posix_said"
	while read -r verdict name; do
		case $verdict in
		ok | not)
			check "$(echo "${name#ok }" | tr _ ' ')" posix_said "$verdict"
			: >"$WORK/posix_said"
			;;
		*) echo "$verdict $name" >>"$WORK/posix_said" ;;
		esac
	done <"$WORK/posix"
	check "that was all about $group" grep "^# of $group" "$WORK/posix_said"
}

# check_users DIR...: what other users may do.
check_users() {
	if [ "$(id -u)" != 0 ]; then
		skip "what other users may do" "this needs root"
		return
	fi
	# They must get to the mounts.
	chmod 755 "$WORK"
	check_posix users "$@"
}
