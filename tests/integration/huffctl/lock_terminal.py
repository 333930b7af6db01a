"""Uses huffctl lock from an interactive shell.

Usage: lock_terminal.py HUFFCTL FILE
"""
import os
import pty
import sys

os.environ.update(PS1="prompt>", TERM="dumb", HISTFILE="",
                  LOCK=f"{sys.argv[1]} lock {sys.argv[2]} --",
                  ECHO='echo ready; while read a; do echo "got $a"; done')
pid, terminal = pty.fork()
if pid == 0:
    os.execlp("env", "env", "--default-signal", "bash", "--norc", "-ib")


def enter(keys, expected):
    print(repr(keys), expected, flush=True)
    os.write(terminal, keys.encode())
    seen = b""
    while not seen.endswith(expected.encode()):
        seen += os.read(terminal, 1)


enter("", "prompt>")
enter("set -o pipefail\n", "prompt>")
for line in ['$LOCK sh -c "$ECHO"', '$LOCK sh -c "$ECHO" | cat']:
    enter(line + "\n", "ready")
    enter("one\n", "got one")
    enter("\x1a", "prompt>")
    enter("bg\n", "Stopped")
    enter("fg\n", "ECHO")
    enter("two\n", "got two")
    enter("\x03", "prompt>")
    enter("echo status $?\n", "status 130")
# A script gets its terminal back, and Ctrl-C ends it.
enter("""sh -c '$LOCK sh -c "$ECHO"; eval "$ECHO"'\n""", "ready")
enter("one\n", "got one")
enter("\x04", "ready")
enter("two\n", "got two")
enter("\x04", "prompt>")
enter("""bash -c '$LOCK sh -c "expr 40 + 2; exec sleep 99"; sleep 99'\n""", "42")
enter("\x03", "prompt>")
