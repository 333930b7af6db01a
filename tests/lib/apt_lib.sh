# shellcheck shell=sh
# Downloads packages of any Debian release into the current directory, without
# touching this machine's package lists.

# private_apt COMMAND ARGUMENT...: runs apt-get or apt-cache on the private
# package lists. Call use_release first.
private_apt() {
	command=$1
	shift
	"$command" -o "Dir::Etc::SourceList=$PWD/sources.list" \
		-o Dir::Etc::SourceParts=- -o "Dir::State::Lists=$PWD/lists" \
		-o Dir::State::Status=/dev/null -o "Dir::Cache=$PWD" \
		-o Acquire::Languages=none -o "APT::Sandbox::User=$(id -un)" \
		-o Debug::NoLocking=true "$@"
}

# Prints the address of the Debian mirror that this machine uses.
own_mirror() {
	own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	apt-get indextargets 'Created-By: Packages' \
		--format '$(RELEASE) $(COMPONENT) $(REPO_URI)' |
		awk -v own="$own" '$1 == own && $2 == "main" && !n++ { print $3 }' |
		grep . || {
		echo "$0: no source for Debian $own is configured" >&2
		return 1
	}
}

# use_release RELEASE: fetches the release's package lists from that mirror.
use_release() {
	mirror=$(own_mirror) || return 1
	keyring=/usr/share/keyrings/debian-archive-keyring.gpg
	echo "deb [signed-by=$keyring] $mirror $1 main" >sources.list
	mkdir -p lists/partial archives/partial
	private_apt apt-get -qq update
}
