# A service for services.sh. It never exits by itself, and ignores all errors.
#
# Usage: service.pl reads|watches FILE COPY   keeps COPY equal to FILE
#        service.pl runs LOG                  logs its start time and the time, and ignores SIGTERM
use strict;
use warnings;

my ($mode, $file, $copy) = @ARGV;
use constant { INOTIFY_INIT => 253, INOTIFY_ADD_WATCH => 254, IN_CLOSE_WRITE => 8 };    # Of amd64.

sub pause { select undef, undef, undef, 0.1 }

sub copy {
	open my $in, '<', $file or return;
	defined(my $value = <$in>) or return;
	open my $out, '>', $copy or return;
	print $out $value;
}

if ($mode eq 'reads') {
	copy, pause while 1;
} elsif ($mode eq 'watches') {
	my $fd = syscall INOTIFY_INIT;
	open my $events, '<&=', $fd or die "inotify: $!";
	syscall INOTIFY_ADD_WATCH, $fd, $file, IN_CLOSE_WRITE;
	copy, sysread $events, my $event, 4096 while 1;
} else {
	$SIG{TERM} = 'IGNORE';
	open my $log, '>>', $file or die "$file: $!";
	chomp(my $start = `date +%s%3N`);
	syswrite($log, "$start " . `date +%s%3N`), pause while 1;
}
