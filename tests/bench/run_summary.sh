#!/bin/sh
#
# Measures huffctl log --summary beside huffctl log. Each event but those of a
# busy file has a path of its own, which is the most work for a summary.
#
# Usage: tests/bench/run_summary.sh [BUILD [ROUNDS [EVENTS]]]
#   ROUNDS  the figures are their medians (default: 3)
#   EVENTS  (default: 1000000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-3}
events=${3:-1000000}
. "$top/tests/bench/lib.sh"

# measure NAME ARGUMENT...: appends the seconds and the peak KiB to $WORK/NAME.
measure() {
	name=$1
	shift
	python3 -c 'import resource, subprocess, sys, time
start = time.monotonic()
subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, check=True)
print(time.monotonic() - start, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)' \
		"$build/fs/huffctl" log "$@" "$MNT" >>"$WORK/$name" 2>"$OUTPUT" || fail "$name fails"
}

median() {
	sort -n "$WORK/$1" | sed -n "$(((rounds + 1) / 2))p"
}

start_node --history-bytes 4G >"$OUTPUT" 2>&1 || fail "the node does not start"
print_machine
python3 -c 'import json, sys
for d in range(int(sys.argv[2]) // 125):
    paths = ["busy"] + [f"{d}/file{i}" for i in range(123)]
    with open(sys.argv[1], "w") as txn:
        txn.write(json.dumps({"put": [{"path": p, "value": ""} for p in paths]}))' \
	"$MNT/.txn" "$events" 2>"$OUTPUT" || fail "the events are not made"
for _ in $(seq "$rounds"); do
	measure log
	measure summary --summary
done
echo "$(wc -l <"$MNT/.ctl/log") $(median log) $(median summary)" | awk '{
	printf "%d events: log %.1f s, summary %.1f s in %d MiB, or %.2f times as long\n",
		$1, $2, $4, $5 / 1024, $4 / $2
}'
stop_node >"$OUTPUT" 2>&1 || fail "the node has not stopped"
