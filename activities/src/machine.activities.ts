import { specOf, traitsOf } from '@holdfast/engines/specs';
import {
  allTold, DEFAULT_PLAN, DELETION, endpointMachineId, endpointPortsOf, findNode, holderOf, MachineGone, MachineUnreachable, outlivesUndo, portsOfNode,
  machineIdsOf, topologyOf, type ExistingCluster, type Machine, type MachineAddresses, type MachineRequest, type Provider, type Told,
} from '@holdfast/domain';
import type { CloudActivities, KeyActivities, MachineActivities, ResizeActivities, StepContext, UpdateActivities } from '@holdfast/workflows/contracts';
import { removeNode } from '@holdfast/workflows/operations';
import { Context } from '@temporalio/activity';
import { cloudWishOf, copiesOf } from './lib/machines/cloud-wish.js';
import { memberOf, sizeOf, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import type { DataBuckets } from './lib/peers/data-buckets.js';
import { hostWishOf, hostWishOfNode } from './lib/machines/host-wish.js';
import { expectNotCutOff, isLost, unlessFailoverWaits } from './lib/failover/lost-node.js';
import { endSessionsThrough } from './lib/endpoints/lost-proxy.js';
import { recordedOrder, recordRouting } from './lib/endpoints/routing.js';
import { waitDeadline } from './lib/calls/wait-deadline.js';

/** The endpoint's machine only forwards: the smallest size. */
const ENDPOINT_SIZE = DEFAULT_PLAN;
/** A virtual machine restarts within this time; making another one takes longer. */
export const RESTART_MS = 20_000;
/** A physical server may take minutes to restart. Waiting is better than a replacement, whose new address would have to be given to all clients. */
export const HOST_RESTART_MS = 5 * 60_000;
const LOOK_EVERY_MS = 500;
/** A later attempt looks for this long, since nobody may have looked while the wait ran out. */
const LOOK_MS_MIN = 5_000;

/** Creates and destroys machines by node id, so a repeated creation returns the existing machine. */
export class MachineActivitiesOnProviders
  implements Omit<MachineActivities, 'enforceAllowlist' | keyof CloudActivities | keyof KeyActivities | keyof ResizeActivities | keyof UpdateActivities> {
  constructor(private readonly clusters: ClusterAccess, private readonly buckets: DataBuckets) {}

  async provisionNode(context: StepContext, nodeId: string): Promise<void> {
    const { cluster, provider } = await this.clusters.open(context);
    const member = memberOf(cluster, nodeId);
    const accepted = await this.clusters.ledger.accepted(context);
    await this.buckets.adopt(context, { cluster });
    const { serverPort: port } = traitsOf(cluster.engine);
    const machine = await createMachine(provider, {
      machineId: nodeId,
      clusterId: cluster.id,
      operationId: context.operationId,
      name: member.name,
      ports: [...new Set([...portsOfNode(specOf(cluster.engine), cluster.mode), ...portsOfHolder(cluster)])],
      ...sizeOf(member.plan),
      ...cloudWishOf(cluster, member.cloud, copiesOf(cluster, member, accepted?.input)),
      host: await hostWishOfNode(accepted, { cluster, provider }, member),
    });
    // For a failover, the operation may have been undone without waiting for the machine.
    const now = await this.clusters.ledger.current(context);
    if (now.status === 'running' && !machineIdsOf(now).includes(nodeId)) await provider.destroy(nodeId, takenBack(context, false));
    await this.clusters.ledger.record(context, [{ type: 'NodeProvisioned', data: { clusterId: cluster.id, nodeId, ...whereabouts(machine, provider), port } }]);
  }

  async provisionEndpoint(context: StepContext): Promise<void> {
    const open = await this.clusters.open(context);
    await recordEndpoint(this.clusters, context, open, await createEndpoint(this.clusters, context, open));
  }

  async replaceEndpoint(context: StepContext): Promise<Told> {
    const open = await this.clusters.open(context);
    if (await hasOrderedEndpoint(context, open)) {
      await recordEndpoint(this.clusters, context, open, await createEndpoint(this.clusters, context, open));
      return undefined;
    }
    // A provider with `supply` has a fixed set of hosts, so the replacement would be a different host. On a cloud it has another address, too.
    const patienceMs = open.provider.supply === undefined && open.cluster.cloud === undefined ? RESTART_MS : HOST_RESTART_MS;
    const answering = await endpointInReach(open, await waitDeadline(this.clusters.ledger, context, patienceMs));
    if (answering === undefined) await expectNotCutOff(open);
    if (answering === undefined && open.cluster.status === 'running') {
      // If this operation ends before it has opened the new machine, the watcher starts another.
      await recordRouting(this.clusters, context, open, recordedOrder(open), 'later', true);
    }
    if (answering === undefined) await open.provider.destroy(endpointMachineId(open.cluster.id), { isLost: true });
    const notEnded = answering === undefined ? await endSessionsThrough(open, open.cluster.endpoint ?? {}) : undefined;
    await recordEndpoint(this.clusters, context, open, answering ?? (await createEndpoint(this.clusters, context, open)));
    return allTold(notEnded);
  }

  async rebootNode(context: StepContext, nodeId: string): Promise<{ notice?: string }> {
    const open = await this.clusters.open(context);
    const { id, name } = memberOf(open.cluster, nodeId);
    try {
      await open.provider.reboot(id);
    } catch (error) {
      // The provider has already waited for the machine. More retries would only keep the cluster locked.
      if (!(await isLost(open, id))) throw error;
      return { notice: `The machine of ${name} is unreachable, so its server was not started. When it returns, repair the cluster; if it is gone for good, remove the node.` };
    }
    await this.clusters.ledger.record(context, [{ type: 'NodeRebooted', data: { clusterId: open.cluster.id, nodeId } }]);
    return {};
  }

  async destroyNode(context: StepContext, nodeId: string): Promise<void> {
    const { cluster, provider } = await this.clusters.openProvider(context);
    if (outlivesUndo(cluster, nodeId)) return;
    const destroying = provider.destroy(nodeId, takenBack(context, findNode(cluster, nodeId)?.status !== 'reserved')).catch(async (error: unknown) => {
      if (!(error instanceof MachineUnreachable) || !(await isGivenUp(this.clusters, context, nodeId))) throw error;
      Context.current().log.warn('A removed node’s machine is unreachable. It is cleaned up if it returns.', { nodeId });
    });
    await unlessFailoverWaits(this.clusters, { cluster, provider }, destroying);
    await this.buckets.empty({ cluster }, nodeId);
  }

  async destroyEndpoint(context: StepContext): Promise<void> {
    const { cluster, provider } = await this.clusters.openProvider(context);
    await provider.destroy(endpointMachineId(cluster.id), takenBack(context, cluster.endpoint !== undefined));
    if (cluster.cloud !== undefined && cluster.busyWith?.kind === DELETION) await destroyReplaced(cluster, provider);
    // After a conversion only the machine goes.
    const isConverted = holderOf(cluster) !== undefined && cluster.busyWith?.kind !== DELETION;
    const clusterId = cluster.id;
    await this.clusters.ledger.record(context, [
      isConverted ? { type: 'EndpointReleased', data: { clusterId, machineId: endpointMachineId(clusterId) } } : { type: 'EndpointClosed', data: { clusterId } },
    ]);
  }
}

/** Whether a removal ends without this unreachable machine. A shard's node cannot be declared lost, so it counts as such if it stays silent. */
const isGivenUp = async (clusters: ClusterAccess, context: StepContext, nodeId: string): Promise<boolean> => {
  const accepted = await clusters.ledger.accepted(context);
  if (accepted?.kind !== removeNode.name) return false;
  const open = await clusters.open(context);
  return (('lost' in accepted.input && accepted.input.lost === true) || topologyOf(open.cluster).hasShardPrimaries) && isLost(open, nodeId);
};

/** Machines of replaced nodes do not wait out their quarantine: they are billed, and keep the floating address from being released. */
const destroyReplaced = async (cluster: ExistingCluster, provider: Provider): Promise<void> => {
  for (const { machineId, clusterId } of await provider.list({ machineId: endpointMachineId(cluster.id) })) {
    if (clusterId === cluster.id && !machineIdsOf(cluster).includes(machineId)) await provider.destroy(machineId);
  }
};

/** A failover must not wait for a cloud's machine to boot. The provider removes what arrives after the undo has destroyed the order. */
const createMachine = (provider: Provider, request: MachineRequest): Promise<Machine> =>
  provider.presence === undefined ? provider.create(request) : Promise.race([provider.create(request), Context.current().cancelled]);

/** Whether an earlier attempt has ordered the new machine from a cloud. It may still be booting. */
const hasOrderedEndpoint = async ({ operationId }: StepContext, { cluster, provider }: OpenCluster): Promise<boolean> => {
  const machineId = endpointMachineId(cluster.id);
  return provider.presence !== undefined && (await provider.list({ machineId })).some((one) => one.machineId === machineId && one.operationId === operationId);
};

const portsOfHolder = (cluster: ExistingCluster): number[] =>
  cluster.endpointOnNodes === undefined ? [] : Object.values(endpointPortsOf(cluster, traitsOf(cluster.engine).endpointPorts));

const createEndpoint = async ({ ledger }: ClusterAccess, context: StepContext, { cluster, provider }: OpenCluster): Promise<Machine> => {
  const { operationId } = context;
  const { readWrite, readOnly } = traitsOf(cluster.engine).endpointPorts;
  const named = { machineId: endpointMachineId(cluster.id), clusterId: cluster.id, operationId, name: `${cluster.name}-endpoint` };
  const host = hostWishOf(await ledger.accepted(context), { cluster, provider }, named.machineId);
  const size = { ...sizeOf(ENDPOINT_SIZE), ...cloudWishOf(cluster, cluster.cloud?.endpointMachine) };
  return createMachine(provider, { ...named, host, ports: [readWrite, readOnly, ...(cluster.pool ? [cluster.pool.port] : [])], ...size });
};

const recordEndpoint = async ({ ledger }: ClusterAccess, context: StepContext, { cluster, provider }: OpenCluster, machine: Machine): Promise<void> => {
  const { readWrite: readWritePort, readOnly: readOnlyPort } = traitsOf(cluster.engine).endpointPorts;
  await ledger.record(context, [{ type: 'EndpointProvisioned', data: { clusterId: cluster.id, machineId: machine.id, ...whereabouts(machine, provider), readWritePort, readOnlyPort } }]);
};

const endpointInReach = async ({ cluster, provider }: OpenCluster, waitEnd: number): Promise<Machine | undefined> => {
  for (const deadline = Math.max(waitEnd, performance.now() + LOOK_MS_MIN); performance.now() < deadline; ) {
    try {
      const machine = await provider.get(endpointMachineId(cluster.id));
      await machine.metrics();
      return machine;
    } catch (error) {
      if (error instanceof MachineGone) return undefined;
      if (!(error instanceof MachineUnreachable)) throw error;
      if ((await provider.presence?.(endpointMachineId(cluster.id))) === 'gone') return undefined;
      await Context.current().sleep(LOOK_EVERY_MS);
    }
  }
  return undefined;
};

const whereabouts = ({ address, addresses }: Machine, { workerHost }: Provider): { address: string; addresses?: MachineAddresses; workerHost?: string } => ({
  address,
  ...(new Set([address, addresses.bind, addresses.peers, addresses.clients]).size === 1 ? {} : { addresses }),
  ...(workerHost === undefined ? {} : { workerHost }),
});

/** A machine not recorded as provisioned may hold a database that the facts do not know. Only the operation that created it may remove it. */
const takenBack = ({ operationId }: StepContext, isProvisioned: boolean): { orderedBy?: string } => (isProvisioned ? {} : { orderedBy: operationId });
