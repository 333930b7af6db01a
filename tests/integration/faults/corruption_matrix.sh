#!/bin/sh
#
# Rot: every kind of file of a stopped member of three x every kind of damage,
# while the others are written to. The member comes back with the content of the
# others, or ends with status 4 and names the file; never anything else. What
# is wrong with its database it repairs; with a damaged identity, vote or log it
# talks to nobody.
#
# Usage: rot.sh [--full] [--seed SEED] [--rounds N]
#
# One bit of files of a node alone is turned in corrupt.sh.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODE_OPTIONS="--request-timeout 3s"

SEED=$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')
ROUNDS=1 FULL=false
while [ $# -gt 0 ]; do
	case $1 in
	--seed) SEED=$2 ;;
	--rounds) ROUNDS=$2 ;;
	--full)
		FULL=true
		shift
		continue
		;;
	*)
		echo "Bail out! usage: rot.sh [--full] [--seed S] [--rounds N]"
		exit 2
		;;
	esac
	shift 2
done

SPOIL=$(dirname "$0")/../lib/corrupt_file.py
M1=$WORK/m1 M3=$WORK/m3 D3=$WORK/d3 LOG3=$WORK/n3.log
SAVED=$WORK/saved # The third node's data, as it stopped.
OLD=$WORK/old     # As it stopped before that.
KEYS=60
TRIED=0 BACK=0 REPAIRED=0 REFUSED=0 MET=0

# ---- Writing ----------------------------------------------------------

# Lines and keys until the file `end` is there; none while `pause` is.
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
	note_pid "$!"
}

lines_written() {
	limit wc -l <"$M1/written"
}

# equal: both mounts hold the same, to the byte, while nobody writes.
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

# What it said since it was started last.
said() {
	tail -n "+$((LOG_LINES + 1))" "$LOG3" | grep -qE -- "$1"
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

# The status that it ended with.
collect_third() {
	NODE_PID=$(pid_of 3)
	collect_node
	rm -f "$WORK/n3.pid"
	tail -n "+$((LOG_LINES + 1))" "$LOG3" | tail -n 4
	echo "exit status $NODE_STATUS"
}

# Status 4 and the file's name; or what the file does not fit to, if it is in
# itself as it was written.
is_named() {
	[ "$NODE_STATUS" = 4 ] && said "failed.*reason=.*($1|belong together)"
}

# What stopped is kept; what was kept before is old.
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

# The segment that has most in it: others are made ahead.
fullest() {
	for segment in "$1"/log/*; do
		echo "$(tr -d '\0' <"$segment" | wc -c) log/${segment##*/}"
	done | sort -n | tail -n 1 | cut -d ' ' -f 2
}

# largest DIR PATTERN: the largest such file of it, by its relative path.
largest() {
	(cd "$1" && find . -path "$2" -type f -printf '%s %P\n') | sort -n |
		tail -n 1 | cut -d ' ' -f 2
}

# path_of DIR KIND: the file of this kind, in this copy.
path_of() {
	db=$(database "$1")
	case $2 in
	log) fullest "$1" ;;
	sst) largest "$1" "./$db/*.sst" ;;
	manifest) largest "$1" "./$db/MANIFEST-*" ;;
	rocksdb-current) echo "$db/CURRENT" ;;
	options) largest "$1" "./$db/OPTIONS-*" ;;
	*) echo "$2" ;;
	esac
}

# ---- Cases ------------------------------------------------------------

# Comes back with equal content, if need be after it was met while it ran.
comes_back() {
	if ! equal; then
		poll third_has_ended || return 1
		collect_third
		MET=$((MET + 1))
		is_named "$spoiled" || return 1
		start_third
		poll ended_or_serves || return 1
		! third_has_ended && said 'repaired' && equal
	fi
}

