# shellcheck shell=sh
# For docs/recipes/registry.md; source after recipe_lib.sh. Machines 2 and 3 have the service, and
# machine 1 has the program that follows it.

# add_instance I HEADING: starts a service that answers with its machine's name, and registers it.
add_instance() {
	printf '%s\n' '[Service]' 'ExecStart=busybox httpd -f -p 8080 -h /srv/web' '[Install]' WantedBy=multi-user.target |
		write_file "$1" /etc/systemd/system/web.service &&
		echo "machine$1" | write_file "$1" /srv/web/name && on "$1" cp /srv/web/name /srv/web/index.html &&
		on "$1" systemctl enable --now web &&
		echo "10.0.0.$1 machine$1" >>"$WORK/root1/etc/hosts" &&
		follow_docs "$1" "Register a service" && follow_docs "$1" "$2"
}

# leave_cluster UNIT: disables the unit that registers the service, and boots machine 1 without huffleraft.
leave_cluster() {
	on 2 systemctl disable --now "$1" && on 3 systemctl disable --now "$1" &&
		on 1 /archive/install.sh --uninstall && shut_down 1 && boot_machine 1
}
