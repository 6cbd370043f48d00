// Clients that bypass the endpoint must not write to nodes that a restore replaces.
import { topologyOf, writerOf, type ExistingCluster } from '@holdfast/domain';
import type { RunbookGiven } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';

type Given = Pick<RunbookGiven, 'cluster' | 'step'>;

export const stopDirectWrites = ({ cluster: { nodes }, step }: Given): void => {
  step('stop-direct-writes', {
    title: `Disconnect clients that use ${namesOf(nodes).join(', ')} directly, and refuse their writes.`,
    nodes,
    deadline: '30s',
    writes: 'paused',
    do: ({ backups }) => backups.stopDirectWrites(),
    undo: { title: 'Accept their writes again.', do: ({ backups }) => backups.resumeDirectWrites() },
  });
};

/** For the repair that the undo above requests if a node does not respond. Migrations and upgrades shut clients out on purpose. */
export const resumeDirectWrites = ({ cluster, step }: Given): void => {
  const { isRepairRequested, upgrade } = cluster as ExistingCluster;
  if (isRepairRequested !== true || !topologyOf(cluster).hasEndpoint || (upgrade ?? writerOf(cluster)) !== undefined) return;
  step('resume-direct-writes', {
    title: 'Admit clients again, if a restore that was given up has shut them out.',
    deadline: '1m',
    do: ({ backups }) => backups.resumeDirectWrites(),
    noUndo: 'Clients stay admitted.',
  });
};
