import { CommandFailed, type EngineCredentials, type EngineNode, type MemberHealth, type NodeProbe, type ServerAddress } from '@holdfast/domain';
import { KeptProbe } from '../../kit/kept-probe.js';
import { asUnreachable, ServerDidNotStart, StopTimedOut } from '../../kit/node-errors.js';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';
import { LAYOUT, pathOn, pathsOf, SERVICE } from '../layout.js';
import { MYSQL } from '../mysql.dialect.js';
import { endClients } from '../primary.js';
import { Server } from '../server.js';
import { errorCode, isConnectionProblem, withSession, type Row, type Session } from '../session.js';
import { AFTER_SLOW_STOP, shutDown, timeSince } from '../shutdown.js';
import { PROBE_LIMITS } from '../state.js';
import {
  admittedBy, donorChecks, groupName, memberAccountsOf, MEMBERS_FILE, membershipOf, membershipSettings, renderMember, renderMemberAccounts,
  type Membership, type Peer,
} from './configuration.js';
import { LastingCuts } from './cut-links.js';
import { admitOnly } from './member-accounts.js';

/** Startup fails if the server keeps exiting for this long. */
const GONE_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
/** START GROUP_REPLICATION returns when the member is admitted, or fails after a minute. */
const JOIN_STATEMENT_MS = 5 * 60_000;
/** The replication channel that applies the group's transactions. */
export const APPLIER_CHANNEL = 'group_replication_applier';
/** Added to the server's own statement timeout, so that the server reports the error first. */
const ANSWER_MS = 5_000;

/** The server of one member: its programs, files, service, and its part in the group. */
export class MemberServer {
  readonly programs = new Server(MYSQL);

  /** Writes the membership, then the configuration derived from it. Takes effect at the next start. */
  async save(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    const { machine } = node;
    await machine.writeFile(MEMBERS_FILE, JSON.stringify(membership), { mode: 0o600 });
    const { bind: address, peers: announced } = machine.addresses;
    const source = { ...node, address, announced, paths: pathsOf(node), encrypts: node.authority !== undefined };
    await machine.writeFile(LAYOUT.config, renderMember({ ...source, verifiesDonors: node.onlyEncrypted === true, membership, credentials }), { mode: 0o600 });
    if (membership.logsIn) await machine.writeFile(LAYOUT.accounts, renderMemberAccounts(credentials, node.name, membership), { mode: 0o600 });
  }

  /** Starts the server. Returns when it accepts connections, whether or not it has joined. */
  async launch(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    const { machine } = node;
    await machine.writeFile(LAYOUT.accounts, await memberAccountsOf(credentials, node), { mode: 0o600 });
    await machine.ensureService({ name: SERVICE, argv: [await this.programs.program(node, 'mysqld'), `--defaults-file=${pathOn(node, LAYOUT.config)}`], stopSignal: 'SIGTERM' });
    const failure = async (): Promise<Error> => new ServerDidNotStart(node.name, 'it is not accepting connections.', await this.programs.logTail(node));
    let runningAt = performance.now();
    await waitFor(
      async () => {
        if ((await memberHealth(node, credentials)).reachable) return true;
        if (await this.programs.isRunning(node)) runningAt = performance.now();
        if (performance.now() - runningAt > GONE_TIMEOUT_MS) throw await failure();
        return undefined;
      },
      { ...whileWriting(node.machine, LAYOUT.data), intervalMs: POLL_MS, onTimeout: failure },
    );
  }

  /** Tells the running server who belongs to its group. */
  tell(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    return withSession(MYSQL, node, credentials.superuser, (session) => tellMembership(session, membership, credentials));
  }

  /** Tells the running server to check the certificates of its donors, if its configuration says so. */
  async verifyDonors(node: EngineNode, credentials: EngineCredentials): Promise<void> {
    if (node.onlyEncrypted !== true) return;
    await withSession(MYSQL, node, credentials.superuser, async (session) => {
      for (const [name, value] of donorChecks(pathsOf(node))) await session.query(`SET GLOBAL ${name} = ?`, [value]);
    });
  }

  /** Bootstraps the group. Even if this call is interrupted, a later join does not bootstrap a second group. */
  async begin(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    await this.startReplication(node, membership, credentials, async (session) => {
      await session.query('SET GLOBAL group_replication_bootstrap_group = ON');
      try {
        await session.query('START GROUP_REPLICATION', [], JOIN_STATEMENT_MS);
      } finally {
        await session.query('SET GLOBAL group_replication_bootstrap_group = OFF');
      }
    });
  }

