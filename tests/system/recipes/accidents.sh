#!/bin/sh
#
# Sets up nginx with HTTPS and dnsmasq as the recipes print them, in a cluster with the
# default settings. Both must serve after each accident, and follow the next edit.
# The power cut after the typo discards what was not synced.
#
# Usage: accidents.sh [SCENARIO...]
#   typo, full_disk, upgrade, removal, purge or uninstall (default: all; uninstall goes last)

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/certificate_lib.sh"

EDITION=10 # The page's text, and the end of the printer's address.

give_disk() {
	create_disk 1024 "$WORK/root$1.disk"
}

share_dnsmasq() {
	on_all on systemctl enable --now dnsmasq && on 1 huffctl import /etc/dnsmasq.d /mnt/kv/dnsmasq &&
		on_all add_service dnsmasq
}

# The clients trust the issuer of the certificate.
add_page() {
	on_all on cp "$ARCHIVE/chain1.pem" /root/issuer.pem &&
		on 1 sed -i '/listen 443/a include page;' /mnt/kv/nginx/conf.d/example.conf
}

edit() {
	EDITION=$((EDITION + 1))
	poll run 1 "echo 'return 200 $EDITION;' >/mnt/kv/nginx/page
		echo host-record=printer.example.com,10.0.0.$EDITION >/mnt/kv/dnsmasq/printer.conf"
}

both_serve() {
	poll is "$EDITION" on "$1" curl -sS --cacert /root/issuer.pem \
		--resolve www.example.com:443:127.0.0.1 https://www.example.com/ &&
		resolves "$1" "10.0.0.$EDITION"
}

# A running service would hide the loss of its files.
both_restart() {
	both_serve "$1" && on "$1" systemctl restart nginx dnsmasq && both_serve "$1"
}

all_follow() {
	edit && on_all both_serve && all_deployed
}

# reports N TEXT: expects the status to fail, with N lines that have the text.
reports() {
	exits_with 1 "$2" on 1 huffctl deploy status && is "$1" grep -c "$2" "$WORK/captured"
}

# The call is EXT4_IOC_SHUTDOWN, with the flag that drops all that was not synced.
cut_power() {
	root=$WORK/root$1
	is_mounted "$root.disk" && python3 -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))' "$root.disk" &&
		end_machine "$1" KILL
}

remount_disk() {
	root=$WORK/root$1
	umount "$root" "$root.disk" && poll is "" losetup --associated "$root.disk.image" &&
		mount -o loop "$root.disk.image" "$root.disk" && copy_system recipes "$root"
}

typo() {
	must "both services get a typo" run 1 'echo answer 200\; >/mnt/kv/nginx/page
		echo host-entry=printer >/mnt/kv/dnsmasq/printer.conf'
	check "all machines reject both typos" poll reports 6 rejected
	must "all machines lose power" together cut_power
	must "the disks return" on_all remount_disk
	must "one machine boots" boot_machine 2
	check "the first machine to boot serves after a typo and a power cut" both_serve 2
	must "the other machines boot" eval 'boot_machine 1 && boot_machine 3'
	check "the typos are reported again after the power cut" poll reports 6 rejected
	check "all machines serve after a typo and a power cut" on_all both_restart
	check "all machines follow the correction of the typos" all_follow
}

# Succeeds once the node has released most of its ballast, and that space is taken too.
fill_disk() {
	released=$(find "$WORK/root2/var/lib/huffleraft/default/ballast" -size -16M)
	fails_with "No space" dd if=/dev/zero of="$WORK/root2/var/log/runaway" bs=4k \
		oflag=append conv=notrunc,fsync && [ -n "$released" ]
}

full_disk() {
	must "a log fills a machine's disk" poll fill_disk
	must "all machines shut down" together shut_down
	must "the log takes what the shutdown has freed" fill_disk
	must "the full machine boots alone" boot_machine 2
	check "a machine that boots alone on a full disk serves" both_serve 2
	must "the log takes what the node has released at its start" fill_disk
	check "the services restart on a full disk" both_restart 2
	must "the other machines boot" eval 'boot_machine 1 && boot_machine 3'
	must "the log is removed" on 2 rm /var/log/runaway
	check "all machines follow an edit once there is space" all_follow
}

