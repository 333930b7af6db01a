#!/bin/sh
#
# Connects to the cluster port with invalid traffic: random bytes, half a frame,
# a huge frame length, a thousand idle connections, the wrong token and the
# wrong cluster. The node must drop these connections without disturbing the
# cluster, using much memory or flooding its log.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
M1=$WORK/m1 M2=$WORK/m2
MEMORY_KIB_MAX=$((16 * 1024))

umask 077
echo "a secret of this cluster" >"$WORK/token"
echo "a secret of another cluster" >"$WORK/wrong"
umask 022

# run_client SCRIPT [I]: runs Python code that connects to node I (default: 1)
# with these helpers.
run_client() {
	limit python3 -c '
import os, socket, sys
port = int(sys.argv[1])
def connect():
    s = socket.create_connection(("127.0.0.1", port), 5)
    s.settimeout(10)
    return s
def ends(s):
    try:
        while s.recv(65536):
            pass
    except ConnectionError:
        pass
def receive(s, n):
    data = b""
    while len(data) < n:
        part = s.recv(n - len(data))
        if not part:
            raise EOFError(data)
        data += part
    return data
def frame(s):
    header = receive(s, 16)
    return header[4], receive(s, int.from_bytes(header[:4], "little"))
# Complete HELLO frames, with header and checksum: of a client, of a node of
# another cluster, and of a node with protocol version 9.
body = ("0700000000000000" "30313233343536373839616263646566"
        "0b003132372e302e302e313a31" "010078")
hellos = {
    "client": "3700000001000000" "d50291925fdc4374" "4855464c" "0100" "03"
              "0000000000000000" + body,
    "foreign": "3700000001000000" "0dc2e74f758e225c" "4855464c" "0100" "01"
               "8877665544332211" + body,
    "newer": "3700000001000000" "c55c8ab85b910d04" "4855464c" "0900" "01"
             "8877665544332211" + body,
}
def is_refused(name, error):
    s = connect()
    s.sendall(bytes.fromhex(hellos[name]))
    kind, text = frame(s)
    assert (kind, int.from_bytes(text, "little")) == (3, error), (kind, text)
    ends(s)
'"$1" "$((BASE_PORT + ${2:-1}))"
}

cluster_works() {
	in_shell sh 'echo "$2" >"$1/k"' "$M1" "$1" && holds "$M2/k" "$1" &&
		node_is 1 leader
}

has_grown_little() {
	now=$(memory_kib "$(pid_of 1)")
	echo "$MEMORY KiB before, now $now"
	[ $((now - MEMORY)) -lt "$MEMORY_KIB_MAX" ]
}

must "two nodes start with a token" \
	start_cluster 2 --cluster-token-file "$WORK/token"
MEMORY=$(memory_kib "$(pid_of 1)")
check "a connection with random bytes is closed" run_client '
for i in range(20):
    s = connect()
    s.sendall(os.urandom(5000))
    ends(s)
'
# A refused connection stays open briefly so that the client can read the error.
# Many are therefore open at once.
check "a thousand connections with 64 KiB each are closed" run_client '
rubbish = os.urandom(65536)
refused = []
for i in range(20):
    senders = [connect() for i in range(50)]
    for s in senders:
        s.sendall(rubbish)
    for s in senders:
        assert frame(s)[0] == 3
    refused += senders
for s in refused:
    ends(s)
'
check "an HTTP connection is closed" run_client '
s = connect()
s.sendall(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n" * 100)
ends(s)
'
check "a frame length of a gigabyte is refused" run_client '
s = connect()
s.sendall(b"\0\0\0\x40\x01\0\0\0" + b"x" * 8)
ends(s)
'
check "half a frame times out" run_client '
s = connect()
s.sendall(b"\x40\0\0\0\x01\0\0\0" + b"x" * 10)
ends(s)
'
check "the cluster still works" cluster_works v1
check "a node of another cluster is refused" run_client '
import errno
is_refused("foreign", errno.ENOTEMPTY)
'
check "a node of another protocol version is refused" run_client '
import errno
is_refused("newer", errno.EPROTO)
'
# refuses_first_release I: sends a HELLO without the mark to node I.
refuses_first_release() {
	run_client '
import errno
s = connect()
s.sendall(bytes.fromhex(hellos["client"]))
assert frame(s)[0] == 1
assert frame(s) == (3, errno.EPROTONOSUPPORT.to_bytes(4, "little"))
' "$1"
}
check "release 0.1.0 is refused and gets no HMAC" refuses_first_release 1
# Checks huffleraft-protocol(7) against an independent implementation.
check "the node repeats only the id of its own token" run_client '
import ctypes, hashlib, hmac, struct
xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
xxh3.argtypes = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64]
xxh3.restype = ctypes.c_uint64
def encode(kind, body):
    seed = len(body) | kind << 32
    return struct.pack("<QQ", seed, xxh3(body, len(body), seed)) + body
