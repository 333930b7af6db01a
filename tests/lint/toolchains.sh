#!/bin/sh
#
# Tests cluster/hide_symbols.sh on a small library, with other compilers and linkers.

. "$(dirname "$0")/lib.sh"

need_linter clang-22
need_linter ld.lld-22
hide=$PWD/cluster/hide_symbols.sh
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit

echo 'int internal(void) { return 0; }' >a.c
echo 'int internal(void); __attribute__((visibility("default")))
int exported(void) { return internal(); }' >b.c
echo 'int exported(void); int main(void) { return exported(); }' >main.c

# expect SYMBOLS OBJCOPY FLAG COMPILER...: as in a build, only the objects get the flag.
expect() {
	symbols=$1 objcopy=$2 flag=$3
	shift 3
	rm -f ./*.a
	"$1" "$flag" -fvisibility=hidden -c a.c b.c && ar rcsT in.a a.o b.o &&
		"$hide" in.a out.a "$objcopy" ar "$@" && rm a.o b.o &&
		cc main.c out.a && ./a.out &&
		[ "$(nm --extern-only --defined-only -j out.a | xargs)" = "$symbols" ] && return
	fail "with $* $flag, the library does not work with only these symbols: $symbols"
}

expect exported objcopy -flto gcc -flinker-output=nolto-rel
expect exported objcopy -flto clang-22
expect exported objcopy -O2 gcc -fuse-ld=gold
expect exported objcopy -flto clang-22 -fuse-ld=lld
expect 'internal exported' false -O2 gcc
exit "$failed"
