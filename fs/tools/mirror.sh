#!/bin/bash
#
# Keeps a local copy of a subtree on a machine that is no member; see
# huffleraft-mirror(1). A mirror opens two kinds of ssh session:
#
#   mirror-offers     The member answers each empty line with the name of its copy
#                     of the subtree, after a change or a pause. A linearizable read
#                     lies between the two. It also sends empty lines while it has a
#                     quorum, and "end" at the time limit.
#   mirror-pull NAME  An rsync daemon serves that copy.
#
# A copy never changes, and is named SOURCE-REVISION-CENSUS-DIGEST. SOURCE identifies
# the cluster and the subtree, and CENSUS counts the copy's names and inodes. Mirrors
# are upgraded separately from members, so a release must not change the sessions or the
# names.

# shellcheck disable=SC2015 # In "A && B || C", C handles the failure of either.
set -u -o pipefail
shopt -s nullglob
unset CDPATH

CACHE=/var/cache/huffleraft-mirror
STORE=.huffleraft-mirror
NAME_PATTERN='[0-9a-f_]{33}-[1-9][0-9]{0,15}-[0-9]{1,9}_[0-9]{1,9}-[0-9a-f]{32}'
OLD_COPIES=8
PAST_INODES=$((1 << 40)) # In .rev, the higher bits of an inode number select the revision.
BOUND=(setpriv --pdeathsig TERM) # Runs a child that ends with this script.

# In seconds.
CONNECTION_LIMIT=595 # Leaves time to end the sessions within ten minutes.
COMMAND_LIMIT=120
ANSWER_LIMIT=120
SILENCE_LIMIT=20
OFFER_PERIOD=10
READER_GRACE=60
RETRY_PAUSE=60

usage() {
	echo "Usage: huffleraft-mirror follow HOST[,HOST]... DIRECTORY [-- COMMAND...]"
	echo "       huffleraft-mirror serve SUBTREE      as an ssh key's forced command"
}

say() {
	printf 'huffleraft-mirror: %s\n' "${*//[[:cntrl:]]/?}" >&2
}

fail() {
	say "$*"
	exit 1
}

refuse() {
	say "$*"
	exit 2
}

need() {
	local program

	for program; do
		command -v "$program" >/dev/null || refuse "$program is not installed"
	done
}

# refuse_busybox PROGRAM...: exits if one of the programs is BusyBox's, whose versions
# lack options that this script uses.
refuse_busybox() {
	local program busybox

	busybox=$(command -v busybox) || return 0
	for program; do
		[[ ! $(command -v "$program") -ef $busybox ]] ||
			refuse "$program is BusyBox's, which lacks options; install the full program"
	done
}

# census DIR: prints the numbers of names and of inodes.
census() {
	find "$1" -printf '%i\n' | awk '!seen["i" $0]++ { n++ } END { print NR "_" n }'
}

# listing DIR: prints the names and attributes below DIR. It omits the times of
# directories, which a temporary file changes.
listing() {
	find "$1" -type d -printf '%P//%m %U %G\0' \
		-o -printf '%P//%m %U %G %y %s %T@  %l\0' | LC_ALL=C sort -z
}

digest() {
	local sum

	sum=$(sha256sum) && echo "${sum:0:32}"
}

# ---- The member's copies ----------------------------------------------
#
# All mirrors of a subtree share these files in $cache:
#
#   .            Each session holds a shared lock (descriptor 8).
#   copies       Its lock (7) guards all changes in $cache.
#   copies/NAME  A session that offers or serves it holds a shared lock (6). Beside its
#                `tree` are the `index` and the `sums` from which the next one is made.
#   latest       NAME, the last revision that it matched, and how many of its files
#                have hard links outside the subtree.
#   tmp          A copy that is being made or removed.

# Sets $revision, by a linearizable read.
read_revision() {
	read -r revision <.revision ||
		fail "the node is down or has no quorum; run 'huffctl doctor' there"
}

