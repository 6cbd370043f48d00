import type { ClusterMode, EngineCapabilities, Replication, Standing } from './capabilities.js';

/** The capabilities that have one standing, and not one for each mode or kind of replication. */
type PlainCapability = { [Name in keyof EngineCapabilities]-?: EngineCapabilities[Name] extends Standing ? Name : never }[keyof EngineCapabilities];

/** One cell of an engine's table of capabilities. */
export type Feature = ClusterMode | Replication | `encryption:${ClusterMode}` | PlainCapability;

/** A suite that passes on a real server of one version. Without it, the catalogue shows what is built as a preview. */
export interface Evidence {
  readonly version: string;
  /** As `./holdfast test` names it, with its variant: `contract/engine-redis valkey-9`. */
  readonly suite: string;
  readonly shows: readonly Feature[];
  /** Where the suite's machines come from; `local` when absent. */
  readonly provider?: string;
  /** The variable that names a server built outside the project. CI has no such server, so the suite is run by hand. */
  readonly byHand?: string;
  /** What the suite runs on, if not on the server that users get. Completes "on …". */
  readonly standIn?: string;
}

/** Says that the maker no longer fixes an engine, or some of its versions. */
export interface Unmaintained {
  /** All versions when absent. */
  readonly versions?: readonly string[];
  /** A sentence, such as `It reached its end of life in April 2026.` */
  readonly reason: string;
  /** Completes "Use … instead", such as `MySQL 8.4`. */
  readonly instead: string;
}

/** What the contract suite of each topology shows. */
export const SHOWN_BY_CONTRACT = {
  replicas: ['single', 'primary-replica', 'async', 'sync', 'encryption:single', 'encryption:primary-replica', 'onlineAdd'],
  group: ['multi-primary', 'encryption:multi-primary'],
  shards: ['sharded', 'encryption:sharded', 'sharding'],
} as const satisfies Record<string, readonly Feature[]>;

/** The endpoint and the firewall enforce an allowlist, and the server has no part in it. So it needs no evidence for each engine. */
export const INDEPENDENT_OF_SERVER: readonly Feature[] = ['allowlist'];
