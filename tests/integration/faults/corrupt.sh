#!/bin/sh
#
# Flips one bit in each kind of file of a stopped one-node cluster. The node
# must exit with status 4 and name the file, either at startup or when it reads
# the corrupt data. It must never serve a wrong value.
#
# Usage: corrupt.sh [SEED]

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

SEED=${1:-$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')}
GOOD=$WORK/good
KEYS=300

# flip FILE FROM TO: flips a random bit between FROM and TO per cent of the
# file.
flip() {
	SEED=$((SEED + 1))
	python3 "$(dirname "$0")/../lib/corrupt_file.py" "$SEED" flip "$@"
}

write_keys() {
	in_shell bash 'for i in $(seq $2); do
		echo "value $i" >"$1/key$i" || exit 1
	done' "$MNT" "$KEYS"
}

# Succeeds if every key that can be read has the right value.
keys_are_right() {
	in_shell bash 'for i in $(seq $2); do
		value=$(cat "$1/key$i" 2>/dev/null) || continue
		[ "$value" = "value $i" ] && continue
		echo "key$i holds \"$value\""
		exit 1
	done' "$MNT" "$KEYS"
}

restore_data() {
	[ -z "$NODE_PID" ] || kill_node >"$OUTPUT"
	rm -rf "$DATA"
	cp -a --sparse=always "$GOOD" "$DATA"
}

# Prints the log segment that holds the most data.
log_file() {
	for file in "$DATA"/log/*; do
		echo "$(tr -d '\0' <"$file" | wc -c) $file"
	done | sort -n | tail -n 1 | cut -d ' ' -f 2
}

# refused NAME FILE FROM TO: flips a bit and expects the start to fail.
refused() {
	name=$1
	file=$2
	shift 2
	restore_data
	what=$(flip "$DATA/$file" "$@")
	echo "# $what"
	check "$name: the node does not start" \
		refuses 4 "$(basename "$file")" --bootstrap
}

# Expects status 4, at startup or when the node reads the corrupt data.
fails_on_corruption() {
	launch --bootstrap
	if wait_for_state leader; then
		keys_are_right || return 1
		# The reads may have missed the corrupt block; these writes
		# reach it.
		write_keys
		kill -TERM "$NODE_PID"
		ends_with 4
	else
		echo "exit status $NODE_STATUS"
		[ "$NODE_STATUS" = 4 ]
	fi
}

# Expects the start to fail, or all keys to be there. A corrupt last record of
# the manifest looks like a crash, and the Raft log has the entries after it.
refused_or_complete() {
	launch --bootstrap
	if wait_for_state leader; then
		keys_are_right && is "$KEYS" in_shell sh 'ls "$1" | wc -l' "$MNT"
	else
		echo "exit status $NODE_STATUS"
		[ "$NODE_STATUS" = 4 ]
	fi
}

echo "# seed $SEED"
must "the node starts" start_node
check "keys are written" write_keys
check "it stops" stop_node
cp -a --sparse=always "$DATA" "$GOOD"
log=log/$(basename "$(log_file)")
db=$(basename "$(find "$DATA" -maxdepth 1 -name 'db-*' | head -n 1)")
sst=$(cd "$DATA" && find "$db" -name '*.sst' -size +0 -printf '%s %p\n' |
	sort -n | tail -n 1 | cut -d ' ' -f 2)
check "there is a log to corrupt" test -s "$DATA/$log"
check "there is a table to corrupt" test -s "$DATA/${sst:-none}"

must "an untouched copy starts" start_node
check "its keys are right" keys_are_right
check "it stops" stop_node

refused "log, first quarter" "$log" 0 25
refused "log, second quarter" "$log" 25 50
refused "log, third quarter" "$log" 50 75
refused "log, near the end" "$log" 75 95
refused "identity" identity 0 100
refused "current" current 0 90

# One bad copy of the vote could be a torn write, so corrupt both.
restore_data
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
restore_data
manifest=$(cd "$DATA" && find "$db" -name 'MANIFEST-*' | head -n 1)
what=$(flip "$DATA/$manifest" 10 90)
echo "# $what"
check "RocksDB's manifest: the node does not start, or loses nothing" \
	refused_or_complete

for part in 0 30 60; do
	restore_data
	what=$(flip "$DATA/$sst" "$part" $((part + 20)))
	echo "# $what"
	mark_log
	check "table: nothing wrong is served, and the node ends" \
		fails_on_corruption
	new_log >"$WORK/new_log"
	check "table: it is named" grep -qF "$(basename "$sst")" "$WORK/new_log"
done

# A missing file is corruption too.
restore_data
rm "$DATA/$sst"
check "a missing table: the node does not start" \
	refuses 4 "$(basename "$sst")" --bootstrap
restore_data
rm "$DATA/identity"
check "a missing identity: the node does not start" \
	refuses 4 identity --bootstrap

restore_data
must "the good copy still starts" start_node
check "its keys are right" keys_are_right

finish
