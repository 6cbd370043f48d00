import { CommandFailed, GALERA_CHECK, PROBE_TIMEOUT_MS, type EngineCredentials, type EngineNode, type MemberHealth, type NodeProbe, type ServerAddress } from '@holdfast/domain';
import { readIfThere } from '../../../engine-support/kept-data.js';
import { KeptProbe } from '../../../engine-support/kept-probe.js';
import { NodeNotAnswering, ServerDidNotStart, StopTimedOut, WrongNodeState } from '../../../engine-support/node-errors.js';
import { runWhileWriting, waitFor, whileWriting } from '../../../engine-support/waiting.js';
import { renderAccounts, renderCheckAccount } from '../accounts.js';
import { LAYOUT, pathOn, pathsOf, SERVICE } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { endClients } from '../primary.js';
import { Server } from '../server.js';
import { withSession, type Session } from '../session.js';
import { GROUP_LAYOUT, MEMBER_STARTER, membershipOf, renderMember, type Membership } from './configuration.js';

const TOOL_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** Whether it ended meanwhile is asked of the machine, which may be far away. */
const STARTS_POLL_MS = 1_000;
/** One that ends so often before it is in sync will not get there. Each end may be half a minute of looking for the group. */
const STARTS_MAX = 4;
/** Where Debian's package has Galera's library; with unpacked programs it lies beside them. */
const SYSTEM_LIBRARY = '/usr/lib/galera/libgalera_smm.so';

const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** The driver's accounts, and the one that endpoints ask with, who needs no right to read what a server says of itself. */
export const renderMemberAccounts = (credentials: EngineCredentials): string =>
  `${renderAccounts(MARIADB, credentials)}${renderCheckAccount(GALERA_CHECK, MARIADB.noPassword)}`;

/** The server of one member: its programs, files and service. */
export class MemberServer {
  readonly programs = new Server(MARIADB);

  /** Who belongs to the group, then what follows from it: whenever the server starts from here on, it joins them. */
  async save(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    const { machine, name, port, memoryBytes } = node;
    const library = await this.library(node);
    const config = renderMember({ name, address: machine.address, port, memoryBytes, paths: pathsOf(node), encrypts: node.authority !== undefined, membership, library, transferPath: pathOn(node, GROUP_LAYOUT.transfer), credentials });
    await machine.writeFile(GROUP_LAYOUT.members, JSON.stringify(membership), { mode: 0o600 });
    await machine.writeFile(LAYOUT.config, config, { mode: 0o600 });
  }

  private async library(node: EngineNode): Promise<string> {
    const unpacked = await this.programs.program(node, 'libgalera_smm.so');
    return (await node.machine.fileExists(unpacked)) ? unpacked : SYSTEM_LIBRARY;
  }

  /** Starts it as its files say. Answers at once: it may have to get all of its data first. */
  async launch(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    const { machine } = node;
    const folders = [LAYOUT.data, GROUP_LAYOUT.transfer].map((path) => pathOn(node, path));
    await machine.run({ argv: ['mkdir', '-p', '-m', '700', ...folders], timeoutMs: TOOL_TIMEOUT_MS });
    await machine.writeFile(LAYOUT.accounts, renderMemberAccounts(credentials), { mode: 0o600 });
    await machine.writeFile(GROUP_LAYOUT.starter, MEMBER_STARTER, { mode: 0o600 });
    const server = await this.programs.program(node, 'mariadbd');
    const argv = ['sh', pathOn(node, GROUP_LAYOUT.starter), server, pathOn(node, LAYOUT.config), pathOn(node, GROUP_LAYOUT.state)] as const;
    // The scripts of a state transfer look for programs by their names, and leave files behind when they are killed.
    const folder = server.slice(0, server.lastIndexOf('/'));
    await machine.ensureService({ name: SERVICE, argv: [...argv], env: { PATH: `${folder}:${SYSTEM_PATH}`, TMPDIR: pathOn(node, GROUP_LAYOUT.transfer) }, stopSignal: 'SIGTERM' });
  }

