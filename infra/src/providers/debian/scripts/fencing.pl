# Functions for the scripts that start commands, as root. `enter_fence(TOKEN)` records the token and kills commands with older tokens. It
# returns the highest token if that is newer than TOKEN, else undef. `mark_group` and `mark_unit` then register the command.
#
# No lock is held while a command runs. A command first registers a file in FENCE_FOLDER, whose name holds its token and the group to kill,
# and then reads the machine's token (REQUIRE_TOKEN). A newer token is first recorded, and then older commands are killed. So a stale command
# is always either rejected or killed. The file is removed when the command ends.
use Fcntl ();
use constant { FENCE_FOLDER => '/run/holdfast-fencing', FENCE_KILL_SECONDS => 10 };
use constant { TOKEN_PATH => '/var/lib/holdfast/fencing-token', STALE_TOKEN_WORDS => 'holdfast-fencing: the machine has seen token' };
# Shell code that exits unless the token ($1, or -) is valid. It must run inside the command's own process group or control group,
# because a caller that records a newer token kills only those groups.
use constant REQUIRE_TOKEN => '[ "$1" = - ] || { read -r seen < ' . TOKEN_PATH . ' && [ "$seen" -le "$1" ]; }'
  . ' || { echo "' . STALE_TOKEN_WORDS . ' $seen" >&2; exit 125; }';
my $fence_mark = '';

sub highest_token {
  open(my $file, '<', TOKEN_PATH) or return -1;
  my $line = <$file>;
  return defined $line && $line =~ /^(\d+)$/ ? $1 : -1;
}

sub record_token {
  my ($token) = @_;
  open(my $lock, '>>', TOKEN_PATH . '.lock') or die "$!\n";
  chmod(0600, $lock) or die "$!\n";
  flock($lock, Fcntl::LOCK_EX()) or die "$!\n";
  return if highest_token() >= $token;
  open(my $file, '>', TOKEN_PATH . '.new') or die "$!\n";
  print $file "$token\n" or die "$!\n";
  close($file) or die "$!\n";
  chmod(0644, TOKEN_PATH . '.new') or die "$!\n";
  system('sync', '-d', TOKEN_PATH . '.new') == 0 or die "the token cannot be written to the disk\n";
  rename(TOKEN_PATH . '.new', TOKEN_PATH) or die "$!\n";
  system('sync', '-d', '/var/lib/holdfast') == 0 or die "the token cannot be written to the disk\n";
}

sub enter_fence {
  my ($token) = @_;
  mkdir(FENCE_FOLDER, 0700);
  record_token($token) if highest_token() < $token;
  my $highest = highest_token();
  return $highest if $highest > $token;
  opendir(my $folder, FENCE_FOLDER) or die "$!\n";
  for my $mark (readdir($folder)) {
    next unless $mark =~ /^(\d+)\.(group|unit)\.(.+)$/ && $1 < $token;
    $2 eq 'group' ? end_group(split(/\./, $3)) : end_unit($3);
    unlink(FENCE_FOLDER . "/$mark");
  }
  return undef;
}

# When the process began, in clock ticks after the boot (proc(5)); undef when there is none.
sub began {
  open(my $file, '<', "/proc/$_[0]/stat") or return undef;
  my ($fields) = (<$file> // '') =~ /.*\) (.*)/ or return undef;
  return (split(/ /, $fields))[19];
}

sub until_gone {
  my ($is_left, $kill) = @_;
  my $deadline = time + FENCE_KILL_SECONDS;
  while ($is_left->()) {
    die "an older command does not end\n" if time > $deadline;
    $kill->();
    select(undef, undef, undef, 0.002);
  }
}

# The number of a group is not given again while a process is in it.
sub end_group {
  my ($leader, $began) = @_;
  until_gone(sub { (began($leader) // $began) == $began && kill(0, -$leader) && !are_zombies($leader) }, sub { kill('KILL', -$leader) });
}

# Killed processes stay in their group until somebody has waited for them.
sub are_zombies {
  my ($leader) = @_;
  for my $stat (glob('/proc/[0-9]*/stat')) {
    open(my $file, '<', $stat) or next;
    my ($state, $group) = (<$file> // '') =~ /.*\) (\S) \d+ (\d+)/ or next;
    return 0 if $group == $leader && $state ne 'Z' && $state ne 'X';
  }
  return 1;
}

sub end_unit {
  my ($unit) = @_;
  until_gone(sub { processes_of($unit) > 0 }, sub { system { 'systemctl' } 'systemctl', '--quiet', 'kill', '--signal=KILL', $unit });
}

sub processes_of {
  open(my $asked, '-|', 'systemctl', 'show', '--value', '--property=ControlGroup', $_[0]) or die "$!\n";
  chomp(my $group = <$asked> // '');
  return 0 if $group eq '';
  # By the versions of control groups.
  for my $root ('/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified', '/sys/fs/cgroup') {
    open(my $file, '<', "$root$group/cgroup.procs") or next;
    return scalar(my @processes = <$file>);
  }
  return 0;
}

sub mark_command {
  $fence_mark = FENCE_FOLDER . "/$_[0]";
  open(my $file, '>', $fence_mark) or die "$!\n";
}

# By the leader of the group itself, before it becomes the command.
sub mark_group { mark_command("$_[0].group.$$." . began($$)) }
sub mark_unit { mark_command("$_[0].unit.$_[1]") }

# The command is over, with all that it started.
sub unmark { unlink($fence_mark) if $fence_mark ne '' }
