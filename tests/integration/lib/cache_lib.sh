# shellcheck shell=sh
# shellcheck disable=SC2034 # Variables of the stories.
# Library of the stories about -o cache; to be sourced after cluster_lib.sh.

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
COHERENT=$(dirname "$0")/../lib/coherent.py
KEEP=600 # Seconds: whatever is seen sooner was not waited for.
SOON=$((10 * PATIENCE)) # Seconds for what was dropped, on a busy machine.

# start_caching_cluster: three nodes. A kernel that cannot drop names keeps
# none: then there is nothing to see.
start_caching_cluster() {
	check "three nodes that keep names and attributes" \
		start_cluster 3 -o "cache=$KEEP"
	[ "$FAILED" = 0 ] || finish
	if grep -q cache-of-names "$WORK/n2.log"; then
		echo "# this kernel keeps no names"
		finish
	fi
	check "a name" limit touch "$M1/probe"
	check "it is remembered" remember "$M2/probe"
}

# Whether node 2's kernel answers for a path by itself.
is_kept() {
	freeze "$(pid_of 2)"
	timeout -k 1 0.3 stat "$1" >/dev/null 2>&1
	rv=$?
	kill -CONT "$(pid_of 2)"
	# Whoever waits is answered before the next one asks.
	timeout -k 1 5 stat "$1" >/dev/null
	return "$rv"
}

# remember PATH: until it does.
remember() {
	limit stat "$1" && poll is_kept "$1"
}

shows() {
	[ "$(limit stat -c "$1" "$2")" = "$3" ]
}

gone() {
	not limit stat "$M2/$1" >/dev/null 2>&1
}

descriptor_shows() {
	[ "$(limit stat -L -c %s "/proc/$$/fd/5")" = "$1" ]
}
