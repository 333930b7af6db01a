#!/bin/sh
#
# Tests what .ci/install does on each distribution. It runs with an /etc of its own,
# on a machine that seems to have no libraries, and its apt only prints the commands.

. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sources=$work/etc/apt/sources.list.d

mkdir -p "$work/bin" "$sources"
sed "s,/etc/,$work/etc/,; s/has debootstrap/false/" .ci/install >"$work/install"
cat >"$work/bin/fake" <<'END'
#!/bin/sh
case "${0##*/} $*" in
'sudo --prompt'*) shift && exec sudo "$@" ;;
sudo*) [ -z "$NO_SUDO" ] && exec "$@" ;;
'id -u') echo 1000 ;;
'getconf LONG_BIT') echo "${BITS:-64}" ;;
dpkg-query*) [ -n "$ABSENT" ] && [ "$4" != "$ABSENT" ] && echo '0.22.1-1 installed' ;;
'apt-get install'*--print-uris*)
	printf '%s\n' 'The following NEW packages will be installed:' '  new' \
		'The following packages will be upgraded:' '  old' 'After this operation, 1 MB'
	;;
'apt-cache madison'*) [ -z "$RAFT" ] || echo "libraft-dev | $RAFT-1 | mirror" ;;
'apt-cache show'*) [ -n "$RAFT" ] && echo "Version: 4:${APT_GCC:-16}.1.0-1" ;;
'apt-get indextargets --format'*) printf 'bookworm main %s\n' cdrom:disc mirror ;;
'apt-get install'* | 'dnf install'*) echo "${0##*/} $*" && find "$SOURCES" -type f -exec cat {} + ;;
'apt-get update'*)
	[ "$BAD_SOURCES" = all ] || echo 'Hit:1 mirror'
	[ -z "$BAD_SOURCES" ] || { echo 'E: no Release file' && exit 100; }
	[ "$RAFT" = 0.22.1 ] || [ -z "$(ls "$SOURCES")" ]
	;;
*) exit 1 ;;
esac
END
chmod +x "$work/bin/fake"
for program in apt-cache apt-get dnf dpkg-query getconf id pkg-config sudo; do
	ln -s fake "$work/bin/$program"
done