# Changes to the mount that holds the subtree, and sets $mount, $relative and $source.
# While the mount is the working directory, neither a local directory nor another
# cluster can take its place.
enter_mount() {
	mount='' relative=${subtree#/}/
	while [ -n "$relative" ]; do
		mount=$mount/${relative%%/*} relative=${relative#*/}
		[[ $(findmnt -ln -t fuse.huffleraft -o FSROOT -M "$mount") == */ ]] || continue
		cd -P "$mount" || exit
		mount=$PWD
		read_revision
		source=$(sed -n 's/^cluster: //p' .status && digest <<<"$relative") || exit
		source=${source:0:16}_${source: -16}
		return
	done
	fail "$subtree is not in a mounted huffleraft"
}

# is_untouched_since REVISION: succeeds if .ctl/events has all later events, and none of
# them can affect the subtree. That file escapes unusual characters, so the subtree's
# path is compared only up to the first of those. huffctl log would not do, because it
# hides temporary files.
is_untouched_since() {
	awk -v since="$1" -v at="$revision" -v prefix="${relative%%[!A-Za-z0-9._/-]*}" '
		{ sub(/.*\t/, ""); event = $7; path = $9 "/" }
		event > at { next }
		event != at || prefix == "" || path == "./" { exit }
		$8 != "lock" && (index(path, prefix) == 1 || index(prefix, path) == 1) { exit }
		--at == since { exit }
		END { exit at != since }' .ctl/events 2>/dev/null
}

# Enters the subtree at $revision. Sets $is_private if a parent keeps other users out.
enter_subtree() {
	local path=$mount/.rev/0$revision rest=$relative # The zero allows caching.

	if ! cd -P "$path" 2>/dev/null; then
		read_revision
		fail "the node has no history, which a mirror needs; see 'huffctl status' there"
	fi
	is_private=false
	while [ -n "$rest" ]; do
		[[ $(stat -c %a .) == *[1357][1357] ]] || is_private=true
		path=$path/${rest%%/*} rest=${rest#*/}
		[[ $(stat -c %F "$path" 2>&1) == directory ]] && cd -P "$path" ||
			fail "$subtree is missing, or is no directory, or its path has a symbolic link"
	done
}

# survey FILE: prints the KiB that a copy needs, and the number of files with links
# elsewhere. Writes a record for each name to FILE. It leaves out the deployments'
# registrations, whose commands can contain tokens.
survey() {
	find . -path ./.huffctl-deploy -prune -o \
		-fprintf "$1" '%i %y %n %s %T@ %C@ %p\0' -printf '%s %y i%i %n\n' | awk '
		{ size += $1 / 1024 + 4 }
		$2 != "d" { outside += !seen[$3]++; outside -= seen[$3] == $4 }
		END { printf "%.0f %d", size, outside }'
}

# check_room KIB: fails if the copies would take more than half of the space, because
# the node may use the same disk.
check_room() {
	local used free

	used=$(du -sk "$cache" | cut -f 1) && free=$(df -k --output=avail "$cache" | tail -n 1) ||
		exit
	((used + 2 * $1 <= free)) || fail "$CACHE needs $((used + 2 * $1)) KiB of free space"
}

# Turns the records of survey() into a sorted index. It strips the revision from the
# inode numbers, so that an unchanged file has the same record at each revision.
make_index() {
	local record

	while IFS= read -r -d '' record; do
		printf '%s %s\0' $((${record%% *} % PAST_INODES)) "${record#* }"
	done | sort -z
}

# paths TYPE_AND_LINKS: prints the paths of the records that match this pattern.
paths() {
	sed -nzE "s/^[0-9]+ ($1) ([^ ]+ ){3}//p"
}

# sums DIR: prints the checksums of the regular files whose records are on its input.
sums() {
	paths 'f [0-9]+' | env -C "$1" xargs -0r sha256sum | sort
}

# copy_paths OPTION... FROM TO: copies the paths on its input, without recursion.
# The digest needs exact times, and by default rsync compares only the seconds.
copy_paths() {
	rsync -a --modify-window=-1 --numeric-ids --from0 --files-from - "$@"
}

# copy_changes OLD NEW: fills NEW/tree and NEW/sums. Files that are also in the index
# of the copy OLD become hard links to its files.
copy_changes() {
	comm -z -12 "$1/index" "$2/index" >"$2/kept" &&
		comm -z -13 "$1/index" "$2/index" >"$2/added" || return
	# The cp of uutils applies the umask to a file that it links, and needs -p to leave its
	# special bits.
	paths 'd [0-9]+' <"$2/index" | env -C "$2/tree" xargs -0r mkdir -p &&
		paths 'f [0-9]+' <"$2/kept" |
		(umask 0 && env -C "$1/tree" xargs -0r cp -lp --parents -t "$2/tree") || return
	# rsync needs all names of a file to link them. It skips those that exist.
	{ paths '. [0-9]+' <"$2/added" && paths '[^f] [0-9]+|f [2-9]|f [0-9]{2,}' <"$2/kept"; } |
		copy_paths -H . "$2/tree" || return
	{
		comm -z -23 "$1/index" "$2/index" | sums "$1/tree" | comm -13 - "$1/sums" &&
			sums "$2/tree" <"$2/added"
	} | sort >"$2/sums"
}

# Prints a listing with the number of each file's names in this copy. Its hard links in
# other copies do not count.
listing_with_links() {
	{
		find . -type d -printf '%P//%m %U %G\0' && find . ! -type d -printf 'i%i\n' |
			awk '{ at[NR] = $0; n[$0]++ } END { for (i = 1; i <= NR; i++) print n[at[i]] }' |
			tr '\n' '\0' | paste -z -d ' ' <(find . ! -type d -printf '%P//%m %U %G %y %s %T@\0') \
			- <(find . ! -type d -printf '%l\0')
	} | sort -z
}

# make_copy OLD: copies the subtree at $revision to $cache/tmp. Unchanged files are
# linked from the copy named OLD, if that exists. Prints the line for `latest`.
make_copy() (
	old=$cache/copies/$1 new=$cache/tmp
	enter_subtree
	mkdir -p "$new/tree" || exit
	if [ ! -e "$old/index" ]; then
		old=$new/empty
		mkdir -p "$old/tree" && touch "$old"/{index,sums} || exit
	fi
	found=$(survey "$new/survey") && check_room "${found% *}" &&
		make_index <"$new/survey" >"$new/index" && copy_changes "$old" "$new" &&
		rm "$new"/{survey,kept,added} && cd "$new/tree" || fail "cannot copy revision $revision"
	[ "$is_private" = false ] || chmod go= . || exit
	counts=$(census .) && sum=$({ listing_with_links && cat ../sums; } | digest) || exit
	cat >../rsyncd.conf <<-END || exit
		log file = /dev/null
		reverse lookup = no
		[copy]
		path = %TREE%
		use chroot = yes
		read only = yes
		numeric ids = yes
		uid = 0
		gid = 0
		refuse options = * !a !hard-links !checksum !specials !numeric-ids !timeout
	END
	echo "$source-$revision-$counts-$sum $revision ${found#* }"
)

# remove_unused NAME: removes the other copies, unless a session uses them.
remove_unused() {
	local copy

	[ ! -e "$cache/tmp" ] || rm -rf "$cache/tmp"
	for copy in "$cache"/copies/*; do
		if [ "${copy##*/}" != "$1" ] && flock -n "$copy" mv -T "$copy" "$cache/tmp"; then
			rm -rf "$cache/tmp"
		fi
	done
}

