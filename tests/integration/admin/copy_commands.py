"""Collects the commands that copy files out of a node.

Usage: copy_commands.py DIRECTORY PAGE...

A page is Markdown, a man page, or the output of huffctl help. Writes each command to a
file in DIRECTORY, named after its page and line. A block of shell commands stays whole,
because one line may protect the next.
"""
import re
import sys
from pathlib import Path

COPIES = re.compile(r"""
    huffctl\ (export|dump|snapshot\ export)\b.*[|>]
  | huffctl\ snapshot\ (save|rotate)\ .*/
  | huffctl\ get\ .*--json.*>
  | \b(cat|cp|install|rsync|tar|git\ clone)\ [^;&|<>\n]*/mnt/kv\S*\ +(?!/mnt/kv|[&|#]|>/dev/null)\S
""", re.VERBOSE)
# These keep no copy, or only read two files.
HARMLESS = re.compile(r"export \S+ >/dev/null|\| sha256sum|^cat [^>]*$")
PROMPT = re.compile(r"^ *(?:\$|[a-z]*#) (.*(?:\\\n.*)*)", re.MULTILINE)
BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```", re.MULTILINE | re.DOTALL)
# A line of a man page or of the help, without its macro or prompt.
LINE = re.compile(r"^(?:\.\w+ | *[$#] )?(.*)", re.MULTILINE)


def commands_in(page):
    """Yields the offset and the text of everything that a reader might paste."""
    text = page.read_text()
    if page.suffix != ".md":
        yield from ((match.start(), match[1]) for match in LINE.finditer(text))
        return
    for block in BLOCK.finditer(text):
        if block[1] == "console":
            yield from ((block.start(2) + m.start(), m[1]) for m in PROMPT.finditer(block[2]))
        else:
            yield block.start(2), block[2]
    prose = BLOCK.sub(lambda block: " " * len(block[0]), text)
    yield from ((match.start(), match[1]) for match in re.finditer(r"`([^`]+)`", prose))


def runnable(command):
    """Removes what would repeat the command, and fills in the data directory."""
    command = re.sub(r"^[\d* ]+ root |^huffctl watch \S+ -- ", "", command)
    return command.replace("--data-dir DIR", "--data-dir /var/lib/huffleraft/default")


def main(directory, *pages):
    for page in map(Path, pages):
        for offset, command in commands_in(page):
            if COPIES.search(command) and not HARMLESS.search(command):
                line = page.read_text().count("\n", 0, offset) + 1
                Path(directory, f"{page.name}:{line}").write_text(runnable(command) + "\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
