// Scripts for `sh -c`, as root.
import { APT } from './install-scripts.js';
import { untilUnlocked } from './package-locks.js';
import { UNPINNED } from './series-pins.js';
import { quoteForShell } from '../../scripts/index.js';
import { ACCOUNT, ROOT_DIRECTORY } from './transport.js';

const UNIT = 'holdfast-update.service';
const FOLDER = `${ROOT_DIRECTORY}/update`;
export const UPDATE_LOG: string = `${FOLDER}/log`;

/** Prints a line for each installed package, then apt's policy for those of which a newer version exists. */
export const LIST_PACKAGES: string = `set -eu
all=$(dpkg-query --show --showformat='package \${Package}:\${Architecture} \${source:Package} \${Version} \${db:Status-Want} \${db:Status-Status}\\n')
all=$(echo "$all" | sed -E -e '/ (not-installed|config-files)$/d' -e "s/:(all|$(dpkg --print-architecture)) / /")
${UNPINNED}
policy=$(unpinned nice apt-cache policy $(echo "$all" | cut -d ' ' -f 2))
echo "$all"
printf '%s\\n' "$policy" | perl -0777 -ne 'print grep { !/Version table:\\n \\*/ } split /^(?=\\S)/m'`;

/**
 * Prints the units that run replaced files, and `reboot` if a kernel was installed since the boot. Comparing versions instead would ask for
 * reboots for ever where the boot loader prefers another kernel. Overlay file systems do not mark a replaced file as deleted, hence the times.
 */
const REPLACED = String.raw`sub text { open(my $file, '<', $_[0]) or return ''; local $/; <$file> // '' }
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
print "replaced $_\n" for sort keys %units;`;

/** In a container, root may not read the memory maps of another account. */
export const LIST_REPLACED: string = `set -eu
set -- ${quoteForShell(['perl', '-e', REPLACED])}
"$@"
setpriv --reuid=${ACCOUNT} --regid=${ACCOUNT} --init-groups -- "$@"`;

/** The arguments of this and the next three are NAME=VERSION.... */
const UPGRADE = `${APT} install --only-upgrade --no-install-recommends --no-remove --fix-broken "$@"`;
export const SIMULATE: string = `${UPGRADE} --simulate`;
export const DOWNLOAD: string = untilUnlocked(`${UPGRADE} --download-only`);

/**
 * Packages may stop or restart no service but sshd, which rejects logins after its upgrade until it is restarted. An existing policy-rc.d is the
 * owner's, and stays. A package that cannot be configured does not end the script, since its next version may be the cure.
 */
const INSTALL = `set -eu
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 UCF_FORCE_CONFFOLD=1 APT_LISTCHANGES_FRONTEND=none LC_ALL=C.UTF-8
exec > ${UPDATE_LOG} 2>&1
trap 'echo "The installation was stopped, or took more than an hour."; exit 1' TERM
policy=/usr/sbin/policy-rc.d
if [ ! -e $policy ] || grep -q '^# holdfast' $policy; then
  trap 'rm -f '$policy EXIT
  printf '%s\\n' '#!/bin/sh' '# holdfast' 'case " $* " in *" ssh "* | *" ssh.s"*) exit 0 ;; esac' 'exit 101' > $policy
  chmod 755 $policy
fi
${untilUnlocked('dpkg --configure -a --force-confold')} || :
${untilUnlocked(UPGRADE)}
: > ${FOLDER}/succeeded
${APT} autoclean`;

const IS_RUNNING = `systemctl show --value --property=ActiveState ${UNIT} | grep -qxE 'active|activating|deactivating'`;

/** A unit of its own, since a node job has no root, and neither a newer fencing token nor a cancellation may kill dpkg. */
export const START_INSTALLING: string = `set -eu
if ${IS_RUNNING}; then exit 0; fi
mkdir -p -m 700 ${FOLDER}
rm -f ${FOLDER}/succeeded
printf '%s\\n' ${quoteForShell([INSTALL])} > ${FOLDER}/install.sh
systemd-run --quiet --collect --unit=${UNIT} --description='Holdfast update' --property=RuntimeMaxSec=1h sh ${FOLDER}/install.sh "$@"`;

/** Prints `running`, `succeeded`, or the end of the log. While systemd itself is upgraded it does not answer, which counts as running. */
export const ASK_INSTALLING: string = `state=$(systemctl show --value --property=ActiveState ${UNIT})
if [ "$state" != inactive ] && [ "$state" != failed ]; then echo running
elif [ -e ${FOLDER}/succeeded ]; then echo succeeded
elif [ -e ${UPDATE_LOG} ]; then tail -c 100000 ${UPDATE_LOG}
fi`;
