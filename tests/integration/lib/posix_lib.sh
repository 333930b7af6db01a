# shellcheck shell=sh
# Reports the cases of tests/tools/posix.py as checks; source after lib.sh.

POSIX=$(dirname "$0")/../../tools/posix.py

# report_posix_result RESULT: prints a case's output and succeeds if it passed.
report_posix_result() {
	cat "$WORK/posix_case"
	[ "$1" = ok ]
}

# check_posix GROUP DIR...: runs all cases of the group in these directories.
check_posix() {
	group=$1
	timeout -k 1 "$TEST_TIMEOUT" python3 "$POSIX" "$@" >"$WORK/posix" 2>&1
	: >"$WORK/posix_case"
	while read -r result name; do
		case $result in
		ok | not)
			check "$(echo "${name#ok }" | tr _ ' ')" \
				report_posix_result "$result"
			: >"$WORK/posix_case"
			;;
		skip)
			skip "$(echo "$name" | tr _ ' ')" "$(cut -c 3- "$WORK/posix_case")"
			: >"$WORK/posix_case"
			;;
		*) echo "$result $name" >>"$WORK/posix_case" ;;
		esac
	done <"$WORK/posix"
	check "all cases of $group ran" grep "^# of $group" "$WORK/posix_case"
}

# check_users DIR...: runs the cases that act as other users.
check_users() {
	if [ "$(id -u)" != 0 ]; then
		skip "permissions of other users" "this needs root"
		return
	fi
	# Other users must be able to reach the mount points.
	chmod 755 "$WORK"
	check_posix users "$@"
}
