import type { EngineSpec } from '../catalogue/engine-traits.js';
import { bytesInWords } from '../catalogue/tuning-spec.js';
import { traitsOfProvider } from '../catalogue/providers.js';
import type { ClusterNode, NodeRole } from '../cluster/cluster.shape.js';
import { FAILOVER, REPAIR, statusWord, type ExistingCluster } from '../cluster/cluster.state.js';
import { whyNonePromoted } from '../cluster/priority.js';
import { maintenanceOf, replaceAfterMsOf } from '../cluster/settings.decide.js';
import { confirmsCommits } from '../cluster/sync-policy.js';
import { nextStepOf, writerOf } from '../migration/migration.state.js';
import { adviceForLostSite, adviceForStandby } from '../standby/standby-health.js';
import { needsPowerOff, POWER_OFF_MS, waitsForEndpoint } from './cloud-health.js';
import { whyPending, whyShortOfNodes, whyUnconfirmed } from './cluster-warnings.js';
import { ADVICE_FOR_FULL_DISK, adviceForDisk, hasFullDisk, isStoppedByDisk, waitsForDisk, whyDiskHoldsFailover } from './disk-health.js';
import { hasWorkLeft, lostEndpoint } from './endpoint-health.js';
import { adviceForEndpoint, canMoveEndpoint, endpointLosses } from './endpoint-loss.js';
import type { FailoverTrigger } from './node-reading.js';
import { healthOfNode, watchedNodes, type ClusterReadings, type NodeCondition, type NodeHealthNow, type NodeReading } from './node-health.js';
import { canBeReplaced, isReplaceable, neededReplacement } from './node-replacement.js';
import { adviceForPeerData, peerDataFault, peerWarnings, withoutPeerRisks } from './peer-health.js';
import { adviceForPeer, isPeerLeftDown } from './peer-remedies.js';
import { adviceForLag, ignoringLag } from './replica-lag.js';
import { isRequestedRepairDue } from './requested-repair.js';
import { byTopology, hasManagedFailover, topologyOf } from '../cluster/topology.js';

export interface ClusterHealth {
  readonly state: 'healthy' | 'degraded' | 'unknown';
  /** What was seen, the cause first; absent for a healthy cluster. */
  readonly evidence?: string;
  readonly since?: string;
  /** What Holdfast does automatically, and the command to run if that fails. Absent for a healthy cluster. */
  readonly advice?: string;
}

interface Fault extends NodeReading {
  readonly node: ClusterNode;
}

/** Returns undefined if no node is expected to serve. @param now needed to mention active maintenance in the advice */
export const healthOfCluster = (spec: EngineSpec, cluster: ExistingCluster, readings: ClusterReadings, now?: Date): ClusterHealth | undefined =>
  judge(cluster, readings, (fault) => adviceFor(spec, cluster, fault, readings.nodes, now), now);

/** As `healthOfCluster`, for callers that show no advice. */
export const healthWithoutAdvice = (cluster: ExistingCluster, readings: ClusterReadings): Omit<ClusterHealth, 'advice'> | undefined =>
  judge(cluster, readings, () => '');

