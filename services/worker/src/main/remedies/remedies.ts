import { randomUUID } from 'node:crypto';
import { ClusterLedger, deterministicUuid } from '@holdfast/activities';
import {
  acceptanceFacts, ADDITION, byTopology, HOUR_MS, SHOWN_LOGINS, CLUSTER_FOLD, clusterStream, decideOperation, decideSettings, failoverTrigger,
  DISK_FAILOVER_INTERVAL_MS, isAtFailoverLimit, isNodeOwed, maintenanceOf,
  healthWithoutAdvice, healthStream, loginsToRetire, lostEndpoint, neededFailover, neededRepair, neededReplacement, needsCertificates,
  holderOf, neededPeerReplacement, needsEndpointMoved, needsEndpointTidied, needsSecondGrantor, lostGrantor, operationIdOf, primaryOf,
  neededQuorumChange, PASSWORD_ROTATION, unfinishedRotationId, needsPublicCertificate, waitsForAdmission, isUnfenced, needsStandbyRepair,
  topologyOf, VersionConflict, type Clock, type ClusterEvent, type EventStore, type ExistingCluster, type FailoverTrigger,
  type HealthEvent, type NodeReading, type OperationRequest,
  type Offer, type Provider, type RecordedFact, type SettingsChange,
} from '@holdfast/domain';
import { specOf } from '@holdfast/engines/specs';
import { digestOf } from '@holdfast/infra/digest';
import { withHostsReserved } from '@holdfast/infra/hosts';
import type { SignedAnswer } from '@holdfast/workflows/contracts';
import {
  enableAcme, failOverCluster, MENDING_OPERATIONS, operationNamed, planOperation, renewCertificates, repairCluster, replaceEndpoint, retireCredentials,
} from '@holdfast/workflows/operations';
import { WorkflowUpdateFailedError } from '@temporalio/client';
import type { Logger } from 'pino';
import { AddressChanges } from './address-changes.js';
import type { DirectRuns } from '../operations/direct-runs.js';
import { DiskGrowth, type GrowthParts } from './disk-growth.js';
import { readOperation } from '../../shared/dispatch-table.js';
import { isFailoverRequested, makeWay } from './making-way.js';
import { NodeReturn, RETURN_REASON } from './node-return.js';
import { Remedy } from './remedy.js';
import { offerForRemedy } from './replacement-hosts.js';
import type { OperationStarter } from '../operations/workflow-run.js';

const ACTOR = 'system:watcher';
/** When the endpoint has been lost for this long, a running operation is cancelled: clients and leases depend on the endpoint. A restart takes less time. */
const ENDPOINT_LOST_MS = 30_000;
/** Minimum interval between attempts to cancel the operation that holds the lock. */
const ANSWER_INTERVAL_MS = 2_000;
/** After so many within a day, successful or not, a person looks for the cause. */
export const REPLACEMENTS_PER_DAY_MAX = 3;
const REQUESTED = 'A user has requested it.';
/** Why an operation begins for a cluster that is healthy. */
const REASONS: Readonly<Record<string, string>> = {
  [failOverCluster.name]: 'The servers of a shard have elected another primary.',
  [replaceEndpoint.name]: 'Its endpoint missed a routing update or lacks its address, or a former holder, grantor or synchronous replica is back.',
  [PASSWORD_ROTATION]: 'A rotation of its passwords was interrupted.',
  [renewCertificates.name]: 'Its certificates are old, or lack an address that clients use.',
  [enableAcme.name]: 'Its public certificate is old, or is for a former name.',
};

export interface RemedyParts extends Pick<GrowthParts, 'catalogue'> {
  readonly store: EventStore;
  readonly providers?: Readonly<Partial<Record<string, Provider>>>;
  readonly operations: Pick<OperationStarter, 'answer' | 'once'>;
  readonly direct: Pick<DirectRuns, 'isTemporalAway' | 'consider' | 'stop'>;
  readonly clock: Clock;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
}

/** Operations that the watcher starts automatically for a cluster that cannot recover by itself, in order of priority. */
export class Remedies {
  private readonly all: readonly Remedy[];
  readonly addresses: AddressChanges;
  private latest: { readonly operationId: string; readonly remedy: Remedy } | undefined;
  private readonly growth: DiskGrowth;
  private readonly returning: NodeReturn;
  private answeredAt = -Infinity;
  /** While a failover waits for the lock. */
  private waiting: { readonly primaryId: string; readonly operationId: string } | undefined;
  /** Until then, a full disk causes no failover. Only a cache of the facts. */
  private noDiskFailoverUntil = -Infinity;
  /** Background calls to Temporal. */
  private readonly calls = new Set<Promise<void>>();

