#!/bin/sh
#
# Checks that each relative link in the Markdown files names a file that exists,
# and that its anchor, if any, names a heading of that file. Also checks each page
# that a source, test, man page or unit names, by its path or its bare name.

. "$(dirname "$0")/lib.sh"

# prose FILE: prints the file without its code blocks.
prose() {
	sed '/^ *```/,/^ *```/d' "$1"
}

# anchors FILE: prints the anchors that GitHub derives from the headings.
anchors() {
	prose "$1" | sed -n 's/^##* //p' | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}

# named_pages: prints FILE:LINE:PATH for each page that another kind of file names.
# It leaves out the headers of old releases, placeholders, and the tests' scratch
# files, whose paths start with a slash or with $WORK.
named_pages() {
	grep -rnoIE --exclude='*.md' --exclude='huffleraft_*.h' \
		'[$[:alnum:]_./-]*[[:alnum:]]\.md\b' \
		.ci cluster docs examples fs packaging store tests |
		sed -E '/:(\$(WORK|work)\/[^:]*|FILE\.md)$/d
			s,:(\$SOURCE|\$DOCS?|[^:]*doc/huffleraft)/,:,
			/:\/|\$/d'
}

# has_page PATH: succeeds if the path of some Markdown file ends in PATH.
has_page() {
	for file in $files; do
		case /$file in */"$1") return 0 ;; esac
	done
	return 1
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

mentions=$(named_pages | need_some "sources that name a page")
for mention in $mentions; do
	page=${mention##*:}
	has_page "$page" || fail "${mention%:*}: no such page: $page"
done
exit "$failed"
