import { randomUUID } from 'node:crypto';
import {
  CLUSTER_FOLD,
  clusterStream,
  DNS_FOLD,
  dnsEventOf,
  dnsFailureText,
  dnsNameOf,
  dnsStream,
  dueDnsWork,
  messageOf,
  VersionConflict,
  type Cluster,
  type DnsEvent,
  type DnsHook,
  type DnsWork,
  type EventStore,
  type ExistingCluster,
  type ExpectedVersion,
} from '@holdfast/domain';
import { sameJson } from '../cluster/cluster-ledger.js';
import { Queues } from '../calls/queues.js';

/** An operation holds the cluster's lock, which a failover may need, so it waits no longer than this for the hook. */
const WAIT_MS = 2_000;
/** A new cluster has no clients yet, and its name should work when it is published. */
const FIRST_WAIT_MS = 25_000;

interface NameState {
  readonly latest: DnsEvent | undefined;
  readonly version: ExpectedVersion;
  readonly work: DnsWork | undefined;
}

/** Makes DNS names say what the facts say. Needs no lock: see `settle`. */
export class DnsNames {
  /** By name: the end of the calls that this process has begun. */
  private readonly queues = new Queues();

  constructor(
    private readonly store: Pick<EventStore, 'readState' | 'append'>,
    private readonly hook: DnsHook,
  ) {}

  /**
   * Points the name at its cluster's endpoint, or removes it if no cluster has it. Returns what has failed, if anything.
   * A zone takes no fencing token, so a paused worker may change it late. Every caller therefore reads the facts again after its call,
   * and calls again if they have changed.
   *
   * @param clusterId a cluster that has the name, which the name's stream may not know yet
   * @param isRefresh calls the hook even if it was told already
   */
  async settle(name: string, clusterId?: string, isRefresh = false): Promise<string | undefined> {
    return this.queues.run(name, () => this.converge(name, clusterId, isRefresh));
  }

  /** Records the name as removed without calling the hook. An earlier version would otherwise remove the name of a released cluster. */
  async disown(name: string, clusterId: string): Promise<void> {
    const state = await this.queues.run(name, () => this.read(name, clusterId));
    if (state.latest?.data.clusterId !== clusterId) return;
    const event = dnsEventOf({ action: 'remove', name, address: state.latest.data.address, clusterId });
    if (!(await this.record(state, event, 'Its cluster is released. The record stays in the zone.'))) await this.disown(name, clusterId);
  }

  private async converge(name: string, clusterId: string | undefined, isRefresh: boolean): Promise<string | undefined> {
    let state = await this.read(name, clusterId);
    for (let mustCall = isRefresh; state.work !== undefined; mustCall = true) {
      const { work, latest, version } = state;
      if (!mustCall && work.action === 'point' && work.clusterId !== (clusterId ?? work.clusterId)) return `${name} belongs to another cluster.`;
      if (!mustCall && sameJson(latest, dnsEventOf(work))) return undefined;
      const problem = await this.hook.apply({ action: work.action, name, address: work.address });
      const after = await this.read(name, clusterId);
      // Nothing is due if the cluster went away during its first call. That call is recorded all the same, so that the next round removes the name.
      const isCurrent = after.version === version && sameJson(after.work ?? work, work);
      const isRecorded = isCurrent && (await this.record(after, dnsEventOf(work, problem)));
      if (isRecorded && after.work !== undefined) return problem === undefined ? undefined : dnsFailureText({ ...work, problem });
      state = await this.read(name, clusterId);
    }
    return undefined;
  }

  private async read(name: string, clusterId: string | undefined): Promise<NameState> {
    const found = await this.store.readState(dnsStream(name), DNS_FOLD);
    const latest = found?.state.latest;
    const ids = [...new Set([latest?.data.clusterId, clusterId])].filter((id) => id !== undefined);
    const load = async (id: string): Promise<Cluster> => (await this.store.readState(clusterStream(id), CLUSTER_FOLD))?.state ?? CLUSTER_FOLD.initial;
    const clusters = await Promise.all(ids.map(load));
    // A name that has moved to another site must not be removed before that site has pointed it.
    const sourceIds = clusters.flatMap((cluster) => (cluster.status === 'absent' ? [] : (cluster.standby?.sourceId ?? [])));
    clusters.push(...(await Promise.all(sourceIds.map(load))));
    return { latest, version: found?.last.version ?? 'no-stream', work: dueDnsWork(name, latest, clusters) };
  }

  /** Returns false if another worker has recorded something meanwhile. */
  private async record({ latest, version }: NameState, event: DnsEvent, reason?: string): Promise<boolean> {
    if (sameJson(latest, event)) return true;
    const stream = dnsStream(event.data.name);
    const meta = { actor: 'system:dns', correlationId: stream, ...(reason !== undefined && { reason }) };
    try {
      await this.store.append(stream, version, [{ id: randomUUID(), ...event, schemaVersion: 1, meta }]);
      return true;
    } catch (error) {
      if (error instanceof VersionConflict) return false;
      throw error;
    }
  }
}

/**
 * Points the cluster's DNS name, if it has one, at the endpoint that the facts name now. Never throws, and returns a notice if the name is not
 * right after `waitMs`: the call goes on, and the worker repeats it until it succeeds.
 */
export const pointName = async (
  { dnsNames }: { readonly dnsNames?: DnsNames },
  { cluster }: { readonly cluster: ExistingCluster },
  waitMs = cluster.status === 'deploying' ? FIRST_WAIT_MS : WAIT_MS,
): Promise<string | undefined> => {
  const name = dnsNameOf(cluster);
  if (name === undefined || dnsNames === undefined) return undefined;
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<string>((resolve) => (timer = setTimeout(resolve, waitMs, `The DNS hook has not pointed ${name} at the endpoint yet.`)));
  const settled = dnsNames.settle(name, cluster.id).catch((error: unknown) => `${name} could not be pointed at the endpoint: ${messageOf(error)}`);
  const problem = await Promise.race([settled, late]);
  clearTimeout(timer);
  return problem === undefined ? undefined : `${problem} It is retried until it succeeds.`;
};
