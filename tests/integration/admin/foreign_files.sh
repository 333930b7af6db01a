#!/bin/sh
#
# Checks that the daemon and huffctl keep a user's files whose names resemble theirs.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

M1=$(mount_of 1)
DATA=$WORK/n1/node.data
FOREIGN="db-0 db-01 db-20261228 upload.tmp"

# keeps_foreign COMMAND...: runs the command with a user's directories in $DATA.
keeps_foreign() {
	for name in $FOREIGN; do
		mkdir -p "$DATA/$name" && echo mine >"$DATA/$name/file" || return 1
	done
	"$@" || return 1
	for name in $FOREIGN; do
		holds "$DATA/$name/file" mine || return 1
	done
}

# keeps FILE COMMAND...
keeps() {
	kept=$1
	shift
	limit touch -d '1 hour ago' "$kept" && "$@" && limit ls "$kept"
}

recover() {
	limit "$HUFFCTL" recover --yes --data-dir "$DATA"
}

must "a node starts" init_node 1
mkdir "$DATA/db-2" "$DATA/stand-in.tmp"
check "a reload keeps foreign directories" keeps_foreign limit "$HUFFCTL" reload --mount "$M1"
check "a reload removes the node's leftovers" is "" find "$DATA" -name db-2 -o -name stand-in.tmp

mkdir -p "$(mount_of 2)"
track_mount "$MNT"
check "join keeps a draft of the configuration" \
	keeps "$WORK/n2/node.conf.tmp" join_node 2 --mount "$MNT"
mv "$WORK/n2/node.token" "$WORK/secret"
sed -i "s,n2/node.token$,secret,; s,n2/node.log$,other.log," "$WORK/n2/node.conf"
check "leave keeps a token in another directory" keeps "$WORK/secret" poll leave 2
check "leave keeps default paths that the node does not use" ls "$WORK/n2/node.log" "$(mount_of 2)"

check "the first node stops" stop_daemon "$DATA"
check "recover keeps foreign directories" keeps_foreign eval 'recover && recover'
check "leave keeps foreign directories" keeps_foreign leave 1 --force
check "leave deletes all of the node's data" is "$FOREIGN" in_shell sh 'cd "$1" && echo *' "$DATA"

DATA=$WORK/n3/node.data
NESTED="db-2/copy/notes db-2/notes.log db-2/old/LOG log/20261228.log log/app.log log/log-1 log/old/spare quarantine/mail"

# create PATH...: creates empty files in $DATA.
create() {
	for name; do
		install -D /dev/null "$DATA/$name" || return 1
	done
}

must "another cluster starts" init_node 3
must "its node stops" stop_daemon "$DATA"
check "recover keeps a foreign file beside the Raft log" keeps "$DATA/log/app.log" recover
check "the recovered node starts beside that file" join_node 3
must "the recovered node stops" stop_daemon "$DATA"
# shellcheck disable=SC2086 # A list of words.
must "foreign files and a crash's leftovers are added" create $NESTED log/spare.tmp \
	db-2/copy/000009.sst db-2/copy.tmp/CURRENT db-3/000001.dbtmp stand-in.tmp/LOG.old.17
check "leave reports foreign files below the node's directories" \
	exits_with 0 "holds other files" leave 3 --force
check "leave keeps exactly the foreign files below the node's directories" is "$NESTED" \
	in_shell sh 'find "$1" \( -type f -o -empty \) -printf "%P\n" | LC_ALL=C sort | xargs' "$DATA"

finish
