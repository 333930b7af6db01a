#!/bin/sh
#
# Installs the archive in a system that has only BusyBox, without any C library
# or systemd. Two nodes there form a cluster with one from Debian's package, and
# find each other through DNS. No feature may need a shared library.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

BARE=$WORK/bare
PACKAGED=$WORK/packaged
NAME='grüße 𝄞'

# in_root ROOT SCRIPT: runs a shell script there, and records the files it opens.
in_root() {
	limit strace -f -qq -e trace=openat -A -o "$1.opened" \
		chroot "$1" env -i PATH=/usr/local/bin:/usr/bin:/bin:/sbin sh -ec "$2"
}

bare() {
	in_root "$BARE" "$1"
}

# prepare ROOT: adds what the daemon needs, and settings that name modules.
prepare() {
	mkdir -p "$1/dev" "$1/proc" "$1/etc" "$1/tmp" "$1/usr/lib/ssl" &&
		mount -t tmpfs tmpfs "$1/dev" && track_mount "$1/dev" &&
		cp -a /dev/fuse /dev/null "$1/dev" &&
		mount -t proc proc "$1/proc" && track_mount "$1/proc" &&
		cp -p "$WORK/token" "$1/token" &&
		echo "nameserver 127.0.0.1" >"$1/etc/resolv.conf"
}

create_bare() {
	mkdir -p "$BARE/bin" "$BARE/sbin" && cp "$(command -v busybox)" "$BARE/bin" &&
		chroot "$BARE" /bin/busybox --install -s /bin && prepare "$BARE" &&
		printf '%s\n' 'hosts: myhostname resolve dns' 'passwd: sss files' \
			'group: sss files' >"$BARE/etc/nsswitch.conf" &&
		echo 'user:x:1000:1000::/:' >"$BARE/etc/passwd" &&
		printf '%s\n' 'openssl_conf = all' '[all]' 'providers = list' '[list]' \
			'fips = module' '[module]' 'activate = 1' \
			>"$BARE/usr/lib/ssl/openssl.cnf" &&
		unpack amd64 "$BARE/archive"
}

# start ROOT I [OPTION...]: starts node I, which has the address 127.0.0.I.
start() {
	root=$1 i=$2
	shift 2
	mkdir -p "$root/m$i" && track_mount "$root/m$i" || return 1
	strace -f -qq --seccomp-bpf -e trace=openat -A -o "$root.opened" \
		chroot "$root" env -i PATH=/usr/local/bin:/usr/bin huffleraft --foreground \
		--name "n$i" --data-dir "/d$i" --cluster-token-file /token \
		--listen "n$i.test:8740" --join n1.test:8740,n2.test:8740,n3.test:8740 \
		--bootstrap-expect 3 "$@" "/m$i" >>"$NODE_LOG" 2>&1 &
	echo "$!" >"$WORK/n$i.pid"
	track_pid "$!"
}

# stop ROOT I
stop() {
	limit umount "$1/m$2" && poll has_ended "$(cat "$WORK/n$2.pid")" &&
		wait "$(cat "$WORK/n$2.pid")" && untrack_pid "$(cat "$WORK/n$2.pid")"
}

names_functions() {
	nm "$1" | grep -E ' [tT] check_failed$'
}

sees_event() {
	inotifywait --event close_write "$BARE/m2" >"$WORK/event" 2>"$WORK/watching" &
	track_pid "$!"
	poll grep -q established "$WORK/watching" &&
		in_root "$PACKAGED" 'echo v >/m3/event' &&
		poll grep "CLOSE_WRITE.* event" "$WORK/event"
}

new_token "$WORK/token"
must "a name server starts" \
	start_dns 127.0.0.1 n1.test,127.0.0.1 n2.test,127.0.0.2 n3.test,127.0.0.3
must "there is a system with only BusyBox" create_bare
check "there is a system with Debian's package" eval \
	'copy_system installed "$PACKAGED" && prepare "$PACKAGED"'