const judge = (cluster: ExistingCluster, readings: ClusterReadings, advise: (fault: Fault) => string, now?: Date): ClusterHealth | undefined => {
  if (cluster.status === 'stopped') return undefined;
  const found = cluster.nodes.flatMap((node) => healthOfNode(node, readings) ?? []);
  if (found.length === 0) return undefined;
  const isWatched = readings.lostAt === undefined;
  const faults = isWatched ? faultsOf(cluster, readings.nodes) : [];
  const endpoint = isWatched ? lostEndpoint(cluster, readings.nodes) : undefined;
  const [worst] = faults;
  const ofData = isWatched ? peerDataFault(cluster, readings.nodes)?.evidence : undefined;
  // A primary that is away comes first: its failover opens the cluster.
  if (cluster.migration?.isLeftClosed === true && !faults.some((fault) => isPrimary(fault) && fault.condition === 'unreachable')) {
    return { state: 'degraded', ...told(faults, 'Clients cannot write: the cut-over has not opened the cluster.'), advice: nextStepOf(cluster) };
  }
  if (worst !== undefined || endpoint !== undefined) {
    const failure = worst?.condition === 'lagging' ? undefined : worst;
    const isEndpointFirst = endpoint !== undefined && (failure === undefined || canMoveEndpoint(cluster, readings.nodes));
    const advice = isEndpointFirst ? adviceForEndpoint(cluster, now) : failure === undefined ? adviceForLag(cluster) : advise(failure);
    const seen = endpoint === undefined || faults.some(({ nodeId }) => nodeId === endpoint.nodeId) ? faults : [...faults, endpoint];
    const ofWrites = worst && !cluster.standby && (WITHOUT[worst.node.role] || whyCommitsWait(cluster, faults));
    const effects = [ofData, ofWrites, ...endpointLosses(cluster, readings.nodes)];
    return { state: 'degraded', ...told(seen, effects.filter(Boolean).join(' ')), advice };
  }
  if (ofData !== undefined) return { state: 'degraded', evidence: ofData, advice: adviceForPeerData(cluster) };
  const unknown = found.filter(({ condition }) => condition === 'unknown');
  if (unknown.length > 0) {
    return {
      state: 'unknown',
      ...told(unknown),
      advice: readings.lostAt === undefined ? 'Nodes are checked every second. If this persists: ./holdfast logs worker' : 'Start the worker: ./holdfast up',
    };
  }
  const warnings = [...found.flatMap(({ evidence }) => evidence ?? []), ...whyPending(cluster), ...whyUnconfirmed(cluster), ...whyDiffering(cluster)];
  warnings.push(...whyShortOfNodes(cluster), ...peerWarnings(cluster, readings.nodes.map(withoutPeerRisks)));
  if (warnings.length === 0) return { state: 'healthy' };
  return { state: 'degraded', evidence: warnings.join(' '), ...(readings.nodes.some(hasFullDisk) && { advice: ADVICE_FOR_FULL_DISK }) };
};

/** A synchronous cluster gives up availability, not durability. Empty while some replica may be confirming. */
const whyCommitsWait = (cluster: ExistingCluster, faults: readonly Fault[]): string => {
  const isAway = ({ id }: ClusterNode): boolean => faults.some(({ nodeId, condition }) => nodeId === id && (condition === 'unreachable' || condition === 'replication-broken'));
  const isBlocked = hasManagedFailover(cluster) && confirmsCommits(cluster) && watchedNodes(cluster).every((node) => node.role === 'primary' || isAway(node));
  return isBlocked ? 'No replica appears to be replicating from the primary, and synchronous commits need one.' : '';
};

const whyDiffering = ({ name, nodes, busyWith }: ExistingCluster): string[] =>
  nodes.flatMap((node) => {
    const align = `To resync it: ./holdfast clusters resync ${name}`;
    if (node.differs !== undefined) return [`${node.name} differs from ${node.role === 'replica' ? 'the primary, so a failover skips it' : 'the other nodes'}. ${align}`];
    return isReplaceable(node) && node.status === 'fenced' && busyWith === undefined ? [`${node.name} was left out of service by a resync. ${align}`] : [];
  });

/** The effect on clients when a node of each role is down. */
const WITHOUT: Readonly<Record<NodeRole, string>> = { primary: 'Clients cannot write.', 'shard-primary': 'Clients cannot write to every shard.', replica: '', 'shard-replica': '', member: '' };
const isPrimary = ({ node }: Fault): boolean => WITHOUT[node.role] !== '';

const told = (found: readonly NodeHealthNow[], first = ''): Pick<ClusterHealth, 'evidence' | 'since'> => {
  const [since] = found.flatMap((node) => node.since ?? []).sort();
  return { evidence: [first, ...found.map(({ evidence }) => evidence)].filter(Boolean).join(' '), ...(since === undefined ? {} : { since }) };
};

