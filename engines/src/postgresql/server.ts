import { setTimeout as sleep } from 'node:timers/promises';
import type { Command, EngineCredentials, EngineNode, Machine, ServiceSpec } from '@holdfast/domain';
import {
  MIGRATION_SETTINGS, renderHba, renderMainConfig, renderPassfile, renderSharedConfig, SHARED_SETTINGS, sharedSettingsFor, STANDBY_CONFIG,
  withoutOwnedSettings,
} from './configuration.js';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { CERTIFICATE_FILES, isOnLoopback } from '../kit/connection-checks.js';
import { LOG_TAIL_LINES, ServerDidNotStart, WrongNodeState } from '../kit/node-errors.js';
import { OVERLAY } from './extensions/overlay-script.js';
import { ensureOverlay } from './extensions/overlay.js';
import { preloadedFor, settingsFor } from './extensions/settings.js';
import { withKeptSession } from './kept-session.js';
import { type Flavour, LAYOUT, majorOf, pathOn, SERVICE } from './layout.js';
import { type ControlData, parseControlData } from './log-position.js';
import { CANNOT_CONNECT_NOW, errorCode, isConnectionProblem, oneRow, type Session } from './sql.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';

/** The awk program is bound to the file, which services of earlier releases also run. */
export const STARTER_SCRIPT = withArguments(readScript(import.meta.url, 'scripts/start-server.sh'), [readScript(import.meta.url, 'scripts/raise-limits.awk')]);
/** How long a starting server may take to listen. */
const LISTEN_TIMEOUT_MS = 60_000;
/** Each look makes the starting server fork, and shake hands for TLS. */
const START_POLL_MS = 25;
const SHORT_START_MS = 1_000;
const PID_FILE_POLL_MS = 8;
/** Reading the log costs more than a connection: about twice a second is enough. */
const LOOKS_PER_LOG_CHECK = 20;
/** Connections for members of pg_use_reserved_connections, the administrator among them. */
export const RESERVES_CONNECTIONS_SINCE = 16;
export const TOOL_TIMEOUT_MS = 60_000;

/** Loopback addresses for a node on one, else all: nodes, endpoint and workers may be in different subnets. The packet filter enforces the allowlist. */
export const defaultClientNetworks = (node: EngineNode): readonly string[] =>
  node.machine.address.startsWith('127.') || node.machine.address === '::1' ? ['127.0.0.0/8'] : ['all'];

/** The server of one node: its programs, files and service. Knows nothing of replication. */
export class Server {
  /** Programs do not move while this process lives, and asking a machine for them costs a round trip within a switchover. */
  private readonly programs = new Map<string, string>();

  constructor(
    readonly flavour: Flavour,
    readonly copyStallTimeoutMs: number,
  ) {}

  async install(node: EngineNode): Promise<string> {
    const major = String(majorOf(node.engineVersion));
    const { binDirectory } = await node.machine.ensureSoftware(this.flavour.software, major);
    this.programs.set(`${node.machine.id} ${major}`, binDirectory);
    return binDirectory;
  }

  async program(node: EngineNode, name: string): Promise<string> {
    const known = this.programs.get(`${node.machine.id} ${majorOf(node.engineVersion)}`);
    return `${known ?? (await this.install(node))}/${name}`;
  }

  /**
   * Configuration, access rules and passfile. The node keeps its role.
   *
   * @param like the running server whose shared settings are this node's minimum: its upstream, or the node itself
   */
  async writeConfiguration(node: EngineNode, credentials: EngineCredentials, like?: EngineNode): Promise<void> {
    const { machine } = node;
    const [{ diskTotalBytes, diskFreeBytes }, isStandby, shared] = await Promise.all([
      machine.metrics(),
      machine.fileExists(`${LAYOUT.data}/standby.signal`),
      like && sharedSettingsOf(like, credentials),
      this.program(node, 'postgres').then((postgres) => ensureOverlay(node, postgres)),
    ]);
    const config = renderMainConfig({
      memoryBytes: node.memoryBytes,
      tunedFor: node.tunedFor,
      ...{ diskTotalBytes, diskFreeBytes },
      hbaPath: pathOn(node, LAYOUT.hba),
      identPath: pathOn(node, LAYOUT.ident),
      includes: [`${LAYOUT.data}/${LAYOUT.initialConfig}`, LAYOUT.sharedConfig, LAYOUT.upstreamConfig, LAYOUT.standbyConfig, LAYOUT.syncConfig, OVERLAY.config]
        .map((path) => pathOn(node, path)),
      ...(node.authority === undefined ? {} : { identityPath: pathOn(node, CERTIFICATE_FILES.identity) }),
      preloaded: [...this.flavour.preloaded, ...preloadedFor(node)],
      further: {
        ...this.flavour.settings,
        ...settingsFor(node, credentials),
        ...(majorOf(node.engineVersion) >= RESERVES_CONNECTIONS_SINCE ? { reserved_connections: '4' } : {}),
      },
    });
    await Promise.all([
      machine.writeFile(LAYOUT.config, config, { mode: 0o600 }),
      machine.writeFile(LAYOUT.hba, renderHba(credentials, defaultClientNetworks(node), node.onlyEncrypted), { mode: 0o600 }),
      machine.writeFile(LAYOUT.ident, '', { mode: 0o600 }),
      // During a rotation, `alignPassfile` chooses the password.
      credentials.replication.otherPassword === undefined
        ? machine.writeFile(LAYOUT.passfile, renderPassfile(credentials.replication), { mode: 0o600 })
        : this.writeIfMissing(node, LAYOUT.passfile, renderPassfile(credentials.replication)),
      machine.writeFile(LAYOUT.standbyConfig, isStandby ? STANDBY_CONFIG : '', { mode: 0o600 }),
      this.clearAutoConfig(node),
      shared
        ? machine.writeFile(LAYOUT.sharedConfig, renderSharedConfig(shared), { mode: 0o600 })
        : this.writeIfMissing(node, LAYOUT.sharedConfig, renderSharedConfig(sharedSettingsFor(node))),
      // PostgreSQL logs missing include files at every reload. Existing ones define the node's role and are left unchanged.
      ...[LAYOUT.upstreamConfig, LAYOUT.syncConfig].map((path) => this.writeIfMissing(node, path)),
    ]);
  }

