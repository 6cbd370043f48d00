import type { EngineCredentials, EngineNode, LogPosition, ServerAddress, SyncPolicy } from '@holdfast/domain';
import { NodeNotAnswering, ReplicaNotReady, StopTimedOut, WrongNodeState } from '../kit/node-errors.js';
import { type Address, amongMembers, peerOf } from '../kit/members.js';
import { waitFor } from '@holdfast/infra/waiting';
import { renderRequired, renderSync, replicasRequired, syncSettings } from './configuration.js';
import { type ConnectedReplica, hasReached, isClosed, parseClients, positionOf, readState, type ReplicationState } from './info.js';
import { unmarkDonor } from './donor.js';
import { LAYOUT, NOBODY, replicaOf, roleOf, saveRole, saveTerm, termOf } from './layout.js';
import type { Server } from './server.js';
import { isConnectionProblem, type Session, withSession, withSessionAt } from './session.js';
import { isStandbyUser, standbyNameIn } from './standby-login.js';

/** Throws for a closed primary: if it were promoted, its replicas would discard their newer data. */
const requireNotClosed = async (node: EngineNode, session: Session): Promise<void> => {
  if (await isClosed(session)) throw new WrongNodeState(node.name, 'it was not stopped cleanly, so a replica may have newer data. Reopen it first.');
};

const WORDS = { replica: 'a replica; it can only be promoted', fenced: 'fenced; it can only be unfenced', migrating: 'the target of a migration',
  member: 'a member of a sharded cluster' } as const;

/** Starts a new, empty primary. Does nothing to one that runs, and throws for a replica. */
export const startAsPrimary = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const role = await roleOf(node);
  if (role !== undefined && role.role !== 'primary') throw new WrongNodeState(node.name, `it is ${WORDS[role.role]}.`);
  if (await node.machine.fileExists(LAYOUT.unfinished)) throw new WrongNodeState(node.name, 'its copy of the data is incomplete.');
  await server.startAs(node, { role: 'primary' }, credentials);
  await server.waitUntilAccepting(node, credentials);
};

/**
 * Makes a replica the primary. The command comes before the file: after a restart in between the node is
 * a replica again, and the repeated call does both.
 */
export const promote = async (node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  await withSession(node, credentials.superuser, async (session) => {
    await requireNotClosed(node, session);
    const state = await readState(session);
    if (state.isMigrating) throw new WrongNodeState(node.name, 'it is closed to writes during a migration. Cut over, or cancel the migration.');
    if (state.loading || state.syncing) throw new ReplicaNotReady(node.name, 'its copy of the data is incomplete.');
    await unmarkDonor(session, node);
    if (state.role === 'replica') await session.ask(...replicaOf(undefined));
    if ((await readState(session)).role !== 'primary') throw new ReplicaNotReady(node.name, 'it is still a replica.');
  });
  const role = (await roleOf(node))?.role;
  // A fenced primary keeps its term, since its replicas are not told to follow it again.
  // The time puts the new term above those that this replica has missed.
  if (role === 'replica') await saveTerm(node, Math.max((await termOf(node)) + 1, Date.now()));
  if (role !== 'primary') await saveRole(node, { role: 'primary' });
};

/** A replica that streams applies a write within milliseconds. */
const CONFIRM_TIMEOUT_MS = 1_000;
/** Writers wait while a primary is being fenced, and for this long at most after the driver itself was killed. */
const PAUSE_MARGIN_MS = 2_000;

const isAt = (replica: ConnectedReplica, { machine, port }: EngineNode): boolean => replica.host === machine.addresses.peers && replica.port === port;

/** A standby's node is listed by its name. It counts only if it is among `known`, as in a switch of sites, and gets its address from there. */
const onlineReplicas = ({ replicas }: ReplicationState, known: readonly ServerAddress[] = []): (ConnectedReplica & { readonly announced: string })[] =>
  replicas.flatMap((replica) => {
    const name = standbyNameIn(replica.host);
    const standby = known.find((each) => each.name === name);
    return replica.online && (name === undefined || standby) ? [{ ...replica, ...(standby && peerOf(standby)), announced: replica.host }] : [];
  });

/**
 * Waits until the replica itself reports that it has applied the position. The primary's information is up to a second old, and it
 * cannot ask (WAIT) while writes are paused: that would write to the log.
 */
