# shellcheck shell=sh
# Downloads packages of any Debian release into the current directory, without
# touching this machine's package lists.

# private_apt COMMAND ARGUMENT...: runs apt-get or apt-cache on the private
# package lists. Call use_release first. APT_ARCH selects another architecture.
private_apt() {
	command=$1
	shift
	[ -z "${APT_ARCH:-}" ] ||
		set -- -o "APT::Architecture=$APT_ARCH" -o "APT::Architectures=$APT_ARCH" "$@"
	"$command" -o "Dir::Etc::SourceList=$PWD/sources.list" \
		-o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists" \
		-o Dir::State::Status=/dev/null -o "Dir::Cache=$PWD" \
		-o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)" \
		-o Debug::NoLocking=true "$@"
}

# own_mirrors LABEL: prints the addresses from which this machine gets the archive
# with that label. A source "mirror+file:" stands for the addresses in its file.
own_mirrors() {
	apt-get indextargets 'Created-By: Packages' "Label: $1" --format '$(REPO_URI)' |
		uniq | while read -r uri; do
		case $uri in
		mirror+file:*) cut -f 1 "$(echo "$uri" | sed 's/^[^:]*://; s,/$,,')" ;;
		*) echo "$uri" ;;
		esac
	done | sed -nE '\,^https?://,p'
}

# mirror_with RELEASE: prints the first address of standard input that has RELEASE.
mirror_with() (
	probe=$(mktemp -d)
	trap 'rm -rf "$probe"' EXIT
	# shellcheck disable=SC2013 # Reads all, so that the writer gets no SIGPIPE.
	for uri in $(cat); do
		if /usr/lib/apt/apt-helper -o "APT::Sandbox::User=$(id -un)" download-file \
			"${uri%/}/dists/$1/Release" "$probe/Release" >/dev/null 2>&1; then
			echo "$uri"
			exit
		fi
	done
	echo "$0: no mirror of this machine has Debian $1" >&2
	exit 1
)

# own_mirror RELEASE: prints the address of a mirror of this machine that has it.
own_mirror() {
	own_mirrors Debian | mirror_with "$1"
}

# add_suite MIRROR SUITE
add_suite() {
	keyring=/usr/share/keyrings/debian-archive-keyring.gpg
	echo "deb [signed-by=$keyring] $1 $2 main" >>sources.list
	mkdir -p lists/partial archives/partial
	private_apt apt-get -qq update
}

# use_release RELEASE: fetches the release's package lists from that mirror.
use_release() {
	mirror=$(own_mirror "$1") || return 1
	: >sources.list
	add_suite "$mirror" "$1"
}

# add_security RELEASE: also fetches the lists of the release's security updates.
add_security() {
	mirror=$(own_mirrors Debian-Security | mirror_with "$1-security") || return 1
	add_suite "$mirror" "$1-security"
}
