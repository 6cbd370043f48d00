import {
  CommandFailed, type EngineCredentials, type EngineNode, type MemberHealth, type NodeProbe, type ServerAddress,
} from '@holdfast/domain';
import { GALERA_CHECK } from '../spec/checks.js';
import { readIfThere } from '@holdfast/infra/machine-files';
import { KeptProbe } from '../../kit/kept-probe.js';
import { asUnreachable, ServerDidNotStart, StopTimedOut, WrongNodeState } from '../../kit/node-errors.js';
import { runWhileWriting, waitFor, whileWriting } from '@holdfast/infra/waiting';
import { renderAccounts, renderCheckAccount } from '../accounts.js';
import { checkIdentifiedBy } from '../check-account.js';
import { LAYOUT, pathOn, pathsOf, SERVICE } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { endClients } from '../primary.js';
import { Server } from '../server.js';
import { withSession, type Session } from '../session.js';
import { AFTER_SLOW_STOP, shutDown, timeSince } from '../shutdown.js';
import { PROBE_LIMITS } from '../state.js';
import { GROUP_LAYOUT, MEMBER_STARTER, membershipOf, renderMember, type Membership } from './configuration.js';

const TOOL_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** How often to check whether the server has exited. Each check is a round trip to the machine. */
const STARTS_POLL_MS = 1_000;
/** Limit on server starts before a member is synced. Each start may spend half a minute searching for the group. */
const STARTS_MAX = 4;
/** Where Debian's package has Galera's library; with unpacked programs it lies beside them. */
const SYSTEM_LIBRARY = '/usr/lib/galera/libgalera_smm.so';

const SYSTEM_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** The driver's accounts and the health check account, which needs no privilege to read the server status. */
export const renderMemberAccounts = (credentials: EngineCredentials): string =>
  `${renderAccounts(MARIADB, credentials)}${renderCheckAccount(GALERA_CHECK, checkIdentifiedBy(MARIADB, credentials))}`;

/** The server of one member: its programs, files and service. */
export class MemberServer {
  readonly programs = new Server(MARIADB);

  /** Writes the membership, then the configuration derived from it. Takes effect at the next start. */
  async save(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    const { machine } = node;
    const library = await this.library(node);
    const config = renderMember({
      ...node, address: machine.addresses.bind, announced: machine.addresses.peers,
      paths: pathsOf(node), encrypts: node.authority !== undefined, membership, library,
      transferPath: pathOn(node, GROUP_LAYOUT.transfer), credentials,
    });
    await machine.writeFile(GROUP_LAYOUT.members, JSON.stringify(membership), { mode: 0o600 });
    await machine.writeFile(LAYOUT.config, config, { mode: 0o600 });
  }

  private async library(node: EngineNode): Promise<string> {
    const unpacked = await this.programs.program(node, 'libgalera_smm.so');
    return (await node.machine.fileExists(unpacked)) ? unpacked : SYSTEM_LIBRARY;
  }

  /** Starts the server without waiting: it may need a full state transfer first. */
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

  /** Returns when the member accepts writes. Stops a server that keeps exiting, so that it does not request transfers forever. */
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
          throw new ServerDidNotStart(node.name, `it did not sync with its group after ${STARTS_MAX} starts, and is now stopped.`, logTail);
        }
        return undefined;
      },
      {
        ...whileWriting(node.machine, LAYOUT.data),
        intervalMs: POLL_MS,
        ...(signal ? { signal } : {}),
        onTimeout: async () => new ServerDidNotStart(node.name, 'it did not sync with its group.', await this.programs.logTail(node)),
      },
    );
  }

  /** Shuts a full member down cleanly. A server that is unreachable or has no quorum is stopped, by force if necessary. */
  async stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void> {
    const { machine } = node;
    if ((await machine.serviceStatus(SERVICE)).state === 'absent') return;
    const seen = await memberHealth(node, credentials);
    if (!seen.reachable || !seen.hasQuorum) return this.programs.stopInAnyCase(node);
    // A shutdown would block clients for seconds. Disconnecting them first lets them move to another member.
    await withSession(MARIADB, node, credentials.superuser, (session) => endClients(session, credentials));
    const startedAt = performance.now();
    try {
      await shutDown(machine, timeoutMs, patience, signal);
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error;
      const problem = `it did not stop in ${timeSince(startedAt)}. It restarts automatically once it stops. ${AFTER_SLOW_STOP}`;
      throw new StopTimedOut(node.name, problem, await this.programs.logTail(node));
    }
  }
}

const NO_HISTORY = '00000000-0000-0000-0000-000000000000';

/** The position of a stopped member: its group's state UUID, and the sequence number of its last transaction. */
export interface SavedState {
  readonly history: string;
  readonly number: number;
}

