# shellcheck shell=sh
# Runs the commands that the users' guides show; source after lib.sh.

DOCS=$(cd "$(dirname "$0")/../../.." && pwd)/docs

# documented HEADING [N]: prints the Nth (default: first) code block below the
# heading, before the next heading, in whichever guide has it. Fails if there is
# none.
documented() (
	cd "$DOCS" || exit
	awk -v heading="$1" -v wanted="${2:-1}" '
	/^```/ { in_block = !in_block; n += in_section && in_block; next }
	!in_block && sub(/^#+ /, "") { in_section = $0 == heading }
	in_section && in_block && n == wanted { print; found = 1 }
	END { exit !found }' install.md operate/*.md recipes/*.md \
		use/deploy.md use/import.md use/library.md use/lock.md use/mirror.md use/watching.md \
		use/history.md use/keys.md use/systemd.md
)

# documented_commands HEADING [N]: like documented, but a transcript with prompts such
# as "one# " loses its prompts and its output. --yes answers its question.
documented_commands() (
	block=$(documented "$@") || exit
	printf '%s\n' "$block" | awk '
	NR == 1 { is_transcript = /^[a-z]+# / }
	!is_transcript || line[n] ~ /\\$/ || sub(/^[a-z]+# /, "") { line[++n] = $0 }
	$0 == "Continue? [y/N] y" { line[n] = line[n] " --yes" }
	END { for (i = 1; i <= n; i++) print line[i] }'
)

# run_documented HEADING [N]: runs that block until a command fails. The
# selected node's directories and addresses replace those of the examples. The
# guides assume one node on a machine, so huffctl is told which one.
run_documented() {
	documented_commands "$@" >"$WORK/documented.in" || {
		echo "no guide has this block: $*"
		return 1
	}
	mkdir -p "$WORK/etc" "$WORK/backup"
	online='status|doctor|locks|leader|member [a-z]+|check --cluster|snapshot save|config( [a-z]+)?'
	script="s,^huffctl ($online),& --mount /mnt/kv,
		s,^ *huffctl export,& --data-dir $DATA,
		s,/backup\>,$WORK/backup,g; s,/etc/huffleraft,$WORK/etc,g
		s,/mnt/kv,$MNT,g; s,/var/lib/huffleraft/default,$DATA,g"
	for machine in ${BASE_PORT:+1 2 3 4 5}; do
		script="$script
		s,10\\.0\\.0\\.$machine:8740,$(address_of "$machine"),g"
	done
	sed -E "$script" "$WORK/documented.in" >"$WORK/documented.sh"
	PATH=$(dirname "$HUFFCTL"):$(dirname "$HUFFLERAFT"):$PATH \
		limit sh -ex "$WORK/documented.sh"
}

# dead_links DIR: prints each relative link of the Markdown files there that names no file.
dead_links() (
	cd "$1" && [ -e docs/README.md ] || exit
	for page in $(find . -name '*.md' | sort); do
		for link in $(sed '/^ *```/,/^ *```/d' "$page" | grep -o '\]([^):]*)' | tr -d ']()'); do
			[ -e "${page%/*}/${link%%#*}" ] || echo "$page: $link"
		done
	done
)
