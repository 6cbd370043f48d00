import { expect } from '@jest/globals';
import { judgePeer, nextNodes, type ClusterEvent, type PeerHealth } from '@holdfast/domain';
import { findEngine, nodePrefixOf, traitsOf } from '@holdfast/engines/specs';
import { NodeReadings } from '@holdfast/infra/read-models';
import { ApiHarness } from './api.harness.js';

export const WHOLE = {
  reachable: true,
  isServing: true,
  data: 'complete',
  detail: 'all in sync',
  membersUp: 3,
  isLeader: false,
  warnings: [],
  serverVersion: '4',
} as const;
export const OFFLINE = { ...WHOLE, data: 'unavailable', detail: '2 partitions are offline' } as const;

export const openWithAllEngines = (): Promise<ApiHarness> => ApiHarness.open({ versionSources: { local: async (id) => findEngine(id)?.versions ?? [] } });

/** Writes the facts of a deployment of peers. Returns a function that stores what a watcher would have read. The first node leads. */
export const recordPeers = async (api: ApiHarness, name: string, engine: string, count: number): Promise<(...healths: PeerHealth[]) => Promise<void>> => {
  const accepted = await api.post('/clusters', { name, engine, nodes: count, preview: true, noBackups: true });
  expect(accepted.body).toHaveProperty('operation');
  const clusterId: string = accepted.body.operation.cluster.id;
  const { plan } = (await api.get(`/clusters/${name}`)).body;
  const nodes = nextNodes(nodePrefixOf(engine), { id: clusterId, nodesEverReserved: 0, nodes: [] }, count);
  const joined = nodes.flatMap((node): ClusterEvent[] => [
    { type: 'NodeReserved', data: { clusterId, ...node, role: 'member', plan } },
    { type: 'NodeProvisioned', data: { clusterId, nodeId: node.nodeId, address: `127.77.0.${node.ordinal}`, port: traitsOf(engine).serverPort } },
    { type: 'MemberJoined', data: { clusterId, nodeId: node.nodeId } },
  ]);
  await api.facts.succeeded(clusterId, ...joined, { type: 'ClusterDeployed', data: { clusterId } });
  await api.store.pool.query(`insert into node_health.leases values ($1, 'test', 'infinity')`, [clusterId]);
  const see = async (...healths: PeerHealth[]): Promise<void> => {
    const kept = { since: new Date(0).toISOString(), announced: 'healthy' } as const;
    const readings = nodes.map((node, at) => ({ nodeId: node.nodeId, ...kept, ...judgePeer(node, healths[at] ?? WHOLE) }));
    expect(await new NodeReadings(api.store.pool).save('test', clusterId, readings)).toBe(true);
  };
  await see({ ...WHOLE, isLeader: true });
  return see;
};
