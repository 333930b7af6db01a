#!/bin/sh
#
# Follows the section on Postfix in docs/recipes/services.md.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# table LINE...
table() {
	printf '%s\n' "$@" | write_file 1 /mnt/kv/postfix/virtual
}

must "three machines form a cluster" form_cluster
must "the machines run Postfix" on_all install_postfix
must "the mount has a table" table "info@example.com root"

check "Postfix is not given a table that is missing" fails follow_docs 1 Postfix 2
check "each machine deploys the table" on_all add_service Postfix
check "each Postfix is told of the table" on_all follow_docs Postfix 2
check "all machines accept a recipient in the table" on_all answers_recipient info 250
check "all machines refuse another recipient" on_all answers_recipient sales 550

must "the table is edited" table "sales@example.com root"
check "all machines accept the new recipient" on_all answers_recipient sales 250
check "all machines refuse the removed recipient" on_all answers_recipient info 550

must "a line has no value" table "info@example.com"
check "a malformed line is rejected" fails_with "rejected.*expected format" on 1 huffctl deploy status
must "a key is repeated" table "info@example.com root" "info@example.com nobody"
check "a repeated key is rejected" fails_with "rejected.*duplicate" on 1 huffctl deploy status
check "the rejected edits have changed no table" on_all answers_recipient sales 250
must "the table is corrected" table "info@example.com root"
must "all deployments are ok" all_deployed

BEFORE=$(on 1 grep '^applied' /mnt/kv/.status)
check "Postfix answers after the correction" answers_recipient 1 info 250
check "a lookup commits nothing" is_same "$BEFORE" on 1 grep '^applied' /mnt/kv/.status
must "one machine boots alone after a power cut" eval 'on 1 systemctl enable postfix && boot_alone'
check "Postfix answers without a quorum" answers_recipient 1 info 250

finish
