#!/usr/bin/perl
# Prints the units that run replaced files, and `reboot` if a kernel was installed since the boot. Comparing versions instead would ask for
# reboots for ever where the boot loader prefers another kernel. Overlay file systems do not mark a replaced file as deleted, hence the times.
# perl list-replaced.pl
sub text { open(my $file, '<', $_[0]) or return ''; local $/; <$file> // '' }
my $boot = time - (split / /, text('/proc/uptime'))[0];
sub began { text("$_[0]/stat") =~ /.*\) (.*)/s ? $boot + (split / /, $1)[19] / 100 : time }
my (%changed, %units);
sub is_newer { ($changed{$_[0]} //= (stat $_[0])[10] // 0) > $_[1] + 2 && $changed{$_[0]} <= time }
print "reboot\n" if -e '/run/reboot-required' || grep { is_newer($_, began('/proc/1')) } glob '/boot/vmlinuz-*';
my ($top) = text('/proc/1/cgroup') =~ m{:(/.*)?/init\.scope$}m;
for my $process (glob '/proc/[0-9]*') {
  my ($unit) = text("$process/cgroup") =~ m{:\Q$top\E/system\.slice/(?:[^/\n]+\.slice/)*([\w@.-]+)\.service$}m or next;
  my ($began, @files) = (began($process), text("$process/maps") =~ m{^\S+ r-xp \S+ \S+ \S+ +(/(?:usr|lib|s?bin).*)$}mg);
  $units{$unit} = 1 if grep { / \(deleted\)$/ || is_newer($_, $began) } @files;
}
print "replaced $_\n" for sort keys %units;