/** Returns the faults, primaries first and lag last. Omits the consequences of a lost primary: broken replication on its replicas, and other shards that stop serving. */
export const faultsOf = (cluster: ExistingCluster, readings: readonly NodeReading[]): readonly Fault[] => {
  const all = watchedNodes(cluster).flatMap((node) => readings.filter(({ nodeId, condition }) => nodeId === node.id && condition !== 'healthy' && condition !== 'unknown').map((reading) => ({ ...reading, node })));
  const lost = cluster.standby === undefined ? all.filter(isPrimary) : [];
  const isConsequence = (fault: Fault): boolean =>
    fault.condition === 'replication-broken'
      ? lost.some((primary) => primary.node.shard === fault.node.shard && !stoppedBefore(fault, primary))
      : fault.condition === 'not-serving' && topologyOf(cluster).hasShardPrimaries && lost.some(({ condition }) => condition === 'unreachable');
  const causes = all.filter((fault) => !isConsequence(fault));
  const rankOf = (fault: Fault): number => (isPrimary(fault) ? 0 : fault.condition === 'lagging' ? 2 : 1);
  return causes.sort((one, other) => rankOf(one) - rankOf(other));
};

/** The last instant that a Date can hold: by then, every fault has lasted long enough. */
const IN_THE_END = new Date(8.64e15);

const adviceFor = (spec: EngineSpec, cluster: ExistingCluster, fault: Fault, readings: readonly NodeReading[], now?: Date): string => {
  const { name, busyWith, operations } = cluster;
  const { node, condition } = fault;
  const running = busyWith && `${busyWith.kind} is running. To follow it: ./holdfast operations watch ${busyWith.operationId}`;
  if (running !== undefined && statusWord(cluster) === 'failing-over') return running;
  const why = whyNoFailover(spec, cluster, readings, now) ?? whatHoldsFailover(cluster, readings) ?? running;
  if (why !== undefined) return why;
  if (isStoppedByDisk(fault)) return adviceForDisk(cluster, silentPrimary(cluster, readings) !== undefined);
  if (cluster.standby !== undefined) return adviceForStandby(cluster, cluster.standby);
  const resting = restOf(cluster, node.id, now);
  if (resting !== undefined) return `${resting}: to bring it back now, run ./holdfast clusters repair ${name}`;
  const ownAdvice = byTopology(cluster, { 'primary-replica': undefined, group: undefined, slots: undefined, peers: adviceForPeer });
  if (ownAdvice !== undefined) return ownAdvice(spec, cluster, node, condition);
  const last = Object.values(operations).at(-1);
  // A repair can succeed while nodes stay unreachable. After a successful failover, any fault is a new one.
  const begins = (kind: string, first: string): string =>
    (last?.kind === kind && (kind === REPAIR || last.outcome !== 'succeeded')
      ? `The last ${kind} ended (${last.outcome}): ./holdfast operations show ${last.id}. It is retried automatically.`
      : first);
  if (isPrimary(fault) && condition === 'unreachable') {
    return `${begins(FAILOVER, 'A replica takes over automatically within seconds.')} If none takes over: ` +
      `./holdfast clusters fail-over ${name}${node.shard === undefined ? '' : ` --shard ${node.shard}`}`;
  }
  const repair = `./holdfast clusters ${isReplaceable(node) && node.status === 'fenced' ? 'resync' : 'repair'} ${name}`;
  const comes = needsRepair(spec, cluster, readings, IN_THE_END);
  const first = comes ? `${begins(REPAIR, 'A repair starts automatically within a minute.')} To start one now: ${repair}` : `${PATIENCE[condition] ?? 'To repair it:'} ${repair}`;
  return condition === 'unreachable' ? `${first}. If its machine is permanently lost: ${howToReplace(cluster, node, readings)}` : first;
};

const howToReplace = (cluster: ExistingCluster, node: ClusterNode, readings: readonly NodeReading[]): string => {
  if (!canBeReplaced(cluster, node)) return `./holdfast nodes remove ${node.name} --lost, then ./holdfast nodes add ${cluster.name}`;
  const comes = neededReplacement(cluster, readings, IN_THE_END) !== undefined;
  return `./holdfast nodes add ${cluster.name} --replace ${node.name}${comes ? ` (this starts automatically after ${Math.ceil(Number(replaceAfterMsOf(cluster)) / 60_000)} min)` : ''}`;
};

const PATIENCE: Readonly<Partial<Record<NodeCondition, string>>> = {
  unreachable: 'A crashed server restarts automatically. If it stays down:',
  'not-serving': 'It may be starting, or have no free connection. If this persists:',
};