const confirm = async (authority: string | undefined, replica: Address, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  const late = (): Error => new ReplicaNotReady(`${replica.host}:${replica.port}`, `it did not acknowledge ${position} in ${timeoutMs} ms.`);
  const limits = { connectTimeoutMs: timeoutMs, commandTimeoutMs: timeoutMs, authority };
  await withSessionAt(`${replica.host}:${replica.port}`, replica, credentials.superuser, (session) =>
    waitFor(async () => (hasReached(await readState(session), position) ? true : undefined), { timeoutMs, onTimeout: late }), limits);
};

const confirms = async (...args: Parameters<typeof confirm>): Promise<boolean> => {
  try {
    await confirm(...args);
    return true;
  } catch (error) {
    if (error instanceof ReplicaNotReady || isConnectionProblem(error)) return false;
    throw error;
  }
};

/** Checks that the candidate streams and answers. Disconnects replicas that do not answer, since `fence` would wait for them. */
export const prepareSwitchover = async (
  primary: EngineNode,
  candidate: EngineNode,
  credentials: EngineCredentials,
  others?: readonly ServerAddress[],
): Promise<void> => {
  await withSession(primary, credentials.superuser, async (session) => {
    const state = await readState(session);
    if (state.role !== 'primary') throw new WrongNodeState(primary.name, 'it is not the primary.');
    const online = amongMembers(onlineReplicas(state, [candidate, ...(others ?? [])]), others && [candidate, ...others]);
    if (!online.some((replica) => isAt(replica, candidate))) throw new ReplicaNotReady(candidate.name, `it is not replicating from ${primary.name}.`);
    const answers = await Promise.all(online.map((each) => confirms(session.authority, each.reachedAt, positionOf(state), credentials, CONFIRM_TIMEOUT_MS)));
    const silent = online.filter((_, at) => !answers[at]);
    if (silent.some((replica) => isAt(replica, candidate))) {
      throw new ReplicaNotReady(candidate.name, `it did not acknowledge ${positionOf(state)} in ${CONFIRM_TIMEOUT_MS} ms.`);
    }
    await disconnect(session, silent.map(({ announced }) => announced));
  });
};

const disconnect = async (session: Session, hosts: readonly string[]): Promise<void> => {
  if (hosts.length === 0) return;
  const connections = parseClients(await session.text('CLIENT', 'LIST', 'TYPE', 'replica'));
  const isFrom = (host: string, user = '', address = ''): boolean => (isStandbyUser(user) ? user.endsWith(`@${host}`) : address.startsWith(`${host}:`));
  const ids = connections.filter((client) => hosts.some((host) => isFrom(host, client.get('user'), client.get('addr')))).map((client) => client.get('id') ?? '');
  for (const id of ids) await session.ask('CLIENT', 'KILL', 'ID', id);
};

/**
 * Makes the primary a replica of an unreachable address: it rejects writes and its log stops growing, also after a restart.
 *
 * First pauses writes until every connected member has caught up. The pause expires, so the primary resumes if the driver dies here.
 * Then saves and applies the role, and disconnects clients, which reconnect to the new primary through the endpoint.
 *
 * @throws StopTimedOut when a replica does not confirm in time; the primary then serves again.
 */
export const fence = async (
  server: Server,
  node: EngineNode,
  credentials: EngineCredentials,
  timeoutMs: number,
  members?: readonly ServerAddress[],
): Promise<LogPosition> => {
  const role = await roleOf(node);
  if (role?.role !== 'primary' && role?.role !== 'fenced') throw new WrongNodeState(node.name, 'it is not the primary.');
  await server.start(node, credentials);
  return withSession(node, credentials.superuser, async (session) => {
    const state = await readState(session);
    if (role.role === 'fenced' && state.role === 'replica') return role.position;
    await requireNotClosed(node, session);
    await session.ask('CLIENT', 'PAUSE', String(timeoutMs + PAUSE_MARGIN_MS), 'WRITE');
    try {
      await confirmAll(node, session, credentials, timeoutMs, members);
    } catch (error) {
      await session.ask('CLIENT', 'UNPAUSE');
      throw error;
    }
    return becomeReplicaOfNobody(node, session);
  });
};

