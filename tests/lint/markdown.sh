#!/bin/sh
#
# Checks that each relative link in the Markdown files names a file that exists,
# and that its anchor, if any, names a heading of that file.

. "$(dirname "$0")/lib.sh"

# prose FILE: prints the file without its code blocks.
prose() {
	sed '/^ *```/,/^ *```/d' "$1"
}

# anchors FILE: prints the anchors that GitHub derives from the headings.
anchors() {
	prose "$1" | sed -n 's/^##* //p' | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}

files=$(markdown_files)
for file in $files; do
	for link in $(prose "$file" | grep -o '\]([^):]*)' | tr -d ']()'); do
		case $link in
		'#'*) target=$file ;;
		*) target=$(dirname "$file")/${link%%#*} ;;
		esac
		if [ ! -e "$target" ]; then
			fail "$file: no such file: $link"
		elif [ "$link" != "${link#*#}" ]; then
			anchors "$target" | grep -qxF -- "${link#*#}" ||
				fail "$file: no such heading: $link"
		fi
	done
done
exit "$failed"
