// The outages that follow from a cluster's roles and from what the watcher has recorded of its nodes.
import type { ClusterEvent } from '../cluster/cluster.events.js';
import type { ClusterNode, ClusterShape } from '../cluster/cluster.shape.js';
import { ABSENT_CLUSTER, evolveCluster, FAILOVER, type Cluster, type ExistingCluster } from '../cluster/cluster.state.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { topologyOf } from '../cluster/topology.js';
import { watchedNodes, type HealthEvent } from '../health/node-health.js';
import type { RecordedFact } from '../kernel/fact.js';
import { writerOf } from '../migration/migration.state.js';
import { referenceTo, type Outage } from './outage.js';

type Fault = RecordedFact<Extract<HealthEvent, { type: 'NodeUnhealthy' }>>;

/** Why clients cannot write. Without faults, an operation has brought that about. */
interface Obstacle {
  readonly cause: string;
  readonly faults: readonly Fault[];
}

/** A standby, and the target of a migration before its cut-over, are not meant to take writes. */
export const isMeantForWrites = (cluster: ClusterShape): boolean =>
  ['running', 'stopped'].includes(cluster.status) && cluster.standby === undefined && writerOf(cluster) !== 'source';

/** Is given a cluster's events in their order, and keeps only its state and the outages. */
export class StateOutages {
  private cluster: Cluster = ABSENT_CLUSTER;
  /** Newest first, by the time at which the watcher first saw what each records. */
  private readonly pending: RecordedFact<HealthEvent>[];
  /** By the id of the node or machine. */
  private readonly faults = new Map<string, Fault>();
  private readonly ended: Outage[] = [];
  private open: Outage | undefined;

  constructor(health: readonly RecordedFact<HealthEvent>[]) {
    this.pending = health.toSorted((one, other) => Date.parse(one.data.since) - Date.parse(other.data.since)).reverse();
  }

  add(fact: RecordedFact<ClusterEvent>): void {
    const atMs = Date.parse(fact.at);
    this.addHealthUntil(atMs);
    if (fact.type === 'EndpointMoved') this.addLostHolder(fact);
    // The watcher forgets the nodes of a stopped cluster, and so would never record that they are healthy again.
    if (fact.type === 'ClusterStopped') this.faults.clear();
    this.cluster = evolveCluster(this.cluster, fact as Parameters<typeof evolveCluster>[1]);
    this.judge(atMs, fact);
  }

  /** Call it after the last event that is earlier than this time. */
  until(timeMs: number): Outage[] {
    this.addHealthUntil(timeMs);
    return this.open === undefined ? this.ended : [...this.ended, this.open];
  }

  private addHealthUntil(timeMs: number): void {
    for (let next = this.pending.at(-1); next !== undefined && Date.parse(next.data.since) <= timeMs; next = this.pending.at(-1)) {
      this.pending.pop();
      if (next.type === 'NodeHealthy') this.faults.delete(next.data.nodeId);
      else this.faults.set(next.data.nodeId, next as Fault);
      this.judge(Date.parse(next.data.since), next);
    }
  }

  /** An unreachable server may be on a machine whose proxy still runs. Only the move of the endpoint shows that it was not. */
  private addLostHolder(move: RecordedFact): void {
    const holder = holderOf(this.cluster as ExistingCluster);
    const fault = this.faults.get(String(holder?.id));
    if (fault?.data.condition !== 'unreachable' || !isMeantForWrites(this.cluster as ExistingCluster)) return;
    const cause = `${fault.data.name}, which held the endpoint, was unreachable.`;
    const times = { fromMs: Date.parse(fault.data.since), toMs: Date.parse(move.at) };
    this.ended.push({ ...times, cause, isPlanned: false, source: 'state', operationIds: [move.meta.correlationId], events: [fault, move].map(referenceTo) });
  }

  private judge(atMs: number, fact: RecordedFact): void {
    const { cluster, open } = this;
    if (cluster.status === 'absent') return;
    const obstacle = isMeantForWrites(cluster) ? obstacleOf(cluster, this.faults) : undefined;
    const { busyWith } = cluster;
    const isPlanned = obstacle?.faults.length === 0 && (cluster.status === 'stopped' || (busyWith !== undefined && busyWith.kind !== FAILOVER));
    if (open !== undefined && obstacle !== undefined && open.isPlanned === isPlanned) return void (this.open = alsoFor(open, obstacle));
    if (open !== undefined) this.ended.push({ ...open, toMs: atMs, events: [...open.events, referenceTo(fact)] });
    this.open = obstacle && {
      ...{ fromMs: atMs, toMs: Infinity, cause: obstacle.cause, isPlanned, source: 'state' as const },
      operationIds: isPlanned && busyWith !== undefined ? [busyWith.operationId] : [],
      events: [...new Set([...obstacle.faults, fact])].map(referenceTo),
    };
  }
}

/** One loss can show in several ways, in any order: replicas may be found broken just before their primary is found lost. */
const alsoFor = (outage: Outage, { cause, faults }: Obstacle): Outage => ({
  ...outage,
  cause: outage.cause.includes(cause) ? outage.cause : `${outage.cause} ${cause}`,
  events: [...outage.events, ...faults.filter(({ id }) => outage.events.every((event) => event.id !== id)).map(referenceTo)],
});

const obstacleOf = (cluster: ExistingCluster, faults: ReadonlyMap<string, Fault>): Obstacle | undefined => {
  if (cluster.status === 'stopped') return { cause: 'The cluster was stopped.', faults: [] };
  const nodes = watchedNodes(cluster);
  const faultsOf = (some: readonly ClusterNode[], harmless: readonly string[]): Fault[] =>
    some.flatMap(({ id }) => faults.get(id) ?? []).filter(({ data }) => !harmless.includes(data.condition));
  const endpoint = holderOf(cluster) === undefined ? faults.get(String(cluster.endpoint?.machineId)) : undefined;
  if (endpoint !== undefined) return { cause: 'The machine of the endpoint was unreachable.', faults: [endpoint] };
  if (topologyOf(cluster).allTakeWrites) {
    const down = faultsOf(nodes, ['lagging']);
    return down.length === nodes.length ? { cause: 'No member took writes.', faults: down } : undefined;
  }
  const primaries = nodes.filter(({ role }) => role === topologyOf(cluster).roles.primary);
  // A successor may still be recorded with what was wrong with it as a replica.
  const [lost] = faultsOf(primaries, ['lagging', 'replication-broken']);
  if (lost !== undefined) return { cause: `The primary ${lost.data.name} was not healthy (${lost.data.condition}).`, faults: [lost] };
  const fenced = primaries.find(({ status }) => status === 'fenced');
  if (fenced !== undefined) return { cause: `The primary ${fenced.name} was fenced.`, faults: [] };
  const replicas = nodes.filter(({ role }) => role === 'replica');
  const able = replicas.filter(({ status, returning }) => status === 'active' || returning);
  const away = faultsOf(able, ['lagging']);
  const isWaiting = confirmsCommits(cluster) && replicas.length > 0 && away.length === able.length;
  return isWaiting ? { cause: 'Synchronous commits had no replica to acknowledge them.', faults: away } : undefined;
};
