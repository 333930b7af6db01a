#!/bin/sh
#
# Runs the transcripts of some guides as printed, and compares their output. Each
# gets a new cluster of one node on /mnt/kv; the tutorial creates its own. text_of adds
# transcripts for what a guide only describes.
#
# Usage: guides.sh GUIDE...      GUIDE: a name that text_of knows

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"
. "$(dirname "$0")/../lib/cover_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /mnt and /etc need root"
[ "$PPID" = 1 ] || skip_all "it changes /mnt and /etc, so it needs isolated.sh"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
PATH=$(dirname "$HUFFCTL"):$PATH:/usr/sbin:/sbin
MNT=/mnt/kv

# The guides add accounts, and mount on /mnt/kv.
make_private() {
	cp -a /etc "$WORK/etc" && mount --bind "$WORK/etc" /etc &&
		cover_directory /mnt && mkdir "$MNT"
}

# The guide's steps that are no transcript. All its hosts are this node.
set_up_mirror() {
	install_mirror "CACHE=$CACHE" && start_sshd 1 && cover_directory /srv &&
		sed -i 's/^Host n1$/Host one two three/' "$WORK/ssh/config" &&
		documented "Set up a mirror" |
		sed "s,ssh-ed25519.*,$(cat "$WORK/ssh/key.pub")," >"$WORK/ssh/authorized1"
}

# section PAGE HEADING: prints a second-level section with its subsections.
section() {
	awk -v heading="## $2" '/^## / { inside = $0 == heading } inside' "$DOCS/$1"
}

# adding_before HEADING PAGE: prints the page, with the transcript on standard input
# before that section.
adding_before() {
	grep -qx "## $1" "$DOCS/$2" && sed "/^## $1\$/,\$d" "$DOCS/$2" &&
		printf '```console\n%s\n```\n' "$(cat)" && sed -n "/^## $1\$/,\$p" "$DOCS/$2"
}

text_of() {
	case $1 in
	history)
		adding_before "See what changed" use/history.md <<-'END'
			# huffctl log --summary --until 9 /mnt/kv
			9     2026-12-26T09:31:43  n1  root      1 modified: cert
			6..8  2026-12-26T09:31:40  n1  root      3 deleted in demo: hosts, config
			2..5  2026-12-26T09:31:37  n1  root      4 created in .: cert, demo
		END
		;;
	tutorial) cat "$DOCS/tutorial.md" ;;
	owners)
		section operate/security.md "Owners and service accounts" && cat <<-'END'
			```console
			# runuser -u app -- sh -c 'echo secret >/mnt/kv/app/password'
			# runuser -u nobody -- cat /mnt/kv/app/password
			cat: /mnt/kv/app/password: Permission denied
			# chown root:app /mnt/kv/app /mnt/kv/app/password
			# chmod 640 /mnt/kv/app/password
			# runuser -u app -- cat /mnt/kv/app/password
			secret
			```
		END
		;;
	transactions) section use/transactions.md Transactions ;;
	expiry)
		section use/transactions.md "Expiring files" && cat <<-'END'
			```console
			# setfattr -n user.huffleraft.ttl -v 1m30s web2
			# getfattr --only-values -n user.huffleraft.ttl web2
			90s
			# setfattr -x user.huffleraft.ttl web2
			# setfattr -n user.huffleraft.ephemeral web2
			# getfattr --only-values -n user.huffleraft.ephemeral web2
			1
			```
		END
		;;
	service)
		adding_before "Limit the wait" use/lock.md <<-'END'
			# huffctl lock /mnt/kv/scheduler.lock -- sh -c 'echo held; exec sleep 600' &
			held
			# huffctl locks
			STATE  TYPE       KIND   RANGE  NODE  PID  UID  FILE
			holds  exclusive  flock  all    n1    ...  0    scheduler.lock
			# huffctl lock --no-wait /mnt/kv/scheduler.lock -- date; echo $?
			huffctl: /mnt/kv/scheduler.lock: another program holds the lock; see huffctl locks
			75
			# huffctl lock --timeout 2s --busy-status 0 /mnt/kv/scheduler.lock -- date; echo $?
			0
			# kill $!
		END
		;;
	watching)
		adding_before inotify use/watching.md <<-'END'
			# cat .revision
			7
			# exec 3<>.watch
			# echo "from $next" >&3
			# read -r revision op path <&3; echo "$op $path"
			create demo/config.new
			# exec 3<&-
		END
		;;
	*) cat "$DOCS/use/$1.md" ;;
	esac
}

follows() {
	text_of "$1" >"$WORK/guide" &&
		(cd "$WORK" && limit env TMPDIR="$WORK" "$SOURCE/tests/integration/lib/transcript.py" guide)
}

must "the test has its own /mnt and /etc" make_private
for guide; do
	DATA=$WORK/$guide.data
	[ "$guide" = tutorial ] || must "a new node starts" start_node
	if [ "$guide" = mirror ]; then
		. "$(dirname "$0")/../lib/mirror_lib.sh"
		must "the node serves the mirror's key" set_up_mirror
	fi
	check "the transcripts of the guide '$guide' print what it shows" follows "$guide"
	[ "$guide" = tutorial ] || must "the node stops" stop_node
done

finish
