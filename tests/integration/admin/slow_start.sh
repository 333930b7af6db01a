#!/bin/sh
#
# Checks that a node whose log takes over a minute to replay says so, obeys
# signals, and mounts in the end. The node replays the entries up to its applied
# file while it opens, and the others once it leads.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
export SLOWAPPLY="$WORK/slowapply" NOTIFY_SOCKET="$WORK/notify"
NODE_PRELOAD=$TOOLS/slowapply.so

# A supervisor that records the messages.
python3 -uc 'import socket, sys
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
    s.bind(sys.argv[1])
    while True:
        print(s.recv(4096).decode())' "$NOTIFY_SOCKET" >"$WORK/notified" &
track_pid "$!"

has() {
	poll grep -qE -- "$2" "$WORK/$1"
}

select_release 0.1.0 # One member, without a name index.
must "an old data directory is unpacked" unpack_fixture
launch_node 1
must "the node starts" node_serves 1
check "it settles at its new address" has n1.log address-changed
check "it takes a write" in_shell sh 'echo value >"$1/key"' "$MNT"
must "it is killed before it flushes its database" kill_node_of 1
: >"$SLOWAPPLY"

launch_node 1
check "the log reports the slow start" has n1.log "still-starting.*opening"
check "the supervisor is told" has notified "^STATUS=still starting after"
check "it is asked to wait" has notified "^EXTEND_TIMEOUT_USEC=[1-9]"
check "SIGTERM ends the start" stop_node_of 1

# This makes the entries wait for the election.
rm "$DATA/applied"
env LD_PRELOAD="$NODE_PRELOAD" "$HUFFLERAFT" --data-dir "$DATA" --name n1 \
	--listen "$ADDRESS" --log-file "$WORK/background.log" "$MNT" \
	2>"$WORK/stderr" &
parent=$!
check "the user is told" \
	has stderr "still starting after .*: replaying the log, at entry"
check "the node keeps on" has stderr "after [3-5][0-9] s"
check "the start still reports its progress after a minute" has stderr "after [6-9][0-9] s"
rm "$SLOWAPPLY"
check "the command returns" poll has_ended "$parent"
check "it succeeds" wait "$parent"
check "the index is built" has background.log name-index-built
check "the cluster version is raised" poll has_served_version 1
check "the write is there" holds "$MNT/key" value
check "the mount is unmounted" limit umount "$MNT"
check "the daemon stops" has background.log "stopped exit-status=0"

finish
