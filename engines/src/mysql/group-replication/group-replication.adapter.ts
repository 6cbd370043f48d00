import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EngineCredentials, EngineNode, GroupStart, GroupStartOptions, JobServer, KeptData, MultiPrimaryEngine, ServerIdentity } from '@holdfast/domain';
import { writeIdentity } from '../../kit/connection-checks.js';
import { ServerDidNotStart, WrongNodeState } from '../../kit/node-errors.js';
import { waitFor, whileWriting } from '@holdfast/infra/waiting';
import { refuseClear, reloadCertificate } from '../primary.js';
import { clearForCopy, condemnData, discardData } from '../data-directory.js';
import { reclaimEvents, tendGroup } from '../events/keeper.js';
import { GroupEngine, type MemberCall } from '../group-engine.js';
import { findGroup, isFull, isInGroup, named, type SeenMember } from '../group-start.js';
import { LAYOUT } from '../layout.js';
import { copyByClone } from '../mysql-copy.js';
import { missingIn, MYSQL } from '../mysql.dialect.js';
import { prepareForUsers } from '../server.js';
import { withSession } from '../session.js';
import { unheardAmong } from './cut-links.js';
import { APPLIER_CHANNEL, memberHealth, MemberServer, PATIENT, probe } from './member-server.js';
import { MEMBERS_FILE, type Membership, membershipOf, peersOf } from './configuration.js';

/**
 * MySQL 8.4 and newer as a group by Group Replication in its multi-primary mode, on any machine. It works by files and programs on
 * the machine and by SQL as the superuser, and keeps no state but where programs are. See the functions it calls for what each does
 * and throws.
 */
export class GroupReplicationEngine extends GroupEngine<Membership, MemberServer> implements MultiPrimaryEngine {
  constructor() {
    super(new MemberServer(), { membershipOf, memberHealth, probe, bootstrapGroup, joinGroup, rememberMembers, startGroup });
  }

  async certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    const { server } = this;
    const certified = await writeIdentity(node, identity);
    const membership = await membershipOf(node);
    if (credentials === undefined || membership === undefined) return true;
    await server.save(certified, membership, credentials);
    if (await server.programs.isRunning(node)) {
      await reloadCertificate(server.programs, certified, identity, credentials);
      await server.verifyDonors(certified, credentials);
    }
    // Accounts are replicated, so only the first member changes them.
    if (identity.onlyEncrypted && node.onlyEncrypted !== true && membership.members[0]?.name === node.name) {
      await withSession(MYSQL, certified, credentials.superuser, (session) => refuseClear(session, certified, credentials));
    }
    return true;
  }

  async discardData(node: EngineNode, other: EngineNode): Promise<KeptData | undefined> {
    const kept = await discardData(this.server.programs, node, other);
    // Otherwise `startGroup` would try to start it, to ask for its position.
    await node.machine.removePath(MEMBERS_FILE);
    return kept;
  }
}

const POLL_MS = 200;
/** Limit on join attempts. Each may spend a minute searching for the group. */
const TRIES_MAX = 3;
/** How long a starting server may be outside its group before it joins automatically. */
const BY_ITSELF_MS = 3_000;
/** Twice the longest pause between a member's attempts to connect to another. */
const RECONNECT_MS = 10_000;
const LEAVE_MS = 120_000;

type Joining = MemberCall<MemberServer>;

/** What all members of a group must agree on. */
const sharedBy = ({ identity, logsIn }: Partial<Membership> = {}): Pick<Membership, 'identity' | 'logsIn'> =>
  ({ ...named(identity), ...(logsIn && { logsIn }) });

/** For a group that is about to be bootstrapped. */
const loginAmong = (members: readonly EngineNode[]): Pick<Membership, 'logsIn'> =>
  (members.every(({ authority }) => authority !== undefined) ? { logsIn: true } : {});

const lookAtAll = (members: readonly EngineNode[], credentials: EngineCredentials): Promise<SeenMember[]> =>
  Promise.all(members.map(async (node) => ({ node, health: await memberHealth(node, credentials, PATIENT) })));

const othersOf = ({ node, members, credentials }: Joining): Promise<SeenMember[]> => lookAtAll(members.filter(({ name }) => name !== node.name), credentials);

