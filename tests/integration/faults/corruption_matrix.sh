#!/bin/sh
#
# Applies every kind of corruption to every kind of file of a stopped member,
# while the other two members take writes. The member must either return with
# the same contents as the others, or exit with status 4 and name the file. It
# repairs a corrupt database from a snapshot. With a corrupt identity, vote or
# log it must not connect to any peer.
#
# Usage: corruption_matrix.sh [--full | --only MUTATION] [--no-tables] [--seed SEED]
#                             [--rounds N]
#
# --no-tables leaves out the random corruption of the database's tables.
# corrupt.sh covers a one-node cluster.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$UNTIMED" = true ] || NODE_OPTIONS="--request-timeout 3s"

SEED=$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')
ROUNDS=1 FULL=false TABLES=true ONLY=
while [ $# -gt 0 ]; do
	case $1 in
	--seed) SEED=$2 ;;
	--rounds) ROUNDS=$2 ;;
	--only) ONLY=$2 FULL=true ;;
	--no-tables)
		TABLES=false
		shift
		continue
		;;
	--full)
		FULL=true
		shift
		continue
		;;
	*)
		echo "Bail out! usage: $0 [--full | --only M] [--no-tables] [--seed S] [--rounds N]"
		exit 2
		;;
	esac
	shift 2
done

CORRUPT_FILE=$(dirname "$0")/../lib/corrupt_file.py
M1=$WORK/m1 M3=$WORK/m3 D3=$WORK/d3 LOG3=$WORK/n3.log
SAVED=$WORK/saved # The third node's data at its last stop.
OLD=$WORK/old     # Its data at the stop before that.
KEYS=60
ENTRY= # If set, the text in a log entry at which the corruption aims.
TRIED=0 BACK=0 REPAIRED=0 REFUSED=0 FOUND_LATE=0

# ---- Writing ----------------------------------------------------------

# Writes lines and keys until the file `end` exists, except while `pause` does.
start_writer() {
	cat >"$WORK/writer.py" <<-'END'
		import os, sys, time
		mount, work = sys.argv[1:]
		n = 0
		while not os.path.exists(work + "/end"):
		    if os.path.exists(work + "/pause"):
		        open(work + "/paused", "w").close()
		        time.sleep(0.02)
		        continue
		    n += 1
		    try:
		        with open(mount + "/written", "a") as f:
		            f.write("%d\n" % n)
		        with open(mount + "/w%d" % (n % 20), "w") as f:
		            f.write("%d " % n * 200)
		    except OSError as e:
		        print("writer:", e, flush=True)
		    time.sleep(0.02)
	END
	python3 "$WORK/writer.py" "$M1" "$WORK" >"$WORK/writer.out" 2>&1 &
	track_pid "$!"
}

lines_written() {
	limit grep -c '' "$M1/written"
}

# has_written_beyond LINES
has_written_beyond() {
	[ "$(lines_written)" -gt "$1" ]
}

# Pauses the writer and checks that nodes 1 and 3 have identical files.
equal() {
	rm -f "$WORK/paused"
	: >"$WORK/pause"
	poll test -e "$WORK/paused" || return 1
	limit python3 - "$M1" "$M3" <<-'END'
		import os, sys
		def tree(top):
		    found = {}
		    for dir, dirs, files in os.walk(top, onerror=print):
		        for name in files:
		            path = os.path.join(dir, name)
		            with open(path, "rb") as f:
		                found[os.path.relpath(path, top)] = f.read()
		    return found
		one, three = tree(sys.argv[1]), tree(sys.argv[2])
		wrong = [n for n in one if one[n] != three.get(n)]
		wrong += [n for n in three if n not in one]
		print("%d files, different: %s" % (len(one), wrong[:5]))
		sys.exit(1 if wrong or len(one) < 60 else 0)
	END
	rv=$?
	rm -f "$WORK/pause"
	return "$rv"
}

# ---- The third node ---------------------------------------------------