/** Returns the start of a sentence about the maintenance of the node or its cluster, or undefined if there is none. */
const restOf = (cluster: ExistingCluster, nodeId: string, now?: Date): string | undefined => {
  if (writerOf(cluster) === 'source') return 'It holds only the copy of a migration, which a failover or repair can interrupt';
  const found = now && (maintenanceOf(cluster, cluster.id, now) ?? maintenanceOf(cluster, nodeId, now));
  return found && `It is in maintenance until ${found.until} (${found.by}${found.reason === undefined ? '' : `: ${found.reason}`})`;
};

/** Time for a group to reconnect, and to readmit a killed member, by itself. */
const GROUP_DOWN_MS = 15_000;
/** Delay before a repair: the replica may reconnect, or a user may be about to remove the lost node. */
export const FENCED_MS = 60_000;

/** Delay before a fenced primary is repaired. If a replica is reachable, a failover starts first. */
const LEFT_FENCED_MS = 15_000;

/**
 * Returns the automatic repair that is due, if any. Skips nodes in maintenance, and any group with such a member,
 * since a group is started as a whole. Likewise skips replicas whose disk is full, and a group in which half are. Waits for no lost node of a shard.
 */
export const neededRepair = (
  spec: EngineSpec,
  cluster: ExistingCluster,
  readings: readonly NodeReading[],
  now: Date,
): { readonly leaveOut?: readonly string[]; readonly withoutSilent?: true } | undefined => {
  if (writerOf(cluster) === 'source') return undefined;
  const full = cluster.nodes.filter(({ id, role }) => role !== 'primary' && hasFullDisk(readings.find(({ nodeId }) => nodeId === id)));
  const skipped = topologyOf(cluster).startsTogether && 2 * full.length < cluster.nodes.length ? [] : full;
  const resting = cluster.nodes.filter((node) => skipped.includes(node) || maintenanceOf(cluster, node.id, now) !== undefined).map(({ id }) => id);
  if (resting.length > 0 && topologyOf(cluster).startsTogether) return undefined;
  if (!needsRepair(spec, cluster, readings.filter(({ nodeId }) => !resting.includes(nodeId)), now)) return undefined;
  return { ...(resting.length > 0 && { leaveOut: resting }), ...(topologyOf(cluster).hasShardPrimaries && { withoutSilent: true }) };
};

/**
 * Reports whether a repair is needed to restore service: the primary is closed, or was left fenced by a failed switchover; a whole group is down;
 * or a replica is fenced, does not replicate or accepts writes. Also true if a repair would improve a serving cluster: a node is back with an old
 * allowlist, two members have lost each other, synchronous replication can resume, or retained log is filling a disk.
 */
export const needsRepair = (spec: EngineSpec, cluster: ExistingCluster, found: readonly NodeReading[], now: Date): boolean => {
  const readings = ignoringLag(found);
  const isFaulty: IsFaulty = ({ condition, since }, lastedMs) =>
    condition !== 'healthy' && condition !== 'unknown' && now.getTime() - Date.parse(since) >= lastedMs;
  if (hasWorkLeft(cluster, readings) || isRequestedRepairDue(cluster, readings)) return true;
  // The watcher does nothing until a hold has expired. A standby has rules of its own: see `needsStandbyRepair`.
  if (cluster.heldBy !== undefined || cluster.standby !== undefined) return cluster.heldBy !== undefined;
  const rule = byTopology<RepairRule>(cluster, { 'primary-replica': replicationNeedsRepair, group: groupNeedsRepair, slots: () => false, peers: isPeerLeftDown });
  return rule(cluster, readings, isFaulty, spec);
};

type IsFaulty = (reading: NodeReading, lastedMs: number) => boolean;
type RepairRule = (cluster: ExistingCluster, readings: readonly NodeReading[], isFaulty: IsFaulty, spec: EngineSpec) => boolean;

const groupNeedsRepair: RepairRule = ({ nodes }, readings, isFaulty) => {
  const members = readings.filter(({ nodeId }) => nodes.some(({ id }) => id === nodeId));
  if (members.some(({ isPartlyCut }) => isPartlyCut)) return members.every(({ condition }) => condition === 'healthy');
  return members.length > 0 && members.every((reading) => isFaulty(reading, GROUP_DOWN_MS));
};