# Prints the name of a current copy, and keeps that copy until the next offer.
offer() {
	local name='' matched=0 outside=0 wanted line

	read_revision
	wanted=$revision
	exec 6<&- 7<"$cache/copies" || exit
	flock -w "$SILENCE_LIMIT" 7 || fail "the member is still copying $subtree"
	read_revision
	[ ! -s "$cache/latest" ] || read -r name matched outside <"$cache/latest"
	remove_unused "$name"
	[[ $name == "$source"-* && -d $cache/copies/$name ]] && ((matched <= revision)) ||
		name='' matched=0
	# Reuse the copy if no event has touched the subtree. An event names only a
	# file's first link, so this is unsafe if a file has links outside the subtree.
	if ((matched > 0 && matched < wanted && outside == 0)) && is_untouched_since "$matched"; then
		matched=$revision
	elif ((matched < wanted)); then
		line=$(make_copy "$name") && read -r name matched outside <<<"$line" || exit
		read_revision # Fails if the copy may have come from a later mount.
		[ -d "$cache/copies/$name" ] || mv -T "$cache/tmp" "$cache/copies/$name" || exit
	fi
	echo "$name $matched $outside" >"$cache/latest" &&
		exec 6<"$cache/copies/$name" && flock -s 6 || exit
	exec 7<&-
	echo "$name"
}

# ---- The member's sessions --------------------------------------------

