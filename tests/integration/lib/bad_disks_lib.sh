# shellcheck shell=sh
# After need_bad_disk, $WORK/slowI controls the disk of node I alone; source after
# cluster_lib.sh.

prefix_of() {
	echo "env SLOWSYNC=$WORK/slow$1"
}