  /** Joins an existing group. */
  async join(node: EngineNode, membership: Membership, credentials: EngineCredentials): Promise<void> {
    await this.startReplication(node, membership, credentials, async (session) => {
      await session.query('START GROUP_REPLICATION', [], JOIN_STATEMENT_MS);
    });
  }

  private async startReplication(node: EngineNode, membership: Membership, credentials: EngineCredentials, start: (session: Session) => Promise<void>): Promise<void> {
    try {
      await withSession(MYSQL, node, credentials.superuser, async (session) => {
        // A member in the ERROR state must be stopped before it can start again. No effect on one that is OFFLINE.
        await session.query('STOP GROUP_REPLICATION', [], JOIN_STATEMENT_MS);
        // Discard the applier channel copied from the donor.
        if (membership.stage === 'new') await session.query(`RESET REPLICA ALL FOR CHANNEL '${APPLIER_CHANNEL}'`);
        await session.query('SET GLOBAL group_replication_group_name = ?', [groupName(membership, credentials)]);
        await tellMembership(session, membership, credentials);
        await start(session);
      });
    } catch (error) {
      // The server restarts after a clone. The caller's wait detects any real failure.
      if (isConnectionProblem(error)) return;
      if (!errorCode(error).startsWith('ER_')) throw error;
      throw new ServerDidNotStart(node.name, `it did not start Group Replication: ${String(error)}`, await this.programs.logTail(node));
    }
  }

  /** A full member leaves the group cleanly. A server that is unreachable or has no quorum is stopped, by force if necessary. */
  async stop(node: EngineNode, credentials: EngineCredentials, timeoutMs: number, patience?: 'while-flushing', signal?: AbortSignal): Promise<void> {
    const { machine } = node;
    if ((await machine.serviceStatus(SERVICE)).state !== 'running') return this.programs.stopInAnyCase(node);
    const seen = await memberHealth(node, credentials, PATIENT);
    if (!seen.reachable || !seen.hasQuorum) return this.programs.stopInAnyCase(node);
    const startedAt = performance.now();
    try {
      await this.sayGoodbye(node, credentials, timeoutMs);
      await shutDown(machine, timeoutMs, patience, signal);
    } catch (error) {
      if (!(error instanceof CommandFailed) && !isConnectionProblem(error)) throw error;
      const problem = `it did not leave its group and stop in ${timeSince(startedAt)}. Once it stops, it restarts and rejoins automatically.`;
      throw new StopTimedOut(node.name, `${problem} ${AFTER_SLOW_STOP}`, await this.programs.logTail(node));
    }
  }

  private async sayGoodbye(node: EngineNode, credentials: EngineCredentials, timeoutMs: number): Promise<void> {
    await withSession(MYSQL, node, credentials.superuser, async (session) => {
      // Disconnect clients so that they move to another member; this server would reject their next write.
      await endClients(session, credentials);
      await session.query('STOP GROUP_REPLICATION', [], timeoutMs + ANSWER_MS);
    });
  }
}

const tellMembership = async (session: Session, membership: Membership, credentials: EngineCredentials): Promise<void> => {
  // An interrupted bootstrap may have left this setting on.
  await session.query('SET GLOBAL group_replication_bootstrap_group = OFF');
  for (const [name, value] of membershipSettings(membership)) await session.query(`SET GLOBAL ${name} = ?`, [value]);
  if (membership.logsIn) await admitOnly(session, admittedBy(session.nodeName, membership), credentials);
};

/** A probe runs each second for each node: it must not hang on one that is frozen. */
const PROBE = { timeoutMs: 2_000 };
/** For a decision that rests on one look: a busy member must not count as stopped. */
export const PATIENT = { timeoutMs: 10_000 };

/** Returns the member's own view of its state. An unreachable member is not an error. */
export const memberHealth = async (node: EngineNode, credentials: EngineCredentials, limits = PROBE): Promise<MemberHealth> => {
  try {
    const seen = await withSession(MYSQL, node, credentials.superuser, readState, limits);
    return healthIn(seen, (await membershipOf(node))?.members ?? []);
  } catch (error) {
    return asUnreachable(error);
  }
};

