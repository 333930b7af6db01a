#!/bin/sh
#
# The library as others get it: installed somewhere, found by pkg-config, a
# program built against it and run.
#
# Environment: BUILD  the build directory

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

: "${BUILD:?run the stories with meson test}"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
CALL_LIMIT=100
for tool in pkg-config meson; do
	command -v "$tool" >"$OUTPUT" || skip_all "$tool is missing"
done
# What the library was built with has to be linked, too.
[ -z "$SANITIZER" ] || skip_all "pkg-config knows of no sanitizers"

# Everything was built already; this only copies.
installs() {
	DESTDIR=$WORK/root limit meson install -C "$BUILD" --no-rebuild --quiet
}

# config OPTION...: as if $WORK/root were not in the way.
config() {
	PKG_CONFIG_PATH=$(dirname "$PC") \
		pkg-config --define-variable=prefix="$WORK/root$PREFIX" "$@" \
		huffleraft
}

# With nothing of the source tree but the program itself.
builds() {
	cp "$SOURCE/examples/five_nodes.c" "$WORK/program.c"
	# shellcheck disable=SC2046 # Words.
	(cd "$WORK" && limit cc -Wall -Wextra -Werror -o program program.c \
		$(config --cflags --libs))
}

FIRST=$(free_port 10)
runs() {
	mkdir -p "$WORK/data"
	limit "$WORK/program" "$WORK/data" "$((FIRST + 1))" "$FIRST" \
		"$((FIRST + 9))" "$((FIRST + 4))" "$((FIRST + 6))"
}

cxx_takes_it() {
	printf '#include <huffleraft.h>\nint main() { return !huffle_open; }\n' \
		>"$WORK/program.cc"
	# shellcheck disable=SC2046 # Words.
	limit c++ -fsyntax-only $(config --cflags) "$WORK/program.cc"
}

check "it is installed" installs
PC=$(find "$WORK/root" -name huffleraft.pc)
check "with a file for pkg-config" test -f "${PC:-none}"
PREFIX=$(sed -n 's/^prefix=//p' "$PC")
check "and a header" test -f "$WORK/root$PREFIX/include/huffleraft.h"
check "and the manuals" test -n "$(find "$WORK/root" -name 'huffleraft.8*')"
check "pkg-config says the version" is \
	"$(sed -n 's/^Version: //p' "$PC")" config --modversion
check "a program is built against it" builds
check "it runs" runs
cp "$OUTPUT" "$WORK/printed"
check "five nodes agree" grep -qxF "n5: get name = huffleraft" "$WORK/printed"
if command -v c++ >"$WORK/cxx"; then
	check "C++ takes the header" cxx_takes_it
fi

finish
