import { randomUUID } from 'node:crypto';
import { type BackupJob, type EngineBackups, MIB, type PeerNode, type Peers, type PeerWait, type RestoreJob } from '@holdfast/domain';
import { accountsOf } from '../kit/accounts.js';
import { clusterOf } from '../kit/backup-cluster.js';
import {
  backupFor,
  BackupRefused,
  clearWorkspace,
  marked,
  recordedBytes,
  requireResources,
  runFor,
  startSandbox,
  timeOn,
  WORKSPACE,
  WORKSPACE_DATA,
} from '../kit/backup-workspace.js';
import { LOG_TAIL_LINES, unlessSilent } from '../kit/node-errors.js';
import { downloadJson } from '../kit/node-output.js';
import { inheritRights } from './accounts.js';
import { withCluster, type Cluster } from './cluster.js';
import { CORDON, PRIVATE, renderProperties, serverSettings } from './configuration.js';
import { applyDefinitions, promisesOf, readDefinitions, type Definitions } from './definitions.js';
import { LAYOUT, SERVICE } from './layout.js';
import { formatCommand, javaCommand } from './server.js';
import { SANDBOX_PORT } from './spec/ports.js';
import { brokersOf, counted, unfenced } from './view.js';
import { withSession } from './wire/session.js';

const OBJECT = 'definitions.json';
const FILE = `${WORKSPACE}/${OBJECT}`;
const SANDBOX_START_MS = 180_000;
const STALLED_MS = 120_000;
/** The sandbox starts empty, so nothing in its log shows a damaged backup. */
const NO_DAMAGE = /(?!)/;

/** Gives up when the same thing has been awaited for minutes. */
const waitOf = ({ signal, node }: BackupJob): PeerWait => {
  const firstSeen = new Map<string, number>();
  const onProgress = (awaited: string): void => {
    const since = firstSeen.get(awaited) ?? performance.now();
    firstSeen.set(awaited, since);
    if (performance.now() - since > STALLED_MS) throw new BackupRefused(node.name, `Kafka is not ready. ${awaited} Try again when the cluster is healthy.`);
  };
  return { signal, onProgress };
};

/** Definitions are small, so an interrupted call starts over. */
const inWorkspace = async <T>(job: BackupJob, work: () => Promise<T>): Promise<T> => {
  await clearWorkspace(job.node);
  await runFor(job, ['mkdir', '-m', '700', WORKSPACE]);
  return work().finally(() => clearWorkspace(job.node));
};

const read = async (job: BackupJob, cluster: Cluster): Promise<Definitions> => {
  let found!: Definitions;
  await cluster.until(waitOf(job), async () => void (found = await readDefinitions(cluster)));
  return found;
};

const fetchDefinitions = async (job: RestoreJob): Promise<Definitions> => {
  const { node, repository, signal } = job;
  for (const object of backupFor(job, SERVICE).objects) await repository.get(object, marked(node, ['sh', '-c', 'cat > "$0"', FILE]), { signal });
  return downloadJson<Definitions>(node, FILE, recordedBytes(job));
};

const restoreInto = (job: RestoreJob, peers: Peers, saved: Definitions): Promise<void> =>
  withCluster(peers, async (cluster) => {
    await applyDefinitions(cluster, saved, waitOf(job));
    const given = new Set(promisesOf(await read(job, cluster)));
    const missing = promisesOf(saved).filter((promise) => !given.has(promise));
    if (missing.length > 0)
      throw new BackupRefused(job.node.name, `the restored server lacks ${counted(missing.length, 'item')} of the backup:`, missing.slice(0, 10));
    for (const { name, logins } of accountsOf(peers.credentials))
      await cluster.until(waitOf(job), (session) => inheritRights(session, name, logins, saved.users));
  });

/** Starts an empty cluster of one node beside the node's own server, with its certificate. */
const startEmpty = async (job: RestoreJob, partitions: number): Promise<Peers> => {
  const heap = 128 + Math.ceil(partitions / 16);
  await requireResources(job.node, (32 + partitions / 16) * MIB, (heap + 128) * MIB);
  const node: PeerNode = { ...job.node, number: 1, port: SANDBOX_PORT, memoryBytes: heap * MIB, tunedFor: undefined };
  const peers: Peers = { ...clusterOf(job).peers, identity: randomUUID(), members: [node], unreachable: [], parameters: {} };
  const file = `${WORKSPACE}/${LAYOUT.settings}`;
  await node.machine.writeFile(
    file,
    renderProperties({ ...serverSettings(node, peers, WORKSPACE_DATA), [CORDON]: '', 'offsets.topic.num.partitions': '1' }),
    PRIVATE,
  );
  await runFor(job, await formatCommand(node, peers, file, true));
  const deadline = performance.now() + SANDBOX_START_MS;
  const isReady = async (): Promise<boolean> => {
    if (unfenced((await withSession(node, peers.credentials.superuser, brokersOf).catch(unlessSilent)) ?? []).length > 0) return true;
    if (performance.now() < deadline) return false;
    const why = `the server that verifies the backup does not answer. Check that Holdfast can reach port ${SANDBOX_PORT}. Its log ends with:`;
    throw new BackupRefused(node.name, why, await node.machine.serviceLog(WORKSPACE, LOG_TAIL_LINES));
  };
  await startSandbox(job, [...(await javaCommand(node, 'toolFlags')), `-Xmx${heap}m`, 'kafka.Kafka', file], NO_DAMAGE, isReady);
  return peers;
};

export const BACKUPS: EngineBackups = {
  take: (job) =>
    inWorkspace(job, async () => {
      const { node, repository, prefix, signal } = job;
      await node.machine.writeFile(FILE, JSON.stringify(await withCluster(clusterOf(job).peers, (cluster) => read(job, cluster))), PRIVATE);
      const consistentAt = new Date(await timeOn(node)).toISOString();
      const object = await repository.put(`${prefix}${OBJECT}`, marked(node, ['cat', FILE]), { signal });
      return {
        objects: [object],
        isIncremental: false,
        consistentAt,
        dataBytes: object.bytes,
        details: { engine: `${SERVICE} ${node.engineVersion}`, groupSettings: 'saved' },
      };
    }),
  restore: (job) => inWorkspace(job, async () => restoreInto(job, clusterOf(job).peers, await fetchDefinitions(job))),
  verify: (job) =>
    inWorkspace(job, async () => {
      const saved = await fetchDefinitions(job);
      const { topics, acls, quotas, groups } = saved;
      await restoreInto(
        job,
        await startEmpty(
          job,
          topics.reduce((sum, { partitions }) => sum + partitions, 0),
        ),
        saved,
      );
      const counts = [counted(topics.length, 'topic'), counted(acls.length, 'ACL'), counted(quotas.length, 'quota'), counted(groups.length, 'consumer group')];
      return `Restored into an empty server and read back: ${counts.join(', ')}. The backup holds no messages.`;
    }),
  cleanUp: clearWorkspace,
};
