#!/bin/sh
#
# Runs install.sh on machines with running deployments and a mirror. The older archive is
# a copy of the built one with another version.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/../package/unattended_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

BIN=root/usr/local/bin

# The system with the package has sshd and rsync.
install_older_archive() {
	create_machine "$1" && unpack amd64 "$WORK/root$1/archive" && unpack amd64 "$WORK/root$1/old" &&
		make_older "$1" "/old/$BIN/huffleraft" "/old/$BIN/huffctl" &&
		run "$1" 'dpkg --remove huffleraft; /old/install.sh'
}

# upgrade_with_systemctl SCRIPT: runs install.sh on machine 2, with that script before each systemctl.
upgrade_with_systemctl() {
	printf '#!/bin/sh\n%s\nexec /usr/bin/systemctl "$@"\n' "$1" | write_file 2 /faulty/systemctl &&
		run 2 'chmod +x /faulty/systemctl; PATH=/faulty:$PATH /archive/install.sh'
}

must "three machines have an older archive" on_each "1 2 3" install_older_archive
check_upgrades /old/install.sh /archive/install.sh

must "a machine has the older archive" on 2 /old/install.sh
must "the archive is copied" on 2 cp -a /archive /damaged
for size in 100k 0; do
	check "install.sh refuses a huffctl that is cut to $size bytes" exits_with 1 "do not run here" \
		run 2 "truncate -s $size /damaged/$BIN/huffctl; /damaged/install.sh"
done
check "the refused archive leaves the old huffctl" exits_with 0 " 0.9.9" on 2 huffctl --version

must "an upgrade is killed after it has replaced the programs" fails upgrade_with_systemctl 'kill -KILL $PPID'
check "a repeated upgrade restarts the deployments" restarts 2 "$DEPLOYMENT" on 2 /archive/install.sh
must "the machine has the older archive again" on 2 /old/install.sh
check "a failed restart does not fail the upgrade" exits_with 0 "did not restart" \
	upgrade_with_systemctl '[ "$1" != try-restart ] || exit 1'

must "the machine has the older archive again" on 2 /old/install.sh
check "an upgrade from a unit with a read-only /run restarts the deployments" restarts 2 "$DEPLOYMENT" \
	on 2 systemd-run --wait --property ReadOnlyPaths=/run /archive/install.sh
must "cmp is removed" run 2 'rm "$(command -v cmp)"'
check "a second installation restarts nothing without cmp" not restarts 2 "$DEPLOYMENT" on 2 /archive/install.sh
check "the machines shut down" on_each "1 2 3" shut_down

finish
