#!/bin/sh
#
# Tests how huffctl finds a running node, what it does if the daemon is dead,
# and how doctor judges real certificates.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root has a mount table of its own"

bind() {
	mkdir "$2" && mount --bind "$1" "$2" && track_mount "$2"
}

# Mounts a FUSE connection that no daemon serves, as if user 1234 had done it.
mount_foreign() {
	mkdir "$WORK/foreign" && track_mount "$WORK/foreign" &&
		mount_fuse -t fuse.huffleraft \
			-o fd=9,rootmode=40000,user_id=1234,group_id=1234,allow_other \
			foreign "$WORK/foreign" 9<>/dev/fuse
}

check "an operand is missing" exits_with 2 "MEMBER is missing" ctl member remove
check "a subcommand is missing" exits_with 2 "subcommands" ctl member
check "an option of another command" exits_with 2 "not accept --learner" \
	ctl status --learner
check "no mount" exits_with 1 "no huffleraft file system" ctl status
check "a plain directory" exits_with 2 "not the root of a huffleraft mount" \
	ctl status --mount "$WORK"
check "a missing directory" exits_with 2 "No such file" \
	ctl status --mount "$WORK/missing"
check "another user mounts" mount_foreign
check "root is not led there" exits_with 2 "only other users have mounts" \
	ctl status

must "a node starts" start_cluster 1
check "its mount is found" is "n1 $ADDRESS" ctl leader
must "a subdirectory" limit mkdir "$MNT/sub"
check "is bound elsewhere" bind "$MNT/sub" "$WORK/sub"
check "the mount's root is bound elsewhere" bind "$MNT" "$WORK/all of it"
check "there is still one file system" is "n1 $ADDRESS" ctl leader
check "--mount takes the bind mount" is "n1 $ADDRESS" \
	ctl --mount "$WORK/all of it/" leader
check "--mount refuses a bound subdirectory" exits_with 2 "not the root" \
	ctl leader --mount "$WORK/sub"
check "it becomes read-only" mount -i -o remount,bind,ro "$WORK/all of it"
check "a read-only mount is not reported as a lost quorum" exits_with 1 "mounted read-only" \
	ctl leader n1 --mount "$WORK/all of it"
check "it is unmounted" umount "$WORK/all of it"

# Runs huffctl where only the bound subdirectory is mounted.
ctl_in_sandbox() {
	limit unshare --mount sh -c 'umount -cl "$0/foreign" "$0/m1"; exec "$@"' "$WORK" "$HUFFCTL" "$@"
}
check "get suggests no other key for a bound subdirectory" \
	eval 'ctl get "$WORK/sub/key" 2>&1 | grep "only system calls work, as in cat and echo$"'
for case in "75 get $WORK/sub/key" "75 get /key" "75 get key" "2 get --mount $WORK/sub key" \
	"2 put $WORK/sub/key value" "2 put /key value" "1 delete key" "1 status" \
	"2 watch --wait $WORK/sub"; do
	command=${case#* }
	# shellcheck disable=SC2086 # A list of words.
	check "${command%% "$WORK"*} says that only system calls work in a bound subdirectory" \
		exits_with "${case%% *}" "only system calls work" ctl_in_sandbox $command
done

# The build directory may be closed to other users.
ctl_as_nobody() {
	as_nobody "$WORK/huffctl" "$@"
}
chmod 755 "$WORK" && cp "$HUFFCTL" "$WORK/huffctl"
check "any user can see the status" exits_with 0 "Leader:  n1" ctl_as_nobody status
check "another user cannot add a member" exits_with 77 "only root" \
	ctl_as_nobody member add "$(address_of 2)"
check "another user cannot check the cluster" exits_with 77 "only root" ctl_as_nobody check --cluster
check "the daemon's user can check the cluster" exits_with 0 "ok: all members" \
	limit "$HUFFCTL" check --cluster

check "a second node starts" launch_node 2
check "it mounts" node_becomes 2 unjoined
check "several mounts are listed" exits_with 2 "$WORK/m1, $WORK/m2" ctl status
check "an unjoined node has a status" exits_with 0 "Health:  unjoined" \
	ctl status --mount "$MNT"
check "doctor says what to do" exits_with 1 "--join" ctl doctor --mount "$MNT"
check "a failed write of the output ends --watch" in_shell sh \
	'"$1" status --watch --mount "$2" >/dev/full; [ $? = 1 ]' \
	"$HUFFCTL" "$MNT"

check "node 2 is killed" kill_node_of 2
check "a dead mount" exits_with 1 "has exited" ctl status --mount "$WORK/m2"
check "node 1 stops" stop_cluster
must "the dead mount goes" unmount "$WORK/m2"
check "a stopped node's bind mount is not taken for a sandbox" exits_with 75 "start the node" ctl_in_sandbox get key
check "the bind mount goes" umount "$WORK/sub"

# certify NAME DAYS [OPTION...]
certify() {
	name=$1
	days=$2
	shift 2
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc \
		-days "$days" -subj "/CN=$name" -keyout "$WORK/$name.key" \
		-out "$WORK/$name.crt" "$@"
}

# doctor_dates LEVEL SUBJECT NAME: expects a finding with the certificate's date.
doctor_dates() {
	end=$(openssl x509 -in "$WORK/$3.crt" -noout -enddate | cut -d = -f 2)
	ctl doctor --mount "$MNT" | tr -s ' ' | grep -Fx \
		"$1 certificate $2 expires on $(date -ud "$end" '+%F %R UTC')"
}

check "a CA for a year" certify ca 365
check "a certificate for two days" certify node 2 \
	-CA "$WORK/ca.crt" -CAkey "$WORK/ca.key" \
	-addext basicConstraints=critical,CA:FALSE
must "node 1 starts with them" start_cluster 1 --cert-file "$WORK/node.crt" \
	--key-file "$WORK/node.key" --trusted-ca-file "$WORK/ca.crt"
check "doctor warns of the certificate" \
	doctor_dates warning "this node's certificate" node
check "doctor does not warn of the valid CA" doctor_dates ok "a trusted CA" ca
check "it reports TLS" exits_with 1 "use TLS (certificate)" \
	ctl doctor --mount "$MNT"
check "node 1 stops again" stop_cluster

NODE_PREFIX="setpriv --bounding-set -sys_admin"
check "root without the capability to mount is told so" \
	refuses 1 "lacks CAP_SYS_ADMIN" --bootstrap

finish
