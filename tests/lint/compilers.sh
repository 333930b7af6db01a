#!/bin/sh
#
# Checks which compilers meson.build accepts, and when warnings are errors.

. "$(dirname "$0")/lib.sh"

need_linter clang-22
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# configure COMPILER: configures a new build without the tests.
configure() {
	rm -rf "$work/build"
	CC=$1 tests/lib/configure.sh "$work/build" -Dauto_features=disabled >"$work/output" 2>&1
}

# refuses COMPILER VERSION
refuses() {
	if configure "$1"; then
		fail "$1 is accepted as version $2"
	elif ! grep -q "needs GCC 16 or Clang 22, and this is [a-z]* $2\..*release\.sh" "$work/output"; then
		fail "$1 as version $2: $(cat "$work/output")"
	fi
}
# Meson takes GCC's version from its macros, and Clang's from --version.
refuses 'gcc -U__GNUC__ -D__GNUC__=15' 15
cat >"$work/clang" <<-'END'
	#!/bin/sh
	[ "$1" != --version ] || exec echo clang version 21.1.0
	exec clang-22 "$@"
END
chmod +x "$work/clang"
refuses "$work/clang" 21

# builds_with COMPILER STRICT: checks that warnings are errors only if STRICT is true.
builds_with() {
	STRICT_TESTS=$2 configure "$1" || fail "$1 is refused: $(cat "$work/output")"
	found=false
	! grep -qe '-Werror ' "$work/build/build.ninja" || found=true
	[ "$found" = "$2" ] || fail "with $1 and STRICT_TESTS=$2, -Werror is $found"
}
builds_with "${CC:-cc}" false
builds_with clang-22 true
exit "$failed"
