#!/bin/sh
#
# Measures the memory that a backup of 1 GiB needs in each step. The limit is
# 64 MiB for the whole of huffctl, and for the growth of the daemon.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a sanitizer changes the memory use"
LIMIT_KIB=65536
CALL_LIMIT=300

# peak_kib ARGUMENT...: runs huffctl and prints its peak resident memory. The
# figure is never below that of Python, from which the process is forked.
peak_kib() {
	limit python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' "$HUFFCTL" "$@"
}

# check_memory WHAT KIB
check_memory() {
	check "$1 needs $2 KiB" [ "$2" -lt "$LIMIT_KIB" ]
}

# measure COMMAND ARGUMENT...
measure() {
	check "$1 succeeds" save_output "$WORK/peak" peak_kib snapshot "$@"
	check_memory "$1" "$(cat "$WORK/peak")"
}

checksums() {
	(cd "$MNT" && limit cksum f*)
}

must "the node starts" start_node --request-timeout 60s
check "1 GiB is written" in_shell sh \
	'head -c 1G /dev/urandom | split -b 1M -a 3 - "$1/f"' "$MNT"
check "it is read" save_output "$WORK/sums" checksums
check "the node restarts with empty caches" restart_node
echo 5 >"/proc/$NODE_PID/clear_refs" # Resets the peak.
before=$(memory_kib "$NODE_PID")
measure save --mount "$MNT" "$WORK/snap"
check_memory "the daemon" $(($(memory_kib "$NODE_PID") - before))
check "the node stops" stop_node
rm -r "$DATA"
measure verify "$WORK/snap"
measure export "$WORK/snap"
measure restore "$WORK/snap" --data-dir "$DATA"
must "the restored node starts" start_node
check "it has the same contents" is "$(cat "$WORK/sums")" checksums

finish