/** Starts the first member of a new group. Only this call bootstraps; a server restart never does, even after an interruption. */
const bootstrapGroup = async (joining: Joining): Promise<void> => {
  const { server, node, credentials } = joining;
  if (!isInGroup(await memberHealth(node, credentials, PATIENT))) {
    const running = (await othersOf(joining)).find(({ health }) => health.reachable);
    if (running !== undefined) throw new WrongNodeState(node.name, `it cannot bootstrap a group: ${running.node.name} is already running.`);
    const known = await membershipOf(node);
    if (known !== undefined && known.stage !== 'founding') {
      throw new WrongNodeState(node.name, 'it was already a member of its group, which must be started as a whole.');
    }
    if (known === undefined) await server.programs.initialise(node);
    // The server of an interrupted call may be running with its recorded settings.
    const shared = sharedBy(known ?? { identity: credentials.groupIdentity ?? randomUUID(), ...loginAmong([node]) });
    await beginWith(joining, { stage: 'founding', ...shared });
  }
  await becomeMember(joining);
  await withSession(MYSQL, node, credentials.superuser, async (session) => {
    await prepareForUsers(session, credentials);
    await refuseClear(session, node, credentials);
  });
};

/** Bootstraps the group. No other member may be running or have newer data. */
const beginWith = async ({ server, node, members, credentials }: Joining, as: Omit<Membership, 'members'>): Promise<void> => {
  const membership: Membership = { members: peersOf(members), ...as };
  await server.save(node, membership, credentials);
  await server.launch(node, credentials);
  await server.begin(node, membership, credentials);
  await waitFor(async () => (isFull(await memberHealth(node, credentials)) ? true : undefined), {
    ...whileWriting(node.machine, LAYOUT.data),
    intervalMs: POLL_MS,
    onTimeout: async () => new ServerDidNotStart(node.name, 'it bootstrapped its group but is read-only.', await server.programs.logTail(node)),
  });
};

/** Makes the node rejoin automatically after a restart. */
const becomeMember = async ({ server, node, members, credentials }: Joining): Promise<void> => {
  const membership: Membership = { members: peersOf(members), stage: 'member', ...sharedBy(await membershipOf(node)) };
  await server.tell(node, membership, credentials);
  await server.save(node, membership, credentials);
};

/**
 * A new node first gets a full copy. Then, like a returning member, it catches up from a donor's binary log, or by another full copy if no
 * member still has that log. Aborting `signal` cancels a copy; a joining server continues, and a repeated call resumes waiting.
 */
const joinGroup = async (joining: Joining, signal: AbortSignal): Promise<void> => {
  const { node, credentials } = joining;
  signal.throwIfAborted();
  if (!isFull(await memberHealth(node, credentials))) {
    const others = await othersOf(joining);
    const [first, ...rest] = others.filter(({ health }) => isInGroup(health));
    if (first === undefined) throw new WrongNodeState(node.name, nobodyServes(others));
    await enter(joining, [first, ...rest], signal);
  }
  await becomeMember(joining);
};

const enter = async (joining: Joining, serving: readonly [SeenMember, ...SeenMember[]], signal: AbortSignal): Promise<void> => {
  const { server, node, credentials } = joining;
  // The last member is the donor, because clients prefer the first for writes.
  const donor = (serving.findLast(({ health }) => isFull(health)) ?? serving[0]).node;
  const membership = await withDataOf(joining, donor, signal);
  await server.save(node, membership, credentials);
  await server.launch(node, credentials);
  if (await becomesFull(joining, membership, serving, signal)) return;
  await condemnData(node, donor, true);
  await enter(joining, serving, signal);
};

/** Copies the donor's data if the node's is missing or incomplete. */
const withDataOf = async ({ server, node, members, credentials }: Joining, donor: EngineNode, signal: AbortSignal): Promise<Membership> => {
  const { machine } = node;
  // Use the donor's group name: the name changes when the group is restarted without this member.
  const group = { members: peersOf(members), ...sharedBy(await membershipOf(donor)) };
  if (group.logsIn && node.authority === undefined) {
    throw new WrongNodeState(node.name, 'its group admits only members with a certificate, and it has none. Run ./holdfast clusters renew-certificates.');
  }
  const known = (await machine.fileExists(LAYOUT.unfinished)) ? undefined : await membershipOf(node);
  // It was away when the group was bootstrapped, and its server has the former settings.
  if (known !== undefined && known.logsIn !== group.logsIn) await server.programs.stopInAnyCase(node);
  if (known !== undefined) return { ...group, stage: known.stage === 'new' ? 'new' : 'member' };
  await clearForCopy({ server: server.programs, node, upstream: donor });
  await copyByClone({ server: server.programs, node, upstream: donor, credentials, signal }, MYSQL, 'innodb');
  // The job keeper repeats and reports what is refused here.
  await reclaimEvents(jobServerOf(donor), credentials.superuser);
  const membership: Membership = { ...group, stage: 'new' };
  await server.save(node, membership, credentials);
  await machine.removePath(LAYOUT.unfinished);
  return membership;
};

