#!/bin/sh
#
# Gives each service an edit that passes its check, but with which it cannot run. The commands
# are those of docs/recipes/services.md, and of the recipe for nginx.
# The edit must be taken back and reported everywhere, and interrupt at most one machine,
# for less than 15 s. An undo must reach BIND.
#
# Usage: services.sh [SCENARIO...]
#   nginx, dnsmasq, sshd, haproxy, bind or nftables (default: all)

# shellcheck disable=SC2317 # The scenarios are called by name.
. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

OUTAGE_MAX_MS=15000
SCRIPTS=/usr/local/libexec/huffleraft/reload
RELOAD_NGINX=$SCRIPTS/reload-nginx
CAPABILITY=CAP_NET_ADMIN # For the firewall in each machine's own network namespace.

# edit FILE TEXT
edit() {
	printf '%s\n' "$2" | write_file 1 "/mnt/kv/$1"
}

# start_probe KIND
start_probe() {
	targets="10.0.0.1 10.0.0.2 10.0.0.3"
	[ "$1" != file ] || targets=$(on_all init_of | sed 's,.*,/proc/&/root/mnt/kv/key,')
	: >"$WORK/outages"
	# shellcheck disable=SC2086 # A list of words.
	python3 "$SOURCE/tests/system/recipes/probe.py" "$1" $targets >"$WORK/outages" &
	PROBE=$!
	poll grep -q ready "$WORK/outages"
}

# interrupts N: ends the probe, and expects at most N machines to have been out, and briefly.
interrupts() {
	kill "$PROBE" && wait "$PROBE" && awk -v most="$1" -v limit="$OUTAGE_MAX_MS" '
		NR > 1 { all = all " " $1; n += $1 > 0; is_long += $1 > limit }
		END { print "milliseconds without an answer:" all; exit NR != 4 || n > most || is_long }' "$WORK/outages"
}

# survives SERVICE PROBE N REASON FILE TEXT: makes a fatal edit, which may interrupt N machines.
survives() {
	must "$1: all deployments are ok" all_deployed
	must "$1: all machines answer the probe" start_probe "$2"
	must "$1: a file gets a fatal edit" edit "$5" "$6"
	check "$1: one machine takes a fatal edit back, and the others hold it back" poll takes_back 1 "$4"
	check "$1: every machine reports the fatal edit" on_all takes_back "$4"
	check "$1: the fatal edit interrupts at most $3 of the machines, for seconds" interrupts "$3"
	sed -n "s/^milli/# $1: &/p" "$OUTPUT"
}

# refuses SERVICE WHAT REASON FILE TEXT: expects that the edit is taken back, and removes the file.
refuses() {
	must "$1: all deployments are ok" all_deployed
	must "$1: a file gets a fatal edit" edit "$4" "$5"
	check "$1: $2 is taken back" poll takes_back 1 "$3"
	must "$1: the fatal file is removed" on 1 rm "/mnt/kv/$4"
}

# Unlike all_deployed, it does not wait for a retry.
deployed_at_once() {
	on 1 huffctl deploy status --timeout 55s
}

# Accepts connections on port 9000, and never answers.
start_hung_backend() {
	run "$1" 'systemctl is-active backend || systemd-run --unit backend nc -dlk 9000'
}

# wrap I PROGRAM SCRIPT: imitates another system's version of a program.
wrap() {
	printf '#!/bin/sh\n%s\n' "$3" | write_file "$1" "/usr/local/bin/$2" && on "$1" chmod +x "/usr/local/bin/$2"
}

# end_service UNIT DIRECTORY: frees the ports for the next scenario.
end_service() {
	check "$1: all deployments are ok after the correction" all_deployed
	must "$1: the deployments end" on_all run "huffctl deploy remove $2; systemctl stop $1"
}

