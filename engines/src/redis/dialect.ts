/** What KeyDB 6, which has the commands and files of Redis 6.2, does differently from Redis 7 and newer and from Valkey. */
import type { EngineNode, ParameterSpec } from '@holdfast/domain';
import { KEYDB_PARAMETERS, PARAMETERS } from './spec/parameters.js';

export interface Dialect {
  /** Lines of the configuration file that other servers would refuse. */
  readonly settings: (address: string) => string;
  /** Further arguments of a server that has no configuration file. */
  readonly sandboxOptions: readonly string[];
  readonly parameters: ParameterSpec;
  /** ACL rules that follow the application's common rights. */
  readonly applicationRights: readonly string[];
  /** Whether the append-only log is a folder with a snapshot and files of writes. If not, it is one file that begins with the snapshot. */
  readonly hasLogFolder: boolean;
  readonly hasFunctions: boolean;
  /** Whether there is SHUTDOWN ABORT. */
  readonly abortsShutdown: boolean;
  /** The command that runs a script which only reads. */
  readonly readingEval: string;
  /** Whether a key has the same time of expiry on a primary and its replicas. */
  readonly hasExactExpiry: boolean;
}

export const REDIS_7: Dialect = {
  settings: (address) => `bind-source-addr ${address}`,
  sandboxOptions: [],
  parameters: PARAMETERS,
  applicationRights: ['+sort_ro', '+cluster|replicas', '+cluster|slaves'],
  hasLogFolder: true,
  hasFunctions: true,
  abortsShutdown: true,
  readingEval: 'EVAL_RO',
  hasExactExpiry: true,
};

/** KeyDB counts all of CLIENT as administration, also what concerns only the caller's connection. */
const OWN_CONNECTION = ['id', 'info', 'getname', 'setname', 'setinfo', 'reply', 'tracking', 'trackinginfo', 'caching', 'getredir'];

const KEYDB_6: Dialect = {
  // It connects from its first bind address.
  settings: () => `# By default it asks its maker for a message of the day.
enable-motd no
acl-pubsub-default resetchannels`,
  sandboxOptions: ['--enable-motd', 'no'],
  parameters: KEYDB_PARAMETERS,
  applicationRights: [
    ...OWN_CONNECTION.map((subcommand) => `+client|${subcommand}`),
    '+acl|whoami',
    // It runs its script without any user's limits.
    '-keydb.cron',
    // It is marked as read-only, so a replica or a fenced primary would accept it.
    '-keydb.nhset',
  ],
  hasLogFolder: false,
  hasFunctions: false,
  abortsShutdown: false,
  readingEval: 'EVAL',
  // Replicas are told a time to live, and count it from when they get it.
  hasExactExpiry: false,
};

/** KeyDB is the only server of the family with a major version below 7. */
export const dialectOf = ({ engineVersion }: Pick<EngineNode, 'engineVersion'>): Dialect => (Number.parseInt(engineVersion, 10) < 7 ? KEYDB_6 : REDIS_7);