/** `uuid:seqno`, as the servers print it. */
export const renderPosition = ({ history, number }: SavedState): string => `${history}:${number}`;

/** Parses grastate.dat. The number is -1 if the server is running or was not shut down cleanly. */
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

/** Reads grastate.dat. Returns undefined if the member's data is missing or incomplete. */
export const notedState = async ({ machine }: EngineNode): Promise<SavedState | undefined> => {
  const text = await readIfThere(machine, GROUP_LAYOUT.state);
  const noted = text === undefined ? undefined : parseState(text);
  return noted?.history === NO_HISTORY ? undefined : noted;
};

/** Returns a stopped member's position; undefined if its data is missing or incomplete. Throws WrongNodeState if recovery finds no position. */
export const savedState = async (server: Server, node: EngineNode): Promise<SavedState | undefined> => {
  const { machine } = node;
  const noted = await notedState(node);
  // A member prepared to bootstrap a new history has complete data but no grastate.dat.
  if (noted === undefined && (await membershipOf(node))?.begins !== true) return undefined;
  if (noted !== undefined && noted.number >= 0) return noted;
  const argv = [await server.program(node, 'mariadbd'), `--defaults-file=${pathOn(node, LAYOUT.config)}`, '--wsrep-recover'] as const;
  const { stdout, stderr } = await runWhileWriting(machine, LAYOUT.data, { argv });
  const recovered = parseRecovered(`${stdout}\n${stderr}`);
  if (recovered === undefined) {
    throw new WrongNodeState(node.name, `its last committed position could not be recovered: ${stderr.trim().split('\n').at(-1) ?? ''}`);
  }
  return recovered.history === NO_HISTORY ? undefined : recovered;
};

/** Sets safe_to_bootstrap. Without it, Galera bootstraps only from the member that left last. */
export const allowToBegin = async ({ machine }: EngineNode): Promise<void> => {
  if (!(await machine.fileExists(GROUP_LAYOUT.state))) return;
  const note = await machine.readFile(GROUP_LAYOUT.state);
  await machine.writeFile(GROUP_LAYOUT.state, note.replace(/^safe_to_bootstrap: *0$/m, 'safe_to_bootstrap: 1'), { mode: 0o600 });
};

/**
 * Makes this member bootstrap a new history. Otherwise a member that was left out could appear to be merely behind, and keep writes
 * that the others do not have.
 */
export const forgetHistory = ({ machine }: EngineNode): Promise<void> => machine.removePath(GROUP_LAYOUT.state);

/** A probe runs each second for each node: it must not hang on one that is frozen. */
const PROBE = { timeoutMs: 2_000 };

/** Returns the member's own view of its state. An unreachable member, such as one receiving a state transfer, is not an error. */
export const memberHealth = async (node: EngineNode, credentials: EngineCredentials): Promise<MemberHealth> =>
  withSession(MARIADB, node, credentials.superuser, lookAt, PROBE).catch(asUnreachable);

export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<MemberHealth> =>
  new KeptProbe((work) => withSession(MARIADB, node, superuser, work, PROBE_LIMITS), lookAt, { server: node });

/** https://mariadb.com/kb/en/galera-cluster-status-variables/ */
export type GaleraStatus = Readonly<Record<string, string>>;

/** SHOW STATUS works even when the server rejects all other reads. */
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

/** Reads the server's own table of members. Without quorum, it shows the last known membership. */
const namesOf = async (session: Session): Promise<string[]> => {
  await session.query('SET SESSION wsrep_dirty_reads = ON');
  const rows = await session.query('SELECT node_name AS name FROM mysql.wsrep_cluster_members');
  return rows.map((row) => row['name'] ?? '').sort();
};

type Serving = Extract<MemberHealth, { reachable: true }>;

/** Numbers of wsrep_local_state (https://galeracluster.com/library/documentation/node-states.html). */
const STATES: Readonly<Record<string, Serving['state']>> = { '1': 'joining', '2': 'donor', '3': 'joining', '4': 'synced' };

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

/** Flow control pauses below this fraction of the time are normal under load. */
const PAUSED_TOLD_FROM = 0.05;

/** The server's state text, and the fraction of time since its start that flow control paused writes. */
const detailIn = (status: GaleraStatus): string => {
  const paused = Number(status['wsrep_flow_control_paused'] ?? 0);
  const words = `${status['wsrep_local_state_comment'] ?? 'unknown'}, ${status['wsrep_cluster_status'] ?? 'unknown'}`;
  return paused < PAUSED_TOLD_FROM ? words : `${words}; writes waited for the slowest member ${Math.round(paused * 100)} % of the time`;
};
