import { describe, expect, it } from '@jest/globals';
import { foldCluster, type ClusterEvent } from '@holdfast/domain';
import { connectionUrl, traitsOf } from '@holdfast/engines/specs';
import { viewCluster } from '../views/cluster.view.js';
import type { ClusterLocator, ExistingHistory } from './cluster-locator.js';
import { CredentialsService, type CredentialsView } from './credentials.service.js';

const CLUSTER = { clusterId: 'c-cache-1' };
const REQUESTED: ClusterEvent = {
  type: 'ClusterRequested',
  data: { ...CLUSTER, name: 'cache', generation: 1, engine: 'valkey', version: '9', mode: 'sharded', replication: 'async', provider: 'local', region: 'local', plan: 'SMALL-1C-1G', supportLevel: 1, replicasPerShard: 1 },
};

/** Shard 1 has nodes 1 and 2, shard 2 nodes 3 and 4, and so on. */
const nodeEvents = (ordinal: number): ClusterEvent[] => {
  const about = { ...CLUSTER, nodeId: `c-cache-1-n${ordinal}` };
  return [
    { type: 'NodeReserved', data: { ...about, name: `vk-${ordinal}`, ordinal, role: ordinal % 2 === 1 ? 'shard-primary' : 'shard-replica', plan: 'SMALL-1C-1G', shard: Math.ceil(ordinal / 2) } },
    { type: 'NodeProvisioned', data: { ...about, address: `127.0.0.${ordinal}`, port: 6379 } },
  ];
};
const joined = (ordinal: number): ClusterEvent => ({ type: 'ShardNodeJoined', data: { ...CLUSTER, nodeId: `c-cache-1-n${ordinal}` } });

const history = (...events: ClusterEvent[]): ExistingHistory => {
  const cluster = foldCluster(events);
  if (cluster.status === 'absent') throw new Error('There is no cluster.');
  const at = '2026-01-01T00:00:00.000Z';
  return { clusterId: cluster.id, cluster, version: events.length - 1, position: '0', requestedAt: at, changedAt: at };
};
const nodes = [1, 2, 3, 4, 5, 6];
const serving = history(REQUESTED, ...nodes.flatMap(nodeEvents), ...nodes.map(joined));

const reveal = async (found: ExistingHistory): Promise<CredentialsView> => {
  const locator = { findOr404: async () => found } as unknown as ClusterLocator;
  const store = { append: async () => ({}) } as never;
  const context = { actor: 'token:admin', correlationId: 'test' } as never;
  return new CredentialsService(locator, store, { get: async () => 'p w' }).reveal(context, 'cache', 'application');
};

describe('a sharded cluster', () => {
  it('shows seeds instead of an endpoint, primaries first, and the shard of each node', () => {
    const view = viewCluster(serving);
    expect(view.endpoint).toBeUndefined();
    expect(view.seeds).toEqual([1, 3, 5, 2, 4, 6].map((ordinal) => `127.0.0.${ordinal}:6379`));
    expect(view.nodes[3]).toMatchObject({ role: 'shard-replica', shard: 2 });
  });
  it('has credentials for any seed', async () => {
    const first = { host: '127.0.0.1', port: 6379, url: 'redis://app:p%20w@127.0.0.1:6379' };
    expect(await reveal(serving)).toMatchObject({ readWrite: first, readOnly: first, seeds: viewCluster(serving).seeds });
  });
  it('says whether clients may leave the user out', async () => {
    const allowed = { ...serving, cluster: { ...serving.cluster, parameters: { 'default-user': 'yes' } } };
    expect([(await reveal(serving)).userOptional, (await reveal(allowed)).userOptional]).toEqual([undefined, true]);
  });
  it('has none before a node serves', async () => {
    await expect(reveal(history(REQUESTED, ...nodes.flatMap(nodeEvents)))).rejects.toMatchObject({ code: 'cluster-not-running' });
  });
});

describe('a cluster with replicas', () => {
  const ofEngine = (engine: string): ExistingHistory => {
    const node = (ordinal: number): ClusterEvent[] => [
      { type: 'NodeReserved', data: { ...CLUSTER, role: 'replica', plan: 'SMALL-1C-1G', nodeId: `n${ordinal}`, name: `n-${ordinal}`, ordinal } },
      { type: 'NodeProvisioned', data: { ...CLUSTER, nodeId: `n${ordinal}`, address: `10.0.0.${ordinal}`, port: 5432 } },
    ];
    const endpoint: ClusterEvent = { type: 'EndpointProvisioned', data: { ...CLUSTER, machineId: 'e', address: '10.0.0.9', readWritePort: 5000, readOnlyPort: 5001 } };
    return history({ ...REQUESTED, data: { ...REQUESTED.data, engine, mode: 'primary-replica' } }, ...node(1), ...node(2), endpoint);
  };
  it('has a URL of all its nodes where clients find the primary by themselves', async () => {
    expect((await reveal(ofEngine('postgresql'))).direct).toBe('postgresql://app:p%20w@10.0.0.1:5432,10.0.0.2:5432/app?target_session_attrs=read-write&connect_timeout=2');
    expect((await reveal(ofEngine('valkey'))).direct).toBeUndefined();
  });
});

const PRINTABLE = String.fromCharCode(...Array.from({ length: 94 }, (_, at) => 33 + at));
const AT = { host: '127.0.0.7', port: 3306 };

describe('a connection URL', () => {
  it('has the scheme of its engine, and a database where there is one', () => {
    expect(connectionUrl(traitsOf('mysql'), [AT], { user: 'app', password: 'x', database: 'app' })).toBe('mysql://app:x@127.0.0.7:3306/app');
    expect(connectionUrl(traitsOf('redis'), [{ ...AT, port: 6379 }], { user: 'app', password: 'x' })).toBe('redis://app:x@127.0.0.7:6379');
    expect(connectionUrl(traitsOf('postgresql'), [{ host: 'fd00::1', port: 5432 }], { user: 'app', password: 'x', database: 'app' })).toBe(
      'postgresql://app:x@[fd00::1]:5432/app',
    );
  });
  it('carries a password of every printable character, and nothing of it ends the URL or a shell word', () => {
    const url = connectionUrl(traitsOf('postgresql'), [AT], { user: 'a@b', password: PRINTABLE, database: 'app' });
    const read = new URL(url);
    expect([decodeURIComponent(read.username), decodeURIComponent(read.password), read.hostname, read.pathname]).toEqual(['a@b', PRINTABLE, AT.host, '/app']);
    expect(url).toMatch(/^[A-Za-z0-9:/@%._~-]+$/);
  });
});
