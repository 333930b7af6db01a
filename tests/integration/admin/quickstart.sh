#!/bin/sh
#
# Tests examples/quickstart.sh, and .ci/install on a distribution other than Debian.
#
# The script runs in a stand-in for a checkout: the daemon is the real one, while
# meson and the package installation are stubs that print many lines.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
TREE=$WORK/checkout
NODES=$TREE/build/quickstart

mkdir -p "$TREE/examples" "$TREE/.ci" "$TREE/build/fs" "$TREE/tests/lib" "$WORK/bin"
cp "$SOURCE"/tests/lib/*.sh "$TREE/tests/lib"
sed "s/^base_port=[0-9]*/base_port=$(free_port 4)/" \
	"$SOURCE/examples/quickstart.sh" >"$TREE/examples/quickstart.sh"
ln -s "$HUFFLERAFT" "$TREE/build/fs/huffleraft"
ln -s "$HUFFCTL" "$TREE/build/fs/huffctl"
cat >"$TREE/.ci/install" <<'END'
#!/bin/sh
seq -f 'package %g' 400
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

sed "s,-w /dev/fuse,-w $WORK/absent," "$TREE/examples/quickstart.sh" >"$TREE/examples/no_fuse"
rm "$TREE/build/quickstart.log"
check "a missing /dev/fuse is reported" \
	exits_with 1 "modprobe fuse" limit bash "$TREE/examples/no_fuse"
check "without /dev/fuse nothing is installed or built" test ! -e "$TREE/build/quickstart.log"

# tests/fallback has the fallback that succeeds.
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
