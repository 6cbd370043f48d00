# Functions for the scripts that keep state and run a daemon as root. The script defines RUN, its folder under /run.
use Fcntl ();
use IO::Handle ();
use constant UNITS => '/etc/systemd/system';

sub uptime { open(my $file, '<', '/proc/uptime') or die "$!\n"; return (split / /, <$file>)[0] }
sub pause { select(undef, undef, undef, $_[0]) }
sub line_of { open(my $file, '<', $_[0]) or return ''; my $line = <$file> // ''; chomp $line; return $line }
sub text_of { open(my $file, '<', $_[0]) or return ''; local $/; return <$file> // '' }
sub note { open(my $file, '>', RUN . "/$_[0]") or die "$!\n"; print $file $_[1] }
sub to_disk { open(my $file, '<', $_[0]) or die "$_[0]: $!\n"; $file->sync or die "$_[0]: $!\n" }
sub folder_of { return $_[0] =~ s|/[^/]*$||r }
# On the disk, whole, when it returns.
sub keep {
  my ($path, $text) = @_;
  open(my $file, '>', "$path.new") or die "$path: $!\n";
  print $file $text or die "$path: $!\n";
  close($file) or die "$path: $!\n";
  to_disk("$path.new");
  rename("$path.new", $path) or die "$path: $!\n";
  to_disk(folder_of($path));
}
sub locked { open(my $lock, '>', RUN . '/' . ($_[0] // 'lock')) or die "$!\n"; flock($lock, Fcntl::LOCK_EX()) or die "$!\n"; return $lock }
sub run { return system { $_[0] } @_ }
sub systemctl { run('systemctl', '--quiet', @_) == 0 or die "systemctl @_ failed\n" }

# Writes a file of systemd, which takes effect with reload_units. True if it has changed.
sub write_for_systemd {
  my ($path, $text) = @_;
  return 0 if text_of($path) eq $text;
  note('reload', '');
  mkdir(folder_of($path));
  keep($path, $text);
  return 1;
}

# Writes and enables the unit of a daemon that is a verb of this script, and runs only while the file NEEDS exists. True if it has changed.
sub write_daemon {
  my ($name, $description, $words, $needs) = @_;
  my ($path, $link) = (UNITS . "/$name.service", UNITS . "/multi-user.target.wants/$name.service");
  my $text = "[Unit]\nDescription=$description\n" . (defined $needs ? "ConditionPathExists=$needs\n" : '') . "StartLimitIntervalSec=0\n"
    . "[Service]\nExecStart=/usr/bin/perl $0 $words\nRestart=always\nRestartSec=0.2\nNice=-15\nOOMScoreAdjust=-900\n[Install]\nWantedBy=multi-user.target\n";
  my $has_changed = write_for_systemd($path, $text);
  return $has_changed if -l $link;
  symlink($path, $link) or $!{EEXIST} or die "$link: $!\n";
  to_disk(folder_of($link));
  return $has_changed;
}

# Slow, so only after a change: also one of a call that was killed.
sub reload_units {
  return unless -e RUN . '/reload';
  systemctl('daemon-reload');
  unlink(RUN . '/reload');
}
