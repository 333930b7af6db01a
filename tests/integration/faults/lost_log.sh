#!/bin/sh
#
# Removes or truncates part of a killed node's log, or another of its files.
# Both the daemon and huffctl must exit with status 4 and name the file, and
# nothing may be mounted.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

KEPT=$WORK/kept
OLD=$WORK/old
SEGMENT=log/log-000000000000000

start() {
	start_node --disk-reserve 0
}

write_values() {
	in_shell bash 'for i in $(seq $2 $3); do
		echo "v$i" >"$1/key" || exit 1
	done' "$MNT" "$1" "$2"
}

crash() {
	kill_node && unmount "$MNT"
}

# zero_last_pages COUNT FILE: zeroes the last COUNT pages that are in use.
zero_last_pages() {
	python3 -c 'import sys
with open(sys.argv[2], "r+b") as f:
    end = (len(f.read().rstrip(b"\0")) + 4095) // 4096 * 4096
    size = 4096 * int(sys.argv[1])
    # A nearly empty last page may hold no acknowledged entry.
    f.seek(end - 4096)
    size += 4096 * (len(f.read(4096).rstrip(b"\0")) <= 1024)
    f.seek(end - size)
    f.write(bytes(size))' "$@"
}

# put_back_old PATH: replaces the file with its copy in $OLD.
put_back_old() {
	rm -r "$1" && cp -a "$OLD/${1#"$DATA"/}" "$1"
}

is_refused() {
	exits_with 4 "$1" limit "$HUFFCTL" verify --data-dir "$DATA" &&
		exits_with 4 "$1" limit "$HUFFLERAFT" -f --bootstrap \
			--data-dir "$DATA" --listen "$ADDRESS" "$MNT" &&
		not is_mounted "$MNT"
}

# refused_after NAME COMMAND...: the command gets the path of NAME as its last
# argument. The file is restored afterwards.
refused_after() {
	path=$DATA/$1
	shift
	cp -a "$path" "$KEPT" && "$@" "$path" && is_refused "$path"
	rv=$?
	rm -rf "$path" && mv "$KEPT" "$path"
	return "$rv"
}

must "the node starts" start
check "values are written" write_values 1 16
check "it stops" stop_node
cp -a "$DATA" "$OLD"
check "the node starts again" start
check "more values are written" write_values 17 150
check "the node is killed" crash

for size in 0 4096 8192; do
	check "a segment truncated to $size bytes" \
		refused_after "${SEGMENT}1" truncate -s "$size"
done
check "a zeroed last page" refused_after "${SEGMENT}1" zero_last_pages 1
check "three zeroed pages" refused_after "${SEGMENT}1" zero_last_pages 3
check "an older copy of the segment" refused_after "${SEGMENT}1" put_back_old
check "an older copy of the log" refused_after log put_back_old
check "an older copy of the vote" refused_after vote put_back_old
for name in "${SEGMENT}1" log vote current identity; do
	check "$name is missing" refused_after "$name" rm -r
done

check "the restored node starts" start
check "it has the last value" holds "$MNT/key" v150
check "it stops" stop_node

# Version 0.1.0 does not write this file.
check "the synced end is not recorded" rm "$DATA/synced"
check "unrecorded: a truncated segment" \
	refused_after "${SEGMENT}1" truncate -s 1M
check "unrecorded: a missing log" refused_after log rm -r
check "unrecorded: a log that ends before the database" \
	refused_after log put_back_old
rm -f "$DATA/synced"

must "the node starts" start
check "three segments are filled" in_shell sh \
	'head -c 40M /dev/zero >"$1/large"' "$MNT"
check "it stops" stop_node
for number in 1 2 3; do
	check "segment $number of 3 is missing" \
		refused_after "$SEGMENT$number" rm
done
check "an older copy of the first segment" \
	refused_after "${SEGMENT}1" put_back_old

rm -r "$DATA/db-1"
check "huffctl names a missing database" exits_with 4 "$DATA/db-1" \
	limit "$HUFFCTL" verify --data-dir "$DATA"
check "the node rebuilds it from a complete log" start
check "it logs that" poll grep -q database-missing "$NODE_LOG"
check "it has the last value" holds "$MNT/key" v150

finish
