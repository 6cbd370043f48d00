import { createHash, randomUUID } from 'node:crypto';
import {
  aboutAside, ABSENT_CLUSTER, CLUSTER_FOLD, clusterStream, decideRecord, evolveCluster, exchangeNodes, operationStream, VersionConflict, type Cluster, type ClusterEvent,
  CLUSTER_STREAM_PREFIX, usesAddress, type EventStore, type ExistingCluster, type NewFact, type OperationAcceptedData, type RecordedFact,
  CONTROL_PLANE_STREAM, type ControlPlaneRecovered, type Decision,
} from '@holdfast/domain';
import type { StepContext } from '@holdfast/workflows/contracts';
import { Refused } from '../calls/failures.js';
import { Queues } from '../calls/queues.js';

/** A cluster's stream has few writers, so more consecutive conflicts than this indicate a problem. */
const ATTEMPTS_MAX = 5;
/** A write takes milliseconds. One that hangs must not hold up its own retry. */
const TURN_WAIT_MS_MAX = 1_000;

type ClusterFact = RecordedFact<ClusterEvent>;

/** The facts of clusters, as activities read and write them. */
export class ClusterLedger {
  /** The nodes of a step record at the same moment, and would cause each other conflicts. */
  private readonly writers = new Queues(TURN_WAIT_MS_MAX);

  constructor(readonly store: EventStore) {}

  /**
   * The cluster, provided that the operation still holds its lock: a worker that was paused until its operation had ended must
   * not act. Throws Refused with `unknown-cluster` or `lock-not-held`.
   */
  async held(context: StepContext): Promise<ExistingCluster> {
    const [known] = await Promise.all([this.store.readState(clusterStream(context.clusterId), CLUSTER_FOLD), this.journalOf(context)]);
    const cluster = known?.state ?? ABSENT_CLUSTER;
    if (cluster.status === 'absent') throw new Refused({ code: 'unknown-cluster', detail: `There is no cluster ${context.clusterId}.` });
    if (cluster.busyWith?.operationId !== context.operationId && cluster.backupWork?.operationId !== context.operationId) {
      throw new Refused({ code: 'lock-not-held', detail: `Operation ${context.operationId} does not hold the lock of cluster ${cluster.name}.` });
    }
    return context.aside ? exchangeNodes(cluster) : cluster;
  }