# reload_slowly SCRIPT: pauses nginx's master on machine 1, and reloads. Runs the script once SIGHUP is pending.
reload_slowly() {
	run 1 "master=\$(cat /run/nginx.pid); kill -STOP \$master
		(until grep -q 'ShdPnd:.*1$' /proc/\$master/status; do sleep 0.1; done; sleep 1; $1) &
		$RELOAD_NGINX"
}

add_old_nginx() {
	on "$1" huffctl deploy add --yes /mnt/kv/nginx /etc/nginx --service nginx --one-at-a-time --reload \
		'newest="pgrep -nP $(cat /run/nginx.pid)"; old=$($newest); systemctl reload nginx; sleep 3; tail -n2 /var/log/nginx/error.log; [ $($newest) != $old ]'
}

scenario_nginx() {
	must "nginx runs" on_all on systemctl start nginx
	must "nginx is shared" follow_docs 1 "Share the configuration"
	must "nginx has a site" edit nginx/conf.d/site.conf 'server { listen 8080; return 200 old; }'
	must "nginx is deployed" follow_transcript "Deploy it on each machine"
	survives nginx http 0 "already in use" nginx/conf.d/new.conf 'server { listen 8740; }'
	check "nginx: all machines can restart it" on_all on systemctl restart nginx
	must "the edit is corrected" edit nginx/conf.d/new.conf 'server { listen 8081; return 200 new; }'
	check "nginx: the correction reaches all machines" on_all serves 8081 new
	survives "nginx without workers" http 1 "fatal code" nginx/modules-enabled/new.conf 'working_directory /none;'
	must "the edit is removed" on 1 rm /mnt/kv/nginx/modules-enabled/new.conf
	refuses nginx "an edit that ends all answers" curl nginx/conf.d/deaf.conf 'server { listen 80 proxy_protocol; }
		server { listen [::]:80 proxy_protocol; }'
	narrow='server { listen 127.0.0.1:8081; return 200 narrow; }'
	refuses nginx "a narrower listen" "already in use" nginx/conf.d/new.conf "$narrow"
	must "the deployments end" all_deployed
	must "the narrower listen follows the removal" edit nginx/conf.d/new.conf "$narrow"
	check "nginx: a narrower listen arrives in two edits" on_all serves 8081 narrow
	must "that site is removed" on 1 rm /mnt/kv/nginx/conf.d/new.conf
	must "a backend hangs" on_all start_hung_backend
	must "nginx passes all requests to it" edit nginx/sites-available/default \
		'server { listen 80; location / { proxy_pass http://127.0.0.1:9000; } }'
	check "nginx: a hung backend keeps no edit out" all_deployed
	check "nginx: a slow reload succeeds, and ignores the errors of others" reload_slowly \
		'echo "[emerg] 1#1: a check" >>/var/log/nginx/error.log; sleep 4; kill -CONT "$master"'
	check "nginx: the script fails if nginx dies meanwhile" \
		exits_with 1 "stopped or restarted" reload_slowly 'kill -KILL "$master"'
	must "nginx runs again" on 1 systemctl restart nginx
	must "nginx gets an address that the machine lacks" \
		run 1 'echo "server { listen 10.0.0.99:8082; }" >/etc/nginx/conf.d/local.conf'
	check "nginx: the script quotes why nginx refuses" exits_with 1 "Cannot assign" on 1 "$RELOAD_NGINX"
	check "nginx: the script quotes no earlier error" is 1 grep -c emerg "$WORK/captured"
	must "that address is removed" on 1 rm /etc/nginx/conf.d/local.conf
	check "nginx: the command of release 0.9.0 can be stored" on_all add_old_nginx
	must "nginx is edited" edit nginx/conf.d/new.conf 'server { listen 8081; return 200 stored; }'
	check "nginx: the stored command of release 0.9.0 reloads" on_all serves 8081 stored
	must "the deployments end" all_deployed
	must "a machine has only a reload command, and its nginx is down" run 1 'huffctl deploy add --yes \
		/mnt/kv/nginx /etc/nginx --reload "systemctl reload nginx"; huffctl deploy status; systemctl stop nginx'
	must "nginx is edited" edit nginx/conf.d/new.conf 'server { listen 8081; return 200 down; }'
	check "nginx: without --service, no edit stays while it is down" \
		poll fails_with "machine1 .*reload failed" on 1 huffctl deploy status
	must "add is repeated with --service" follow_docs 1 "Deploy it on each machine"
	must "nginx starts" on 1 systemctl start nginx
	check "nginx: add with --service delivers that edit" serves 1 8081 down
	end_service nginx /etc/nginx
}

