import { findDriver, type ProviderRegistry } from '@holdfast/activities';
import {
  allowForMigration, certificateWarning, grantorIdsOf, HEALTHY, holderOf, ignoringLag, isExpected, isHeld, messageOf, standbyHolderOf, statusWord, traitsOfProvider,
  watchedNodes, type ClusterEvent, type ClusterNode, type EngineRegistry, type ExistingCluster, type NodeCondition, type NodeFinding,
  mayBeSuccessor, replicasOf, trustVersionOf, type ReaderGate, type RecordedFact, type RunningOperation, type Secrets,
} from '@holdfast/domain';
import { presentEpoch } from '@holdfast/infra/providers';
import type { KeptReading, NodeReadings } from '@holdfast/infra/read-models';
import { AddressWatch } from './address-watch.js';
import type { Admission } from './admission.js';
import { announce } from './announcement.js';
import { readJournal } from '../../shared/dispatch-table.js';
import { DiskWatch } from './disk-watch.js';
import { LagWatch, type ClusterGauge } from './lag-watch.js';
import { LogPositions } from './log-positions.js';
import { MachineWatch } from './machine-watch.js';
import { asEvidence, probeNode, serverAndLogin, type Positioned, type Watched } from '../../shared/node-probe.js';
import { Remedies, type RemedyParts } from '../remedies/remedies.js';
import { RenewalWatch } from './renewal-watch.js';
import { Sleeper } from './sleeper.js';
import { PromotionWatch } from './promotion-watch.js';
import { StandbyWatch } from './standby-watch.js';
import { JobWatch } from './job-watch.js';
import { SlotWatch } from './slot-watch.js';
import { PoolWatch, type PoolWatchParts } from './pool-watch.js';
import { Withholding } from './withholding.js';
import { WriteWatch } from './write-watch.js';

const INTERVAL_MS = 1_000;
/** Faster checks just after a primary becomes unreachable, to shorten the outage. */
const URGENT_INTERVAL_MS = 200;
const URGENT_MS_MAX = 5_000;
/** Presenting the epoch runs a command on each machine. */
const EPOCH_INTERVAL_MS = 60_000;

export interface WatchParts extends RemedyParts {
  readonly readings: NodeReadings;
  readonly secrets: Pick<Secrets, 'get'>;
  readonly engines: EngineRegistry;
  readonly providers: ProviderRegistry;
  readonly admission: Admission;
  /** Keeps readers from replicas that lag. */
  readonly readerGate?: ReaderGate;
  readonly poolProbe?: PoolWatchParts['poolProbe'];
  readonly onProbe?: (condition: NodeCondition, seconds: number) => void;
  /** Names this process among all workers. */
  readonly worker: string;
  /** Reports whether this process has stalled since `time`. If so, a timeout may not be the server's fault. */
  stoodStillSince(time: number): boolean;
}

/** The first of consecutive checks that found the same condition. */
interface FirstFinding {
  readonly condition: NodeCondition;
  readonly at: Date;
}

/** Checks every node of one cluster each second, over persistent connections. Stores a reading only when it changes. */
export class ClusterWatch {
  private readonly servers = new Map<string, Watched>();
  private readonly machines: MachineWatch;
  private readonly renewals: RenewalWatch;
  private readonly firsts = new Map<string, FirstFinding>();
  private readonly positions = new LogPositions();
  private readonly disks: DiskWatch;
  /** Why machines refuse this control plane, by id. */
  private refusals = new Map<string, string | undefined>();
  private epochPresentedAt = -Infinity;
  private readings = new Map<string, KeptReading>();
  private stored = '';
  private operation: { readonly id: string; readonly running: RunningOperation } | undefined;
  private failure = '';
  /** The last primary of which the facts said that a replica acknowledges its commits. */
  private readonly promotions = new PromotionWatch();
  private sleeper: Sleeper | undefined;
  private hurriedAt = -Infinity;
  private readonly remedies: Remedies;
  private readonly lag = new LagWatch((nodeId) => this.readings.get(nodeId));
  private readonly withholding: Withholding | undefined;
  private readonly pool: PoolWatch;
  private readonly slots: SlotWatch;
  private readonly jobs = new JobWatch();
  private readonly standby: StandbyWatch;
  private readonly address: AddressWatch;
  private readonly writes: WriteWatch;