  constructor(private readonly parts: RemedyParts) {
    this.addresses = new AddressChanges(parts.logger);
    this.growth = new DiskGrowth(parts, ACTOR, (clusterId, request, why, id) => this.accept(clusterId, request, { engineVersions: [] }, why, undefined, id));
    this.returning = new NodeReturn(parts, (clusterId, request, offer) => this.accept(clusterId, request, offer, RETURN_REASON));
    this.all = [
      // First, since such a machine only seems lost.
      new Remedy(repairCluster.name, (cluster) => this.addresses.neededRepair(cluster), { min: 15_000, max: HOUR_MS }),
      // A site that has lost the writes must stop taking them, whatever else runs there.
      new Remedy(repairCluster.name, (...seen) => (needsStandbyRepair(...seen) ? {} : undefined), { min: 3_000, max: 5 * 60_000 }, isUnfenced)
        .following((readings) => readings.map(({ standby }) => standby?.sourceVersion).find(Boolean)),
      // Without the endpoint, the addresses are down and the primary gets no leases.
      new Remedy(replaceEndpoint.name, neededMachine, { min: 60_000, max: HOUR_MS }, isEndpointLostLong),
      new Remedy(replaceEndpoint.name, neededMove, { min: 3_000, max: 5 * 60_000 }, isMoveUrgent).evenInMaintenance(),
      // Retry soon, since clients cannot write.
      new Remedy(failOverCluster.name, (...seen) => this.neededFailover(...seen), { min: 15_000, max: 10 * 60_000 }, (cluster) =>
        topologyOf(cluster).failoverBy === 'servers' ? cluster.busyWith?.kind === ADDITION : cluster.busyWith?.kind !== replaceEndpoint.name),
      new Remedy(replaceEndpoint.name, (cluster, readings) => (needsEndpointTidied(cluster, readings) ? {} : undefined), { min: 5_000, max: 12 * HOUR_MS }),
      // In maintenance too, since that is when one replica after another is switched off.
      new Remedy(replaceEndpoint.name, neededGrantor, { min: 5_000, max: HOUR_MS }).evenInMaintenance(),
      new Remedy(replaceEndpoint.name, neededInQuorum('admit'), { min: 3_000, max: 60_000 }, waitsForAdmission).evenInMaintenance(),
      new Remedy(replaceEndpoint.name, neededInQuorum('exclude'), { min: 15_000, max: HOUR_MS }),
      new Remedy(repairCluster.name, ofEngine(neededRepair), { min: 5 * 60_000, max: 12 * HOUR_MS }, (cluster, readings) =>
        topologyOf(cluster).startsTogether && cluster.busyWith?.kind === ADDITION &&
        readings.every(({ nodeId, condition }) => condition !== 'healthy' || nodeId === cluster.endpoint?.machineId)),
      new Remedy(repairCluster.name, (cluster) => this.addresses.neededRetry(cluster), { min: 15_000, max: HOUR_MS }),
      new Remedy(ADDITION, neededNode, { min: 5 * 60_000, max: HOUR_MS }),
      new Remedy(renewCertificates.name, neededRenewal, { min: HOUR_MS, max: 24 * HOUR_MS }),
      // One remedy per login: neither retirement finishes while a node is down, so one would block the other.
      ...SHOWN_LOGINS.map(
        (login) =>
          new Remedy(retireCredentials.name, (cluster, _, now) => (!cluster.standby && loginsToRetire(cluster, now).includes(login) ? { login } : undefined), {
            min: 15_000,
            max: 10 * 60_000,
          }),
      ),
      new Remedy(PASSWORD_ROTATION, neededFinish, { min: 15_000, max: 10 * 60_000 }),
      // Within the five failures an hour that Let's Encrypt allows.
      new Remedy(enableAcme.name, (cluster, _, now) => (needsPublicCertificate(cluster, now) ? {} : undefined), { min: 15 * 60_000, max: 6 * HOUR_MS }),
    ];
  }

