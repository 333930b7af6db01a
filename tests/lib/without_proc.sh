#!/bin/sh
#
# Wraps a test in a chroot that has no /proc. It skips the scripts, whose shells and
# tools need /proc, and the programs that name it.
#
# Usage: without_proc.sh TEST [ARGUMENT...]

case $1 in
*/lint/*.sh) status=77 ;; # The lints print no TAP.
*.sh) status=0 ;;
*)
	grep -qE '(^|[^a-z])/proc/' "$1" || exec "$@"
	status=0
	;;
esac
echo "1..0 # SKIP /proc is not mounted"
exit "$status"