  constructor(
    private readonly parts: WatchParts,
    private readonly clusterId: string,
    /** Returns the cluster's current state, or undefined once it is deleted. */
    private readonly clusterNow: () => ExistingCluster | undefined,
  ) {
    this.remedies = new Remedies(parts);
    this.address = new AddressWatch(parts);
    this.writes = new WriteWatch(parts, clusterNow);
    this.machines = new MachineWatch(parts.providers, () => clusterNow()?.provider);
    this.renewals = new RenewalWatch(this.machines, (nodeId) => this.readings.get(nodeId));
    this.slots = new SlotWatch((cluster, node) => serverAndLogin(parts.secrets, cluster, node), parts.logger);
    this.disks = new DiskWatch({
      ...parts,
      reach: (cluster, node) => serverAndLogin(parts.secrets, cluster, node),
      keeperOf: (cluster) => findDriver(parts.engines, cluster)?.disk,
      nowMs: () => performance.now(),
    });
    this.pool = new PoolWatch(parts);
    this.standby = new StandbyWatch(parts, (nodeId) => this.readings.get(nodeId));
    this.withholding = parts.readerGate && new Withholding(parts, parts.readerGate);
  }

  /** Runs until the signal is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    this.sleeper = new Sleeper(signal);
    const onOverdue = (cluster: ExistingCluster): void => {
      this.hurry();
      void this.machines.openSessions(cluster.provider, replicasOf(cluster));
    };
    const renewals = this.renewals.run(this.clusterNow, onOverdue, signal);
    while (!signal.aborted) {
      const begun = performance.now();
      await this.oneRound();
      await this.sleeper.sleep(Math.max(0, this.intervalMs() - (performance.now() - begun)));
    }
    await Promise.all([renewals, this.remedies.settled(), this.withholding?.settled(), this.slots.settled()]);
    await this.parts.direct.stop(this.clusterId);
    for (const probe of [...this.servers.values(), this.standby, this.writes]) probe.close();
    this.machines.keepOnly([]);
  }

  /**
   * Checks immediately after a broken connection or a missed renewal, since the server may have died.
   * At most once per second, in case a server drops every connection.
   */
  private hurry(): void {
    if (performance.now() - this.hurriedAt < INTERVAL_MS) return;
    this.hurriedAt = performance.now();
    this.sleeper?.wake();
  }

  private intervalMs(): number {
    const primary = this.clusterNow()?.nodes.find(({ role }) => role === 'primary');
    const reading = this.readings.get(primary?.id ?? '');
    const isNew = reading?.condition === 'unreachable' && this.parts.clock.now().getTime() - Date.parse(reading.since) < URGENT_MS_MAX;
    return isNew ? URGENT_INTERVAL_MS : INTERVAL_MS;
  }

  /** Logs a failure only when it changes, instead of every second. */
  private async oneRound(): Promise<void> {
    try {
      // Continue from the readings that the previous watcher stored and announced.
      if (this.stored === '') this.resume(await this.parts.readings.kept(this.clusterId));
      const cluster = this.clusterNow();
      if (cluster !== undefined) await this.lookAtAll(cluster);
      this.failure = '';
    } catch (error) {
      const message = String(error);
      if (message !== this.failure) this.parts.logger.warn({ err: error, clusterId: this.clusterId }, 'A cluster’s probe results cannot be stored; retrying every second.');
      this.failure = message;
    }
  }

  private resume(stored: readonly KeptReading[]): void {
    this.readings = new Map(stored.map(({ failoverWaitsFor: _, writeProbe: __, ...reading }) => [reading.nodeId, reading]));
    for (const { nodeId, logBytes } of stored) this.positions.note(nodeId, logBytes);
    this.disks.resume(stored);
  }

  private async lookAtAll(cluster: ExistingCluster): Promise<void> {
    const nodes = watchedNodes(cluster);
    this.standby.update(cluster);
    this.writes.update(cluster);
    // Not awaited: a slow machine must not delay the checks of its server.
    if (performance.now() - this.epochPresentedAt > EPOCH_INTERVAL_MS) void this.presentEpoch(cluster);
    // Once the primary is lost, do not suppress faults that an operation would explain: the failover needs the replicas' real state.
    const primary = this.readings.get(nodes.find(({ role }) => role === 'primary')?.id ?? '');
    const operation = primary?.condition === 'unreachable' ? undefined : await this.runningOperation(cluster);
    const seen = await Promise.all([this.readingsOf(cluster, nodes, operation), this.readingOfEndpoint(cluster)]);
    const readings = seen.flat().filter((reading) => reading !== undefined);
    this.disks.update({ cluster, readings }, nodes);
    this.forgetOthers(nodes);
    this.machines.keepOnly([...nodes.map(({ id }) => id), standbyHolderOf(cluster)?.id ?? cluster.endpoint?.machineId ?? '']);
    let isOurs = true;
    try {
      isOurs = await this.save(cluster, readings);
      if (isOurs) await this.save(cluster, await Promise.all(readings.map((reading) => announce(this.parts, cluster, reading))));
    } finally {
      // A failure to store readings must not block a failover.
      const withLogs = readings.map((reading) => ({ ...reading, ...this.positions.of(reading.nodeId) }));
      if (isOurs) this.withholding?.update(cluster, this.lag.outAmong(nodes));
      if (isOurs) this.slots.update(cluster, findDriver(this.parts.engines, cluster)?.slots);
      if (isOurs) void this.jobs.update(this.parts, cluster, findDriver(this.parts.engines, cluster)?.jobs);
      if (isOurs) void this.address.update(cluster, readings);
      if (isOurs) await this.remedies.beginIfNeeded(this.clusterId, cluster, ignoringLag(withLogs));
    }
  }

