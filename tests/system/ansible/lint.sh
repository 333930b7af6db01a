#!/bin/sh
#
# Runs ansible-lint on the role, and checks that the archive has the role.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../archive/archive_lib.sh"

ROLE=$(cd "$(dirname "$0")/../../../examples/ansible" && pwd)
command -v ansible-lint >/dev/null || skip_all "ansible-lint is not installed"

# ansible-lint writes caches, so it gets a copy and a home of its own.
lint() (
	cp -r "$ROLE" "$WORK/ansible" && cd "$WORK/ansible" &&
		HOME=$WORK ansible-lint --offline --strict --profile production site.yml roles
)

check "ansible-lint finds nothing" lint
must "the archive unpacks" unpack amd64 "$WORK/archive"
check "it has the role" \
	diff -r "$ROLE" "$WORK/archive/root/usr/local/share/doc/huffleraft/examples/ansible"

finish
