import type { PinnedBuild } from '@holdfast/domain';

export const SYSCTL_PATH = '/etc/sysctl.d/60-holdfast.conf';

/**
 * As root. Arguments: MAP-COUNT OPEN-FILES. Raises vm.max_map_count, also for later boots, and prints both limits as a service would get them.
 * In a container it changes nothing, because the kernel is that of another computer.
 */
export const RAISE_LIMITS = `set -eu
umask 022
maps=/proc/sys/vm/max_map_count
if [ "$(cat $maps)" -lt "$1" ] && [ -w $maps ] && ! systemd-detect-virt --quiet --container; then
  mkdir -p /etc/sysctl.d
  printf '# Written by Holdfast.\\nvm.max_map_count = %s\\n' "$1" > ${SYSCTL_PATH}
  sync -d ${SYSCTL_PATH}
  echo "$1" > $maps
fi
if ulimit -n "$2" 2> /dev/null; then files=$2; else files=$(ulimit -H -n); fi
echo "$(cat $maps) $files"`;

/** @param answer the output of RAISE_LIMITS */
export const whyLimitsAreTooLow = ({ mapCount, openFiles, areRequired }: PinnedBuild['limits'], answer: string): string | undefined => {
  const [maps = 0, files = 0] = answer.split(' ').map(Number);
  const reasons: string[] = [];
  if (maps < mapCount) {
    reasons.push(`It needs vm.max_map_count of at least ${mapCount}, but that is ${maps}, and cannot be changed from within this machine.`);
    reasons.push(`On the computer that runs it, run sysctl -w vm.max_map_count=${mapCount}, and add the setting to /etc/sysctl.d.`);
  }
  if (files < openFiles) {
    reasons.push(`It needs ${openFiles} open files, but the hard limit is ${files}, which even root cannot raise there.`);
    reasons.push("Raise the container's limit nofile; with Docker, in default-ulimits of daemon.json.");
  }
  return areRequired && reasons.length > 0 ? reasons.join(' ') : undefined;
};
