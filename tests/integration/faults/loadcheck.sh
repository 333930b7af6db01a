#!/bin/sh
#
# The check of a load finds what it must: each kind of loss, and no other.
# Needs no node: an ordinary directory is a right one.

# shellcheck source=tests/integration/lib/lib.sh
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

# restored: the directory as the load left it.
restored() {
	rm -rf "$DIR"
	cp -r "$WORK/good" "$DIR"
}

# A key with a value, and a file with lines, of the load.
some_key() {
	find "$DIR" -name 'key-*' -size +0 | sort | head -n 1
}

some_log() {
	find "$DIR" -name 'log-*' -size +0 | sort | head -n 1
}

spoil_byte() {
	size=$(stat -c %s "$1")
	old=$(tail -c 1 "$1")
	truncate -s $((size - 1)) "$1"
	if [ "$old" = x ]; then printf y; else printf x; fi >>"$1"
}

# The history of a journal given line by line.
history() {
	rm -rf "$DIR"
	mkdir "$DIR"
	for line; do
		echo "$line"
	done >"$JOURNAL.hand"
}

hand_verifies() {
	limit "$LOADCHECK" verify "$DIR" "$JOURNAL.hand"
}

hand_finds() {
	exits_with 1 "$1" hand_verifies
}

mkdir "$DIR"
check "a load runs" loads
check "what it left is right" verifies
check "a second load continues the journal" loads -S 2
check "what both left is right" verifies
cp -r "$DIR" "$WORK/good"

mkdir "$WORK/other"
check "threads in several directories" \
	limit "$LOADCHECK" load -w -j 4 -t 100 "$WORK/other.journal" \
	"$WORK/other" "$WORK/other/../other"
check "are right, too" limit "$LOADCHECK" verify "$WORK/other" \
	"$WORK/other.journal"

key=$(some_key)
rm "$key"
check "a lost key is found" finds "${key##*/}: absent, expected value"

restored
: >"$key"
check "an emptied key is found" finds "${key##*/}: empty, expected value"

restored
spoil_byte "$key"
check "a damaged key is found" finds "${key##*/}: damaged, expected value"

restored
truncate -s -1 "$key"
check "a cut key is found" finds "${key##*/}: damaged, expected value"

restored
cp "$key" "$DIR/key-0-nobody"
check "a key that nobody made is found" finds "key-0-nobody: nobody made it"

restored
log=$(some_log)
sed -i '$d' "$log"
check "a lost line at the end is found" finds "is lost"

restored
sed -i 1d "$log"
check "a lost line at the beginning is found" finds "is lost"

restored
line=$(tail -n 1 "$log")
echo "$line" >>"$log"
check "a line that is there twice is found" finds "is there 2 times"

restored
printf '1234' >>"$log"
check "a half line is found" finds "a line that was never written"

restored
tac "$log" >"$WORK/tac"
cp "$WORK/tac" "$log"
check "lines in the wrong order are found" finds "is behind"

restored
rm "$log"
check "a lost file of lines is found" finds "is lost"

history
check "an empty journal proves nothing" hand_finds "no operation succeeded"

# Outcomes by hand. The value of write 2 of "k" with an empty body is "k 2 0".
history 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0'
printf 'k 1 0\n' >"$DIR/k"
check "an unfinished write may be missing" hand_verifies
printf 'k 2 0\n' >"$DIR/k"
check "an unfinished write may be there" hand_verifies
: >"$DIR/k"
check "an unfinished write may have emptied" hand_verifies
printf 'k 3 0\n' >"$DIR/k"
check "no other value may be there" hand_finds "k: value 3, expected value 1"
rm "$DIR/k"
check "an unfinished write does not remove" hand_finds "k: absent"

history 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' \
	'done 2 110 -' 'start 3 0 read k 0' 'done 3 0 1'
printf 'k 2 0\n' >"$DIR/k"
check "an old value that was read may not change back" \
	hand_finds "k: value 2, expected value 1"
printf 'k 1 0\n' >"$DIR/k"
check "the value that was read may stay" hand_verifies

history 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' 'done 2 0 -' \
	'start 3 0 read k 0' 'done 3 0 1'
printf 'k 2 0\n' >"$DIR/k"
check "an old value that a read saw is found" \
	hand_finds "k: value 1, expected value 2 (operation 3)"

history 'start 1 0 write k 0' 'done 1 0 -' 'start 2 0 write k 0' 'done 2 30 -'
printf 'k 2 0\n' >"$DIR/k"
check "a refused write that was made is found" \
	hand_finds "k: value 2, expected value 1"

history 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 unlink k 0' 'done 2 0 -'
check "a removed key is absent" hand_verifies
: >"$DIR/k"
check "a removed key that came back is found" \
	hand_finds "k: empty, expected absent"

history 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 create k 0' 'done 2 0 -'
: >"$DIR/k"
check "a key that is made twice is found" hand_finds "k: absent, expected empty"

history 'start 1 0 create k 0' 'done 1 0 -' 'start 2 0 unlink k 0' \
	'done 2 2 -'
: >"$DIR/k"
check "a key that could not be found is found" hand_finds "k: absent"

history 'start 1 0 append log-1-0 0' 'done 1 0 -' 'start 2 0 append log-1-0 0' \
	'done 2 107 -'
echo 1 >"$DIR/log-1-0"
check "an unknown append may be missing" hand_verifies
echo 2 >>"$DIR/log-1-0"
check "an unknown append may be there" hand_verifies
echo 2 >>"$DIR/log-1-0"
check "an unknown append may not be there twice" hand_finds "is there 2 times"

history 'start 1 0 append log-1-0 0' 'done 1 0 -' 'start 2 0 append log-1-0 0' \
	'done 2 28 -'
printf '1\n2\n' >"$DIR/log-1-0"
check "a refused append that was made is found" hand_finds "line 2 was refused"

history 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 0 -'
printf 'k 1 0\n' >"$DIR/k-2"
check "a renamed key is there by its new name" hand_verifies
mv "$DIR/k-2" "$DIR/k-1"
check "a renaming that was lost is found" \
	hand_finds "k-1: value 1, expected absent"
printf 'k 1 0\n' >"$DIR/k-2"
check "a key with both names is found" \
	hand_finds "k-1: value 1, expected absent"
rm "$DIR/k-1" "$DIR/k-2"
check "a renamed key that is gone is found" \
	hand_finds "k-2: absent, expected value 1"

history 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 110 -'
printf 'k 1 0\n' >"$DIR/k-1"
check "an unknown renaming may be missing" hand_verifies
mv "$DIR/k-1" "$DIR/k-2"
check "an unknown renaming may be done" hand_verifies

history 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'start 3 0 read k-2 0' 'done 3 0 1'
printf 'k 1 0\n' >"$DIR/k-2"
check "a renaming without its end may be done" hand_verifies
printf 'k 3 0\n' >"$DIR/k-2"
check "but nothing else" hand_finds "k-2: value 3, expected value 1"

history 'start 1 0 write k-1 0' 'done 1 0 -' 'start 2 0 rename k-1 0 k-2' \
	'done 2 30 -'
printf 'k 1 0\n' >"$DIR/k-2"
check "a refused renaming that was made is found" \
	hand_finds "k-1: absent, expected value 1"

history 'start 1 0 write k 0' 'nonsense'
check "a journal that is none is refused" \
	exits_with 2 "not a record" hand_verifies

finish
