import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AttachedRepository, EngineCredentials, EngineNode, LogArchiving } from '@holdfast/domain';
import { readScript, withArguments } from '@holdfast/infra/scripts';
import { timeOn } from '../../kit/backup-workspace.js';
import { COPY_TIMEOUT_MS } from '../../kit/kept-data.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { WrongNodeState } from '../../kit/node-errors.js';
import { waitFor } from '@holdfast/infra/waiting';
import { backupLogin } from '../accounts.js';
import type { Dialect } from '../dialect.js';
import { editOnMember } from '../group-replication/member-accounts.js';
import { LAYOUT, pathOn, roleOf } from '../layout.js';
import type { Server } from '../server.js';
import { withSession } from '../session.js';
import { condense } from './archive-runs.js';
import { FIRST_GROUP_TIMELINE, isOfGroup, obsolete, parseArchive, restorableUntil } from './archive.js';
import { GROUP_LOG, VIEW_TABLES } from './group-log.js';

/** Name of the service, and of its folder in the machine's data directory. */
const ARCHIVER = 'binlog-archiver';
const FILES = {
  script: `${ARCHIVER}/archive.sh`,
  login: `${ARCHIVER}/client.cnf`,
  /** Why the last round failed; absent after one that succeeded. */
  problem: `${ARCHIVER}/problem`,
  /** The oldest binary log that was not archived after the last successful round. */
  pending: `${ARCHIVER}/pending`,
  /** Holds the time when this primary, or this member's archiver, began to archive. */
  began: `${ARCHIVER}/began`,
  /** A primary's timeline and promotions, until it has stored the end of its log. Outlasts a reboot, but not a new copy, whose log has another history. */
  timeline: `${LAYOUT.data}/holdfast-timeline`,
  /** A file with this prefix requests a round, and is removed when the round has ended. */
  request: `${ARCHIVER}/flush-`,
} as const;
export const ROUND_SECONDS = 45;
const LAG_MS_MAX = 110_000;
const TOOL_TIMEOUT_MS = 60_000;
const POLL_MS = 200;

const AWK_PROGRAMS = ['count-gtids', 'furthest-archived'].map((name) => readScript(import.meta.url, `scripts/${name}.awk`));
/** The service of an earlier release may start this file, and passes only the remaining arguments. */
const SCRIPT = withArguments(readScript(import.meta.url, 'scripts/archive.sh'), [String(ROUND_SECONDS), ...AWK_PROGRAMS]);

/** Options for a local client of the node's server. The socket path is relative, because it is limited to 107 bytes. */
export const renderClientOptions = ({ socketOptions }: Dialect, credentials: EngineCredentials): string => {
  const { user, password } = backupLogin(credentials);
  return `[client]\nprotocol=socket\nsocket=${LAYOUT.data}/server.sock\nuser=${user}\npassword=${password}\n${socketOptions.map((option) => `${option}\n`).join('')}`;
};

/** Gives an archiver, if the node has one, the present password for its next round. */
export const renewArchiverLogin = async (dialect: Dialect, { machine }: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const [version] = (await readIfThere(machine, FILES.login))?.split('[client]') ?? [];
  if (version !== undefined) await machine.writeFile(FILES.login, version + renderClientOptions(dialect, credentials), { mode: 0o600 });
};

/** Copies closed binary logs as files. It is no replication client, so no commit waits for it. */
export class BinlogArchiving implements LogArchiving {
  readonly restorableUntil = restorableUntil;
  readonly obsolete = obsolete;
  readonly condense = condense;

  constructor(protected readonly server: Server) {}

  async start(node: EngineNode, credentials: EngineCredentials, repository: AttachedRepository): Promise<void> {
    const { machine } = node;
    const { dialect } = this.server;
    const version = createHash('sha256').update(SCRIPT).digest('hex');
    const options = `# ${version}\n${renderClientOptions(dialect, credentials)}`;
    if ((await readIfThere(machine, FILES.login)) !== options) {
      await this.grantRights(node, credentials);
      await machine.run({ argv: ['mkdir', '-p', '-m', '700', ARCHIVER], timeoutMs: TOOL_TIMEOUT_MS });
      await machine.writeFile(FILES.script, SCRIPT, { mode: 0o600 });
      await machine.writeFile(FILES.login, options, { mode: 0o600 });
    }
    // With the version in its definition, the service is restarted when the script has changed.
    const argv = ['sh', pathOn(node, FILES.script), await this.server.program(node, dialect.clientProgram), repository.program, ...this.argumentsFor(node, version)] as const;
    await machine.ensureService({ name: ARCHIVER, argv, stopSignal: 'SIGTERM' });
  }

  async stop({ machine }: EngineNode): Promise<void> {
    await machine.removeService(ARCHIVER);
    for (const path of [FILES.timeline, ARCHIVER]) await machine.removePath(path);
  }

  async flush(primary: EngineNode, _credentials: EngineCredentials | undefined, signal: AbortSignal): Promise<void> {
    const { machine, name } = primary;
    const requireArchiving = async (): Promise<void> => {
      if (!(await isRunning(primary))) throw new WrongNodeState(name, 'its binary log is not being archived.');
      if ((await roleOf(primary))?.role === 'replica') throw new WrongNodeState(name, 'it is not the primary.');
    };
    await requireArchiving();
    const request = `${FILES.request}${randomUUID()}`;
    await machine.run({ argv: ['touch', request], timeoutMs: TOOL_TIMEOUT_MS });
    const look = async (): Promise<true | undefined> => {
      const isOpen = await machine.fileExists(request);
      await requireArchiving();
      return isOpen ? undefined : true;
    };
    await waitFor(look, { timeoutMs: COPY_TIMEOUT_MS, intervalMs: POLL_MS, signal, onTimeout: () => new WrongNodeState(name, 'its binary log was not archived in time.') });
    const problem = await lastProblem(primary);
    if (problem !== undefined) throw new WrongNodeState(name, `its binary log could not be archived: ${problem}`);
  }

