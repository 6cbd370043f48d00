import type { NodeReading } from '@holdfast/domain';

/** Reads the state stored by the worker's watcher. */
export interface WatchRecord {
  /** Milliseconds since a worker last watched the cluster's nodes; undefined where none ever did. */
  watchedMsAgo(clusterId: string): Promise<number | undefined>;
  /** Returns the watcher's latest readings of the cluster's nodes. */
  kept(clusterId: string): Promise<readonly NodeReading[]>;
}
