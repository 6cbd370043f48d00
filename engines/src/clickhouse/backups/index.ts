// Each node's part of a backup is its schema and some pieces of rows. An interrupted call continues with the piece that it was at.
import { randomBytes } from 'node:crypto';
import type { BackupJob, EngineBackups, EngineNode, PeerNode, RestoreJob, ServerBackup, StoredObject, TransferOptions } from '@holdfast/domain';
import { allEnded } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import {
  backupFor,
  BackupRefused,
  bytesOf,
  clearWorkspace,
  endMarked,
  inResumedWorkspace,
  marked,
  requireResources,
  timeOn,
  whileChecking,
} from '../../kit/backup-workspace.js';
import { once, removeReadBack } from '../../kit/resumable.js';
import { isReplicated } from '../layout.js';
import { copyLookupTables } from '../lookup-tables.js';
import { settleMove } from '../part-moves.js';
import { awaitFetched } from '../replica-tables.js';
import { copyReplica } from '../replicas.js';
import { answering } from '../server.js';
import { whyNotAllAnswer } from '../shards.js';
import { sqlOn } from '../sql.js';
import { admitClients, finishClosing } from './closing.js';
import { emptyFolder, PIECE, readContents, runAll, takeFolder, writeContents } from './folder.js';
import { backupStatement, piecesOf, requireSameTables, restoreStatements, shapesOn, slicesOn, type Piece } from './pieces.js';
import { checkPiece, checkSchema, SANDBOX_MEMORY_BYTES } from './sandbox.js';
import { saveSchema, schemaStatements } from './schema.js';

const ENGINE = 'clickhouse';
const CATCH_UP_MS = 120_000;

type TakeJob = Parameters<EngineBackups['take']>[0];
type NodeBackup = readonly [schema: StoredObject, ...pieces: StoredObject[]];

const inWorkspaces = <Job extends BackupJob, T>(job: Job, work: (job: Job) => Promise<T>): Promise<T> =>
  inResumedWorkspace(job, work, async () => void (await allEnded(clusterOf(job).peers.members.map(clearWorkspace))));

const transferred = new WeakMap<object, Map<string, number>>();

/** Reports the sum of all the job's transfers. */
const transferOf = (job: BackupJob, name: string): TransferOptions => {
  const all = transferred.get(clusterOf(job)) ?? new Map<string, number>();
  transferred.set(clusterOf(job), all);
  return {
    signal: job.signal,
    onProgress: ({ doneBytes }) => job.onProgress?.({ doneBytes: [...all.set(name, doneBytes).values()].reduce((sum, each) => sum + each) }),
  };
};

/** A repeated piece gets a new name, since a bucket may have locked the first. */
const store = async (job: TakeJob, node: EngineNode, title: string): Promise<StoredObject> => {
  const name = `${job.prefix}${title}-${randomBytes(3).toString('hex')}.tar`;
  return (await clusterOf(job).repositoryOn(node)).put(name, marked(node, ['tar', '-cf', '-', '-C', PIECE, '.']), transferOf(job, name));
};

const unpack = async (job: BackupJob, node: EngineNode, object: StoredObject): Promise<void> =>
  (await clusterOf(job).repositoryOn(node)).get(object, marked(node, ['tar', '-xf', '-', '-C', PIECE]), transferOf(job, object.name));

const takeOf = async (job: TakeJob, node: PeerNode, isFirst: boolean, pieceBytes: number): Promise<StoredObject[]> => {
  const shapes = await once(`shapes ${node.name}`, () => shapesOn(sqlOn(node, job)));
  const pieces = await once(`plan ${node.name}`, async () => piecesOf(await slicesOn(sqlOn(node, job), isFirst), pieceBytes));
  if (!isFirst && pieces.length === 0 && isReplicated(clusterOf(job).peers)) return [];
  const objects: StoredObject[] = [];
  for (const [at, piece] of pieces.entries()) {
    const save = async (): Promise<StoredObject> => {
      await takeFolder(node, job);
      await requireSameTables(sqlOn(node, job), piece, shapes);
      await requireResources(node, bytesOf(piece));
      await whileChecking(
        job,
        () => requireResources(node, 0),
        (guarded) => runAll(node, guarded, [backupStatement(node, piece)]),
      );
      await writeContents(node, piece);
      return store(job, node, `${node.number}-rows-${at + 1}`);
    };
    objects.push(await once(`rows ${node.name}`, save));
  }
  // Last, so that it has the columns that were added meanwhile.
  return [
    await once(`schema ${node.name}`, () =>
      saveSchema(node, job)
        .then(() => requireSameTables(sqlOn(node, job), pieces.flat(), shapes))
        .then(() => store(job, node, `${node.number}-schema`)),
    ),
    ...objects,
  ];
};

const memberNamed = (job: BackupJob, name: string): PeerNode => {
  const member = clusterOf(job).peers.members.find((each) => each.name === name);
  if (member === undefined) throw new BackupRefused(name, 'it became unreachable during the backup. Take another.');
  return member;
};

/** The names of the replicas that answer, beginning with one that has all rows. */
const replicasInOrder = async (job: BackupJob): Promise<string[]> => {
  const nodes = await answering(clusterOf(job).peers);
  let awaited = 'none answers';
  for (const node of nodes) {
    const limit = AbortSignal.timeout(CATCH_UP_MS);
    try {
      await awaitFetched(sqlOn(node, job), { signal: AbortSignal.any([job.signal, limit]), onProgress: (text) => void (awaited = text) });
      return [...new Set([node, ...nodes])].map(({ name }) => name);
    } catch (error) {
      if (error !== limit.reason) throw error;
    }
  }
  throw new BackupRefused(job.node.name, `no replica has all rows: ${awaited}. Repair the cluster, and try again.`);
};

