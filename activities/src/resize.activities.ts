import { setTimeout as delay } from 'node:timers/promises';
import {
  allTold,
  changesAddresses,
  machineSizeOf,
  retuningOf,
  serverSizeOf,
  withLowerLimits,
  type CloudMachine,
  type ClusterEvent,
  type NodeSize,
  type Told,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import type { ResizeActivities, StepContext } from '@holdfast/workflows/contracts';
import { Context } from '@temporalio/activity';
import type { Certifier } from './lib/security/certifier.js';
import { updateAddresses } from './lib/machines/changed-addresses.js';
import { claimedNode, memberOf, nodesInReach, sizeOf, type ClusterAccess } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { problemOf } from './lib/calls/failures.js';
import { cancellationSignal } from './lib/calls/poll.js';

const PRIMARY_INTERVAL_MS = 2_000;

export class ResizeActivitiesOnProviders implements ResizeActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly certifier: Certifier,
  ) {}

  async resizeNode(context: StepContext, nodeId: string, to: NodeSize): Promise<Told> {
    const open = await this.clusters.open(context);
    // A provider takes no fencing token. The machine may be off since an earlier attempt.
    for (const { machine } of await nodesInReach(open, [nodeId])) await machine.assertFencingToken();
    const told = await open.provider.resize?.(nodeId, to.cloud ?? { ...sizeOf(to.plan), size: to.plan }, cancellationSignal());
    return allTold(told, await adopt(this.certifier, context, nodeId, to));
  }

  async recoverFromResize(context: StepContext, nodeId: string, to: NodeSize): Promise<Told> {
    const { cluster, provider } = await this.clusters.open(context);
    const node = memberOf(cluster, nodeId);
    const recovering = provider.recoverFromResize?.(nodeId, String(node.cloud?.size));
    const ended = Promise.allSettled([recovering]).then(([{ status }]) => status);
    for (let status: string | undefined; status === undefined;) {
      status = await Promise.race([ended, delay(PRIMARY_INTERVAL_MS, undefined, { ref: false }), Context.current().cancelled]);
      if (status !== 'fulfilled' && node.role === 'replica' && cluster.status === 'running' && (await this.clusters.isPrimaryUnreachable(cluster))) {
        return { notice: `A failover must not wait for the machine of ${node.name}. If it stays off, start it in the cloud's console. Then resize again.` };
      }
    }
    return adopt(this.certifier, context, nodeId, (await recovering) === to.cloud?.size ? to : node);
  }

  async growDisk(context: StepContext, nodeId: string, cloud: CloudMachine): Promise<Told> {
    const { cluster, provider } = await this.clusters.open(context);
    // A failover must not wait for the cloud.
    const told = await Promise.race([provider.growDisk?.(nodeId, cloud.diskBytes), Context.current().cancelled]);
    await this.clusters.ledger.record(context, [{ type: 'NodeResized', data: { clusterId: cluster.id, nodeId, cloud } }]);
    return told;
  }

  async lowerLimits(context: StepContext, nodeId: string, to: NodeSize): Promise<void> {
    const lower = withLowerLimits({ node: memberOf(await this.clusters.ledger.held(context), nodeId), to });
    await tune(this.clusters, context, nodeId, lower);
    // New nodes take these limits over. A plan is recorded only with the machine, since it marks the node as done.
    if (lower.tunedFor !== undefined) await this.clusters.ledger.record(context, [tuned(context, nodeId, lower)]);
  }

  async settleTuning(context: StepContext): Promise<Told> {
    const { cluster } = await this.clusters.open(context);
    const retunings = retuningOf(specOf(cluster.engine), cluster, {});
    const facts = retunings.flatMap(({ node: { id, plan, tunedFor: before }, tunedFor }) => (before ? [tuned(context, id, { plan, tunedFor })] : []));
    await this.clusters.ledger.record(context, facts);
    const notices = await Promise.all(
      cluster.nodes.map(async ({ id, name }) => {
        let pending = '';
        const problem = await problemOf(async () => (pending = (await tune(this.clusters, context, id)).join(', ')));
        if (problem !== undefined) return `${name} could not be tuned. ${problem} Run the resize again.`;
        return pending === '' ? undefined : `${name} gets its new ${pending} at its next restart.`;
      }),
    );
    return allTold(...notices);
  }
}

const tuned = ({ clusterId }: StepContext, nodeId: string, { plan, tunedFor }: NodeSize): ClusterEvent => ({
  type: 'NodeTuned',
  data: { clusterId, nodeId, plan, ...(tunedFor && { tunedFor }) },
});

/** @param size in place of the recorded one */
const tune = async (clusters: ClusterAccess, context: StepContext, nodeId: string, size?: NodeSize): Promise<readonly string[]> => {
  const open = await clusters.open(context);
  const node = { ...(await claimedNode(open, nodeId)), ...(size && { tunedFor: undefined, ...serverSizeOf(size) }) };
  return partOf(open, 'tuning').apply(node, await clusters.credentials(context));
};

/** Brings the facts and the server's configuration in line with a machine that has this size now. */
const adopt = async (certifier: Certifier, context: StepContext, nodeId: string, { cloud, ...size }: NodeSize): Promise<Told> => {
  const { clusters } = certifier;
  const { cluster, provider } = await clusters.open(context);
  const told = changesAddresses(cluster) ? await updateAddresses(certifier, context, 0) : undefined;
  const machines = cloud && { [nodeId]: machineSizeOf(await (await provider.get(nodeId)).metrics()) };
  const measured = machines && retuningOf(specOf(cluster.engine), cluster, machines).find(({ node }) => node.id === nodeId);
  const now = { ...size, ...(measured && { tunedFor: measured.tunedFor }) };
  await tune(clusters, context, nodeId, now);
  const resized: ClusterEvent[] = cloud === undefined ? [] : [{ type: 'NodeResized', data: { clusterId: cluster.id, nodeId, cloud } }];
  await clusters.ledger.record(context, [...resized, tuned(context, nodeId, now)]);
  return told;
};
