import { Queues } from '@holdfast/activities';
import {
  allNodesOf,
  COLLECTED_LOGS,
  collectLines,
  costOfLine,
  costOfLines,
  MachineUnreachable,
  newestWithin,
  oldestWithin,
  passwordsToMask,
  type ClusterNode,
  type ExistingCluster,
  type LogBatch,
  type LogCursor,
  type LogPlace,
  type ServiceLogLine,
} from '@holdfast/domain';
import type { NodeLogs } from '@holdfast/infra/read-models';
import { pause, repeat } from '../../shared/repeat.js';
import type { NodeAccess } from '../nodes/node-access.js';
import type { SamplerParts } from '../nodes/sampler.js';

export const LOG_INTERVAL_MS = 10_000;
/** During an operation, nodes are made, fail and are removed within seconds. */
const BUSY_LOG_INTERVAL_MS = 2_000;
/** What one statement writes at most. */
const BATCH_BYTES = 256 * 1024;
/** A read that gives less has reached the end of the log. */
const FULL_READ_BYTES = 32 * 1024;
/** No read begins while so many batches wait to be written. */
const WAITING_BATCHES_MAX = 32;
const PASSWORDS_KEPT = 64;

export interface LogCollectorParts extends Pick<SamplerParts, 'clusters' | 'secrets' | 'logger'> {
  readonly access: Pick<NodeAccess, 'readLog'>;
  readonly logs: NodeLogs;
  readonly clusterBytes: number;
  /** Defaults to LOG_INTERVAL_MS. */
  readonly intervalMs?: number;
}

/** What is known of one node between its reads. */
interface Reader {
  /** Undefined until the stored cursor was read. */
  stored: { readonly cursor: LogCursor | undefined } | undefined;
  /** Whether the log was seen empty, so that its beginning is new. Of another log without a cursor, only the newest lines are collected. */
  wasEmpty: boolean;
  /** A token bucket: what the node may still store. */
  allowance: number;
  readAtMs: number;
  state: 'reading' | 'behind' | 'waiting' | 'failed';
  problem?: string | undefined;
}

/**
 * Copies the logs of the watched clusters' nodes into Holdfast's database. A node that exceeds its own rate has lines dropped. If all together exceed
 * the worker's share, they wait their turn, and their machines keep the lines meanwhile. Writes use one connection at a time.
 */
export class LogCollector {
  private readonly readers = new Map<string, Reader>();
  /** By cluster id. Former passwords stay, since a line may be collected after a rotation or a deletion has destroyed its password. */
  private readonly passwords = new Map<string, { readonly of: ExistingCluster; readonly values: readonly string[] }>();
  private readonly turns = new Queues();
  /** They share the rate equally. */
  private workers = 1;

  constructor(private readonly parts: LogCollectorParts) {}

  async run(signal: AbortSignal): Promise<void> {
    const { logs, logger, intervalMs = LOG_INTERVAL_MS } = this.parts;
    await Promise.all([
      repeat({ name: 'Counting the collectors of logs', intervalMs, signal, logger }, async () => void (this.workers = await logs.writers())),
      repeat({ name: 'Collecting logs', intervalMs: intervalMs / 20, signal, logger }, async () => this.tick(intervalMs, signal)),
    ]);
    // Waits for the write that is under way. Later ones see the signal.
    await this.inTurn(async () => undefined);
  }

  private tick(intervalMs: number, signal: AbortSignal): void {
    const [clusters, nowMs] = [this.parts.clusters(), performance.now()];
    const hasMachine = ({ status, address }: ClusterNode): boolean => status !== 'reserved' && address !== undefined;
    const nodes = clusters.flatMap((cluster) => allNodesOf(cluster).flatMap((node) => (hasMachine(node) ? [{ cluster, node }] : [])));
    const watched = new Set([...clusters, ...nodes.map(({ node }) => node)].map(({ id }) => id));
    for (const known of [this.readers, this.passwords]) for (const id of known.keys()) if (!watched.has(id)) known.delete(id);
    if (this.turns.lengthOf('') >= WAITING_BATCHES_MAX) return;
    for (const { cluster, node } of nodes) {
      const reader = this.readers.get(node.id) ?? newReader(nowMs - Math.random() * intervalMs);
      this.readers.set(node.id, reader);
      const usualMs = cluster.busyWith === undefined ? intervalMs : Math.min(intervalMs, BUSY_LOG_INTERVAL_MS);
      const elapsedMs = nowMs - reader.readAtMs;
      if (elapsedMs < { reading: Infinity, behind: 0, waiting: usualMs, failed: intervalMs }[reader.state]) continue;
      // Keeps the nodes spread over the interval after a time in which none could be read.
      if (elapsedMs > 2 * intervalMs && Math.random() > 0.1) continue;
      reader.allowance = Math.min(COLLECTED_LOGS.burstBytes, reader.allowance + (COLLECTED_LOGS.nodeBytesPerSecond * elapsedMs) / 1000);
      [reader.state, reader.readAtMs] = ['reading', nowMs];
      this.collect(cluster, node, reader, signal).then(
        (isBehind) => ([reader.state, reader.problem] = [isBehind ? 'behind' : 'waiting', undefined]),
        (error: unknown) => this.fail(node, reader, error, signal),
      );
    }
  }

