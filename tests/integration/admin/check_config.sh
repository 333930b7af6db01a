#!/bin/sh
#
# Tests --check-config against real starts, and the mount point as a setting.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
ADDRESS=127.0.0.1:$(free_port 1)
CONFIG=$WORK/conf
SECRET=a-secret-that-must-not-be-printed

# configure [LINE...]: writes these lines, and then the settings that they lack.
configure() {
	printf '%s\n' "$@" "mountpoint = $MNT/" "data-dir = $DATA" \
		"listen = $ADDRESS" "name = n1" | awk '!seen[$1]++' >"$CONFIG"
}

daemon() {
	limit "$HUFFLERAFT" --config "$CONFIG" "$@"
}

# shows PATTERN [OPTION...]: expects the check to pass and print that line.
shows() {
	pattern=$1
	shift
	daemon --check-config "$@" >"$WORK/shown" && tr -s ' ' <"$WORK/shown" |
		grep -x -- "$pattern"
}

# both_refuse STATUS TEXT LINE...: expects the check to fail with TEXT, and a
# start with STATUS. Both must name the first line.
both_refuse() {
	start_status=$1
	message=$2
	shift 2
	configure "$@"
	rm -rf "$DATA"
	exits_with 2 "$message" daemon --check-config &&
		grep "^huffleraft: .*$CONFIG:1\b" "$WORK/captured" &&
		exits_with "$start_status" "$CONFIG:1" daemon --foreground
}

certificate() {
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc \
		-subj "/CN=$1" -keyout "$WORK/$1.key" -out "$WORK/$1.crt"
}

(umask 077 && echo "$SECRET" >"$WORK/token" && echo short >"$WORK/short")
must "certificates are made" eval 'certificate a && certificate b'

# ---- Valid configurations ---------------------------------------------

configure "cluster-token-file = $WORK/token" "log-file = $WORK/log" \
	"election-timeout = 1500" "bootstrap = yes"
check "a default" shows "quota-bytes = 8GiB # default"
check "a line of the file" shows "election-timeout = 1500ms # $CONFIG:3"
check "a flag" shows "name = n2 # --name" --name n2
check "a mount option" shows "name = n3 # --options" -o name=n3
check "the argument" shows "mountpoint = $WORK/pids # argument" "$WORK/pids"
export HUFFLERAFT_READ_MODE=lease
check "a variable" shows "read-mode = lease # HUFFLERAFT_READ_MODE"
unset HUFFLERAFT_READ_MODE
check "the token is not printed" hides "$SECRET" "$WORK/token" "$WORK/shown"
check "nothing was created" not test -e "$DATA" -o -e "$WORK/log"

track_mount "$MNT"
"$HUFFLERAFT" --foreground --config "$CONFIG" >>"$NODE_LOG" 2>&1 &
NODE_PID=$!
track_pid "$NODE_PID"
check "the file alone starts a node" wait_for_state leader
check "its daemon is frozen" freeze "$NODE_PID"
check "the check needs no lock, port or answer" shows "mountpoint = $MNT # $CONFIG:5"
kill -CONT "$NODE_PID"
configure "bootstrap-expect = 3"
check "a member's list need not fit bootstrap-expect" daemon --check-config
check "the node stops" stop_node

configure "mountpoint = $WORK/new"
check "the units would create a missing mount point" daemon --check-config
check "a missing mount point in the argument is refused" exits_with 2 "No such file" \
	daemon --check-config "$WORK/new"
configure "cert-file = $WORK/a.crt" "key-file = $WORK/a.key" "trusted-ca-file = $WORK/a.crt"
check "a certificate passes" daemon --check-config
check "a certificate that other nodes would reject is refused" exits_with 2 "$CONFIG:1" \
	daemon --check-config --trusted-ca-file "$WORK/b.crt"

# ---- Errors -----------------------------------------------------------

check "a mistyped key" both_refuse 2 "did you mean 'bootstrap'" "bootstrapp = true"
check "a conflict" both_refuse 2 "heartbeat-interval is set by $CONFIG:2" \
	"election-timeout = 2s" "heartbeat-interval = 1s"
check "a short token" both_refuse 2 "16 to 4096" "cluster-token-file = $WORK/short"
check "a missing token" both_refuse 2 "No such file" "cluster-token-file = $WORK/none"
check "a lone certificate" both_refuse 2 together "cert-file = $WORK/a.crt"
check "the wrong key" both_refuse 2 "does not match" "key-file = $WORK/b.key" \
	"cert-file = $WORK/a.crt" "trusted-ca-file = $WORK/a.crt"
check "two ways to bootstrap" both_refuse 2 "cannot be combined" \
	"bootstrap = true" "bootstrap-expect = 1"
check "a short list" both_refuse 2 "exactly 3" "join = $ADDRESS" "bootstrap-expect = 3"
check "a list without this node" both_refuse 2 "no entry" "join = 127.0.0.1:1" \
	"advertise = 0.0.0.0"
check "a wildcard" both_refuse 2 wildcard "advertise = 0:1"
check "a foreign address" both_refuse 1 "of this machine" "listen = 192.0.2.1" \
	"insecure = true"
check "one port for both servers" both_refuse 6 "another port" "metrics-listen = $ADDRESS"
mkdir -p "$WORK/other/files"
check "a foreign directory" both_refuse 2 "not empty" "data-dir = $WORK/other"
check "a file as the mount point" both_refuse 2 "Not a directory" "mountpoint = $CONFIG"
check "a log in a missing directory" both_refuse 2 "No such file" "log-file = $WORK/no/log"
ln -s "$WORK/no/disk" "$WORK/link"
check "a dangling link as the data directory" both_refuse 1 "No such file" \
	"data-dir = $WORK/link"
check "a dangling link is refused as the mount point" both_refuse 2 "No such file" "mountpoint = $WORK/link"
check "a witness with a mount point" both_refuse 2 "mounts nothing" "witness = true"

# ---- What the units protect -------------------------------------------

protected() {
	daemon --default-mountpoint "$WORK/default" --print-mountpoint
}

configure "typo = 1" "request-timeout = soon"
check "the setting, even after errors" is "$MNT" protected
configure "mountpoint = /"
check "never a parent of the data" exits_with 2 "inside the mount point" protected
echo "witness = true" >"$CONFIG"
check "nothing on a witness" is "" protected
rm "$CONFIG"
check "otherwise their default" is "$WORK/default" protected

finish
