# shellcheck shell=sh
# The machines of machine_lib.sh without a download; source after lib.sh.
#
# Each runs systemd from this machine's /usr, with an almost empty /etc, and has this
# build in /usr/local. Machines 1 to 4 are named one to four, as in the guides.

need_fuse
[ "$(id -u)" = 0 ] || skip_all "containers need root"
[ "$PPID" = 1 ] || skip_all "it changes the network, so it needs isolated.sh"
command -v systemd-nspawn >/dev/null || skip_all "systemd-nspawn is not installed"

DEBIAN=none
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
. "$SOURCE/tests/system/package/machine_lib.sh"

MACHINES="one two three four"

name_of() {
	echo "$MACHINES" | cut -d ' ' -f "$1"
}

number_of() {
	echo "$MACHINES" | tr ' ' '\n' | sed -n "/^$1\$/="
}

# install_build PREFIX
install_build() {
	install -D -t "$1/bin" "$HUFFLERAFT" "$HUFFCTL" &&
		install -D -m 644 -t "$1/lib/systemd/system" \
			"${HUFFCTL%/*}"/../packaging/systemd/huffleraft* ||
		return 1
	for helper in "$SOURCE"/packaging/systemd/*.sh; do
		install -D "$helper" "$1/libexec/huffleraft/$(basename "$helper" .sh)" || return 1
	done
}

# fill_root DIR NAME
fill_root() (
	cd "$1" && mkdir -p usr root backup etc/systemd/system &&
		ln -s usr/bin usr/sbin usr/lib usr/lib64 . &&
		cp -a --parents /etc/alternatives /etc/ssl/openssl.cnf . &&
		echo "$2" >etc/hostname && : >etc/machine-id &&
		ln -s /dev/null etc/systemd/system/getty.target &&
		mount --bind -o ro /usr usr && mount --bind "$WORK/local" usr/local
)

# new_machine I: boots machine I with a new disk.
new_machine() {
	[ -e "$WORK/local" ] || install_build "$WORK/local" || return 1
	[ -e "/run/netns/machine$1" ] || connect_machine "$1" || return 1
	mkdir -p "$WORK/root$1" && mount -t tmpfs -o mode=755,size=4G tmpfs "$WORK/root$1" &&
		track_mount "$WORK/root$1" && fill_root "$WORK/root$1" "$(name_of "$1")" &&
		boot_machine "$1"
}

# lose_machine I: cuts its power, and discards its disk.
lose_machine() {
	end_machine "$1" KILL && umount -l "$WORK/root$1"
}

# ---- Transcripts ------------------------------------------------------

# Puts "..." for the figures that differ between runs, besides those that transcript.py
# knows. The last rule is for output that it would take for a command.
hide_figures() {
	sed -E 's/\<(index|entry|entries (1|up) to|term|applied:|process|quota:|only) [0-9]+/\1 .../g
		s/(fingerprint|huffleraft1\.) ?[[:alnum:]]+/\1.../
		s/(flock +all +[a-z]+ +)[0-9]+/\1.../
		s/[0-9]{8}T[0-9]{6}Z-.*\.snap/....snap/
		s/expires on .* UTC/expires on ... UTC/
		s/\.[0-9]{3}Z/...Z/
		s/ [0-9]+\.[0-9]+(s| hours|\.[0-9]+ )/ .../g
		s/^# /... /'
}

# prints I COMMAND EXPECTED
prints() {
	printf '```console\n# %s\n%s\n```\n' "$2" "$3" | sed -E 's/\.{4,}/.../g' >"$WORK/root$1/step.md" &&
		on "$1" python3 - /step.md <"$SOURCE/tests/integration/lib/transcript.py" >"$WORK/printed"
}

invitation() {
	on 1 huffctl invite 2>/dev/null | cut -d ' ' -f 2
}

# shows HEADING [N]: runs each command of that transcript on the machine in its prompt, and
# expects the output below it. Commands that report a state are repeated until it is reached.
shows() {
	documented "$@" >"$WORK/transcript" && steps=$(grep -cE '^[a-z]+# ' "$WORK/transcript") || return 1
	for step in $(seq "$steps"); do
		awk -v step="$step" '/^[a-z]+# / { n++ } n == step' "$WORK/transcript" >"$WORK/step"
		read -r prompt typed <"$WORK/step"
		repeat=
		case $typed in
		*INVITATION*) typed=${typed%INVITATION*}$(invitation)${typed#*INVITATION} ;;
		*status* | *doctor* | *.health | *.members | *"member list"* | *locks | curl* | journalctl*)
			repeat=poll
			;;
		esac
		$repeat prints "$(number_of "${prompt%#}")" "$typed" "$(sed 1d "$WORK/step" | hide_figures)" || {
			cat "$WORK/printed"
			return 1
		}
	done
}
