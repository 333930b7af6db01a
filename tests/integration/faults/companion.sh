#!/bin/sh
#
# Tests the worker that serves a lone caller on its processor, above all when that
# worker is starved (fs/mount/companion.h). It needs an otherwise idle machine.
#
# Usage: companion.sh [SCENARIO...]

. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "it needs root"
[ "$(nproc)" -gt 1 ] || skip_all "it needs two processors"
printf '6.12\n%s\n' "$(uname -r)" | sort -C -V || skip_all "it needs Linux 6.12"
chrt --idle 0 chrt --other 0 true || skip_all "it needs CAP_SYS_NICE"

CPU_CGROUPS=/sys/fs/cgroup/cpu
[ -e $CPU_CGROUPS/cpu.shares ] || CPU_CGROUPS=/sys/fs/cgroup
export CPU_CGROUPS HUFFCTL STARVE="$WORK/starve" SLOWREPLY="$WORK/slowreply"
NODE_PRELOAD=$TOOLS/starve.so:$TOOLS/slowreply.so
NODE_OPTIONS="--keep-mount --inotify --read-mode lease" # With the default timeouts.
WRAPPER=

prefix_of() {
	[ "$1" != 3 ] || echo "$WRAPPER"
}

# run NODE SCENARIO: runs a scenario of companion.py.
run() {
	timeout 150 python3 "$(dirname "$0")/companion.py" "$WORK" "$@" \
		>"$WORK/figures"
}

# scenario TEXT NODE SCENARIO: also prints the scenario's figures.
scenario() {
	check "$1" run "$2" "$3"
	sed 's/^/# /' "$WORK/figures"
}

in_cgroup() {
	if [ -w $CPU_CGROUPS/cpu.shares ] ||
		grep -qsw cpu $CPU_CGROUPS/cgroup.subtree_control; then
		scenario "$@"
	else
		skip "$1" "there is no CPU controller"
	fi
}

# restart_third WRAPPER [OPTION...]
restart_third() {
	WRAPPER=$1
	shift
	stop_node_of 3 && launch_node 3 "$@" && node_serves 3
}

basics() {
	scenario "a worker follows the caller to each processor, and returns" 1 follows
	scenario "the workers of an idle node do not run" 1 idle
	scenario "a caller that calls execve blocks no worker" 1 executing
	scenario "an administrator's affinity, policy and nice value stay" 2 administrator
	must "node 3 restarts" restart_third ""
	scenario "threads that the companion starts are scheduled normally" 3 inherit
}

privilege() {
	unprivileged="setpriv --bounding-set -sys_nice"
	must "node 3 restarts" restart_third "" --no-caller-affinity
	scenario "there is no companion with --no-caller-affinity" 3 absent
	must "node 3 restarts" restart_third "prlimit --nice=0 $unprivileged"
	scenario "there is no companion without the privilege" 3 absent
	if prlimit --nice=20 true 2>/dev/null; then
		must "node 3 restarts" restart_third "prlimit --nice=20 $unprivileged"
		scenario "an RLIMIT_NICE of 20 is privilege enough" 3 follows
		scenario "no worker stays under SCHED_IDLE when that limit is lowered" 3 revoked
	else
		echo "# RLIMIT_NICE cannot be raised here, so only CAP_SYS_NICE is tested."
	fi
	must "node 3 restarts" restart_third ""
}

# "No harm" is no election, no lost lock and no long stall.
load() {
	must "node 3 restarts" restart_third "" --no-caller-affinity
	scenario "a caller on a saturated machine is about as fast as without a companion" 2 saturated
	must "node 3 restarts" restart_third ""
	in_cgroup "load inside the leader's cgroup does no harm" 1 inside
	in_cgroup "load outside the leader's cgroup does no harm" 1 outside
	in_cgroup "load under the leader's CPU quota does no harm" 1 quota
	in_cgroup "a reload of a follower with a starved worker does no harm" 2 reload
}

callers() {
	scenario "a caller that saturates the processors does no harm" 1 caller
	scenario "a caller can cause only five stalls a second" 1 rationed
	scenario "load does no harm while the other workers are blocked" 1 blocked
}

must "three nodes start" start_cluster 3
must "node 1 leads" node_is 1 leader
must "a key is written" in_shell sh "echo value >$WORK/m1/key"
[ $# != 0 ] || set -- basics privilege load callers
for part; do
	case $part in
	basics) basics ;;
	privilege) privilege ;;
	load) load ;;
	callers) callers ;;
	*) must "$part is a scenario" false ;;
	esac
done
check "all nodes stop" stop_cluster
finish
