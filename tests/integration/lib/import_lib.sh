# shellcheck shell=sh
#
# Helpers for the tests of huffctl import. Source it after lib.sh.

TREES=$(cd "$(dirname "$0")/../lib" && pwd)/import_trees.py

# need_local_disk MEBIBYTES: provides $LOCAL, which has extended attributes. A
# tmpfs has none before Linux 6.6.
need_local_disk() {
	export LOCAL="$WORK/local"
	create_disk "$1" "$LOCAL" "" 4096 >"$OUTPUT" 2>&1 ||
		skip_all "no loop device can be mounted here"
}

trees() {
	limit python3 "$TREES" "$@"
}

import() {
	limit "$HUFFCTL" import "$@"
}

# meanwhile POINT SCRIPT ARGUMENT...: runs the script in $D at that point of
# huffctl; see tests/lib/preload/txnhook.c.
meanwhile() {
	point=$1 script=$2
	shift 2
	limit env LD_PRELOAD="$TOOLS/txnhook.so" TXN_POINT="$point" \
		TXN_HOOK="cd '$D' && $script" "$HUFFCTL" "$@"
}

# import_members DIR MEMBER...: imports an archive of import_trees.py.
import_members() {
	into=$1
	shift
	trees tar "$@" | import --delete - "$into"
}

# changes_nothing COMMAND...: expects success, and no event meanwhile.
changes_nothing() {
	before=$(limit cat "$MNT/.revision") && "$@" &&
		holds "$MNT/.revision" "$before"
}

# refused STATUS TEXT COMMAND...
refused() {
	changes_nothing exits_with "$@"
}

uploads() {
	limit find "$MNT" -maxdepth 1 -name '.huffctl-import-*'
}
