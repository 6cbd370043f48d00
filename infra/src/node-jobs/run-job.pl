#!/usr/bin/perl
# The job's service. It exits after the command, so that the service manager kills what that has left behind.
# Every later start, as after a reboot, only sleeps.
# Usage: run-job.pl FOLDER
#
# A job's folder holds:
# - `identity`: its key and the boot in which it was ordered
# - `order`: its command, with environment and input, until it starts
# - `started`, and `lock`, which is locked from then until the result is stored
# - `stdout` and `stderr`: the end of its output
# - `result`: its exit code
# - `reserve`: disk space for these three
use strict;
my $ENDED_BY_GUARD = 251;
my $folder = shift;
$0 = "holdfast $folder";
sub slurp { open(my $file, '<:raw', $_[0]) or return ''; local $/; <$file> // '' }
sub save {
  my $path = "$folder/$_[0]";
  open(my $file, '>:raw', "$path.new") or return;
  print($file $_[1]) && close($file) && rename("$path.new", $path);
}
exec 'sleep', 'infinity' if -e "$folder/started" || slurp("$folder/identity") !~ / (.+)/s || $1 ne slurp('/proc/sys/kernel/random/boot_id');
open(my $lock, '<', "$folder/lock") or die "$folder/lock: $!\n";
flock($lock, 2) && rename("$folder/order", "$folder/started") or die "$folder: $!\n";
my ($directory, $input, $guard, $environment, @command) = unpack '(N/a)*', slurp("$folder/started");
truncate("$folder/started", 0);

my (%pipe, %end);
pipe($pipe{$_}, $end{$_}) or die "pipe: $!\n" for 'stdout', 'stderr';
my $pid = fork // die "fork: $!\n";
if (!$pid) {
  close $lock;
  # systemd starts services with SIGPIPE ignored.
  $SIG{PIPE} = 'DEFAULT';
  if ($input eq '') { open(STDIN, '<', '/dev/null') }
  else {
    pipe(my $read, my $write) or die "pipe: $!\n";
    if (!(fork // die "fork: $!\n")) { close $_ for $read, values %end; print $write $input; exit }
    open(STDIN, '<&', $read);
  }
  open(STDOUT, '>&', $end{stdout}) && open(STDERR, '>&', $end{stderr}) or die "dup: $!\n";
  %ENV = (%ENV, map { split /=/, $_, 2 } split /\0/, $environment);
  exec 'sh', '-c', 'cd -- "$0" && exec "$@"', $directory, @command;
  die "sh: $!\n";
}
close $_ for values %end;

my %text = (stdout => '', stderr => '');
my %limit = (stdout => 1 << 20, stderr => 1 << 16);
my %is_new;
sub collect {
  my $ready = '';
  vec($ready, fileno $_, 1) = 1 for values %pipe;
  return 0 if select($ready, undef, undef, $_[0]) <= 0;
  for my $name (grep { vec($ready, fileno $pipe{$_}, 1) } keys %pipe) {
    sysread($pipe{$name}, $text{$name}, 1 << 16, length $text{$name}) or delete $pipe{$name};
    substr($text{$name}, 0, -$limit{$name}, '') if length $text{$name} > $limit{$name};
    $is_new{$name} = 1;
  }
  1;
}
my ($code, $saved_at, $guarded_at) = (undef, 0, time);
until (defined $code) {
  collect(%pipe ? 0.25 : 0.005);
  if (waitpid($pid, 1) == $pid) { $code = $? & 127 ? 128 + ($? & 127) : $? >> 8 }
  elsif ($guard ne '' && abs(time - $guarded_at) >= 2) {
    $guarded_at = time;
    $code = $ENDED_BY_GUARD if system('sh', '-c', $guard) == 0;
  }
  next if time == $saved_at;
  $saved_at = time;
  delete $is_new{$_} && save($_, substr($text{$_}, -4096)) for keys %text;
}
for (1 .. 32) { %pipe && collect(0.01) or last }
unlink "$folder/reserve";
save('stderr', $text{stderr}) && save('stdout', $text{stdout}) && save('result', $code) or die "The result cannot be stored: $!\n";
