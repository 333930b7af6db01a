#!/bin/sh
#
# The disk is full: writes say so, reads go on, rm works, and by that it
# recovers without help; also after a restart.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_own_disk 512

# Values that do not compress, until there is no space.
fill() {
	[ -e "$WORK/value" ] || head -c 1000000 /dev/urandom >"$WORK/value"
	in_shell bash 'for i in $(seq 1000); do
		cp "$1" "$2/fill-$3-$i" || exit 1
	done' "$WORK/value" "$MNT" "$1"
}

# All that was taken is whole; of the last one nothing was. By one program: there
# are hundreds of them.
filled_is_whole() {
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

# What a full disk makes it give up may be room for a few more.
says_that_it_is_full() {
	fails_with "No space left on device" fill "more-$(now_ms)" &&
		in_shell sh 'grep "free-bytes.*full" "$1/.status" &&
			grep "^disk-full: " "$1/.health"' "$MNT"
}

make_room() {
	in_shell bash 'rm "$1"/fill-*' "$MNT"
}

# So little that what the node still tidies up is not room enough; but its database
# may be writing a table at this moment, and has to find room for it: see the
# manual, --disk-reserve.
leave_little() {
	in_shell bash 'echo v1 >"$1"' "$MNT/key" 2>/dev/null
	take_rest 40 && limit grep -q "free-bytes.*full" "$MNT/.status"
}

check "the node starts" start_node
check "a key" in_shell sh 'echo v1 >"$1"' "$MNT/key"
check "the disk fills up" fails_with "No space left on device" fill 1
check "somebody else takes more" poll leave_little
check "a write says so" fails_with "No space left on device" \
	in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "so does mkdir" \
	fails_with "No space left on device" limit mkdir "$MNT/dir"
check ".status and .health say so" poll says_that_it_is_full
check "the other file goes" rm -f "$DISK/else"
check "what is there can be read" holds "$MNT/key" v1
check "all of it is whole" filled_is_whole
check "the disk is not filled to the last" \
	test "$(df --output=avail -k "$DISK" | tail -n 1)" -gt 4096

check "a full node stops" stop_node
check "a full node starts" start_node
check "what is there can still be read" holds "$MNT/key" v1
check "all of it is still whole" filled_is_whole
check "kill -9 of a full node" kill_node
check "it starts again" start_node
check "somebody else takes the rest" poll leave_little
check "a write says so still" fails_with "No space left on device" \
	in_shell bash 'echo v1 >"$1"' "$MNT/key"
check "rm works" make_room
check "the value is as it was" holds "$MNT/key" v1
check "writing works again, by itself" \
	poll in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "it is written" holds "$MNT/key" v2
check ".status says so" poll not grep -q "(full)" "$MNT/.status"
check ".health is ok again" poll holds "$MNT/.health" ok
check "the other file goes" rm "$DISK/else"
check "the disk can be filled again" \
	fails_with "No space left on device" fill 2
check "all of it is whole" filled_is_whole
check "rm works again" make_room
check "and writing" poll in_shell bash 'echo v3 >"$1"' "$MNT/key"
check "it survives a crash" kill_node
check "the node starts" start_node
check "the key" holds "$MNT/key" v3

finish
