#!/bin/sh
#
# Runs a shell script on the current directory in a Debian, as root and with the
# host's FUSE and loop devices. With SUDO_UID, git accepts the directory's owner.
#
# Usage: in-debian.sh 12|13 SCRIPT

exec docker run --rm --init --privileged --volume /dev:/dev --volume "$PWD:/source" \
	--workdir /source --env "SUDO_UID=$(id -u)" "debian:${1:?a Debian version}" \
	sh -ec "apt-get -qq update; ${2:?a script}"
