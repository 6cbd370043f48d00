import {
  bytesInWords,
  contentsInWords,
  isDiskFull,
  isDueToGrow,
  judgeDisk,
  MachineUnreachable,
  MINUTE_MS,
  statusWord,
  type ClusterNode,
  type DiskContents,
  type DiskKeeper,
  type DiskSpace,
  type ExistingCluster,
  type Machine,
  type NodeFinding,
  type NodeReading,
  type PasswordLogin,
  type ServerAddress,
} from '@holdfast/domain';
import type { ProviderRegistry } from '@holdfast/activities';
import type { Logger } from 'pino';
import { asEvidence } from '../../shared/node-probe.js';

/** Each reading runs a command on the machine. It is repeated before so fast a writer could use up half of what is free. */
const FAST_BYTES_PER_MS = 100_000;
const READ_MS = { min: 5_000, max: MINUTE_MS };
/** Time for a machine to restart a server once its disk has room. Its pause between starts is at most 10 s. */
const RESTART_MS = 30_000;
/** A disk is surveyed if its growth would fill it within this time, which is more than any alert looks ahead. */
const SURVEY_HORIZON_MS = 4 * 24 * 60 * MINUTE_MS;
const SURVEY_MS = { min: 15_000, max: 5 * MINUTE_MS };
/** A survey takes at most a twentieth of the time. */
const SURVEY_PAUSE_RATIO = 20;
/** The log is bounded at the shorter interval while the free space moves by this share. */
const BOUND_MS = { min: 15_000, max: 10 * MINUTE_MS };
const MOVED_SHARE = 0.02;
/** For so long after log was last dropped, the reading says so. */
const DROPPED_MS = 15 * MINUTE_MS;
/** A check of the data connects to each database. */
const CHECK_DATA_MS = 10 * MINUTE_MS;

export interface DiskParts {
  readonly providers: ProviderRegistry;
  readonly logger: Pick<Logger, 'warn'>;
  readonly reach: (cluster: ExistingCluster, node: ClusterNode) => Promise<[ServerAddress, PasswordLogin]>;
  readonly keeperOf: (cluster: ExistingCluster) => DiskKeeper | undefined;
  /** A monotonic clock. */
  readonly nowMs: () => number;
}

interface Round {
  readonly cluster: ExistingCluster;
  readonly readings: readonly NodeReading[];
}

const clamp = (value: number, { min, max }: typeof READ_MS): number => Math.min(Math.max(value, min), max);
const isSilent = (reading: NodeFinding | undefined): boolean => reading?.condition === 'unreachable' || reading?.condition === 'not-serving';

/** Watches the disks of one cluster, and keeps their retained log within bounds. Nobody waits for it: readings get what is known at the time. */
export class DiskWatch {
  private readonly disks = new Map<string, NodeDisk>();

  constructor(private readonly parts: DiskParts) {}

  /** Continues from what the previous watcher knew. Otherwise a failover that it held back would begin before the first reading. */
  resume(readings: readonly NodeReading[]): void {
    for (const reading of readings) if (!this.disks.has(reading.nodeId)) this.diskOf(reading.nodeId).resume(reading);
  }

  /** Call after every check. Returns at once. */
  update(round: Round, nodes: readonly ClusterNode[]): void {
    for (const id of this.disks.keys()) if (!nodes.some((node) => node.id === id)) this.disks.delete(id);
    for (const node of nodes) this.diskOf(node.id).notice(round.readings.find(({ nodeId }) => nodeId === node.id));
    for (const node of nodes) this.diskOf(node.id).readIfDue(round, node);
  }

  /** A warning that begins with the node's name, or empty. A fault is told together with a disk that explains it. */
  evidenceOf(node: ClusterNode, finding: NodeFinding): string {
    return this.diskOf(node.id).evidence(node, finding);
  }