  /** Must be called after every check of the cluster, so that the end of any operation is noticed. */
  async beginIfNeeded(clusterId: string, followed: ExistingCluster, readings: readonly NodeReading[]): Promise<void> {
    const now = this.parts.clock.now();
    this.addresses.update(this.parts.providers?.[followed.provider], followed, readings, now);
    const isUrgent = this.parts.direct.isTemporalAway && readings.some(({ condition }) => condition === 'unreachable');
    const dueKind = this.due(followed, readings, now)?.remedy.kind;
    const { busyWith } = followed;
    const isPrimaryLost = readings.some(({ nodeId, condition }) => nodeId === primaryOf(followed)?.id && condition === 'unreachable');
    if (busyWith !== undefined && isPrimaryLost && (await isFailoverRequested(this.parts.store, busyWith.operationId))) {
      this.keepRunning(followed);
      return this.aside(this.takeOver(followed, readings, busyWith, failOverCluster.name, REQUESTED));
    }
    if (dueKind !== failOverCluster.name) this.waiting = undefined;
    const isCalm = dueKind === undefined && !isUrgent;
    // Not awaited, since it asks the cloud for prices. A resize needs Temporal.
    if (isCalm && !this.parts.direct.isTemporalAway) this.aside(this.growth.beginIfDue(followed, readings, now));
    if (isCalm && !this.parts.direct.isTemporalAway) this.aside(this.returning.beginIfDue(followed, readings, now));
    if (isCalm) return this.keepRunning(followed);
    // Read the state again: an open transaction in the event store can delay the subscription, and a stale state would repeat a completed failover.
    const cluster = (await this.parts.store.readState(clusterStream(clusterId), CLUSTER_FOLD))?.state;
    if (cluster?.status === 'running') this.keepRunning(cluster);
    const due = cluster?.status === 'running' ? this.due(cluster, readings, now) : undefined;
    if (cluster?.status !== 'running' || due === undefined) return;
    // The maintenance after a recovery also holds the endpoint, since the facts may name the wrong primary.
    if (maintenanceOf(cluster, clusterId, now) && (await new ClusterLedger(this.parts.store).isUnroutedSinceRecovery({ clusterId }))) return;
    const { remedy, input } = due;
    const { evidence = REASONS[remedy.kind] ?? 'The watcher found it necessary.' } =
      remedy.kind === retireCredentials.name
        ? { evidence: 'The grace period of an old password has ended.' }
        : (healthWithoutAdvice(cluster, { nodes: readings }) ?? {});
    const trigger = remedy.kind === failOverCluster.name ? failoverTrigger(cluster, readings) : undefined;
    if (trigger?.rule === 'disk-full' && (await this.hasFailedOverForDisk(cluster))) return;
    if (await this.isLeftToPeople(cluster, remedy.kind, evidence)) return;
    // Not awaited: Temporal may be down, and health checks must continue.
    if (cluster.busyWith !== undefined) return this.aside(this.takeOver(cluster, readings, cluster.busyWith, remedy.kind, evidence));
    const offer = await offerForRemedy(this.parts.providers?.[cluster.provider], cluster, { kind: remedy.kind, input });
    const operationId = await this.accept(clusterId, { kind: remedy.kind, input }, offer, evidence, trigger);
    if (operationId === undefined) return;
    this.latest = { operationId, remedy };
    remedy.begun(now);
    this.parts.logger.info({ clusterId, evidence, operation: remedy.kind }, 'Starting an operation that a cluster needs.');
  }

  /** What is stored with a reading, so that the activities of every worker yield to the failover. */
  waitOf({ nodeId, condition }: NodeReading): Pick<NodeReading, 'failoverWaitsFor'> {
    return nodeId === this.waiting?.primaryId && condition === 'unreachable' ? { failoverWaitsFor: this.waiting.operationId } : {};
  }

  /** Returns when all background calls have ended, so that the Temporal client can be closed. */
  async settled(): Promise<void> {
    await Promise.all(this.calls);
  }

  /** The operation that holds the cluster may have to run without Temporal. */
  private keepRunning({ id, busyWith }: ExistingCluster): void {
    if (busyWith === undefined) return;
    const blocksFailover = this.waiting?.operationId === busyWith.operationId;
    const isRemedy = this.all.some(({ kind }) => kind === busyWith.kind && kind !== ADDITION);
    this.parts.direct.consider(id, busyWith.operationId, isRemedy || blocksFailover, blocksFailover);
  }

  private aside(call: Promise<void>): void {
    this.calls.add(call);
    void call.finally(() => this.calls.delete(call));
  }