const replicationNeedsRepair: RepairRule = ({ nodes, unconfirmed, hasSoleCopy }, readings, isFaulty, spec) => {
  const readingOf = ({ id }: ClusterNode): NodeReading | undefined => readings.find(({ nodeId }) => nodeId === id);
  const primary = nodes.find(({ role }) => role === 'primary');
  const seen = primary && readingOf(primary);
  if (seen === undefined) return false;
  if (seen.condition === 'closed') return true;
  if (seen.condition !== 'healthy') return primary?.status === 'fenced' && (seen.isDown === true || seen.condition === 'wrong-role') && isFaulty(seen, LEFT_FENCED_MS);
  if (waitsForDisk(seen)) return false;
  if (spec.traits.keepsLogForDays === true && readings.some(({ isDiskShort }) => isDiskShort === true)) return true;
  // Replicas are repaired only while the primary is healthy. Otherwise the repair would wait and block a failover.
  return nodes.some((node) => {
    const reading = node.role === 'replica' ? readingOf(node) : undefined;
    if (reading === undefined) return false;
    if ((unconfirmed ?? hasSoleCopy) === true && node.status === 'active' && reading.condition === 'healthy') return true;
    if (node.returning === true && reading.condition === 'healthy') return true;
    if (node.status === 'fenced' && reading.condition === 'wrong-role') return true;
    const isIdle = node.status === 'fenced' || reading.condition === 'replication-broken' || reading.condition === 'wrong-role';
    return isIdle && isFaulty(reading, FENCED_MS);
  });
};

/** Time for a crashed server to be restarted by its machine and serve again. systemd waits one second before a restart. */
export const RESTART_MS = 1_000;
export const RESTART_BY_SYSTEMD_MS = 3_000;
/** An unresponsive server may only be paused or have a slow disk, and can resume without data loss. */
export const HANGING_MS = 10_000;
/** Replicas and the watcher notice a dead primary within this time of each other. */
export const TOGETHER_MS = 3_000;
/** Reports whether replication broke before the primary was lost. If so, the replica lacks the later writes. */
const stoppedBefore = (replica: NodeReading, primary: NodeReading): boolean => Date.parse(replica.since) < Date.parse(primary.since) - TOGETHER_MS;
/** A sharded cluster marks a node as failed after 5 s, and elects a successor if a majority of primaries remains. */
const ELECTION_MS = 8_000;

/**
 * Returns the automatic failover that is due, of the cluster or one shard. If the shard has already elected a successor, the failover records it.
 * Does not check whether another operation holds the lock.
 */
export const neededFailover = (
  spec: EngineSpec,
  cluster: ExistingCluster,
  readings: readonly NodeReading[],
  now: Date,
): { readonly shard?: number } | undefined => {
  const lasted = ({ since }: NodeReading): number => now.getTime() - Date.parse(since);
  if (topologyOf(cluster).failoverBy === 'servers' && cluster.status === 'running') {
    const isSeen = ({ id }: ClusterNode, is: (reading: NodeReading) => boolean): boolean => readings.some((reading) => reading.nodeId === id && is(reading));
    const isLost = (reading: NodeReading): boolean => reading.isDemoted === true || (reading.condition === 'unreachable' && lasted(reading) >= ELECTION_MS);
    const hasSuccessor = ({ shard }: ClusterNode): boolean =>
      cluster.nodes.some((node) => node.role === 'shard-replica' && node.shard === shard && isSeen(node, ({ condition }) => condition !== 'unreachable' && condition !== 'unknown'));
    const lost = cluster.nodes.find((node) => node.role === 'shard-primary' && maintenanceOf(cluster, node.id, now) === undefined && isSeen(node, isLost) && hasSuccessor(node));
    return lost?.shard === undefined ? undefined : { shard: lost.shard };
  }
  const silent = silentPrimary(cluster, readings);
  return silent !== undefined && lasted(silent) >= patienceMs(cluster, silent) && whyNoFailover(spec, cluster, readings, now) === undefined ? {} : undefined;
};

const patienceMs = ({ provider }: ExistingCluster, { isDown, isQuiet, isSilent, hasCrashed }: NodeReading): number => {
  if (hasCrashed === true) return 0;
  if (isDown === true) return { holdfast: RESTART_MS, systemd: RESTART_BY_SYSTEMD_MS }[traitsOfProvider(provider).supervisor];
  // A primary that stopped renewing its lease cannot serve clients, so there is no reason to wait.
  return isQuiet === true ? 0 : needsPowerOff(provider, isSilent) ? POWER_OFF_MS : HANGING_MS;
};

