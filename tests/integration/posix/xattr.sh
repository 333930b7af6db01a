#!/bin/sh
#
# Extended attributes are as on other file systems, survive a crash, and are
# copied by the tools that copy them.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/xattr_lib.sh
. "$(dirname "$0")/../lib/xattr_lib.sh"

need_fuse
command -v rsync >/dev/null || skip_all "there is no rsync"
DISK=$WORK/disk
LARGE=65536 # Bytes of a value, at most.

lists() {
	x list "$1" | grep -qx "$2"
}

nobody_lists() {
	x as_nobody list "$1" | grep -qx "$2"
}

hides_from_namespace() {
	limit unshare --user --map-root-user python3 "$TOOL" list "$1" \
		>"$WORK/seen" && ! grep -x "$2" "$WORK/seen"
}

check "the node starts" start_node
check "calls answer as in the table" x table "$MNT"
if make_disk 32 "$DISK" >"$OUTPUT" 2>&1; then
	check "which is what ext4 answers" x table "$DISK"
else
	skip "which is what ext4 answers" "no loop device can be mounted here"
fi
check "the largest" x fill "$MNT/file" user.large "$LARGE"
check "is read" is "$LARGE" x length "$MNT/file" user.large
check "a file keeps what is set while it is made" x make "$MNT/made"
check "it is moved" limit mv "$MNT/made" "$MNT/directory/made"
check "and still has it" is 1 x get "$MNT/directory/made" user.a

# ---- What is not there ------------------------------------------------

for name in security.capability system.posix_acl_access; do
	check "$name does not exist" fails_with ENOTSUP \
		x get "$MNT/file" "$name"
done
check "nor can it be set" fails_with ENOTSUP \
	x set "$MNT/file" security.other 1
check "a control file has none" is "" x list "$MNT/.status"
check "so none is found" fails_with ENODATA x get "$MNT/.status" user.a
check "and none can be set" fails_with ENOTSUP x set "$MNT/.status" user.a 1

# ---- Users ------------------------------------------------------------

if [ "$(id -u)" = 0 ]; then
	check "others may come here" chmod 711 "$WORK"
	check "and do" x as_nobody list "$MNT"
	check "root sets its own" x set "$MNT/file" trusted.a 1
	check "and sees it" lists "$MNT/file" trusted.a
	check "anybody may use the file" limit chmod 666 "$MNT/file"
	check "others do not see it" not nobody_lists "$MNT/file" trusted.a
	if unshare --user --map-root-user true 2>"$OUTPUT"; then
		check "nor does root of a user namespace" \
			hides_from_namespace "$MNT/file" trusted.a
	fi
	check "nor read it" fails_with ENODATA \
		x as_nobody get "$MNT/file" trusted.a
	check "nor set it" fails_with EPERM \
		x as_nobody set "$MNT/file" trusted.a 2
	check "but they set those of users" \
		x as_nobody set "$MNT/file" user.a 2
	check "and see them" nobody_lists "$MNT/file" user.a
	check "nobody may use the file" limit chmod 600 "$MNT/file"
	check "others do not read" fails_with EACCES \
		x as_nobody get "$MNT/file" user.a
	check "nor set" fails_with EACCES x as_nobody set "$MNT/file" user.a 3
else
	skip "root sets its own" "this is not root"
fi

# ---- Copies -----------------------------------------------------------

check "a tree" x tree "$MNT/tree"
check "cp -a" limit cp -a "$MNT/tree" "$MNT/cp"
check "copies all" same_attributes "$MNT/tree" "$MNT/cp"
check "rsync -aX" limit rsync -aX "$MNT/tree/" "$MNT/rsync"
check "copies all" same_attributes "$MNT/tree" "$MNT/rsync"
check "one changes" x set "$MNT/tree/file2" user.0 changed
check "and one goes" x remove "$MNT/tree/sub/file3" user.2
check "rsync -aX again" limit rsync -aX "$MNT/tree/" "$MNT/rsync"
check "brings that as well" same_attributes "$MNT/tree" "$MNT/rsync"
if is_mounted "$DISK"; then
	check "cp -a to ext4" limit cp -a "$MNT/tree" "$DISK/cp"
	check "copies all" same_attributes "$MNT/tree" "$DISK/cp"
	check "rsync -aX from there" limit rsync -aX "$DISK/cp/" "$MNT/back"
	check "copies all" same_attributes "$MNT/tree" "$MNT/back"
	check "values too" limit diff -r "$MNT/tree" "$MNT/back"
fi

# ---- After a crash ----------------------------------------------------

check "what is there" in_shell sh 'python3 "$1" all "$2" >"$3"' \
	"$TOOL" "$MNT" "$WORK/before"
check "kill -9" kill_node
check "it starts again" start_node
check "all is there" in_shell sh 'python3 "$1" all "$2" | diff "$3" -' \
	"$TOOL" "$MNT" "$WORK/before"

finish