  /** Takes over machines that were away during a recovery, and finds out whether this control plane was replaced. */
  private async presentEpoch(cluster: ExistingCluster): Promise<void> {
    this.epochPresentedAt = performance.now();
    const provider = this.parts.providers[cluster.provider];
    if (provider === undefined || cluster.status === 'deploying') return;
    const provisioned = [...cluster.nodes.flatMap(({ id, address }) => (address === undefined ? [] : [id])), ...(cluster.endpoint ? [cluster.endpoint.machineId] : [])];
    this.refusals = new Map(await Promise.all(provisioned.map(async (id) => [id, (await presentEpoch(provider, id))?.message] as const)));
  }

  /** The plan says what the operation that holds the lock does to which node. */
  private async runningOperation({ busyWith }: ExistingCluster): Promise<RunningOperation | undefined> {
    if (busyWith === undefined) return undefined;
    if (this.operation?.id !== busyWith.operationId) {
      const [accepted] = (await this.parts.store.readOperationBounds(busyWith.operationId)) as RecordedFact<Extract<ClusterEvent, { type: 'OperationAccepted' }>>[];
      if (accepted === undefined) return undefined;
      this.operation = { id: busyWith.operationId, running: accepted.data };
    }
    if ([...this.firsts.values()].every(({ condition }) => condition === 'healthy')) return this.operation.running;
    return { ...this.operation.running, journal: (await readJournal(this.parts.store, busyWith.operationId)).journal };
  }

  /** Dates all findings together: replicas that seem to have stopped before their primary was lost may not take over. */
  private async readingsOf(cluster: ExistingCluster, nodes: readonly ClusterNode[], operation?: RunningOperation): Promise<(KeptReading | undefined)[]> {
    const found = await Promise.all(nodes.map((node) => this.find(cluster, node)));
    const isInDoubt = nodes.some(({ role }, at) => (role === 'primary' || role === 'shard-primary') && found[at] === undefined);
    const dated = found.map((finding) => (isInDoubt && finding?.condition === 'replication-broken' ? undefined : finding));
    if (!isInDoubt) this.redateAfterPromotion(cluster);
    const readings = nodes.map((node, at) => this.readingOf(cluster, node, dated[at], operation));
    return readings.map((reading) => reading && this.disks.attach(reading, this.readings.get(reading.nodeId)));
  }

  private redateAfterPromotion(cluster: ExistingCluster): void {
    const [condition, at] = ['replication-broken' as const, this.parts.clock.now()];
    for (const id of this.promotions.caughtUpIds(cluster, this.readings)) {
      const reading = this.readings.get(id);
      if (this.firsts.get(id)?.condition === condition) this.firsts.set(id, { condition, at });
      if (reading?.condition === condition) this.readings.set(id, { ...reading, since: at.toISOString() });
    }
  }

  /** The reading stays as it was until another finding is certain, and not explained by the operation. */
  private readingOf(cluster: ExistingCluster, node: ClusterNode, finding: NodeFinding | undefined, operation?: RunningOperation): KeptReading | undefined {
    if (finding === undefined) return this.readings.get(node.id);
    // No operation explains the loss of a machine on which the others depend.
    const isNeeded = finding.isSilent === true && cluster.nodes.length > 1 && [holderOf(cluster)?.id, ...grantorIdsOf(cluster)].includes(node.id);
    const isUnfenced = cluster.standby !== undefined && node.status === 'fenced' && finding.condition === 'wrong-role';
    const explained = isUnfenced || (isNeeded && statusWord(cluster) !== 'deleting') ? undefined : operation;
    const isExplained = (lastedMs: number): boolean =>
      isHeld(cluster, this.parts.clock.now()) || mayBeSuccessor(cluster, node, finding, lastedMs) || (explained !== undefined && isExpected(cluster, node, explained, lastedMs));
    const reading = this.certain(node.id, finding, isExplained);
    if (reading?.peer === undefined || finding.condition === 'healthy') return reading;
    // What a peer has said of its cluster is out of date once it stops serving, even if its own reading stays.
    const { peer: _, ...own } = reading;
    return finding.peer !== undefined && reading.condition === finding.condition ? reading : own;
  }