  private due(cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): { readonly remedy: Remedy; readonly input: object } | undefined {
    const running = this.latest?.operationId === cluster.busyWith?.operationId ? this.latest?.remedy : undefined;
    const [due] = this.all.flatMap((remedy) => {
      // Remedies that share a kind do not restart each other's pause.
      if (running?.kind === remedy.kind && running !== remedy) return [];
      const input = remedy.due(cluster, readings, now);
      return input === undefined ? [] : [{ remedy, input }];
    });
    return due;
  }

  /** Cancels the operation that holds the lock. A later check starts the needed operation once the lock is free. */
  private async takeOver(cluster: ExistingCluster, readings: readonly NodeReading[], { operationId, kind }: NonNullable<ExistingCluster['busyWith']>, needed: string, evidence: string): Promise<void> {
    const now = this.parts.clock.now().getTime();
    if (now - this.answeredAt < ANSWER_INTERVAL_MS) return;
    this.answeredAt = now;
    const { store, operations, direct, logger } = this.parts;
    const { id: clusterId, nodes } = cluster;
    const primary = nodes.find(({ role }) => role === 'primary');
    // A direct run finds the answer in the journal.
    const send = async (signed: SignedAnswer): Promise<void> => (direct.isTemporalAway ? undefined : operations.answer(signed));
    let isUrgent = true;
    try {
      // In groups and shards, a failover or a repair only cancels the watcher's own replacement.
      if (primary === undefined && needed !== replaceEndpoint.name) isUrgent = (await store.readOperationBounds(operationId))[0]?.meta.actor === ACTOR;
      if (!isUrgent) return;
      const lostId = needed === replaceEndpoint.name ? lostRole(cluster, readings)?.nodeId : primary?.id;
      const hasFailed = Object.values(cluster.operations).findLast((each) => each.kind === needed)?.outcome === 'failed';
      const mayGoFirst = evidence !== REQUESTED && (needed !== failOverCluster.name || hasFailed || MENDING_OPERATIONS.includes(kind));
      if (mayGoFirst && (await this.mayMend(clusterId, operationId, lostId))) return;
      const isMachineLost = readings.some(({ nodeId, isQuiet, isSilent }) => nodeId === primary?.id && (isQuiet === true || isSilent === true));
      const onJudged = (mustYield: boolean): void => {
        this.waiting = mustYield && primary !== undefined && needed === failOverCluster.name ? { primaryId: primary.id, operationId } : undefined;
        direct.consider(clusterId, operationId, true);
      };
      const holder = { clusterId, operationId, primary: primary?.name ?? '', isMachineLost, onJudged };
      const verb = await makeWay(store, send, holder, ACTOR, `${needed} must start. ${evidence}`);
      if (verb !== undefined) logger.info({ clusterId, operationId, verb }, `${kind} is being ended so that ${needed} can start.`);
    } catch (error) {
      // A refused update is expected: the operation was already answered, or has passed its point of no return.
      if (!(error instanceof WorkflowUpdateFailedError)) logger.warn({ err: error, clusterId, operationId }, `${kind} is blocking ${needed} and cannot be cancelled now; retrying.`);
    } finally {
      direct.consider(clusterId, operationId, isUrgent);
    }
  }

  /** Reports whether a user started the operation after the machine was lost. Uses health facts, which outlast a change of watcher and ignore brief recoveries. */
  private async mayMend(clusterId: string, operationId: string, lostId: string | undefined): Promise<boolean> {
    const { store } = this.parts;
    const [[accepted], health] = await Promise.all([store.readOperationBounds(operationId), store.readStream(healthStream(clusterId)) as Promise<unknown> as Promise<RecordedFact<HealthEvent>[]>]);
    const ofMachine = health.filter(({ data }) => data.nodeId === lostId);
    const lost = ofMachine[ofMachine.findLastIndex(({ type }) => type === 'NodeHealthy') + 1];
    return accepted !== undefined && accepted.meta.actor !== ACTOR && lost !== undefined && Date.parse(accepted.at) >= Date.parse(lost.data.since);
  }

  private neededFailover(cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): object | undefined {
    const isHeld = now.getTime() < this.noDiskFailoverUntil && failoverTrigger(cluster, readings).rule === 'disk-full';
    return isHeld ? undefined : ofEngine(neededFailover)(cluster, readings, now);
  }

