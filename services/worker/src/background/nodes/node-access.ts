import { EventEmitter, once } from 'node:events';
import { PassThrough } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { Queues, findDriver, presentable } from '@holdfast/activities';
import {
  SharedRuns,
  credentialsStream, findNode, machineSizeOf, messageOf, TERMINAL_IDLE_MS, type DatabaseLocale,
  type EventStore, type ExistingCluster, type Machine, type ServiceLogLine, type TerminalEnd, type TerminalEvent, type TerminalKey, type TerminalOutput, type TerminalSize,
} from '@holdfast/domain';
import { serveCalls, type CallHandlers, type RequestOf, type RelayKeys } from '@holdfast/infra/relay';
import { quoteForShell } from '@holdfast/infra/scripts';
import type { Pool } from 'pg';
import { CaptureReader } from './capture-reader.js';
import { readExposure } from './exposure-reader.js';
import { ParameterReader } from './parameter-reader.js';
import { serverAndLogin } from '../../shared/node-probe.js';
import { repeat } from '../../shared/repeat.js';
import type { Sampler, SamplerParts } from './sampler.js';
import { sqlHandlers } from './sql-reader.js';

/** A connection over SSH runs at most eight programs, and a failover must always get one. */
export const TERMINALS_PER_NODE_MAX = 2;
const LOG_READERS_PER_NODE_MAX = 8;
/** A worker renews the leases of its terminals. When one has expired, any worker records the terminal's end. */
const LEASE = "now() + interval '1 minute'";
const RENEW_INTERVAL_MS = 5_000;
/** A terminal is needed most on a machine in trouble, so it does not wait longer than this for its database client. */
const STARTUP_MS_MAX = 10_000;
const WITHOUT_CLIENT = "echo 'The database client could not be set up, so it will not log in automatically. The worker log says why.'";

type TerminalLease = Pick<RequestOf<'openTerminal'>, 'terminalId' | 'clusterId' | 'nodeId' | 'actor'>;

export interface NodeAccessParts extends Pick<SamplerParts, 'clusters' | 'engines' | 'providers' | 'secrets' | 'logger'> {
  readonly store: Pick<EventStore, 'append'>;
  readonly pool: Pool;
  readonly sampler: Pick<Sampler, 'next'>;
  /** Defaults to TERMINAL_LIMITS. */
  readonly limits?: TerminalLimits;
}

/** Answers the API's calls for live samples, logs and terminals of the clusters that this worker watches. A terminal stays with the worker that opened it. */
export class NodeAccess {
  private readonly terminals = new Map<string, Terminal>();
  /** By node id: the reads of its log that run or wait, oldest first. */
  private readonly logReads = new Queues();
  /** By node id. */
  private readonly localeReads = new SharedRuns();
  /** By machine id. */
  private readonly exposureReads = new SharedRuns();
  /** By node id. */
  private readonly packageReads = new SharedRuns();

  constructor(private readonly parts: NodeAccessParts) {}

  /** Runs until the signal is aborted, and then ends the terminals. */
  async run(key: RelayKeys, signal: AbortSignal): Promise<void> {
    const { pool, logger } = this.parts;
    const ended = new AbortController();
    const served = serveCalls(pool, key, this.handlers(), ended.signal, (error) => logger.warn({ err: error }, 'API requests for logs and terminals cannot be served; retrying.'));
    await repeat({ name: 'Renewing terminal leases', intervalMs: RENEW_INTERVAL_MS, signal, logger }, () => this.keepLeases());
    await Promise.all([...this.terminals.values()].map((terminal) => terminal.end('worker-stopped')));
    ended.abort();
    await served;
  }

  private async keepLeases(): Promise<void> {
    const { pool } = this.parts;
    const open = [...this.terminals].filter(([, { isOpen }]) => isOpen);
    if (open.length > 0) {
      const renewed = await pool.query<{ id: string }>(`update node_health.terminals set until = ${LEASE} where id = any($1) and until > now() returning id`, [open.map(([id]) => id)]);
      // No shell may go on after its end was recorded.
      for (const [id, terminal] of open) if (!renewed.rows.some((row) => row.id === id)) void terminal.end('failed');
    }
    const expired = await pool.query<TerminalLease>('select id as "terminalId", cluster_id as "clusterId", node_id as "nodeId", actor from node_health.terminals where until <= now()');
    for (const lease of expired.rows) await this.recordEnd(lease, 'failed');
  }