  private certain(nodeId: string, finding: NodeFinding, isExplained: (lastedMs: number) => boolean): KeptReading | undefined {
    const before = this.readings.get(nodeId);
    const now = this.parts.clock.now();
    const { condition, logBytes, ...found } = finding;
    this.positions.note(nodeId, logBytes);
    const known = this.firsts.get(nodeId);
    const first = known?.condition === condition ? known : { condition, at: now };
    this.firsts.set(nodeId, first);
    // A flag of a healthy node holds only as long as it is found.
    const hasFlags = condition === 'healthy' || condition === 'lagging';
    if (before?.condition === condition) {
      if (hasFlags) return { nodeId, ...found, condition, since: before.since, announced: before.announced };
      return { ...before, ...(before.hasCrashed && { hasCrashed: false }), ...found };
    }
    // A replica connects again by itself after a moment; a server that does not answer was asked twice.
    const isCertain = first === known || condition === 'healthy' || condition === 'unreachable';
    const isFault = condition !== 'healthy' && condition !== 'unknown';
    if (!isCertain || (isFault && isExplained(now.getTime() - first.at.getTime()))) return before;
    const position = condition === 'healthy' ? {} : this.positions.of(nodeId);
    return { nodeId, ...found, condition, since: first.at.toISOString(), announced: before?.announced ?? 'healthy', ...position };
  }

  /** Like `ask`, but sanitizes the evidence. */
  private async find(cluster: ExistingCluster, node: ClusterNode): Promise<NodeFinding | undefined> {
    const begun = performance.now();
    const seen = await this.ask(cluster, node);
    this.parts.onProbe?.(seen?.condition ?? 'unknown', (performance.now() - begun) / 1000);
    const finding = seen && this.withWarnings(cluster, node, this.withLag(cluster, node, seen, begun));
    if (finding === undefined || finding.evidence === '') return finding;
    return { ...finding, evidence: asEvidence(finding.evidence) };
  }

  private withLag(cluster: ExistingCluster, node: ClusterNode, { position, ...finding }: Positioned, askedAtMs: number): NodeFinding {
    const gauge = findDriver(this.parts.engines, cluster)?.lag;
    if (gauge === undefined || cluster.standby !== undefined) return finding;
    const diagnose: ClusterGauge['diagnose'] = async (of, goals) => gauge.diagnose(...(await serverAndLogin(this.parts.secrets, cluster, of)), goals);
    try {
      return this.lag.review(cluster, node, { finding, position, askedAtMs }, { hasReached: gauge.hasReached, diagnose });
    } catch (error) {
      // One server's malformed position must not end the checks of the others.
      return finding.condition === 'healthy' ? { ...finding, evidence: `${node.name}: its lag cannot be measured: ${String(error)}` } : finding;
    }
  }

  private withWarnings(cluster: ExistingCluster, node: ClusterNode, finding: NodeFinding): NodeFinding {
    const disk = this.disks.evidenceOf(node, finding);
    const isFaulty = finding.condition !== 'healthy' && finding.condition !== 'lagging';
    if (isFaulty) return { ...finding, evidence: this.remedies.addresses.explain(node.id, `${disk} ${finding.evidence}`) };
    const addressProblem = this.address.problemOf(cluster, node.id);
    const warnings = [this.refusals.get(node.id), addressProblem, finding.evidence, disk, certificateWarning(cluster, node, this.parts.clock.now())];
    const leaseProblem = this.renewals.problemOf(cluster, node);
    const poolProblem = this.pool.review(cluster, node);
    const problems = { ...(addressProblem && { addressProblem }), ...(poolProblem && { poolProblem }) };
    return { ...finding, ...this.slots.of(node.id), ...problems, evidence: [...warnings, poolProblem, leaseProblem].filter(Boolean).join(' ') };
  }