  /** Adds what is known of the node's disk to its reading. */
  attach<Reading extends NodeReading>(reading: Reading, before: NodeReading | undefined): Reading {
    const { disk: _disk, isDiskShort: _isShort, ...rest } = reading;
    const found = this.diskOf(reading.nodeId).found(reading);
    // A server that starts and crashes again and again has one fault. Otherwise its replicas would seem to have stopped before it.
    const isSameFault = found.disk?.fullness !== undefined && isSilent(reading) && isSilent(before);
    return { ...rest, ...found, ...(isSameFault && { since: before?.since }) } as Reading;
  }

  private diskOf(nodeId: string): NodeDisk {
    // Whether a replica may take over depends on its room now.
    const known = this.disks.get(nodeId) ?? new NodeDisk(this.parts, () => this.disks.forEach((disk) => disk.readSoon()));
    this.disks.set(nodeId, known);
    return known;
  }
}

class NodeDisk {
  private space: (DiskSpace & { readonly atMs: number }) | undefined;
  private isFull = false;
  private isShort = false;
  private outgrownBytes: number | undefined;
  private freedAtMs = -Infinity;
  private contents: DiskContents | undefined;
  private dropped: { readonly text: string; readonly atMs: number } | undefined;
  private faults: readonly string[] = [];
  private misread: string | undefined;
  private checkDueMs: number | undefined;
  private wasSilent = false;
  private readDueMs = -Infinity;
  private surveyed = { atMs: -Infinity, tookMs: 0 };
  private bounded: { readonly atMs: number; readonly dueMs: number; readonly freeBytes: number } | undefined;
  private readonly running = new Set<string>();
  private readonly failures = new Map<string, string>();

  constructor(
    private readonly parts: DiskParts,
    private readonly readAllSoon: () => void,
  ) {}

  resume({ disk, isDiskShort }: NodeReading): void {
    [this.isFull, this.isShort, this.contents] = [disk?.fullness === 'full', isDiskShort === true, disk?.contents];
    [this.outgrownBytes, this.misread] = [disk?.outgrownBytes, disk?.misread];
    if (disk?.fullness === 'freed') this.freedAtMs = this.parts.nowMs();
    if (disk?.dropped !== undefined) this.dropped = { text: disk.dropped, atMs: this.parts.nowMs() };
  }

  readSoon(): void {
    this.readDueMs = -Infinity;
  }

  notice(reading: NodeReading | undefined): void {
    // The answer comes while the watcher waits for a crashed server anyway. A lost machine is not asked.
    if (isSilent(reading) && !this.wasSilent && reading?.isSilent !== true && reading?.isQuiet !== true) this.readSoon();
    if (isSilent(reading) && !this.wasSilent && this.isFull) this.readAllSoon();
    this.wasSilent = isSilent(reading);
    if (!this.wasSilent) this.freedAtMs = -Infinity;
  }

  readIfDue(round: Round, node: ClusterNode): void {
    if (this.parts.nowMs() >= this.readDueMs) this.aside('The disk check', round, node, () => this.read(round, node));
  }

  found(finding: NodeFinding): Pick<NodeFinding, 'disk' | 'isDiskShort' | 'peer'> {
    const nowMs = this.parts.nowMs();
    const isFreed = isSilent(finding) && nowMs - this.freedAtMs < RESTART_MS;
    const disk = {
      ...(this.isFull ? { fullness: 'full' as const } : isFreed && { fullness: 'freed' as const }),
      ...(this.outgrownBytes !== undefined && { outgrownBytes: this.outgrownBytes }),
      ...(this.misread !== undefined && { misread: this.misread }),
      ...(this.contents && { contents: this.contents }),
      ...(this.dropped && nowMs - this.dropped.atMs < DROPPED_MS && { dropped: this.dropped.text }),
    };
    const peer = finding.peer && { ...finding.peer, warnings: [...new Set([...finding.peer.warnings, ...this.faults])] };
    return { ...(peer && { peer }), ...(this.isShort && { isDiskShort: true }), ...(Object.keys(disk).length > 0 && { disk }) };
  }