scenario_dnsmasq() {
	must "dnsmasq runs" on_all on systemctl start dnsmasq
	must "dnsmasq is shared" on 1 huffctl import /etc/dnsmasq.d /mnt/kv/dnsmasq
	must "dnsmasq has a name" edit dnsmasq/printer.conf host-record=printer.example.com,10.0.0.9
	must "dnsmasq is deployed" on_all add_service dnsmasq
	survives dnsmasq dns 1 dnsmasq dnsmasq/printer.conf log-facility=/missing/log
	must "the edit is corrected" edit dnsmasq/printer.conf host-record=printer.example.com,10.0.0.10
	check "dnsmasq: the correction reaches all machines" on_all resolves 10.0.0.10
	refuses dnsmasq "an edit that turns DNS off" refused dnsmasq/deaf.conf port=0
	refuses dnsmasq "an edit that moves its port" refused dnsmasq/deaf.conf port=5353
	must "the deployments end" all_deployed
	must "a block list takes 8 s to read on one machine" run 1 'mkfifo /etc/blocked; systemd-run --unit blocked \
		sh -c "while sleep 1; do { sleep 8; echo 0.0.0.0 ads.example.com; } >/etc/blocked; done"'
	must "dnsmasq gets that list" edit dnsmasq/blocked.conf addn-hosts=/etc/blocked
	check "dnsmasq: a block list that loads slowly arrives" deployed_at_once
	must "that list is removed" on 1 rm /mnt/kv/dnsmasq/blocked.conf
	end_service dnsmasq /etc/dnsmasq.d
}

greets() {
	poll run "$1" "nc -w 1 localhost 22 | grep $2"
}

add_sshd() {
	run "$1" "$(documented_commands sshd | sed 1d)"
}

scenario_sshd() {
	# sshd would otherwise lock out the probe, which never logs in.
	must "sshd runs" on_all run 'echo PerSourcePenalties no >>/etc/ssh/sshd_config; systemctl start ssh'
	must "cloud-init allows passwords" \
		on_all run 'echo PasswordAuthentication yes >/etc/ssh/sshd_config.d/50-cloud-init.conf'
	check "sshd: the example prints what it shows" follow_transcript sshd
	check "sshd: the shared file wins over that of cloud-init" on_all run 'sshd -T | grep -ix "PasswordAuthentication no"'
	must "sshd is stopped on one machine" on 3 systemctl stop ssh
	check "sshd: the check passes while sshd is stopped" on_all add_sshd
	must "sshd runs again" on 3 systemctl start ssh
	survives sshd ssh 1 ssh sshd/new.conf 'ListenAddress 10.0.0.99'
	must "the edit is corrected" edit sshd/new.conf 'VersionAddendum corrected'
	check "sshd: the correction reaches all machines" on_all greets corrected
	must "another program has an IPv4 port" on_all on systemd-run --unit squatter nc -4lk 2222
	refuses sshd "a port that is free only for IPv6" "IPv4 port 2222" sshd/port.conf 'Port 2222'
	must "the deployments end" all_deployed
	must "sshd prints its settings as OpenSSH 10.4 does" \
		wrap 1 sshd '/usr/sbin/sshd "$@" | sed s/^listenaddress/ListenAddress/'
	must "the unit is named sshd" run 1 'systemctl stop ssh
		cp /usr/lib/systemd/system/ssh.service /etc/systemd/system/sshd.service; systemctl daemon-reload'
	check "sshd: the script restarts the unit that it is given" \
		run 1 "$SCRIPTS/reload-sshd sshd; systemctl is-active sshd"
	check "sshd: the script reads settings in mixed case" exits_with 1 "IPv4 port 2222" \
		run 1 "echo Port 2222 >/etc/ssh/sshd_config.d/local.conf; $SCRIPTS/reload-sshd sshd"
	must "Debian's sshd returns" run 1 'systemctl stop sshd
		rm /usr/local/bin/sshd /etc/ssh/sshd_config.d/local.conf; systemctl start ssh'
	must "the port is given up" on_all on systemctl stop squatter
	must "a socket unit starts sshd" on_all run 'systemctl stop ssh; systemctl start ssh.socket ssh'
	must "sshd is edited" edit sshd/new.conf 'VersionAddendum socket'
	check "sshd: an edit reaches all machines under ssh.socket" eval 'on_all greets socket && all_deployed'
	check "sshd: the way out runs" follow_docs 3 "Stop sharing a service's files"
	end_service "ssh.socket ssh" /etc/ssh/sshd_config.d
}

