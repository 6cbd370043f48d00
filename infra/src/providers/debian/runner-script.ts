import { FENCING_FUNCTIONS, REQUIRE_TOKEN, STALE_TOKEN_WORDS } from './fencing.js';

/** Exit codes of the runner itself. See RUNNER_SCRIPT. */
export const RUNNER_EXIT_CODES = { notStarted: 125, unheard: 253 } as const;
export const OWN_CODE_LINE = 'holdfast-runner: the code is its own';

/**
 * Runs one command on a Debian machine and cleans up all its processes. Written in Perl, because perl-base is on every Debian and
 * Ubuntu (Essential: yes), so that nothing needs to be installed for a command to be run.
 *
 * - The command runs in a systemd scope, a control group that its children cannot leave and that is killed as a whole.
 * - Standard input carries frames: a letter, a 32-bit big-endian length, and the payload. `E`: the environment as NUL-terminated
 *   KEY=VALUE entries, which starts the command; `I`: input; `C`: end of input; `.`: heartbeat.
 *   EOF or missing heartbeats mean that the caller is gone, and the command is killed. Environment and input may hold secrets,
 *   so they never appear in an argument list.
 * - The command writes directly to the connection. The exit code is the command's, by shell conventions.
 * - Processes that the command leaves behind are killed.
 *
 * Exit code 125 with a line that begins with `holdfast-runner:` means that the command was not started. 253 means that the caller
 * was gone, unless OWN_CODE_LINE marks the code as the command's own.
 */
export const RUNNER_SCRIPT = `#!/usr/bin/perl
# perl runner.pl UNIT TOKEN|- USER|- SECONDS INPUT_BYTES_MAX DIRECTORY PROGRAM [ARGUMENT...]
use strict;
use warnings;
use IO::Handle ();
use POSIX ();
use constant { SILENCE_SECONDS => 45, SYSTEMD_SECONDS => 20, BEGUN_FD => 9, LOOK_SECONDS => 0.5, PIECE_BYTES => 65536 };

my ($unit, $token, $user, $seconds, $input_max, $directory, @command) = @ARGV;
my ($pid, $status, $in, $errors, $begun);
my ($frames, $input, $input_closed) = ('', '', 0);

sub fail { syswrite(STDERR, "holdfast-runner: $_[0]\\n"); exit ${RUNNER_EXIT_CODES.notStarted} }
${FENCING_FUNCTIONS}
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
  my ($version) = join('', <$asked>) =~ /^systemd (\\d+)/ or fail('systemd-run does not tell its version');
  return $version >= 254 ? ('--expand-environment=no') : ();
}

sub start {
  await_systemd();
  my @literal = literal_arguments();
  my %environment = map { split /=/, $_, 2 } split /\\0/, $_[0];
  my $newer = $token eq '-' ? undef : eval { enter_fence($token) };
  fail("the fencing token: $@") if $@;
  if (defined $newer) { syswrite(STDERR, "${STALE_TOKEN_WORDS} $newer\\n"); exit ${RUNNER_EXIT_CODES.notStarted} }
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
  my @shell = ('sh', '-c', 'printf . >&9 && exec 9>&-; ${REQUIRE_TOKEN}; shift; cd -- "$1" && shift && exec "$@"', 'sh', $token, $directory, @command);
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
  open($errors, '>&', \\*STDERR);
  open(STDERR, '>&', $null);
  # Until the scope is made, systemd-run is a process of its own, which is not in it.
  if ($unheard) { kill('KILL', $pid) }
  end_all();
  unmark();
}
exit ${RUNNER_EXIT_CODES.unheard} if !defined $status;
if (!sysread($begun, my $told, 1)) { open(STDERR, '>&', $errors); fail('systemd or the account does not let it') }
my $code = $status & 127 ? 128 + ($status & 127) : $status >> 8;
syswrite($errors, "${OWN_CODE_LINE}\\n") if $code == ${RUNNER_EXIT_CODES.unheard};
exit $code;
`;

/** Frame of a session for a command that could not be started. */
export const NOT_BEGUN = 'F';

/**
 * Runs Holdfast's short scripts sequentially on a Debian machine, so that each costs a fork instead of a remote program start.
 * They leave nothing running, and so need no control group: each is a process group, which is killed when standard input ends.
 *
 * Both directions use frames: a letter, a 32-bit big-endian length, and the payload. Requests: `J` a command, as NUL-separated TOKEN|- USER|-
 * DIRECTORY PROGRAM ARGUMENT...; `E` its environment as NUL-terminated KEY=VALUE entries; `I` its input; `C` end of input, which starts
 * the command; `.` a heartbeat. Responses: `O` standard output; `R` standard error; `X` the exit code, by shell conventions; `F` why the
 * command could not start. The session ends at EOF or after 45 s without input.
 */
export const SESSION_SCRIPT = `#!/usr/bin/perl
# perl session.pl
use strict;
use warnings;
use IO::Handle ();
use POSIX ();
use constant { SILENCE_SECONDS => 45, PIECE_BYTES => 65536, LOOK_SECONDS => 5 };

my ($frames, $heard) = ('', time);
$SIG{PIPE} = 'IGNORE';

${FENCING_FUNCTIONS}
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
  %ENV = map { split /=/, $_, 2 } split /\\0/, $environment;
  my @as = $user eq '-' ? () : ('setpriv', "--reuid=$user", "--regid=$user", '--init-groups', '--');
  my @whole = (@as, 'sh', '-c', '${REQUIRE_TOKEN}; shift; cd -- "$1" && shift && exec "$@"', 'sh', $token, $directory, @command);
  { no warnings; exec { $whole[0] } @whole }
  syswrite(STDERR, "$whole[0]: $!\\n");
  POSIX::_exit(126);
}

# A host may have been given to another machine since the session began. Its caller then starts a new one, which is refused.
sub is_admitted {
  my $path = $ENV{HOLDFAST_GUARD_FILE} // return 1;
  open(my $file, '<', $path) or return 0;
  return (<$file> // '') =~ s/\\n$//r eq $ENV{HOLDFAST_GUARD_LINE};
}

sub run {
  my ($job, $environment, $input) = @_;
  exit unless is_admitted();
  my ($token, @words) = split /\\0/, $job, -1;
  my @pipes;
  for (1 .. 3) { pipe(my $read, my $write) or return say_frame('${NOT_BEGUN}', "pipe: $!"); push @pipes, [$read, $write] }
  my $newer = $token eq '-' ? undef : eval { enter_fence($token) };
  return say_frame('${NOT_BEGUN}', "the fencing token: $@") if $@;
  return say_frame('${NOT_BEGUN}', "${STALE_TOKEN_WORDS} $newer") if defined $newer;
  my $pid = fork // return say_frame('${NOT_BEGUN}', "fork: $!");
  my ($in, $out, $err) = ($pipes[0][1], $pipes[1][0], $pipes[2][0]);
  become($pipes[0][0], $pipes[1][1], $pipes[2][1], $environment, $token, @words) if $pid == 0;
  setpgrp($pid, $pid);
  close($pipes[0][0]); close($pipes[1][1]); close($pipes[2][1]);
  $in->blocking(0);
  my %open = (O => $out, R => $err);
  while (%open) {
    if ($in && $input eq '') { close($in); undef $in }
    my ($readable, $writable) = ('', '');
    vec($readable, fileno($_), 1) = 1 for \\*STDIN, values %open;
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
`;