# Sends empty lines to the mirror, and ends the session once the client, the quorum or
# the mount is gone.
send_heartbeats() {
	trap 'kill $$ 2>/dev/null' EXIT
	while sleep $((SILENCE_LIMIT / 4)) && read_revision && kill -0 $$ && echo; do
		[ . -ef "$mount" ] || fail "$mount is no longer mounted"
	done
}

serve_offers() {
	local line

	enter_mount
	(send_heartbeats) 8<&- &
	# Descriptor 4 gets a line at the start, and one for each burst of changes. The
	# messages of huffctl go there too, and not to the mirror, because they may name
	# other paths.
	exec 4< <(exec "${BOUND[@]}" huffctl watch "$mount/$relative" \
		-- sh -c 'echo >&2' 2>&1 >/dev/null </dev/null 8<&-)
	while read -r -n 1 line && [ -z "$line" ]; do
		read -r -t "$OFFER_PERIOD" -u 4 || (($? > 128)) || fail "cannot watch $subtree"
		while read -r -t 0 -u 4 && read -r -u 4; do :; done
		offer
	done
}

# serve_pull NAME
serve_pull() {
	local copy=$cache/copies/$1

	exec 6<"$copy" && flock -s 6 && [ -d "$copy" ] || fail "that copy is gone"
	TREE=$copy/tree exec rsync --server --daemon --config "$copy/rsyncd.conf" .
}

# session SUBTREE HASH NAME: the part of `serve` that runs under the time limit.
session() {
	cache=$CACHE/$2
	if [ -n "$3" ]; then
		flock -s 8 && serve_pull "$3"
	else
		clear_if_alone
		flock -s 8 && mkdir -p "$cache/copies" && subtree=$(realpath -ms "$1") && serve_offers
	fi
}

# Prints the age of the ssh connection in seconds. The time limit applies to the
# connection, because sshd checks the key only once, and a client can open sessions at
# any later time. The age is a difference of two processes' start times, which depends
# neither on the time of day nor on the uptime, which containers can fake.
connection_age() {
	local pid=$PPID parent program starts

	while read -r parent program < <(ps -o ppid= -o comm= -q "$pid"); do
		if [[ $program == sshd || $program == sshd-session ]]; then
			starts=$(TZ=UTC0 ps -o lstart= -q "$pid,$$" | date -uf - +%s) &&
				[[ $starts =~ ^([0-9]+)$'\n'([0-9]+)$ ]] &&
				echo $((BASH_REMATCH[2] - BASH_REMATCH[1]))
			return
		fi
		pid=$parent
		((pid > 0)) || break
	done
	refuse "serve must run under OpenSSH's sshd"
}

# Removes the copies if no other session runs. The last session thus cleans up, and the
# first removes what a crash has left.
clear_if_alone() {
	! flock -n 8 || rm -rf "$cache/latest" "$cache/copies" "$cache/tmp"
}

# serve SUBTREE
serve() {
	local requests="^mirror-(offers|pull ($NAME_PATTERN) --server --daemon \\.)\$"
	local name age status

	export LC_ALL=C PATH=${0%/*}:$PATH
	umask 077
	[[ ${SSH_ORIGINAL_COMMAND:-} =~ $requests ]] ||
		refuse "this key only serves 'huffleraft-mirror follow'"
	name=${BASH_REMATCH[2]}
	[[ $1 == /* && $1 != *$'\n'* ]] || refuse "SUBTREE must be an absolute path on one line"
	((EUID == 0)) || refuse "serve needs root; put the key in root's authorized_keys"
	need huffctl ps rsync setpriv
	refuse_busybox comm date df env find flock paste ps realpath sed setpriv timeout
	age=$(connection_age) || exit
	((age >= 0 && age < CONNECTION_LIMIT)) || fail "this connection is too old; open a new one"

	cache=$CACHE/$(digest <<<"$1") || exit
	[ -d "$cache" ] || mkdir -p "$cache"
	exec 8<"$cache" || exit
	# timeout(1) leads a process group, so the kill below also ends the session's
	# children.
	timeout -k 1 $((CONNECTION_LIMIT - age)) "$0" --session "$1" "${cache##*/}" "$name" <&0 &
	wait $! 2>/dev/null
	status=$?
	kill -KILL -- -$! 2>/dev/null
	clear_if_alone
	[[ $status != 124 || -n $name ]] || echo end
	exit "$status"
}

