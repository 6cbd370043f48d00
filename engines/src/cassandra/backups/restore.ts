// Reading a backup into a running cluster of any size, or into a sandbox.
import { MIB, type Peers, type PeerWait, type RestoreJob, type StoredObject } from '@holdfast/domain';
import { counted } from '@holdfast/domain/grammar';
import { execIn, requireSuccess } from '@holdfast/infra/node-jobs';
import { allEnded } from '@holdfast/infra/waiting';
import { clusterOf } from '../../kit/backup-cluster.js';
import {
  backupFor,
  bytesOf,
  EXEC_AS_SANDBOX,
  expecting,
  inResumedWorkspace,
  marked,
  requireResources,
  runFor,
  runJobFor,
  throwIfDamaged,
  whileChecking,
  withinRoom,
  WORKSPACE,
} from '../../kit/backup-workspace.js';
import { downloadJson } from '../../kit/node-output.js';
import { awaitPeers } from '../../kit/peer-wait.js';
import { nextJob, once } from '../../kit/resumable.js';
import { baseSettings } from '../configuration.js';
import { install } from '../installation.js';
import { LAYOUT, requireState, SOFTWARE } from '../layout.js';
import { nodetool } from '../nodetool.js';
import { FREE_PORT, serverCommand } from '../scripts.js';
import { quoteName, withSession, type Session } from '../session.js';
import { LIVE_DEFAULTS } from '../spec/parameters.js';
import { heapMibFor } from '../spec/tuning.js';
import { awaitSchema } from '../status.js';
import { restoreAccess, schemaFor, settingGrace, type Manifest } from './manifest.js';
import { MANIFEST } from './take.js';

/** Archives that are larger together are unpacked one at a time. */
const BATCH_BYTES_MAX = 1024 * MIB;
const BATCH = `${WORKSPACE}/batch`;
const UNPACKED = `${BATCH}/unpacked`;
const SCHEMA = `${WORKSPACE}/schema`;
/** Until all archives are loaded, compaction must keep old tombstones: a later archive may come from a replica that had missed the deletion. */
const LOADING_GRACE_SECONDS = 20 * 365 * 86_400;
const DAMAGE = /CorruptSSTableException|CorruptBlockException|Invalid SSTable/;

export const fetchManifest = async (job: RestoreJob): Promise<Manifest> => {
  const object = backupFor(job, SOFTWARE).objects[0] as StoredObject;
  await job.repository.get(object, marked(job.node, ['sh', '-c', `cat > ${MANIFEST}`]), { signal: job.signal });
  return downloadJson<Manifest>(job.node, MANIFEST, object.bytes);
};

const forEachBatch = async <T>(order: RestoreJob, memoryBytes: number, use: (job: RestoreJob) => Promise<T>): Promise<T[]> => {
  const archives = order.chain[0].objects.slice(1);
  const results: T[] = [];
  for (const batch of bytesOf(archives) > BATCH_BYTES_MAX ? archives.map((each) => [each]) : [archives]) {
    const unpackAndUse = async (job: RestoreJob): Promise<T> => {
      for (const [index, archive] of batch.entries()) {
        const consumer = marked(job.node, ['sh', '-c', 'mkdir -p "$1" && tar -C "$1" -xf -', 'sh', `${UNPACKED}/${index}`]);
        await job.repository.get(archive, consumer, expecting(job, archive.bytes));
      }
      return use(job);
    };
    results.push(await once('batch', () => withinRoom(order, { diskBytes: bytesOf(batch), memoryBytes }, unpackAndUse)));
    await once('discard', () => order.node.machine.removePath(BATCH));
  }
  return results;
};

const isIndex = (statement: string): boolean => /^CREATE (?:CUSTOM )?INDEX /.test(statement);

const awaitIndexes = async (peers: Peers, wait: PeerWait): Promise<void> => {
  const unbuilt = async (session: Session): Promise<string | undefined> => {
    const namesOf = async (query: string): Promise<string[]> => (await session.rows<object>(query)).map((row) => Object.values(row).join('.'));
    // Despite its name, the first column holds the keyspace.
    const built = await namesOf('SELECT table_name, index_name FROM system."IndexInfo"');
    return (await namesOf('SELECT keyspace_name, index_name FROM system_schema.indexes')).find((name) => !name.startsWith('system.') && !built.includes(name));
  };
  for (const node of peers.members) await awaitPeers(wait, () => withSession(node, peers.credentials.superuser, unbuilt));
};

/** Cells keep their timestamps, so loading a copy twice changes nothing. */
const load = (job: RestoreJob): Promise<string> =>
  whileChecking(
    job,
    () => allEnded(clusterOf(job).peers.members.map((node) => requireResources(node, 0))),
    (watched) => runJobFor(watched, 'load', ['sh', LAYOUT.tool, 'holdfast.Load', UNPACKED]),
  );