# haproxy_site TEXT [LINE]: prints Debian's configuration with a site, and a proxy for the hung backend.
haproxy_site() {
	cat "$DEBIAN/recipes/etc/haproxy/haproxy.cfg"
	printf '%s\n' "frontend site" "bind :8080" "${2:-}" \
		"http-request return status 200 content-type text/plain string $1" \
		"listen proxy" "bind :80" "server hung 127.0.0.1:9000"
}

scenario_haproxy() {
	must "HAProxy runs" on_all run 'systemctl stop nginx; systemctl start haproxy'
	must "a backend hangs" on_all start_hung_backend
	must "HAProxy is shared" on 1 huffctl import /etc/haproxy /mnt/kv/haproxy
	must "HAProxy has a site" edit haproxy/haproxy.cfg "$(haproxy_site old)"
	must "HAProxy is deployed" on_all add_service HAProxy
	survives HAProxy http 1 "Cannot assign" haproxy/haproxy.cfg "$(haproxy_site old 'bind 10.0.0.99:8081')"
	must "a frontend is disabled" edit haproxy/haproxy.cfg "$(haproxy_site old && echo disabled)"
	check "HAProxy: an edit that closes its port is taken back" poll takes_back 1 curl
	check "HAProxy: all machines can restart it" on_all on systemctl restart haproxy
	must "the edit is corrected" edit haproxy/haproxy.cfg "$(haproxy_site new)"
	check "HAProxy: the correction reaches all machines" on_all serves 8080 new
	must "the deployments end" all_deployed
	must "systemctl returns before HAProxy has announced its reload" wrap 1 systemctl \
		'[ "$*" != "reload haproxy" ] || set -- kill -s USR2 --kill-whom=main haproxy; exec /usr/bin/systemctl "$@"'
	must "a script takes 6 s to load on one machine" on_all run \
		'echo "os.execute(\"test $(hostname) != machine1 || sleep 6\")" >/etc/slow.lua'
	must "HAProxy gets that script" edit haproxy/haproxy.cfg "$(haproxy_site slow | sed '/^global/a lua-load /etc/slow.lua')"
	check "HAProxy: a configuration that loads slowly arrives" deployed_at_once
	must "Debian's systemctl returns" on 1 rm /usr/local/bin/systemctl
	end_service haproxy /etc/haproxy
}

# zone ADDRESS
zone() {
	printf '%s\n' '$TTL 60' "@ SOA ns admin ${1##*.} 60 60 60 60" "@ NS ns" "ns A 10.0.0.1" "printer A $1"
}

