# shellcheck shell=sh
# Three machines with a cluster, for a recipe; source after lib.sh.

. "$(dirname "$0")/../package/machine_lib.sh"

# Lays this build out like the archive, in $WORK/build/archive. The libraries that the
# machines lack go to $WORK/build/usr.
stage_build() {
	archive=$WORK/build/archive
	staged=$archive/root/usr/local
	meson install -C "$BUILD" --no-rebuild --quiet --strip --destdir "$archive/root" &&
		mkdir -p "$staged/share/doc/huffleraft/examples" "$WORK/build/usr/local/lib" &&
		cp "$SOURCE/packaging/install.sh" "$archive" &&
		cp "$SOURCE"/examples/*.sh "$staged/share/doc/huffleraft/examples" || return 1
	for library in $(ldd "$staged/bin/huffleraft" "$staged/bin/huffctl" | awk '$2 == "=>" { print $3 }'); do
		[ -e "$DEBIAN/recipes$library" ] || cp "$library" "$WORK/build/usr/local/lib" || return 1
	done
}

# run I SCRIPT
run() {
	on "$1" sh -ec "$2" </dev/null
}

# A timer of certbot that fired by itself would disturb the tests.
install_build() {
	create_machine "$1" recipes && cp -a "$WORK"/build/* "$WORK/root$1" &&
		run "$1" 'ldconfig; /archive/install.sh; systemctl disable --now certbot.timer'
}

form_cluster() {
	stage_build && on_all install_build && line=$(on 1 huffctl init) &&
		on 2 sh -c "$line" && on 3 sh -c "$line" && poll has_three_voters
}

has_three_voters() {
	on 1 grep "3 of 3 voters" /mnt/kv/.status
}

# on_all FUNCTION [ARGUMENT...]: calls it with each machine's number as the first argument.
on_all() {
	action=$1
	shift
	"$action" 1 "$@" && "$action" 2 "$@" && "$action" 3 "$@"
}

# together FUNCTION [ARGUMENT...]: like on_all, but in parallel.
together() {
	action=$1
	shift
	"$action" 1 "$@" &
	first=$!
	"$action" 2 "$@" &
	second=$!
	"$action" 3 "$@" && wait "$first" && wait "$second"
}

# serves I PORT TEXT
serves() {
	poll is "$3" on "$1" curl -s "localhost:$2"
}

# resolves I ADDRESS: waits until that machine's dnsmasq has this address for the printer.
resolves() {
	poll run "$1" "busybox nslookup -type=a printer.example.com 127.0.0.1 | grep -x 'Address: $2'"
}

all_deployed() {
	poll on 1 huffctl deploy status
}

# takes_back I REASON: expects that machine's status to show that one machine has taken an edit
# back, and that the others have not tried it.
takes_back() {
	exits_with 1 "taken back" on "$1" huffctl deploy status &&
		is 1 grep -cE "taken back [0-9]+: .*$2" "$WORK/captured" &&
		is 2 grep -c "held back .* has taken this edit back" "$WORK/captured"
}

# Hides what differs between two runs: numbers, months, machines' names and columns' widths.
generalise() {
	sed -E 's/\<(machine[123]|one|two|three)\>/HOST/g; s/=[A-Z][a-z]{2} +/=MONTH /
		s/[0-9]+/0/g; s/ +$//; s/ +/ /g'
}

# prints_step I COMMAND EXPECTED: "..." in EXPECTED stands for any text.
prints_step() {
	on "$1" env HOME=/root PODMAN_IGNORE_CGROUPSV1_WARNING=1 sh -ec "cd; $2" >"$WORK/step" 2>&1 </dev/null
	step_status=$?
	pattern=$(printf '%s\n' "$3" | generalise | sed -zE 's/[][*?\\]/\\&/g; s/ ?\.\.\.[ \n]?/*/g')
	# shellcheck disable=SC2254 # It is a pattern.
	case $(generalise <"$WORK/step") in
	$pattern) return "$step_status" ;;
	esac
	return 1
}

