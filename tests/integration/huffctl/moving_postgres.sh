#!/bin/sh
#
# Moves PostgreSQL under huffctl lock between two of three nodes, while a backend
# commits in a loop. Each backend has a session of its own, and a busy one outlives
# the server's first process. None may commit once the successor has started.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
for BIN in /usr/lib/postgresql/*/bin; do :; done
[ -x "$BIN/postgres" ] || skip_all "PostgreSQL is not installed"
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups env --chdir /"
PSQL="$BIN/psql -XAt -U test -d postgres -h"
ACTIVE=2
WAITING=3

# shellcheck disable=SC2086 # Lists of words.
set_up() {
	start_cluster 3 && chmod 755 "$WORK" && install -d -o 65534 "$WORK/pg2" &&
		limit $AS_USER "$BIN/initdb" --no-sync -A trust -U test "$WORK/pg2" &&
		cp -a "$WORK/pg2" "$WORK/pg3" && serve "$ACTIVE"
}

# serve I: runs node I's server under the lock, and prints the time of its start.
# shellcheck disable=SC2086
serve() {
	background "server$1" "$HUFFCTL" lock "$WORK/m$1/lock" -- \
		sh -c 'date "+started %s.%N"; exec "$@"' sh $AS_USER "$BIN/postgres" \
		-D "$WORK/pg$1" -k "$WORK/pg$1" -c listen_addresses= \
		-c dynamic_shared_memory_type=mmap
}

# The loop never sleeps, because a backend would then notice its parent's death.
# shellcheck disable=SC2086
commit_in_loop() {
	prints "server$ACTIVE" 'ready to accept' &&
		limit $PSQL "$WORK/pg$ACTIVE" -c 'CREATE TABLE IF NOT EXISTS t (n bigint)' || return 1
	background client $PSQL "$WORK/pg$ACTIVE" -c "DO \$\$ BEGIN LOOP
		INSERT INTO t SELECT count(*) FROM generate_series(1, 50000);
		COMMIT;
		RAISE NOTICE 'committed %', extract(epoch FROM clock_timestamp());
		END LOOP; END \$\$"
	prints client committed
}

# moves COMMAND...: runs the command while the active server commits.
moves() {
	commit_in_loop && serve "$WAITING" && "$@" &&
		prints "server$WAITING" 'ready to accept' || return 1
	started=$(sed -n 's/^started //p' "$WORK/server$WAITING.out")
	is 0 awk -v t="$started" '/committed/ && $NF >= t { n++ } END { print n + 0 }' \
		"$WORK/client.out" && exits client 2 || return 1
	ACTIVE=$WAITING
	WAITING=$((5 - ACTIVE))
}

kill_huffctl() {
	send "server$ACTIVE" KILL
}

kill_part() {
	kill -KILL "$(pgrep --parent "$(cat "$WORK/server$ACTIVE.job")" --exact "$1")"
}

kill_postmaster() {
	kill -KILL "$(head -n 1 "$WORK/pg$ACTIVE/postmaster.pid")"
}

hang_daemon() {
	freeze "$(pid_of "$ACTIVE")" && prints "server$WAITING" ^started &&
		kill -CONT "$(pid_of "$ACTIVE")"
}

# Only a clean shutdown frees the shared memory of a server, so both get one.
shut_down() {
	ends_on "server$ACTIVE" INT 0 && serve "$WAITING" &&
		prints "server$WAITING" 'ready to accept' && ends_on "server$WAITING" TERM 0
}

# Each step needs the state that the previous one leaves.
step() {
	check "$@"
	[ "$FAILED" = 0 ] || finish
}

step "three nodes and a server start" set_up
step "no commit overlaps when huffctl is killed" moves kill_huffctl
step "no commit overlaps when the daemon hangs" moves hang_daemon
step "no commit overlaps when the guard is killed" moves kill_part huffle-guard
step "no commit overlaps when the holder is killed" moves kill_part huffle-lock
step "no commit overlaps when the server crashes" moves kill_postmaster
step "SIGINT and SIGTERM shut a server down cleanly" shut_down
check "the nodes stop" stop_cluster

finish
