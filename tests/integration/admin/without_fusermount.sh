#!/bin/sh
#
# Checks the error of a user's node that cannot run fusermount3. libfuse 3.18 ends its own
# message without a newline.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$PPID" = 1 ] || skip_all "it changes the mounts, so it needs isolated.sh"

chmod 755 "$WORK"
cp "$HUFFLERAFT" "$WORK/huffleraft" # The account may not be able to read the build.
install -d -o 65534 "$MNT" "$DATA"
must "the account may use FUSE" eval 'mknod -m 666 "$WORK/fuse" c 10 229 && mount --bind "$WORK/fuse" /dev/fuse'
must "fusermount3 is hidden" mount --bind /dev/null "$(command -v fusermount3)"

check "the daemon's error begins its own line" fails_with "^huffleraft: cannot mount on .*fusermount3" \
	as_nobody "$WORK/huffleraft" --data-dir "$DATA" --listen "127.0.0.1:$(free_port 1)" --bootstrap "$MNT"
finish