  private async recordEnd({ terminalId, clusterId, nodeId, actor }: TerminalLease, why: TerminalEnd): Promise<void> {
    const closed: TerminalEvent = { type: 'TerminalClosed', data: { clusterId, nodeId, terminalId, why } };
    await this.parts.store.append(credentialsStream(clusterId), 'any', [{ id: terminalId, ...closed, schemaVersion: 1, meta: { actor, correlationId: terminalId } }]);
    await this.parts.pool.query('delete from node_health.terminals where id = $1', [terminalId]);
  }

  private handlers(): CallHandlers {
    const ifWatched = <Answer>(clusterId: string, work: (cluster: ExistingCluster) => Promise<Answer>): Promise<Answer> | undefined => {
      const cluster = this.parts.clusters().find(({ id }) => id === clusterId);
      // Messages of machines are not trusted.
      return cluster && work(cluster).catch((error: unknown) => Promise.reject(new Error(presentable(messageOf(error)))));
    };
    const captures = new CaptureReader(this.parts);
    const parameters = new ParameterReader(this.parts);
    return {
      ...sqlHandlers(this.parts, ifWatched),
      nextSamples: ({ clusterId }) => this.parts.sampler.next(clusterId),
      readLog: (request) => ifWatched(request.clusterId, async (cluster) => (await this.readLog(cluster, request)).map(({ id, text }) => ({ id, text }))),
      readLocales: (request) => ifWatched(request.clusterId, (cluster) => this.readLocales(cluster, request)),
      readCapture: (request) => ifWatched(request.clusterId, (cluster) => captures.read(cluster, request.nodeId)),
      readExposure: ({ clusterId, nodeId }) =>
        ifWatched(clusterId, (cluster) => this.exposureReads.run(nodeId, async () => readExposure(this.parts, cluster, await this.machineOf(cluster, nodeId)))),
      readExtensions: ({ clusterId, nodeId }) =>
        ifWatched(clusterId, async (cluster) => findDriver(this.parts.engines, cluster)?.extensions?.versionsOn(await this.machineOf(cluster, nodeId)) ?? {}),
      readExtensionPackages: ({ clusterId, nodeId }) =>
        ifWatched(clusterId, async (cluster) => {
          const [extensions, machine] = [findDriver(this.parts.engines, cluster)?.extensions, await this.machineOf(cluster, nodeId)];
          return extensions === undefined ? [] : this.packageReads.run(nodeId, () => extensions.packagesOn(machine, cluster.version));
        }),
      readParameters: ({ clusterId, nodeId }) =>
        ifWatched(clusterId, async (cluster) => parameters.read(cluster, nodeId, await this.machineOf(cluster, nodeId))),
      readMachineSize: ({ clusterId, nodeId }) =>
        ifWatched(clusterId, async (cluster) => machineSizeOf(await (await this.machineOf(cluster, nodeId)).metrics())),
      openTerminal: (request) => ifWatched(request.clusterId, (cluster) => this.open(cluster, request)),
      readTerminal: (request) => this.find(request)?.read(request.offset),
      writeTerminal: (request) => this.find(request)?.write(request.text, request.size),
      closeTerminal: (request) => this.find(request)?.end(request.why),
    };
  }

  /** Reads one at a time on each machine, so that readers cannot crowd out the commands of an operation. */
  async readLog(cluster: ExistingCluster, { nodeId, place }: Omit<RequestOf<'readLog'>, 'clusterId'>): Promise<readonly ServiceLogLine[]> {
    if (this.logReads.lengthOf(nodeId) >= LOG_READERS_PER_NODE_MAX) throw new Error('Too many requests are waiting for its log. Try again.');
    const service = findDriver(this.parts.engines, cluster)?.monitor?.service ?? '';
    return this.logReads.run(nodeId, async () => (await this.machineOf(cluster, nodeId)).readServiceLog(service, place));
  }

  /** Callers share a read that is under way, so that they cannot use up the connections that the server reserves for Holdfast. */
  private async readLocales(cluster: ExistingCluster, { nodeId }: RequestOf<'readLocales'>): Promise<readonly DatabaseLocale[]> {
    const [node, locales] = [findNode(cluster, nodeId), findDriver(this.parts.engines, cluster)?.monitor?.locales];
    if (node === undefined || locales === undefined) throw new Error('This worker cannot read its locales.');
    return this.localeReads.run(nodeId, async () => locales(...(await serverAndLogin(this.parts.secrets, cluster, node))));
  }

