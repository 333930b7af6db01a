#!/bin/sh
#
# Stops `huffctl recover` and `huffctl snapshot restore` at each call that changes
# a file, with SIGKILL and with a full disk. The directory must then be as before,
# finished, or refused by the daemon, and another run must succeed.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
strace -o /dev/null true || skip_all "strace cannot trace here"
OLD=$WORK/old

# with_fault CALL FAULT N ARGUMENT...: runs huffctl with a fault at the Nth call.
# Fails if there are fewer calls.
with_fault() {
	traced="?$1" # This architecture may lack the call.
	injection=$traced:$2:when=$3
	shift 3
	# LeakSanitizer does not work under ptrace.
	ASAN_OPTIONS=detect_leaks=0 limit strace -f -o "$WORK/trace" -e "trace=$traced" \
		-e "inject=$injection" "$HUFFCTL" "$@" --data-dir "$DATA" >"$WORK/said" 2>&1
	STATUS=$?
	grep -qE 'INJECTED|SIGKILL' "$WORK/trace"
}

is_marked() {
	grep -qs '^unfinished' "$DATA/identity"
}

is_finished() {
	! is_marked && [ -e "$DATA/identity" ] &&
		[ "$(identity_of "$DATA" cluster)" != "$OLD_CLUSTER" ]
}

is_complete() {
	is_finished && grep -qx "cluster = $OLD_CLUSTER" "$DATA/origin" &&
		ctl export --data-dir "$DATA" | cmp - "$WORK/expected.tar"
}

is_old_member() {
	fingerprint "$DATA" | grep -vE 'db-2|identity.tmp' | diff "$WORK/old.print" -
}

survives_recover() {
	if is_marked; then
		refuses 2 "huffctl recover has not finished" --bootstrap
	else
		is_finished || is_old_member
	fi && ctl recover --yes --data-dir "$DATA" && is_complete
}

survives_restore() {
	if [ "$STATUS" = 1 ] && [ -e "$DATA" ]; then
		# Only the final message may fail after the work is done.
		grep -q 'standard output' "$WORK/said" && is_complete
		return
	elif is_marked; then
		refuses 2 "snapshot restore has not finished" --bootstrap || return 1
	elif [ -e "$DATA" ] && ! is_finished; then
		is "" find "$DATA" -mindepth 1 ! -name LOCK ! -name identity.tmp || return 1
	fi
	is_finished || ctl snapshot restore "$WORK/snap" --data-dir "$DATA"
	is_complete
}

# at_each_call COMMAND CALL FAULT
at_each_call() {
	n=1
	while rm -rf "$DATA"; do
		if [ "$1" = recover ]; then
			cp -a "$OLD" "$DATA"
			with_fault "$2" "$3" "$n" recover --yes || break
		else
			with_fault "$2" "$3" "$n" snapshot restore "$WORK/snap" || break
		fi
		"survives_$1" >"$WORK/survival" 2>&1 || {
			echo "call $n, exit status $STATUS"
			cat "$WORK/said" "$WORK/survival"
			return 1
		}
		n=$((n + 1))
	done
	TRIED=$((TRIED + n - 1))
	[ "$STATUS" = 0 ] && is_complete
}

# at_each_form COMMAND CALL FAULT: strace counts each form of a call by itself, so a set of
# forms would get several faults in one run.
at_each_form() {
	case $2 in
	rename) forms="rename renameat renameat2" ;;
	mkdir | link | unlink) forms="$2 $2at" ;;
	*) forms=$2 ;;
	esac
	for form in $forms; do
		at_each_call "$1" "$form" "$3" || return 1
	done
}

must "the node starts" start_node --disk-reserve 1MiB
check "a file is written" in_shell sh 'seq 10000 >"$1/flushed"' "$MNT"
check "a restart flushes it" restart_node --disk-reserve 1MiB
check "another is only in the log" in_shell sh 'seq 100 >"$1/logged"' "$MNT"
check "a backup is saved" ctl snapshot save --mount "$MNT" "$WORK/snap"
check "the node is killed" kill_node
unmount "$MNT"
rm -f "$DATA"/log/spare* # Too large to copy for each call.
mv "$DATA" "$OLD"
OLD_CLUSTER=$(identity_of "$OLD" cluster)
fingerprint "$OLD" >"$WORK/old.print"
check "its files are exported" save_output "$WORK/expected.tar" ctl export --data-dir "$OLD"

for command in recover restore; do
	TRIED=0
	for fault in signal=KILL error=ENOSPC; do
		for call in mkdir link rename unlink rmdir write pwrite64 sendfile fsync fdatasync; do
			check "$command survives $fault at each $call" \
				at_each_form "$command" "$call" "$fault"
		done
	done
	check "that were $TRIED faults" [ "$TRIED" -ge 5 ]
done

finish
