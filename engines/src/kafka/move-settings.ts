// The settings that a move changes while it runs. Each change is noted in the cluster first, so that exactly that is taken back, by any worker.
import type { ServerParameters } from '@holdfast/domain';
import { z } from 'zod';
import { MIN_IN_SYNC, type Settings } from './configuration.js';
import type { Move } from './placement.js';
import { ALL_BROKERS, alterSettings, BROKER, brokerSettings, readSettings, SOURCES, TOPIC } from './settings.js';
import { byTopic, catchUp, MARKER, minimumsOf, movesOf, partitionsOf, topicsOf, type RunningMove } from './view.js';
import { ALTER_QUOTAS, DESCRIBE_QUOTAS, type Quota } from './wire/requests.js';
import type { Session } from './wire/session.js';

/** Senders are not throttled: their limit also counts what they send to replicas in sync, so a busy topic would never arrive. */
const RECEIVERS = 'follower.replication.throttled.replicas';
/** It also limits the replicas that users have listed, so the default is in force only during a move. */
export const RATE = { name: 'follower.replication.throttled.rate', byDefault: String(50 * 1024 ** 2) };
/** Kafka has no place for notes, so each is the name of a client with a quota. */
const NOTE = 'holdfast-move ';

const MOVE_NOTE = z.object({
  topic: z.string(),
  indexes: z.array(z.number()),
  /** What was added to the topic's list, as `partition:broker`. */
  throttled: z.array(z.string()),
  minimum: z.object({ lowered: z.string(), former: z.string().nullable() }).optional(),
});
export type MoveNote = Readonly<z.infer<typeof MOVE_NOTE>>;

const nameOf = (note: MoveNote): string => NOTE + JSON.stringify(note);

