#!/bin/sh
#
# huffctl looks at a stopped node, and says what is wrong.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
DB=$DATA/db-1

ctl() {
	timeout -k 1 60 "$HUFFCTL" "$@"
}

check "help" is "Usage: huffctl COMMAND --data-dir DIR" \
	in_shell sh '"$1" --help | head -n 1' "$HUFFCTL"
check "version" in_shell sh '"$1" --version | grep -q "^huffctl [0-9]"' \
	"$HUFFCTL"
check "without a command" exits_with 2 "no command" ctl
check "an unknown command" exits_with 2 '"tea"' ctl tea --data-dir "$DATA"
check "an unknown option" exits_with 2 "--milk" ctl check --milk
check "two commands" exits_with 2 "too many arguments" ctl check dump
check "without a directory" exits_with 2 "--data-dir is missing" ctl check
check "a directory that is missing" exits_with 2 "No such file" \
	ctl check --data-dir "$DATA"
check "it is not made" not test -e "$DATA"
check "a directory of somebody else" exits_with 2 "not a data directory" \
	ctl check --data-dir "$WORK"
check "full output is a failure" in_shell sh \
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
check "a node with some files" fill
check "as long as it runs" exits_with 6 "in use by process $NODE_PID" \
	ctl check --data-dir "$DATA"
# A removed file goes when each node has said that nobody has it open.
has_inodes() {
	[ "$(df --output=iused "$MNT" | tail -n 1)" -eq "$1" ]
}
check "what was removed is gone" poll has_inodes 7
check "it stops" stop_node

# listing: all that a change would show in.
listing() {
	find "$DATA" -printf '%p %i %s %T@ %C@\n' | sort
}
listing >"$WORK/before"
check "nothing is wrong" exits_with 0 ": 0 findings" ctl check --data-dir "$DATA"
check "it has 7 inodes" grep -q " 7 inodes, 6 names, 7 blocks, 100004 bytes" \
	"$WORK/said"
check "all is shown" in_shell sh \
	'"$1" dump --data-dir "$2" >"$3" && grep -q "^dentry .*" "$3"' \
	"$HUFFCTL" "$DATA" "$WORK/dump"
check "all files hold what was written" exits_with 0 "db-1: all records" \
	ctl verify --data-dir "$DATA"
check "verify names the vote" grep -q "^$DATA/vote: term [0-9]*, vote for [0-9a-f]*$" \
	"$WORK/said"
check "verify names the log" grep -q "^$DATA/log: entries 1 to [0-9]*$" \
	"$WORK/said"
check "nothing was changed" is "$(cat "$WORK/before")" listing
check "a dump that cannot be written" in_shell sh \
	'"$1" dump --data-dir "$2" >/dev/full; [ $? = 1 ]' "$HUFFCTL" "$DATA"
check "the node starts again" start_node
check "with the value" holds "$MNT/a/b/key" v
check "kill -9" kill_node
listing >"$WORK/before"
check "nothing is wrong after a crash" exits_with 0 ": 0 findings" \
	ctl check --data-dir "$DATA"
check "nor is a file damaged" exits_with 0 "db-1: all records" \
	ctl verify --data-dir "$DATA"
check "the traces of the crash are left alone" is "$(cat "$WORK/before")" listing

check "the node starts, and stops" eval 'start_node && stop_node'
check "a wrong number of links" "$TOOLS/spoil_links" "$DB" small
check "is found" exits_with 4 ": 2 links, but 1 names" \
	ctl check --data-dir "$DATA"
check "as one finding" grep -q ": 1 findings" "$WORK/said"

# A byte in the middle of the largest table.
spoil_table() {
	table=$(find "$DB" -name '*.sst' -printf '%s %p\n' | sort -n |
		tail -n 1 | cut -d ' ' -f 2)
	printf '\377\377\377\377' |
		dd of="$table" bs=1 seek=$(($(stat -c %s "$table") / 3)) \
			conv=notrunc status=none
}
check "a table is damaged" spoil_table
check "and named" exits_with 4 "$table" ctl check --data-dir "$DATA"
check "also when it is dumped" exits_with 4 "$table" \
	ctl dump --data-dir "$DATA"
check "also when files are verified" exits_with 4 "$table" \
	ctl verify --data-dir "$DATA"

mv "$DATA/log" "$WORK/log" && mkdir "$DATA/log"
check "a log that is gone is damage" exits_with 4 "$DATA/log: no segment" \
	ctl verify --data-dir "$DATA"
rmdir "$DATA/log" && mv "$WORK/log" "$DATA/log"

# A byte of the log and both copies of the vote.
spoil_log_and_vote() {
	log_file=$DATA/log/$(find "$DATA/log" -name 'log-*' -printf '%f\n' |
		sort | head -n 1)
	printf '\377' | dd of="$log_file" bs=1 seek=4110 conv=notrunc status=none &&
		for offset in 10 4106; do
			printf '\377' | dd of="$DATA/vote" bs=1 seek="$offset" \
				conv=notrunc status=none || return 1
		done
}
check "log and vote are damaged as well" spoil_log_and_vote
check "verify names the log, and where" exits_with 4 \
	"$log_file: corrupt at offset 4096" ctl verify --data-dir "$DATA"
check "and the vote" grep -q "$DATA/vote: corrupt" "$WORK/said"
check "and the table" grep -q "$table" "$WORK/said"
mv "$DATA/current" "$WORK/current"
check "no current database" exits_with 4 "$DATA/current: missing" \
	ctl check --data-dir "$DATA"
mv "$WORK/current" "$DATA/current"
sed -i 's/format = 1/format = 2/' "$DATA/identity"
check "an identity that was changed" exits_with 4 "$DATA/identity: corrupt" \
	ctl check --data-dir "$DATA"

finish
