import type { ClusterView } from '../client/holdfast-api.js';
import { commandToRead } from './failover-report.js';

const kept = { path: 'kept/first', contents: 'data', keptUntil: '2999-01-01T00:00:00.000Z' } as const;
const commandFor = (node: object, cluster: object = {}): Promise<string | undefined> =>
  commandToRead({ engine: 'postgresql', nodes: [{ name: 'a', role: 'replica', status: 'active', kept, ...node }], ...cluster } as ClusterView, { oldPrimary: 'a', kept });

it('suggests an inspection of the data that this failover left', async () => {
  expect(await commandFor({})).toBe('./holdfast nodes inspect a --wait');
});

it.each<[object, object]>([
  [{}, { engine: 'valkey' }],
  [{}, { status: 'stopped' }],
  [{}, { nodes: [] }],
  [{ kept: { ...kept, contents: 'log' } }, {}],
  [{ kept: { ...kept, path: 'kept/newer' } }, {}],
  [{ kept: { ...kept, keptUntil: '2020-01-01T00:00:00.000Z' } }, {}],
  [{ role: 'primary' }, {}],
  [{ status: 'fenced' }, {}],
  [{ inspectionPort: 5452 }, {}],
])('suggests none for node %j in cluster %j', async (node, cluster) => {
  expect(await commandFor(node, cluster)).toBeUndefined();
});
