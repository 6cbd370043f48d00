import type { Standby } from '@holdfast/domain';
import { operation } from '../../lib/operation.js';
import { namesOf } from '../../lib/plan-operation.js';
import { updateFirewall } from '../shared/cloud-steps.js';
import { attachOthers, chooseNode, promoteStandby, refuseUnlessStandby } from './switch-site.js';

const DETACHED = { how: 'detached' } as const;

/** Promotes a standby beside its source, which goes on taking writes. The two never replicate again. */
export const detachStandby = operation({
  name: 'detach-standby',
  summary: 'Turns a standby into a cluster of its own, for example to take rows from it. Its source goes on.',
  route: 'POST /v1/clusters/{cluster}/standby/detach',
  permission: 'standby.detach',
  command: 'standbys detach <cluster>',
  examples: ['shop-late --confirm shop-late --wait'],
  confirm: true,
  input: {},
  endsRepair: () => true,
  refuse: ({ cluster }) => refuseUnlessStandby(cluster),
  runbook: (given) => {
    const { cluster, step, forwardStep } = given;
    const { sourceId, sourceName, stopAt } = cluster.standby as Standby;
    const chosen = chooseNode(given, DETACHED);
    const released = step('release-source', {
      title: `Let ${sourceName} drop the log that it retains for ${cluster.name}.`,
      deadline: '5m',
      do: ({ standby }) => standby.releaseSource(sourceId, namesOf(cluster.nodes)),
      noUndo: 'A repair reserves the log again.',
    });
    promoteStandby(given, chosen, DETACHED);
    attachOthers(given, chosen);
    forwardStep('leave-source', {
      title: `If ${sourceName} still retains that log, try again, or have it repaired.`,
      deadline: '5m',
      do: async ({ standby }) => {
        if (released.result?.notice === undefined) return undefined;
        const told = await standby.releaseSource(sourceId, namesOf(cluster.nodes));
        await standby.leaveSource(sourceId, told?.notice !== undefined);
        return told;
      },
    });
    if (cluster.restricted === true) {
      forwardStep('restrict-access', {
        title: `Stop admitting ${sourceName}.`,
        deadline: '5m',
        do: ({ machines }) => machines.enforceAllowlist(),
        skippable: true,
      });
      updateFirewall(given);
    }
    return {
      nodesTouched: cluster.nodes,
      writes: 'none',
      dataAtRisk: `Nothing, but ${sourceName} loses this standby.`,
      warnings: [
        stopAt === undefined ? 'It applies all that it has received, whatever its delay.' : `It has the data from just before ${stopAt}.`,
        { danger: `Both clusters then take writes and run their scheduled jobs. They share passwords and a CA until you rotate those of ${cluster.name}.` },
      ],
      undo: 'None. Create another standby.',
    };
  },
});
