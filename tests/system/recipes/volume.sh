#!/bin/sh
#
# Follows docs/recipes/volume.md with Podman.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# The machines are containers themselves, and have no network from which to pull the image.
prepare_podman() {
	printf '%s\n' '[containers]' 'cgroups = "disabled"' 'keyring = false' 'default_ulimits = []' |
		write_file "$1" /etc/containers/containers.conf &&
		printf '%s\n' '[storage]' 'driver = "vfs"' 'runroot = "/run/containers/storage"' \
			'graphroot = "/var/lib/containers/storage"' |
		write_file "$1" /etc/containers/storage.conf &&
		on "$1" sh -ec 'mkdir -p /tmp/image/bin; cd /tmp/image; cp /usr/bin/busybox bin
			for name in httpd mv sh; do ln -s busybox "bin/$name"; done
			tar c . | podman import - busybox'
}

container_of() {
	on "$1" podman --log-level error inspect --format '{{.Id}}' www
}

# publish I TEXT
publish() {
	echo "$2" | write_file "$1" /mnt/kv/www/index.html
}

must "three machines form a cluster" form_cluster
must "each machine has the image" on_all prepare_podman

check "each machine starts the container" on_all follow_docs "Run the container"
must "a page is published" publish 1 first
check "all containers serve the volume" on_all serves 8081 first
check "writes of a host and of a container reach the others" follow_transcript "Change a file"

FIRST=$(container_of 1)
must "the node reloads" on 1 systemctl reload huffleraft
must "a page is published" publish 2 reloaded
check "a container follows an edit after its node's reload" serves 1 8081 reloaded
check "the reload has left the container running" is "$FIRST" container_of 1
must "the node restarts" on 1 systemctl restart huffleraft
must "a page is published" publish 2 restarted
check "a container follows an edit after its node's restart" serves 1 8081 restarted

must "the unit of machine 3 has container.conf instead of its own lines" run 3 "
	systemctl disable --now www
	sed -i -E '/^(BindsTo|After|Restart|RestartSec|WantedBy)=/d' /etc/systemd/system/www.service
	$(documented "Install a drop-in" | sed 's/reads\.conf/container.conf/; s/\<app\>/www/g')"
must "that container serves" serves 3 8081 restarted
for event in 'kill -KILL "$(cat /var/lib/huffleraft/default/LOCK)"' 'systemctl restart huffleraft' \
	'systemctl stop huffleraft; systemctl start huffleraft'; do
	must "$event" run 3 "$event"
	must "a page is published" publish 2 "$event"
	check "a container with container.conf follows an edit after: $event" serves 3 8081 "$event"
done
must "the page is restored" publish 2 restarted
must "machine 1 has it" serves 1 8081 restarted

check "reads without a quorum are allowed" follow_docs 1 "Change a file" 2
must "all machines lose power" on_all end_machine KILL
must "one machine boots" boot_machine 1
check "a machine that boots alone after a power cut serves the volume" serves 1 8081 restarted

check "a machine stops sharing the volume" follow_docs 1 "Stop sharing the volume"
check "the container serves the copied files" serves 1 8081 restarted
must "the local copy changes" run 1 'echo local >/srv/www/index.html'
must "the block is pasted again" on 1 sh -c "$(documented "Stop sharing the volume")"
check "a second paste keeps the local files" is local on 1 cat /srv/www/index.html
must "that machine uninstalls huffleraft" on 1 /archive/install.sh --uninstall
check "the container serves its copy without huffleraft" serves 1 8081 local
must "that machine reboots" eval 'shut_down 1 && boot_machine 1'
check "the container starts at a boot without huffleraft" serves 1 8081 local

finish
