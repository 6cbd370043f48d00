import { topologyOf, type PeerChange } from '@holdfast/domain';
import { traitsOf } from '@holdfast/engines/specs';
import { familyOf } from '../support/family-of.js';
import type { Life } from './life.js';
import type { Journey } from './table.js';

export interface Chapter {
  readonly name: string;
  /** The operations that succeed in it, in at least one journey. */
  readonly operations: readonly string[];
  /** The chapters that it runs itself. A journey that has it leaves those out, and other journeys kill the worker in them. */
  readonly includes?: readonly string[];
  /** Whether the journey's cluster offers it. By default all do. */
  readonly isIn?: (journey: Journey) => boolean;
  /** What it begins with, if not a cluster that is in use. Such a chapter runs without the writer and the inventories. */
  readonly needs?: 'nothing' | 'empty-cluster' | 'cluster-to-delete';
  readonly run: (life: Life) => Promise<void>;
}

/** Its clients and checks are those of test/peers. */
export const isOfPeers = (journey: Journey): boolean => topologyOf(journey).name === 'peers';
export const hasOnePrimary = (journey: Journey): boolean => topologyOf(journey).hasOnePrimary;
export const hasShards = (journey: Journey): boolean => topologyOf(journey).hasShardPrimaries;
export const hasEndpoint = (journey: Journey): boolean => topologyOf(journey).hasEndpoint;
export const hasReplicas = (journey: Journey): boolean => hasOnePrimary(journey) || hasShards(journey);
export const isPostgresql = (journey: Journey): boolean => !isOfPeers(journey) && familyOf(journey.engine) === 'postgresql';
export const isSql = (journey: Journey): boolean => !isOfPeers(journey) && familyOf(journey.engine) !== 'redis';
export const archivesLog = (journey: Journey): boolean => isSql(journey);
export const capturesChanges = (journey: Journey): boolean => isSql(journey) && hasOnePrimary(journey);
export const isOnServers = ({ provider }: Journey): boolean => provider !== 'local';
export const keepsCopies = ({ engine, mode }: Journey): boolean => traitsOf(engine).peers?.modes[mode]?.keepsCopies ?? true;

export const allows = ({ engine, mode }: Journey, change: PeerChange): boolean =>
  mode !== 'single' && traitsOf(engine).peers?.modes[mode]?.refusals?.[change] === undefined;

/** The input of an operation that restarts nodes. */
export const downtimeOf = (journey: Journey): object => (keepsCopies(journey) ? {} : { allowDowntime: true });
