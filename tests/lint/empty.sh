#!/bin/sh
#
# Tests the lints themselves. A lint must fail if it finds no files or if its
# tool fails, because it would otherwise pass on any tree.

. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Select the lints that read the sources. The others take programs as arguments
# or test scripts, as this one does.
checks=$(grep -l '^\. .*/lib\.sh"$' tests/lint/*.sh | xargs -n 1 basename |
	grep -vxE 'compilers\.sh|counts\.sh|empty\.sh|install\.sh|mirrors\.sh|runs\.sh|toolchains\.sh' |
	need_some "checks")

# must_fail TEXT COMMAND...: records a failure if the command succeeds.
must_fail() {
	text=$1
	shift
	if "$@" >"$work/output" 2>&1; then
		fail "$text: it succeeded: $*"
	fi
}

# Run each lint in a tree that has no sources.
mkdir "$work/empty"
for dir in .ci cluster docs examples fs packaging store tests/lint; do
	mkdir -p "$work/empty/$dir"
done
cp tests/lint/*.sh "$work/empty/tests/lint"
for check in $checks; do
	must_fail "without sources" "$work/empty/tests/lint/$check" "$work"
	# includes.sh fails earlier, in its self-test, which needs the sources.
	[ "$check" = includes.sh ] || grep -q 'no files:' "$work/output" ||
		fail "$check: $(cat "$work/output")"
done

# Run a lint in the real tree, with a grep that fails.
mkdir "$work/bin"
cat >"$work/bin/grep" <<-END
	#!/bin/sh
	[ "\$1" != -nH ] || exit 2
	exec $(command -v grep) "\$@"
END
chmod +x "$work/bin/grep"
must_fail "with a grep that fails" env PATH="$work/bin:$PATH" \
	tests/lint/words.sh

# A tree at a place like /app may name that place, but no home directory.
(cd "$work/empty" && touch .ci/a docs/a.1 fs/a.c fs/a.h fs/a.py fs/meson.build packaging/a)
echo "$work/empty/config" >"$work/empty/docs/a.md"
"$work/empty/tests/lint/words.sh" || fail "words.sh depends on the place of the tree"
printf '/%s/me/config\n' home >"$work/empty/docs/a.md"
must_fail "with a home directory" "$work/empty/tests/lint/words.sh"

# ends_with STATUS LINT LINTER VERSION: runs a lint whose linter has a finding.
ends_with() {
	printf '#!/bin/sh\necho "version: %s"\nexit 1\n' "$4" >"$work/bin/$3"
	chmod +x "$work/bin/$3"
	status=0
	PATH=$work/bin:$PATH "tests/lint/$2" >"$work/output" || status=$?
	[ "$status" = "$1" ] || fail "$3 $4: status $status, not $1"
}
ends_with 1 format.sh clang-format-22 22.1.0
ends_with 1 shell.sh shellcheck 0.9.0
ends_with 77 shell.sh shellcheck 0.10.9
exit "$failed"
