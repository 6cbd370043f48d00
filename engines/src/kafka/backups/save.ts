// Takes a backup: objects with messages, then one that describes them and the cluster.
import { GIB, RepositoryFailed, type BackupJob, type EngineBackups, type Peers, type ServerBackup, type StoredObject } from '@holdfast/domain';
import { readScript } from '@holdfast/infra/scripts';
import { clusterOf } from '../../kit/backup-cluster.js';
import { BackupRefused, bytesOf, marked, runFor, timeOn, WORKSPACE } from '../../kit/backup-workspace.js';
import { downloadJson } from '../../kit/node-output.js';
import { once } from '../../kit/resumable.js';
import type { Cluster } from '../cluster.js';
import { PRIVATE } from '../configuration.js';
import { readDefinitions, type Definitions } from '../definitions.js';
import { LAYOUT, SERVICE } from '../layout.js';
import { roomOf } from '../room.js';
import { readSettings, TOPIC } from '../settings.js';
import { inWords, keyOf, topicIdsOf } from '../view.js';
import type { Session } from '../wire/session.js';
import { asking, withBounds } from './asking.js';
import { objectsOf, openLogs, type LiveLog, type OpenLog, type SavedLog } from './logs.js';
import { continuing, MessagesNotCopied, runStep, stateAfter, writeFirstState } from './steps.js';
import { fetchStored, OBJECT, type Stored } from './stored.js';

const FILE = `${WORKSPACE}/${OBJECT}`;
const SURVEY = `${WORKSPACE}/survey.json`;
const COMPRESSION = readScript(import.meta.url, 'scripts/compression.pl');

export interface SaveLimits {
  readonly objectBytesMax: number;
  readonly objectsMax: number;
  readonly transactionWaitMs: number;
}

/** Such an object fits the 10,000 parts of an upload to S3. Kafka aborts a transaction with the default time-out after at most 70 s. */
export const SAVE_LIMITS: SaveLimits = { objectBytesMax: 64 * GIB, objectsMax: 256, transactionWaitMs: 75_000 };

/** Limits for what is read back from the node. */
interface Sizes {
  readonly surveyBytes: number;
  readonly stateBytesMax: number;
}

type Described = Pick<ServerBackup, 'isIncremental' | 'consistentAt' | 'dataBytes'>;
type Job = Parameters<EngineBackups['take']>[0];

export const save = async (job: Job, limits: SaveLimits): Promise<ServerBackup> => {
  const { node, repository, prefix, signal } = job;
  const { peers } = clusterOf(job);
  const { surveyBytes, stateBytesMax } = await once('begin', () => begin(job, peers, limits));
  const objects: StoredObject[] = [];
  const logsNow = async (): Promise<OpenLog[]> => (await stateAfter<{ logs: OpenLog[] }>(node, objects.length, stateBytesMax)).logs;
  let logs = await logsNow();
  for (; logs.some(({ state }) => state === 'open'); logs = await logsNow()) {
    if (objects.length === limits.objectsMax)
      throw new BackupRefused(node.name, `the messages do not fit a backup of ${(objects.length * limits.objectBytesMax) / GIB} GiB. Shorten their retention.`);
    const step = { verb: 'save', number: objects.length, object: `${prefix}messages-${objects.length + 1}` } as const;
    const options = continuing(job, bytesOf(objects));
    objects.push(await runStep(job, { peers, client: LAYOUT.client }, step, (command) => repository.put(step.object, command, options)));
  }
  const described = await once('describe', () => describe(job, peers, logs, surveyBytes));
  const last = await repository.put(`${prefix}${OBJECT}`, marked(node, ['cat', FILE]), { signal });
  return {
    ...described,
    objects: [...objects, last],
    dataBytes: described.dataBytes + last.bytes,
    details: { engine: `${SERVICE} ${node.engineVersion}`, groupSettings: 'saved', messages: 'saved' },
  };
};

const begin = async (job: Job, peers: Peers, { objectBytesMax, transactionWaitMs }: SaveLimits): Promise<Sizes> => {
  const ofParent = await logsOfParent(job);
  const { definitions, logs, messageBytesMax } = await asking(job, peers, survey);
  const text = JSON.stringify({ ...definitions, compression: await compressionOf(job, peers) } satisfies Stored);
  await job.node.machine.writeFile(SURVEY, text, PRIVATE);
  const waitsUntil = (await timeOn(job.node)) + transactionWaitMs;
  const stateBytesMax = await writeFirstState(job.node, { logs: openLogs(logs, ofParent), objectBytesMax, messageBytesMax, waitsUntil });
  return { surveyBytes: Buffer.byteLength(text), stateBytesMax };
};

