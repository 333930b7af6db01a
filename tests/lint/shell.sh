#!/bin/sh
#
# Checks that all shell scripts pass shellcheck and, except for libraries, are
# executable.
#
# Usage: shell.sh [new]
#   new  run shellcheck only on scripts that differ from main (see new_files)

. "$(dirname "$0")/lib.sh"

named=$(list '*.sh')
others=$(ci_files)
need_linter shellcheck 0.9
scripts="$named
$others"
for script in $scripts; do
	case ${script##*/} in lib.sh | *_lib.sh) continue ;; esac
	[ -x "$script" ] ||
		fail "$script: is not executable"
done
scripts="$scripts
$(list '*.bash')"
[ "${1:-}" != new ] || scripts=$(new_files '*.sh' '*.bash' '.ci/*')
echo "$scripts" | xargs -r -P "$(nproc)" -n 4 shellcheck -x || failed=1
exit "$failed"