  /** Stores the node's next lines. Returns whether it probably has more. */
  private async collect(cluster: ExistingCluster, node: ClusterNode, reader: Reader, signal: AbortSignal): Promise<boolean> {
    const { access, logs } = this.parts;
    const { cursor: previous } = (reader.stored ??= { cursor: await this.inTurn(() => logs.cursorOf(node.id)) });
    const read = (place: LogPlace): Promise<readonly ServiceLogLine[]> => access.readLog(cluster, { nodeId: node.id, place });
    const page = await read(previous ? { side: 'after', id: previous.id } : { side: reader.wasEmpty ? 'start' : 'end' });
    reader.wasEmpty ||= page.length === 0;
    if (page.length === 0) return false;
    const next = oldestWithin(page, BATCH_BYTES);
    const isFlood = previous !== undefined && weightOf(next) > reader.allowance;
    const taken = isFlood ? newestWithin(await read({ side: 'end', afterId: previous.id }), Math.min(BATCH_BYTES, reader.allowance)) : next;
    const batch = await this.inTurn(async () => {
      if (signal.aborted) return undefined;
      const lines = collectLines(taken, { passwords: await this.passwordsOf(cluster), previous, nowMs: Date.now(), isFlood });
      return lines && (await this.write(cluster, node, previous, lines, signal)) ? lines : undefined;
    });
    reader.stored = batch && { cursor: batch.cursor };
    if (batch !== undefined) reader.allowance = Math.max(0, reader.allowance - weightOf(taken));
    return !isFlood && batch !== undefined && weightOf(page) >= FULL_READ_BYTES;
  }

  private async write(cluster: ExistingCluster, node: ClusterNode, previous: LogCursor | undefined, batch: LogBatch, signal: AbortSignal): Promise<boolean> {
    const { logs, clusterBytes } = this.parts;
    if (!(await logs.append(cluster, node, previous, batch))) return false;
    for (let isOver = true; isOver && !signal.aborted;) isOver = await logs.trim(clusterBytes, cluster.id);
    await pause((1000 * this.workers * costOfLines(batch.lines)) / COLLECTED_LOGS.totalBytesPerSecond, signal);
    return true;
  }

  /** Only an operation changes passwords, and it gives the cluster a new state. */
  private async passwordsOf(cluster: ExistingCluster): Promise<readonly string[]> {
    const known = this.passwords.get(cluster.id);
    if (known?.of === cluster && cluster.busyWith === undefined) return known.values;
    const values = [...new Set([...(await passwordsToMask(cluster, this.parts.secrets)), ...(known?.values ?? [])])].slice(0, PASSWORDS_KEPT);
    this.passwords.set(cluster.id, { of: cluster, values });
    return values;
  }

  private inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.turns.run('', work);
  }

  /** Logs a failure only when it differs from the last one. The watcher reports a lost machine. */
  private fail({ name }: ClusterNode, reader: Reader, error: unknown, signal: AbortSignal): void {
    const isNews = !signal.aborted && !(error instanceof MachineUnreachable) && reader.problem !== String(error);
    if (isNews) this.parts.logger.warn({ err: error, node: name }, 'The log of a node cannot be collected; retrying.');
    // A write that has failed may still have been committed.
    [reader.state, reader.problem, reader.stored] = ['failed', String(error), undefined];
  }
}

const newReader = (readAtMs: number): Reader => ({ stored: undefined, wasEmpty: false, allowance: COLLECTED_LOGS.burstBytes, readAtMs, state: 'waiting' });

/** What is cut off long lines counts too: it must be read, and a statement of many megabytes would hold up the lines behind it. */
const weightOf = (lines: readonly ServiceLogLine[]): number => lines.reduce((sum, line) => sum + Math.max(costOfLine(line), line.text.length), 0);