const jobServerOf = (node: EngineNode): JobServer => ({ ...node, id: node.machine.id, openMachine: async () => node.machine });

const nobodyServes = (others: readonly SeenMember[]): string => {
  const said = others.map(({ node, health }) => (health.reachable ? `${node.name} is cut off from the majority (${health.detail})` : `${node.name} is unreachable`));
  return `it cannot join: no member of its group has a majority: ${said.join(', ')}. Nothing was changed.`;
};

/**
 * Waits until the node is a full member, and tells it to join if it stays outside. Its server may restart after a clone.
 * Returns false if it has transactions that the group lacks: it would never be admitted.
 */
const becomesFull = ({ server, node, credentials }: Joining, membership: Membership, serving: readonly SeenMember[], signal: AbortSignal): Promise<boolean> => {
  const patienceMs = membership.stage === 'member' ? BY_ITSELF_MS : 0;
  let tries = 0;
  let outsideSince: number | undefined;
  const look = async (): Promise<boolean | undefined> => {
    const seen = await memberHealth(node, credentials);
    if (isFull(seen)) return true;
    const isOutside = seen.reachable && (seen.state === 'outside' || seen.state === 'error');
    outsideSince = isOutside ? (outsideSince ?? performance.now()) : undefined;
    if (outsideSince === undefined || performance.now() - outsideSince < patienceMs) return undefined;
    if (membership.stage === 'member' && (await hasMore(node, serving, credentials))) return false;
    if (++tries > TRIES_MAX) throw new ServerDidNotStart(node.name, `it did not join its group in ${TRIES_MAX} attempts.`, await server.programs.logTail(node));
    // A group refuses a member for a while: until it has expelled the member's former process, or while another one joins.
    await server.join(node, membership, credentials).catch((error: unknown) => {
      if (!(error instanceof ServerDidNotStart) || tries === TRIES_MAX) throw error;
    });
    outsideSince = undefined;
    return undefined;
  };
  return waitFor(look, {
    ...whileWriting(node.machine, LAYOUT.data),
    intervalMs: POLL_MS,
    signal,
    onTimeout: async () => new ServerDidNotStart(node.name, 'it did not sync with its group.', await server.programs.logTail(node)),
  });
};

/** Reads the node's position first: it cannot change outside the group, while the group's only grows. */
const hasMore = async (node: EngineNode, serving: readonly SeenMember[], credentials: EngineCredentials): Promise<boolean> => {
  const own = await positionOf(node, credentials);
  const theirs = await Promise.all(serving.map((member) => positionOf(member.node, credentials)));
  return missingIn(theirs.join(','), own) !== undefined;
};

/** Saves the membership for the next start, and applies it to the server if it is running. */
const rememberMembers = async ({ server, node, members, credentials }: Joining): Promise<void> => {
  const before = await membershipOf(node);
  const membership: Membership = { stage: 'member', ...before, members: peersOf(members) };
  if (before?.members.some((known) => members.every(({ name }) => name !== known.name))) await adoptEvents({ server, node, members, credentials });
  if ((await memberHealth(node, credentials, PATIENT)).reachable) await server.tell(node, membership, credentials);
  await server.save(node, membership, credentials);
};

/** The first serving member takes over the events of those that were removed. */
const adoptEvents = async ({ node, members, credentials }: Joining): Promise<void> => {
  const serving = (await lookAtAll(members, credentials)).filter(({ health }) => isFull(health)).map((member) => jobServerOf(member.node));
  const refusals = serving[0]?.name === node.name ? await tendGroup(serving, credentials.superuser, () => true, 'ENABLE') : [];
  if (refusals.length > 0) throw new Error(`The scheduled events of a removed member cannot be taken over. Remove the cause, or drop them. ${refusals.join(' ')}`);
};

/**
 * See MultiPrimaryEngine. Stops every server before comparing positions, even those without quorum, so that none can still write.
 * Each is then started read-only outside the group, to read its position.
 */
