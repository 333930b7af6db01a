#!/bin/sh
#
# Cuts a node off while file systems are mounted inside its tree, in another
# mount namespace. Calls must fail without unmounting those, and must not reach a
# directory that the other nodes have replaced meanwhile.
#
# Usage: nested_mounts.sh [OPTION...]     for the daemons

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/net_lib.sh
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 3
M1=$WORK/m1
M3=$WORK/m3

# Hides three secrets from a process, as systemd's InaccessiblePaths= does.
start_service() {
	unshare --mount sh -ec '
		mount -t tmpfs mask "$1/app/secrets"
		mount --bind /dev/null "$1/app/password"
		mount --bind /dev/null "$1/password"
		exec sleep infinity' sh "$M3" &
	SERVICE=$!
	track_pid "$SERVICE"
	poll masks_remain
}

masks_remain() {
	is 3 grep -c " $M3/" "/proc/$SERVICE/mountinfo"
}

# all_fail TEXT SCRIPT...: runs the scripts at once, on node 3 as $1.
all_fail() {
	text=$1
	shift
	pids=
	for script; do
		{ in_shell sh "$script" "$M3" 2>&1 | grep -q "$text" ||
			! echo "no such error: $script"; } &
		pids="$pids $!"
	done
	for pid in $pids; do
		wait "$pid" || return 1
	done
}

# Each thread begins a path walk now, with O_PATH, and continues it once the file
# "go" exists. That imitates a quorum that returns in the middle of a call.
begin_walks() {
	python3 -c 'import concurrent.futures, os, sys, threading, time
mount, work = sys.argv[1:]
walks = [
    ("swapped", lambda path: open(path + "/key").read()),
    ("swapped", lambda path: os.chmod(path, 0o700)),
    ("swapped", os.listxattr),
    ("swapped", os.statvfs),
    ("link", lambda path: os.readlink("", dir_fd=int(os.path.basename(path)))),
]
begun = threading.Barrier(len(walks), lambda: open(work + "/begun", "w").close())
def walk(name, step):
    try:
        try:
            fd = os.open(f"{mount}/{name}", os.O_PATH | os.O_NOFOLLOW)
        finally:
            begun.wait()
        while not os.path.exists(work + "/go"):
            time.sleep(0.05)
        return f"stale {step(f'"'/proc/self/fd/{fd}'"')}"
    except TimeoutError:
        return "failed"
with concurrent.futures.ThreadPoolExecutor(len(walks)) as pool:
    print(*set(pool.map(walk, *zip(*walks))))' "$M3" "$WORK" >"$WORK/walks" 2>&1 &
	WALKS=$!
	track_pid "$WALKS"
	poll test -e "$WORK/begun"
}

walks_fail() {
	: >"$WORK/go"
	poll has_ended "$WALKS" && holds "$WORK/walks" failed
}

check "two nodes start" start_cluster 2 "$@"
check "a third joins" join_node 3 --keep-mount --request-timeout 3s "$@"
check "they have a tree" in_shell sh 'cd "$1" && mkdir -p app/secrets swapped lock &&
	for f in app/key app/password password swapped/key; do echo old >$f; done &&
	ln -s old link' "$M1"
check "a service masks two files and a directory" start_service

check "its node is cut off" alone 3
check "and notices it" poll limit grep -q '^quorum: no' "$M3/.status"
check "the others swap a directory" in_shell sh 'cd "$1" && mv swapped swapped.old &&
	mkdir swapped && echo new >swapped/key && mv link link.old && rmdir lock' "$M1"
check "reads time out" all_fail "timed out" 'cat "$1/app/key"' 'ls "$1/app/secrets"' \
	'cat "$1/password"' 'stat "$1/app"' 'cat "$1/swapped/key"' 'cat "$1/absent"' \
	'readlink -v "$1/link"' 'realpath "$1/app/key"'
check "the masks remain" masks_remain
check "changes are refused" all_fail "Read-only" 'mkdir "$1/lock"' 'mkdir "$1/app/d"' \
	'echo v >"$1/app/key"' 'echo v >"$1/password"' 'unlink "$1/password"' \
	'rmdir "$1/lock"' 'ln -sT a "$1/link"' 'dd if=/dev/null of="$1/password" conv=excl'
check "a waiting reader is killed" not timeout -s KILL 0.5 cat "$M3/app/key"
check "the masks remain" masks_remain
check "the local copy is readable" holds "$M3/.stale/swapped/key" old

check "some calls begin" begin_walks
check "the daemon is reloaded" limit nsenter --net="/run/netns/${PREFIX}3" \
	"$HUFFCTL" reload --mount "$M3"
check "the network heals" heal
check "the node serves again" poll holds "$M3/app/key" old
check "those calls fail all the same" walks_fail
check "a new call finds the new directory" poll holds "$M3/swapped/key" new
check "the masks remain" masks_remain

kill "$SERVICE"
check "all stop" stop_cluster
check_net_gone
finish