  private async writeIfMissing(node: EngineNode, path: string, text = ''): Promise<void> {
    if (!(await node.machine.fileExists(path))) await node.machine.writeFile(path, text, { mode: 0o600 });
  }

  /** ALTER SYSTEM settings override every other file, and are copied with the data directory. */
  async clearAutoConfig(node: EngineNode): Promise<void> {
    const path = `${LAYOUT.data}/postgresql.auto.conf`;
    const text = await readIfThere(node.machine, path);
    if (text === undefined) return;
    if (withoutOwnedSettings(text) === text) return;
    const cleared = withoutOwnedSettings(text, (await node.machine.fileExists(LAYOUT.migration)) ? Object.keys(MIGRATION_SETTINGS) : []);
    if (cleared !== text) await node.machine.writeFile(path, cleared, { mode: 0o600 });
  }

  /**
   * Starts the service when it does not run. Address and port stand in argv, where no file can change them. A running one keeps its definition, which
   * may be that of an older version: a change would restart it.
   */
  async ensureRunning(node: EngineNode): Promise<void> {
    if (await this.isRunning(node)) return;
    await node.machine.writeFile(LAYOUT.starter, STARTER_SCRIPT, { mode: 0o600 });
    const spec: ServiceSpec = {
      name: SERVICE,
      argv: [
        'sh',
        ...[pathOn(node, LAYOUT.starter), await this.program(node, 'pg_controldata'), pathOn(node, '.')],
        await this.program(node, 'postgres'),
        ...['-D', pathOn(node, LAYOUT.data)],
        ...['-c', `config_file=${pathOn(node, LAYOUT.config)}`],
        ...['-c', `listen_addresses=${node.machine.addresses.bind}`],
        ...['-p', String(node.port)],
      ],
      stopSignal: 'SIGINT',
      reloadSignal: 'SIGHUP',
    };
    await node.machine.ensureService(spec);
  }

  /** Starts the server in the role that its files define. Returns when it accepts connections. */
  async start(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    if (!(await node.machine.fileExists(`${LAYOUT.data}/PG_VERSION`))) {
      throw new WrongNodeState(node.name, 'it has no complete data directory.');
    }
    await this.ensureRunning(node);
    if (isOnLoopback(node)) await awaitShortStart(node);
    await this.waitUntilAccepting(node, async () => {
      await withKeptSession(node, credentials.superuser, (session) => session.query('select 1'));
    });
  }

  /**
   * Waits until `probe` succeeds. There is no time limit while the server reports that it is starting up. Fails after a minute if the server
   * does not listen, and immediately if it logs that it cannot follow its upstream.
   */
  async waitUntilAccepting(node: EngineNode, probe: () => Promise<void>): Promise<void> {
    let silentSince = performance.now();
    let looks = 0;
    const failure = async (): Promise<Error> =>
      new ServerDidNotStart(node.name, `the server on ${node.machine.address}:${node.port} did not start.`, await this.logTail(node));
    await waitFor(
      async () => {
        try {
          await probe();
          return true;
        } catch (error) {
          if (!isConnectionProblem(error)) throw error;
          if (errorCode(error) === CANNOT_CONNECT_NOW) silentSince = performance.now();
          if (performance.now() - silentSince > LISTEN_TIMEOUT_MS) throw await failure();
          if (++looks % LOOKS_PER_LOG_CHECK === 0 && (await findRefusal(node)) !== undefined) throw await failure();
          return undefined;
        }
      },
      { ...whileWriting(node.machine, LAYOUT.data), intervalMs: START_POLL_MS, onTimeout: failure },
    );
  }