/** Users may give their quotas any name. A note is removed by its name, so it counts only if it is spelled as Holdfast would. */
const noteIn = ({ entity: [first] }: Quota): MoveNote | undefined => {
  if (!first?.name?.startsWith(NOTE)) return undefined;
  try {
    const note = JSON.parse(first.name.slice(NOTE.length)) as MoveNote;
    return MOVE_NOTE.safeParse(note).success && nameOf(note) === first.name ? note : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
};

export const isOwnQuota = (quota: Quota): boolean => quota.entity[0]?.name === MARKER.name || noteIn(quota) !== undefined;

export const notesOf = async (session: Session): Promise<MoveNote[]> => {
  const { quotas } = await session.ask(DESCRIBE_QUOTAS, { filters: [], isStrict: false });
  return quotas.flatMap((quota) => noteIn(quota) ?? []);
};

export const isNoted = (move: RunningMove, notes: readonly MoveNote[]): boolean =>
  notes.some(({ topic, indexes }) => topic === move.topic && indexes.includes(move.index));

/** The topics must have no notes. */
export const prepareTopics = async (session: Session, moves: readonly Move[]): Promise<void> => {
  const [minimum, settings] = [await minimumsOf(session, moves), await settingsOf(session, topicsOf(moves))];
  const notes = byTopic(moves).map(({ name: topic, partitions }): MoveNote => {
    const listed = listedIn(settings(topic));
    const arriving = partitions.flatMap(({ index, replicas, target }) => target.filter((id) => !replicas.includes(id)).map((id) => `${index}:${id}`));
    const copies = Math.min(...partitions.flatMap(({ replicas, target }) => [replicas.length, target.length]));
    return {
      topic,
      indexes: partitions.map(({ index }) => index),
      throttled: listed.includes('*') ? [] : arriving.filter((entry) => !listed.includes(entry)),
      // Kafka caps the minimum at the number of replicas, but counts those that are being filled. Writes would be refused for the whole move.
      ...(partitions.some((move) => minimum(move) > copies) && { minimum: { lowered: String(copies), former: settings(topic)[MIN_IN_SYNC] ?? null } }),
    };
  });
  await alterNotes(session, notes, 'add');
  if ((await rateOn(session)) === undefined) await setRate(session, RATE.byDefault);
  await alterTopics(session, notes, (note, now) => ({
    ...(note.throttled.length > 0 && { [RECEIVERS]: [...listedIn(now), ...note.throttled].join(',') }),
    ...(note.minimum && { [MIN_IN_SYNC]: note.minimum.lowered }),
  }));
};

/** The changes that give a topic its own settings back. What its owner has changed meanwhile stays. */
export const undoing = ({ throttled, minimum }: Pick<MoveNote, 'throttled' | 'minimum'>, now: Settings): ServerParameters => {
  const kept = listedIn(now).filter((entry) => !throttled.includes(entry));
  return {
    ...(kept.length < listedIn(now).length && { [RECEIVERS]: kept.join(',') || null }),
    ...(minimum !== undefined && now[MIN_IN_SYNC] === minimum.lowered && { [MIN_IN_SYNC]: minimum.former }),
  };
};

export const liftThrottles = async (session: Session): Promise<void> =>
  alterTopics(session, await notesOf(session), ({ throttled }, now) => undoing({ throttled }, now));

/** Takes back what finished moves have changed. A throttle would slow a restarted broker down. */
export const tidyTopics = async (session: Session, parameters: ServerParameters): Promise<void> => {
  const [moves, notes] = [await movesOf(session), await notesOf(session)];
  if (moves.length + notes.length === 0) await tidyUnnoted(session);
  const finished = notes.filter((note) => !moves.some((move) => isNoted(move, [note])));
  const dropsRate = moves.length === 0 && typeof parameters[RATE.name] !== 'string' && (await rateOn(session)) === RATE.byDefault;
  if (finished.length === 0 && !dropsRate) return;
  await catchUp([session]);
  await alterTopics(session, finished, undoing);
  if (dropsRate) await setRate(session, null);
  if (finished.length > 0) await alterNotes(session, finished, 'remove');
  await catchUp([session]);
};

/** A move that began before Holdfast kept notes has left none. Only internal topics get more replicas, so only their lowered minimum does harm. */
const tidyUnnoted = async (session: Session): Promise<void> => {
  const internal = topicsOf((await partitionsOf(session, [])).filter(({ isInternal }) => isInternal));
  const settings = await settingsOf(session, internal);
  for (const topic of internal.filter((name) => settings(name)[MIN_IN_SYNC] === '1' && /^\d/.test(settings(name)[RECEIVERS] ?? ''))) {
    await alterSettings(session, TOPIC, [[topic, { [RECEIVERS]: null, [MIN_IN_SYNC]: null }]]);
    await catchUp([session]);
  }
};

const listedIn = (settings: Settings): string[] => settings[RECEIVERS]?.match(/[^,\s]+/g) ?? [];

const settingsOf = async (session: Session, topics: readonly string[]): Promise<(topic: string) => Settings> => {
  const settings = await readSettings(session, TOPIC, topics, { names: [RECEIVERS, MIN_IN_SYNC], source: SOURCES.topic });
  return (topic) => settings.get(topic) ?? {};
};

const alterTopics = async (session: Session, notes: readonly MoveNote[], change: (note: MoveNote, now: Settings) => ServerParameters): Promise<void> => {
  for (const note of notes) await alterSettings(session, TOPIC, [[note.topic, change(note, (await settingsOf(session, [note.topic]))(note.topic))]]);
};

const alterNotes = async (session: Session, notes: readonly MoveNote[], verb: 'add' | 'remove'): Promise<void> => {
  const limits = [{ name: 'consumer_byte_rate', value: 1, remove: verb === 'remove' }];
  const quotas = notes.map((note) => ({ entity: [{ type: MARKER.type, name: nameOf(note) }], limits }));
  await session.ask(ALTER_QUOTAS, { quotas, validateOnly: false });
};

const rateOn = async (session: Session): Promise<string | undefined> => (await brokerSettings(session, ALL_BROKERS))[RATE.name];

const setRate = (session: Session, rate: string | null): Promise<void> => alterSettings(session, BROKER, [[ALL_BROKERS, { [RATE.name]: rate }]]);
