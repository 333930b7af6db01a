# shellcheck shell=sh
# Creates $TREE, a stand-in for a checkout; source after lib.sh. Its daemon is the real one,
# while meson and the package installation are stand-ins that print many lines.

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

# without_fuse COMMAND...
without_fuse() {
	limit unshare --mount sh -c 'mount --bind "$0" /dev/fuse && exec "$@"' "$NODE_LOG" "$@"
}
