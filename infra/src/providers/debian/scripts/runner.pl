#!/usr/bin/perl
# Runs one command on a Debian machine and cleans up all its processes. Written in Perl, because perl-base is on every Debian and
# Ubuntu (Essential: yes), so that nothing needs to be installed for a command to be run.
#
# - The command runs in a systemd scope, a control group that its children cannot leave and that is killed as a whole.
# - Standard input carries frames: a letter, a 32-bit big-endian length, and the payload. `E`: the environment as NUL-terminated
#   KEY=VALUE entries, which starts the command; `I`: input; `C`: end of input; `.`: heartbeat.
#   EOF or missing heartbeats mean that the caller is gone, and the command is killed. Environment and input may hold secrets,
#   so they never appear in an argument list.
# - The command writes directly to the connection. The exit code is the command's, by shell conventions.
# - Processes that the command leaves behind are killed.
#
# Exit code 125 with a line that begins with `holdfast-runner:` means that the command was not started. 253 means that the caller
# was gone, unless OWN_CODE_LINE marks the code as the command's own.
#
# perl runner.pl UNIT TOKEN|- USER|- SECONDS INPUT_BYTES_MAX DIRECTORY PROGRAM [ARGUMENT...]
use strict;
use warnings;
use IO::Handle ();
use POSIX ();
use constant { SILENCE_SECONDS => 45, SYSTEMD_SECONDS => 20, BEGUN_FD => 9, LOOK_SECONDS => 0.5, PIECE_BYTES => 65536 };
use constant { NOT_STARTED => 125, UNHEARD => 253, OWN_CODE_LINE => 'holdfast-runner: the code is its own' };

my ($unit, $token, $user, $seconds, $input_max, $directory, @command) = @ARGV;
my ($pid, $status, $in, $errors, $begun);
my ($frames, $input, $input_closed) = ('', '', 0);

sub fail { syswrite(STDERR, "holdfast-runner: $_[0]\n"); exit NOT_STARTED }
require './fencing.pl';

sub end_all { system { 'systemctl' } 'systemctl', '--quiet', 'kill', '--signal=KILL', $unit }

# While the machine boots, systemd does not answer yet.
sub await_systemd {
  my $deadline = time + SYSTEMD_SECONDS;
  until (-S '/run/systemd/private') {
    fail('systemd does not answer') if time > $deadline;
    select(undef, undef, undef, 0.1);
  }
}

# From version 258 on, systemd-run expands variables in the arguments of a scope. Before 254 it lacks the option.
sub literal_arguments {
  open(my $asked, '-|', 'systemd-run', '--version') or fail("systemd-run: $!");
  my ($version) = join('', <$asked>) =~ /^systemd (\d+)/ or fail('systemd-run does not tell its version');
  return $version >= 254 ? ('--expand-environment=no') : ();
}

sub start {
  await_systemd();
  my @literal = literal_arguments();
  my %environment = map { split /=/, $_, 2 } split /\0/, $_[0];
  my $newer = $token eq '-' ? undef : eval { enter_fence($token) };
  fail("the fencing token: $@") if $@;
  if (defined $newer) { syswrite(STDERR, STALE_TOKEN_WORDS . " $newer\n"); exit NOT_STARTED }
  eval { mark_unit($token, $unit) } or fail("the fencing token: $@") if $token ne '-';
  pipe(my $read, $in) or fail("pipe: $!");
  pipe($begun, my $begin) or fail("pipe: $!");
  $pid = fork // fail("fork: $!");
  if ($pid) { close($read); close($begin); $in->blocking(0); return }
  open(STDIN, '<&', $read) or fail("stdin: $!");
  POSIX::dup2(fileno($begin), BEGUN_FD) // fail("dup2: $!");
  $SIG{$_} = 'DEFAULT' for 'CHLD', 'PIPE';
  %ENV = %environment;
  my @as = $user eq '-' ? () : ('setpriv', "--reuid=$user", "--regid=$user", '--init-groups', '--');
  # A shell, for the directory and for the codes 126 and 127 that are known from shells. It tells that it was reached: what ends
  # before that is systemd-run, whose reasons are not the command's.
  my @shell = ('sh', '-c', 'printf . >&9 && exec 9>&-; ' . REQUIRE_TOKEN . '; shift; cd -- "$1" && shift && exec "$@"', 'sh', $token, $directory, @command);
  # A description of its own: systemd takes the command's words for it otherwise, and refuses those that it cannot print.
  my @scope = ('systemd-run', '--scope', '--quiet', '--collect', '--slice=holdfast-commands', "--unit=$unit", '--description=A command of Holdfast', "--property=RuntimeMaxSec=$seconds", '--');
  splice(@scope, 1, 0, @literal);
  exec { $scope[0] } @scope, @as, @shell or fail("systemd-run: $!");
}

sub take_frames {
  while (length($frames) >= 5) {
    my ($letter, $length) = unpack('aN', $frames);
    last if length($frames) < 5 + $length;
    my $content = substr($frames, 5, $length);
    substr($frames, 0, 5 + $length, '');
    if ($letter eq 'E') { start($content) }
    elsif ($letter eq 'I') { $input .= $content }
    elsif ($letter eq 'C') { $input_closed = 1 }
  }
}

sub give_input {
  return unless $in;
  my $written = $input eq '' ? 0 : syswrite($in, $input, PIECE_BYTES);
  # The command has closed its input. Its exit code tells whether that is an error.
  if (!defined $written) { return if $!{EAGAIN} || $!{EINTR}; $input_closed = 1; $input = ''; $written = 0 }
  substr($input, 0, $written, '');
  if ($input eq '' && $input_closed) { close($in); undef $in }
}

$SIG{CHLD} = sub { };
$SIG{PIPE} = 'IGNORE';
my $heard = time;
my $unheard = 0;
until (defined $status) {
  my ($readable, $writable) = ('', '');
  my $has_room = length($input) < $input_max;
  vec($readable, 0, 1) = 1 if $has_room;
  vec($writable, fileno($in), 1) = 1 if $in && ($input ne '' || $input_closed);
  my $ready = select($readable, $writable, undef, LOOK_SECONDS);
  if ($ready > 0 && $has_room && vec($readable, 0, 1)) {
    my $count = sysread(STDIN, $frames, PIECE_BYTES, length $frames);
    if (!$count) { $unheard = 1; last }
    $heard = time;
    take_frames();
  } elsif (!$has_room) { $heard = time }
  give_input() if $ready > 0 && $in && vec($writable, fileno($in), 1);
  if ($pid && waitpid($pid, POSIX::WNOHANG()) == $pid) { $status = $? }
  if (time - $heard > SILENCE_SECONDS) { $unheard = 1; last }
}
if ($pid) {
  open(my $null, '>', '/dev/null');
  open($errors, '>&', \*STDERR);
  open(STDERR, '>&', $null);
  # Until the scope is made, systemd-run is a process of its own, which is not in it.
  if ($unheard) { kill('KILL', $pid) }
  end_all();
  unmark();
}
exit UNHEARD if !defined $status;
if (!sysread($begun, my $told, 1)) { open(STDERR, '>&', $errors); fail('systemd or the account does not let it') }
my $code = $status & 127 ? 128 + ($status & 127) : $status >> 8;
syswrite($errors, OWN_CODE_LINE . "\n") if $code == UNHEARD;
exit $code;