  evidence(node: ClusterNode, finding: NodeFinding): string {
    const { space, isFull } = this;
    const free = space === undefined ? '' : `: ${bytesInWords(space.diskFreeBytes)} of ${bytesInWords(space.diskTotalBytes)} are free`;
    if (isFull) return `${node.name}: its disk is full${free}. ${contentsInWords(this.contents)}`.trim();
    if (this.found(finding).disk?.fullness === 'freed') return `${node.name}: its disk was full, and has room again.`;
    return (['healthy', 'lagging'].includes(finding.condition) && space && judgeDisk(node, space)?.evidence) || '';
  }

  /** Runs one call of each sort at a time, and logs a failure when it changes. */
  private aside(what: string, { cluster }: Round, { name }: ClusterNode, work: () => Promise<void>): void {
    if (this.running.has(what)) return;
    this.running.add(what);
    const report = (error: unknown): void => {
      // The server check already reports a lost machine.
      if (error instanceof MachineUnreachable || this.failures.get(what) === String(error)) return;
      this.failures.set(what, String(error));
      this.parts.logger.warn({ err: error, clusterId: cluster.id, node: name }, `${what} of a node failed; retrying.`);
    };
    void work()
      .then(() => this.failures.delete(what), report)
      .finally(() => this.running.delete(what));
  }

  private async read(round: Round, node: ClusterNode): Promise<void> {
    const { providers, nowMs } = this.parts;
    const before = this.space;
    this.readDueMs = nowMs() + READ_MS.max;
    let machine: Machine | undefined;
    try {
      machine = await providers[round.cluster.provider]?.get(node.id);
      this.note(node, await machine?.metrics());
    } catch (error) {
      // What was known must not hold back the failover from a machine that is lost since.
      if (error instanceof MachineUnreachable) this.note(node, undefined);
      throw error;
    }
    const { cluster } = round;
    this.outgrownBytes = this.space && isDueToGrow(cluster, this.space) ? this.space.diskTotalBytes : undefined;
    const keeper = this.parts.keeperOf(cluster);
    if (machine === undefined || this.space === undefined || keeper === undefined) return;
    if (cluster.status !== 'running' || ['deleting', 'stopping'].includes(statusWord(cluster))) return;
    const [on, space] = [machine, this.space];
    if (this.isSurveyDue(space, before)) this.aside('Measuring the files', round, node, () => this.survey(keeper, on));
    if (keeper.findFaults !== undefined && !this.wasSilent) this.aside('Checking the files', round, node, () => this.findFaults(keeper, on));
    if (!this.wasSilent && cluster.busyWith === undefined) this.aside('Checking the data', round, node, () => this.checkDataIfDue(keeper, round, node));
    // An operation may be changing the server's configuration, or need its log.
    const mayBound = !this.wasSilent && (cluster.busyWith === undefined || this.isShort);
    if (mayBound && this.isBoundingDue(space)) this.aside('Bounding the retained log', round, node, () => this.bound(round, node, on, space));
  }

  private note(node: ClusterNode, space: DiskSpace | undefined): void {
    const [nowMs, wasFull] = [this.parts.nowMs(), this.isFull];
    this.space = space && { diskFreeBytes: space.diskFreeBytes, diskTotalBytes: space.diskTotalBytes, atMs: nowMs };
    this.isFull = space !== undefined && isDiskFull(space);
    this.isShort = space !== undefined && judgeDisk(node, space) !== undefined;
    if (wasFull && space !== undefined && !this.isFull) this.freedAtMs = nowMs;
    if (this.isFull !== wasFull) this.readAllSoon();
    // Unless a reading was asked for meanwhile, which this one may be too early for.
    const isAskedAgain = this.readDueMs === -Infinity && this.isFull === wasFull;
    if (!isAskedAgain) this.readDueMs = nowMs + clamp((space?.diskFreeBytes ?? Infinity) / 2 / FAST_BYTES_PER_MS, READ_MS);
  }

