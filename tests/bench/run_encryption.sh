#!/bin/bash
#
# Measures what TLS costs small writes. Two clusters of three nodes, one without
# credentials and one with a token, take turns. Prints the median rates.
#
# Usage: tests/bench/run_encryption.sh [BUILD [ROUNDS [SECONDS]]]
#
# The data is below $TMPDIR. On a tmpfs, no sync hides the cost.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-5}
seconds=${3:-2}
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"

# measure I THREADS: appends the overwrites per second at node I to a file.
measure() {
	print_rates "$WORK/m$1" overwrite "$2" >"$WORK/table"
	awk '$1 == "overwrite" { print $3 }' "$WORK/table" >>"$WORK/rates.$1.$2"
}

median() {
	sort -n "$WORK/rates.$1.$2" | sed -n "$(((rounds + 1) / 2))p"
}

# compare NAME I THREADS: measures at node I, and at its counterpart with TLS.
compare() {
	local plain encrypted

	for _ in $(seq "$rounds"); do
		measure "$2" "$3"
		measure $(($2 + 3)) "$3"
	done
	plain=$(median "$2" "$3")
	encrypted=$(median $(($2 + 3)) "$3")
	printf '%-9s %7s %9s %9s %6s%%\n' "$1" "$3" "$plain" "$encrypted" \
		$((100 * encrypted / plain))
}

(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")
start_three 1 >"$OUTPUT" 2>&1 || fail "the plain cluster has not started"
start_three 4 --cluster-token-file "$WORK/token" >"$OUTPUT" 2>&1 ||
	fail "the encrypted cluster has not started"
print_machine
printf '%-9s %7s %9s %9s %7s\n' at threads plain/s TLS/s ratio
for threads in 1 16; do
	compare leader 1 "$threads"
	compare follower 2 "$threads"
done
stop_cluster >"$OUTPUT" 2>&1 || fail "a node has not stopped"