  private async open(cluster: ExistingCluster, request: RequestOf<'openTerminal'>): Promise<null> {
    const { clusterId, nodeId, terminalId, actor } = request;
    await this.parts.pool.query(`insert into node_health.terminals values ($1, $2, $3, $4, ${LEASE}) on conflict do nothing`, [terminalId, clusterId, nodeId, actor]);
    const machine = await this.machineOf(cluster, nodeId);
    const open = [...this.terminals.values()].filter((other) => other.key.nodeId === nodeId && other.isOpen);
    if (open.length >= TERMINALS_PER_NODE_MAX) throw new Error(`It has ${open.length} open terminals. Close one first; one without a client ends within a minute.`);
    const limits = this.parts.limits ?? TERMINAL_LIMITS;
    const terminal = new Terminal(request, machine, this.startupOf(cluster, nodeId, machine), limits, async (why, error) => {
      if (error !== undefined) this.parts.logger.warn({ err: error, nodeId, terminalId }, 'A terminal has failed.');
      // A client that was cut off can still learn why it has ended.
      setTimeout(() => this.terminals.delete(terminalId), limits.abandonedMs).unref();
      await this.recordEnd(request, why).catch((failure: unknown) => this.parts.logger.warn({ err: failure, nodeId, terminalId, why }, 'The end of a terminal cannot be recorded; retrying in a minute.'));
    });
    this.terminals.set(terminalId, terminal);
    return null;
  }

  /** Returns the script that connects the engine's client to the node's server. Never rejects. */
  private async startupOf(cluster: ExistingCluster, nodeId: string, machine: Machine): Promise<string> {
    const [node, terminal] = [findNode(cluster, nodeId), findDriver(this.parts.engines, cluster)?.terminal];
    if (node === undefined || terminal === undefined) return '';
    const prepare = async (): Promise<string> => {
      const [server, superuser] = await serverAndLogin(this.parts.secrets, cluster, node);
      return terminal({ ...server, machine, engineVersion: node.version ?? cluster.version, isReplica: node.role === 'replica' }, superuser);
    };
    const giveUp = async (): Promise<never> => {
      await delay(STARTUP_MS_MAX, undefined, { ref: false });
      throw new Error(`The machine did not name the server's programs within ${STARTUP_MS_MAX} ms.`);
    };
    return Promise.race([prepare(), giveUp()]).catch((error: unknown) => {
      this.parts.logger.warn({ err: error, nodeId }, 'The database client of a terminal cannot be set up.');
      return WITHOUT_CLIENT;
    });
  }

  private find({ terminalId, nodeId, owner }: TerminalKey): Terminal | undefined {
    const terminal = this.terminals.get(terminalId);
    return terminal?.key.owner === owner && terminal.key.nodeId === nodeId ? terminal : undefined;
  }

  private async machineOf({ provider }: ExistingCluster, nodeId: string): Promise<Machine> {
    const machine = await this.parts.providers[provider]?.get(nodeId);
    if (machine === undefined) throw new Error(`This worker has no adapter for ${provider}.`);
    return machine;
  }
}

export interface TerminalLimits {
  readonly idleMs: number;
  /** How long a terminal waits for a client whose connection was cut. */
  readonly abandonedMs: number;
}

const TERMINAL_LIMITS: TerminalLimits = { idleMs: TERMINAL_IDLE_MS, abandonedMs: 60_000 };
export const TERMINAL_MS_MAX = 12 * 3600_000;
const READ_WAIT_MS = 4_000;
/** The shell is held up while so much of its output is unread. With the pause after each full read, this bounds what a flood costs the worker and the database. */
const UNREAD_CHARACTERS_MAX = 32 * 1024;
const FLOOD_PAUSE_MS = 100;
/** Kept for a client that comes back. */
const KEPT_CHARACTERS = 256 * 1024;
const UNWRITTEN_BYTES_MAX = 1024 * 1024;
const RESIZE_MS_MAX = 10_000;
/** The start-up script holds a password. So it comes first in the input, up to a NUL, and is passed on as descriptor 3: it is no argument or variable. */
const LAUNCH = `IFS= read -r -d '' startup; exec script --quiet --flush --command "$1" /dev/null 3<<<"$startup"`;

/** A shell on a pseudo-terminal of util-linux's `script`. The first line of its output is the name of that device. */
class Terminal {
  private readonly input = new PassThrough();
  private readonly changes = new EventEmitter().setMaxListeners(0);
  private readonly ending = new AbortController();
  private readonly idle: NodeJS.Timeout;
  private readonly abandoned: NodeJS.Timeout;
  private readonly done: Promise<null>;
  private size: TerminalSize;
  private device: string | undefined;
  private kept = '';
  private writtenOffset = 0;
  private readOffset = 0;
  private why: TerminalEnd | undefined;
  private hasEnded = false;

