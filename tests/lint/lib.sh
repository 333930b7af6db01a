# shellcheck shell=sh
# For the checks of the sources. Each runs in the root of the tree and fails
# when it finds nothing to look at.

set -eu

# Of a checkout or of an unpacked release; never what was built.
top=$(cd "$(dirname "$0")/../.." && pwd)
cd "$top"

# list PATTERN...: files whose names match one of these; there must be some for
# each. To be used as files=$(list ...): elsewhere, in a pipe or as the words of
# a for, the shell would go on after it has failed.
list() {
	for pattern; do
		find .ci cluster docs examples fs store tests -type f \
			-name "$pattern" -not -path '*/__pycache__/*' |
			need_some "$pattern" || return 1
	done
}

c_files() {
	list '*.c' '*.h'
}

# Those that a shell runs but for their names.
ci_files() {
	find .ci -type f | need_some ".ci"
}

# All that people write and read.
text_files() {
	list '*.c' '*.h' '*.sh' '*.py' 'meson.build' '*.[1-8]' || return 1
	find . docs -maxdepth 1 -name '*.md' | need_some '*.md' || return 1
	ci_files
}

# new_files PATTERN...: the files that differ from main; on main, those of its last
# commit. A source archive has no history, and so no new files.
new_files() {
	for base in main origin/main HEAD^; do
		base=$(git merge-base "$base" HEAD 2>/dev/null) || continue
		[ "$base" != "$(git rev-parse HEAD)" ] || continue
		git diff --name-only --relative --diff-filter=d "$base" -- "$@"
		return
	done
}

# Ends the check when the list it is given is empty.
need_some() {
	files=$(cat)
	[ -n "$files" ] || {
		echo "$0: no files: $1" >&2
		return 1
	}
	echo "$files"
}

# fail TEXT: notes it for the end.
failed=0
fail() {
	echo "$1"
	# shellcheck disable=SC2034 # Of the script that includes this.
	failed=1
}