# third_has_logged PATTERN: searches node 3's log since its last start.
third_has_logged() {
	tail -n "+$((LOG_LINES + 1))" "$LOG3" >"$WORK/since-start" || return 2
	grep -qE -- "$1" "$WORK/since-start"
}

start_third() {
	LOG_LINES=$(wc -l <"$LOG3")
	launch_node 3
}

third_has_ended() {
	has_ended "$(pid_of 3)"
}

ended_or_serves() {
	third_has_ended || { node_reads 3 && ! node_is 3 repairing; }
}

# Reaps node 3 and prints its exit status.
collect_third() {
	NODE_PID=$(pid_of 3)
	collect_node
	rm -f "$WORK/n3.pid"
	tail -n "+$((LOG_LINES + 1))" "$LOG3" | tail -n 4
	echo "exit status $NODE_STATUS"
}

# is_named FILE: expects status 4 and a log line that names the file. A file
# that is intact but outdated is reported as not matching the others instead.
is_named() {
	[ "$NODE_STATUS" = 4 ] &&
		third_has_logged "failed.*reason=.*($1|belong together)"
}

# Stops node 3 and copies its data to $SAVED. The previous copy becomes $OLD.
stop_third() {
	stop_node_of 3 || return 1
	rm -rf "$OLD"
	[ ! -e "$SAVED" ] || mv "$SAVED" "$OLD"
	cp -a --sparse=always "$D3" "$SAVED"
}

put_back() {
	rm -rf "$D3"
	cp -a --sparse=always "$SAVED" "$D3"
}

database() {
	head -n 1 "$1/current"
}

# Prints the log segment that holds the most data; the others are preallocated.
fullest() {
	for segment in "$1"/log/*; do
		echo "$(tr -d '\0' <"$segment" | wc -c) log/${segment##*/}"
	done | sort -n | tail -n 1 | cut -d ' ' -f 2
}

# largest DIR PATTERN: prints the relative path of the largest matching file.
largest() {
	(cd "$1" && find . -path "$2" -type f -printf '%s %P\n') | sort -n |
		tail -n 1 | cut -d ' ' -f 2
}

# path_of DIR KIND: prints the relative path of that kind of file in DIR.
path_of() {
	db=$(database "$1")
	case $2 in
	log) fullest "$1" ;;
	log-entry) (cd "$1" && grep -lF "$ENTRY" log/log-*) | tail -n 1 ;;
	sst) largest "$1" "./$db/*.sst" ;;
	manifest) largest "$1" "./$db/MANIFEST-*" ;;
	rocksdb-current) echo "$db/CURRENT" ;;
	options) largest "$1" "./$db/OPTIONS-*" ;;
	*) echo "$2" ;;
	esac
}

# ---- Cases ------------------------------------------------------------

# Expects node 3 to exit for corruption that it has found while serving, and to repair
# itself at the next start.
is_repaired_after_exit() {
	poll third_has_ended || return 1
	collect_third
	FOUND_LATE=$((FOUND_LATE + 1))
	is_named "$corrupted" || return 1
	start_third
	poll ended_or_serves && not third_has_ended && third_has_logged 'repaired' && equal
}

