# shellcheck shell=sh
# Reads the metrics and the HTTP endpoints of nodes; source after
# cluster_lib.sh. Node I serves HTTP on the port of node I + 5.

http_address_of() {
	address_of $(($1 + 5))
}

# Gives every node its --metrics-listen.
prefix_of() {
	echo "env HUFFLERAFT_METRICS_LISTEN=$(http_address_of "$1")"
}

# fetch I PATH [CURL OPTION...]: prints the body and then the status code.
fetch() {
	url=http://$(http_address_of "$1")$2
	shift 2
	limit curl -s --noproxy '*' -w '%{http_code}\n' "$@" "$url"
}

# answers I PATH PATTERN: expects the lines of fetch, joined by spaces, to match
# the extended regular expression in full.
answers() {
	answer=$(fetch "$1" "$2" | paste -s -d ' ')
	echo "$answer"
	echo "$answer" | grep -qxE -- "$3"
}

# metric I SAMPLE: prints the value of a sample, given without "huffleraft_".
metric() {
	fetch "$1" /metrics | SAMPLE=huffleraft_$2 awk '
		$1 == ENVIRON["SAMPLE"] { print $2; found = 1 }
		END { exit !found }'
}

# metric_is I SAMPLE CONDITION: expects the value to meet a condition of awk,
# such as "> 0".
metric_is() {
	value=$(metric "$1" "$2") || return 1
	echo "$2 is $value, expected $3"
	awk "BEGIN { exit !($value $3) }"
}