  async awaitRest(node: EngineNode, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    for (const deadline = performance.now() + timeoutMs; await node.machine.fileExists(FILES.timeline); await sleep(1_000, undefined, { signal })) {
      if (performance.now() > deadline || !(await isRunning(node)) || !(await this.server.isRunning(node))) return false;
    }
    return true;
  }

  async findProblem(primary: EngineNode, _credentials: EngineCredentials, archived: readonly string[]): Promise<string | undefined> {
    const { machine, name } = primary;
    if (!(await isRunning(primary))) return `The archiver on ${name} is not running.`;
    const problem = await lastProblem(primary);
    if (problem !== undefined) return `${name} cannot archive its binary log: ${problem}`;
    const now = await timeOn(primary);
    return this.findLag(primary, archived, now, Number(await readIfThere(machine, FILES.began)));
  }

  protected async findLag(primary: EngineNode, archived: readonly string[], now: number, began: number): Promise<string | undefined> {
    const timeline = (await roleOf(primary))?.promotedAt ?? 0;
    const lagMs = now - (parseArchive(archived).segments.findLast((segment) => segment.timeline === timeline)?.timeMs ?? (began || timeline || now));
    return lagMs > LAG_MS_MAX ? `The archived binary log of ${primary.name} is ${Math.round(lagMs / 1000)} seconds behind.` : undefined;
  }

  protected argumentsFor(_node: EngineNode, version: string): string[] {
    return [this.server.dialect.position, version];
  }

  /** A MySQL server started by an earlier Holdfast version lacks the archiver's privileges until it restarts. */
  protected grantRights(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    const { dialect } = this.server;
    const { user } = backupLogin(credentials);
    return withSession(dialect, node, credentials.superuser, async (session) => {
      if ((await session.query("SELECT 1 FROM mysql.user WHERE User = ? AND Reload_priv = 'Y'", [user])).length > 0) return;
      await dialect.editAccounts(session, async () => void (await session.query(`GRANT ${dialect.copyRights} ON *.* TO ?@'%'`, [user])));
    });
  }
}

/** Runs on every member of a group, and the members agree through the repository on whose turn it is. A flush makes it this member's, if its log leaves no gap. */
export class GroupArchiving extends BinlogArchiving {
  /** The other members have the same log, unless they were all copied in the last minutes. */
  override async awaitRest(node: EngineNode, timeoutMs: number, signal: AbortSignal): Promise<boolean> {
    if (!(await isRunning(node)) || !(await node.machine.fileExists(FILES.pending))) return true;
    const timeout = AbortSignal.timeout(timeoutMs);
    try {
      await this.flush(node, undefined, AbortSignal.any([signal, timeout]));
      return true;
    } catch (error) {
      if (error instanceof WrongNodeState || timeout.aborted) return false;
      throw error;
    }
  }

  /** Another member notices within a round that the one which archived is lost. */
  protected override async findLag(_member: EngineNode, archived: readonly string[], now: number, began: number): Promise<string | undefined> {
    const newest = parseArchive(archived).segments.reduce((most, { timeline, timeMs }) => (isOfGroup(timeline) ? Math.max(most, timeMs) : most), 0);
    const lagMs = now - (newest || began || now);
    return lagMs > LAG_MS_MAX + ROUND_SECONDS * 1000 ? `The archived binary log of the group is ${Math.round(lagMs / 1000)} seconds behind.` : undefined;
  }

  protected override argumentsFor({ name }: EngineNode, version: string): string[] {
    const { software } = this.server.dialect;
    const { catchUp, view } = GROUP_LOG[software];
    return [catchUp.join('; '), version, software, name, String(FIRST_GROUP_TIMELINE), view.replaceAll(/\s+/g, ' ')];
  }

  protected override async grantRights(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    const { dialect } = this.server;
    if (dialect.software !== 'mysql') return;
    const grants = [`${dialect.copyRights} ON *.*`, ...VIEW_TABLES.map((table) => `SELECT ON ${table}`)];
    await withSession(dialect, node, credentials.superuser, (session) =>
      editOnMember(session, async () => {
        for (const grant of grants) await session.query(`GRANT ${grant} TO ?@'%'`, [backupLogin(credentials).user]);
      }),
    );
  }
}

const isRunning = async ({ machine }: EngineNode): Promise<boolean> => (await machine.serviceStatus(ARCHIVER)).state === 'running';

const lastProblem = async ({ machine }: EngineNode): Promise<string | undefined> => {
  const text = await readIfThere(machine, FILES.problem);
  return text === undefined ? undefined : text.trim().split('\n').slice(-3).join(' ') || 'The server is unreachable.';
};

/** The oldest file that a working archiver still needs. One that fails, or is five minutes behind, holds nothing back: a gap is better than a full disk. */
export const firstUnarchived = async ({ machine }: EngineNode): Promise<string | undefined> => {
  const script = `[ ! -e ${FILES.pending} ] || [ -e ${FILES.problem} ] || find ${FILES.pending} -mmin -5 -exec cat {} +`;
  return (await machine.run({ argv: ['sh', '-c', script], timeoutMs: TOOL_TIMEOUT_MS })).stdout.trim() || undefined;
};
