import { type BackupJob, type EngineNode, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { quoteForShell, readScript } from '@holdfast/infra/scripts';
import { escape } from 'mysql2';
import { clearWorkspace, endMarked, expecting, marked, runFor, runJobFor, withinRoom, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { hasRoomBesideKept } from '../../kit/kept-data.js';
import { findMember } from '../../kit/members.js';
import { ReplicaNotReady } from '../../kit/node-errors.js';
import { guarded, once } from '../../kit/resumable.js';
import { dataBytes } from '../data-directory.js';
import { enabledAmong } from '../events/keeper.js';
import { LAYOUT, pathOn, type Role, roleOf } from '../layout.js';
import { backupCommand } from '../mariadb-copy.js';
import { listOtherTables } from '../other-engines.js';
import { eventsWhere } from '../primary.js';
import type { Server } from '../server.js';
import { isConnectionProblem, type Session, withSession, withSessionAt } from '../session.js';
import { readState } from '../state.js';
import { countTransactions } from './archive.js';
import { renderClientOptions } from './archiver.js';
import { GROUP_LOG, placeInGroup } from './group-log.js';
import { cloneWithOtherEngines, requireSameTables } from './other-engines.js';

/** Exists while a clone may be running. */
const CLIENT_OPTIONS = `${WORKSPACE}/clone.cnf`;
const END_OPTIONS = `${WORKSPACE}/end.cnf`;
const END = `${WORKSPACE}/end`;
const SPOOL = `${WORKSPACE}/data.mbstream`;
const TOOL_TIMEOUT_MS = 60_000;
const COMMIT_SECONDS_MAX = 3;

/**
 * Runs a copy, and then notes the server's position, its role and the time, since Holdfast may come for the result much later.
 * Arguments: client, the position's variable, command.
 */
const NOTING_END = `client=$1 position=$2
shift 2
"$@" || exit
"$client" --defaults-file=${END_OPTIONS} --batch --raw --skip-column-names --execute="SELECT $position" > ${END}.position || exit
if [ -e ${LAYOUT.role} ]; then cat ${LAYOUT.role}; else echo '{}'; fi > ${END}.role && date +%s%N > ${END}.time`;

export const CLONE = readScript(import.meta.url, 'scripts/clone-locally.sh');
export const END_CLONE = readScript(import.meta.url, 'scripts/end-clone.sh');

type TakeJob = BackupJob & { readonly prefix: string };
type Argv = [string, ...string[]];

const ask = <T>({ dialect }: Server, { node, credentials }: BackupJob, work: (session: Session) => Promise<T>): Promise<T> =>
  withSession(dialect, node, credentials.superuser, work, { timeoutMs: TOOL_TIMEOUT_MS });

export const takeBackup = async (server: Server, job: TakeJob, engine: string): Promise<ServerBackup> => {
  const { node, node: { machine }, credentials } = job;
  const { dialect } = server;
  const { bytes, isReplica, ...start } = await once('start', async () => {
    const role = await roleOf(node);
    if (role?.seed !== undefined || (await machine.fileExists(LAYOUT.unfinished))) throw new ReplicaNotReady(node.name, 'its copy of the data is incomplete. Back up another node.');
    await machine.writeFile(END_OPTIONS, renderClientOptions(dialect, credentials), { mode: 0o600 });
    // On a replica all scheduled events look disabled.
    const disabledEvents = JSON.stringify(await ask(server, job, (session) => onPrimary(session, job, (primary) => eventsWhere(primary, "STATUS = 'DISABLED'"))));
    const ofGroup = role === undefined && { enabledEvents: JSON.stringify(await enabledAmong(dialect, node.members ?? [node], credentials.superuser)) };
    const inGroup = role === undefined ? await ask(server, job, (session) => placeInGroup(session, job)) : undefined;
    const place = inGroup ?? { from: String(countTransactions((await ask(server, job, readState)).position)) };
    return { disabledEvents, ...ofGroup, bytes: await dataBytes(machine), isReplica: role?.role === 'replica', ...place };
  });
  const store = await (dialect.software === 'mysql' ? copyMysql(server, job, bytes) : copyMariadb(server, job, bytes, isReplica));
  const [position = '', role = '', nanoseconds = ''] = await Promise.all(['position', 'role', 'time'].map((part) => machine.readFile(`${END}.${part}`)));
  const end = { to: String(countTransactions(position.replaceAll(/\s/g, ''))), timeline: String((JSON.parse(role) as Partial<Role>).promotedAt ?? 0) };
  const consistentAt = new Date(Number(nanoseconds.trim().slice(0, -6))).toISOString();
  if (dialect.software === 'mysql') await once('errant', () => ask(server, job, (session) => refuseErrant(session, job)));
  return { objects: [await store()], isIncremental: false, consistentAt, dataBytes: bytes, details: { engine: `${engine} ${node.engineVersion}`, ...end, ...start } };
};

const notingEnd = async (server: Server, node: EngineNode, copy: readonly string[]): Promise<Argv> => {
  const { dialect } = server;
  const { position } = (await roleOf(node)) === undefined ? GROUP_LOG[dialect.software] : dialect;
  return ['sh', '-c', NOTING_END, 'sh', await server.program(node, dialect.clientProgram), position, ...copy];
};

/** Brings a finished copy into the repository. */
type Store = () => Promise<StoredObject>;

/**
 * At its end mariadb-backup blocks commits while it writes, so a slow repository would block them too: it writes to the node's disk.
 * A replica without room for that streams, since it confirms commits also while it cannot apply them.
 */
const copyMariadb = async (server: Server, job: TakeJob, bytes: number, isReplica: boolean): Promise<Store> => {
  const { node, credentials, repository } = job;
  const name = `${job.prefix}data.mbstream`;
  await runFor(job, ['mkdir', '-p', `${WORKSPACE}/scratch`]);
  const backup = await notingEnd(server, node, await backupCommand({ server, upstream: node, credentials }, WORKSPACE));
  if (isReplica && !(await once('spools', () => hasRoomBesideKept(node.machine, bytes)))) {
    const object = await repository.put(name, marked(node, backup), expecting(job, bytes));
    return () => Promise.resolve(object);
  }
  await once('spool', () => withinRoom(job, { diskBytes: bytes }, (watched) => runJobFor(watched, 'spool', ['sh', '-c', `exec "$@" > ${SPOOL}`, 'sh', ...backup])));
  return () => repository.put(name, marked(node, ['cat', SPOOL]), expecting(job, bytes));
};

/** The clone waits while a new replica is copied. */
const copyMysql = async (server: Server, job: TakeJob, bytes: number): Promise<Store> => {
  const { node, credentials, repository } = job;
  const client = await server.program(node, 'mysql');
  const statement = `CLONE LOCAL DATA DIRECTORY = ${escape(pathOn(node, WORKSPACE_DATA))}`;
  const clone = (...how: string[]): Promise<Argv> =>
    notingEnd(server, node, ['sh', '-c', CLONE, 'sh', client, CLIENT_OPTIONS, WORKSPACE_DATA, statement, ...how]);
  const endingClone = (isFull = 'false'): string =>
    `${quoteForShell(['sh', '-c', isFull])} || exit; ${quoteForShell(['sh', '-c', END_CLONE, 'sh', client, CLIENT_OPTIONS])}; true`;
  await once('clone', async () => {
    await node.machine.writeFile(CLIENT_OPTIONS, renderClientOptions(server.dialect, credentials), { mode: 0o600 });
    const others = await once('tables', () => ask(server, job, listOtherTables));
    const copy = async (watched: BackupJob): Promise<unknown> =>
      others.length === 0 ? runJobFor(watched, 'clone', await clone('wait')) : cloneWithOtherEngines(server, watched, others, await clone());
    await withinRoom(job, { diskBytes: bytes }, (watched) => guarded(endingClone, () => copy(watched)));
    await ask(server, job, (session) => requireSameTables(session, others));
  });
  await node.machine.removePath(CLIENT_OPTIONS);
  // In records of 128 KiB: each write wakes the whole pipeline.
  const pack = marked(node, ['tar', '--sparse', '-b', '256', '-cf', '-', '-C', WORKSPACE_DATA, '.']);
  return () => repository.put(`${job.prefix}data.tar`, pack, expecting(job, bytes));
};

/** Positions count transactions, so replay would skip one of the primary's for each that only the replica has. */
const refuseErrant = async (session: Session, job: BackupJob): Promise<void> => {
  const { position } = await readState(session);
  // A replica may apply a transaction before the primary has finished its commit.
  const [row] = await onPrimary(session, job, async (primary) => {
    await primary.query('SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)', [position, COMMIT_SECONDS_MAX]);
    return primary.query('SELECT GTID_SUBTRACT(?, @@global.gtid_executed) AS errant', [position]);
  });
  if (row?.['errant']) throw new ReplicaNotReady(session.nodeName, `it has transactions that its primary lacks: ${row['errant']}. Back up another node, and replace this one.`);
};

/** Asks the server's primary, or the server itself if it has none that is a member and answers. */
const onPrimary = async <T>(session: Session, { node, credentials }: BackupJob, ask: (primary: Session) => Promise<T>): Promise<T> => {
  const { upstream } = await readState(session);
  const primary = upstream?.receiving === true ? findMember(node, upstream) : undefined;
  if (primary === undefined) return ask(session);
  try {
    return await withSessionAt(session.dialect, `The primary of ${node.name}`, primary, credentials.superuser, ask, { authority: node.authority });
  } catch (error) {
    if (!isConnectionProblem(error)) throw error;
    return ask(session);
  }
};

const endClone = async (server: Server, node: EngineNode): Promise<void> => {
  await endMarked(node);
  await node.machine.run({ argv: ['sh', '-c', END_CLONE, 'sh', await server.program(node, 'mysql'), CLIENT_OPTIONS], timeoutMs: TOOL_TIMEOUT_MS });
};

export const cleanUp = async (server: Server, node: EngineNode): Promise<void> => {
  if (await node.machine.fileExists(CLIENT_OPTIONS)) await endClone(server, node);
  await clearWorkspace(node);
};
