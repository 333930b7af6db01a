# shellcheck shell=sh
# Helpers for tests of --bootstrap-expect; source after cluster_lib.sh.

# list_of I...: prints the addresses of these nodes, separated by commas.
list_of() {
	for listed in "$@"; do
		address_of "$listed"
	done | paste -s -d ,
}

# health_says I PATTERN: waits until node I's .health matches.
health_says() {
	poll_while_running "$1" limit grep -sqE -- "$2" "$WORK/m$1/.health" || {
		limit cat "$WORK/m$1/.health"
		return 1
	}
}

# is_one_cluster I...: waits until these nodes are the voters of one cluster.
is_one_cluster() {
	for member in "$@"; do
		health_says "$member" '^ok$' || return 1
	done
	all_connected "$@" || return 1
	for member in "$@"; do
		is_same "$(status_field "$1" cluster)" status_field "$member" cluster ||
			return 1
	done
}

# write_key I VALUE: writes the file "key" at node I.
write_key() {
	in_shell sh 'echo "$2" >"$1"' "$WORK/m$1/key" "$2"
}

# serves_nothing I: expects node I to refuse both reads and writes.
serves_nothing() {
	fails_with "timed out" limit ls "$WORK/m$1" &&
		fails_with "Read-only|timed out" write_key "$1" lost
}
