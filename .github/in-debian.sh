#!/bin/sh
#
# Runs a shell script on the current directory in an image of Debian, as root and with the
# host's FUSE and loop devices. With SUDO_UID, git accepts the directory's owner.
#
# Usage: in-debian.sh IMAGE SCRIPT

exec docker run --rm --init --privileged --volume /dev:/dev --volume "$PWD:/source" \
	--workdir /source --env "SUDO_UID=$(id -u)" "${1:?an image}" \
	sh -ec "apt-get -qq update; ${2:?a script}"
