import { randomUUID } from 'node:crypto';
import type { EngineCredentials, EngineNode, GroupStart, GroupStartOptions, KeptData, MultiPrimaryEngine, ServerIdentity } from '@holdfast/domain';
import { writeIdentity } from '../../kit/connection-checks.js';
import { WrongNodeState } from '../../kit/node-errors.js';
import { refuseClear, reloadCertificate } from '../primary.js';
import { clearForCopy, condemnData, discardData } from '../data-directory.js';
import { GroupEngine, type MemberCall } from '../group-engine.js';
import { findGroup, isFull, isInGroup, named, type SeenMember } from '../group-start.js';
import { LAYOUT } from '../layout.js';
import { MARIADB } from '../mariadb.dialect.js';
import { prepareForUsers } from '../server.js';
import { withSession } from '../session.js';
import { applyKeptDefaults } from '../upgrade/kept-behaviour.js';
import { groupAddress, keepAllowlist, membershipOf, peersOf, type Membership } from './configuration.js';
import { allowToBegin, forgetHistory, memberHealth, MemberServer, notedState, probe, renderPosition, savedState, type SavedState } from './member-server.js';

/**
 * MariaDB 10.11 and newer as a group by Galera, on any machine. It works by files and programs on the machine and by SQL as the
 * superuser, and keeps no state but where programs are. See the functions it calls for what each does and throws.
 */
export class GaleraEngine extends GroupEngine<Membership, MemberServer> implements MultiPrimaryEngine {
  constructor() {
    super(new MemberServer(), { membershipOf, memberHealth, probe, bootstrapGroup, joinGroup, rememberMembers, startGroup });
  }

  /** An unencrypted group stays unencrypted: members with and without TLS cannot communicate. */
  async certify(node: EngineNode, identity: ServerIdentity, credentials?: EngineCredentials): Promise<boolean> {
    if (credentials !== undefined && node.authority === undefined) return false;
    const certified = await writeIdentity(node, identity);
    const { programs } = this.server;
    // The server has Galera's library reload the files, too.
    if (credentials !== undefined && (await programs.isRunning(node))) await reloadCertificate(programs, certified, identity, credentials);
    return true;
  }

  async discardData(node: EngineNode, other: EngineNode): Promise<KeptData | undefined> {
    const kept = await discardData(this.server.programs, node, other);
    // Galera makes the copy itself, and knows when it is complete.
    await node.machine.removePath(LAYOUT.unfinished);
    return kept;
  }
}

type Joining = MemberCall<MemberServer>;

const lookAtAll = (members: readonly EngineNode[], credentials: EngineCredentials): Promise<SeenMember[]> =>
  Promise.all(members.map(async (node) => ({ node, health: await memberHealth(node, credentials) })));

/** Starts the first member of a new group. Its bootstrap flag is cleared before others join, so that a restart never creates a second group. */
const bootstrapGroup = async (joining: Joining): Promise<void> => {
  const { server, node, members, credentials } = joining;
  const known = await membershipOf(node);
  if (!isInGroup(await memberHealth(node, credentials))) {
    const others = await lookAtAll(members.filter((other) => other.name !== node.name), credentials);
    const running = others.find(({ health }) => health.reachable);
    if (running !== undefined) throw new WrongNodeState(node.name, `it cannot bootstrap a group: ${running.node.name} is already running.`);
    if (known !== undefined && known.begins !== true) {
      throw new WrongNodeState(node.name, 'it was already a member of its group, which must be started as a whole.');
    }
    if (known === undefined) await server.programs.initialise(node);
    await beginWith(joining, known === undefined ? (credentials.groupIdentity ?? randomUUID()) : known.identity);
  }
  await endBeginning(joining);
  await withSession(MARIADB, node, credentials.superuser, async (session) => {
    await prepareForUsers(session, credentials);
    await refuseClear(session, node, credentials);
  });
};

/**
 * Bootstraps the group; no other member may be running or have newer data. A repeated call does not interrupt a bootstrap in progress.
 *
 * @param hasNewHistory members that may have newer data are left out
 */
const beginWith = async ({ server, node, members, credentials }: Joining, identity: string | undefined, hasNewHistory = false): Promise<void> => {
  if ((await membershipOf(node))?.begins !== true || !(await server.programs.isRunning(node))) {
    await server.programs.stopInAnyCase(node);
    await server.save(node, { members: peersOf(members), ...named(identity), begins: true }, credentials);
    if (hasNewHistory) await forgetHistory(node);
    await allowToBegin(node);
    await server.launch(node, credentials);
  }
  await server.waitUntilSynced(node, credentials);
};

/** Clears the bootstrap flag, so that the node rejoins after a restart, and restricts the allowlist to the members. */
const endBeginning = async ({ server, node, members, credentials }: Joining): Promise<void> => {
  const known = await membershipOf(node);
  if (known?.begins !== true) return;
  await withSession(MARIADB, node, credentials.superuser, (session) => keepAllowlist(session, peersOf(members)));
  await server.save(node, { members: peersOf(members), ...named(known.identity) }, credentials);
  await node.machine.removePath(LAYOUT.accounts);
};

/**
 * Joins by state transfer from a synced member: incremental if the group still caches the missing writes, otherwise full.
 * If `signal` is aborted, the server continues, and a repeated call resumes waiting.
 *
 * @param isCovered the group is known to have all of the node's data
 */
