#!/bin/sh
#
# Interrupts a node at each step in which it raises the cluster version of a
# release's data, and lets it do so on a full disk. The next start must finish.
#
# Usage: raise_faults.sh RELEASE

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/upgrade_events_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
select_release "${1:?a release}"
export SLOWAPPLY="$WORK/slowapply"
NODE_PRELOAD=$TOOLS/slowapply.so
NODE_OPTIONS="$NODE_OPTIONS --disk-reserve 16M"

starts() {
	launch_node 1 && node_serves 1
}

last_entry() {
	ctl verify --data-dir "$DATA" | sed -n 's/.*log: entries [0-9]* to \([0-9]*\).*/\1/p'
}

# Without the applied file, the log is replayed only once the node leads.
leads_without_applying() {
	rm -f "$DATA/applied" && : >"$SLOWAPPLY" && launch_node 1 && poll has_logged leader-changed 1
}

# A directory in the place of the temporary file makes each save fail.
raises_without_saving() {
	leads_without_applying && mkdir "$DATA/identity.tmp" && rm "$SLOWAPPLY" &&
		node_serves 1 && poll has_logged cluster-version-not-saved 1 &&
		has_saved_version 1 "$RELEASE_VERSION"
}

only_in_log() {
	before=$(last_entry)
	must "the node leads" leads_without_applying
	must "the node applies nothing" poll has_logged still-starting 1
	must "the node is killed" kill_node_of 1
	rm "$SLOWAPPLY"
	must "the log has the leader's first entry, and the version" test "$(last_entry)" -ge $((before + 2))
	check "$STEP: the old version is still saved" has_saved_version 1 "$RELEASE_VERSION"
}

applied_unsaved() {
	must "the version is applied, but not saved" raises_without_saving
	must "the node is killed" kill_node_of 1
	rmdir "$DATA/identity.tmp"
}

flushed_unsaved() {
	must "the version is applied, but not saved" raises_without_saving
	must "a stop flushes the database" stop_node_of 1
	rmdir "$DATA/identity.tmp"
}

saved_unflushed() {
	must "the version is saved" eval 'starts && poll has_saved_version 1 "$OLDEST"'
	must "the node is killed" kill_node_of 1
}

full_disk() {
	mv "$DATA" "$WORK/unpacked" && mkdir "$DATA"
	must "the data gets a disk of its own" mount -t tmpfs -o size=200M tmpfs "$DATA"
	track_mount "$DATA"
	must "the data is copied there" cp -a --sparse=never "$WORK/unpacked/." "$DATA"
	must "the node leads" leads_without_applying
	must "the disk is filled" fails_with "No space" dd if=/dev/zero of="$DATA/filler" bs=1M
	rm "$SLOWAPPLY"
	check "$STEP: the node raises the version, or waits for room" \
		poll has_logged "cluster-version version=$OLDEST\|disk-full" 1
	rm "$DATA/filler"
	check "$STEP: the node serves once there is room" node_serves 1
	must "the node is killed" kill_node_of 1
}

select_node 1
for STEP in only_in_log applied_unsaved flushed_unsaved saved_unflushed full_disk; do
	rm -rf "$WORK/d1" "$WORK/d5"
	clear_logs "$NODE_LOG"
	must "the fixture is unpacked" unpack_fixture
	"$STEP"
	check "$STEP: the next start serves" starts
	check "$STEP: the node is at version $OLDEST" poll has_version 1 "$OLDEST"
	check "$STEP: the tree is unchanged" has_listed_tree "$MNT"
	check_old_files logged 1
	check "$STEP: the node stops" stop_node_of 1
	check "$STEP: the records are consistent" ctl check --data-dir "$DATA"
done

finish