const startGroup = async (server: MemberServer, members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal, options: GroupStartOptions = {}): Promise<GroupStart> => {
  const { lost = [], wrong = [], mayConvert = false } = options;
  const { running, present, whole, missing } = await findGroup({ server: server.programs, members, lost, wrong, signal, look: (node) => memberHealth(node, credentials) });
  const start = running ? { startedFrom: running.name, position: running.position } : await startAnew({ server, members: whole, credentials, mayConvert }, present, missing, signal);
  // The bootstrapping member comes first, so that it rejoins automatically from then on.
  const inOrder = [...present].sort((one, other) => Number(other.name === start.startedFrom) - Number(one.name === start.startedFrom));
  for (const node of inOrder) await joinGroup({ server, node, members: whole, credentials }, signal);
  if (running && missing.length === 0) await restartUnheard({ server, members: whole, credentials }, signal);
  return { ...start, ...(missing.length > 0 ? { missing } : {}) };
};

const restartUnheard = async (group: Omit<Joining, 'node'>, signal: AbortSignal): Promise<void> => {
  const { server, members, credentials } = group;
  const node = unheardAmong(await lookAtAll(members, credentials));
  if (node === undefined) return;
  await sleep(RECONNECT_MS, undefined, { signal });
  if (unheardAmong(await lookAtAll(members, credentials)) !== node) return;
  await server.stop(node, credentials, LEAVE_MS, 'while-flushing', signal);
  await joinGroup({ ...group, node }, signal);
};

const startAnew = async (
  { server, members, credentials, mayConvert }: Omit<Joining, 'node'> & { readonly mayConvert: boolean },
  candidates: readonly EngineNode[],
  lost: readonly string[],
  signal: AbortSignal,
): Promise<GroupStart> => {
  const known = await Promise.all(candidates.map(membershipOf));
  const login = mayConvert || known.some((each) => each?.logsIn) ? loginAmong(candidates) : {};
  await Promise.all(members.map((node) => server.programs.stopInAnyCase(node)));
  const found: Found[] = [];
  for (const [at, node] of candidates.entries()) {
    const { stage, identity } = known[at] ?? {};
    // A node that was never in sync cannot bootstrap the group.
    if (stage !== 'member' && stage !== 'held') continue;
    signal.throwIfAborted();
    await server.save(node, { members: peersOf(members), stage: 'held', ...named(identity), ...login }, credentials);
    await server.launch(node, credentials);
    found.push({ node, position: await positionOf(node, credentials) });
  }
  const { node, position } = mostAdvanced(found);
  signal.throwIfAborted();
  // GTIDs contain the group name. Rename the group if lost members may have more transactions, so that their GTIDs are not reused.
  const identity = lost.length > 0 ? randomUUID() : (await membershipOf(node))?.identity;
  await beginWith({ server, node, members, credentials }, { stage: 'held', ...named(identity), ...login });
  return { startedFrom: node.name, position };
};

interface Found {
  readonly node: EngineNode;
  /** All transactions that the member has applied or received. */
  readonly position: string;
}

/** Includes the relay log: its transactions are certified, and are applied before any new ones. */
const ALL_IT_HAS = `SELECT @@global.gtid_executed AS applied,
  (SELECT RECEIVED_TRANSACTION_SET FROM performance_schema.replication_connection_status WHERE CHANNEL_NAME = '${APPLIER_CHANNEL}') AS received`;

const positionOf = (node: EngineNode, credentials: EngineCredentials): Promise<string> =>
  withSession(MYSQL, node, credentials.superuser, async (session) => {
    const [row] = await session.query(ALL_IT_HAS);
    const [union] = await session.query("SELECT GTID_SUBTRACT(CONCAT(?, ',', ?), '') AS position", [row?.['applied'] ?? '', row?.['received'] ?? '']);
    return (union?.['position'] ?? '').replaceAll('\n', '');
  });

/** Returns the first member that has the transactions of all others. Throws WrongNodeState if there is none. */
export const mostAdvanced = (found: readonly Found[]): Found => {
  if (found.length === 0) throw new WrongNodeState('group', 'none of its members has data to start it from.');
  const most = found.find(({ position }) => found.every((other) => missingIn(position, other.position) === undefined));
  if (most === undefined) {
    const lacking = found.map(({ node, position }) => `${node.name} has ${position}`).join('; ');
    throw new WrongNodeState(found.map(({ node }) => node.name).join(', '), `no member has every transaction, so the group was not started: ${lacking}.`);
  }
  return most;
};
