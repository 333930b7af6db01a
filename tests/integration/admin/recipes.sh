#!/bin/sh
#
# Runs the scripts of examples/ on three nodes.
#
# Usage: recipes.sh [lost_lock]
#
# With "lost_lock", it also pauses a node until its session expires.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
EXAMPLES=$(cd "$(dirname "$0")/../../../examples" && pwd)
PATH=$(dirname "$HUFFCTL"):$PATH

on_all() {
	"$@" 1 && "$@" 2 && "$@" 3
}

# ---- register-service.sh ----------------------------------------------

register() {
	: >"$WORK/healthy$1"
	background "service$1" env TTL=2 "$EXAMPLES/register-service.sh" \
		"$WORK/m$1/services/web/n$1" "web$1:80" test -e "$WORK/healthy$1"
}

instances() {
	limit grep -rh '' --exclude='.*' "$WORK/m1/services/web" | sort | paste -sd ' '
}

has_renewed() {
	[ "$(grep -c 'modify services/web/n1$' "$WORK/registry.out")" -ge 4 ]
}

test_registry() {
	background registry huffctl watch --from 0 "$WORK/m2/services/web"
	on_all register
	check "three instances register" poll is "web1:80 web2:80 web3:80" instances
	rm "$WORK/healthy2"
	check "an unhealthy one is removed" poll is "web1:80 web3:80" instances
	: >"$WORK/healthy2"
	check "an instance that recovers is registered again" poll is "web1:80 web2:80 web3:80" instances
	check "one is killed" ends_on service3 KILL 137
	check "its entry expires" poll is "web1:80 web2:80" instances
	check "a watcher sees that" prints registry "delete services/web/n3$"
	check "the others renew theirs" poll has_renewed
	check "the other instances stop" eval 'ends_on service1 TERM 0 && ends_on service2 TERM 0'
	check "the stopped instances leave no entry" is "" limit ls "$WORK/m1/services/web"
	check "the watcher stops" ends_on registry TERM 143
	check "a relative FILE is refused" exits_with 2 "absolute" \
		limit env -C "$WORK" "$EXAMPLES/register-service.sh" healthy1 web1:80 false
	check "a relative FILE is not removed" test -e "$WORK/healthy1"
	for bad in 0 30s; do
		check "TTL=$bad is refused" exits_with 2 "number of seconds" limit env \
			TTL="$bad" "$EXAMPLES/register-service.sh" "$WORK/m1/entry" web1:80 true
	done
}

# ---- run-once.sh ------------------------------------------------------

JOB='echo "$FENCE" >>"$0/fences"; while [ -e "$0/busy" ]; do sleep 0.02; done'

# at TIME COMMAND...: runs the command with a clock that shows this time.
cat >"$WORK/at" <<'END'
#!/bin/sh -e
ln -sf -- "$(($(date -d "$1" +%s) - $(date +%s)))" "$0.$$"
shift
CLOCKJUMP=$0.$$ LD_PRELOAD=$TOOLS/clockjump.so exec "$@"
END
chmod +x "$WORK/at"

# cron DAY I: starts a daily job on node I, as its cron would.
cron() {
	background "cron$2" "$WORK/at" "2027-01-0$1 12:00" "$EXAMPLES/run-once.sh" \
		"$WORK/m$2/job" 86400 sh -c "$JOB" "$WORK"
}

succeeds() {
	exits "cron$1" 0
}

# has_run N: expects N jobs so far, with increasing fencing numbers.
has_run() {
	is "$1" grep -c '^[0-9][0-9]*$' "$WORK/fences" && sort -ncu "$WORK/fences"
}

test_cron() {
	on_all cron 1
	check "three machines start a job at once" on_all succeeds
	check "one runs it" has_run 1
	cron 1 2
	check "a late machine does not repeat it" eval 'succeeds 2 && has_run 1'
	: >"$WORK/busy"
	cron 2 3
	check "the next period has a higher fence" poll has_run 2
	cron 3 1
	check "jobs do not overlap" eval 'succeeds 1 && has_run 2'
	rm "$WORK/busy"
	check "the job ends" succeeds 3
	check "the job's exit status is the script's" exits_with 3 failed \
		limit "$WORK/at" "2027-01-03 12:00" "$EXAMPLES/run-once.sh" "$WORK/m1/job" 86400 \
		sh -c 'echo failed; exit 3'
	check "a local lock file runs nothing" exits_with 1 "mounted" \
		limit "$EXAMPLES/run-once.sh" "$WORK/local" 60 true
	check "a local lock file is not created" test ! -e "$WORK/local"
	for last in 99999999999 text; do
		echo "$last" | limit huffctl put "$WORK/m1/odd"
		check "a last period of $last is an error" exits_with 1 "check the clocks" \
			limit "$EXAMPLES/run-once.sh" "$WORK/m1/odd" 60 true
	done
}

# runs_at ZONE PERIOD TIME...: starts a new job at these times of 2027, and prints an x for each run.
runs_at() {
	zone=$1
	period=$2
	shift 2
	for time; do
		limit env TZ="$zone" "$WORK/at" "2027-$time" "$EXAMPLES/run-once.sh" \
			"$WORK/m1/job$COUNT" "$period" printf x || return 1
	done
}

test_summer_time() {
	berlin=CET-1CEST,M3.5.0,M10.5.0/3
	new_york=EST5EDT,M3.2.0,M11.1.0
	check "a daily job in Berlin runs each day when summer time begins" \
		is xxx runs_at "$berlin" 86400 "03-28 01:01" "03-29 01:01" "03-30 01:01"
	check "a daily job in New York runs each day when summer time begins" \
		is xx runs_at "$new_york" 86400 "03-13 19:01" "03-14 19:01"
	check "a daily job runs once on a day of 25 hours" \
		is x runs_at "$berlin" 86400 "10-31 00:10" "10-31 12:00" "10-31 23:30"
	check "an hourly job runs in both of the repeated hours" \
		is xx runs_at "$berlin" 3600 "10-31 02:10 +0200" "10-31 02:10 +0100"
}

# Delays the script between flock and getfattr, until it has a successor.
test_lost_lock() {
	mkdir "$WORK/bin"
	cat >"$WORK/bin/getfattr" <<-END
		#!/bin/sh
		echo locked >&2
		while [ ! -e "$WORK/continue" ]; do sleep 0.02; done
		exec $(command -v getfattr) "\$@"
	END
	chmod +x "$WORK/bin/getfattr"
	PATH=$WORK/bin:$PATH
	cron 4 3
	check "a machine holds the lock" prints cron3 locked
	check "the lock's holder is paused" freeze "$(pid_of 3)"
	check "another gets the lock" limit flock "$WORK/m1/job" true
	kill -CONT "$(pid_of 3)"
	check "the first returns" node_serves 3
	: >"$WORK/continue"
	check "its script fails" eval 'exits cron3 1 && prints cron3 "echo: "'
	check "the former holder runs no job with its successor's fence" has_run 2
}

must "three nodes start" start_cluster 3
test_registry
test_cron
test_summer_time
[ "${1:-}" != lost_lock ] || test_lost_lock
check "the nodes stop" stop_cluster

finish
