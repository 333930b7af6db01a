# shellcheck shell=sh
# shellcheck disable=SC2034 # The tests use these variables.
# Helpers for the tests of expiring files; source after cluster_lib.sh.

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can act as another user"
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3

# set_attribute FILE NAME VALUE: sets user.huffleraft.NAME.
set_attribute() {
	limit setfattr -n "user.huffleraft.$2" -v "$3" "$1"
}

# attribute FILE NAME: prints user.huffleraft.NAME.
attribute() {
	limit getfattr --absolute-names --only-values -n "user.huffleraft.$2" "$1"
}

# create_with FILE NAME VALUE: writes the file and sets the attribute.
create_with() {
	in_shell sh 'echo value >"$1"' "$1" && set_attribute "$@"
}

# is_gone FILE: succeeds only if the node reports that there is no such file.
is_gone() {
	limit stat "$1" 2>&1 | grep -q "No such file"
}
