// Checks every message of a backup, and restores a part that fits beside the node's own server.
import { randomUUID } from 'node:crypto';
import { MIB, type PeerNode, type Peers, type RestoreJob } from '@holdfast/domain';
import { clusterOf } from '../../kit/backup-cluster.js';
import { BackupRefused, bytesOf, runFor, startSandbox, withinRoom, WORKSPACE, WORKSPACE_DATA } from '../../kit/backup-workspace.js';
import { LOG_TAIL_LINES, unlessSilent } from '../../kit/node-errors.js';
import { once } from '../../kit/resumable.js';
import { clientSettings, CORDON, PRIVATE, renderProperties, serverSettings } from '../configuration.js';
import { LAYOUT, pathOn } from '../layout.js';
import { plainLoginsOf } from '../plain-logins.js';
import { formatCommand, javaCommand } from '../server.js';
import { SANDBOX_PORT } from '../spec/ports.js';
import { brokersOf, counted, inWords, unfenced } from '../view.js';
import { withSession } from '../wire/session.js';
import { load, type Target } from './load.js';
import { largestOf } from './logs.js';
import { restoreInto } from './restore.js';
import type { Brokers } from './steps.js';
import { fetchStored, newestOf, type Stored } from './stored.js';

const SANDBOX_START_MS = 180_000;
/** The sandbox starts empty, so nothing in its log shows a damaged backup. */
const NO_DAMAGE = /(?!)/;
/** The memory of Kafka's clients. Where they do not fit beside the sandbox, they check the messages before it starts. */
const CLIENT_BYTES = 256 * MIB;
export const SAMPLE_BYTES = 128 * MIB;

export const verify = async (job: RestoreJob, sampleBytes: number): Promise<string> => {
  const saved = await fetchStored(job, newestOf(job));
  const { topics, logs = [] } = saved;
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions, 0);
  const bytes = bytesOf(logs.flatMap(({ pieces }) => pieces));
  const heap = 128 + Math.ceil(partitions / 16 + (3 * largestOf(logs)) / MIB);
  // A partition's share ends with a whole message.
  const diskBytes = (32 + partitions / 16) * MIB + logs.reduce((sum, { largest }) => sum + largest, Math.min(bytes, sampleBytes));
  const memoryBytes = (heap + 128) * MIB;
  const hasRoomForBoth = await once('memory', async () => (await job.node.machine.metrics()).memoryAvailableBytes >= memoryBytes + CLIENT_BYTES);
  const targets = await withinRoom(job, { diskBytes, memoryBytes }, async (watched) => {
    if (hasRoomForBoth) return (await restoreInto(watched, await startEmpty(watched, heap), saved, Math.min(1, sampleBytes / bytes))).targets;
    const checked = await load(watched, { peers: clusterOf(job).peers, client: LAYOUT.client }, saved, 0);
    await restoreInto(watched, await startEmpty(watched, heap), { ...saved, logs: [] });
    return checked;
  });
  return inSentences(saved, targets);
};

/** Starts an empty cluster of one node beside the node's own server, with its certificate. */
const startEmpty = async (job: RestoreJob, heap: number): Promise<Brokers> => {
  const node: PeerNode = { ...job.node, number: 1, port: SANDBOX_PORT, memoryBytes: heap * MIB, tunedFor: undefined };
  const peers: Peers = { ...clusterOf(job).peers, identity: randomUUID(), members: [node], unreachable: [], parameters: {} };
  const [file, client] = [`${WORKSPACE}/${LAYOUT.settings}`, `${WORKSPACE}/${LAYOUT.client}`];
  await once('format', async () => {
    const small = { [CORDON]: '', 'offsets.topic.num.partitions': '1', 'share.coordinator.state.topic.num.partitions': '1' };
    await node.machine.writeFile(file, renderProperties({ ...serverSettings(node, peers, WORKSPACE_DATA), ...small }), PRIVATE);
    await node.machine.writeFile(client, renderProperties(clientSettings(node, plainLoginsOf(peers.credentials, undefined).holdfast)), PRIVATE);
    await node.machine.removePath(WORKSPACE_DATA);
    await runFor(job, await formatCommand(node, peers, file, true));
  });
  const deadline = performance.now() + SANDBOX_START_MS;
  const isReady = async (): Promise<boolean> => {
    if (unfenced((await withSession(node, peers.credentials.superuser, brokersOf).catch(unlessSilent)) ?? []).length > 0) return true;
    if (performance.now() < deadline) return false;
    const why = `the server that verifies the backup does not answer. Check that Holdfast can reach port ${SANDBOX_PORT}. Its log ends with:`;
    throw new BackupRefused(node.name, why, await node.machine.serviceLog(WORKSPACE, LOG_TAIL_LINES));
  };
  const flags = [`-Xmx${heap}m`, `-Djava.io.tmpdir=${pathOn(node, WORKSPACE)}`];
  await startSandbox(job, [...(await javaCommand(node, 'toolFlags')), ...flags, 'kafka.Kafka', file], NO_DAMAGE, isReady);
  return { peers, client };
};

const inSentences = ({ topics, acls, quotas, groups, logs }: Stored, targets: readonly Target[]): string => {
  const sum = (field: 'messages' | 'next'): number => targets.reduce((total, target) => total + target[field], 0);
  const counts = [counted(topics.length, 'topic'), counted(acls.length, 'ACL'), counted(quotas.length, 'quota'), counted(groups.length, 'consumer group')];
  const restored = `Restored into an empty server and read back: ${counts.join(', ')}`;
  if (logs === undefined) return `${restored}. The backup is from an earlier release, and holds no messages.`;
  const blocked = logs.filter(({ state }) => state === 'blocked');
  return [
    `${restored}, ${counted(sum('next'), 'message')}.`,
    ...(sum('messages') > sum('next') ? [`All ${sum('messages')} messages were read from the repository and checked.`] : []),
    ...(blocked.length > 0 ? [`It lacks what follows a transaction that stayed open, in ${inWords(blocked)}.`] : []),
  ].join(' ');
};