/** Empty if the backup must be full. */
const logsOfParent = async (job: Job): Promise<readonly SavedLog[]> => {
  try {
    return job.parent === undefined ? [] : ((await fetchStored(job, job.parent)).logs ?? []);
  } catch (error) {
    if (error instanceof RepositoryFailed && (error.code === 'object-missing' || error.code === 'object-damaged')) return [];
    throw error;
  }
};

/** The groups' positions are read before the ends of the logs, so that the backup has all that a consumer has written for what it has read. */
const survey = async (cluster: Cluster, session: Session): Promise<{ definitions: Definitions; logs: LiveLog[]; messageBytesMax: number }> => {
  const ids = await topicIdsOf(session);
  const definitions = await readDefinitions(cluster);
  const names = definitions.topics.map(({ name }) => name);
  const settings = await readSettings(session, TOPIC, names, { names: ['cleanup.policy', 'max.message.bytes'] });
  const partitions = definitions.topics.flatMap(({ name: topic, partitions: length }) => {
    const [topicId, policy] = [ids.get(topic), settings.get(topic)?.['cleanup.policy']];
    if (topicId === undefined || policy === undefined) throw session.silence(`topic ${topic} was created or deleted while it was read`);
    return Array.from({ length }, (_, index) => ({ topic, topicId, index, isCompacted: policy.includes('compact') }));
  });
  return {
    definitions,
    logs: (await withBounds(cluster, partitions)).map(({ first, next, ...log }) => ({ ...log, start: first, goal: next })),
    messageBytesMax: [...settings.values()].reduce((most, own) => Math.max(most, Number(own['max.message.bytes'])), 0),
  };
};

const compressionOf = async (job: BackupJob, { members }: Peers): Promise<[string, string][]> => {
  const codecs = new Map<string, string>();
  for (const node of members) {
    const lines = await runFor({ ...job, node }, ['perl', '-e', COMPRESSION, LAYOUT.data]);
    for (const [, topic = '', codec = ''] of lines.matchAll(/^(\S+) (gzip|snappy|lz4|zstd)$/gm)) codecs.set(topic, codec);
  }
  return [...codecs];
};

/** Leaves out topics that were deleted meanwhile: the consumer may have read on in a new one of their name. */
const describe = async (job: Job, peers: Peers, read: readonly OpenLog[], surveyBytes: number): Promise<Described> => {
  const { node, prefix } = job;
  const consistentAt = new Date(await timeOn(node)).toISOString();
  const { ids, sizes } = await asking(job, peers, async (cluster, session) => ({
    ids: await topicIdsOf(session),
    ...(await roomOf(await cluster.answering())),
  }));
  const logs = read.filter(({ topic, topicId }) => ids.get(topic) === topicId).map(({ goal: _goal, fearsGaps: _fearsGaps, ...log }) => log);
  const unread = logs.filter(({ state }) => state === 'deleted');
  if (unread.length > 0) throw new MessagesNotCopied(node.name, `the brokers disagree on whether ${inWords(unread)} exist. Try again.`);
  const [saved, kept] = [await downloadJson<Stored>(node, SURVEY, surveyBytes), new Set(logs.map(({ topic }) => topic))];
  const groups = saved.groups
    .map((group) => ({ ...group, offsets: group.offsets.filter(({ topic }) => kept.has(topic)) }))
    .filter(({ offsets }) => offsets.length > 0);
  const stored: Stored = { ...saved, topics: saved.topics.filter(({ name }) => kept.has(name)), groups, logs };
  await node.machine.writeFile(FILE, JSON.stringify(stored), PRIVATE);
  return {
    consistentAt,
    isIncremental: [...objectsOf(logs)].some((name) => !name.startsWith(prefix)),
    // Frames are larger than a compressed log, and plans refuse hosts that lack room for this.
    dataBytes: logs.reduce((sum, log) => sum + Math.min(bytesOf(log.pieces), sizes.get(keyOf(log)) ?? Infinity), 0),
  };
};
