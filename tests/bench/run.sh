#!/bin/sh
#
# Compares this build with GlusterFS and etcd, side by side on this machine. It
# needs root. -h lists the options, and docs/reference/performance.md describes the method.

exec python3 -B "$(dirname "$0")/compare/main.py" "$@"
