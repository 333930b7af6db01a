#!/bin/sh
#
# One bit of a file of a stopped node is turned: the node does not start, or
# ends when it meets it, with status 4 and the file's name. It never serves
# anything wrong.
#
# Usage: corrupt.sh [SEED]

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse

SEED=${1:-$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')}
GOOD=$WORK/good
KEYS=300

# flip FILE FROM TO: one bit between these parts (in per cent) of what of the
# file is in use, by the seed; of a byte that is not zero.
flip() {
	SEED=$((SEED + 1))
	python3 "$(dirname "$0")/../lib/corrupt_file.py" "$SEED" flip "$@"
}

write_keys() {
	in_shell bash 'for i in $(seq $2); do
		echo "value $i" >"$1/key$i" || exit 1
	done' "$MNT" "$KEYS"
}

# Every key that can be read is right.
keys_are_right() {
	in_shell bash 'for i in $(seq $2); do
		value=$(cat "$1/key$i" 2>/dev/null) || continue
		[ "$value" = "value $i" ] && continue
		echo "key$i holds \"$value\""
		exit 1
	done' "$MNT" "$KEYS"
}

restored() {
	[ -z "$NODE_PID" ] || kill_node >"$OUTPUT"
	rm -rf "$DATA"
	cp -a --sparse=always "$GOOD" "$DATA"
}

# The file of the log that has most in it.
log_file() {
	for file in "$DATA"/log/*; do
		echo "$(tr -d '\0' <"$file" | wc -c) $file"
	done | sort -n | tail -n 1 | cut -d ' ' -f 2
}

# It does not start.
refused() {
	name=$1
	file=$2
	shift 2
	restored
	what=$(flip "$DATA/$file" "$@")
	echo "# $what"
	check "$name: the node does not start" \
		refuses 4 "$(basename "$file")" --bootstrap
}

# It does not start, or ends when the damage is met.
met() {
	launch --bootstrap
	if wait_for_state leader; then
		keys_are_right || return 1
		# What was read may not have met it: what is written now does.
		write_keys
		kill -TERM "$NODE_PID"
		ends_with 4
	else
		echo "exit status $NODE_STATUS"
		[ "$NODE_STATUS" = 4 ]
	fi
}

# It does not start, or misses nothing: a last record that looks cut off is what
# a crash leaves as well, and the log has what came after it.
refused_or_whole() {
	launch --bootstrap
	if wait_for_state leader; then
		keys_are_right && is "$KEYS" in_shell sh 'ls "$1" | wc -l' "$MNT"
	else
		echo "exit status $NODE_STATUS"
		[ "$NODE_STATUS" = 4 ]
	fi
}

echo "# seed $SEED"
check "the node starts" start_node
check "keys are written" write_keys
check "it stops" stop_node
cp -a --sparse=always "$DATA" "$GOOD"
log=log/$(basename "$(log_file)")
db=$(basename "$(find "$DATA" -maxdepth 1 -name 'db-*' | head -n 1)")
sst=$(cd "$DATA" && find "$db" -name '*.sst' -size +0 -printf '%s %p\n' |
	sort -n | tail -n 1 | cut -d ' ' -f 2)
check "there is a log to spoil" test -s "$DATA/$log"
check "there is a table to spoil" test -s "$DATA/${sst:-none}"

check "an untouched copy starts" start_node
check "and is right" keys_are_right
check "it stops" stop_node

refused "log, first quarter" "$log" 0 25
refused "log, second quarter" "$log" 25 50
refused "log, third quarter" "$log" 50 75
refused "log, near the end" "$log" 75 95
refused "identity" identity 0 100
refused "current" current 0 90

# One of the two copies may be what a torn write left; both may not.
restored
flip "$DATA/vote" 0 5 >"$OUTPUT"
python3 - "$DATA/vote" <<-'END' >>"$OUTPUT"
	import sys
	with open(sys.argv[1], "r+b") as f:
	    f.seek(4096)
	    second = bytearray(f.read(16))
	    second[0] ^= 1
	    f.seek(4096)
	    f.write(second)
END
check "vote: the node does not start" refuses 4 vote --bootstrap

refused "RocksDB's CURRENT" "$db/CURRENT" 0 90
restored
manifest=$(cd "$DATA" && find "$db" -name 'MANIFEST-*' | head -n 1)
what=$(flip "$DATA/$manifest" 10 90)
echo "# $what"
check "RocksDB's manifest: the node does not start, or misses nothing" \
	refused_or_whole

for part in 0 30 60; do
	restored
	what=$(flip "$DATA/$sst" "$part" $((part + 20)))
	echo "# $what"
	mark_log
	check "table: nothing wrong is served, and the node ends" met
	new_log >"$WORK/met"
	check "table: it is named" grep -qF "$(basename "$sst")" "$WORK/met"
done

# A file that is gone is damage too.
restored
rm "$DATA/$sst"
check "a missing table: the node does not start" \
	refuses 4 "$(basename "$sst")" --bootstrap
restored
rm "$DATA/identity"
check "a missing identity: the node does not start" \
	refuses 4 identity --bootstrap

restored
check "the good copy still starts" start_node
check "and is right" keys_are_right

finish