  /** Counts attempts that failed too. What has filled one primary's disk will fill the next one's. */
  private async hasFailedOverForDisk({ operations }: ExistingCluster): Promise<boolean> {
    const { store, clock } = this.parts;
    const failovers = Object.values(operations).filter(({ kind }) => kind === failOverCluster.name);
    const bounds = await Promise.all(failovers.map(({ id }) => store.readOperationBounds(id)));
    const accepted = bounds.flatMap((facts) => facts.slice(0, 1)) as RecordedFact<Extract<ClusterEvent, { type: 'OperationAccepted' }>>[];
    const lastMs = Math.max(...accepted.filter(({ data }) => data.trigger?.rule === 'disk-full').map(({ at }) => Date.parse(at)));
    const leftMs = lastMs + DISK_FAILOVER_INTERVAL_MS - (await store.now()).getTime();
    this.noDiskFailoverUntil = clock.now().getTime() + leftMs;
    return leftMs > 0;
  }

  /** Since the setting was last changed, if that is later. */
  private async replacementsWithinDay({ operations, settingsChanged }: ExistingCluster): Promise<number> {
    const { store } = this.parts;
    const since = Math.max((await store.now()).getTime() - 24 * HOUR_MS, new Date(settingsChanged?.replaceAfterMs?.at ?? 0).getTime());
    const accepted = await Promise.all(Object.values(operations).filter(({ kind }) => kind === ADDITION).map(async ({ id }) => (await store.readOperationBounds(id))[0]));
    return accepted.filter((fact) => fact?.meta.actor === ACTOR && fact.meta.reason !== RETURN_REASON && Date.parse(fact.at) > since).length;
  }

  /** Switches a remedy off that was needed too often. Shards choose their primaries themselves, as often as they must. */
  private async isLeftToPeople(cluster: ExistingCluster, kind: string, evidence: string): Promise<boolean> {
    const isLimited = kind === failOverCluster.name && topologyOf(cluster).failoverBy !== 'servers';
    if (isLimited && (await isAtFailoverLimit(this.parts.store, cluster))) {
      await this.switchOff(cluster.id, { autoFailover: false }, `${cluster.failoversPerHour} failovers within an hour did not help. ${evidence}`);
      return true;
    }
    if (kind !== ADDITION || (await this.replacementsWithinDay(cluster)) < REPLACEMENTS_PER_DAY_MAX) return false;
    await this.switchOff(cluster.id, { replaceAfterMs: 0 }, `${REPLACEMENTS_PER_DAY_MAX} replacements within a day did not help. ${evidence}`);
    return true;
  }

  private async switchOff(clusterId: string, setting: SettingsChange, reason: string): Promise<void> {
    const switchedOff = await this.append(clusterId, (cluster) => {
      const decision = decideSettings(cluster, setting);
      return decision.accepted ? { events: decision.events, reason, operationId: operationIdOf('watch', cluster.name, randomUUID()) } : undefined;
    });
    if (switchedOff !== undefined) this.parts.logger.warn({ clusterId, reason, setting }, 'A cluster has needed an automatic operation too often; it is disabled until a user re-enables it.');
  }

  private async accept(clusterId: string, { kind, input }: OperationRequest, offer: Offer, reason: string, trigger?: FailoverTrigger, id?: string):
    Promise<string | undefined> {
    const accepted = await this.append(clusterId, (cluster) => {
      if (reason === RETURN_REASON && !isNodeOwed(cluster)) return undefined;
      // The watcher supplies the confirmation that a user would type.
      const request = { kind, input: operationNamed(kind).confirm ? { ...input, confirm: cluster.name } : input };
      const context = { clusterId, generation: cluster.generation, offer };
      const planned = planOperation(cluster, request, context);
      if (!planned.planned) return undefined;
      const operationId = id ?? operationIdOf(kind, cluster.name, randomUUID());
      const decision = decideOperation(cluster, request, context, planned.plan, { operationId, requestHash: digestOf(request), planHash: digestOf(planned.plan), ...(trigger && { trigger }) });
      return decision.accepted ? { events: decision.events, reason, operationId } : undefined;
    });
    if (accepted !== undefined) this.aside(this.start(clusterId, accepted));
    return accepted;
  }

  /** Starts the workflow directly, as the API does. The dispatcher also starts it, but its subscription may lag: see `beginIfNeeded`. */
  private async start(clusterId: string, operationId: string): Promise<void> {
    const { store, operations, direct, logger } = this.parts;
    if (direct.isTemporalAway) return direct.consider(clusterId, operationId, true);
    try {
      const record = await readOperation(store, clusterId, operationId);
      if (record !== undefined) await operations.once(record.input);
    } catch (error) {
      logger.warn({ err: error, clusterId, operationId }, 'The workflow was not started directly; the dispatcher will start it.');
    }
  }