const joinGroup = async (joining: Joining, signal: AbortSignal, isCovered = false): Promise<void> => {
  const { server, node, members, credentials } = joining;
  signal.throwIfAborted();
  const own = await memberHealth(node, credentials);
  if (!isFull(own)) {
    const others = await lookAtAll(members.filter((other) => other.name !== node.name), credentials);
    const serving = others.find(({ health }) => isInGroup(health));
    if (serving === undefined) throw new WrongNodeState(node.name, nobodyServes(others));
    // An evicted or partitioned member needs a restart to rejoin.
    if (own.reachable && !own.hasQuorum) await server.programs.stopInAnyCase(node);
    if (!isCovered) await keepOtherHistory(joining, serving);
    await server.save(node, { members: peersOf(members), ...named((await membershipOf(serving.node))?.identity) }, credentials);
    await server.launch(node, credentials);
    await server.waitUntilSynced(node, credentials, signal);
  }
  await applyKeptDefaults(node, credentials);
};

/** A transfer replaces all of the node's data. Data from another history may exist nowhere else, so it is kept for some days. */
const keepOtherHistory = async ({ server, node }: Joining, { node: upstream, health }: SeenMember): Promise<void> => {
  const noted = await notedState(node);
  if (noted === undefined || !health.reachable || health.position.startsWith(noted.history)) return;
  await condemnData(node, upstream, true);
  await clearForCopy({ server: server.programs, node, upstream });
  await node.machine.removePath(LAYOUT.unfinished);
};

const nobodyServes = (others: readonly SeenMember[]): string => {
  const said = others.map(({ node, health }) => (health.reachable ? `${node.name} is cut off from the majority` : `${node.name} is unreachable`));
  return `it cannot join: no member of its group has a majority: ${said.join(', ')}. Nothing was changed.`;
};

/**
 * Saves the membership for the next start. A running server learns of new members from the group, but must be told to forget removed ones:
 * it would keep trying to reach them, and admit them if they returned.
 */
const rememberMembers = async ({ server, node, members, credentials }: Joining): Promise<void> => {
  const before = await membershipOf(node);
  const peers = peersOf(members);
  const gone = (before?.members ?? []).filter(({ host }) => peers.every((peer) => peer.host !== host));
  const health = await memberHealth(node, credentials);
  if (health.reachable) {
    await withSession(MARIADB, node, credentials.superuser, async (session) => {
      if (health.writable) await keepAllowlist(session, peers);
      for (const peer of gone) await session.query('SET GLOBAL wsrep_provider_options = ?', [`gmcast.peer_addr=del:${groupAddress(peer, node.authority !== undefined)}`]);
    });
  }
  await server.save(node, { members: peers, ...named(before?.identity) }, credentials);
};

/** See MultiPrimaryEngine. Stops every server before comparing positions, even those without quorum, so that none can still write. */
const startGroup = async (server: MemberServer, members: readonly EngineNode[], credentials: EngineCredentials, signal: AbortSignal, { lost = [], wrong = [] }: GroupStartOptions = {}): Promise<GroupStart> => {
  const { running, present, whole, missing } = await findGroup({ server: server.programs, members, lost, wrong, signal, look: (node) => memberHealth(node, credentials) });
  const start = running ? { startedFrom: running.name, position: running.position } : await startAnew({ server, members: whole, credentials }, present, missing, signal);
  for (const node of present.filter(({ name }) => name === start.startedFrom)) await endBeginning({ server, node, members: whole, credentials });
  // A position says nothing about rows: if the first member's are wrong, the others keep what a transfer would replace.
  const isCovered = running === undefined && !wrong.includes(start.startedFrom);
  for (const node of present) await joinGroup({ server, node, members: whole, credentials }, signal, isCovered);
  return { ...start, ...(missing.length > 0 ? { missing } : {}) };
};

const startAnew = async ({ server, members, credentials }: Omit<Joining, 'node'>, candidates: readonly EngineNode[], lost: readonly string[], signal: AbortSignal): Promise<GroupStart> => {
  await Promise.all(members.map((node) => server.programs.stopInAnyCase(node)));
  const found = await Promise.all(candidates.map(async (node) => ({ node, state: await savedState(server.programs, node) })));
  const { node, state } = mostAdvanced(found);
  signal.throwIfAborted();
  const isWhole = lost.length === 0;
  await beginWith({ server, node, members, credentials }, isWhole ? (await membershipOf(node))?.identity : randomUUID(), !isWhole);
  return { startedFrom: node.name, position: renderPosition(state) };
};

/** Returns the first member with the highest position. Throws WrongNodeState if none has data, or if their histories differ. */
export const mostAdvanced = (found: readonly { readonly node: EngineNode; readonly state: SavedState | undefined }[]): { readonly node: EngineNode; readonly state: SavedState } => {
  const having = found.flatMap(({ node, state }) => (state === undefined ? [] : [{ node, state }]));
  const [first, ...others] = having;
  if (first === undefined) throw new WrongNodeState(found.map(({ node }) => node.name).join(', '), 'no member has data to start the group from.');
  const stranger = others.find(({ state }) => state.history !== first.state.history);
  if (stranger !== undefined) {
    throw new WrongNodeState(stranger.node.name, `its data has a different history from that of ${first.node.name}: ${renderPosition(stranger.state)} and ${renderPosition(first.state)}. Nothing was started.`);
  }
  return having.reduce((most, one) => (one.state.number > most.state.number ? one : most));
};
