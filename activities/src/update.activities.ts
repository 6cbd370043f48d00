import {
  allTold,
  findNode,
  MachineUnreachable,
  pendingInWords,
  primaryOf,
  topologyOf,
  UpdateFailed,
  type Clock,
  type MachineUpdates,
  type PendingUpdates,
  type Told,
  type UpdateRecord,
} from '@holdfast/domain';
import type { StepContext, UpdateActivities, UpdateState } from '@holdfast/workflows/contracts';
import { engineNode, nodesInReach, type ClusterAccess, type OpenCluster } from './lib/cluster/cluster-access.js';
import { partOf } from './lib/cluster/engine-drivers.js';
import { ConditionNotMet, presentable, problemOf, Refused } from './lib/calls/failures.js';
import { isEndpointLost, isLost, unlessLost, whilePrimaryLives } from './lib/failover/lost-node.js';
import { cancellationSignal } from './lib/calls/poll.js';
import { runningVersionOf } from './lib/nodes/running-version.js';

export interface UpdatePorts {
  readonly clock: Clock;
  readonly updateReports?: UpdateRecord;
}

interface Target {
  readonly open: OpenCluster;
  readonly name: string;
  readonly updates: MachineUpdates;
  readonly signal: AbortSignal;
  /** Reads what is pending, and saves it in the machine's report. */
  readonly look: () => Promise<PendingUpdates>;
}

export class UpdateActivitiesOnMachines implements UpdateActivities {
  constructor(
    private readonly clusters: ClusterAccess,
    private readonly ports: UpdatePorts,
  ) {}

  async finishUpdates(context: StepContext, nodeId: string): Promise<boolean> {
    const open = await this.clusters.open(context);
    if ((await nodesInReach(open, [nodeId])).length === 0 || (await this.#versionOf(context, open, nodeId)) !== undefined) return false;
    return this.#on(context, nodeId, async ({ updates, signal, look }) => {
      if ((await look()).unfinished.length === 0) return false;
      // The cure may be a newer package. A source that fails is reported by the download, which follows.
      await updates.refresh(signal);
      await updates.install(signal);
      return true;
    });
  }

  downloadUpdates(context: StepContext, machineId: string): Promise<Told> {
    return this.#on(context, machineId, async ({ name, updates, signal, look }) => {
      const problem = await updates.refresh(signal);
      const check = { at: this.ports.clock.now().toISOString(), problem: problem && presentable(problem) };
      await this.ports.updateReports?.save({ clusterId: context.clusterId, machineId, check });
      const pending = await look();
      if (pending.packages.length > 0) await updates.download(signal);
      return allTold(`Pending on ${name}: ${pendingInWords(pending) ?? 'nothing'}.`, ...pending.leftOut, problem && `There may be more: ${problem}`);
    });
  }

  readUpdates(context: StepContext, machineId: string): Promise<UpdateState> {
    return this.#on(context, machineId, async ({ open, look }) => {
      const runningVersion = findNode(open.cluster, machineId) && (await this.#versionOf(context, open, machineId));
      await this.ports.updateReports?.save({ clusterId: context.clusterId, machineId, runningVersion });
      return stateOf(await look());
    });
  }

  installUpdates(context: StepContext, machineId: string): Promise<UpdateState> {
    return this.#on(context, machineId, async ({ updates, signal, look }) => {
      await updates.install(signal);
      return stateOf(await look());
    });
  }

  restartUpdated(context: StepContext, machineId: string): Promise<void> {
    return this.#on(context, machineId, async ({ open, updates, look }) => {
      const isEndpoint = findNode(open.cluster, machineId) === undefined;
      await (isEndpoint && (await look()).needsReboot ? open.provider.reboot(machineId) : updates.restartServices?.());
    });
  }

  async #versionOf(context: StepContext, open: OpenCluster, nodeId: string): Promise<string | undefined> {
    return runningVersionOf(partOf(open, 'monitor'), await engineNode(open, nodeId), (await this.clusters.credentials(context)).superuser);
  }

  /** Gives up the work when the primary or the machine is lost, since their remedies need the cluster's lock. */
  async #on<R>(context: StepContext, machineId: string, work: (target: Target) => Promise<R>): Promise<R> {
    const open = await this.clusters.open(context);
    const { cluster } = open;
    const ended = new AbortController();
    const start = (): Promise<R> => this.#work(open, machineId, AbortSignal.any([cancellationSignal(), ended.signal]), work);
    // A primary without a successor is stopped on purpose.
    const primary = topologyOf(cluster).hasOnePrimary && cluster.nodes.length > 1 ? primaryOf(cluster) : undefined;
    const isStopped = primary?.id === machineId && (await isServerStopped(open, machineId));
    const credentials = await this.clusters.credentials(context);
    try {
      if (primary === undefined || isStopped) return await start();
      return await whilePrimaryLives(open, primary.id, credentials, () => unlessLost(open, primary.id, credentials, start()));
    } catch (error) {
      const node = findNode(cluster, machineId);
      if (!(error instanceof MachineUnreachable) || !(await (node === undefined ? isEndpointLost(open) : isLost(open, machineId)))) throw error;
      throw new ConditionNotMet('machine-unreachable', `${error.message} Run the update again when the cluster is healthy.`, node?.name, true);
    } finally {
      ended.abort();
    }
  }

  async #work<R>(open: OpenCluster, machineId: string, signal: AbortSignal, work: (target: Target) => Promise<R>): Promise<R> {
    const { cluster, provider, fencing } = open;
    const node = findNode(cluster, machineId);
    const name = node?.name ?? 'the endpoint';
    const { updates } = await provider.get(machineId, fencing);
    if (updates === undefined) throw new Refused({ code: 'cannot-update', detail: `The provider ${cluster.provider} cannot update ${name}.` });
    const look = async (): Promise<PendingUpdates> => {
      const pending = await updates.pending();
      await this.ports.updateReports?.save({ clusterId: cluster.id, machineId, pending });
      return pending;
    };
    try {
      return await work({ open, name, updates, signal, look });
    } catch (error) {
      if (!(error instanceof UpdateFailed)) throw error;
      // The cause, such as a full disk, may keep apt from answering.
      const unread = await problemOf(look);
      const advice = `Fix the cause, then run ./holdfast clusters update ${cluster.name} again.`;
      throw new ConditionNotMet('update-failed', [`The update stopped at ${name}. ${error.message}`, unread ?? [], advice].flat().join('\n'), node?.name, true);
    }
  }
}

const isServerStopped = async (open: OpenCluster, nodeId: string): Promise<boolean> => {
  const [node] = await nodesInReach(open, [nodeId]);
  return (await node?.machine.serviceStatus(partOf(open, 'monitor').service))?.state === 'stopped';
};

const stateOf = (pending: PendingUpdates): UpdateState => ({ isPending: pendingInWords(pending) !== undefined, needsReboot: pending.needsReboot });
