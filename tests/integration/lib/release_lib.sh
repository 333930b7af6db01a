# shellcheck shell=sh
# shellcheck disable=SC2034 # The tests use these variables.
# Helpers for the tests of compatibility with the releases that
# tests/compat/releases lists; source after cluster_lib.sh.

COMPAT=$(cd "$(dirname "$0")/../../compat" && pwd)
NEW=$HUFFLERAFT
NEWEST=$(sed -n 's/^\tCLUSTER_VERSION_NEWEST = \([0-9]*\),$/\1/p' \
	"$COMPAT/../../store/format/version.h")
OLDEST=$(sed -n 's/^\tCLUSTER_VERSION_OLDEST = \([0-9]*\),$/\1/p' \
	"$COMPAT/../../store/format/version.h")
# The release whose programs the tests run. Of the others, they open the data.
LAST_RELEASE=$(tail -n 1 "$COMPAT/releases" | cut -d ' ' -f 1)

# select_release RELEASE: takes a name such as 0.1.0. Sets RELEASE to it, and
# RELEASE_VERSION to its newest cluster version.
select_release() {
	read -r RELEASE _ RELEASE_VERSION <<-END
		$(grep "^$1 " "$COMPAT/releases")
	END
	if [ -z "$RELEASE_VERSION" ]; then
		echo "Bail out! tests/compat/releases does not list $1"
		exit 1
	fi
}

# Builds the release below $RELEASES, and sets OLD to its daemon.
build_release() {
	OLD=${RELEASES:?a directory for releases}/$RELEASE/build/fs/huffleraft
	"$COMPAT/build_release.sh" "$RELEASE" "$RELEASES/$RELEASE"
}

# release_has VERSION: succeeds if the release supports that cluster version.
release_has() {
	[ "$RELEASE_VERSION" -ge "$1" ]
}

# Ends the test if a cluster of the release has no upgrade to finish.
finish_unless_older() {
	release_has "$NEWEST" || return 0
	check "all stop" stop_cluster
	finish
}

# Unpacks the release's fixture (tests/compat/make_fixture.sh). Its voter
# becomes node 1, and its learner, if it has one, node 5.
unpack_fixture() {
	tar -xf "$COMPAT/$RELEASE.tar.xz" -C "$WORK" &&
		mv "$WORK/data" "$WORK/d1" &&
		{ ! release_has 2 || mv "$WORK/learner" "$WORK/d5"; }
}

# Starts node 1 on the fixture, as the only member of its cluster.
start_released_node() {
	unpack_fixture && launch_node 1 --bootstrap && node_serves 1 &&
		poll test -d "$WORK/m1/.join/$(address_of 1)" || return 1
	release_has 2 || return 0
	limit rmdir "$WORK/m1/.join/127.0.0.1:2" && rm -r "$WORK/d5"
}

# has_listed_tree DIR: compares DIR with $WORK/listing.
has_listed_tree() {
	limit "$COMPAT/tree.py" list "$1" >"$WORK/found" &&
		diff "$WORK/listing" "$WORK/found"
}

# has_saved_version I VERSION: checks node I's identity file.
has_saved_version() {
	grep -qx "format = $2" "$WORK/d$1/identity"
}

# has_version I VERSION: checks node I's status too.
has_version() {
	[ "$(status_field "$1" cluster-version | cut -d ' ' -f 1)" = "$2" ] &&
		has_saved_version "$1" "$2"
}

# has_served_version I: node I has the release's cluster version, or has raised
# it to the oldest that it serves.
has_served_version() {
	has_version "$1" $((RELEASE_VERSION > OLDEST ? RELEASE_VERSION : OLDEST))
}

# finish_upgrade I: asks node I to finish the upgrade.
finish_upgrade() {
	in_shell bash 'echo finish >"$1/.ctl/upgrade"' "$WORK/m$1"
}

# explains I PATTERN: searches node I's .error.
explains() {
	limit grep "$2" "$WORK/m$1/.error"
}

# Prints a listing of tree.py without inode numbers, which differ below .stale/
# and .rev/.
without_inodes() {
	sed -E 's/( [-a-z][-rwxsStT]{9}) [0-9]+/\1/' "$1"
}