check "install.sh works" exits_with 0 "Installed huffleraft" bare /archive/install.sh
check "needrestart ignores the nodes' units" "$(dirname "$0")/../package/needrestart.sh" "$BARE"
check "the libraries have their notices" has_notices "$BARE"
for program in huffleraft huffctl; do
	check "$program names its functions" names_functions "$BARE/usr/local/bin/$program"
done

printf 'log-file = "/tmp/%s"\r\n' "$NAME" | iconv -f UTF-8 -t UTF-16 >"$BARE/utf16.conf"
start "$BARE" 1 --config /utf16.conf --metrics-listen n1.test:8742 -o cache=60
start "$BARE" 2 --inotify
start "$PACKAGED" 3
for mount in "$BARE/m1" "$BARE/m2" "$PACKAGED/m3"; do
	check "${mount##*/} is one of three voters" poll has_voters "$mount" 3
done
check "the configuration in UTF-16 was read" test -s "$BARE/tmp/$NAME"
check "a static node writes" bare "echo one >'/m1/$NAME'; cat '/m1/$NAME'"
check "the packaged node reads" holds "$PACKAGED/m3/$NAME" one
check "it writes" in_root "$PACKAGED" "echo two >'/m3/$NAME'"
check "the change reaches a kernel cache" poll holds "$BARE/m1/$NAME" two
check "the change raises an inotify event" sees_event
check "HTTP works" bare 'huffleraft --check-ready --metrics-listen n1.test:8742'
check "huffctl sees the members" exits_with 0 n3.test:8740 bare 'huffctl status --mount /m1'
DECOMPOSED=$(printf 'e\314\201')
mkdir "$WORK/tree" && echo three >"$WORK/tree/$DECOMPOSED"
tar cf "$BARE/tmp/tree.tar" --posix -C "$WORK/tree" .
check "it imports an archive" bare 'huffctl import - /m2/tree </tmp/tree.tar'
check "the import keeps the bytes of a name" holds "$PACKAGED/m3/tree/$DECOMPOSED" three
check "it takes a backup" bare 'huffctl snapshot save --mount /m2 /tmp/backup'
check "the nodes stop" eval 'stop "$BARE" 1 && stop "$BARE" 2 && stop "$PACKAGED" 3'

check "the backup is restored for a user" bare 'mkdir /d4; chown user:1000 /d4
	chmod 1777 /tmp; chown user /tmp/backup
	huffctl snapshot restore --data-dir /d4 /tmp/backup'
check "who owns it" is 1000 stat -c %u "$BARE/d4/identity"
check "it is exported" bare 'huffctl export --data-dir /d4 >/tmp/tar'
check "tar reads its names without a warning" \
	is two sh -c 'tar -xOf "$1" "./$2" 2>&1' sh "$BARE/tmp/tar" "$NAME"
check "the opened files were recorded" grep -q resolv.conf "$BARE.opened"
check "no program looked for a shared library" \
	not grep -E '"/[^"]*(libnss|gconv|ossl-modules)[^"]*\.so' "$BARE.opened"

check "a user is told to install fusermount3" exits_with 1 "need fusermount3" bare \
	'chmod 666 /dev/fuse; mkdir /m4; chown user /m4
	su user -c "/usr/local/bin/huffleraft --data-dir /d4 /m4"'

check "a node starts in the background" \
	limit chroot "$BARE" /usr/local/bin/huffleraft --bootstrap /m4
track_mount "$BARE/m4"
check "uninstalling says that it still runs" \
	exits_with 0 "still runs" bare '/archive/install.sh --uninstall'
check "no file is left" is "" find "$BARE/usr/local" "$BARE/sbin" ! -type d -o -name '*huff*'
check "the exemption from needrestart is gone" is "" find "$BARE/etc/needrestart" ! -type d

finish
