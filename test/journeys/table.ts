// The journeys of the gate. table.test.ts checks that together they run every operation, and kill the worker in every chapter of every topology.
import type { ClusterMode } from '@holdfast/domain';

export interface Journey {
  readonly name: string;
  readonly engine: string;
  /** It is deployed in the first, and upgraded to the others. */
  readonly versions: readonly string[];
  readonly mode: ClusterMode;
  readonly replication?: 'sync' | 'async';
  readonly provider: 'local' | 'ssh' | 'hetzner';
  readonly endpoint: 'machine' | 'floating-address' | 'none';
  readonly repository: 'local' | 's3' | 'borg';
  /** The first is installed with the deployment, and the others are added later. */
  readonly extensions?: readonly string[];
  /** Further extensions of the deployment, with an administrator's consent. The inventory puts them to use. */
  readonly packaged?: readonly string[];
  /** The chapters in which the worker is killed. Journeys of one topology share them, since a kill costs several seconds. */
  readonly kills: readonly string[] | 'all';
}

const REPLICATED = { mode: 'primary-replica', replication: 'sync', provider: 'local', endpoint: 'machine' } as const;
const GROUP = { mode: 'multi-primary', provider: 'local', endpoint: 'machine' } as const;
const PEERS = { mode: 'multi-primary', provider: 'local', endpoint: 'none', repository: 'local' } as const;

// The chapters of each list have most steps in common. Spread over journeys, these would be killed twice.
const RESTARTS = ['parameters', 'drain', 'reboot', 'resize', 'update'];
const COPIES = ['clone', 'restore', 'restore-in-place', 'rehearse', 'undelete'];

export const JOURNEYS: readonly Journey[] = [
  {
    ...REPLICATED,
    name: 'postgresql',
    engine: 'postgresql',
    versions: ['17', '18'],
    repository: 's3',
    extensions: ['vector', 'auto_explain'],
    kills: [...RESTARTS, 'switchover', 'extensions', 'pool', 'passwords', 'capture', 'failover', 'stop', 'inspect', 'upgrade-in-place', 'standby', 'schema'],
  },
  {
    ...REPLICATED,
    name: 'mysql',
    engine: 'mysql',
    versions: ['8.0', '8.4', '9.7'],
    repository: 'local',
    kills: ['migrate', 'users', 'credentials', 'resync', 'priorities', 'rows', 'drills'],
  },
  {
    ...REPLICATED,
    name: 'valkey',
    engine: 'valkey',
    versions: ['8', '9'],
    replication: 'async',
    repository: 'borg',
    kills: [...COPIES, 'upgrade', 'replication', 'ca', 'backup'],
  },
  {
    ...REPLICATED,
    name: 'ssh',
    engine: 'postgresql',
    versions: ['15'],
    provider: 'ssh',
    endpoint: 'floating-address',
    repository: 's3',
    extensions: ['auto_explain', 'pg_cron'],
    packaged: ['hypopg', 'pg_partman', 'pg_repack'],
    kills: ['move-endpoint', 'lose-endpoint', 'retune', 'access', 'acme', 'release'],
  },
  {
    ...REPLICATED,
    name: 'cloud',
    engine: 'mariadb',
    versions: ['10.11'],
    provider: 'hetzner',
    endpoint: 'floating-address',
    repository: 's3',
    kills: ['deploy', 'grow', 'lose-node', 'keys', 'delete'],
  },
  {
    ...GROUP,
    name: 'galera',
    engine: 'mariadb',
    versions: ['10.11', '11.8'],
    repository: 's3',
    kills: [...RESTARTS, ...COPIES, 'deploy', 'grow', 'lose-node', 'lose-archiver', 'upgrade-in-place', 'delete'],
  },
  {
    ...GROUP,
    name: 'group-replication',
    engine: 'mysql',
    versions: ['8.4', '9.7'],
    repository: 'local',
    kills: ['users', 'credentials', 'ca', 'passwords', 'access', 'resync', 'stop', 'backup', 'inspect'],
  },
  { name: 'shards', engine: 'redis', versions: ['7', '8'], mode: 'sharded', provider: 'local', endpoint: 'none', repository: 'local', kills: 'all' },
  {
    ...PEERS,
    name: 'influxdb',
    engine: 'influxdb',
    versions: ['1'],
    mode: 'single',
    repository: 'borg',
    kills: ['ca', 'access', 'passwords', 'stop', 'resize', 'update', 'clone', 'undelete', 'delete'],
  },
  { ...PEERS, name: 'kafka', engine: 'kafka', versions: ['4'], kills: ['deploy', 'credentials', 'drain'] },
  { ...PEERS, name: 'opensearch', engine: 'opensearch', versions: ['2'], repository: 's3', kills: ['reboot', 'backup'] },
  { ...PEERS, name: 'clickhouse', engine: 'clickhouse', versions: ['26'], mode: 'sharded', kills: ['grow', 'parameters', 'restore'] },
  { ...PEERS, name: 'cassandra', engine: 'cassandra', versions: ['5'], kills: ['lose-node'] },
];

export const killsIn = ({ kills }: Journey, chapter: { readonly name: string; readonly operations: readonly string[] }): boolean =>
  kills === 'all' ? chapter.operations.length > 0 : kills.includes(chapter.name);

export const withServer = (journey: Journey, server: string): Journey => {
  const [engine, ...versions] = server.split(/-(?=\d)/);
  if (versions.length === 0) throw new Error(`The server ${server} has no version. Write it like valkey-9.`);
  return { ...journey, engine, versions };
};