  /** Returns undefined if this process stalled, which makes a timeout inconclusive. */
  private async ask(cluster: ExistingCluster, node: ClusterNode): Promise<Positioned | undefined> {
    const begun = performance.now();
    try {
      const server = await this.serverOf(cluster, node);
      const isQuiet = (): Promise<boolean> => this.renewals.isQuiet(cluster, node.id);
      const asksMachine = cluster.endpointOnNodes !== undefined || (cluster.standby !== undefined && node.status === 'fenced');
      const isSilent = async (): Promise<boolean> => asksMachine && this.machines.isSilent(cluster.provider, node, isQuiet);
      const wasSilent = isSilent();
      const look = async (): Promise<Positioned> =>
        cluster.standby === undefined ? allowForMigration(cluster, node, await server.look(node, cluster.nodes)) : this.standby.check(cluster, node, server);
      const finding = await look();
      if (finding.condition !== 'unreachable') return finding;
      // Asked twice, since a move breaks every client's connection.
      const isLost = finding.isDown !== true && (await wasSilent) && ((await isQuiet()) || (await isSilent()));
      if (!isLost) await this.parts.admission.ask(cluster, node);
      // If its machine or its lease renewals have fallen silent too, the node is lost. Otherwise retry, since only one connection may have broken.
      const again = isLost || (await isQuiet()) ? finding : await look();
      if (again.condition !== 'unreachable') return again;
      const seen = { isQuiet: await isQuiet(), ...(asksMachine && { isSilent: isLost || (again.isDown !== true && (await isSilent())) }) };
      const hasCrashed = node.role === 'primary' && again.isDown === true && (await this.machines.hasCrashed(cluster.provider, node));
      // A worker that is starting stalls in every round, but what the grantors have answered holds all the same.
      return !seen.isQuiet && this.parts.stoodStillSince(begun) ? undefined : { ...again, ...seen, ...(hasCrashed && { hasCrashed }) };
    } catch (error) {
      this.servers.get(node.id)?.close();
      // The next check reads the password again.
      this.servers.delete(node.id);
      return { condition: 'unknown', evidence: `${node.name}: it cannot be probed: ${messageOf(error)}`, ...this.standby.unprobed() };
    }
  }

  /** For the endpoint's own machine, or a standby node that holds it. A lease server that has never responded is no fault: it is older, or blocked. */
  private async readingOfEndpoint(cluster: ExistingCluster): Promise<KeptReading | undefined> {
    const [{ name, endpoint, provider }, standby] = [cluster, standbyHolderOf(cluster)];
    if (endpoint === undefined || traitsOfProvider(provider).isOnLoopback || cluster.status === 'stopped' || (holderOf(cluster) && !standby)) return undefined;
    const [machineId, address] = [standby?.id ?? endpoint.machineId, standby?.address ?? endpoint.address];
    const [begun, machine] = [performance.now(), { id: machineId, address }];
    const answers = ((await this.machines.look(machine)) ?? (await this.machines.look(machine))) !== undefined;
    if (!answers && (!this.readings.has(machineId) || this.parts.stoodStillSince(begun))) return this.readings.get(machineId);
    const finding: NodeFinding = answers
      ? HEALTHY
      : (await this.machines.answersProvider(provider, machine))
        ? { condition: 'unknown', evidence: `The endpoint machine of ${name} is reachable but ignores lease queries. Is a firewall dropping UDP from here?` }
        : { condition: 'unreachable', evidence: `The endpoint machine of ${name} is unreachable: its addresses do not work.`, ...(standby && { isSilent: true }) };
    return this.certain(machineId, finding, () => statusWord(cluster) === 'deleting');
  }

  private async serverOf(cluster: ExistingCluster, node: ClusterNode): Promise<Watched> {
    const { address = '', port = 0, certificate } = node;
    const known = this.servers.get(node.id);
    const reached = `${certificate === undefined ? 'in clear' : 'encrypted'} ${trustVersionOf(cluster)} ${address}:${port}`;
    if (known?.address === reached) return known;
    known?.close();
    const server = { address: reached, ...(await probeNode(this.parts, cluster, node, () => this.hurry())) };
    this.servers.set(node.id, server);
    return server;
  }

  private forgetOthers(nodes: readonly ClusterNode[]): void {
    for (const [id, server] of this.servers) {
      if (nodes.some((node) => node.id === id)) continue;
      server.close();
      this.servers.delete(id);
      this.firsts.delete(id);
      this.positions.forget(id);
    }
  }

  /** Returns false if another worker has taken over watching the cluster. */
  private async save(cluster: ExistingCluster, readings: readonly KeptReading[]): Promise<boolean> {
    this.readings = new Map(readings.map((reading) => [reading.nodeId, reading]));
    const stored = this.positions.toStore(cluster, readings)
      .map((reading) => ({ ...reading, ...this.remedies.waitOf(reading), ...this.writes.of(cluster, reading.nodeId) }));
    const text = JSON.stringify(stored);
    if (text === this.stored) return true;
    const isOurs = await this.parts.readings.save(this.parts.worker, this.clusterId, stored);
    if (isOurs) this.stored = text;
    return isOurs;
  }
}