# follow_transcript HEADING [N]: runs each "one# COMMAND" of that block on its machine, or
# "each# COMMAND" on all, and expects the output below it. --yes answers a question.
# Commands that ask a service are repeated until it has followed.
follow_transcript() {
	documented "$@" | sed -z 's/\\\n *//g' >"$WORK/transcript"
	prompt='^(one|two|three|each)# '
	steps=$(grep -cE "$prompt" "$WORK/transcript") || return 1
	for step in $(seq "$steps"); do
		text=$(awk -v step="$step" "/$prompt/ { n++ } n == step" "$WORK/transcript")
		typed=$(printf '%s\n' "$text" | sed 's/^[a-z]*# //; q')
		shown=$(printf '%s\n' "$text" | sed '1d; /^Continue? /d')
		case $text in *'Continue? [y/N] y'*) typed="$typed --yes" ;; esac
		case $typed in
		curl* | openssl*) repeat=poll ;;
		*) repeat= ;;
		esac
		for machine in $(echo "${text%%#*}" | sed 's/one/1/; s/two/2/; s/three/3/; s/each/1 2 3/'); do
			$repeat prints_step "$machine" "$typed" "$shown" || {
				printf '%s\n' "$text" "but it has printed, with the status $step_status:"
				cat "$WORK/step"
				return 1
			}
		done
	done
}

# Stops the nodes of machines 2 and 3.
lose_quorum() {
	on 2 systemctl stop huffleraft && on 3 systemctl stop huffleraft
}

regain_quorum() {
	on 2 systemctl start huffleraft && on 3 systemctl start huffleraft && poll has_three_voters
}

# Cuts the power of all machines, and boots only the first.
boot_alone() {
	on_all end_machine KILL && boot_machine 1
}

boot_others() {
	boot_machine 2 && boot_machine 3 && poll has_three_voters
}

# need_program NAME: skips the test without a program that prepare.sh takes from conda-forge.
need_program() {
	[ -e "$DEBIAN/recipes/usr/local/bin/$1" ] || skip_all "Debian lacks $1; install micromamba to get it from conda-forge"
}

# paste_block I HEADING [N]: like follow_docs, but goes on after a line has failed, as a terminal does.
paste_block() {
	block=$(documented "$2" "${3:-1}") && on "$1" sh -c "$block"
}

# main_pid UNIT: on machine 1.
main_pid() {
	on 1 systemctl show --value --property MainPID "$1"
}

# is_unprivileged UNIT: on machine 1.
is_unprivileged() {
	not is root on 1 ps -o user= -p "$(main_pid "$1")"
}

# has_failed_to_start UNIT: succeeds once machine 1 has tried that unit in vain since its boot.
has_failed_to_start() {
	run 1 "journalctl --boot --unit $1 | grep 'Failed to start'"
}

# start_authority [NAME...]: starts pebble on machine 3. It validates www.example.com and these names
# at machine 2, which need not be the one that requests them.
start_authority() {
	echo "10.0.0.2 www.example.com $*" >>"$WORK/root3/etc/hosts" &&
		on 3 openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pebble -addext subjectAltName=IP:10.0.0.3 \
			-keyout /root/key.pem -out /root/cert.pem &&
		write_file 3 /root/pebble.json <<-END &&
			{"pebble": {"listenAddress": "10.0.0.3:14000", "httpPort": 80, "tlsPort": 443,
			"managementListenAddress": "10.0.0.3:15000",
			"certificate": "/root/cert.pem", "privateKey": "/root/key.pem"}}
		END
		on 3 systemd-run --unit pebble -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 \
			-E PEBBLE_AUTHZREUSE=0 pebble -config /root/pebble.json &&
		poll on 1 curl -sk https://10.0.0.3:14000/dir
}

# add_service I SERVICE [N]: runs the deploy add with which that block of docs/recipes/services.md ends.
add_service() {
	block=$(documented "$2" "${3:-1}") && run "$1" "$block --yes"
}

# install_postfix I: the other recipes' machines have no mail server.
install_postfix() {
	run "$1" 'echo "postfix postfix/main_mailer_type select Local only" | debconf-set-selections
		DEBIAN_FRONTEND=noninteractive dpkg --install /packages/postfix/*.deb
		postconf virtual_alias_domains=example.com; systemctl restart postfix'
}

# answers_recipient I NAME CODE: waits until that machine's Postfix gives NAME@example.com that code.
answers_recipient() {
	poll run "$1" "curl -vm 10 smtp://127.0.0.1 --mail-rcpt $2@example.com -T /dev/null 2>&1 |
		grep -A 2 '^> RCPT' | grep '^< $3 '"
}
