import type { PinnedBuild } from '@holdfast/domain';
import { readScript } from '../../scripts/index.js';

export const RAISE_LIMITS: string = readScript(import.meta.url, 'scripts/raise-limits.sh');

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
