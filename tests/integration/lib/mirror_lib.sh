# shellcheck shell=sh
# Helpers for tests of huffleraft-mirror; source after cluster_lib.sh and
# background_lib.sh. The host nI is node I, and follower NAME uses $WORK/NAME.

[ "$(id -u)" = 0 ] || skip_all "serving a mirror needs root"
command -v rsync >/dev/null || skip_all "rsync is not installed"

MIRROR_SOURCE=${top:-$(dirname "$0")/../../..}/fs/tools/mirror.sh
CACHE=$WORK/cache
BIN=$WORK/bin
mkdir "$BIN"
ln -s "$HUFFCTL" "$BIN/huffctl"
PATH=$BIN:$PATH

# install_mirror [CONSTANT=VALUE...]: installs the script in $BIN, with these values.
# Each member gets its own cache.
install_mirror() {
	cp "$MIRROR_SOURCE" "$BIN/new"
	for constant in "CACHE=$CACHE/\${MEMBER:-}" "$@"; do
		grep -q "^${constant%%=*}=" "$BIN/new" || exit 1
		sed -i "s,^${constant%%=*}=.*,$constant," "$BIN/new"
	done
	mv "$BIN/new" "$BIN/huffleraft-mirror"
}

# Installs a stand-in for ssh, whose hosts are defined by serves(). The script looks for a
# parent named sshd. If there is a file $WORK/before_pull, the next transfer first runs it.
imitate_ssh() {
	cat >"$BIN/ssh" <<-'END'
		#!/bin/sh
		while [ "${2#mirror-}" = "$2" ]; do shift; done
		exec sshd "$@"
	END
	cat >"$BIN/sshd" <<-'END'
		#!/bin/sh
		export MEMBER="$1"
		shift
		hook=${0%/*}/../before_pull
		if [ "$1" = mirror-pull ] && [ -e "$hook" ]; then sh "$hook" && rm "$hook"; fi
		SSH_ORIGINAL_COMMAND=$* huffleraft-mirror serve "$(cat "$0.$MEMBER")"
		exit
	END
	chmod +x "$BIN/ssh" "$BIN/sshd"
}

# serves HOST SUBTREE
serves() {
	echo "$2" >"$BIN/sshd.$1"
}

# start_sshd N: starts a server for each of N nodes, which serves its directory "web".
# Neither side reads the keys or the configuration of this machine.
start_sshd() {
	keys=$WORK/ssh
	port=$(free_port "$1")
	mkdir -p "$keys" /run/sshd
	ssh-keygen -q -t ed25519 -N '' -f "$keys/host" &&
		ssh-keygen -q -t ed25519 -N '' -f "$keys/key" || return 1
	echo "* $(cat "$keys/host.pub")" >"$keys/known"
	printf '%s\n' "HostName 127.0.0.1" "IdentityFile $keys/key" "IdentitiesOnly yes" \
		"IdentityAgent none" "UserKnownHostsFile $keys/known" \
		"GlobalKnownHostsFile /dev/null" >"$keys/config"
	printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"\n' "$keys/config" >"$BIN/ssh"
	chmod +x "$BIN/ssh"
	for i in $(seq "$1"); do
		printf 'Host n%s\nPort %s\n' "$i" $((port + i - 1)) >>"$keys/config"
		echo "restrict,command=\"huffleraft-mirror serve $WORK/m$i/web\"" \
			"$(cat "$keys/key.pub")" >"$keys/authorized$i"
		background "sshd$i" /usr/sbin/sshd -D -e -f /dev/null -h "$keys/host" \
			-o "ListenAddress 127.0.0.1:$((port + i - 1))" -o "PidFile none" \
			-o "AuthorizedKeysFile $keys/authorized$i" -o "StrictModes no" \
			-o "PermitRootLogin forced-commands-only" -o "AllowUsers root" \
			-o "SetEnv HOME=$keys MEMBER=n$i PATH=$BIN:/usr/bin:/bin"
		prints "sshd$i" listening || return 1
	done
}

# follow NAME HOSTS [-- COMMAND...]
follow() {
	follower=$1 hosts=$2
	shift 2
	background "$follower" huffleraft-mirror follow "$hosts" "$WORK/$follower" "$@"
}

unfollow() {
	ends_on "$1" TERM 143
}

# describe DIR: prints all that a copy must preserve.
describe() {
	in_shell sh 'cd "$1" && { find . -printf "%p %y %m %U %G %l\n"
		find . -type f -printf "%p %Ts\n" -exec cksum {} +; } | sort' "$1"
}

# equals NAME DIR
equals() {
	copy=$(describe "$WORK/$1/current" 2>&1) && [ "$copy" = "$(describe "$2")" ]
}

# reaches NAME DIR: waits until the follower's copy equals DIR.
reaches() {
	poll equals "$@" || ! tail "$WORK/$1.out"
}

# confirms NAME: waits for a confirmation that was requested from now on.
confirms() {
	touch "$WORK/now"
	poll env test "$WORK/$1/confirmed" -nt "$WORK/now" || ! tail "$WORK/$1.out"
}

has_empty_cache() {
	[ -z "$(find "$CACHE" -mindepth 3 2>&1)" ]
}
