// Which objects hold the messages of each partition, and what an incremental backup takes over from its parent.
import { keyOf, type PartitionName } from '../view.js';

/** What one object holds of one partition: the frames with this track. See java/Message.java. */
export interface Piece {
  readonly object: string;
  readonly track: number;
  readonly messages: number;
  readonly bytes: number;
  /** Follows the offset of its last message. */
  readonly end: number;
}

interface Log extends PartitionName {
  /** A topic that is created again under its name has another. */
  readonly topicId: string;
  readonly isCompacted: boolean;
  /** Messages before this offset are deleted, although the first piece may hold some. */
  readonly start: number;
}

/** A partition when a backup begins. */
export interface LiveLog extends Log {
  /** Follows its last acknowledged message. */
  readonly goal: number;
}

/** Stored as JSON, so later releases must still read it. */
export interface SavedLog extends Log {
  /** Where the next backup continues. */
  readonly end: number;
  /** Of the leader that wrote the offset before `end`, or -1. */
  readonly epoch: number;
  /** The size of its largest frame. */
  readonly largest: number;
  /** In order, also those in earlier backups. */
  readonly pieces: readonly Piece[];
  /** `blocked`: it ends at a transaction that stayed open. */
  readonly state: 'open' | 'read' | 'blocked' | 'deleted';
}

export interface OpenLog extends LiveLog, SavedLog {
  /** A gap among the new offsets may be a tombstone that has come and gone, whose key the parent would bring back. The log is then saved whole. */
  readonly fearsGaps: boolean;
}

/** Whether the log was truncated and has grown again shows only when it is read. */
const continues = (live: LiveLog, saved: SavedLog): boolean =>
  saved.topicId === live.topicId && saved.start <= live.start && live.start < saved.end && saved.end <= live.goal;

export const openLogs = (logs: readonly LiveLog[], ofParent: readonly SavedLog[]): OpenLog[] => {
  const before = new Map(ofParent.map((log) => [keyOf(log), log]));
  return logs.map((live) => {
    const saved = before.get(keyOf(live));
    if (saved === undefined || !continues(live, saved))
      return { ...live, end: live.start, epoch: -1, largest: 0, pieces: [], fearsGaps: false, state: live.start < live.goal ? 'open' : 'read' };
    const pieces = saved.pieces.filter(({ end }) => end > live.start);
    return { ...saved, ...live, pieces, fearsGaps: saved.isCompacted || live.isCompacted, state: 'open' };
  });
};

export const objectsOf = (logs: readonly SavedLog[]): Set<string> => new Set(logs.flatMap(({ pieces }) => pieces.map(({ object }) => object)));

export const largestOf = (logs: readonly SavedLog[]): number => logs.reduce((most, { largest }) => Math.max(most, largest), 0);
