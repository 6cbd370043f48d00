// What one broker says about its cluster.
import { randomInt } from 'node:crypto';
import { waitFor } from '@holdfast/infra/waiting';
import { MIN_IN_SYNC } from './configuration.js';
import { readSettings, TOPIC } from './settings.js';
import * as wire from './wire/requests.js';
import { REQUEST_MS, type Session } from './wire/session.js';

export interface PartitionName {
  readonly topic: string;
  readonly index: number;
}

export interface Partition extends PartitionName {
  readonly isInternal: boolean;
  /** Negative if it is offline. */
  readonly leader: number;
  /** Without those that a move is still filling. The first is the preferred leader. */
  readonly replicas: readonly number[];
  readonly inSync: readonly number[];
}

export interface RunningMove extends PartitionName {
  readonly adding: readonly number[];
}

export interface Broker {
  readonly id: number;
  readonly host: string;
  readonly rack?: string | null;
  readonly isFenced: boolean;
}

export interface Controller {
  readonly id: number;
  readonly directory: string;
  readonly isCaughtUp: boolean;
}

export interface Quorum {
  readonly leader: number;
  readonly voters: readonly Controller[];
  readonly observers: readonly Controller[];
}

/** An idle controller fetches twice a second. */
const CAUGHT_UP_MS = 5_000;

export const keyOf = ({ topic, index }: PartitionName): string => `${topic}-${index}`;

export const byTopic = <T extends PartitionName>(partitions: readonly T[]): { name: string; partitions: T[] }[] => {
  const topics = new Map<string, T[]>(partitions.map(({ topic }) => [topic, []]));
  for (const partition of partitions) topics.get(partition.topic)?.push(partition);
  return [...topics].map(([name, own]) => ({ name, partitions: own }));
};

export const flattened = <T>(topics: readonly { name: string; partitions: readonly T[] }[]): (T & { topic: string })[] =>
  topics.flatMap(({ name, partitions }) => partitions.map((partition) => ({ ...partition, topic: name })));

export const topicsOf = (partitions: readonly PartitionName[]): string[] => [...new Set(partitions.map(({ topic }) => topic))];

export const counted = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;

/** `7 partitions of a, b, c and 2 more`. */
export const inWords = (partitions: readonly PartitionName[]): string => {
  const topics = topicsOf(partitions).sort((one, other) => Number(one.startsWith('__')) - Number(other.startsWith('__')) || one.localeCompare(other));
  return `${counted(partitions.length, 'partition')} of ${topics.slice(0, 3).join(', ')}${topics.length > 3 ? ` and ${topics.length - 3} more` : ''}`;
};

export const brokersOf = async (session: Session): Promise<readonly Broker[]> =>
  (await session.ask(wire.DESCRIBE_CLUSTER, { withOperations: false, endpointType: 1, withFenced: true })).nodes;

export const unfenced = (brokers: readonly Broker[]): number[] => brokers.filter(({ isFenced }) => !isFenced).map(({ id }) => id);

/** Of two brokers with one address, the later has replaced the earlier. */
export const ownIdOf = async (session: Session): Promise<number> => {
  const ids = (await brokersOf(session)).filter(({ host }) => host === session.node.machine.address).map(({ id }) => id);
  if (ids.length === 0) throw session.silence('its broker is not registered');
  return Math.max(...ids);
};

/** Comes from the active controller, so there is no answer without a quorum. */
export const quorumOf = async (session: Session): Promise<Quorum> => {
  const [log] = flattened((await session.ask(wire.DESCRIBE_QUORUM, { topics: [{ name: '__cluster_metadata', partitions: [{ index: 0 }] }] })).topics);
  if (log === undefined) throw session.silence('it knows no quorum');
  const now = Math.max(...log.voters.map(({ caughtUpAt }) => caughtUpAt));
  const read = (all: typeof log.voters): Controller[] =>
    all.map(({ id, directory, caughtUpAt }) => ({ id, directory, isCaughtUp: now - caughtUpAt < CAUGHT_UP_MS }));
  return { leader: log.leader, voters: read(log.voters), observers: read(log.observers) };
};