# expect STATUS PATTERN RAFT LINE...: runs it where apt offers that version of
# libraft, and /etc/os-release has these lines.
expect() {
	expected=$1 pattern=$2 raft=$3
	shift 3
	printf '%s\n' "$@" >"$work/etc/os-release"
	rm -f "$sources"/*
	status=0
	RAFT=$raft SOURCES=$sources PATH=$work/bin:$PATH bash "$work/install" "${group:-}" \
		>"$work/output" 2>&1 || status=$?
	if [ "$status" != "$expected" ] || ! grep -qE -- "$pattern" "$work/output"; then
		cat "$work/output"
		fail "$*: status $status; expected $expected and '$pattern'"
	fi
}

expect 0 'downgrades libraft-dev=0.22.1' 0.22.1 ID=debian VERSION_CODENAME=forky
expect 0 'install .* librocksdb-dev' 0.22.1 ID=ubuntu ID_LIKE=debian
expect 0 'install .* librocksdb-dev' 0.22.1 ID=linuxmint ID_LIKE=ubuntu
expect 0 '-t bookworm-backports libraft-dev' 0.22.1 ID=debian VERSION_CODENAME=bookworm
grep -qx 'URIs: mirror' "$work/output" || fail "the backports come from another mirror"
[ -z "$(ls "$sources")" ] || fail "the source of the backports is left behind"
expect 3 'apt offers no libraft' 0.15.0 ID=debian VERSION_CODENAME=bookworm
[ -z "$(ls "$sources")" ] || fail "a source that does not work is left behind"
expect 3 'MISSING +libraft' 0.18.1 ID=ubuntu ID_LIKE=debian
! grep 'apt-get install' "$work/output" || fail "packages are installed in vain"
expect 3 '^ +sudo dnf install .* raft-devel' none ID=fedora
expect 3 '^ +sudo pacman .* raft ' none ID=manjaro ID_LIKE=arch
expect 3 packaging/release.sh none ID=rocky 'ID_LIKE="rhel centos fedora"'
! grep dnf "$work/output" || fail "RHEL gets the packages of Fedora"

# with_compiler GCC CLANG COMMAND...: runs it with a compiler that claims these versions.
with_compiler() {
	export CC="cc -U__GNUC__ -U__clang_major__ -D__GNUC__=$1 -D__clang_major__=$2"
	shift 2
	"$@"
	CC=$own_cc
}

own_cc=${CC:-cc}
export APT_GCC=15
for release in bookworm trixie; do
	with_compiler 15 0 expect 3 'MISSING +GCC >= 16' 0.22.1 ID=debian VERSION_CODENAME=$release
	! grep -E 'apt-get install|Adding' "$work/output" || fail "$release is changed in vain"
done
with_compiler 4 21 expect 3 "apt's gcc is older" 0.22.1 ID=debian
with_compiler 4 22 expect 0 'install .* librocksdb-dev' 0.22.1 ID=debian
with_compiler 16 0 expect 0 'install .* librocksdb-dev' 0.22.1 ID=debian
ABSENT=nothing with_compiler 15 0 expect 3 "apt's gcc is older" 0.22.1 ID=debian
with_compiler 15 0 expect 1 'apt cannot fetch its package lists' '' ID=debian
unset APT_GCC
with_compiler 15 0 expect 0 '^apt-get install .* -qq gcc g\+\+ .* util-linux$' 0.22.1 ID=debian
ABSENT=nothing with_compiler 15 0 expect 0 '^apt-get install .* -qq gcc$' 0.22.1 ID=debian

export BITS=32
expect 1 'needs a 64-bit system' 0.22.1 ID=raspbian ID_LIKE=debian
! grep apt-get "$work/output" || fail "packages are installed on a 32-bit system"
unset BITS

export BAD_SOURCES=one
expect 0 'install .* librocksdb-dev' 0.22.1 ID=debian
expect 0 '-t bookworm-backports libraft-dev' 0.22.1 ID=debian VERSION_CODENAME=bookworm
[ "$(grep -c '^ *Warning: ' "$work/output")" = 1 ] ||
	fail "a bad source does not get one warning"
group=fallback expect 0 '^apt-get install .* debootstrap' 0.18.1 ID=ubuntu ID_LIKE=debian
group=''
expect 1 'apt cannot fetch its package lists' '' ID=debian # The main source is the bad one.
BAD_SOURCES=all
expect 1 '^E: no Release file' 0.15.0 ID=debian VERSION_CODENAME=bookworm
expect 3 'apt offers no libraft' 0.18.1 ID=ubuntu ID_LIKE=debian # The fallback may be ready.
unset BAD_SOURCES
expect 1 'apt cannot fetch its package lists' '' ID=debian # Offline, apt-get update only warns.

export ABSENT=strace
group=tests
expect 0 '^apt-get install .* -qq strace$' 0.22.1 ID=debian
printf '%s\n' 'Running apt-get install strace' 'The following packages will be upgraded:' old \
	'After this operation, 1 MB' >"$work/expected"
sed 's/^ *//; 4q' "$work/output" | diff "$work/expected" - || fail "the changes are not listed first"
export NO_SUDO=true
expect 1 'run as root: .*install tests$' 0.22.1 ID=debian
rm "$work/bin/pkg-config" # From here on the machine has the libraries.
expect 0 'because that needs root' 0.22.1 ID=debian
unset ABSENT NO_SUDO

group=fallback
expect 0 '^apt-get install .* debootstrap gpgv fuse3$' 0.18.1 ID=ubuntu ID_LIKE=debian
expect 0 '^dnf install -y debootstrap' none ID=rocky 'ID_LIKE="rhel centos fedora"'
ln -sf /bin/false "$work/bin/dnf"
expect 1 'dnf install epel-release' none ID=rocky 'ID_LIKE="rhel centos fedora"'
exit "$failed"