# rots KIND DAMAGE MUST: MUST is "back", "refused" or "any" of both.
rots() {
	kind=$1
	damage=$2
	must=$3
	SEED=$((SEED + 1))
	TRIED=$((TRIED + 1))
	file=$(path_of "$D3" "$kind")
	spoiled=$(basename "$file")
	if [ ! -e "$D3/$file" ]; then
		echo "there is no $kind: '$file'"
		return 1
	fi
	if [ "$damage" = old ]; then
		python3 "$SPOIL" "$SEED" old "$D3/$file" \
			"$OLD/$(path_of "$OLD" "$kind")" || return 1
	else
		python3 "$SPOIL" "$SEED" "$damage" "$D3/$file" || return 1
	fi
	start_third
	poll ended_or_serves || {
		tail -n 20 "$LOG3"
		return 1
	}
	if ! third_has_ended; then
		[ "$must" != refused ] || {
			echo "it serves"
			return 1
		}
		comes_back || return 1
		BACK=$((BACK + 1))
		! said 'repaired' || REPAIRED=$((REPAIRED + 1))
		return 0
	fi
	collect_third
	is_named "$spoiled" || return 1
	! said 'peer-connected' || return 1
	REFUSED=$((REFUSED + 1))
	put_back
	[ "$must" != back ] && start_third &&
		poll ended_or_serves && ! third_has_ended
}

# rot KIND DAMAGE MUST
rot() {
	check "$1: $2" rots "$@"
	if [ ! -e "$WORK/n3.pid" ] || third_has_ended; then
		# Of a case that failed: the next one shall be tried.
		put_back
		start_third
		poll ended_or_serves
	fi
	stop_third >"$OUTPUT" 2>&1 || check "it stops after that" false
}

# chosen KIND DAMAGE: all with --full, else two damages of each kind.
chosen() {
	[ "$FULL" = true ] || case " $(printf '%s\n' flip zero cut empty remove |
		shuf -n 2 --random-source="$WORK/random.$1" | tr '\n' ' ')" in
	*" $2 "*) ;;
	*) return 1 ;;
	esac
}

# A damaged database is replaced; all else that is needed is refused.
one_round() {
	for damage in flip zero cut empty remove; do
		for case in sst:back manifest:back rocksdb-current:back \
			options:back members:back identity:refused \
			current:refused log:refused address:refused vote:any; do
			kind=${case%:*}
			must=${case#*:}
			case $kind:$damage in
			address:remove) must=back ;;
			vote:remove) must=refused ;;
			# It may hit the last marker, which holds no entry.
			log:flip | log:zero) must=any ;;
			esac
			! chosen "$kind" "$damage" || rot "$kind" "$damage" "$must"
		done
	done
	for kind in $OLD_KINDS; do
		rot "$kind" old back
	done
	# What is right in itself, but too old: only the others know.
	rot log old refused
	rot vote old any
	rot current old back
}

# ---- The story --------------------------------------------------------

echo "# seed $SEED, rounds $ROUNDS, full $FULL"
check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
check "keys are written" in_shell sh 'i=0; while [ $i -lt $2 ]; do
	head -c 20000 /dev/urandom >"$1/key$i" || exit 1
	i=$((i + 1))
done' "$M1" "$KEYS"
start_writer
check "somebody writes" poll test -e "$M1/written"
check "all is the same" equal
check "the third stops" stop_third

# Lost as a whole, in words.
start_third
check "it starts again" poll ended_or_serves
check "it stops" stop_third
rm "$D3/$(path_of "$D3" manifest)"
before=$(lines_written)
start_third
check "without a manifest it comes back" poll ended_or_serves
check "it was repaired" said 'repaired'
check "it says what was wrong" said 'database-damaged.*MANIFEST'
check "all is the same" equal
more_written() {
	[ "$(lines_written)" -gt "$before" ]
}
check "the others go on" poll more_written
check "the damaged database is gone" \
	test "$(find "$D3" -maxdepth 1 -name 'db-*' | wc -l)" = 1
check "a change of its own" in_shell sh 'echo here >"$1/k"' "$M3"
check "is everywhere" holds "$M1/k" here
check "it stops" stop_third

# What a repair that was killed has left.
cp -a "$D3/$(database "$D3")" "$D3/stand-in.tmp"
mkdir "$D3/db-4000000000"
echo rot >"$D3/db-4000000000/000001.sst"
start_third
check "leftovers do no harm" poll ended_or_serves
check "and are gone" not test -e "$D3/db-4000000000"
check "all is the same" equal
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

: >"$WORK/end"
start_third
check "it starts at last" poll ended_or_serves
check "each kind of outcome was seen" \
	test "$REPAIRED" -gt 0 -a "$REFUSED" -gt 0
check "the cluster stops" stop_cluster
echo "# tried $TRIED, came back $BACK, of these repaired $REPAIRED," \
	"met while serving $MET, refused $REFUSED"
finish
