#!/bin/sh
#
# Reloads nginx whenever its shared configuration changes, on any node. nginx
# keeps its old configuration if the new one is invalid.
#
# Usage: reload-nginx.sh PATH [NGINX_OPTION...]
#
# Put this in the http block of each machine's nginx.conf. Avoid a wildcard: it
# would match nothing, without an error, while the mount is unavailable.
#
#   include /mnt/kv/nginx/sites.conf;
#
# nginx cannot start without that file, so order it after huffleraft.service.
# Then run the script on each machine, for example as a systemd service:
#
#   [Unit]
#   After=huffleraft.service nginx.service
#   [Service]
#   ExecStart=/usr/local/bin/reload-nginx.sh /mnt/kv/nginx
#   Restart=always
#   RestartSec=5
#   [Install]
#   WantedBy=multi-user.target

set -eu

path=${1:?usage: reload-nginx.sh PATH [NGINX_OPTION...]}
shift

# huffctl also runs the command at the start, for changes that nginx has missed.
# shellcheck disable=SC2016 # The inner shell expands it.
exec huffctl watch --wait "$path" -- sh -c '
	nginx -t -q "$@" && nginx -s reload "$@" &&
		echo "reloaded nginx at revision $HUFFLERAFT_REVISION"' sh "$@"