# survives_corruption KIND MUTATION MUST: corrupts a file and starts node 3.
# MUST is the required outcome: "back", "refused", or "any" for either.
survives_corruption() {
	kind=$1
	mutation=$2
	must=$3
	SEED=$((SEED + 1))
	TRIED=$((TRIED + 1))
	file=$(path_of "$D3" "$kind")
	corrupted=$(basename "$file")
	if [ ! -e "$D3/$file" ]; then
		echo "there is no $kind: '$file'"
		return 1
	fi
	if [ "$mutation" = old ]; then
		python3 "$CORRUPT_FILE" "$SEED" old "$D3/$file" \
			"$OLD/$(path_of "$OLD" "$kind")" || return 1
	else
		python3 "$CORRUPT_FILE" "$SEED" "$mutation" "$D3/$file" ${ENTRY:+"$ENTRY"} &&
			exits_with 1 "$corrupted" diff -rq "$SAVED" "$D3" || return 1
	fi
	poll has_written_beyond "$(lines_written)" || return 1
	start_third
	poll ended_or_serves || {
		tail -n 20 "$LOG3"
		return 1
	}
	# Pruning may find a corrupt history before the node has served.
	if ! third_has_ended || { [ "$kind" = sst ] && third_has_logged node-failed; }; then
		[ "$must" != refused ] || {
			echo "it serves"
			return 1
		}
		equal || is_repaired_after_exit || return 1
		BACK=$((BACK + 1))
		! third_has_logged 'repaired' || REPAIRED=$((REPAIRED + 1))
		return 0
	fi
	collect_third
	is_named "$corrupted" || return 1
	not third_has_logged 'peer-connected' || return 1
	REFUSED=$((REFUSED + 1))
	put_back
	[ "$must" != back ] && start_third &&
		poll ended_or_serves && ! third_has_ended
}

# check_case KIND MUTATION MUST: runs one case and leaves node 3 stopped.
check_case() {
	check "$1: $2" survives_corruption "$@"
	if [ ! -e "$WORK/n3.pid" ] || third_has_ended; then
		# Recover from a failed case, so that the next one can run.
		put_back
		start_third
		poll ended_or_serves
	fi
	stop_third >"$OUTPUT" 2>&1 || check "it stops after that" false
}

# chosen KIND MUTATION: selects every case with --full, else two for each kind.
chosen() {
	[ "$FULL" = true ] || case " $(printf '%s\n' flip zero cut empty remove |
		shuf -n 2 --random-source="$WORK/random.$1" | tr '\n' ' ')" in
	*" $2 "*) ;;
	*) return 1 ;;
	esac
}

# A corrupt database is replaced. Any other required file prevents the start.
one_round() {
	for mutation in ${ONLY:-flip zero cut empty remove}; do
		for case in sst:back manifest:back rocksdb-current:back \
			options:back members:back identity:refused \
			current:refused log:refused address:refused vote:any; do
			kind=${case%:*}
			must=${case#*:}
			case $kind:$mutation in
			# The node may find this at any later time; see corrupt_value.
			sst:*) "$TABLES" || continue ;;
			address:remove) must=back ;;
			vote:remove) must=refused ;;
			# This may hit the last marker, which holds no entry.
			log:flip | log:zero) must=any ;;
			esac
			! chosen "$kind" "$mutation" ||
				check_case "$kind" "$mutation" "$must"
		done
	done
	[ -z "$ONLY" ] || return 0
	for kind in $OLD_KINDS; do
		check_case "$kind" old back
	done
	# These files are intact but outdated, which only other files can
	# reveal.
	check_case log old refused
	check_case vote old any
	check_case current old back
}

# ---- The test ---------------------------------------------------------

echo "# seed $SEED, rounds $ROUNDS, full $FULL"
must "three nodes start" start_cluster 3
[ "$FAILED" = 0 ] || finish
check "keys are written" in_shell sh 'i=0; while [ $i -lt $2 ]; do
	head -c 20000 /dev/urandom >"$1/key$i" || exit 1
	i=$((i + 1))
done' "$M1" "$KEYS"
start_writer
check "the writer has started" poll test -e "$M1/written"
check "nodes 1 and 3 have the same files" equal
check "the third stops" stop_third

# Follow one repair in detail.
start_third
check "it starts again" poll ended_or_serves
check "it stops" stop_third
rm "$D3/$(path_of "$D3" manifest)"
before=$(lines_written)
start_third
check "without a manifest it comes back" poll ended_or_serves
check "it was repaired" third_has_logged 'repaired'
check "it logs what was corrupt" third_has_logged 'database-damaged.*MANIFEST'
check "it has the same files" equal
check "the others accept writes" poll has_written_beyond "$before"
check "the corrupt database is gone" \
	test "$(find "$D3" -maxdepth 1 -name 'db-*' | wc -l)" = 1
