#!/bin/sh
#
# Follows the section on dnsmasq in docs/recipes/services.md.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# move_printer ADDRESS...: waits for the deployments after each edit.
move_printer() {
	for address; do
		run 1 "echo host-record=printer.example.com,$address >/mnt/kv/dnsmasq/printer.conf
			huffctl deploy status" || return 1
	done
}

must "three machines form a cluster" form_cluster
must "the machines run dnsmasq" on_all on systemctl enable --now dnsmasq

check "the names are copied into the mount" on 1 huffctl import /etc/dnsmasq.d /mnt/kv/dnsmasq
check "each machine deploys them" on_all add_service dnsmasq
check "a name is added" move_printer 10.0.0.9
check "all machines answer for the name" on_all resolves 10.0.0.9
must "a file has a typo" on 1 sed -i s/record/entry/ /mnt/kv/dnsmasq/printer.conf
check "the typo is rejected" fails_with "rejected.*printer.conf" on 1 huffctl deploy status

must "a file names a user who does not exist" run 1 'echo user=missing >/mnt/kv/dnsmasq/printer.conf'
check "a restart that fails after the check is taken back" takes_back 1 dnsmasq
must "the file is saved again" run 1 'touch /mnt/kv/dnsmasq/printer.conf'
check "an edit that was taken back stays so with a new time" takes_back 1 dnsmasq
check "all machines answer after the take-back" on_all resolves 10.0.0.9
must "the file is corrected" move_printer 10.0.0.10
check "the correction reaches all machines" on_all resolves 10.0.0.10

# A slow machine would otherwise stay below the limit.
must "systemd counts the starts of an hour" run 2 'printf "[Unit]\nStartLimitIntervalSec=1h\n" |
	systemctl edit --stdin dnsmasq'
# shellcheck disable=SC2046 # A list of words.
check "six edits in a row are deployed" move_printer $(seq -f 10.0.0.%g 11 16)
check "all machines answer after six restarts" on_all resolves 10.0.0.16

must "one dnsmasq listens only on its own address" run 3 \
	'printf "%s\n" listen-address=10.0.0.3 bind-interfaces >/etc/dnsmasq.conf; systemctl restart dnsmasq'
check "add says that it has stored a request that cannot succeed" \
	fails_with "are stored.* each minute" add_service 3 dnsmasq
check "status says that the failed reload is repeated" \
	poll exits_with 1 "machine3: repeated reload" on 3 huffctl deploy status
check "the log says once that the failed reload is repeated" \
	poll is 1 run 3 'journalctl -u "huffleraft-deploy@*" | grep -c "repeated reload"'
check "add with that machine's address succeeds" run 3 "$(documented dnsmasq | sed s/127.0.0.1/10.0.0.3/) --yes"
must "all deployments are ok" exits_with 0 machine3 on 3 huffctl deploy status
check "a request that succeeds ends the repetition" not grep "repeated reload" "$WORK/captured"
must "that dnsmasq listens everywhere again" run 3 ': >/etc/dnsmasq.conf; systemctl restart dnsmasq'

check "a machine stops sharing" on 3 huffctl deploy remove /etc/dnsmasq.d
must "the name changes" move_printer 10.0.0.20
must "dnsmasq restarts" on 3 systemctl restart dnsmasq
check "the way out keeps the names" resolves 3 10.0.0.16

finish