const take = async (job: TakeJob, pieceBytes: number): Promise<ServerBackup> => {
  const { peers } = clusterOf(job);
  await finishClosing(peers, job.signal);
  const why = isReplicated(peers) ? undefined : await whyNotAllAnswer(peers);
  if (why !== undefined) throw new BackupRefused(job.node.name, why);
  const nodes = isReplicated(peers)
    ? await once('replicas', () => replicasInOrder(job)).then((names) => names.map((name) => memberNamed(job, name)))
    : peers.members;
  for (const node of nodes) await settleMove(node, peers, job.signal);
  const parts = (await allEnded(nodes.map((node, at) => takeOf(job, node, at === 0, pieceBytes)))).filter(({ length }) => length > 0);
  return {
    objects: parts.flat(),
    isIncremental: false,
    consistentAt: new Date(await timeOn(job.node)).toISOString(),
    dataBytes: bytesOf(parts.flat()),
    details: { engine: `${ENGINE} ${job.node.engineVersion}`, objectsByNode: parts.map(({ length }) => length).join() },
  };
};

const partsOf = (job: RestoreJob): NodeBackup[] => {
  const { objects, details } = backupFor(job, ENGINE);
  const rest = [...objects];
  return String(details['objectsByNode'])
    .split(',')
    .map((count) => rest.splice(0, Number(count)) as unknown as NodeBackup);
};

const restore = async (job: RestoreJob): Promise<void> => {
  const [{ peers }, parts] = [clusterOf(job), partsOf(job)];
  if (parts.length > peers.members.length)
    throw new BackupRefused(job.node.name, `the backup has rows of ${parts.length} nodes. Restore it into at least as many.`);
  const into = isReplicated(peers) ? 'replica' : 'shard';
  const apply = (node: PeerNode, object: StoredObject, statements: () => Promise<string[]>): Promise<void> =>
    once(`restore ${node.name}`, async () => {
      await endMarked(node);
      await takeFolder(node, job);
      await unpack(job, node, object);
      await runAll(node, job, await statements());
    });
  const partOf = (at: number): NodeBackup => parts[at] ?? [(parts[0] as NodeBackup)[0]];
  const fill = async (node: PeerNode, at: number): Promise<void> => {
    const [schema, ...pieces] = partOf(at);
    await apply(node, schema, () => schemaStatements(node, into));
    for (const piece of pieces) await apply(node, piece, async () => restoreStatements(node, await readContents<Piece>(node)));
  };
  const feed = (node: PeerNode, at: number): Promise<void> =>
    apply(node, partOf(at)[0], () => schemaStatements(node, into, job.isClone ? 'except-consumers' : true));
  const inTurn = async (work: typeof fill): Promise<void> => {
    for (const [at, node] of peers.members.entries()) {
      if (at > 0) await copyReplica(sqlOn(peers.members[0] as PeerNode, job), sqlOn(node, job), { signal: job.signal, onProgress: () => undefined });
      if (at < parts.length) await work(node, at);
    }
  };
  const onAll = (work: typeof fill): Promise<unknown> => (isReplicated(peers) ? inTurn(work) : allEnded(peers.members.map(work)));
  await onAll(fill);
  for (const extra of isReplicated(peers) ? [] : peers.members.slice(parts.length)) {
    await copyLookupTables(peers.members.slice(0, parts.length), extra, peers, job.signal);
  }
  if (!job.withoutJobs) await onAll(feed);
};

const verifyOn = async (job: RestoreJob, node: PeerNode, [schema, ...pieces]: NodeBackup): Promise<number> => {
  const check = <T>(object: StoredObject, how: (node: EngineNode, signal: AbortSignal) => Promise<T>): Promise<T> =>
    once(`check ${node.name} ${object.name}`, async () => {
      await endMarked(node);
      await emptyFolder(node);
      await requireResources(node, 2 * object.bytes, SANDBOX_MEMORY_BYTES);
      await unpack(job, node, object);
      return whileChecking(
        job,
        () => requireResources(node, 0),
        ({ signal }) => how(node, signal),
      );
    });
  await check(schema, checkSchema);
  let rows = 0;
  for (const piece of pieces) rows += await check(piece, checkPiece);
  return rows;
};

const verify = async (job: RestoreJob): Promise<string> => {
  const [{ members }, parts] = [clusterOf(job).peers, partsOf(job)];
  const counts: number[] = [];
  await allEnded(
    members.map(async (node, at) => {
      for (const part of parts.filter((_, index) => index % members.length === at)) counts.push(await verifyOn(job, node, part));
    }),
  );
  return `Restored the schema and ${counts.reduce((sum, rows) => sum + rows, 0)} rows in a sandbox, and compared the checksums of the tables’ parts.`;
};

/** @param pieceBytes a node with less data has one piece */
export const backupsIn = (pieceBytes: number): EngineBackups => ({
  take: (job) => inWorkspaces(job, (resumed) => take(resumed, pieceBytes)),
  restore: (job) => inWorkspaces(job, restore),
  verify: (job) => inWorkspaces(job, verify),
  cleanUp: (node) => removeReadBack(node).then(() => clearWorkspace(node)),
  admitClients,
});

export const BACKUPS = backupsIn(1024 ** 3);