  /** The cluster as it is now, whoever holds its lock. For finding out whether a call that has no fencing token came too late. */
  async current({ clusterId }: StepContext): Promise<Cluster> {
    return (await this.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state ?? ABSENT_CLUSTER;
  }

  /** Lets the watcher start a repair once the cluster is free. Needs no lock. @param cause completes "since …" */
  async requestRepair(context: StepContext, cause: string, awaitedIds?: readonly string[]): Promise<void> {
    const [{ clusterId }, cluster] = [context, await this.current(context)];
    if (cluster.status !== 'running' || (cluster.isRepairRequested === true && cluster.repairAwaitsIds === undefined)) return;
    const fact = factOf(context, { type: 'RepairRequested', data: { clusterId, cause, ...(awaitedIds && { awaitedIds }) } }, 0);
    await this.store.append(clusterStream(clusterId), 'any', [{ ...fact, id: randomUUID() }]);
  }

  /** Appends to the stream of a cluster whose lock the operation need not hold, such as a copy's source. Returns its new state. Throws Refused. */
  async recordOn(context: StepContext, sourceId: string, decide: (source: ExistingCluster) => Decision<ClusterEvent>): Promise<ExistingCluster> {
    for (let attempt = 1; ; attempt += 1) {
      const [known] = await Promise.all([this.store.readState(clusterStream(sourceId), CLUSTER_FOLD), this.held(context)]);
      if (known === undefined || known.state.status === 'absent') throw new Refused({ code: 'unknown-cluster', detail: `There is no cluster ${sourceId}.` });
      const decision = decide(known.state);
      if (!decision.accepted) throw new Refused(decision.refusal);
      const facts = decision.events.map((event) => ({ ...factOf(context, event, 0), id: randomUUID() }));
      try {
        if (facts.length > 0) await this.store.append(clusterStream(sourceId), known.last.version, facts);
        return decision.events.reduce<Cluster>(evolveCluster, known.state) as ExistingCluster;
      } catch (error) {
        if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Repeats a requested repair when one of the serving nodes that it has missed is back. Does nothing in other operations. */
  async repairAgainFor(context: StepContext, { requestedRepairId, nodes }: ExistingCluster, missedNames: readonly string[]): Promise<void> {
    const ids = nodes.filter(({ name, status }) => status === 'active' && missedNames.includes(name)).map(({ id }) => id);
    if (requestedRepairId !== context.operationId || ids.length === 0) return;
    await this.requestRepair(context, `the last one did not reach ${missedNames.join(', ')}`, ids);
  }

  /** Of every node that the cluster or one of its standbys has ever had. Reads its whole stream. */
  async nodeNames(clusterId: string): Promise<string[]> {
    const events = (await this.store.readStream(clusterStream(clusterId))) as unknown as ClusterEvent[];
    const links = events.flatMap(({ type, data }) => (type === 'StandbyLinked' ? [data.standby] : type === 'StandbyPromoted' ? data.standbys : []));
    return [...events.flatMap(({ type, data }) => (type === 'NodeReserved' ? data.name : [])), ...links.flatMap(({ nodeNames }) => nodeNames)];
  }

  /** The operation's request and plan. */
  async accepted({ operationId }: StepContext): Promise<OperationAcceptedData | undefined> {
    return (await this.store.readOperationBounds(operationId))[0]?.data as OperationAcceptedData | undefined;
  }

  /** The facts of the operation. Throws Refused with `lock-not-held` when its runner has changed since the caller's run began. */
  async journalOf({ operationId, epoch = 0 }: StepContext): Promise<readonly RecordedFact[]> {
    const facts = await this.store.readStream(operationStream(operationId));
    if (facts.filter(({ type }) => type === 'RunnerChanged').length === epoch) return facts;
    throw new Refused({ code: 'lock-not-held', detail: `A newer run of operation ${operationId} has taken over.` });
  }

  /**
   * Atomically appends the events that are not recorded yet. Throws Refused, or VersionConflict after repeated conflicts.
   *
   * An event equal to this step's last fact about the same subject is skipped, so a repeated call writes nothing; what was undone
   * and done again is a new fact.
   */
  record(context: StepContext, events: readonly ClusterEvent[]): Promise<void> {
    return this.writers.run(context.operationId, () => this.append(context, events));
  }

  private async append(context: StepContext, events: readonly ClusterEvent[]): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      const stream = clusterStream(context.clusterId);
      const [known, bounds] = await Promise.all([this.store.readState(stream, CLUSTER_FOLD), this.store.readOperationBounds(context.operationId), this.journalOf(context)]);
      // Read after the state, so that a fact appended in between causes a conflict instead of being missed.
      const facts = await this.factsBetween(stream, bounds);
      if ((facts as readonly ClusterEvent[]).some(({ type, data }) => type === 'WorkflowFenced' && data.runId === context.run)) {
        throw new Refused({ code: 'lock-not-held', detail: `This run of operation ${context.operationId} was interrupted, and a newer one takes over.` });
      }
      const fresh = newFacts(context, known?.state ?? ABSENT_CLUSTER, facts, context.aside ? events.map(aboutAside) : events);
      if (fresh.length === 0) return;
      try {
        await this.store.append(stream, known?.last.version ?? 'no-stream', fresh);
        return;
      } catch (error) {
        if (!(error instanceof VersionConflict) || attempt >= ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** The cluster's facts that this step has recorded, in any of its attempts. */
  async recordedBy(context: StepContext): Promise<readonly ClusterFact[]> {
    const facts = await this.factsBetween(clusterStream(context.clusterId), await this.store.readOperationBounds(context.operationId));
    return facts.filter((fact) => isFromStep(fact, context));
  }

  /** Reports whether another cluster has this address, or has asked for it. */
  async isAddressOfAnother({ clusterId }: StepContext, address: string): Promise<boolean> {
    for (const stream of await this.store.listStreams(CLUSTER_STREAM_PREFIX)) {
      const other = (await this.store.readState(stream, CLUSTER_FOLD))?.state ?? ABSENT_CLUSTER;
      if (other.status === 'absent' || other.status === 'deleted' || other.id === clusterId) continue;
      if (usesAddress(other, address)) return true;
    }
    return false;
  }

  /** Reports whether a recovery of the control plane found the cluster changed, and no routing has been recorded since. */
  async isUnroutedSinceRecovery({ clusterId }: Pick<StepContext, 'clusterId'>): Promise<boolean> {
    const recoveries = (await this.store.readStream(CONTROL_PLANE_STREAM)) as readonly RecordedFact<ControlPlaneRecovered>[];
    const after = recoveries.findLast(({ data }) => data.differences.some((each) => each.clusterId === clusterId))?.position;
    if (after === undefined) return false;
    return (await this.store.readAll({ after, limit: 1, types: ['EndpointRouted'], streamPrefix: clusterStream(clusterId) })).facts.length === 0;
  }

  /** The time by the clock that dates the facts. */
  now(): Promise<Date> {
    return this.store.now();
  }

  /** What was recorded since the operation was accepted, and until it ended. */
  private async factsBetween(stream: string, [accepted, end]: readonly RecordedFact[]): Promise<ClusterFact[]> {
    if (accepted === undefined) return [];
    const range = { fromVersion: accepted.version, ...(end === undefined ? {} : { limit: end.version - accepted.version + 1 }) };
    return (await this.store.readStream(stream, range)) as ClusterFact[];
  }
}

const newFacts = (context: StepContext, before: Cluster, facts: readonly ClusterFact[], events: readonly ClusterEvent[]): NewFact<ClusterEvent>[] => {
  let cluster = before;
  const fresh: NewFact<ClusterEvent>[] = [];
  for (const event of events) {
    const said = facts.filter((fact) => isFromStep(fact, context) && subjectOf(fact) === subjectOf(event));
    const last = said.at(-1);
    if (last?.type === event.type && sameJson(last.data, event.data)) continue;
    const decision = decideRecord(cluster, context.operationId, event);
    if (!decision.accepted) throw new Refused(decision.refusal);
    for (const accepted of decision.events) {
      cluster = evolveCluster(cluster, accepted);
      fresh.push(factOf(context, accepted, said.filter((fact) => fact.type === accepted.type).length));
    }
  }
  return fresh;
};

const isFromStep = (fact: ClusterFact, { operationId, step }: StepContext): boolean => fact.meta.correlationId === operationId && fact.meta.step === step;

/** What a fact is about: a node, the endpoint, or the cluster itself. */
const subjectOf = (event: Pick<ClusterEvent, 'type' | 'data'>): string => {
  if ('nodeId' in event.data) return event.data.nodeId;
  if (event.type === 'MachineAddressChanged' && 'machineId' in event.data) return `address of ${event.data.machineId}`;
  // Otherwise a retry of the switch would record its cut-over again.
  if (event.type === 'MigrationLeftClosed' || event.type === 'MigrationOpened') return 'opening';
  return event.type.startsWith('Endpoint') ? 'endpoint' : 'cluster';
};

const factOf = (context: StepContext, event: ClusterEvent, occurrence: number): NewFact<ClusterEvent> => {
  const { operationId, actor, reason, step } = context;
  return {
    id: factId(operationId, step, event.type, subjectOf(event), occurrence),
    type: event.type,
    schemaVersion: 1,
    data: event.data,
    meta: { actor, ...(reason === undefined ? {} : { reason }), correlationId: operationId, step },
  };
};

/** Namespace of the ids of facts that operations record; a random UUID, never to be changed. */
export const FACT_NAMESPACE = '6e2a4c0b-1d5f-4b0e-9a53-0c8c7f6f2d41';

/** The same UUID for the same name: version 5 of RFC 9562 (SHA-1 over namespace and name). */
export const deterministicUuid = (namespace: string, name: string): string => {
  const hash = createHash('sha1').update(Buffer.from(namespace.replaceAll('-', ''), 'hex')).update(name, 'utf8').digest().subarray(0, 16);
  hash.writeUInt8((hash.readUInt8(6) & 0x0f) | 0x50, 6);
  hash.writeUInt8((hash.readUInt8(8) & 0x3f) | 0x80, 8);
  const hex = hash.toString('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-');
};

/** Returns a deterministic fact id. The parts are JSON-encoded, so different parts never give the same name. */
export const factId = (...parts: readonly (string | number)[]): string => deterministicUuid(FACT_NAMESPACE, JSON.stringify(parts));

/** Compares JSON values, ignoring key order, which the store does not preserve. */
export const sameJson = (a: unknown, b: unknown): boolean => {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null || Array.isArray(a) !== Array.isArray(b)) return false;
  const [left, right] = [definedMembers(a), definedMembers(b)];
  return left.size === right.size && [...left].every(([name, value]) => right.has(name) && sameJson(value, right.get(name)));
};

const definedMembers = (value: object): Map<string, unknown> => new Map(Object.entries(value).filter(([, member]) => member !== undefined));
