#!/bin/sh
#
# Fills the disk of one node. Writes must fail with ENOSPC while reads and rm
# still work, and removing files must restore writes without intervention, also
# after a restart.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_own_disk 512

# Writes incompressible values until the disk is full.
fill() {
	[ -e "$WORK/value" ] || head -c 1000000 /dev/urandom >"$WORK/value"
	in_shell bash 'for i in $(seq 1000); do
		cp "$1" "$2/fill-$3-$i" || exit 1
	done' "$WORK/value" "$MNT" "$1"
}

# Succeeds if every file is complete, or empty because its write was refused.
# One program reads them all, as there are hundreds.
files_are_intact() {
	limit python3 -c 'import glob, sys
def read(path):
    with open(path, "rb") as f:
        return f.read()
value = read(sys.argv[1])
found = glob.glob(sys.argv[2] + "/fill-*")
wrong = [path for path in found if read(path) not in (value, b"")]
print(len(found), "files, wrong:", wrong)
sys.exit(not found or wrong != [])' "$WORK/value" "$MNT"
}

# The node frees some space when its disk is full, so fill that first.
reports_full_disk() {
	fails_with "No space left on device" fill "more-$(now_ms)" &&
		in_shell sh 'grep "free-bytes.*full" "$1/.status" &&
			grep "^disk-full: " "$1/.health"' "$MNT"
}

remove_files() {
	in_shell bash 'rm "$1"/fill-*' "$MNT"
}

# Leaves 40 MiB: too little for writes even after the node's own cleanup, but
# enough for a table that RocksDB may be writing. See --disk-reserve in
# huffleraft(8).
leave_little() {
	in_shell bash 'echo v1 >"$1"' "$MNT/key" 2>/dev/null
	fill_disk_leaving 40 && limit grep -q "free-bytes.*full" "$MNT/.status"
}

must "the node starts" start_node
check "a key is written" in_shell sh 'echo v1 >"$1"' "$MNT/key"
check "the disk fills up" fails_with "No space left on device" fill 1
check "another file takes more space" poll leave_little
check "a write fails with ENOSPC" fails_with "No space left on device" \
	in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "mkdir fails with ENOSPC" \
	fails_with "No space left on device" limit mkdir "$MNT/dir"
mkdir "$WORK/tree"
check "an import fails on a full disk" exits_with 1 "disk" \
	limit "$HUFFCTL" import "$WORK/tree" "$MNT/dir"
check ".status and .health report the full disk" poll reports_full_disk
check "the other file is removed" rm -f "$DISK/else"
check "existing keys can be read" holds "$MNT/key" v1
check "all files are intact" files_are_intact
check "the disk still has some free space" \
	test "$(df --output=avail -k "$DISK" | tail -n 1)" -gt 4096

check "a full node stops" stop_node
must "a full node starts" start_node
check "existing keys can still be read" holds "$MNT/key" v1
check "all files are still intact" files_are_intact
check "kill -9 of a full node" kill_node
must "it starts again" start_node
check "another file takes the rest" poll leave_little
check "a write still fails with ENOSPC" fails_with "No space left on device" \
	in_shell bash 'echo v1 >"$1"' "$MNT/key"
check "a setting can be stored" limit "$HUFFCTL" config set max-inodes 2M --mount "$MNT"
check "rm works" remove_files
check "the value is unchanged" holds "$MNT/key" v1
check "writing works again, by itself" \
	poll in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "it is written" holds "$MNT/key" v2
check ".status no longer reports a full disk" \
	poll not grep -q "(full)" "$MNT/.status"
check ".health is ok again" poll holds "$MNT/.health" ok
check "the other file is removed" rm "$DISK/else"
check "the disk can be filled again" \
	fails_with "No space left on device" fill 2
check "all files are intact" files_are_intact
check "rm works again" remove_files
check "writing works again" poll in_shell bash 'echo v3 >"$1"' "$MNT/key"
check "the node is killed" kill_node
must "the node starts" start_node
check "the key has survived" holds "$MNT/key" v3

finish