/** The rule by which `neededFailover` has asked for a failover. */
export const failoverTrigger = (cluster: ExistingCluster, readings: readonly NodeReading[]): FailoverTrigger => {
  const silent = silentPrimary(cluster, readings);
  if (readings.some(({ isDemoted }) => isDemoted)) return { rule: 'shard-primary-demoted', afterMs: 0, readings };
  if (silent === undefined) return { rule: 'shard-primary-lost', afterMs: ELECTION_MS, readings };
  if (isStoppedByDisk(silent)) return { rule: 'disk-full', afterMs: patienceMs(cluster, silent), readings };
  return { rule: silent.isDown === true ? 'server-down' : silent.isQuiet === true ? 'machine-silent' : 'no-answer', afterMs: patienceMs(cluster, silent), readings };
};

/** Explains why no failover starts for an unreachable primary, and what to do. Returns undefined if the primary is reachable or nothing blocks a failover. */
export const whyNoFailover = (spec: EngineSpec, cluster: ExistingCluster, found: readonly NodeReading[], now?: Date): string | undefined => {
  const readings = ignoringLag(found);
  const silent = silentPrimary(cluster, readings);
  if (silent === undefined) return undefined;
  const replicas = cluster.nodes.filter(({ role, status }) => role === 'replica' && status === 'active').map(({ id }) => readings.find(({ nodeId }) => nodeId === id));
  const conditions = replicas.map((reading) => reading?.condition);
  if (statusWord(cluster) === 'failing-over') return 'A replica is taking over.';
  const full = whyDiskHoldsFailover(spec, cluster, silent, replicas.filter((reading) => reading !== undefined));
  if (full !== undefined) return full;
  if (conditions.includes('healthy') && silent.isQuiet !== true && silent.hasCrashed !== true && silent.acceptsNobody !== true) {
    return 'A replica is still connected to it. Either it is hung and a replica takes over within seconds, or only this worker cannot reach it.';
  }
  // Replicas notice a silent machine later than the endpoint does.
  const answering = replicas.flatMap((reading) => (reading !== undefined && ['healthy', 'replication-broken', 'wrong-role'].includes(reading.condition) ? [reading] : []));
  if (answering.length === 0 && cluster.nodes.some(({ returning }) => returning)) {
    return `Only a replica that had not finished rejoining could take over, and it may lack acknowledged writes. Bring the primary back, or accept that loss: ./holdfast clusters fail-over ${cluster.name} --allow-data-loss.`;
  }
  if (answering.length === 0) {
    return `${conditions.length === 0 ? 'It has no replica' : 'No replica is reachable'} that could take over. ` +
      `To restart the nodes that are down, run ./holdfast clusters repair ${cluster.name}.${adviceForLostSite(cluster)}`;
  }
  const sound = answering.filter(({ nodeId }) => cluster.nodes.some(({ id, differs }) => id === nodeId && differs === undefined));
  if (sound.length === 0) {
    return 'A resync found that every reachable replica differs from the primary. ' +
      `Bring the primary back, or accept that loss: ./holdfast clusters fail-over ${cluster.name} --allow-data-loss.`;
  }
  // Broken replication is expected once the primary is dead. A replica that stopped earlier lacks the later writes.
  if (sound.every((reading) => reading.condition === 'replication-broken' && stoppedBefore(reading, silent))) {
    return 'Every reachable replica stopped replicating before the failure, and lacks the later writes. ' +
      `Bring the primary back, or accept that loss: ./holdfast clusters fail-over ${cluster.name} --allow-data-loss.`;
  }
  const byHand = `for a replica to take over, run ./holdfast clusters fail-over ${cluster.name}.`;
  const resting = restOf(cluster, silent.nodeId, now);
  if (resting !== undefined) return `${resting}: ${byHand}`;
  if (!cluster.autoFailover) return `Automatic failover is off: ${byHand}`;
  // An unknown loss (NaN) does not exceed `maxLossBytes`.
  const lossBytes = Math.min(...sound.map((reading) => Number(silent.logBytes) - Number(reading.logBytes)));
  const objection = whyNonePromoted(cluster.nodes, sound) ?? whyLossNeedsConsent(spec, cluster, lossBytes);
  if (objection !== undefined) return objection;
  if (!waitsForEndpoint(cluster, readings, silent)) return undefined;
  return cluster.endpointOnNodes === undefined ? 'No replica can take over before the endpoint has another machine.' : whyGrantorFirst(cluster, silent);
};