/** Comes from the active controller too. */
export const movesOf = async (session: Session): Promise<RunningMove[]> =>
  flattened((await session.ask(wire.LIST_REASSIGNMENTS, { timeoutMs: REQUEST_MS, topics: null })).topics);

export const partitionsOf = async (session: Session, moves: readonly RunningMove[]): Promise<Partition[]> => {
  const adding = new Map(moves.map((move) => [keyOf(move), move.adding]));
  const { topics } = await session.ask(wire.METADATA, { topics: null, create: false, withOperations: false }, wire.CODES.unknownTopic);
  return topics.flatMap(({ name: topic, isInternal, partitions }) =>
    partitions.map(({ index, leader, replicas, inSync }) => {
      const filling = adding.get(keyOf({ topic, index })) ?? [];
      return { topic, index, isInternal, leader, inSync, replicas: replicas.filter((id) => !filling.includes(id)) };
    }),
  );
};

export const topicIdsOf = async (session: Session): Promise<Map<string, string>> => {
  const { topics } = await session.ask(wire.METADATA, { topics: null, create: false, withOperations: false }, wire.CODES.unknownTopic);
  return new Map(topics.map(({ name, id }) => [name, id]));
};

/** Gives a partition's `min.insync.replicas` as it is set, which may exceed its replicas. */
export type Minimums = (partition: PartitionName) => number;

export const minimumsOf = async (session: Session, partitions: readonly PartitionName[]): Promise<Minimums> => {
  const settings = await readSettings(session, TOPIC, topicsOf(partitions), { names: [MIN_IN_SYNC] });
  return ({ topic }) => Number(settings.get(topic)?.[MIN_IN_SYNC] ?? 1);
};

/** Of those partitions that the session's broker leads, by `keyOf`. */
export const offsetsOf = async (session: Session, partitions: readonly PartitionName[], which: 'first' | 'next'): Promise<Map<string, number>> => {
  const topics = byTopic(partitions.map(({ topic, index }) => ({ topic, index, epoch: -1, time: which === 'first' ? -2 : -1 })));
  const ends = flattened((await session.ask(wire.LIST_OFFSETS, { replica: -1, onlyCommitted: false, topics }, ...wire.TRANSIENT_CODES)).topics);
  return new Map(ends.filter(({ error }) => error === 0).map((end) => [keyOf(end), end.offset]));
};

export const diskOf = async (session: Session): Promise<{ freeBytes: number; partitions: (PartitionName & { bytes: number })[] }> => {
  const [folder] = (await session.ask(wire.DESCRIBE_LOG_DIRS, { topics: null })).folders;
  return { freeBytes: folder?.freeBytes ?? 0, partitions: flattened(folder?.topics ?? []) };
};

export const MARKER = { type: 'client-id', name: 'holdfast-marker' };

/**
 * Returns when the brokers show all that the controller had decided before the call. No request says how far a broker has applied the metadata,
 * so this writes a quota for a client that does not exist, and waits until they show it.
 */
export const catchUp = async (sessions: readonly Session[]): Promise<void> => {
  const value = randomInt(1, 2 ** 31);
  const mark = (remove: boolean): Promise<unknown> | undefined =>
    sessions[0]?.ask(wire.ALTER_QUOTAS, { quotas: [{ entity: [MARKER], limits: [{ name: 'consumer_byte_rate', value, remove }] }], validateOnly: false });
  await mark(false);
  for (const session of sessions) {
    const look = async (): Promise<unknown> =>
      (await session.ask(wire.DESCRIBE_QUOTAS, { filters: [{ ...MARKER, matchType: 0 }], isStrict: true })).quotas.find(
        ({ limits }) => limits[0]?.value === value,
      );
    await waitFor(look, { timeoutMs: REQUEST_MS, intervalMs: 25, onTimeout: () => session.silence('its metadata lags behind the controller') });
  }
  await mark(true);
};