  /** Answers when the member takes writes. One that ends again and again is stopped, so that it does not ask the others for ever. */
  async waitUntilSynced(node: EngineNode, credentials: EngineCredentials, signal?: AbortSignal): Promise<void> {
    const starts = new Set<number>();
    let countedAt = -Infinity;
    await waitFor(
      async () => {
        const seen = await memberHealth(node, credentials);
        if (seen.reachable && seen.writable) return true;
        if (performance.now() - countedAt < STARTS_POLL_MS) return undefined;
        countedAt = performance.now();
        const { pid } = await node.machine.serviceStatus(SERVICE);
        if (pid !== undefined) starts.add(pid);
        if (starts.size > STARTS_MAX) {
          const logTail = await this.programs.logTail(node);
          await this.programs.stopInAnyCase(node);
          throw new ServerDidNotStart(node.name, `it was started ${STARTS_MAX} times and did not get in sync with its group; it is stopped.`, logTail);
        }
        return undefined;
      },
      {
        ...whileWriting(node.machine, LAYOUT.data),
        intervalMs: POLL_MS,
        ...(signal ? { signal } : {}),
        onTimeout: async () => new ServerDidNotStart(node.name, 'it did not get in sync with its group.', await this.programs.logTail(node)),
      },
    );
  }

  /** A full member says goodbye; one that never got there is ended: nobody misses it. */
  async stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    const { machine } = node;
    if ((await machine.serviceStatus(SERVICE)).state === 'absent') return;
    const seen = await memberHealth(node, credentials);
    if (!seen.reachable || !seen.hasQuorum) return this.programs.stopInAnyCase(node);
    // A stop lets them wait for seconds; ended at once they go on with another member.
    await withSession(MARIADB, node, credentials.superuser, (session) => endClients(session, credentials));
    try {
      await machine.stopService(SERVICE, { timeoutMs, killAfterTimeout: false });
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      throw new StopTimedOut(node.name, `it did not stop in ${timeoutMs} ms. Once it has, its machine starts it again.`, await this.programs.logTail(node));
    }
  }
}

const NO_HISTORY = '00000000-0000-0000-0000-000000000000';

/** How far a stopped member came: the group's history that it belongs to, and the number of its last transaction. */
export interface SavedState {
  readonly history: string;
  readonly number: number;
}

/** `uuid:seqno`, as the servers tell it. */
export const renderPosition = ({ history, number }: SavedState): string => `${history}:${number}`;

/** The lines of Galera's note. A number of -1: the server was not stopped in good order, or runs. */
export const parseState = (text: string): SavedState | undefined => {
  const history = /^uuid: *([0-9a-f-]+)$/m.exec(text)?.[1];
  const number = /^seqno: *(-?\d+)$/m.exec(text)?.[1];
  return history === undefined || number === undefined ? undefined : { history, number: Number(number) };
};

/** The position in what `--wsrep-recover` prints, such as `[Note] WSREP: Recovered position: 4a0b…:27,0-1-2`. */
export const parseRecovered = (output: string): SavedState | undefined => {
  const found = [...output.matchAll(/Recovered position:? *([0-9a-f-]{36}):(-?\d+)/g)].at(-1);
  return found === undefined ? undefined : { history: found[1] ?? '', number: Number(found[2]) };
};

/** As the member has noted it; undefined of one that has no data, or not all of it. */
export const notedState = async ({ machine }: EngineNode): Promise<SavedState | undefined> => {
  const text = await readIfThere(machine, GROUP_LAYOUT.state);
  const noted = text === undefined ? undefined : parseState(text);
  return noted?.history === NO_HISTORY ? undefined : noted;
};

/** Of a stopped member; undefined of one that has no data, or not all of it. Throws WrongNodeState where the server cannot tell. */
export const savedState = async (server: Server, node: EngineNode): Promise<SavedState | undefined> => {
  const { machine } = node;
  const noted = await notedState(node);
  // One that was to begin with a new history has no note, and all of its data.
  if (noted === undefined && (await membershipOf(node))?.begins !== true) return undefined;
  if (noted !== undefined && noted.number >= 0) return noted;
  const argv = [await server.program(node, 'mariadbd'), `--defaults-file=${pathOn(node, LAYOUT.config)}`, '--wsrep-recover'] as const;
  const { stdout, stderr } = await runWhileWriting(machine, LAYOUT.data, { argv });
  const recovered = parseRecovered(`${stdout}\n${stderr}`);
  if (recovered === undefined) throw new WrongNodeState(node.name, `it does not tell how far its data came: ${stderr.trim().split('\n').at(-1) ?? ''}`);
  return recovered.history === NO_HISTORY ? undefined : recovered;
};

/** Galera refuses to begin a group with a member that was not the last to leave, unless its note says that somebody has compared them all. */
export const allowToBegin = async ({ machine }: EngineNode): Promise<void> => {
  if (!(await machine.fileExists(GROUP_LAYOUT.state))) return;
  const note = await machine.readFile(GROUP_LAYOUT.state);
  await machine.writeFile(GROUP_LAYOUT.state, note.replace(/^safe_to_bootstrap: *0$/m, 'safe_to_bootstrap: 1'), { mode: 0o600 });
};

