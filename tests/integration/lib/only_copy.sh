#!/bin/sh
#
# A service for the tests of huffctl lock, which detects a second copy by a lock
# on the local FILE. It and its child, which has a session of its own, ignore
# SIGTERM. SIGUSR1 ends both.
#
# Usage: only_copy.sh FILE NAME
#
# Appends "NAME PID FENCE" to FILE at its start, and creates FILE.term after
# SIGTERM and FILE.overlap if another copy runs.

exec 9>>"$1"
flock --nonblock 9 || echo "$2" >>"$1.overlap"
trap '' TERM
setsid sleep 1000 &
trap ': >"$1.term"' TERM
trap 'kill -KILL $!; wait; exit 0' USR1
echo "$2 $$ $HUFFLERAFT_FENCE" >&9
until wait; do :; done
