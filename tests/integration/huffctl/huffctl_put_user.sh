#!/bin/sh
#
# Tests huffctl put for a user who may not write .txn.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups"
OWN=$MNT/own

# The source tree and the build directory may be closed to other users.
chmod 755 "$WORK"
cp "$HUFFCTL" "$(dirname "$0")/../../../examples/register-service.sh" "$WORK"
PATH=$WORK:$PATH

# put VALUE ARGUMENT...
put() {
	value=$1
	shift
	# shellcheck disable=SC2086 # A list of words.
	printf %s "$value" | limit $AS_USER huffctl put "$@"
}

attribute() {
	limit getfattr --absolute-names --only-values -n "user.huffleraft.$1" "$2"
}

# events_since REVISION: prints the operations on names that are not temporary.
events_since() {
	limit touch "$MNT/end" &&
		in_shell sh 'exec 3<>"$1/.watch" && echo "from $2" >&3 &&
			sed -n "/ end$/q; /huffctl-put/!s/^[0-9]* //p" <&3' \
			"$MNT" "$(($1 + 1))" | paste -sd ,
}

revision() {
	limit cat "$MNT/.revision"
}

temporaries() {
	limit find "$MNT" -name '.huffctl-put-*'
}

# Kills the whole process group of a put as soon as its temporary file exists.
kill_a_put() {
	# shellcheck disable=SC2086 # A list of words.
	limit python3 -c 'import os, signal, subprocess, sys
watch = open(sys.argv[1] + "/.watch", "rb", buffering=0)
put = subprocess.Popen(sys.argv[2:], stdin=subprocess.DEVNULL,
                       start_new_session=True)
while b".huffctl-put-" not in watch.read(4096):
    pass
os.killpg(put.pid, signal.SIGKILL)
put.wait()' "$MNT" $AS_USER huffctl put "$OWN/killed"
}

must "the node starts" start_node --quota-bytes 1M
check "the user gets a directory" limit install -d -o 65534 -g 65534 "$OWN"

umask 027
check "the user puts a file" put one "$OWN/a/b/key"
umask 022
check "with its value" holds "$OWN/a/b/key" one
check "put creates parents under the user's umask" is "65534 750
65534 640" limit stat -c '%u %a' "$OWN/a/b" "$OWN/a/b/key"
check "a second put replaces the value" put two "$OWN/a/b/key"
check "a second put keeps the mode" is "640 3" limit stat -c '%a %s' "$OWN/a/b/key"

before=$(revision)
check "a TTL and a session can be set" put one --ttl 1h --ephemeral "$OWN/entry"
check "before the name appears" is "moved_to own/entry" events_since "$before"
check "a put without options" put two "$OWN/entry"
check "keeps the TTL" is 3600s attribute ttl "$OWN/entry"
check "a second put keeps the file ephemeral" is 1 attribute ephemeral "$OWN/entry"
before=$(revision)
check "a put of the same value" put two --ttl 2h "$OWN/entry"
check "only renews the file" is "attrib own/entry" events_since "$before"
check "with the new TTL" is 7200s attribute ttl "$OWN/entry"

limit ln -s a "$OWN/link"
for path in link link/key; do
	check "$path is not followed" exits_with 1 "symbolic links" put x "$OWN/$path"
done
check "a directory is not replaced" exits_with 1 "is a directory" put x "$OWN/a"
check "root's directory is closed" exits_with 77 "may not write to its directory" \
	put x "$MNT/key"
limit install -d -m 1777 "$MNT/sticky"
limit touch "$MNT/sticky/key"
check "a user cannot replace root's file in a sticky directory" exits_with 77 "may not replace" \
	put x "$MNT/sticky/key"
check "a reserved name is refused" exits_with 1 "reserved" put x "$MNT/.stale/key"
check "--if-rev 0 needs write permission on the directory" exits_with 77 "may not write to its directory" \
	put x --if-rev 0 "$MNT/new"
check "the daemon's reason is quoted" exits_with 1 "quota-bytes would be exceeded" \
	put "$(printf %1500000s '')" "$OWN/large"
check "no temporary file remains" is "" temporaries

for round in 1 2 3; do
	check "put $round is killed" kill_a_put
done
check "their temporary files disappear" poll is "" temporaries
limit touch "$OWN/.huffctl-put-0123456789abcdef"
limit touch -d "1 hour ago" "$OWN/.huffctl-put-fedcba9876543210" "$OWN/.huffctl-put-notes"
check "a later put" put x "$OWN/later"
check "put keeps a file whose name only begins like its own" limit rm "$OWN/.huffctl-put-notes"
check "put removes only an abandoned one" is "$OWN/.huffctl-put-0123456789abcdef" temporaries

# shellcheck disable=SC2086 # A list of words.
background service $AS_USER "$WORK/register-service.sh" "$OWN/web" web:80 true
check "the recipe registers a service without root" poll holds "$OWN/web" web:80
check "with a TTL" is 10s attribute ttl "$OWN/web"
check "the service is killed" ends_on service KILL 137

finish