/** Identifies members by address: their names are in a file on the machine, which a probe does not read. */
export const probe = (node: ServerAddress, superuser: EngineCredentials['superuser']): NodeProbe<MemberHealth> => {
  const links = new LastingCuts();
  return new KeptProbe(
    (work) => withSession(MYSQL, node, superuser, work, PROBE_LIMITS),
    async (session: Session) => links.confirm(healthIn(await readState(session), []), performance.now()),
    { server: node },
  );
};

type Serving = Extract<MemberHealth, { reachable: true }>;

/** Rows of the server's own tables: itself, and the group as it sees it. */
export interface SeenState {
  readonly own: Row;
  readonly members: readonly Row[];
}

const OWN = `SELECT @@global.server_uuid AS id, @@global.super_read_only AS read_only, @@global.offline_mode AS offline, @@global.gtid_executed AS position, VERSION() AS version,
  (SELECT SUM(COUNT_TRANSACTIONS_IN_QUEUE) FROM performance_schema.replication_group_member_stats WHERE MEMBER_ID = @@global.server_uuid) AS to_certify,
  (SELECT SUM(COUNT_TRANSACTIONS_REMOTE_IN_APPLIER_QUEUE) FROM performance_schema.replication_group_member_stats WHERE MEMBER_ID = @@global.server_uuid) AS to_apply`;
/** https://dev.mysql.com/doc/refman/9.7/en/performance-schema-replication-group-members-table.html */
const MEMBERS = 'SELECT MEMBER_ID AS id, MEMBER_HOST AS host, MEMBER_PORT AS port, MEMBER_STATE AS state FROM performance_schema.replication_group_members';

export const readState = async (session: Session): Promise<SeenState> => {
  const [own = {}] = await session.query(OWN);
  return { own, members: await session.query(MEMBERS) };
};

/** Derives a member's health from its state. `peers` maps addresses to names. */
export const healthIn = ({ own, members }: SeenState, peers: readonly Peer[]): Serving => {
  const ownState = members.find(({ id }) => id === own['id'])?.['state'] ?? 'OFFLINE';
  const inGroup = ownState === 'ONLINE' || ownState === 'RECOVERING';
  const reached = members.filter(({ state }) => state === 'ONLINE' || state === 'RECOVERING');
  const hasQuorum = inGroup && reached.length * 2 > members.length;
  const state = stateIn(ownState, inGroup, hasQuorum);
  const unheard = members.filter((member) => member['state'] === 'UNREACHABLE').map((member) => nameOf(member, peers));
  return {
    reachable: true,
    writable: state === 'synced' && own['read_only'] === '0' && own['offline'] === '0',
    state,
    detail: detailIn({ own, members }, ownState),
    groupSize: inGroup ? members.length : 0,
    hasQuorum,
    members: inGroup ? members.map((member) => nameOf(member, peers)).sort() : [],
    ...(unheard.length > 0 && { unheard }),
    position: (own['position'] ?? '').replaceAll('\n', ''),
    serverVersion: own['version'] ?? 'unknown',
  };
};

const stateIn = (ownState: string, inGroup: boolean, hasQuorum: boolean): Serving['state'] => {
  if (ownState === 'ERROR') return 'error';
  if (!inGroup) return 'outside';
  if (!hasQuorum) return 'no-quorum';
  return ownState === 'ONLINE' ? 'synced' : 'joining';
};

/** By its address: servers do not know each other's names. */
const nameOf = ({ host, port }: Row, peers: readonly Peer[]): string =>
  peers.find((peer) => peer.host === host && String(peer.port) === port)?.name ?? `${host ?? '?'}:${port ?? '?'}`;

/** The server's state text, the members that it cannot reach, and its backlog. */
const detailIn = ({ own, members }: SeenState, ownState: string): string => {
  const missed = members.filter(({ state }) => state === 'UNREACHABLE').map(({ host, port }) => `${host ?? '?'}:${port ?? '?'}`);
  const waiting = [`${own['to_certify'] ?? 0} to certify`, `${own['to_apply'] ?? 0} to apply`];
  return [ownState, ...(missed.length > 0 ? [`cannot reach ${missed.join(', ')}`] : []), ...(ownState === 'OFFLINE' ? [] : waiting)].join('; ');
};
