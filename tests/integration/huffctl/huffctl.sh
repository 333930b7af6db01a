#!/bin/sh
#
# Tests huffctl on the data directory of a stopped node: its usage errors, and
# its reports for intact and for corrupt data.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
DB=$DATA/db-1

check "help" is "Usage: huffctl COMMAND [OPTION...]" \
	in_shell sh '"$1" --help | head -n 1' "$HUFFCTL"
check "version" in_shell sh '"$1" --version | grep -q "^huffctl [0-9]"' \
	"$HUFFCTL"
check "without a command" exits_with 2 "no command" ctl
check "an unknown command" exits_with 2 '"tea"' ctl tea --data-dir "$DATA"
check "backup names the command that writes one" exits_with 2 "snapshot save FILE" ctl backup
check "restore names the commands that restore" exits_with 2 "init --restore FILE" ctl restore
check "an unknown option" exits_with 2 "--milk" ctl check --milk
check "two commands" exits_with 2 "too many arguments" ctl check dump
check "without a directory" exits_with 2 "--data-dir is missing" ctl check
check "a directory that is missing" exits_with 2 "No such file" \
	ctl check --data-dir "$DATA"
check "it is not created" not test -e "$DATA"
check "a foreign directory" exits_with 2 "not a data directory" \
	ctl check --data-dir "$WORK"
check "a failed write of the output is an error" in_shell sh \
	'"$1" --help >/dev/full; [ $? = 1 ]' "$HUFFCTL"

fill() {
	start_node && cd "$MNT" || return 1
	mkdir -p a/b/c && echo v >a/b/key && echo v >small &&
		head -c 100000 /dev/urandom >large && mv large a/large &&
		echo gone >gone && rm gone && : >empty && rmdir a/b/c
	rv=$?
	cd "$WORK" || return 1
	return "$rv"
}
check "a node stores some files" fill
check "a running node's directory is refused" \
	exits_with 6 "in use by process $NODE_PID" \
	ctl check --data-dir "$DATA"
# A removed file is freed once every node has reported that it is not open.
has_inodes() {
	[ "$(df --output=iused "$MNT" | tail -n 1)" -eq "$1" ]
}
check "removed files are freed" poll has_inodes 7
check "it stops" stop_node

# Prints every attribute that a change of the data directory would alter.
listing() {
	find "$DATA" -printf '%p %i %s %T@ %C@\n' | sort
}
listing >"$WORK/before"
check "check finds nothing" \
	exits_with 0 ": 0 findings" ctl check --data-dir "$DATA"
check "it has 7 inodes" grep -q " 7 inodes, 6 names, 7 blocks, 100004 bytes" \
	"$WORK/captured"
check "dump prints the records" in_shell sh \
	'"$1" dump --data-dir "$2" >"$3" && grep -q "^dentry .*" "$3"' \
	"$HUFFCTL" "$DATA" "$WORK/dump"
check "verify finds all files intact" exits_with 0 "db-1: all records" \
	ctl verify --data-dir "$DATA"
check "verify names the vote" grep -q "^$DATA/vote: term [0-9]*, vote for [0-9a-f]*$" \
	"$WORK/captured"
check "verify names the log" grep -q "^$DATA/log: entries 1 to [0-9]*$" \
	"$WORK/captured"
check "nothing was changed" is_same "$(cat "$WORK/before")" listing
check "a failed write of the dump is an error" in_shell sh \
	'"$1" dump --data-dir "$2" >/dev/full; [ $? = 1 ]' "$HUFFCTL" "$DATA"
must "the node starts again" start_node
check "it has the value" holds "$MNT/a/b/key" v
check "the node is killed" kill_node
listing >"$WORK/before"
check "check finds nothing after a crash" exits_with 0 ": 0 findings" \
	ctl check --data-dir "$DATA"
check "verify finds nothing after a crash" exits_with 0 "db-1: all records" \
	ctl verify --data-dir "$DATA"
check "huffctl does not modify a crashed node's files" \
	is_same "$(cat "$WORK/before")" listing

check "the node starts, and stops" eval 'start_node && stop_node'
check "a link count is corrupted" "$TOOLS/corrupt_nlink" "$DB" small
check "check reports it" exits_with 4 ": 2 links, but 1 names" \
	ctl check --data-dir "$DATA"
check "it is one finding" grep -q ": 1 findings" "$WORK/captured"

# Overwrites four bytes inside the largest table.
corrupt_table() {
	table=$(find "$DB" -name '*.sst' -printf '%s %p\n' | sort -n |
		tail -n 1 | cut -d ' ' -f 2)
	printf '\377\377\377\377' |
		dd of="$table" bs=1 seek=$(($(stat -c %s "$table") / 3)) \
			conv=notrunc status=none
}
check "a table is corrupted" corrupt_table
check "check names it" exits_with 4 "$table" ctl check --data-dir "$DATA"
check "dump names it" exits_with 4 "$table" \
	ctl dump --data-dir "$DATA"
check "verify names it" exits_with 4 "$table" \
	ctl verify --data-dir "$DATA"

mv "$DATA/log" "$WORK/log" && mkdir "$DATA/log"
check "a missing log is corruption" exits_with 4 "$DATA/log: no segment" \
	ctl verify --data-dir "$DATA"
rmdir "$DATA/log" && mv "$WORK/log" "$DATA/log"

# Overwrites a byte of the log and of both copies of the vote.
corrupt_log_and_vote() {
	log_file=$DATA/log/$(find "$DATA/log" -name 'log-*' -printf '%f\n' |
		sort | head -n 1)
	printf '\377' | dd of="$log_file" bs=1 seek=4110 conv=notrunc status=none &&
		for offset in 10 4106; do
			printf '\377' | dd of="$DATA/vote" bs=1 seek="$offset" \
				conv=notrunc status=none || return 1
		done
}
check "the log and the vote are corrupted too" corrupt_log_and_vote
check "verify names the log and the offset" exits_with 4 \
	"$log_file: corrupt at offset 4096" ctl verify --data-dir "$DATA"
check "verify names the vote" grep -q "$DATA/vote: corrupt" "$WORK/captured"
check "verify names the table" grep -q "$table" "$WORK/captured"
mv "$DATA/current" "$WORK/current"
check "a missing file 'current' is corruption" \
	exits_with 4 "$DATA/current: missing" \
	ctl check --data-dir "$DATA"
mv "$WORK/current" "$DATA/current"
sed -i 's/^format = .*/format = 1/' "$DATA/identity"
check "a modified identity is corruption" \
	exits_with 4 "$DATA/identity: corrupt" \
	ctl check --data-dir "$DATA"

finish
