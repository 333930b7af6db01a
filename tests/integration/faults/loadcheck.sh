#!/bin/sh
#
# Tests the loadcheck tool: it must detect each kind of lost or wrong data and
# accept every valid outcome. The test needs no node, because a local directory
# behaves correctly.

. "$(dirname "$0")/../lib/lib.sh"

LOADCHECK=$TOOLS/loadcheck
JOURNAL=$WORK/journal
DIR=$WORK/dir

loads() {
	limit "$LOADCHECK" load -j 4 -t 300 "$@" "$JOURNAL" "$DIR"
}

verifies() {
	limit "$LOADCHECK" verify "$DIR" "$JOURNAL"
}

finds() {
	exits_with 1 "$1" verifies
}

# Restores the directory as the load left it.
restore_directory() {
	rm -rf "$DIR"
	cp -r "$WORK/good" "$DIR"
}

# Print a non-empty key and a non-empty append file of the load.
some_key() {
	find "$DIR" -name 'key-*' -size +0 | sort | head -n 1
}

some_log() {
	find "$DIR" -name 'log-*' -size +0 | sort | head -n 1
}

corrupt_byte() {
	size=$(stat -c %s "$1")
	old=$(tail -c 1 "$1")
	truncate -s $((size - 1)) "$1"
	if [ "$old" = x ]; then printf y; else printf x; fi >>"$1"
}

# journal LINE...: writes a journal and empties the directory.
journal() {
	rm -rf "$DIR"
	mkdir "$DIR"
	for line; do
		echo "$line"
	done >"$JOURNAL.hand"
}

journal_verifies() {
	limit "$LOADCHECK" verify "$DIR" "$JOURNAL.hand"
}

journal_finds() {
	exits_with 1 "$1" journal_verifies
}

mkdir "$DIR"
check "a load runs" loads
check "its result verifies" verifies
check "a second load continues the journal" loads -S 2
check "their result verifies" verifies
cp -r "$DIR" "$WORK/good"

mkdir "$WORK/other"
check "threads run in several directories" \
	limit "$LOADCHECK" load -w -j 4 -t 100 "$WORK/other.journal" \
	"$WORK/other" "$WORK/other/../other"
check "their result verifies" limit "$LOADCHECK" verify "$WORK/other" \
	"$WORK/other.journal"

key=$(some_key)
rm "$key"
check "a lost key is found" finds "${key##*/}: absent, expected value"

restore_directory
: >"$key"
check "an emptied key is found" finds "${key##*/}: empty, expected value"

restore_directory
corrupt_byte "$key"
check "a corrupt key is found" finds "${key##*/}: corrupt, expected value"

restore_directory
truncate -s -1 "$key"
check "a truncated key is found" finds "${key##*/}: corrupt, expected value"

restore_directory
cp "$key" "$DIR/key-0-nobody"
check "a key that was never created is found" \
	finds "key-0-nobody: not in the journal"

restore_directory
log=$(some_log)
sed -i '$d' "$log"
check "a lost line at the end is found" finds "is lost"

restore_directory
sed -i 1d "$log"
check "a lost line at the beginning is found" finds "is lost"

restore_directory
line=$(tail -n 1 "$log")
echo "$line" >>"$log"
check "a line that is there twice is found" finds "is there 2 times"

restore_directory
printf '1234' >>"$log"
check "a half line is found" finds "a line that was never written"

restore_directory
tac "$log" >"$WORK/tac"
cp "$WORK/tac" "$log"
check "lines in the wrong order are found" finds "comes after"

restore_directory
rm "$log"
check "a lost file of lines is found" finds "is lost"

journal
check "an empty journal proves nothing" journal_finds "no operation succeeded"

