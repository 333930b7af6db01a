#!/bin/sh
#
# Upgrades the package on machines with running deployments and a mirror. The older
# package is a copy of the built one with another version.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"
. "$(dirname "$0")/unattended_lib.sh"

must "three machines boot" on_each "1 2 3" create_machine
must "the machines have an older package" on_each "1 2 3" install_older_package
check_upgrades "dpkg --install /older.deb" "dpkg --install /packages/huffleraft_*.deb"

check "dpkg-reconfigure restarts nothing" not restarts 2 "$DEPLOYMENT" on 2 dpkg-reconfigure huffleraft
must "a policy forbids restarts" run 2 'printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d
	chmod +x /usr/sbin/policy-rc.d'
check "the package obeys that policy" not restarts 2 "$DEPLOYMENT" on 2 dpkg --install /older.deb
check "the machines shut down" on_each "1 2 3" shut_down

finish