/** Waits until all replicas have applied the whole log. Writes are paused, so it does not grow. */
const confirmAll = async (
  node: EngineNode,
  session: Session,
  credentials: EngineCredentials,
  timeoutMs: number,
  members?: readonly ServerAddress[],
): Promise<void> => {
  const position = positionOf(await readState(session));
  try {
    const replicas = amongMembers(onlineReplicas(await readState(session), members), members);
    await Promise.all(replicas.map(({ reachedAt }) => confirm(session.authority, reachedAt, position, credentials, timeoutMs)));
  } catch (error) {
    if (!(error instanceof ReplicaNotReady) && !(error instanceof NodeNotAnswering)) throw error;
    throw new StopTimedOut(node.name, `not every replica caught up with it within ${timeoutMs} ms; it is serving again. ${error.message}`);
  }
};

const becomeReplicaOfNobody = async (node: EngineNode, session: Session): Promise<LogPosition> => {
  const position = positionOf(await readState(session));
  await saveRole(node, { role: 'fenced', position });
  await session.ask(...replicaOf(NOBODY));
  await endClients(session);
  await session.ask('CLIENT', 'UNPAUSE');
  const atRest = positionOf(await readState(session));
  // The server may have written a ping for its replicas in between.
  if (atRest !== position) await saveRole(node, { role: 'fenced', position: atRest });
  return atRest;
};

/** Closes all connections except this one and those of replicas. */
export const endClients = async (session: Session): Promise<void> => {
  for (const type of ['normal', 'pubsub']) await session.ask('CLIENT', 'KILL', 'TYPE', type, 'SKIPME', 'yes');
};

/** Undoes `fence`. Replicas continue without a full copy, since the new history continues the old one. */
export const unfence = async (server: Server, node: EngineNode, credentials: EngineCredentials): Promise<void> => {
  const role = await roleOf(node);
  if (role?.role !== 'primary' && role?.role !== 'fenced') throw new WrongNodeState(node.name, 'it is not a fenced primary.');
  await server.start(node, credentials);
  await promote(node, credentials);
  await withSession(node, credentials.superuser, (session) => session.ask('CLIENT', 'UNPAUSE'));
};

/** Waits until the node has applied everything up to the position. */
export const waitForPosition = async (node: EngineNode, position: LogPosition, credentials: EngineCredentials, timeoutMs: number): Promise<void> => {
  let seen = 'nothing';
  await withSession(node, credentials.superuser, (session) =>
    waitFor(
      async () => {
        const state = await readState(session);
        seen = positionOf(state);
        return hasReached(state, position) ? true : undefined;
      },
      { timeoutMs, onTimeout: () => new ReplicaNotReady(node.name, `it reached only ${seen} instead of ${position} within ${timeoutMs} ms.`) },
    ),
  );
};


/**
 * A primary refuses writes while fewer than `required` replicas confirmed anything in the last seconds. Which replicas these are
 * cannot be said, only how many. On a replica the rule has no effect until its promotion.
 *
 * The server still acknowledges a write before a replica has it: a client that must know sends WAIT after it.
 */
export const setSyncPolicy = async (node: EngineNode, policy: SyncPolicy, credentials: EngineCredentials): Promise<void> => {
  const settings = syncSettings(policy);
  await node.machine.writeFile(LAYOUT.sync, renderSync(policy), { mode: 0o600 });
  await withSession(node, credentials.superuser, (session) => setEach(session, settings));
};

/** KeyDB takes only one setting in a command. */
export const setEach = async (session: Session, settings: readonly (readonly string[])[]): Promise<void> => {
  for (const setting of settings) await session.ask('CONFIG', 'SET', ...setting);
};

/** More replicas than there are, so that the server refuses all writes. */
const MORE_THAN_THERE_ARE = 1_000;

/** Makes the running server refuse writes as a primary, until `applyRequired`. */
export const refuseWrites = async (session: Session): Promise<void> => {
  await setEach(session, replicasRequired(MORE_THAN_THERE_ARE));
};

/** Sets the running server's rule back to that of its file. */
export const applyRequired = async ({ machine }: EngineNode, session: Session): Promise<void> => {
  const settings = (await machine.readFile(LAYOUT.sync)).trim().split('\n').map((line) => line.split(' '));
  await setEach(session, settings);
};

/** Writes the rule for a node of a shard before its first start. It takes effect when the node is a primary. */
export const saveRequired = (node: EngineNode, required: number): Promise<void> => node.machine.writeFile(LAYOUT.sync, renderRequired(required), { mode: 0o600 });
