#!/bin/sh
#
# Measures the time from an edit of one file until three deployments with a check have
# reloaded. All files have 5 KiB. The members and the copies share this machine. It needs root.
# Each attempt lists the source, and updates a copy of the local directory for the check.
#
# Usage: tests/bench/run_deploy.sh [-b BUILD] [-d DIRECTORY] [-f FILES] [-n ROUNDS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -f  number of files, in steps of 100 (default: 10000)
#   -n  number of edits (default: 5)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
files=10000
rounds=5
while getopts b:d:f:n: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	f) files=$OPTARG ;;
	n) rounds=$OPTARG ;;
	*) exit 2 ;;
	esac
done
HUFFCTL=$build/fs/huffctl

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
. "$top/tests/integration/lib/background_lib.sh"
(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")
NODE_OPTIONS="--inotify --cluster-token-file $WORK/token" # As huffctl init sets them.
POLL_PERIOD=0.2 WAIT_LIMIT=900 CALL_LIMIT=900

# measure TEXT: waits for three reloads, and prints the time from $start to the last one.
measure() {
	poll is 3 grep -sc . "$WORK/reloads" >"$OUTPUT" || fail "$1 does not arrive"
	echo "$1 among $files files is live after $(($(tail -n 1 "$WORK/reloads") / 1000000 - start)) ms"
	rm "$WORK/reloads"
	limit "$HUFFCTL" deploy status "$WORK/m1" --timeout 10m >"$OUTPUT" 2>&1 || fail "a deployment is not ok"
}

print_machine
for i in $(seq $((files / 100))); do
	mkdir -p "$WORK/source/$i"
	head -c 512000 /dev/urandom | split -b 5120 - "$WORK/source/$i/"
done
{ start_three 1 && limit "$HUFFCTL" import "$WORK/source" "$WORK/m1/app"; } >"$OUTPUT" 2>&1 ||
	fail "the cluster does not take the files"
start=$(now_ms)
for i in 1 2 3; do
	background "d$i" "$HUFFCTL" deploy run "$WORK/m$i/app" "$WORK/copy$i" \
		--check true --reload "date +%s%N >>$WORK/reloads"
done
measure "the first copy"
for round in $(seq "$rounds"); do
	start=$(now_ms)
	echo "$round" >"$WORK/m2/app/1/aa"
	measure "an edit"
done
for i in 1 2 3; do
	{ holds "$WORK/copy$i/1/aa" "$rounds" && ends_on "d$i" TERM 143; } >"$OUTPUT" 2>&1 ||
		fail "deployment $i has failed"
done
echo last >"$WORK/m2/app/1/aa"
limit python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True)
print("the largest process takes", resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024, "MiB")' \
	"$HUFFCTL" deploy run --once "$WORK/m1/app" "$WORK/copy1" --check true 2>"$OUTPUT" || fail "an attempt fails"
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