  private isSurveyDue(space: NonNullable<NodeDisk['space']>, before: NodeDisk['space']): boolean {
    const grownBytes = before === undefined ? 0 : before.diskFreeBytes - space.diskFreeBytes;
    const fullInMs = before !== undefined && grownBytes > 0 ? (space.diskFreeBytes * (space.atMs - before.atMs)) / grownBytes : Infinity;
    if (!this.isShort && fullInMs > SURVEY_HORIZON_MS) return false;
    const pauseMs = Math.max(clamp(this.isFull ? MINUTE_MS / 2 : fullInMs / 20, SURVEY_MS), SURVEY_PAUSE_RATIO * this.surveyed.tookMs);
    return space.atMs - this.surveyed.atMs >= pauseMs;
  }

  private async survey(keeper: DiskKeeper, machine: Machine): Promise<void> {
    const atMs = this.parts.nowMs();
    try {
      this.contents = await keeper.survey(machine);
    } finally {
      this.surveyed = { atMs, tookMs: this.parts.nowMs() - atMs };
    }
  }

  private async findFaults(keeper: DiskKeeper, machine: Machine): Promise<void> {
    this.faults = ((await keeper.findFaults?.(machine)) ?? []).map(asEvidence);
  }

  private async checkDataIfDue(keeper: DiskKeeper, { cluster }: Round, node: ClusterNode): Promise<void> {
    if (keeper.checkData === undefined) return;
    const nowMs = this.parts.nowMs();
    // A worker that starts must not connect to every server at once.
    this.checkDueMs ??= nowMs + 2 * MINUTE_MS * Math.random();
    if (nowMs < this.checkDueMs) return;
    this.checkDueMs = nowMs + CHECK_DATA_MS;
    this.misread = (await keeper.checkData(...(await this.parts.reach(cluster, node)))).map(asEvidence).join(' ') || undefined;
  }

  private isBoundingDue({ atMs, diskFreeBytes }: NonNullable<NodeDisk['space']>): boolean {
    // At a random time at first: a worker that starts must not connect to every server at once.
    const { bounded = { atMs: -Infinity, dueMs: atMs + (BOUND_MS.max * (1 + Math.random())) / 2, freeBytes: diskFreeBytes } } = this;
    const hasMoved = this.isShort || Math.abs(diskFreeBytes - bounded.freeBytes) > MOVED_SHARE * diskFreeBytes;
    const isDue = atMs >= bounded.dueMs || (hasMoved && atMs - bounded.atMs >= BOUND_MS.min);
    // Once more after a move has ended: log is dropped when the free space has stopped falling.
    this.bounded = isDue ? { atMs, dueMs: atMs + (hasMoved ? BOUND_MS.min : BOUND_MS.max), freeBytes: diskFreeBytes } : bounded;
    return isDue;
  }

  private async bound({ cluster, readings }: Round, node: ClusterNode, machine: Machine, space: DiskSpace): Promise<void> {
    const keeper = this.parts.keeperOf(cluster);
    if (keeper?.boundLog === undefined) return;
    const [server, superuser] = await this.parts.reach(cluster, node);
    const isAbsent = ({ id }: ClusterNode): boolean =>
      readings.some(({ nodeId, condition }) => nodeId === id && (condition === 'unreachable' || condition === 'replication-broken'));
    const absent = node.role === 'replica' ? [] : cluster.nodes.filter((other) => other.id !== node.id && isAbsent(other)).map(({ name }) => name);
    const standbyNodes = cluster.standbys?.flatMap(({ nodeNames }) => nodeNames) ?? [];
    const losses = await keeper.boundLog({ ...space, server, superuser, machine, absent, standbyNodes, isShort: this.isShort, tunedFor: node.tunedFor });
    if (losses.length > 0) this.dropped = { text: losses.join(' '), atMs: this.parts.nowMs() };
  }
}