check "it accepts a write" in_shell sh 'echo here >"$1/k"' "$M3"
check "the write is visible on node 1" holds "$M1/k" here
check "it stops" stop_third

# Flips one bit in each copy of key30 in node 3's tables. Random bytes are not compressed.
# The first and the last key can share a block with records that a start has cached.
corrupt_value() {
	python3 -c 'import pathlib, sys
value, *tables = map(pathlib.Path, sys.argv[1:])
good = value.read_bytes()[100:132]
tables = [table for table in tables if good in table.read_bytes()]
for table in tables:
    with table.open("r+b") as file:
        file.write(table.read_bytes().replace(good, bytes([good[0] ^ 1]) + good[1:]))
sys.exit(not tables)' "$WORK/key30" "$D3"/db-*/*.sst
}

# The node has just started, so its cache lacks the value. If a compaction has copied
# the value meanwhile, the read rightly succeeds, and this tries again.
read_meets_corruption() {
	limit cp "$M1/key30" "$WORK/key30" || return 1
	for _ in 1 2 3 4 5; do
		start_third
		poll ended_or_serves && freeze "$(pid_of 3)" && corrupt_value && kill -CONT "$(pid_of 3)" || return 1
		limit cat "$M3/key30" >"$WORK/served" 2>"$WORK/error" || break
		cmp "$WORK/key30" "$WORK/served" && stop_third || return 1
	done
	grep -E "Input/output error|not connected|connection abort" "$WORK/error" &&
		cmp -n "$(wc -c <"$WORK/served")" "$WORK/key30" "$WORK/served"
}

corrupted='\.sst'
check "a read that meets a corrupt value fails, and returns no wrong byte" read_meets_corruption
check "the node whose read has failed is repaired at its next start" is_repaired_after_exit
must "it stops" stop_third

# Simulate the leftovers of a repair that was killed.
cp -a "$D3/$(database "$D3")" "$D3/stand-in.tmp"
NEXT=$D3/db-$(($(database "$D3" | cut -d - -f 2) + 1))
mkdir "$NEXT"
echo corrupt >"$NEXT/000001.sst"
start_third
check "leftovers do no harm" poll ended_or_serves
check "the leftovers are removed" not test -e "$NEXT"
check "it has the same files" equal
check "it stops" stop_third

OLD_KINDS="sst rocksdb-current"
[ "$FULL" = false ] ||
	OLD_KINDS="$OLD_KINDS manifest options members identity address"
round=0
while [ "$round" -lt "$ROUNDS" ]; do
	for kind in sst manifest rocksdb-current options members identity \
		current log address vote; do
		SEED=$((SEED + 1))
		python3 -c 'import random, sys
random.seed(int(sys.argv[1]))
sys.stdout.buffer.write(random.randbytes(4096))' "$SEED" \
			>"$WORK/random.$kind"
	done
	one_round
	round=$((round + 1))
done

# The rounds accept any outcome of these two in the log, because they may miss every entry.
for mutation in flip zero; do
	[ "${ONLY:-$mutation}" = "$mutation" ] || continue
	ENTRY="the value for the mutation $mutation"
	start_third
	must "it starts again" poll ended_or_serves
	must "it logs a known value" poll in_shell sh 'echo "$2" >"$1/entry"' "$M3" "$ENTRY"
	must "it stops" stop_third
	check_case log-entry "$mutation" refused
done

: >"$WORK/end"
check "the writer has met no error" is "" cat "$WORK/writer.out"
start_third
check "it starts a last time" poll ended_or_serves
check "each kind of outcome was seen" \
	test "$REPAIRED" -gt 0 -a "$REFUSED" -gt 0
check "the cluster stops" stop_cluster
echo "# tried $TRIED, came back $BACK, of these repaired $REPAIRED," \
	"found while serving $FOUND_LATE, refused $REFUSED"
finish
