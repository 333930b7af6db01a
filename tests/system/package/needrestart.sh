#!/bin/sh
#
# Succeeds if the system in ROOT exempts the nodes' units from needrestart, and no
# others. Like needrestart, it evaluates the files as Perl.
#
# Usage: needrestart.sh ROOT

set -eu

ignored=$(cat "${1:?a system}"/etc/needrestart/conf.d/*.conf | perl -we 'use strict;
	my %nrconf = (blacklist_rc => []);
	eval do { local $/; <STDIN> };
	die $@ if $@;
	print join " ", grep { my $unit = $_; grep { $unit =~ $_ } @{$nrconf{blacklist_rc}} } @ARGV' \
	huffleraft.service huffleraft@web.service huffleraft-deploy@app.service nginx.service)
echo "ignored: $ignored"
[ "$ignored" = "huffleraft.service huffleraft@web.service" ]
