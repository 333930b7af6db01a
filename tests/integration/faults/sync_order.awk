# Reads the output of strace -fy, and fails unless each call that matches `change`
# is followed by one that matches `sync`. That must come before the next call that
# matches `next_step`, if there is such a pattern. All patterns must occur.
#
# They match the call's name and its paths, without the directory `work`, as in
# "rename /a/b.tmp /a/b". The forms of a call, such as renameat2, have one name.
# `next_step` need only match the start.

# Replaces each pinned path (store/base/pin.h) with the data directory that was opened for it.
function unpin(line,    fd) {
	if (line ~ /\/data>$/ && match(line, /= [0-9]+</)) {
		fd = substr(line, RSTART + 2, RLENGTH - 3)
		opened[fd] = substr(line, RSTART + RLENGTH, length(line) - RSTART - RLENGTH)
	}
	while (match(line, /\/proc\/thread-self\/fd\/[0-9]+/)) {
		fd = substr(line, RSTART, RLENGTH)
		sub(/.*\//, "", fd)
		line = substr(line, 1, RSTART - 1) opened[fd] substr(line, RSTART + RLENGTH)
	}
	return line
}

function simplify(line,    call) {
	gsub(/AT_FDCWD<[^>]*>/, "", line)
	sub(/^[0-9]+ +/, "", line)
	sub(/\) += .*/, "", line)
	call = line
	sub(/(at2?|64)?\(.*/, "", call)
	sub(/fdatasync/, "fsync", call)
	if (line ~ /O_DSYNC/)
		call = "open_dsync"
	while (match(line, /<[^>]*>|"[^"]*"/)) {
		if (RLENGTH > 2)
			call = call " " substr(line, RSTART + 1, RLENGTH - 2)
		line = substr(line, RSTART + RLENGTH)
	}
	gsub(work, "", call)
	return call
}

/ = -1 / && !/ openat/ { next }
{ $0 = simplify(unpin($0)) }
$0 ~ "^" sync "$" { unsynced = "" }
changes && next_step != "" && $0 ~ "^" next_step {
	steps++
	if (unsynced != "")
		exit
}
$0 ~ "^" change "$" {
	changes++
	unsynced = $0
}

END {
	if (unsynced != "")
		print "no sync between \"" unsynced "\" and \"" $0 "\""
	else if (!changes || (next_step != "" && !steps))
		print "the trace lacks the change or the next step"
	else
		exit 0
	exit 1
}
