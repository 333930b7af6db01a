#!/bin/sh
#
# Runs a shell script on the current directory in Debian 13, as root and with the
# host's FUSE and loop devices. With SUDO_UID, git accepts the directory's owner.
#
# Usage: in-debian.sh SCRIPT

exec docker run --rm --init --privileged --volume /dev:/dev --volume "$PWD:/source" \
	--workdir /source --env "SUDO_UID=$(id -u)" debian:13 \
	sh -ec "apt-get -qq update; ${1:?a script}"
