#!/bin/sh
#
# All shell scripts are as shellcheck wants them, and can be run.
#
# Usage: shell.sh [new]
#   new  shellcheck reads only the scripts that differ from main, see new_files

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

named=$(list '*.sh')
others=$(ci_files)
scripts="$named
$others"
for script in $scripts; do
	case ${script##*/} in lib.sh | *_lib.sh) continue ;; esac
	[ -x "$script" ] ||
		fail "$script: cannot be run"
done
[ "${1:-}" != new ] || scripts=$(new_files '*.sh' '.ci/*')
echo "$scripts" | xargs -r -P "$(nproc)" -n 4 shellcheck -x || failed=1
exit "$failed"