def answer_to(token):
    s = connect()
    plain = bytes.fromhex(hellos["client"])[16:]
    mine = encode(1, plain.replace(b"012345", b"OFFER\0"))
    s.sendall(mine)
    transcript = bytes(32)
    for hello in mine, encode(*frame(s)):
        transcript = hashlib.sha256(transcript + hello).digest()
    token_id = hmac.new(token, b"i" + transcript, hashlib.sha256).digest()
    s.sendall(encode(5, struct.pack("<IIH", 9, 0, 1) + b"9\1\0\1" + token_id
                     + b"a field of a later release"))
    kind, offer = frame(s)
    assert kind == 5, kind
    return token_id, offer[10 + offer[8]:]
token_id, rest = answer_to(b"a secret of this cluster")
assert rest == b"\1\0\1" + token_id, rest
token_id, rest = answer_to(b"a secret of another cluster")
assert rest == b"\1\0\0", rest
'
check "the refusals do not flood the log" test \
	"$(grep -c connection-refused "$WORK/n1.log")" -lt 200
# logged_refusals REASON N: succeeds if the summary lines of the log count at
# least N connections for that reason.
logged_refusals() {
	sed -n "s/.*connection-refused.* connections=\([0-9]*\) reason=\"$1\"/\1/p" \
		"$WORK/n1.log" | awk '{ n += $1 } END { print NR, n; exit n < '"$2"' }'
}
check "the half frame is logged" \
	poll logged_refusals "handshake timed out" 1

# Opens a thousand connections and keeps them idle until close_idle.
hold_idle() {
	python3 -c '
import resource, socket, sys, time
resource.setrlimit(resource.RLIMIT_NOFILE, (4096, 4096))
held = [socket.create_connection(("127.0.0.1", int(sys.argv[1])), 5)
        for i in range(1000)]
print("holding", flush=True)
sys.stdin.read()' "$((BASE_PORT + 1))" <"$WORK/fifo" >"$WORK/idle" 2>&1 &
	IDLE=$!
	track_pid "$IDLE"
	exec 8>"$WORK/fifo"
	poll grep -q holding "$WORK/idle"
}
close_idle() {
	exec 8>&-
	wait "$IDLE"
	rv=$?
	untrack_pid "$IDLE"
	return "$rv"
}
mkfifo "$WORK/fifo"
check "a thousand idle connections are opened" hold_idle
check "the cluster still works" cluster_works v2
if [ -z "$SANITIZER" ]; then
	check "the memory has not grown much" has_grown_little
fi
check "the log counts the dropped connections" \
	poll logged_refusals "too many non-peer connections" 900
check "the log uses few lines for them" test \
	"$(grep -c "too many non-peer connections" "$WORK/n1.log")" -lt 100
check "the idle connections are closed" close_idle

start_unjoined() {
	launch_node "$@"
	node_becomes "$1" unjoined
}
must "a node starts with another token" start_unjoined 3 \
	--cluster-token-file "$WORK/wrong"
check "a node without a cluster refuses release 0.1.0 too, and sends no HMAC" refuses_first_release 3
check "it cannot join" fails_with "Key was rejected by service" \
	limit mkdir "$M1/.join/$(address_of 3)"
check "it stops" stop_node_of 3
must "a node starts without a token" start_unjoined 4 --join "$(address_of 1)"
is_refused() {
	grep -q 'join-failed' "$WORK/n4.log"
}
check "its join is refused" poll is_refused
check "it is still not a member" node_is 4 unjoined
check "there are still two members" \
	is 2 in_shell sh 'ls "$1/.join" | wc -l' "$M1"
check "it stops" stop_node_of 4
check "a token file is made world-readable" \
	in_shell sh 'chmod 644 "$1"' "$WORK/wrong"
check "the file is refused" exits_with 2 "chmod 600" limit "$HUFFLERAFT" -f \
	--data-dir "$WORK/d5" --listen "$(address_of 5)" --name n5 \
	--cluster-token-file "$WORK/wrong" "$M1"
check "a public port without a token is refused" exits_with 2 "--insecure" \
	limit "$HUFFLERAFT" -f --data-dir "$WORK/d5" \
	--listen "0.0.0.0:$((BASE_PORT + 5))" --name n5 \
	--advertise "$(address_of 5)" "$M1"
check "the token is not in the logs" hides "a secret" "$WORK/token" "$WORK"/n[12].log
check "the cluster still works" cluster_works v3
check "all stop" stop_cluster
check "each refused connection was logged or counted" awk '
/ connection-refused / { n++ }
sub(/.* log-suppressed event=connection-refused lines=/, "") { n += $1 }
END { exit n < 1025 }' "$WORK/n1.log"

finish
