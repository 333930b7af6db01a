#!/bin/sh
#
# Checks the Debian packages with lintian, checks what they install, and builds
# and runs a program against the installed library.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

CALL_LIMIT=600
ROOT=$WORK/root
DOC=usr/share/doc/huffleraft

# inside SCRIPT: runs a shell script in $ROOT.
inside() {
	limit chroot "$ROOT" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin sh -ec "$1"
}

use_system() {
	ROOT=$WORK/$1
	copy_system "$1" "$ROOT" &&
		mount -t proc proc "$ROOT/proc" && track_mount "$ROOT/proc"
}

# Builds the example of docs/use/library.md with the command given there.
builds_example() {
	sed -n '/^```c$/,/^```$/{/^```/!p}' "$SOURCE/docs/use/library.md" \
		>"$ROOT/tmp/hello.c" &&
		inside "cd /tmp; $(grep -m 1 '^cc hello.c.*pkg-config' "$SOURCE/docs/use/library.md")"
}

must "there is the system that built the packages" use_system builder
check "lintian finds neither errors nor warnings" \
	inside 'lintian --allow-root --fail-on error,warning /build/*.changes'

check "there is a fresh system with the packages" use_system installed
check "the package has the version of the program" \
	is "$(inside 'dpkg-query --show huffleraft' | tr '\t' ' ')" \
	inside 'huffleraft --version'
for file in usr/bin/huffctl sbin/mount.huffleraft sbin/mount.fuse.huffleraft \
	lib/systemd/system/huffleraft.service lib/systemd/system/huffleraft@.service \
	usr/bin/huffleraft-mirror lib/systemd/system/huffleraft-mirror@.service \
	lib/systemd/system/huffleraft-deploy@.service \
	usr/libexec/huffleraft/reload/reload-nginx usr/libexec/huffleraft/reload/reload-sshd \
	usr/libexec/huffleraft/reload/reload-nftables \
	usr/share/man/man1/huffleraft-mirror.1.gz \
	usr/share/bash-completion/completions/huffctl \
	usr/share/man/man1/huffctl.1.gz usr/share/man/man8/huffleraft.8.gz \
	"$DOC/docs/use/keys.md" "$DOC/docs/reference/consistency.md" "$DOC/docs/internals/raft.md" \
	"$DOC/docs/operate/operations.md" "$DOC/examples/huffleraft.conf" \
	"$DOC/examples/ansible/roles/huffleraft/tasks/main.yml" "$DOC/examples/load-keys.py" \
	"$DOC/examples/*.yml" "$DOC/CHANGELOG.md" "$DOC/docs/cluster.svg"; do
	check "/$file is installed" inside "test -s /$file"
done
check "no link of the installed manual is dead" is "" dead_links "$ROOT/$DOC"
check "needrestart ignores the nodes' units" \
	"$SOURCE/tests/system/package/needrestart.sh" "$ROOT"
check "the unit is not enabled" \
	fails_with disabled inside 'systemctl is-enabled huffleraft'
check "the daemon accepts the example configuration" inside \
	"mount.huffleraft kv /mnt -f -o conf=/$DOC/examples/huffleraft.conf"

check "a program is built against the library" builds_example
check "it needs the library's soname" \
	inside 'ldd /tmp/hello | grep "libhuffleraft.so.0 => /"'
check "it runs" is "port = 8080" inside 'cd /tmp; ./hello'

finish
