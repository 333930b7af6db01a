# shellcheck shell=sh
# shellcheck disable=SC2034 # lib.sh uses this variable.
# Gives the nodes another time of day; source after lib.sh.

[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
NODE_PRELOAD=$TOOLS/clockjump.so
export CLOCKJUMP="$WORK/clock"

# set_clock SECONDS: sets their time since the epoch, also while they run.
set_clock() {
	ln -sfn -- $(($1 - $(date +%s))) "$CLOCKJUMP"
}