/** A loader that was killed has left the limit lifted. */
const limitStreaming = async ({ node }: RestoreJob): Promise<void> => {
  const rate = (await requireState(node)).parameters['stream_throughput_outbound'] ?? LIVE_DEFAULTS.stream_throughput_outbound;
  for (const kind of ['--mib', '--entire-sstable-throughput']) await nodetool(node, 'setstreamthroughput', kind, String(Number.parseInt(rate, 10)));
};

export const restore = (order: RestoreJob): Promise<void> =>
  inResumedWorkspace(order, async (job) => {
    const [{ peers }, manifest] = [clusterOf(job), await fetchManifest(job)];
    const [schema, wait] = [schemaFor(manifest, peers.members.length), { signal: job.signal, onProgress: (): void => undefined }];
    const connected = (work: (session: Session) => Promise<void>): Promise<void> => withSession(job.node, job.credentials.superuser, work);
    const define = async (session: Session, statements: readonly string[]): Promise<void> => {
      for (const statement of statements) await session.rows(statement);
      await awaitSchema(peers, wait);
    };
    // A table with an index refuses whole SSTables that come without it. An earlier attempt may have created some.
    const createTables = async (session: Session): Promise<void> => {
      const indexes = await session.rows<{ keyspace_name: string; index_name: string }>('SELECT keyspace_name, index_name FROM system_schema.indexes');
      const own = indexes.filter((row) => manifest.keyspaces.some(({ name }) => name === row.keyspace_name));
      const drops = own.map((row) => `DROP INDEX ${quoteName(row.keyspace_name)}.${quoteName(row.index_name)}`);
      await define(session, [...drops, ...schema.filter((statement) => !isIndex(statement)), ...settingGrace(manifest, LOADING_GRACE_SECONDS)]);
    };
    await once('tables', () => connected(createTables));
    await forEachBatch(job, 0, load);
    await limitStreaming(job);
    await connected((session) => define(session, settingGrace(manifest)));
    await connected((session) => define(session, schema.filter(isIndex)).then(() => restoreAccess(session, manifest, job.credentials)));
    await awaitIndexes(peers, wait);
  });

const SANDBOX_SETTINGS = {
  ...baseSettings('sandbox', ['127.0.0.1']),
  listen_address: '127.0.0.1',
  rpc_address: '127.0.0.1',
  start_native_transport: false,
  num_tokens: 1,
  initial_token: '0',
  tombstone_warn_threshold: 2 ** 31 - 1,
  tombstone_failure_threshold: 2 ** 31 - 1,
};

/** Returns the number of rows. */
const readInSandbox = async (job: RestoreJob, heapMib: number): Promise<number> => {
  const { node, signal } = job;
  await runFor(job, ['mkdir', '-p', `${BATCH}/tmp`]);
  const port = Number(await runFor(job, ['sh', '-c', FREE_PORT]));
  await once('configure', () => node.machine.writeFile(`${BATCH}/${LAYOUT.config}`, JSON.stringify({ ...SANDBOX_SETTINGS, storage_port: port })));
  const properties = { ring_delay_ms: 0, skip_wait_for_gossip_to_settle: 0, unsafesystem: true };
  const server = serverCommand(await install(node), `${node.machine.dataDirectory}/${BATCH}`, `${heapMib}m`, properties);
  const argv = ['sh', '-c', EXEC_AS_SANDBOX, 'sh', ...server, '-Dholdfast.log=ERROR', 'holdfast.Prove', UNPACKED, SCHEMA] as const;
  const result = await execIn(node.machine, nextJob('prove'), marked(node, argv), { signal });
  throwIfDamaged(node, result.stdout + result.stderr, DAMAGE);
  const rows = /^rows read: (\d+)$/m.exec(requireSuccess(node.machine, ['the sandbox'], result).stdout)?.[1];
  if (rows === undefined) throw new Error(`${node.name}: the sandbox ended before it had read the backup. Verify the backup again.`);
  return Number(rows);
};

export const verify = (order: RestoreJob): Promise<string> =>
  inResumedWorkspace(order, async (job) => {
    const manifest = await fetchManifest(job);
    const heapMib = Math.max(256, Math.floor(heapMibFor(job.node) / 4));
    // NUL separates the statements. Comments may contain it, and do not matter to the sandbox.
    const statements = schemaFor(manifest, 1).map((statement) => statement.replaceAll('\0', ' '));
    await job.node.machine.writeFile(SCHEMA, statements.join('\0'));
    const counts = await forEachBatch(job, (heapMib + 256) * MIB, (batch) => readInSandbox(batch, heapMib));
    const rows = `${counts.reduce((sum, each) => sum + each)} rows${counts.length > 1 ? ', counting each copy' : ''}`;
    return `A sandbox imported ${counted(manifest.folders.length, 'table')}, checked their SSTables, and read ${rows}.`;
  });
