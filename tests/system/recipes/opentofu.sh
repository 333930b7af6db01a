#!/bin/sh
#
# Follows docs/recipes/opentofu.md with OpenTofu and Terraform. Their only resource is the built-in
# terraform_data, so they download nothing.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

need_program tofu
STATE=/mnt/kv/tofu/web/terraform.tfstate

# in_checkout I SCRIPT: runs it as the account.
in_checkout() {
	on "$1" runuser -u tofu -- env CHECKPOINT_DISABLE=1 TF_CLI_ARGS=-no-color sh -ec "cd ~/web; $2" </dev/null
}

# The creation of a resource lasts as long as the checkout has the file "hold".
add_checkout() {
	on "$1" runuser -u tofu -- sh -c 'mkdir ~/web && cat >~/web/main.tf' <<-'END'
		variable "n" {}
		resource "terraform_data" "item" {
		  count = var.n
		  provisioner "local-exec" {
		    command = "while [ -e hold ]; do touch waiting; sleep 0.1; done"
		  }
		}
	END
}

add_backend() {
	documented "Move the state into the mount" 2 | on "$1" runuser -u tofu -- sh -c 'cat >~/web/backend.tf'
}

# apply I N: asks for N resources.
apply() {
	in_checkout "$1" "tofu apply -auto-approve -var n=$2"
}

# has_resources I N [PROGRAM]
has_resources() {
	is "$2" in_checkout "$1" "${3:-tofu} state list | grep -c item"
}

# begin_apply I N: returns once the apply is creating a resource.
begin_apply() {
	in_checkout "$1" "rm -f waiting status; touch hold
		(set +e; tofu apply -auto-approve -var n=$2; echo \$? >status) >log 2>&1 &" &&
		poll in_checkout "$1" 'test -e waiting'
}

# end_apply I STATUS
end_apply() {
	in_checkout "$1" 'rm hold' && poll in_checkout "$1" 'test -s status' && in_checkout "$1" 'cat log' &&
		is "$2" in_checkout "$1" 'cat status'
}

last_revision() {
	on 1 huffctl log -n 1 "$STATE" | cut -d ' ' -f 1
}

lists_no_empty_state() {
	run 1 "huffctl log $STATE >/root/log; cat /root/log
		for revision in \$(awk '\$5 == \"modify\" { print \$1 }' /root/log | grep .); do
			test -s /mnt/kv/.rev/\$revision/${STATE#/mnt/kv/}
		done"
}

# follow_with_revision HEADING REVISION: runs that transcript with this revision in place of the printed one.
follow_with_revision() (
	transcript=$(documented "$1" | sed -E "/^one# huffctl (revert|undo)/s/[0-9]+\$/$2/")
	# shellcheck disable=SC2317 # follow_transcript calls it.
	documented() { printf '%s\n' "$transcript"; }
	follow_transcript "$1"
)

# Kills Terraform at its first write to the state.
interrupt_terraform() {
	in_checkout 2 "terraform init -reconfigure
		strace -f -o trace -P $STATE -e trace=write -e inject=write:error=EIO:signal=KILL \
			terraform apply -auto-approve -var n=$1 || grep 'killed by SIGKILL' trace"
}

must "three machines form a cluster" form_cluster
check "each machine gets the account" on_all follow_docs "Move the state into the mount"
must "each machine has a checkout" on_all add_checkout
must "one checkout has a local state" apply 1 1
must "each checkout gets the backend" on_all add_backend
check "the state moves into the mount" in_checkout 1 'echo yes | tofu init -migrate-state'
must "the other checkouts are initialised" eval 'in_checkout 2 "tofu init" && in_checkout 3 "tofu init"'
check "another machine has the state" has_resources 2 1
must "the first block is pasted again" paste_block 2 "Move the state into the mount"
check "another account cannot read the state" fails_with "Permission denied" on 2 runuser -u nobody cat "$STATE"
must "a workspace is created" in_checkout 1 'tofu workspace new trial; tofu workspace select default'
check "another machine has the workspace" in_checkout 2 'tofu workspace list | grep trial'

must "a machine begins an apply" begin_apply 1 2
check "a second apply is refused, and names the holder" fails_with "Who: +tofu@machine1" apply 2 3
must "the holder's node reloads" on 1 systemctl reload huffleraft
check "a reload of the node keeps the lock" fails_with "Error acquiring the state lock" apply 2 3
check "the first apply succeeds" end_apply 1 0
check "another machine has the result" has_resources 3 2

GOOD=$(last_revision)
must "a resource is removed from the state by mistake" in_checkout 2 'tofu state rm "terraform_data.item[1]"'
check "the log lists no empty state" lists_no_empty_state
check "root gets the earlier state back" follow_with_revision "Get an earlier state back" "$GOOD"
check "the earlier state has both resources" has_resources 3 2

must "a machine begins an apply" begin_apply 1 3
must "its node restarts" on 1 systemctl restart huffleraft
check "a second apply can start after the holder's node has restarted" poll apply 2 4
check "the apply that lost its lock fails" end_apply 1 1
check "the failed apply has saved its state" in_checkout 1 'grep item errored.tfstate'
check "the shared state is that of the second apply" has_resources 3 4

must "a machine begins an apply" begin_apply 3 5
must "that machine dies" end_machine 3 KILL
check "another machine applies without unlocking the state" poll apply 2 5
must "the dead machine boots" boot_machine 3

must "one machine boots early after a power cut" boot_alone
check "an apply fails without a quorum" fails_with "Error acquiring the state lock" apply 1 6
must "the other machines boot" boot_others
must "a node stops" on 1 systemctl stop huffleraft
check "an apply fails while its node is stopped" fails_with "Error acquiring the state lock" apply 1 6
must "the node starts" eval 'on 1 systemctl start huffleraft && poll has_three_voters'
check "the failed applies have left the state alone" has_resources 1 5

must "Terraform is killed during an apply" interrupt_terraform 6
check "Terraform has left an empty state" is 0 on 1 stat -c %s "$STATE"
check "Terraform would create everything again" in_checkout 2 'terraform plan -var n=6 | grep "6 to add"'
check "root restores the state" follow_with_revision "If the state is empty" "$(last_revision)"
check "Terraform has its resources again" has_resources 2 5 terraform
check "Terraform can write to the restored state" in_checkout 2 'terraform apply -auto-approve -var n=6'

must "a checkout loses the backend" in_checkout 1 'rm backend.tf'
check "the state moves out of the mount" in_checkout 1 "yes yes | { $(documented "Stop sharing the state"); }"
check "another account cannot read the local state" fails_with "Permission denied" \
	run 1 'runuser -u nobody cat ~tofu/web/terraform.tfstate'
must "that machine uninstalls huffleraft" on 1 /archive/install.sh --uninstall
check "the checkout has the resources without huffleraft" has_resources 1 6

finish