# Makes a local repository apt's only source. Its packages are later versions of the
# installed ones, and each service gets another default for a shared file.
offer_upgrades() {
	run "$1" 'mkdir /srv/apt; cd /srv/apt
		for name in nginx nginx-common dnsmasq; do
			dpkg-deb --raw-extract /packages/${name}_*.deb $name
			sed -i "s/^Version: .*/&+1/; /^Depends:/s/ ([^)]*)//g" $name/DEBIAN/control
			find $name -path "*/etc/*" \( -name proxy_params -o -name README \) \
				-exec sed -i "1i # upgraded" {} +
			dpkg-deb -Znone --build $name
			dpkg-deb --field $name.deb >>Packages
			printf "Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n" $name.deb \
				$(stat -c %s $name.deb) "$(sha256sum $name.deb)" >>Packages
		done
		echo "deb [trusted=yes] file:/srv/apt ./" >/etc/apt/sources.list
		apt-get update'
}

has_upgraded_files() {
	run "$1" 'grep upgraded /etc/nginx/proxy_params; grep upgraded /etc/dnsmasq.d/README'
}

sources() {
	run 1 'cd /mnt/kv; tar -c nginx dnsmasq letsencrypt >/tmp/sources; sha256sum /tmp/sources'
}

upgrade() {
	must "there are newer packages" together offer_upgrades
	before=$(sources)
	check "apt upgrades all machines at once, without a question" together run 'apt --yes upgrade'
	check "the upgrade has left the sources alone" is "$before" sources
	check "all machines serve after the upgrade" on_all both_restart
	check "all machines follow an edit after the upgrade" all_follow
	check "the upgraded files outlast that edit" on_all has_upgraded_files
	check "the status lists an upgraded file" \
		exits_with 0 "edited locally: /etc/nginx/proxy_params" on 1 huffctl deploy status
}

# Runs the first command that huffctl undo suggests.
undo_latest() {
	suggested=$(on 2 huffctl undo /mnt/kv | grep -m 1 '^ *huffctl undo') &&
		echo "$suggested" && run 2 "$suggested --yes"
}

removal() {
	must "the sources are removed" on 3 rm -rf /mnt/kv/nginx /mnt/kv/dnsmasq /mnt/kv/letsencrypt
	check "all deployments report their missing source" poll reports 9 "is missing"
	check "all machines serve without the sources" on_all both_restart
	check "undo lists no report of a deployment" run 2 'huffctl undo /mnt/kv >/tmp/list; ! grep deploy /tmp/list'
	check "the suggested command undoes the removal" undo_latest
	check "all deployments are ok after the undo" all_deployed
	check "all machines serve after the undo" on_all both_restart
	check "all machines follow an edit after the undo" all_follow
}

reinstall() {
	run "$1" 'cd /packages; dpkg --install nginx*.deb dnsmasq*.deb certbot*.deb' && stop_timer "$1" &&
		follow_docs "$1" "Renew under a lock" && follow_docs "$1" "Deploy it on each machine" &&
		add_service "$1" dnsmasq
}

purge() {
	before=$(sources)
	must "a machine purges the services" \
		run 3 'DEBIAN_FRONTEND=noninteractive apt-get --yes purge nginx nginx-common dnsmasq certbot'
	check "the purge has left the sources alone" is "$before" sources
	check "the other machines serve after the purge" eval 'both_restart 1 && both_restart 2'
	check "the other machines follow an edit after the purge" eval 'edit && both_serve 1 && both_serve 2'
	check "the status reports the purged machine" \
		fails_with "/etc/nginx +machine3 .*(missing|rejected)" on 1 huffctl deploy status
	check "the purged machine installs and deploys the services again" reinstall 3
	check "all machines follow an edit after the reinstallation" all_follow
}

uninstall() {
	check "a machine with deployments leaves the cluster" on 3 huffctl leave --yes
	check "all machines uninstall huffleraft, two of them as members" \
		on_all on /archive/install.sh --uninstall
	check "no process of huffleraft is left" poll on_all run '! pgrep -a ^huff'
	check "no deployment stays enabled" is "" on_all on find /etc/systemd -name 'huffleraft-deploy*'
	check "all machines serve without huffleraft" on_all both_serve
	must "all machines reboot" eval 'together shut_down && on_all boot_machine'
	check "all machines serve after a boot without huffleraft" on_all both_serve
}

must "each machine has a small disk" on_all give_disk
must "three machines form a cluster" form_cluster
must "the machines share the configuration of nginx" share_nginx
must "the certificate authority starts" start_pebble
must "the machines share certbot's files" share_certbot
must "the machines get a certificate" get_certificate
must "the machines share the names of dnsmasq" share_dnsmasq
must "the site has a page" add_page
must "the installation is on the disks" sync --file-system "$WORK"/root[123].disk
must "all machines serve" all_follow

[ $# != 0 ] || set -- typo full_disk upgrade removal purge uninstall
for scenario; do
	"$scenario"
	[ "$FAILED" = 0 ] || break
done

finish