  /** Decides on the latest state, so that an operation accepted meanwhile takes precedence. Returns the operation id if facts were written. */
  private async append(clusterId: string, decide: (cluster: ExistingCluster) => { events: readonly ClusterEvent[]; reason: string; operationId: string } | undefined): Promise<string | undefined> {
    const { store } = this.parts;
    const known = await store.readState(clusterStream(clusterId), CLUSTER_FOLD);
    if (known?.state.status !== 'running') return undefined;
    const decided = decide(known.state);
    if (decided === undefined || decided.events.length === 0) return undefined;
    const { events, ...about } = decided;
    try {
      const facts = acceptanceFacts(events, { ...about, actor: ACTOR }, deterministicUuid);
      await withHostsReserved(store, facts, () => store.append(clusterStream(clusterId), known.last.version, facts));
      return about.operationId;
    } catch (error) {
      if (error instanceof VersionConflict) return undefined;
      throw error;
    }
  }
}

/** Gives a rule the description of the cluster's engine. */
const ofEngine =
  (rule: typeof neededFailover | typeof neededRepair | typeof neededPeerReplacement) =>
  (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): object | undefined =>
    rule(specOf(cluster.engine), cluster, readings, now);

const neededNode = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): object | undefined =>
  byTopology(cluster, {
    'primary-replica': neededReplacement,
    group: neededReplacement,
    slots: neededReplacement,
    peers: ofEngine(neededPeerReplacement),
  })(cluster, readings, now);

/** A renewal that restarts the server waits for the maintenance window. */
const neededRenewal = (cluster: ExistingCluster, _: readonly NodeReading[], now: Date): object | undefined => {
  const window = specOf(cluster.engine).traits.peers?.renewalRestarts === true ? cluster.schedule?.window : undefined;
  return needsCertificates(cluster, now, window) ? {} : undefined;
};

/** Restarts need a person's consent, and a failing one must not be repeated for ever. */
const neededFinish = (cluster: ExistingCluster, readings: readonly NodeReading[]): object | undefined => {
  if (specOf(cluster.engine).traits.peers?.passwordRestarts !== undefined || cluster.standby !== undefined) return undefined;
  const isAway = ({ id, status }: ExistingCluster['nodes'][number]): boolean =>
    status !== 'active' || readings.some(({ nodeId, condition }) => nodeId === id && condition === 'unreachable');
  return unfinishedRotationId(cluster) === undefined || cluster.backupWork !== undefined || cluster.nodes.some(isAway) ? undefined : { finish: true };
};

const neededMachine = (cluster: ExistingCluster, readings: readonly NodeReading[]): object | undefined =>
  holderOf(cluster) === undefined ? (lostEndpoint(cluster, readings) ?? cluster.endpoint?.isPending) && {} : undefined;

const neededMove = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): object | undefined =>
  holderOf(cluster) !== undefined && needsEndpointMoved(cluster, readings, now) ? {} : undefined;

const neededGrantor = (cluster: ExistingCluster, readings: readonly NodeReading[]): object | undefined =>
  needsSecondGrantor(cluster, readings) ? {} : undefined;

const neededInQuorum = (change: ReturnType<typeof neededQuorumChange>) => (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date) =>
  holderOf(cluster) !== undefined && neededQuorumChange(specOf(cluster.engine), cluster, readings, now) === change ? {} : undefined;

const lostRole = (cluster: ExistingCluster, readings: readonly NodeReading[]): NodeReading | undefined =>
  lostEndpoint(cluster, readings) ?? lostGrantor(cluster, readings);

/** While the primary serves, the loss of one of two grantors keeps no client waiting, so a running operation may finish. */
const isMoveUrgent = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): boolean => {
  const isPrimaryDown = readings.some(({ nodeId, condition }) => nodeId === primaryOf(cluster)?.id && condition === 'unreachable');
  const awaited = (isPrimaryDown ? lostRole : lostEndpoint)(cluster, readings);
  return (awaited !== undefined && cluster.busyWith?.kind !== failOverCluster.name) || isEndpointLostLong(cluster, readings, now);
};

const isEndpointLostLong = (cluster: ExistingCluster, readings: readonly NodeReading[], now: Date): boolean => {
  const lost = lostEndpoint(cluster, readings);
  return lost !== undefined && now.getTime() - Date.parse(lost.since) >= ENDPOINT_LOST_MS;
};