# ---- The mirror's directory -------------------------------------------
#
# The link `current` is all the state, so a crash cannot leave two parts that disagree.
#
#   $STORE          The mirror, and each child that writes here, holds its lock (9).
#   $STORE/NAME.*   The current copy and earlier ones. A digest of the local listing
#                   and a random number follow the name.
#   $STORE/applied  A link to the copy with which the command last succeeded.
#   $STORE/basis    Hard links to the regular files of the latest copy; private. It
#                   outlasts a transfer only if other users can change that copy,
#                   because programs such as cron refuse a file with several links.
#   $STORE/work     The connection and an incomplete copy; private.

# enter_directory DIRECTORY
enter_directory() {
	local file mask=go-w

	((EUID == 0)) || mask=go= # The files will have the wrong group.
	(umask "$mask" && mkdir -p -- "$1") && cd -P -- "$1/" || exit
	[[ -O . && -z $(find . -prune -perm /022) ]] ||
		refuse "$1 must belong to this user, and be writable by no other"
	[[ $(findmnt -n -o FSTYPE -T .) != *huffleraft ]] || refuse "$1 must be a local directory"
	if [ ! -d "$STORE" ]; then
		for file in current confirmed failed; do
			[[ ! -e $file && ! -L $file ]] || refuse "$1/$file is in the way; move it"
		done
		mkdir -m 711 "$STORE"
	fi
	exec 9<"$STORE" || exit
	flock -w 1 9 || fail "another mirror uses $1"
	mapfile -t recent < <(cd "$STORE" && printf '%s\n' *-* | sort -t - -k 2nr)
	read_current
}

# Sets $current to the name of the current copy, if there is one.
read_current() {
	current=
	if [[ $(readlink current) =~ ^"$STORE"/(${NAME_PATTERN}[.0-9a-f]+)$ ]]; then
		[ ! -d current ] || current=${BASH_REMATCH[1]}
	elif [[ -e current || -L current ]]; then
		refuse "$PWD/current is in the way; move it"
	fi
}

# is_unshared COPY: no other user can change its directories.
is_unshared() {
	[ -z "$(find "$1" -type d '(' ! -uid "$EUID" -o -perm /022 ')' -print -quit)" ]
}