const whyGrantorFirst = ({ name }: ExistingCluster, primary: NodeReading): string =>
  primary.isSilent === true
    ? `A node that grants its leases is also unreachable, so it is unknown whether it is still serving. ` +
      `Bring either back, or switch both off and run ./holdfast clusters fail-over ${name} --primary-is-off.`
    : `Its machine is reachable, and it will serve again once another node has the address and grants its leases. ` +
      `If that does not start automatically: ./holdfast clusters replace-endpoint ${name}`;

/** Returns why the data loss of a failover needs consent, or undefined. @param lossBytes what the best replica lacks; NaN if unknown */
export const whyLossNeedsConsent = (spec: EngineSpec, cluster: ExistingCluster, lossBytes: number): string | undefined => {
  const isSync = cluster.replication === 'sync';
  const advice = `Bring the primary back, or accept that loss: ./holdfast clusters fail-over ${cluster.name}${isSync ? ' --allow-data-loss' : ''}.`;
  if (cluster.hasSoleCopy === true) return `No replica has caught up since the primary changed, so the replicas may lack acknowledged commits. ${advice}`;
  if (confirmsCommits(cluster) && spec.traits.syncCommitSurvivesFailover) return undefined;
  if (isSync && !confirmsCommits(cluster) && Number.isNaN(lossBytes)) return `No replica acknowledged the primary’s latest writes, and the amount missing is unknown. ${advice}`;
  return lossBytes > cluster.maxLossBytes
    ? `Every reachable replica is at least ${bytesInWords(lossBytes)} behind the primary, which is above the limit of ${bytesInWords(cluster.maxLossBytes)} for automatic failover. ${advice}`
    : undefined;
};

/** Describes the operation that blocks a failover. The watcher cancels it if that is safe: see `answerThatMakesWay` in the worker. */
const whatHoldsFailover = (cluster: ExistingCluster, readings: readonly NodeReading[]): string | undefined => {
  const { busyWith } = cluster;
  if (busyWith === undefined || silentPrimary(cluster, readings) === undefined) return undefined;
  const { kind, operationId } = busyWith;
  if (['deleting', 'stopping'].includes(statusWord(cluster))) return `${kind} is running and will not be cancelled. To follow it: ./holdfast operations watch ${operationId}`;
  return `${kind} will be cancelled or cut short so that a replica can take over. ` +
    `If it may bring back the primary or a replica with its commits, it must finish first: ./holdfast operations show ${operationId}`;
};

/** Returns the ids of replicas whose replication broke before their primary was lost. If that primary is not known to be lost, all its broken replicas count. */
export const replicasBehind = ({ nodes }: Pick<ExistingCluster, 'nodes'>, readings: readonly NodeReading[]): readonly string[] => {
  const isBehind = (reading: NodeReading): boolean => {
    const own = nodes.find(({ id }) => id === reading.nodeId);
    const primary = nodes.find(({ role, shard }) => role === 'primary' || (role === 'shard-primary' && shard === own?.shard));
    const seen = readings.find(({ nodeId }) => nodeId === primary?.id);
    return seen === undefined || seen.condition === 'healthy' || stoppedBefore(reading, seen);
  };
  return readings.filter((reading) => reading.condition === 'replication-broken' && isBehind(reading)).map(({ nodeId }) => nodeId);
};

const silentPrimary = ({ engine, mode, status, nodes, standby }: ExistingCluster, readings: readonly NodeReading[]): NodeReading | undefined => {
  if (topologyOf({ engine, mode }).failoverBy !== 'holdfast' || status !== 'running' || standby !== undefined) return undefined;
  const primary = nodes.find(({ role }) => role === 'primary');
  return readings.find(({ nodeId, condition }) => nodeId === primary?.id && condition === 'unreachable');
};
