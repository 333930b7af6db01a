#!/bin/sh
#
# A check that finds nothing to look at fails, and so does one whose tool cannot
# do its work: both would be content with anything.

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# All that look at the sources; the others are given programs, or this one.
checks=$(grep -l '^\. .*/lib\.sh"$' tests/lint/*.sh | xargs -n 1 basename |
	grep -vxE 'counts\.sh|empty\.sh|runs\.sh' | need_some "checks")

# must_fail TEXT COMMAND...
must_fail() {
	text=$1
	shift
	if "$@" >"$work/said" 2>&1; then
		fail "$text: it succeeded: $*"
	fi
}

# A tree with the checks and nothing else.
mkdir "$work/empty"
for dir in .ci cluster docs examples fs store tests/lint; do
	mkdir -p "$work/empty/$dir"
done
cp tests/lint/*.sh "$work/empty/tests/lint"
for check in $checks; do
	must_fail "of no sources" "$work/empty/tests/lint/$check" "$work"
	# (Its own self-test needs the tree.)
	[ "$check" = includes.sh ] || grep -q 'no files:' "$work/said" ||
		fail "$check: $(cat "$work/said")"
done

# In this tree, with a grep that cannot read the files.
mkdir "$work/bin"
cat >"$work/bin/grep" <<-END
	#!/bin/sh
	[ "\$1" != -nH ] || exit 2
	exec $(command -v grep) "\$@"
END
chmod +x "$work/bin/grep"
must_fail "with a grep that fails" env PATH="$work/bin:$PATH" \
	tests/lint/words.sh
exit "$failed"
