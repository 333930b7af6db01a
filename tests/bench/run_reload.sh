#!/bin/sh
#
# Measures for how long a reload pauses a program that appends in a loop, at a
# follower and at the leader of three nodes. The pause is the longest call, which
# ends with the leader's next message.
#
# Usage: tests/bench/run_reload.sh [-b BUILD] [-d DIRECTORY] [-n RELOADS]
#                                  [-f FILES] [-o OPTIONS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -n  reloads in each role (default: 11)
#   -f  files that the kernel knows on the reloaded mount (default: 0)
#   -o  mount options, such as inotify,cache=60

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
reloads=11
files=0
options=
while getopts b:d:f:n:o: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	f) files=$OPTARG ;;
	n) reloads=$OPTARG ;;
	o) options="-o $OPTARG" ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"

NODE_OPTIONS="--keep-mount $options"

# Imports the files, a thousand to a directory.
import_files() {
	python3 -c 'import os, sys
for i in range(int(sys.argv[2])):
    os.makedirs(f"{sys.argv[1]}/{i // 1000}", exist_ok=True)
    os.mknod(f"{sys.argv[1]}/{i // 1000}/{i}")' "$WORK/files" "$files" &&
		mkdir "$WORK/m1/files" &&
		"$build/fs/huffctl" import "$WORK/files" "$WORK/m1/files"
}

# look_up_files I: makes the kernel of node I know all files.
look_up_files() {
	[ "$files" = 0 ] ||
		[ "$(find "$WORK/m$1/files" -type f -size 0 | wc -l)" = "$files" ]
}

# longest_append I: reloads node I, and prints the longest append in ms.
longest_append() {
	limit python3 -c 'import os, subprocess, sys, time
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND)
reload = subprocess.Popen(sys.argv[2:], stdout=subprocess.DEVNULL)
longest = 0
while reload.poll() is None:
    start = time.monotonic()
    os.write(fd, b"line\n")
    longest = max(longest, time.monotonic() - start)
print(round(longest * 1000))
sys.exit(reload.returncode)' "$WORK/m$1/log" "$build/fs/huffctl" reload "$(pid_of "$1")"
}

# print_pauses ROLE
print_pauses() {
	: >"$WORK/pauses"
	for _ in $(seq "$reloads"); do
		node=$(leader_number 1 2 3) || return 1
		[ "$1" = leader ] || node=$((node % 3 + 1))
		look_up_files "$node" &&
			longest_append "$node" >>"$WORK/pauses" &&
			all_connected 1 2 3 >"$OUTPUT" || return 1
	done
	sort -n "$WORK/pauses" | awk -v role="$1" '{ ms[NR] = $1 } END {
		printf "%-9s %9d %9d %9d\n", role, ms[1], ms[int((NR + 1) / 2)], ms[NR]
	}'
}

start_three 1 >"$OUTPUT" || fail "the nodes do not start"
[ "$files" = 0 ] || import_files >"$OUTPUT" 2>&1 || fail "the import has failed"
print_machine
printf '%-9s %9s %9s %9s\n' role "min ms" "p50 ms" "max ms"
for role in follower leader; do
	print_pauses "$role" || fail "a reload at a $role has failed"
done
stop_cluster >"$OUTPUT" || fail "the nodes do not stop"
