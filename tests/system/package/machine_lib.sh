# shellcheck shell=sh
# Helpers for tests that need whole machines; source after lib.sh.
#
# Machine I is a container that runs systemd on a private copy of the Debian in
# which prepare.sh has installed the packages. Its files are in $WORK/rootI. It
# has a network namespace of its own with the address 10.0.0.I, as in the
# documentation, and can reach only the other machines.

: "${DEBIAN:?run this test with tests/system/package/run.sh}"
: "${SOURCE:=$(cd "$(dirname "$0")/../../.." && pwd)}"
. "$SOURCE/tests/integration/lib/docs_lib.sh"
DOCS=$SOURCE/docs
# shellcheck disable=SC2034 # lib.sh uses it.
POLL_PERIOD=0.2
export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 # A new systemd needs cgroup v2.

# Prints the directories of this test's cgroups in the hierarchies that systemd
# uses: version 2, and version 1 if this machine still has that.
test_cgroups() {
	findmnt -n -t cgroup2 -o TARGET |
		sed "s|\$|$(sed -n 's/^0:://p' /proc/self/cgroup)/${WORK##*/}|"
	findmnt -n -t cgroup -O name=systemd -o TARGET |
		sed "s|\$|$(sed -n 's/.*:name=systemd://p' /proc/self/cgroup)/${WORK##*/}|"
}
CGROUPS=$(test_cgroups)

# The exit handler. It preserves the test's exit status for clean_up.
clean_up_machines() {
	status=$?
	for file in "$WORK"/nspawn*; do
		[ ! -e "$file" ] || end_machine "${file##*nspawn}" KILL
	done
	for cgroup in $CGROUPS; do
		[ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -exec rmdir {} +
	done
	(exit "$status")
	clean_up
}
trap clean_up_machines EXIT

# copy_system NAME DIR: mounts a writable copy of $DEBIAN/NAME on DIR. If the test has
# mounted DIR.disk, that holds the changes.
copy_system() {
	layers=$2.disk
	[ -d "$layers" ] || layers=$(mktemp -d "$WORK/layers-XXXXXX") || return 1
	mkdir -p "$2" "$layers/upper" "$layers/work" &&
		mount -t overlay -o "lowerdir=$DEBIAN/$1" \
			-o "upperdir=$layers/upper,workdir=$layers/work" overlay "$2" &&
		track_mount "$2"
}

connect_machine() {
	if ! ip link show switch 2>/dev/null; then
		ip link add switch up type bridge || return 1
	fi
	ip netns add "machine$1" &&
		ip link add "port$1" up master switch type veth \
			peer name eth0 netns "machine$1" &&
		ip -n "machine$1" address add "10.0.0.$1/24" dev eth0 &&
		ip -n "machine$1" link set eth0 up &&
		ip -n "machine$1" link set lo up
}

# create_machine I [SYSTEM]: installs machine I afresh and boots it. The SYSTEM
# "base" lacks the packages.
create_machine() {
	[ -e "/run/netns/machine$1" ] || connect_machine "$1" || return 1
	copy_system "${2:-installed}" "$WORK/root$1" &&
		echo "machine$1" >"$WORK/root$1/etc/hostname" &&
		: >"$WORK/root$1/etc/machine-id" &&
		boot_machine "$1"
}

# Without a cgroup of its own, a machine would share its units' with the others.
# $CAPABILITY may name one more capability for it.
boot_machine() {
	(
		for cgroup in $CGROUPS; do
			mkdir -p "$cgroup/$1" && echo 0 >"$cgroup/$1/cgroup.procs" || exit
		done
		exec systemd-nspawn --quiet --boot --register=no --keep-unit \
			--console=pipe --link-journal=no --bind /dev/fuse \
			--directory "$WORK/root$1" ${CAPABILITY:+--capability "$CAPABILITY"} \
			--network-namespace-path "/run/netns/machine$1"
	) </dev/null >>"$NODE_LOG" 2>&1 &
	echo "$!" >"$WORK/nspawn$1"
	poll has_booted "$1"
}

init_of() {
	pgrep --parent "$(cat "$WORK/nspawn$1")" --exact systemd
}

has_booted() {
	on "$1" systemctl is-system-running 2>&1 | grep -qxE 'running|degraded'
}

# end_machine I SIGNAL: signals the machine's systemd and waits for its end.
end_machine() {
	kill -s "$2" "$(init_of "$1")" &&
		poll has_ended "$(cat "$WORK/nspawn$1")" && rm "$WORK/nspawn$1"
}

shut_down() {
	end_machine "$1" RTMIN+4
}

# destroy_machine I: kills all its processes at once, and discards its disk.
destroy_machine() {
	end_machine "$1" KILL && umount "$WORK/root$1"
}

# on I COMMAND...: runs a program on machine I, under limit().
on() {
	init=$(init_of "$1") || return 1
	shift
	limit nsenter --target "$init" --all env -i LC_ALL=C.UTF-8 \
		PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}

# follow_docs I HEADING [N]: runs a code block of the guides on machine I.
follow_docs() {
	block=$(documented_commands "$2" "${3:-1}") && on "$1" sh -exc "$block"
}

# write_file I FILE: copies standard input to a file of machine I.
write_file() {
	on "$1" sh -c 'mkdir -p "${1%/*}" && cat >"$1"' sh "$2"
}
