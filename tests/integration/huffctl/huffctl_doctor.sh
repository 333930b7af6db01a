#!/bin/sh
#
# Tests huffctl where no mount answers: on a stopped node and on a witness. Also tests
# doctor --metrics there.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /etc needs root"
findmnt -rn -t fuse.huffleraft -o TARGET | while read -r inherited; do
	umount -l "$inherited"
done
CONF=$WORK/etc/huffleraft/huffleraft.conf
DISK=$WORK/disk
mkdir -p "$WORK/etc/huffleraft" "$DISK"
mount -t tmpfs -o size=1g tmpfs "$DISK" && track_mount "$DISK" || exit 1

# Runs huffctl on a machine whose only configuration is $CONF.
ctl_with_conf() {
	# shellcheck disable=SC2016 # The inner shell expands its script.
	limit unshare --mount sh -c 'mount --bind "$0" /etc && exec "$@"' \
		"$WORK/etc" "$HUFFCTL" "$@"
}
# configure I [SED_SCRIPT]
configure() {
	sed "${2:-}" "$WORK/n$1/node.conf" >"$CONF"
}
finds() {
	exits_with 1 "$1" ctl_with_conf doctor
}

# counts TOPIC LEVEL N: expects that sample, and the exit status 0.
counts() {
	exits_with 0 "huffleraft_doctor_findings{topic=\"$1\",level=\"$2\"} $3" ctl_with_conf doctor --metrics
}

check "huffctl alone lists commands" exits_with 2 "  doctor " ctl_with_conf
check "a typo" exits_with 2 'mean "status"' ctl_with_conf stauts
check "one in a group" exits_with 2 'mean "config set"' ctl_with_conf config st a b
check "a new machine" finds "huffctl init"
check "the metrics of a new machine have an error" counts node error 1
check "doctor refuses two formats" exits_with 2 "either --json or --metrics" ctl_with_conf doctor --json --metrics
check "a restore there" exits_with 2 "init --restore" ctl_with_conf snapshot restore x

must "a node starts" init_node 1 --data-dir "$DISK/data"
check "its file is found" exits_with 0 "node.conf is valid" ctl_with_conf doctor "$(mount_of 1)"
configure 1 s/^listen/lisen/
check "a typo is found while it runs" finds "lisen: unknown key"
configure 1 's/node.token$/lost/'
check "doctor finds a missing token while the node runs" finds "n1/lost"
configure 1 's/^data-dir.*/&2/'
check "doctor finds a configuration that names other data" \
	exits_with 1 "not the running node's" ctl_with_conf doctor --config "$CONF"
configure 1 "s/^listen.*/listen = 192.0.2.1/"
echo "kv $(mount_of 1) huffleraft conf=${CONF#"$WORK"},listen=$(address_of 1) 0 0" >"$WORK/fstab"
cp "$WORK/fstab" "$WORK/etc"
check "fstab may override the file" exits_with 0 "with its file alone" ctl_with_conf doctor
rm "$WORK/etc/fstab"
configure 1

must "a witness joins" join_node 2 --witness
check "it reloads" ctl_with_conf reload --config "$WORK/n2/node.conf"
check "the last mount stays" exits_with 1 "last member with a mount" \
	ctl_with_conf member remove "$(address_of 1)"
must "a third node joins" join_node 3
check "equal names give way to addresses" poll exits_with 0 "$(address_of 3) was removed" \
	ctl_with_conf member remove "$(address_of 3)" --mount "$(mount_of 1)"
check "it learns of that" poll limit grep ^removed "$(mount_of 3)/.health"
check "doctor names the way out" exits_with 1 "huffctl leave" ctl_with_conf doctor "$(mount_of 3)"
check "it stops" stop_daemon "$WORK/n3/node.data"
check "the first node stops" stop_daemon "$DISK/data"
configure 3
check "the removal still shows" finds "huffctl leave --config"

configure 2
check "status on the witness" exits_with 0 "$(address_of 1)" ctl_with_conf status
check "config there" exits_with 0 quota-bytes ctl_with_conf config
check "doctor there" poll finds "is unreachable"
check "the metrics of a witness have its lost quorum" poll counts quorum error 1
check "other commands say why not" exits_with 1 "is a witness" ctl_with_conf locks
configure 2 /^metrics-listen/d
check "a witness without HTTP" finds "metrics-listen"

configure 1
check "a stopped node" finds "huffleraft --keep-mount --config"
cp "$CONF" "$WORK/it's.conf"
check "a path in a remedy is one word for a shell" exits_with 2 "--config '$WORK/it'\\''s.conf'" \
	ctl_with_conf doctor --config "$WORK/it's.conf"
cp "$WORK/fstab" "$WORK/etc"
check "one from fstab" finds "mount $(mount_of 1)"
rm "$WORK/etc/fstab"
check "check finds its data" exits_with 0 "0 findings" ctl_with_conf check
check "recover does not" exits_with 2 "--data-dir is missing" ctl_with_conf recover --yes
configure 1 "s/^listen.*/listen = 192.0.2.1/"
check "a changed address" finds "does not have the address"
configure 1 "s/^listen.*/listen = $(address_of 2)/"
check "a port in use" finds "another program listens"
configure 1
mount -o remount,ro "$DISK"
check "a read-only disk" finds "is read-only"
mount -o remount,rw "$DISK"
echo rolled-back >"$DISK/data/quarantine"
check "a quarantine" finds "quarantined: rolled-back"
: >"$DISK/data/ballast"
mount -o "remount,size=$(($(du -sk "$DISK" | cut -f 1) + 1024))k" "$DISK"
check "a full disk" finds "is full"
check "the metrics of a stopped node name its full disk" counts disk error 1
check "metrics that cannot be written are a failure" exits_with 1 "No space" \
	in_shell sh '"$1" doctor --metrics --config "$2" >/dev/full' "$HUFFCTL" "$CONF"
check "the witness stops" stop_daemon "$WORK/n2/node.data"

finish
