import { bytesInWords, hasOwnSizes, messageOf, type MachineSize } from '@holdfast/domain';
import type { HoldfastApi } from '../client/holdfast-api.js';
import type { Finding } from './finding.js';

const inWords = ({ memoryBytes, cpuCount, diskBytes }: MachineSize): string =>
  `${bytesInWords(memoryBytes)} of memory, ${cpuCount} ${cpuCount === 1 ? 'core' : 'cores'} and ${bytesInWords(diskBytes)} of disk`;

/** Suggests retuning a cluster whose hosts would give other settings. A cluster that is not healthy has a finding of its own, and is not asked. */
export const checkTuning = async (
  api: HoldfastApi,
  { name, provider, status, health }: { readonly name: string; readonly provider: string; readonly status: string; readonly health?: string },
): Promise<Finding[]> => {
  if (!hasOwnSizes(provider) || status !== 'running' || health !== 'healthy') return [];
  const what = `tuning of ${name}`;
  const notChecked = (why: string): Finding[] => [{ what, verdict: 'note', found: `not checked: ${why}`, advice: `See: ./holdfast clusters show ${name}` }];
  try {
    const { items } = await api.GET('/v1/clusters/{cluster}/tuning', { params: { path: { cluster: name } } });
    const { notMeasured } = items.find((item) => item.notMeasured !== undefined) ?? {};
    if (notMeasured !== undefined) return notChecked(notMeasured);
    const [first, ...others] = items.filter(({ settings }) => settings.some(({ afterRetuning }) => afterRetuning !== undefined));
    if (first?.machine === undefined) return [];
    const { node, plan, tunedFor, machine } = first;
    const tuned = tunedFor === undefined ? `plan ${plan}` : inWords(tunedFor);
    const why =
      tuned === inWords(machine)
        ? `${node} is tuned for a different set of nodes than the cluster has`
        : `${node} is tuned for ${tuned}, and has ${inWords(machine)}`;
    const found = `${why}${others.length === 0 ? '' : `; also outdated: ${others.map((other) => other.node).join(', ')}`}`;
    return [{ what, verdict: 'note', found, advice: `See what would change: ./holdfast clusters retune ${name} --plan-only` }];
  } catch (problem) {
    return notChecked(messageOf(problem));
  }
};