  constructor(
    readonly key: TerminalKey & { readonly size: TerminalSize },
    private readonly machine: Machine,
    startup: Promise<string>,
    limits: TerminalLimits,
    onEnd: (why: TerminalEnd, error: unknown) => Promise<void>,
  ) {
    this.size = key.size;
    this.idle = setTimeout(() => void this.end('idle'), limits.idleMs);
    this.abandoned = setTimeout(() => void this.end('abandoned'), limits.abandonedMs);
    this.done = this.runShell(startup).then(async (error) => {
      [this.idle, this.abandoned].forEach((timer) => clearTimeout(timer));
      this.input.end();
      await onEnd((this.why ??= error === undefined ? 'exited' : 'failed'), error);
      this.hasEnded = true;
      this.changes.emit('change');
      return null;
    });
  }

  get isOpen(): boolean {
    return this.why === undefined;
  }

  /** Leaves out output that is no longer kept. */
  async read(after: number): Promise<TerminalOutput> {
    if (this.isOpen) this.abandoned.refresh();
    if (this.writtenOffset - after >= UNREAD_CHARACTERS_MAX) await delay(FLOOD_PAUSE_MS);
    const deadline = AbortSignal.timeout(READ_WAIT_MS);
    while (this.writtenOffset <= after && !this.hasEnded && !deadline.aborted) await this.changed(deadline);
    const keptOffset = this.writtenOffset - this.kept.length;
    const start = Math.min(this.writtenOffset, Math.max(after, keptOffset));
    const text = this.kept.slice(start - keptOffset, start - keptOffset + UNREAD_CHARACTERS_MAX);
    const offset = start + text.length;
    this.readOffset = Math.max(this.readOffset, offset);
    this.changes.emit('change');
    return { text, offset, ...(this.hasEnded && offset === this.writtenOffset && { ended: this.why }) };
  }

  async write(text: string | undefined, size: TerminalSize | undefined): Promise<null> {
    if (!this.isOpen) return null;
    if (text !== undefined) {
      if (this.input.writableLength > UNWRITTEN_BYTES_MAX) throw new Error('The shell is not reading its input.');
      this.idle.refresh();
      this.input.write(text);
    }
    this.size = size ?? this.size;
    if (size !== undefined && this.device !== undefined) await this.machine.exec({ argv: ['stty', '-F', this.device, 'rows', String(size.rows), 'cols', String(size.columns)], timeoutMs: RESIZE_MS_MAX });
    return null;
  }

  /** Returns when the end is recorded. */
  end(why: TerminalEnd): Promise<null> {
    this.why ??= why;
    this.ending.abort();
    return this.done;
  }

  /** Returns the error, if it has failed. */
  private async runShell(startup: Promise<string>): Promise<unknown> {
    this.input.unshift(Buffer.from(`exec 3<&-\n[ ! -f ~/.bashrc ] || . ~/.bashrc\n${await startup}\0`));
    if (!this.isOpen) return undefined;
    const size = quoteForShell(['rows', String(this.size.rows), 'cols', String(this.size.columns)]);
    try {
      await this.machine.exec({
        argv: ['bash', '--norc', '-c', LAUNCH, 'bash', `tty; stty ${size}; exec bash --rcfile /dev/fd/3`],
        // A history would keep passwords that were typed, and show them to the next person.
        env: { TERM: 'xterm-256color', SHELL: '/bin/bash', HISTFILE: '/dev/null' },
        stdin: this.input,
        timeoutMs: TERMINAL_MS_MAX,
        signal: this.ending.signal,
        onOutput: ({ text }) => this.keep(text),
      });
      return undefined;
    } catch (error) {
      return this.ending.signal.aborted ? undefined : error;
    }
  }

  private async keep(text: string): Promise<void> {
    this.kept = (this.kept + text).slice(-KEPT_CHARACTERS);
    this.writtenOffset += text.length;
    if (this.writtenOffset < KEPT_CHARACTERS) this.device ??= /^(\/dev\/pts\/\d+)\r$/m.exec(this.kept)?.[1];
    this.changes.emit('change');
    while (this.writtenOffset - this.readOffset >= UNREAD_CHARACTERS_MAX && !this.ending.signal.aborted) await this.changed(this.ending.signal);
  }

  private async changed(signal: AbortSignal): Promise<void> {
    await once(this.changes, 'change', { signal }).catch(() => undefined); // Only the signal ends it early.
  }
}
