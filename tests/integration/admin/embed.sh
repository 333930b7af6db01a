#!/bin/sh
#
# Installs the library, finds it with pkg-config, and builds and runs a program
# against it.
#
# Environment: BUILD is the build directory.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

: "${BUILD:?run the tests with meson test}"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
CALL_LIMIT=100
for tool in pkg-config meson; do
	command -v "$tool" >"$OUTPUT" || skip_all "$tool is missing"
done
# A sanitized library needs the sanitizer's runtime, which its .pc file omits.
[ -z "$SANITIZER" ] || skip_all "pkg-config knows of no sanitizers"

# Everything is already built, so this only copies files.
installs() {
	DESTDIR=$WORK/root limit meson install -C "$BUILD" --no-rebuild --quiet
}

# config OPTION...: runs pkg-config for the installation below $WORK/root.
config() {
	PKG_CONFIG_PATH=$(dirname "$PC") \
		pkg-config --define-variable=prefix="$WORK/root$PREFIX" "$@" \
		huffleraft
}

# Builds the example outside the source tree, against the installation alone.
builds() {
	cp "$SOURCE/examples/five_nodes.c" "$WORK/program.c"
	# shellcheck disable=SC2046 # A list of words.
	(cd "$WORK" && limit cc -Wall -Wextra -Werror -o program program.c \
		$(config --cflags --libs))
}

FIRST=$(free_port 10)
runs() {
	mkdir -p "$WORK/data"
	limit "$WORK/program" "$WORK/data" "$((FIRST + 1))" "$FIRST" \
		"$((FIRST + 9))" "$((FIRST + 4))" "$((FIRST + 6))"
}

compiles_as_cxx() {
	printf '#include <huffleraft.h>\nint main() { return !huffle_open; }\n' \
		>"$WORK/program.cc"
	# shellcheck disable=SC2046 # A list of words.
	limit c++ -fsyntax-only $(config --cflags) "$WORK/program.cc"
}

check "it is installed" installs
PC=$(find "$WORK/root" -name huffleraft.pc)
check "the pkg-config file is installed" test -f "${PC:-none}"
PREFIX=$(sed -n 's/^prefix=//p' "$PC")
check "the header is installed" test -f "$WORK/root$PREFIX/include/huffleraft.h"
check "the manuals are installed" \
	test -n "$(find "$WORK/root" -name 'huffleraft.8*')"
check "pkg-config reports the version" is \
	"$(sed -n 's/^Version: //p' "$PC")" config --modversion
check "a program is built against it" builds
check "it runs" runs
cp "$OUTPUT" "$WORK/printed"
check "five nodes agree" grep -qxF "n5: get name = huffleraft" "$WORK/printed"
if command -v c++ >"$WORK/cxx"; then
	check "the header compiles as C++" compiles_as_cxx
fi

finish
