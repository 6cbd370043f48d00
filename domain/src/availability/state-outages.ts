// The outages that follow from a cluster's roles and from what the watcher has recorded of its nodes.
import { FAILOVER, type ExistingCluster } from '../cluster/cluster.state.js';
import { holderOf } from '../cluster/endpoint-roles.js';
import type { HealthEvent } from '../health/node-health.js';
import type { RecordedFact } from '../kernel/fact.js';
import { isMeantForWrites, obstacleOf, type Fault, type Obstacle } from './obstacle.js';
import { distinctEvents, referenceTo, type EventReference, type Outage } from './outage.js';
import { FAULTS_FOLD, type Faults, type Past } from './past.js';

/** Begins with the states at `fromMs`, is given the cluster's later events in their order, and keeps only the states and the outages. */
export class StateOutages {
  /** Newest first, by the time at which the watcher first saw what each records. */
  private readonly pending: RecordedFact<HealthEvent>[];
  private readonly ended: Outage[] = [];
  private open: Outage | undefined;

  constructor(
    fromMs: number,
    private past: Past,
    private faults: Faults,
    health: readonly RecordedFact<HealthEvent>[],
  ) {
    this.pending = health.toSorted((one, other) => Date.parse(one.data.since) - Date.parse(other.data.since)).reverse();
    this.judge(fromMs, past.blockedBy === undefined ? [] : [past.blockedBy]);
  }

  add(fact: RecordedFact, after: Past): void {
    const atMs = Date.parse(fact.at);
    this.addHealthUntil(atMs);
    if (fact.type === 'EndpointMoved') this.addLostHolder(fact);
    this.past = after;
    this.judge(atMs, [referenceTo(fact)]);
  }

  /** Call it after the last event that is earlier than this time. */
  until(timeMs: number): Outage[] {
    this.addHealthUntil(timeMs);
    return this.open === undefined ? this.ended : [...this.ended, this.open];
  }

  private addHealthUntil(timeMs: number): void {
    for (let next = this.pending.at(-1); next !== undefined && Date.parse(next.data.since) <= timeMs; next = this.pending.at(-1)) {
      this.pending.pop();
      this.faults = FAULTS_FOLD.evolve(this.faults, next);
      this.judge(Date.parse(next.data.since), [referenceTo(next)]);
    }
  }

  /** The watcher forgets a node that is stopped or set aside, and so never records that a fault from before has ended. */
  private faultOf(id: string): Fault | undefined {
    const fault = this.faults[id];
    return fault !== undefined && Date.parse(fault.event.at) >= (this.past.watchedSinceMs[id] ?? Infinity) ? fault : undefined;
  }

  /** An unreachable server may be on a machine whose proxy still runs. Only the move of the endpoint shows that it was not. */
  private addLostHolder(move: RecordedFact): void {
    const cluster = this.past.cluster as ExistingCluster;
    const fault = this.faultOf(String(holderOf(cluster)?.id));
    if (fault?.condition !== 'unreachable' || !isMeantForWrites(cluster)) return;
    const cause = `${fault.name}, which held the endpoint, was unreachable.`;
    const times = { fromMs: Date.parse(fault.since), toMs: Date.parse(move.at) };
    this.ended.push({ ...times, cause, isPlanned: false, source: 'state', operationIds: [move.meta.correlationId], events: [fault.event, referenceTo(move)] });
  }

  /** @param events those that have brought the present state about */
  private judge(atMs: number, events: readonly EventReference[]): void {
    const [{ cluster }, open] = [this.past, this.open];
    if (cluster.status === 'absent') return;
    const obstacle = obstacleOf(cluster, (id) => this.faultOf(id));
    const { busyWith } = cluster;
    const isPlanned = obstacle?.faults.length === 0 && (cluster.status === 'stopped' || (busyWith !== undefined && busyWith.kind !== FAILOVER));
    if (open !== undefined && obstacle !== undefined && open.isPlanned === isPlanned) return void (this.open = alsoFor(open, obstacle));
    if (open !== undefined) this.ended.push({ ...open, toMs: atMs, events: [...open.events, ...events] });
    this.open = obstacle && {
      ...{ fromMs: atMs, toMs: Infinity, cause: obstacle.cause, isPlanned, source: 'state' as const },
      operationIds: isPlanned && busyWith !== undefined ? [busyWith.operationId] : [],
      events: distinctEvents(
        obstacle.faults.map(({ event }) => event),
        events,
      ),
    };
  }
}

/** One loss can show in several ways, in any order: replicas may be found broken just before their primary is found lost. */
const alsoFor = (outage: Outage, { cause, faults }: Obstacle): Outage => ({
  ...outage,
  cause: outage.cause.includes(cause) ? outage.cause : `${outage.cause} ${cause}`,
  events: distinctEvents(
    outage.events,
    faults.map(({ event }) => event),
  ),
});