  /** Like `start`, for callers without a password: pg_isready asks whether the server would let clients in. */
  async waitUntilAcceptingByTool(node: EngineNode): Promise<void> {
    const argv: Command['argv'] = [await this.program(node, 'pg_isready'), ...['-h', node.machine.addresses.bind, '-p', String(node.port), '-t', '3', '-q']];
    await this.waitUntilAccepting(node, async () => {
      const { exitCode } = await node.machine.exec({ argv, timeoutMs: TOOL_TIMEOUT_MS });
      if (exitCode !== 0) throw new NotReady(exitCode === REJECTED ? CANNOT_CONNECT_NOW : 'ECONNREFUSED');
    });
  }

  async isRunning(node: EngineNode): Promise<boolean> {
    return (await node.machine.serviceStatus(SERVICE)).state === 'running';
  }

  /** Stops the server cleanly if possible, otherwise by force; the next start then runs crash recovery. */
  async stopInAnyCase(node: EngineNode, timeoutMs: number): Promise<void> {
    await this.stop(node, { timeoutMs, killAfterTimeout: true });
  }

  /** Also stops a service that is currently down, so that it is not restarted. Does nothing if there is no service. */
  async stop(node: EngineNode, options: Parameters<Machine['stopService']>[1]): Promise<void> {
    const { state } = await node.machine.serviceStatus(SERVICE);
    if (state !== 'absent') await node.machine.stopService(SERVICE, options);
  }

  /** Reads pg_control of a stopped node. */
  async controlData(node: EngineNode): Promise<ControlData> {
    const { stdout } = await node.machine.run({
      argv: [await this.program(node, 'pg_controldata'), '-D', pathOn(node, LAYOUT.data)],
      env: { LC_ALL: 'C' },
      timeoutMs: TOOL_TIMEOUT_MS,
      isShort: true,
    });
    return parseControlData(stdout);
  }

  logTail(node: EngineNode): Promise<string[]> {
    return node.machine.serviceLog(SERVICE, LOG_TAIL_LINES);
  }
}

/** Reads the status in the server's pid file. On this computer, that costs far less than connections which the server refuses. */
const awaitShortStart = async ({ machine }: EngineNode): Promise<void> => {
  for (const end = performance.now() + SHORT_START_MS; performance.now() < end; await sleep(PID_FILE_POLL_MS)) {
    if (/^(?:ready|standby|stopping)/m.test((await readIfThere(machine, `${LAYOUT.data}/postmaster.pid`)) ?? '')) return;
  }
};

const sharedSettingsOf = (node: EngineNode, credentials: EngineCredentials): Promise<Record<string, string>> =>
  withKeptSession(node, credentials.superuser, async (session) => {
    const rows = await session.query<{ name: string; setting: string }>('select name, setting from pg_settings where name = any($1)', [SHARED_SETTINGS]);
    return Object.fromEntries(rows.map(({ name, setting }) => [name, setting]));
  });

/** pg_isready's exit code for a server that is there but does not accept connections yet. */
const REJECTED = 1;

/** The result of pg_isready, with the error code that a connection attempt would have given. */
class NotReady extends Error {
  constructor(readonly code: string) {
    super(`The server does not accept connections: ${code}.`);
  }
}

export const isInRecovery = async (session: Session): Promise<boolean> =>
  (await oneRow<{ replica: boolean }>(session, 'select pg_is_in_recovery() as replica')).replica;

const REFUSAL_LOG_LINES = 200;

/** What a replica logs when it can never follow its upstream. From xlogrecovery.c, walreceiver.c, walsender.c. */
const REFUSALS: readonly RegExp[] = [
  /requested WAL segment \S+ has already been removed/,
  /requested starting point \S+ on timeline \d+ is not in this server's history/,
  /new timeline \d+ forked off current database system timeline \d+ before current recovery point/,
  /highest timeline \d+ of the primary is behind recovery timeline \d+/,
  /requested timeline \d+ is not a child of this server's history/,
  /database system identifier differs between the primary and standby/,
  /can no longer (?:access|get changes from) replication slot/,
];

/** The last line in which the server, since it started, said that it cannot follow; undefined when there is none. */
export const findRefusal = async (node: EngineNode): Promise<string | undefined> => refusalIn(await node.machine.serviceLog(SERVICE, REFUSAL_LOG_LINES));

/** Considers only lines after the most recent server start. */
export const refusalIn = (lines: readonly string[]): string | undefined => {
  const start = lines.findLastIndex((line) => /starting PostgreSQL \d/.test(line));
  return lines.slice(start + 1).findLast((line) => REFUSALS.some((refusal) => refusal.test(line)));
};
