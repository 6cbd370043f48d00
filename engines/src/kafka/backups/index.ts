import type { EngineBackups, EngineNode } from '@holdfast/domain';
import { readIfThere } from '@holdfast/infra/machine-files';
import { clusterOf } from '../../kit/backup-cluster.js';
import { clearWorkspace, inResumedWorkspace } from '../../kit/backup-workspace.js';
import { admitClients } from '../closing.js';
import { LAYOUT } from '../layout.js';
import { restoreInto } from './restore.js';
import { save, SAVE_LIMITS } from './save.js';
import { fetchStored, newestOf } from './stored.js';
import { SAMPLE_BYTES, verify } from './verify.js';

/** Which backup the cluster has, on the node that has restored it. */
interface RestoreNote {
  readonly object?: string | undefined;
  readonly notice?: string | undefined;
}

const noteOn = async ({ machine }: EngineNode): Promise<RestoreNote> => JSON.parse((await readIfThere(machine, LAYOUT.restored)) ?? '{}') as RestoreNote;

export const backupsWithin = ({ sampleBytes = SAMPLE_BYTES, ...limits }: Partial<typeof SAVE_LIMITS & { sampleBytes: number }> = {}): EngineBackups => ({
  take: (job) => inResumedWorkspace(job, (resumed) => save(resumed, { ...SAVE_LIMITS, ...limits })),
  restore: (job) =>
    inResumedWorkspace(job, async (resumed) => {
      const backup = newestOf(job);
      const object = String(backup.objects.at(-1)?.name);
      if ((await noteOn(job.node)).object === object) return;
      const { notice } = await restoreInto(resumed, { peers: clusterOf(job).peers, client: LAYOUT.client }, await fetchStored(resumed, backup));
      await job.node.machine.writeFile(LAYOUT.restored, JSON.stringify({ object, notice } satisfies RestoreNote));
    }),
  verify: (job) => inResumedWorkspace(job, (resumed) => verify(resumed, sampleBytes)),
  cleanUp: clearWorkspace,
  admitClients,
  howToResumeJobs: async (node) => (await noteOn(node)).notice,
});