# Removes old copies. It keeps the recent ones, in which readers may still be, and the
# one that `applied` names, which the service may still use.
remove_old() {
	local copy

	# Remove a basis that a failed transfer, or release 0.14.0, has left behind.
	if [[ -n $current && -d $STORE/basis ]] && is_unshared current/; then
		rm -rf "$STORE/basis"
	fi
	if ((${#recent[@]} > 1)) && [ -L current ] &&
		((EPOCHSECONDS - $(stat -c %Y current) > READER_GRACE)); then
		recent=("$current")
	fi
	recent=("${recent[@]:0:OLD_COPIES+1}")
	for copy in "$STORE"/*-*; do
		[[ $copy -ef current || $copy -ef $STORE/applied ||
			${recent[*]} == *"${copy##*/}"* ]] || rm -rf --one-file-system "$copy"
	done
}

# renew_basis COPY WORK: rebuilds $STORE/basis from the regular files of COPY. rsync
# follows symbolic links below --link-dest, so it must not get a copy that has any, or
# that other users can change. WORK is the path from COPY to $work.
renew_basis() {
	# With -l, the cp of uutils creates no parents, and applies the umask to the files.
	# Its -p would give the basis the owner and mode of COPY.
	rm -rf "$work/basis" && mkdir -m 700 "$work/basis" &&
		env -C "$1" find . -type d -exec env -C "$2/basis" mkdir -p {} + 2>/dev/null &&
		(umask 0 && env -C "$1" find . -type f -exec cp -l --parents -t "$2/basis" {} +) 2>/dev/null &&
		rm -rf "$STORE/basis" && mv "$work/basis" "$STORE" ||
		say "warning: cannot update $STORE/basis, so unchanged files may be fetched again"
}

# switch_to NAME: makes the received copy the current one.
switch_to() {
	local copy

	if is_unshared "$work/new"; then
		rm -rf "$STORE/basis"
	else
		renew_basis "$work/new" ..
	fi
	# The last mv has no -T, with which uutils refuses to replace a link to a
	# directory.
	copy=$1.$(listing "$work/new" | digest).$RANDOM && mv -T "$work/new" "$STORE/$copy" &&
		ln -s "$STORE/$copy" "$work/current" && sync -f . && mv -f "$work/current" . || return
	current=$copy is_due=true recent=("$copy" "${recent[@]}")
	sync .
}

run_command_if_due() {
	local status=0

	[[ $is_due == true && -n $current ]] || return 0
	if ((${#command[@]} > 0)); then
		(
			cd "$origin" 2>/dev/null || cd / || exit
			exec "${BOUND[@]}" timeout -k 5 "$COMMAND_LIMIT" "${command[@]}"
		) </dev/null 3>&- 4<&- 5>&- 9<&- &
		wait $! || status=$?
	fi
	case $status in
	0)
		is_due=false
		ln -sfT "$current" "$STORE/applied"
		[ ! -e failed ] || rm failed
		return
		;;
	124) say "the command took more than $COMMAND_LIMIT s, and will run again" ;;
	*) say "the command failed with status $status, and will run again" ;;
	esac
	: >failed
}

# ---- The mirror's connections -----------------------------------------

give_up() {
	say "$host: $*"
	return 1
}

# transfer NAME [OPTION]: fetches that copy into $work/new. The directory is emptied
# first, so rsync changes no file that is linked into another copy.
transfer() {
	local modes=Fug-s

	((EUID == 0)) || modes+=,u+r,Du+wx # To compare and to remove the copy.
	rm -rf "$work/new" && mkdir "$work/new" || return
	# rsync appends its host and its path to the ssh command, which makes the
	# request "mirror-pull NAME". The destination is ".", because rsync would enter
	# any other by its absolute path.
	"${BOUND[@]}" env -C "$work/new" rsync -rlptgoH --specials --numeric-ids --checksum \
		--chmod "$modes" --timeout "$ANSWER_LIMIT" --no-motd "${@:2}" \
		-e "${ssh[*]} -S ../ssh$$ -o ControlMaster=no $host" \
		--rsync-path "$1" mirror-pull::copy/ . >&5 2>&5 3>&- 4<&- &
	wait $!
}

# is_complete NAME: succeeds if $work/new has as many names and inodes as NAME says.
is_complete() {
	[[ $1 == *-"$(census "$work/new")"-* ]]
}

# pull NAME
pull() {
	if [[ -n $current && ! -d $STORE/basis ]] && is_unshared current/; then
		renew_basis current ../work
	fi
	if [ -d "$STORE/basis" ]; then
		# Reach the basis through descriptor 9, which is $STORE, because rsync
		# 3.4.3 and its backports cannot read below "..".
		transfer "$1" --link-dest /proc/self/fd/9/basis || return
		# --link-dest keeps equal files linked to each other, even if they no
		# longer are in the subtree. The counts then differ, so fetch again
		# without it.
		! is_complete "$1" || return 0
	fi
	transfer "$1" && is_complete "$1"
}

# Reports the symbolic links that leave the copy, when they have changed.
warn_of_links() {
	local LC_ALL=C links targets outside=() i

	mapfile -d '' links < <(find current/ -type l -print0)
	mapfile -d '' targets < <(find current/ -type l -exec realpath -mz {} +)
	for i in "${!targets[@]}"; do
		[[ ${targets[i]}/ == "$PWD/$STORE/$current"/* ]] || outside+=("${links[i]#current/}")
	done
	if [[ -n ${outside[*]} && ${outside[*]} != "$reported" ]]; then
		say "warning: links lead out of the subtree, to files that are not copied:" \
			"${outside[0]//[^ -~]/?} (${#outside[@]} in all)"
	fi
	reported=${outside[*]}
}

# all_hosts_serve SOURCE: succeeds if every host has offered this source. Only then does
# the mirror switch to it, so that a list that mixes clusters cannot make the copy
# alternate.
all_hosts_serve() {
	local other

	for other in "${hosts[@]}"; do
		[ "${source_of[$other]:-}" = "$1" ] || return
	done
}

# accept NAME: succeeds if the current copy then equals the offered one.
accept() {
	local source revision contents own_source own_revision own_contents

	read_current
	IFS=- read -r source revision contents <<<"$1"
	IFS=- read -r own_source own_revision own_contents <<<"${current%%.*}"
	source_of[$host]=$source
	if [ "$source" != "$own_source" ]; then
		[ -z "$current" ] || all_hosts_serve "$source" || give_up \
			"it serves another cluster or subtree; to follow that, list only hosts that do"
	elif [ "$contents" = "$own_contents" ]; then
		[[ $current != *."$(listing current/ | digest)".* ]] || return 0
		say "the copy was edited, and will be replaced"
	elif ((revision < own_revision)); then
		give_up "its revision $revision is older than this copy's, $own_revision"
	fi || return
	pull "$1" && switch_to "$1" || give_up "revision $revision could not be copied" || return
	say "revision $revision from $host"
	warn_of_links
}

# Asks the member for an offer, and sets $answer. After all hosts have failed, it
# ignores ANSWER_LIMIT, because a slow host is better than none.
ask() {
	local start=$SECONDS

	echo >&3 2>/dev/null # If ssh has ended, the read reports it.
	while ((SECONDS - start < ANSWER_LIMIT || failures >= ${#hosts[@]})); do
		read -r -n 200 -t "$SILENCE_LIMIT" -u 4 answer
		case $? in
		0) [ -z "$answer" ] || return 0 ;;
		1) return 1 ;; # ssh or the member has said why.
		*) break ;;
		esac
	done
	give_up "no answer for $((SECONDS - start)) s"
}

# Follows $host until that fails. Succeeds at the connection's time limit.
take_offers() {
	# `confirmed` gets the time of the question, not of the answer, which may have
	# waited in a buffer.
	while : >"$work/asked" && ask; do
		[ "$answer" != end ] || return 0
		[[ $answer =~ ^$NAME_PATTERN$ ]] ||
			give_up "unexpected output, perhaps from root's shell: $answer" || return
		accept "$answer" && mv -fT "$work/asked" confirmed || return
		failures=0
		run_command_if_due
		remove_old
	done
	return 1
}

# Descriptors 3 and 4 lead to and from the member, and 5 takes messages about it.
connect() {
	rm -rf "$work" && mkdir -m 700 "$work" && mkfifo "$work/to" "$work/from" || return
	exec 5> >(LC_ALL=C exec sed -uE "s/\r\$//; s/[^ -~]/?/g
		s/mirror-offers: .*not found/&; the key lacks its forced command/
		s|^(huffleraft-mirror: )?|huffleraft-mirror: $host: |" >&2 9<&-)
	"${BOUND[@]}" "${ssh[@]}" -S "$work/ssh$$" -o ControlMaster=yes "$host" mirror-offers \
		<"$work/to" >"$work/from" 2>&5 9<&- &
	exec 3>"$work/to" 4<"$work/from"
}

disconnect() {
	local job

	exec 3>&- 4<&- 5>&-
	for job in $(jobs -p); do
		kill "$job" && wait "$job"
	done 2>/dev/null
	rm -rf "$work"
}

# follow HOSTS DIRECTORY [-- COMMAND...]
follow() {
	local destination='[[:alnum:]_:][][:alnum:]_.:@%/+[-]*'

	[[ $1 =~ ^$destination(,$destination)*$ ]] ||
		refuse "'$1' is not a list of ssh destinations, such as root@one,root@two"
	IFS=, read -ra hosts <<<"$1"
	command=("${@:4}") origin=$PWD work=$STORE/work is_due=true failures=0 reported=
	ssh=(ssh -Tax -o ControlPersist=no -o BatchMode=yes
		-o ConnectTimeout=10 -o ServerAliveInterval=5 -o ServerAliveCountMax=3)
	declare -gA source_of=()
	need flock rsync setpriv ssh "${command[@]:0:1}"
	refuse_busybox env find flock rm sed setpriv
	enter_directory "$2"
	trap disconnect EXIT
	trap : PIPE
	while :; do
		for host in "${hosts[@]}"; do
			run_command_if_due
			remove_old
			source_of[$host]=
			connect && take_offers || ((++failures))
			disconnect
		done
		# Pause for a random time, because sshd drops clients if many connect at
		# once.
		sleep "$((RANDOM % (failures < RETRY_PAUSE ? failures + 1 : RETRY_PAUSE))).5" 9<&- &
		wait $!
	done
}

if [[ $# == 2 && $1 == serve && $2 != -* ]]; then
	serve "$2"
elif [[ $# == 4 && $1 == --session ]]; then
	session "${@:2}"
elif [[ ${1:-} == follow && ($# == 3 || ($# -gt 4 && $4 == --)) ]]; then
	follow "${@:2}"
elif [[ $* =~ ^(follow |serve )?(-h|--help)$ ]]; then
	usage
else
	usage >&2
	exit 2
fi
