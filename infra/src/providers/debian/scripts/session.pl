#!/usr/bin/perl
# Runs Holdfast's short scripts sequentially on a Debian machine, so that each costs a fork instead of a remote program start.
# They leave nothing running, and so need no control group: each is a process group, which is killed when standard input ends.
#
# Both directions use frames: a letter, a 32-bit big-endian length, and the payload. Requests: `J` a command, as NUL-separated TOKEN|- USER|-
# DIRECTORY PROGRAM ARGUMENT...; `E` its environment as NUL-terminated KEY=VALUE entries; `I` its input; `C` end of input, which starts
# the command; `.` a heartbeat. Responses: `O` standard output; `R` standard error; `X` the exit code, by shell conventions; `F` why the
# command could not start. A command without a program only asks whether the session is still admitted.
# The session ends at EOF or after 45 s without input.
#
# perl session.pl
use strict;
use warnings;
use IO::Handle ();
use POSIX ();
use constant { SILENCE_SECONDS => 45, PIECE_BYTES => 65536, LOOK_SECONDS => 5 };

my ($frames, $heard) = ('', time);
$SIG{PIPE} = 'IGNORE';

require './fencing.pl';

sub say_frame {
  my $text = pack('aN', $_[0], length $_[1]) . $_[1];
  while ($text ne '') {
    my $written = syswrite(STDOUT, $text);
    if (defined $written) { substr($text, 0, $written, '') }
    elsif (!$!{EINTR}) { exit }
  }
}

sub hear {
  my $count = sysread(STDIN, $frames, PIECE_BYTES, length $frames);
  $heard = time if $count;
  return $count;
}

sub next_frame {
  return if length($frames) < 5;
  my ($letter, $length) = unpack('aN', $frames);
  return if length($frames) < 5 + $length;
  my $content = substr($frames, 5, $length);
  substr($frames, 0, 5 + $length, '');
  return ($letter, $content);
}

sub become {
  my ($in, $out, $err, $environment, $token, $user, $directory, @command) = @_;
  setpgrp(0, 0);
  eval { mark_group($token) } or POSIX::_exit(126) if $token ne '-';
  POSIX::dup2(fileno($in), 0);
  POSIX::dup2(fileno($out), 1);
  POSIX::dup2(fileno($err), 2);
  $SIG{PIPE} = 'DEFAULT';
  %ENV = map { split /=/, $_, 2 } split /\0/, $environment;
  my @as = $user eq '-' ? () : ('setpriv', "--reuid=$user", "--regid=$user", '--init-groups', '--');
  my @whole = (@as, 'sh', '-c', REQUIRE_TOKEN . '; shift; cd -- "$1" && shift && exec "$@"', 'sh', $token, $directory, @command);
  { no warnings; exec { $whole[0] } @whole }
  syswrite(STDERR, "$whole[0]: $!\n");
  POSIX::_exit(126);
}

# A host may have been given to another machine since the session began. Its caller then starts a new one, which is refused.
sub is_admitted {
  my $path = $ENV{HOLDFAST_GUARD_FILE} // return 1;
  open(my $file, '<', $path) or return 0;
  return (<$file> // '') =~ s/\n$//r eq $ENV{HOLDFAST_GUARD_LINE};
}

sub run {
  my ($job, $environment, $input) = @_;
  exit unless is_admitted();
  my ($token, @words) = split /\0/, $job, -1;
  return say_frame('X', 0) if @words == 2;
  my @pipes;
  for (1 .. 3) { pipe(my $read, my $write) or return say_frame('F', "pipe: $!"); push @pipes, [$read, $write] }
  my $newer = $token eq '-' ? undef : eval { enter_fence($token) };
  return say_frame('F', "the fencing token: $@") if $@;
  return say_frame('F', STALE_TOKEN_WORDS . " $newer") if defined $newer;
  my $pid = fork // return say_frame('F', "fork: $!");
  my ($in, $out, $err) = ($pipes[0][1], $pipes[1][0], $pipes[2][0]);
  become($pipes[0][0], $pipes[1][1], $pipes[2][1], $environment, $token, @words) if $pid == 0;
  setpgrp($pid, $pid);
  close($pipes[0][0]); close($pipes[1][1]); close($pipes[2][1]);
  $in->blocking(0);
  my %open = (O => $out, R => $err);
  while (%open) {
    if ($in && $input eq '') { close($in); undef $in }
    my ($readable, $writable) = ('', '');
    vec($readable, fileno($_), 1) = 1 for \*STDIN, values %open;
    vec($writable, fileno($in), 1) = 1 if $in;
    my $ready = select($readable, $writable, undef, LOOK_SECONDS);
    if (time - $heard > SILENCE_SECONDS || $ready > 0 && vec($readable, 0, 1) && !hear()) { kill('KILL', -$pid); exit }
    next if $ready <= 0;
    if ($in && vec($writable, fileno($in), 1)) {
      my $written = syswrite($in, $input, PIECE_BYTES);
      # The command has closed its input. Its exit code tells whether that is an error.
      if (defined $written) { substr($input, 0, $written, '') } elsif (!$!{EAGAIN} && !$!{EINTR}) { $input = '' }
    }
    for my $letter (keys %open) {
      next if !vec($readable, fileno($open{$letter}), 1);
      my $count = sysread($open{$letter}, my $piece, PIECE_BYTES);
      if ($count) { say_frame($letter, $piece) } elsif (defined $count || !$!{EINTR}) { close(delete $open{$letter}) }
    }
  }
  close($in) if $in;
  waitpid($pid, 0);
  unlink(glob(FENCE_FOLDER . "/*.group.$pid.*")) if $token ne '-';
  say_frame('X', $? & 127 ? 128 + ($? & 127) : $? >> 8);
}

my ($job, $environment, $input) = ('', '', '');
while (1) {
  while (my ($letter, $content) = next_frame()) {
    if ($letter eq 'J') { ($job, $environment, $input) = ($content, '', '') }
    elsif ($letter eq 'E') { $environment = $content }
    elsif ($letter eq 'I') { $input .= $content }
    elsif ($letter eq 'C') { run($job, $environment, $input) }
  }
  my $readable = '';
  vec($readable, 0, 1) = 1;
  exit if select($readable, undef, undef, SILENCE_SECONDS) == 0 || !hear();
}
