#!/bin/sh
#
# Runs codespell on the sources, manuals and documents.

. "$(dirname "$0")/lib.sh"

files=$(text_files)
need_linter codespell 2.2
# shellcheck disable=SC2086 # No name contains a space.
# "Nd" is a macro of mdoc(7), "caf" half a word in UTF-8, "WRONLY" of O_WRONLY.
codespell --quiet-level=2 --ignore-words-list=nd,caf,wronly $files
