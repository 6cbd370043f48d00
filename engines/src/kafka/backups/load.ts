// Sends a backup's messages to a cluster that has its topics.
import { GIB, type RestoreJob, type ServerParameters, type StoredObject } from '@holdfast/domain';
import { BackupRefused, bytesOf } from '../../kit/backup-workspace.js';
import { once } from '../../kit/resumable.js';
import type { Cluster } from '../cluster.js';
import type { Definitions } from '../definitions.js';
import { alterSettings, TOPIC } from '../settings.js';
import { byTopic, inWords, keyOf, topicsOf, type PartitionName } from '../view.js';
import { DELETE_RECORDS } from '../wire/requests.js';
import { REQUEST_MS, type Session } from '../wire/session.js';
import { asking, byLeader, withBounds } from './asking.js';
import { largestOf, objectsOf, type SavedLog } from './logs.js';
import { continuing, MessagesNotCopied, runStep, stateAfter, writeFirstState, type Brokers } from './steps.js';
import type { Stored } from './stored.js';

const LONG_MAX = '9223372036854775807';

/** With these, a topic takes and keeps every message as it is, whichever settings it had when the message was written. */
export const WHILE_LOADING: ServerParameters = {
  'cleanup.policy': 'delete',
  'retention.ms': '-1',
  'retention.bytes': '-1',
  'segment.bytes': String(GIB),
  // Counted by the messages' own times, so years of them would make thousands of segments.
  'segment.ms': LONG_MAX,
  'max.message.bytes': String(GIB),
  'max.decompressed.message.bytes': null,
  'message.timestamp.type': 'CreateTime',
  'message.timestamp.before.max.ms': LONG_MAX,
  'message.timestamp.after.max.ms': LONG_MAX,
};

/** A partition that gets messages. */
export interface Target extends PartitionName, Pick<SavedLog, 'start' | 'pieces'> {
  readonly compression: string;
  /** Beyond these, messages are only checked. */
  readonly bytesLeft: number;
  /** The offset that the next message gets. */
  readonly next: number;
  /** How many were sent or checked. */
  readonly messages: number;
  /** The earliest time of a message that was sent. */
  readonly oldest: number;
  /** The former offsets of groups, ascending. */
  readonly positions: readonly number[];
  /** The new offsets for the first of these. The others are at the end. */
  readonly translated: readonly number[];
}

/** @param share for a verification: how much of each partition is sent, and then read back. With 0, messages are only checked, and no broker is asked. */
export const load = async (job: RestoreJob, brokers: Brokers, saved: Stored, share?: number): Promise<readonly Target[]> => {
  const logs = (saved.logs ?? []).filter(({ pieces }) => pieces.length > 0);
  if (logs.length === 0) return [];
  const objects = objectsFor(job, logs);
  const stateBytesMax = await once('empty', async () => {
    const emptied =
      share === 0 ? logs.map((log) => ({ ...log, next: 0 })) : await asking(job, brokers.peers, (cluster, session) => empty(cluster, session, logs));
    return writeFirstState(job.node, { targets: targetsOf(emptied, saved, share), largest: largestOf(logs), readsBack: Boolean(share) });
  });
  for (const [number, object] of objects.entries()) {
    const options = continuing(job, bytesOf(objects.slice(0, number)), bytesOf(objects));
    await runStep(job, brokers, { verb: 'load', number, object: object.name }, (command) => job.repository.get(object, command, options));
  }
  const { targets } = await stateAfter<{ targets: Target[] }>(job.node, objects.length, stateBytesMax);
  if (share === 0) return targets;
  await once('count', async () => {
    const found = await asking(job, brokers.peers, (cluster) => withBounds(cluster, targets));
    const wrong = found.filter(({ next }, at) => next !== targets[at]?.next);
    if (wrong.length > 0)
      throw new MessagesNotCopied(job.node.name, `${inWords(wrong)} ${wrong.length === 1 ? 'has' : 'have'} more or fewer messages than were sent. Try again.`);
  });
  return targets;
};

/** Objects whose messages were all deleted or saved again are not read. */
const objectsFor = ({ chain, node }: RestoreJob, logs: readonly SavedLog[]): StoredObject[] => {
  const [needed, all] = [objectsOf(logs), chain.flatMap(({ objects }) => objects)];
  const missing = [...needed].find((name) => !all.some((object) => object.name === name));
  if (missing !== undefined) throw new BackupRefused(node.name, `the backup builds on ${missing}, which is in none of its parents. Use another backup.`);
  return all.filter(({ name }) => needed.has(name));
};

/** Deletes what a failed attempt has sent. The topics stay, since a parameter may forbid deleting them. */
const empty = async (cluster: Cluster, session: Session, logs: readonly SavedLog[]): Promise<(SavedLog & { next: number })[]> => {
  const settings = topicsOf(logs).map((topic) => [topic, WHILE_LOADING] as const);
  await alterSettings(session, TOPIC, settings);
  await cluster.catchUp();
  const bounded = await withBounds(cluster, logs);
  const used = bounded.filter(({ first, next }) => first < next).map(({ topic, index, next }) => ({ topic, index, offset: next }));
  for (const [leader, own] of await byLeader(cluster, used)) await leader.ask(DELETE_RECORDS, { topics: byTopic(own), timeoutMs: REQUEST_MS });
  return bounded;
};

const targetsOf = (logs: readonly (SavedLog & { next: number })[], { groups, compression }: Stored, share: number | undefined): Target[] => {
  const [codecs, positions] = [new Map(compression), new Map(logs.map((log) => [keyOf(log), new Set<number>()]))];
  for (const { offsets } of groups) for (const position of offsets) positions.get(keyOf(position))?.add(position.offset);
  return logs.map(({ topic, index, start, pieces, next }) => ({
    ...{ topic, index, start, pieces, next, messages: 0, oldest: Number.MAX_SAFE_INTEGER, translated: [] },
    compression: codecs.get(topic) ?? 'none',
    bytesLeft: Math.ceil(bytesOf(pieces) * (share ?? 1)),
    positions: [...(positions.get(keyOf({ topic, index })) ?? [])].sort((one, other) => one - other),
  }));
};

/** Each group continues with the first message that it had not read. */
export const translatedGroups = ({ groups }: Definitions, targets: readonly Target[]): Definitions['groups'] => {
  const byKey = new Map(targets.map((target) => [keyOf(target), target]));
  const offsetIn = (target: Target | undefined, former: number): number => target?.translated[target.positions.indexOf(former)] ?? target?.next ?? 0;
  return groups.map((group) => ({ ...group, offsets: group.offsets.map((each) => ({ ...each, offset: offsetIn(byKey.get(keyOf(each)), each.offset) })) }));
};
