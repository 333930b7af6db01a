#!/bin/sh
#
# Runs docs/deploy.md as printed on machines with systemd, and checks the unit of a
# deployment across a power cut, a recovery and huffctl leave.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/systemd_lib.sh
. "$(dirname "$0")/../lib/systemd_lib.sh"

UNIT=huffleraft-deploy@etc-app
ODD='/etc/my app-1%n'

hide_figures() {
	sed -E 's/(revision|rejected|one|two) +[0-9]+ */\1 .../g'
}

# joins I [OPTION]
joins() {
	invitation | on "$1" huffctl join --no-backup ${2:+"$2"}
}

for i in 1 2 3; do
	must "machine $i boots" new_machine "$i"
done
must "the cluster is created" on 1 huffctl init --no-backup
must "a member joins" joins 2
must "a witness joins" joins 3 --witness

for heading in "Add a deployment" "Change the deployed files" "Local files and edits" "End a deployment"; do
	check "\"$heading\" prints what it shows" shows "$heading"
done
check "remove disables the unit" exits_with 1 disabled on 2 systemctl is-enabled "$UNIT"
check "the journal has the rejection as an error" exits_with 0 rejected on 1 journalctl -p err -u "$UNIT"
check "a witness refuses a deployment" exits_with 2 "a witness has no mount" \
	on 3 huffctl deploy add /mnt/kv/app /etc/app

must "a deployment with odd characters is added" on 2 huffctl deploy add --yes /mnt/kv/app "$ODD" \
	--reload 'x=`cat config`; printf "%s\\n" "${x} $x" >'\''/root/a b'\'
must "the source changes" on 1 sh -c 'echo a=1 >/mnt/kv/app/config && huffctl deploy status'
check "the unit passes on paths and commands unchanged" holds "$WORK/root2/root/a b" "a=1 a=1"
must "a unit stops" on 1 systemctl stop "$UNIT"
check "another member sees a stopped unit" exits_with 1 "no report" on 2 huffctl deploy status -w 1s

must "the power of machine 1 is cut" end_machine 1 KILL
must "the source changes meanwhile" poll on 2 sh -c 'echo a=2 >/mnt/kv/app/config'
must "machine 1 boots again" boot_machine 1
check "a deployment catches up after a boot" poll holds "$WORK/root1/etc/app/config" a=2
check "a node stops cleanly below a deployment" on 1 sh -ec \
	'systemctl stop huffleraft; systemctl show huffleraft | grep -x Result=success'
check "a deployment does not start a stopped node" exits_with 3 inactive on 1 sh -c \
	"systemctl restart $UNIT && systemctl is-active huffleraft"
must "the node starts again" on 1 systemctl start huffleraft
must "all deployments are ok" poll on 2 huffctl deploy status

check "leave names the deployment" exits_with 0 "stop deploying $ODD" on 2 huffctl leave --yes
check "leave stops the unit" is "" on 2 systemctl list-units --no-legend 'huffleraft-deploy@*'
check "leave keeps the deployed files" holds "$WORK/root2$ODD/config" a=2
check "status forgets a member that has left" poll on 1 huffctl deploy status

must "machine 1 becomes a new cluster" on 1 sh -ec 'systemctl stop huffleraft
	huffctl recover --yes --data-dir /var/lib/huffleraft/default; systemctl start huffleraft'
check "a deployment does not follow another cluster" \
	poll exits_with 1 "another cluster" on 1 huffctl deploy status
check "add makes it follow the new cluster" on 1 sh -ec \
	'huffctl deploy add --yes /mnt/kv/app /etc/app; huffctl deploy status'

finish