scenario_bind() {
	declared='zone "example.com" { type primary; file "/etc/bind/db.example"; };'
	must "BIND runs" on_all on systemctl start named
	must "BIND is shared" run 1 'huffctl import /etc/bind /mnt/kv/bind; rm /mnt/kv/bind/rndc.key'
	must "BIND has a zone" edit bind/db.example "$(zone 10.0.0.9)"
	must "the zone is declared" edit bind/named.conf.local "$declared"
	must "BIND is deployed" on_all add_service BIND
	survives BIND dns 1 named bind/named.conf.local "$declared
		logging { channel lost { file \"/missing/log\"; }; category default { lost; }; };"
	must "the edit is removed" edit bind/named.conf.local "$declared"
	must "BIND's options are saved" on 1 cp /mnt/kv/bind/named.conf.options /root
	survives "BIND without clients" dns 1 REFUSED bind/named.conf.options \
		'options { directory "/var/cache/bind"; allow-query { none; }; };'
	must "BIND ignores all requests" edit bind/named.conf.options \
		'options { directory "/var/cache/bind"; blackhole { any; }; };'
	check "BIND: an edit that ends all answers is taken back with its cause" poll takes_back 1 "timed out"
	must "BIND's options return" on 1 cp /root/named.conf.options /mnt/kv/bind
	must "the deployments end" all_deployed
	check "BIND: all machines can restart it" on_all on systemctl restart named
	must "the edit is corrected" edit bind/named.conf.local "$declared // corrected"
	check "BIND: the correction reaches all machines" \
		poll on_all on grep corrected /etc/bind/named.conf.local

	must "the zone changes" edit bind/db.example "$(zone 10.0.0.10)"
	must "all machines have the change" on_all resolves 10.0.0.10
	must "the change is undone" run 2 'huffctl undo --yes /mnt/kv/bind \
		"$(getfattr --only-values -n user.huffleraft.rev /mnt/kv/bind/db.example)"'
	check "BIND: an undo reaches all machines" on_all resolves 10.0.0.9

	must "only root may read the zone" on 1 chmod 600 /mnt/kv/bind/db.example
	check "BIND: a zone that it cannot read is rejected" \
		poll fails_with "rejected.*permission denied" on 1 huffctl deploy status
	must "all may read the zone" on 1 chmod 644 /mnt/kv/bind/db.example
	end_service named /etc/bind
}

# rules PORT [OUTPUT_RULE]
rules() {
	cat <<-END
		table inet shared {
			chain input {
				type filter hook input priority filter; policy drop;
				iifname lo accept
				ct state established,related accept
				ip saddr 10.0.0.0/24 tcp dport $1 accept
			}
			chain output {
				type filter hook output priority filter;
				${2:-}
			}
		}
	END
}

# set_ecn I VALUE
set_ecn() {
	echo "$2" | ip netns exec "machine$1" tee /proc/sys/net/ipv4/tcp_ecn
}

# The check of release 0.15.0 accepts any table.
add_old_nftables() {
	on "$1" huffctl deploy add --yes /mnt/kv/nftables /etc/nftables.d --service nftables --one-at-a-time \
		--check 'nft -c -f /etc/nftables.conf' --reload reload-nftables
}

# rejects WHAT REASON TEXT
rejects() {
	must "nftables: a file has $1" edit nftables/web.nft "$3"
	check "nftables: all machines reject $1" poll is 3 run 1 "huffctl deploy status | grep -c 'rejected.*$2'"
}

follow_nftables_notes() {
	must "nftables has a harmless table that no reload resets" edit nftables/web.nft 'table inet web { }'
	must "nftables is deployed as in release 0.15.0" on_all add_old_nftables
	check "nftables: add names a table that no reload resets" \
		fails_with "no reload resets table inet web" add_service 1 nftables 2
	check "nftables: each machine follows the upgrade's step" on_all follow_docs "Reset another table of nftables"
	check "nftables: add accepts a table that a reload resets" on_all add_service nftables 2
	survives "nftables with another table" file 1 "no member can connect" \
		nftables/web.nft "$(rules 8704 | sed s/shared/web/)"
	must "that table is removed" on 1 rm /mnt/kv/nftables/web.nft
	must "the deployments end" all_deployed
	check "nftables: a reload deletes a table whose file is gone" lacks web on_all on nft list tables
}

scenario_nftables() {
	must "another program has rules" on_all on nft add table ip other
	must "nftables is prepared" on_all follow_docs nftables
	must "one machine is prepared twice" follow_docs 1 nftables
	check "nftables: a second preparation adds no line" is 1 on 1 grep -c '^include' /etc/nftables.conf
	must "there is a key to read" edit key value
	must "nftables has rules" edit nftables/shared.nft "$(rules 8740)"
	must "one machine includes a local table from a similar path" run 1 'mkdir -p /etc/nftables
		echo "table inet docker { }" >/etc/nftables/docker.nft
		echo "include \"/etc/nftables/docker.nft\"" >>/etc/nftables.conf'
	check "nftables: add takes no local file for a shared one" add_service 1 nftables 2
	follow_nftables_notes
	rejects "a fatal rule in another table" "resets table inet mail" "$(rules 8704 | sed s/shared/mail/)"
	rejects "a table of another family" "resets table ip shared" 'add table shared'
	rejects "a chain in another program's table" "No such file" \
		'add chain ip other input { type filter hook input priority 0; policy drop; }'
	must "a file only mentions a table, and names an interface" edit nftables/web.nft '# table inet mail
		add chain inet shared web
		add rule inet shared web oif eth0 accept comment "table inet mail"'
	check "nftables: a comment on another table passes the check" all_deployed
	survives nftables file 1 "no member can connect" nftables/shared.nft "$(rules 8704)"
	must "the rules forbid new connections to the members" \
		edit nftables/shared.nft "$(rules 8740 'tcp dport 8740 ct state new drop')"
	check "nftables: a rule against dialling is taken back" poll takes_back 1 "timed out"
	must "the edit is corrected" edit nftables/shared.nft "$(rules '{ 22, 8740 }')"
	check "nftables: the correction reaches all machines" poll on_all run 'nft list ruleset | grep "22, 8740"'
	must "the deployments end" all_deployed
	check "nftables: the reloads have kept another program's rules" on_all on nft list table ip other
	check "nftables: the reloads have left no earlier shared rule" is 1 run 1 'nft list ruleset | grep -c dport'
	must "the machines ask for ECN" on_all set_ecn 1
	check "nftables with ECN: each machine accepts good rules" on_all on "$SCRIPTS/reload-nftables"
	must "the machines only accept ECN" on_all set_ecn 2
	must "ss -K closes nothing" on_all wrap ss 'case $1 in -K*) ;; *) exec /usr/bin/ss "$@" ;; esac'
	survives "nftables without ss -K" file 1 "no member can connect" nftables/shared.nft "$(rules 8704)"
	must "the edit is corrected" edit nftables/shared.nft "$(rules 8740) # corrected"
	check "nftables without ss -K: a good edit reaches all machines" all_deployed
	check "nftables without ss -K: each machine accepts good rules at once" on_all on "$SCRIPTS/reload-nftables"
	must "all nodes restart" on_all on systemctl restart huffleraft
	check "nftables: the nodes find each other after a restart" poll has_three_voters
	end_service nftables /etc/nftables.d
}

must "three machines form a cluster" form_cluster
must "the test can reach the machines" ip address add 10.0.0.254/24 dev switch

[ $# != 0 ] || set -- nginx dnsmasq sshd haproxy bind nftables
for scenario; do
	must "$scenario is a scenario" command -v "scenario_$scenario"
	"scenario_$scenario"
done

finish