# Explicit journals. Operation 2 writing an empty body to "k" leaves "k 2 0".
journal 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0'
printf 'k 1 0\n' >"$DIR/k"
check "an unfinished write may be missing" journal_verifies
printf 'k 2 0\n' >"$DIR/k"
check "an unfinished write may be there" journal_verifies
: >"$DIR/k"
check "an unfinished write may leave an empty file" journal_verifies
printf 'k 3 0\n' >"$DIR/k"
check "no other value may be there" journal_finds "k: value 3, expected value 1"
rm "$DIR/k"
check "an unfinished write does not remove" journal_finds "k: absent"

journal 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' \
	'done 2 110 -' 'start 3 0 read k 0' 'done 3 0 1'
printf 'k 2 0\n' >"$DIR/k"
check "an old value that was read may not change back" \
	journal_finds "k: value 2, expected value 1"
printf 'k 1 0\n' >"$DIR/k"
check "the value that was read may stay" journal_verifies

journal 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' 'done 2 0 -' \
	'start 3 0 read k 0' 'done 3 0 1'
printf 'k 2 0\n' >"$DIR/k"
check "an old value that a read saw is found" \
	journal_finds "k: value 1, expected value 2 (operation 3)"

journal 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' 'done 2 30 -'
printf 'k 2 0\n' >"$DIR/k"
check "a refused write that was applied is found" \
	journal_finds "k: value 2, expected value 1"

journal 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 unlink k 0' 'done 2 0 -'
check "a removed key is absent" journal_verifies
: >"$DIR/k"
check "a removed key that came back is found" \
	journal_finds "k: empty, expected absent"

journal 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 create k 0' 'done 2 0 -'
: >"$DIR/k"
check "a key that is created twice is found" \
	journal_finds "k: absent, expected empty"

journal 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 unlink k 0' \
	'done 2 2 -'
: >"$DIR/k"
check "a false ENOENT is found" journal_finds "k: absent"

journal 'start 1 0 append log-1-0 0' 'done 1 0 -' 'start 2 0 append log-1-0 0' \
	'done 2 107 -'
echo 1 >"$DIR/log-1-0"
check "an unknown append may be missing" journal_verifies
echo 2 >>"$DIR/log-1-0"
check "an unknown append may be there" journal_verifies
echo 2 >>"$DIR/log-1-0"
check "an unknown append may not be there twice" \
	journal_finds "is there 2 times"

journal 'start 1 0 append log-1-0 0' 'done 1 0 -' 'start 2 0 append log-1-0 0' \
	'done 2 28 -'
printf '1\n2\n' >"$DIR/log-1-0"
check "a refused append that was applied is found" \
	journal_finds "line 2 was refused"

journal 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 0 -'
printf 'k 1 0\n' >"$DIR/k-2"
check "a renamed key is there by its new name" journal_verifies
mv "$DIR/k-2" "$DIR/k-1"
check "a lost rename is found" \
	journal_finds "k-1: value 1, expected absent"
printf 'k 1 0\n' >"$DIR/k-2"
check "a key with both names is found" \
	journal_finds "k-1: value 1, expected absent"
rm "$DIR/k-1" "$DIR/k-2"
check "a renamed key that is gone is found" \
	journal_finds "k-2: absent, expected value 1"

journal 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 110 -'
printf 'k 1 0\n' >"$DIR/k-1"
check "an unknown rename may be missing" journal_verifies
mv "$DIR/k-1" "$DIR/k-2"
check "an unknown rename may be applied" journal_verifies

journal 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'start 3 0 read k-2 0' 'done 3 0 1'
printf 'k 1 0\n' >"$DIR/k-2"
check "an unfinished rename may be applied" journal_verifies
printf 'k 3 0\n' >"$DIR/k-2"
check "an unfinished rename allows no other value" \
	journal_finds "k-2: value 3, expected value 1"

journal 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 30 -'
printf 'k 1 0\n' >"$DIR/k-2"
check "a refused rename that was applied is found" \
	journal_finds "k-1: absent, expected value 1"

journal 'start 1 0 write k 0' 'nonsense'
check "an invalid journal is refused" \
	exits_with 2 "not a record" journal_verifies

finish
