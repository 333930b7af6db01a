#!/bin/sh
#
# Tests examples/quickstart.sh, how .ci/run guards its nodes, and .ci/install on a
# distribution other than Debian.
#
# The script runs in a stand-in for a checkout: the daemon is the real one, while
# meson and the package installation are stubs that print many lines.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
TREE=$WORK/checkout
NODES=$TREE/build/quickstart

mkdir -p "$TREE/examples" "$TREE/.ci" "$TREE/build/fs" "$TREE/build/examples" \
	"$TREE/tests/lib" "$WORK/bin"
cp "$SOURCE"/tests/lib/*.sh "$TREE/tests/lib"
PORT=$(free_port 4)
sed "s/^base_port=[0-9]*/base_port=$PORT/" \
	"$SOURCE/examples/quickstart.sh" >"$TREE/examples/quickstart.sh"
ln -s "$HUFFLERAFT" "$TREE/build/fs/huffleraft"
ln -s "$FIVE_NODES" "$TREE/build/examples/five_nodes"
ln -s "$HUFFCTL" "$TREE/build/fs/huffctl"
cat >"$TREE/.ci/install" <<'END'
#!/bin/sh
echo 'Running apt-get install'
seq -f 'package %g' 400 >&2
END
cat >"$WORK/bin/meson" <<'END'
#!/bin/sh
[ "$1" != --version ] || exec echo 1.0.0
echo "meson $*"
[ "$1" != "${FAILING_STEP:-}" ]
END
chmod +x "$TREE/examples/quickstart.sh" "$TREE/.ci/install" "$WORK/bin/meson"
PATH=$WORK/bin:$PATH
for i in 1 2 3; do
	track_mount "$NODES/m$i"
done

# quickstart [VARIABLE=VALUE...]: runs the script and keeps its output.
quickstart() {
	limit env "$@" "$TREE/examples/quickstart.sh" >"$WORK/printed" 2>&1
	result=$?
	cat "$WORK/printed"
	return "$result"
}

stops() {
	limit "$TREE/examples/quickstart.sh" --stop && [ ! -e "$NODES" ] &&
		! grep -F " $NODES/" /proc/self/mountinfo
}

check "the script succeeds" quickstart STRICT_TESTS=true
check "it configures warnings as tests/run.sh does" \
	grep -q 'setup.*werror=true' "$TREE/build/quickstart.log"
check "its output fits on a screen" test "$(wc -l <"$WORK/printed")" -le 40
check "it shows the cluster's status" grep -q 'Quorum:' "$WORK/printed"
check "it shows an undo" grep -q 'create key' "$WORK/printed"
check "the installation's output is in the log" \
	grep -qx 'package 400' "$TREE/build/quickstart.log"
check "the installation's list of changes is shown" grep -q 'Running apt-get' "$WORK/printed"
check "the printed PATH has huffctl" is "$TREE/build/fs/huffctl" \
	in_shell bash "$(grep -o 'PATH=.*' "$WORK/printed"); command -v huffctl"
check "huffctl is built too" grep -q 'compile.*huffctl' "$TREE/build/quickstart.log"
check "the nodes keep running" holds "$NODES/m2/key" "$(printf 'hello\nworld')"

# Node 3 crashes, and an unrelated process gets its process ID.
crashed=$(cat "$NODES/d3/LOCK")
running=$(cat "$NODES/d2/LOCK")
check "a node is killed" kill -KILL "$crashed"
check "it exits" poll has_ended "$crashed"
sleep 3600 &
bystander=$!
track_pid "$bystander"
echo "$bystander" >"$NODES/d3/LOCK"
check "--stop removes the mounts, dead or alive, and the data" stops
check "the running nodes exit" poll has_ended "$running"
check "a process with a reused ID gets no signal" not has_ended "$bystander"

check "a failed step fails the script" not quickstart FAILING_STEP=compile
check "the output of that step is shown" grep -q '^meson compile' "$WORK/printed"
check "the output of earlier steps is not" not grep -q '^package' "$WORK/printed"

# ci_run SCRIPT: runs .ci/run with that script in place of the tests, and prints its last line.
ci_run() {
	printf '#!/bin/sh\n%s\n' "$1" >"$TREE/tests/run.sh"
	chmod +x "$TREE/tests/run.sh"
	limit "$TREE/.ci/run" >"$WORK/printed" 2>&1
	echo "$?: $(tail -n 1 "$WORK/printed")"
	cat "$WORK/printed" >&2
	[ ! -e "$NODES" ] && ! grep -F " $NODES/" /proc/self/mountinfo
}

cp "$SOURCE/.ci/run" "$TREE/.ci"
must "another node listens on the port of n2" eval 'ADDRESS=127.0.0.1:$((PORT + 2)) && start_node'
check ".ci/run runs the tests beside the nodes, which avoid a port in use, and stops them" \
	is "0: 21 passed, 0 failed, 3 skipped" \
	ci_run "grep -q hello $NODES/m1/key && echo 7 passed, 0 failed, 1 skipped"
check ".ci/run counts a write to the quickstart's nodes as a failure" is "1: 7 passed, 2 failed" \
	ci_run "echo >$NODES/m1/key; echo 7 passed, 1 failed; exit 1"

# without_fuse COMMAND...
without_fuse() {
	limit unshare --mount sh -c 'mount --bind "$0" /dev/fuse && exec "$@"' "$NODE_LOG" "$@"
}

check_as_root "without /dev/fuse the script says so, and succeeds" \
	exits_with 0 "because there is no /dev/fuse" without_fuse "$TREE/examples/quickstart.sh"
cp "$WORK/captured" "$WORK/printed"
check_as_root "without /dev/fuse five embedded nodes run" grep 'get name = four nodes' "$WORK/printed"
check_as_root "without /dev/fuse the needs of a mount are named" grep 'modprobe fuse' "$WORK/printed"
check_as_root "without /dev/fuse .ci/run fails" \
	exits_with 1 "0 passed, 1 failed" without_fuse "$TREE/.ci/run"

# tests/system/fallback has the fallback that succeeds.
cp -r "$SOURCE/packaging" "$TREE"
printf '#!/bin/sh\necho "cannot install $1"\nexit 3\n' >"$TREE/.ci/install"
check "without libraries the fallback is tried" fails_with 'cannot install fallback' quickstart
check "the fallback is announced" grep -q 'private Debian 13' "$WORK/printed"
check "without libraries meson does not run" not grep ^meson "$TREE/build/quickstart.log"

# on_other_distribution COMMAND...: runs it with another /etc/os-release.
on_other_distribution() {
	unshare --mount sh -c 'mount --bind "$0" /etc/os-release && exec "$@"' \
		"$WORK/os-release" "$@"
}

echo ID=other >"$WORK/os-release"
if on_other_distribution true 2>"$OUTPUT"; then
	cp "$SOURCE/.ci/install" "$TREE/.ci/install"
	check "on another distribution the script goes on to build" \
		fails_with '^meson setup' on_other_distribution \
		env FAILING_STEP=setup "$TREE/examples/quickstart.sh"
	check "a missing library is named" fails_with 'MISSING +RocksDB' \
		on_other_distribution env PKG_CONFIG_LIBDIR="$WORK/bin" \
		PKG_CONFIG_PATH= "$TREE/.ci/install"
	check "the dependencies of the tests are checked in the same way" \
		on_other_distribution "$TREE/.ci/install" tests
else
	skip "another distribution" "no private mount namespace"
fi

finish
