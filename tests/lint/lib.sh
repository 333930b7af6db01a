# shellcheck shell=sh
# Helpers for the lints. Each lint runs in the root of the tree and fails if it
# finds no files to check.

set -eu

# The root of a checkout or of an unpacked release.
top=$(cd "$(dirname "$0")/../.." && pwd)
cd "$top"

# list PATTERN...: prints the source files whose names match, and fails if a
# pattern matches none. Use it as files=$(list ...): in a pipe or in the word
# list of a for loop, the shell would ignore the failure.
list() {
	for pattern; do
		find .ci cluster docs examples fs packaging store tests -type f \
			-name "$pattern" -not -path '*/__pycache__/*' |
			need_some "$pattern" || return 1
	done
}

c_files() {
	list '*.c' '*.h'
}

# Prints the CI scripts, whose names need not end in .sh.
ci_files() {
	[ ! -d .github ] || find .github -name '*.sh'
	find .ci -type f | need_some ".ci"
}

markdown_files() {
	find . -maxdepth 1 -name '*.md'
	find docs -name '*.md' | need_some '*.md'
}

# Prints all sources, scripts, manuals and documents.
text_files() {
	list '*.c' '*.h' '*.sh' '*.py' 'meson.build' '*.[1-8]' || return 1
	markdown_files || return 1
	find packaging -type f ! -name '*.sh' ! -name '*.c' ! -name meson.build |
		need_some packaging || return 1
	ci_files
}

# new_files PATTERN...: prints the files that differ from main or, on main, the
# files of its last commit, and untracked files. A source archive has no history,
# and so no new files.
new_files() {
	for base in main origin/main HEAD^; do
		base=$(git merge-base "$base" HEAD 2>/dev/null) || continue
		[ "$base" != "$(git rev-parse HEAD)" ] || continue
		git diff --name-only --relative --diff-filter=d "$base" -- "$@"
		git ls-files --others --exclude-standard -- "$@"
		return
	done
}

# need_some NAME: copies a list from standard input, and fails if it is empty.
need_some() {
	files=$(cat)
	[ -n "$files" ] || {
		echo "$0: no files: $1" >&2
		return 1
	}
	echo "$files"
}

# need_linter PROGRAM [VERSION]: skips the lint unless the program has the version
# of Debian 12, because each version has other findings.
need_linter() {
	if ! command -v "$1" >/dev/null; then
		echo "1..0 # SKIP $1 is not installed"
		exit 77
	fi
	if [ $# = 2 ] && ! "$1" --version | grep -qE "(^|version:? )$2\."; then
		echo "1..0 # SKIP $1 is not version $2, which the lint needs"
		exit 77
	fi
}

# fail TEXT: prints TEXT and sets $failed, the lint's exit status.
failed=0
fail() {
	echo "$1"
	# shellcheck disable=SC2034 # The sourcing script reads it.
	failed=1
}
