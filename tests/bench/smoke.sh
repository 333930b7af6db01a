#!/bin/sh
#
# Runs the benchmarks briefly, and checks that they report every figure and
# leave nothing behind. GlusterFS and etcd take part if they are installed.

. "$(dirname "$0")/../integration/lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "the comparison needs root"

BENCH=$(dirname "$0")
BUILD=$TOOLS/../..
PAGE=$WORK/page.md
export TMPDIR="$WORK/tmp"
mkdir "$TMPDIR"
chmod 755 "$WORK" "$TMPDIR" # run_aged.sh also runs as an ordinary user.

# prints PATTERN SCRIPT ARGUMENT...: the script succeeds, and its output matches.
prints() {
	pattern=$1 script=$2
	shift 2
	"$BENCH/$script" "$@" >"$WORK/printed" && grep -E "$pattern" "$WORK/printed"
}

# has_rows N: the page has N rows with a figure for each of the three modes.
has_rows() {
	cat "$PAGE"
	[ "$(grep -cE '^\|[^|]+( \| [0-9.,]+( µs| ms| s|/s)){3}' "$PAGE")" = "$1" ]
}

# takes_at_least MS HEADING: checks the first overwrite after that heading.
takes_at_least() {
	sed -n "/^### $2/,\$p" "$PAGE" | awk -v ms="$1" '/^\| Overwrite \|/ && !seen++ {
		print; is_slow = $5 == "s" || ($5 == "ms" && $4 >= ms)
	} END { exit !is_slow }'
}

has_only_its_own_text() {
	[ "$(sed '/^<!-- tests/,/^<!-- \.\.\./d' "$PAGE" | xargs)" = "before after" ]
}

echo before >"$PAGE"
check "every row is measured" prints '^\| Write to an open .*s \|$' run.sh \
	-b "$BUILD" -R 1 -t 0.1 -n 1 -x -w "$PAGE"
check "the tables are complete" has_rows 53
# An overwrite at a follower needs a sync and two round trips on any machine.
check "the slow disk takes effect" takes_at_least 7 "5 ms sync"
check "the round-trip time takes effect" takes_at_least 40 "Fast disk, 20 ms"
check "the chart is well-formed, and shows the rows" python3 -c '
import sys, xml.dom.minidom
assert "Replace by rename" in xml.dom.minidom.parse(sys.argv[1]).toxml()' \
	"$WORK/page.svg"

echo after >>"$PAGE"
check "systems and rows can be selected" prints '^Lease: three idle nodes' run.sh \
	-b "$BUILD" -R 1 -t 0.1 -i 1 -p fast -s default,lease,cache -o read,mix -w "$PAGE"
check "the new table replaces the old one" has_rows 2
check "the rest of the page stays" has_only_its_own_text

check "the library is measured" prints '^\| Overwrite `a/b/key` \| [0-9.]+ [^|]*s \|$' run.sh \
	-b "$BUILD" -R 1 -t 0.1 -p fast -s library -o overwrite-deep
check "another daemon is compared, and each figure has its spread" \
	prints '^\| Overwrite \| [^|]* ±[0-9]+ % \| .*× ±[0-9]+ %\) \|$' run.sh \
	-b "$BUILD" -t 0.1 -p fast -s default -o overwrite -R 2 -r "$HUFFLERAFT"
mkdir "$WORK/bin"
ln -s "$HUFFLERAFT" "$WORK/bin"
ln -s /bin/false "$WORK/bin/huffctl"
check "an installed huffctl replaces that of the build" fails_with "/bin/huffctl put" \
	"$BENCH/run.sh" -b "$BUILD" -a "$WORK/bin" -p fast -s default -o put
ln -sf /bin/false "$WORK/bin/huffleraft"
check "an installed daemon replaces that of the build" fails_with "has exited" \
	"$BENCH/run.sh" -b "$BUILD" -a "$WORK/bin" -p fast -s default -o put

check "an unknown row is refused" fails_with "unknown: nothing" \
	"$BENCH/run.sh" -o nothing
check "a daemon that does not start ends the run" fails_with "has exited" \
	"$BENCH/run.sh" -b "$BUILD" -s default -r /bin/false
echo short >"$WORK/short"
check "a wrong result is not measured" fails_with "read 6 bytes" \
	"$BUILD/tests/bench/bench_mount" read 1 "$WORK/short"

check "run_encryption.sh" prints '^follower +16 +[1-9]' run_encryption.sh \
	"$BUILD" 1 1
check "run_history.sh" prints '^the longest write while .*[0-9] ms$' run_history.sh \
	"$BUILD" 1 100
check "run_prefix.sh" prints '^1000 keys: huffctl takes [0-9]+ ms' run_prefix.sh "$BUILD" 1 1000
check "run_aged.sh" prints '^\| `get -r` of the busy queue \| [0-9]' run_aged.sh "$BUILD" 1 100
check "run_catchup.sh" prints 'MB/s$' run_catchup.sh -b "$BUILD" -m 200 -t 3
check "run_scale.sh" prints '^2000 files found' run_scale.sh -b "$BUILD" \
	-n 2000 -r 20
check "run_inotify.sh" prints ' [0-9]+ requests$' run_inotify.sh "$BUILD" 1 100
check "run_reload.sh" prints '^leader +[0-9]' run_reload.sh -b "$BUILD" -n 1 \
	-f 1000 -o inotify,cache=60
check "run_deploy.sh" prints '^an edit .* ms$' run_deploy.sh -b "$BUILD" -f 100 -n 1
check "run_mirror.sh" prints '^3 followers .* ms$' run_mirror.sh -b "$BUILD" -f 3 -n 1
check "run_wide.sh" prints '^\| `revert` of one edit( \| [0-9.,]+){6} \|$' run_wide.sh -b "$BUILD" \
	-r "$BUILD" -o 'revert. of one|Library'
check "no file is left behind" rmdir "$TMPDIR"

finish