/**
 * The group that this member begins has a history of its own, numbers included: a member that was left behind could else be taken for one
 * that only lacks the newest writes, and keep those that the others do not have.
 */
export const forgetHistory = ({ machine }: EngineNode): Promise<void> => machine.removePath(GROUP_LAYOUT.state);

/** A probe runs each second for each node: it must not hang on one that is frozen. */
const PROBE = { timeoutMs: 2_000 };

/** What a member says of itself. One that gets its data yet lets nobody in, and counts as not reachable. A member that cannot be asked is not an error. */
export const memberHealth = async (node: EngineNode, credentials: EngineCredentials): Promise<MemberHealth> => {
  try {
    return await withSession(MARIADB, node, credentials.superuser, lookAt, PROBE);
  } catch (error) {
    if (!(error instanceof NodeNotAnswering)) throw error;
    return { reachable: false, problem: error.message };
  }
};

export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<MemberHealth> =>
  new KeptProbe((work) => withSession(MARIADB, node, superuser, work, { timeoutMs: PROBE_TIMEOUT_MS }), lookAt);

/** https://mariadb.com/kb/en/galera-cluster-status-variables/ */
export type GaleraStatus = Readonly<Record<string, string>>;

/** Status is told also where nothing else may be read. */
export const readStatus = async (session: Session): Promise<GaleraStatus> => {
  const rows = await session.query("SHOW GLOBAL STATUS LIKE 'wsrep\\_%'");
  return Object.fromEntries(rows.map((row) => [row['Variable_name'] ?? '', row['Value'] ?? '']));
};

const lookAt = async (session: Session): Promise<MemberHealth> => {
  const status = await readStatus(session);
  const [version] = await session.query('SELECT VERSION() AS version');
  const members = await namesOf(session);
  return { ...healthIn(status), members, serverVersion: version?.['version'] ?? 'unknown' };
};

/** Kept by the server itself, one row for each member. Where there is no majority it is that of before. */
const namesOf = async (session: Session): Promise<string[]> => {
  await session.query('SET SESSION wsrep_dirty_reads = ON');
  const rows = await session.query('SELECT node_name AS name FROM mysql.wsrep_cluster_members');
  return rows.map((row) => row['name'] ?? '').sort();
};

type Serving = Extract<MemberHealth, { reachable: true }>;

/** Numbers of wsrep_local_state (https://galeracluster.com/library/documentation/node-states.html). */
const STATES: Readonly<Record<string, Serving['state']>> = { '1': 'joining', '2': 'donor', '3': 'joining', '4': 'synced' };

/** What follows from a server's status. */
export const healthIn = (status: GaleraStatus): Omit<Serving, 'members' | 'serverVersion'> => {
  const connected = status['wsrep_connected'] === 'ON';
  const hasQuorum = connected && status['wsrep_cluster_status'] === 'Primary';
  const state = stateIn(status, connected, hasQuorum);
  return {
    reachable: true,
    writable: hasQuorum && status['wsrep_ready'] === 'ON' && (state === 'synced' || state === 'donor'),
    state,
    detail: detailIn(status),
    groupSize: connected ? Number(status['wsrep_cluster_size'] ?? 0) : 0,
    hasQuorum,
    position: `${status['wsrep_cluster_state_uuid'] ?? ''}:${status['wsrep_last_committed'] ?? ''}`,
  };
};

const stateIn = (status: GaleraStatus, connected: boolean, hasQuorum: boolean): Serving['state'] => {
  if (!connected) return 'outside';
  if (!hasQuorum) return 'no-quorum';
  return STATES[status['wsrep_local_state'] ?? ''] ?? 'error';
};

/** Shares of time below this are usual under load. */
const PAUSED_TOLD_FROM = 0.05;

/** The server's own words, and how much of the time since its start the slowest member held all others back. */
const detailIn = (status: GaleraStatus): string => {
  const paused = Number(status['wsrep_flow_control_paused'] ?? 0);
  const words = `${status['wsrep_local_state_comment'] ?? 'unknown'}, ${status['wsrep_cluster_status'] ?? 'unknown'}`;
  return paused < PAUSED_TOLD_FROM ? words : `${words}; writes waited for the slowest member ${Math.round(paused * 100)} % of the time`;
};
